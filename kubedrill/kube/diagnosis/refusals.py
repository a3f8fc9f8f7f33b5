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
# Refusals that last until somebody changes a setting of the cluster, each with its hint.
_HINTS_BY_PATTERN = (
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
        api: looks up details that the message lacks; None to do without them.
        said: the API server's message.
    """
    if webhook := _WEBHOOK.search(said):
        if "denied the request" in said:
            return [f"do what this webhook demands, {_suggest_removal(api, webhook['name'])}"]
        if api and _may_be_starting(api, said):
            return []
        return [f"start the server of this webhook, {_suggest_removal(api, webhook['name'])}"]
    for pattern, hint in _HINTS_BY_PATTERN:
        if match := re.search(pattern, said):
            return [hint.format(namespace=namespace, **match.groupdict())]
    if _LIMIT_RANGE.search(said):
        command = f"kubectl --namespace {namespace} describe limitrange"
        return [ReadOnlyHint(f"see the limits of the namespace: {command}")]
    return []


def _may_be_starting(api: Kube, message: str) -> bool:
    """Return whether a webhook that does not respond has pods, which may be starting."""
    service = _SERVICE.search(message)
    if not service:
        return False
    try:
        services = api.items(
            f"/api/v1/namespaces/{service['namespace']}/services",
            fieldSelector=f"metadata.name={service['name']}",
        )
        labels = (services[0]["spec"].get("selector") or {}) if services else {}
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        return bool(labels) and bool(api.pods(service["namespace"], selector))
    except ApiUnavailable:
        return True


def _suggest_removal(api: Kube | None, webhook: str) -> str:
    """Return how to remove a webhook.

    The API server's message names only the webhook, not its object.
    """
    for kind in _CONFIGURATIONS:
        try:
            configurations = (
                api.items(f"/apis/admissionregistration.k8s.io/v1/{kind}") if api else []
            )
        except ApiUnavailable:
            continue
        for configuration in configurations:
            if any(entry["name"] == webhook for entry in configuration.get("webhooks") or []):
                name = configuration["metadata"]["name"]
                return f"or remove it: kubectl delete {kind.removesuffix('s')} {name}"
    return f"or find it, and remove it: kubectl get {','.join(_CONFIGURATIONS)}"
