"""Recognize why the API server refuses an object, and say what helps.

Admission decides after authorization:
https://kubernetes.io/docs/reference/access-authn-authz/admission-controllers/
"""

from __future__ import annotations

import re

from kubedrill.kube.client import ApiUnavailable, Kube

# A Service asks for the node port of another one.
PORT_TAKEN = "provided port is already allocated"
_WEBHOOK = re.compile(r'webhook "(?P<name>[^"]+)"')
# What the API server writes if a webhook does not answer: the URL has the names of the Service and
# its namespace.
_SERVICE = re.compile(r'"https://(?P<name>[^./"]+)\.(?P<namespace>[^./":]+)\.svc[:/]')
# Reasons that stay until somebody changes a setting of the cluster, each with the change that
# helps.
_SETTINGS = (
    (
        r"failed quota: (?P<name>[^\s,:]+): must specify",
        "let a LimitRange give pods these values, or remove the quota: "
        "kubectl --namespace {namespace} delete resourcequota {name}",
    ),
    (
        r"(?:exceeded|failed) quota: (?P<name>[^\s,:]+)",
        "raise this quota, or remove it: "
        "kubectl --namespace {namespace} delete resourcequota {name}",
    ),
    (
        r"ValidatingAdmissionPolicy '[^']+' with binding '(?P<name>[^']+)' denied",
        "change this policy, or remove its binding: "
        "kubectl delete validatingadmissionpolicybinding {name}",
    ),
    (
        r"violates PodSecurity",
        "allow such pods: "
        "kubectl label --overwrite namespace {namespace} "
        "pod-security.kubernetes.io/enforce=privileged",
    ),
)
_LIMIT_RANGE = re.compile(
    r"(?:minimum|maximum) \S+ usage per |limit to request ratio per "
    r"|must be less than or equal to \S+ limit"
)
_CONFIGURATIONS = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")


class ReadOnlyHint(str):
    """A hint whose command changes nothing, so that it suits a shared cluster, too."""


def todo(api: Kube | None, said: str, namespace: str) -> list[str]:
    """Return what a user can do about a refusal; empty if it is unknown, or may end by itself.

    Args:
        api: is asked for what the message does not tell; None to do without.
    """
    if webhook := _WEBHOOK.search(said):
        if "denied the request" in said:
            return [f"do what this webhook demands, {_removal(api, webhook['name'])}"]
        if api and _may_start(api, said):
            return []
        return [f"start the server of this webhook, {_removal(api, webhook['name'])}"]
    for pattern, change in _SETTINGS:
        if found := re.search(pattern, said):
            return [change.format(namespace=namespace, **found.groupdict())]
    if _LIMIT_RANGE.search(said):
        command = f"kubectl --namespace {namespace} describe limitrange"
        return [ReadOnlyHint(f"see the limits of the namespace: {command}")]
    return []


def _may_start(api: Kube, said: str) -> bool:
    """Return whether the server of a webhook that does not answer has pods,
    which may be starting.
    """
    if not (service := _SERVICE.search(said)):
        return False
    try:
        found = api.items(
            f"/api/v1/namespaces/{service['namespace']}/services",
            fieldSelector=f"metadata.name={service['name']}",
        )
        labels = (found[0]["spec"].get("selector") or {}) if found else {}
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        return bool(labels) and bool(api.pods(service["namespace"], selector))
    except ApiUnavailable:
        return True


def _removal(api: Kube | None, webhook: str) -> str:
    """Return how to remove a webhook.

    The API server's message names only the webhook, not its object.
    """
    for kind in _CONFIGURATIONS:
        try:
            found = api.items(f"/apis/admissionregistration.k8s.io/v1/{kind}") if api else []
        except ApiUnavailable:
            continue
        for item in found:
            if any(each["name"] == webhook for each in item.get("webhooks") or []):
                return (
                    f"or remove it: kubectl delete {kind.removesuffix('s')} "
                    f"{item['metadata']['name']}"
                )
    return f"or find it, and remove it: kubectl get {','.join(_CONFIGURATIONS)}"
