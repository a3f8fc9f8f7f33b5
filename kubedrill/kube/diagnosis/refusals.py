"""Turn an admission error of the API server into advice for the user.

Each hint is a sentence that ends in a command.
https://kubernetes.io/docs/reference/access-authn-authz/admission-controllers/
"""

from __future__ import annotations

import re

from kubedrill.kube.client import ApiUnavailable, Kube

# Part of the error for a Service whose nodePort another Service already uses.
PORT_TAKEN = "provided port is already allocated"
_WEBHOOK = re.compile(r'webhook "(?P<name>[^"]+)"')
# Extracts a webhook's Service and namespace from the URL in the error for an unreachable webhook.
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
# Matches the errors for resources that violate a LimitRange.
_LIMIT_RANGE = re.compile(
    r"(?:minimum|maximum) \S+ usage per |limit to request ratio per "
    r"|must be less than or equal to \S+ limit"
)
_WEBHOOK_CONFIGURATION_KINDS = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")


class ReadOnlyHint(str):
    """A hint whose command changes nothing, so that it is safe to show for a shared cluster."""


def suggest_fixes(api: Kube | None, said: str, namespace: str) -> list[str]:
    """Return hints for a refusal; none if it is not recognized, or may go away by itself.

    Args:
        api: a client to look up details that the message lacks; None to skip the lookups.
        said: the API server's error message.
        namespace: the namespace of the refused object.
    """
    webhook = _WEBHOOK.search(said)
    if webhook:
        return _advise_on_webhook(api, said, webhook["name"])
    for pattern, hint in _HINTS_BY_PATTERN:
        match = re.search(pattern, said)
        if match:
            return [hint.format(namespace=namespace, **match.groupdict())]
    if _LIMIT_RANGE.search(said):
        command = f"kubectl --namespace {namespace} describe limitrange"
        return [ReadOnlyHint(f"see the limits of the namespace: {command}")]
    return []


def _advise_on_webhook(api: Kube | None, message: str, webhook: str) -> list[str]:
    if "denied the request" in message:
        return [f"do what this webhook demands, {_suggest_removal(api, webhook)}"]
    # The webhook did not respond. If its pods are just starting, waiting is enough.
    if api and _may_be_starting(api, message):
        return []
    return [f"start the server of this webhook, {_suggest_removal(api, webhook)}"]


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
        labels = services[0]["spec"].get("selector") if services else None
        if not labels:
            return False
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        return bool(api.pods(service["namespace"], selector))
    except ApiUnavailable:
        return True  # unknown, so do not claim that the refusal is permanent


def _suggest_removal(api: Kube | None, webhook: str) -> str:
    """Return the second half of a hint: how to remove a webhook.

    The error names only the webhook, so search for the configuration object that contains it.
    """
    for kind in _WEBHOOK_CONFIGURATION_KINDS:
        path = f"/apis/admissionregistration.k8s.io/v1/{kind}"
        try:
            configurations = api.items(path) if api else []
        except ApiUnavailable:
            continue
        for configuration in configurations:
            if any(entry["name"] == webhook for entry in configuration.get("webhooks") or []):
                name = configuration["metadata"]["name"]
                return f"or remove it: kubectl delete {kind.removesuffix('s')} {name}"
    return f"or find it, and remove it: kubectl get {','.join(_WEBHOOK_CONFIGURATION_KINDS)}"


# Alias under the name that earlier releases used.
todo = suggest_fixes
