"""Ask the API why the probe in a pod has never had a good response from a Service."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge.outages import REFUSED
from kubedrill.kube.client import ApiForbidden, ApiUnavailable, Kube
from kubedrill.kube.diagnosis import unreachable
from kubedrill.kube.diagnosis.unreachable import Client
from kubedrill.kube.namespaces import PROBE_LABEL
from kubedrill.kube.objects import Object
from kubedrill.probes import manifest

PROBES = Client(manifest.NAMESPACE, {"app": PROBE_LABEL})


@dataclass(frozen=True)
class Diagnosis:
    """Why a Service does not respond, and what helps.

    Args:
        down: whether the Service has no ready pod. Then it serves nobody; otherwise it may serve
            all but the probe.
    """

    why: str
    down: bool = False


def pods_of(api: Kube, service: Object) -> list[Object]:
    """Return the pods that a Service with a selector selects.

    Raises:
        ApiUnavailable: the API does not respond, or the user may not list these pods.
    """
    selector = ",".join(f"{key}={value}" for key, value in service["spec"]["selector"].items())
    return [
        *api.items(
            f"/api/v1/namespaces/{service['metadata']['namespace']}/pods", labelSelector=selector
        )
    ]


class Diagnoser:
    """The search for the reason, as far as the user's permissions allow it.

    Args:
        context: name of the cluster's context, for commands that the user may run.
    """

    def __init__(self, api: Kube, context: str) -> None:
        self._api, self._context = api, context
        self._unread: list[str] = []

    def of_service(self, service: Object | None, port: int, detail: str) -> Diagnosis:
        """Return why requests to a Service fail.

        Args:
            service: None if the user may not read it.
            port: a port of the Service.
            detail: the error of the newest request.
        """
        if detail.startswith("returned "):
            status = detail.removeprefix("returned ")
            return Diagnosis(
                f"it responds with {status}; name another path, or accept that: "
                f"--good 200-299,{status}"
            )
        self._unread = [] if service else ["the Service"]
        if service and (found := self._of_endpoints(service, port, detail)):
            return found
        if egress := self.of_egress():
            return Diagnosis(egress)
        if "no such host" in detail:
            why = (
                "its name does not resolve: "
                "there is no such Service, or it is headless and has no ready pod"
            )
        elif detail.endswith(REFUSED):
            why = (
                "the connection is refused: "
                "the Service has no ready pod, or its targetPort is wrong"
            )
        else:
            why = "a network policy, a service mesh or a wrong port may keep the probe pods out"
        unread = f" (kubedrill could not read {', '.join(self._unread)})" if self._unread else ""
        return Diagnosis(f"{why}{unread}")

    def of_egress(self) -> str:
        """Return which policies keep the probe pods from opening connections;
        '' if none is known to.
        """
        if not (limiting := unreachable.limiting_egress(self._policies(PROBES.namespace), PROBES)):
            return ""
        allow = unreachable.creation_command(unreachable.free_egress_policy(PROBES), self._context)
        return f"egress of the probe pods is limited by {_named(limiting)}; to allow it: {allow}"

    def _of_endpoints(self, service: Object, number: int, detail: str) -> Diagnosis | None:
        spec, namespace = service["spec"], service["metadata"]["namespace"]
        if spec.get("type") == "ExternalName":
            return Diagnosis(
                f"it stands for {spec['externalName']}, which does not respond to the probe pods"
            )
        if not spec.get("selector"):
            return self._without_selector(service)
        try:
            pods = pods_of(self._api, service)
        except ApiUnavailable as error:
            self._unread.append(_unreadable(f"pods in {namespace}", error))
            return None
        if why := unreachable.explain_missing_endpoints(service, pods):
            return Diagnosis(why, down=True)
        pod = (unreachable.serving(pods) or pods)[0]
        # Two ports may have one number, if their protocols differ.
        ports = [port for port in spec.get("ports") or () if port["port"] == number] or [
            {"port": number}
        ]
        port = min(ports, key=lambda port: port.get("protocol", "TCP") != "TCP")
        wrong = unreachable.explain_wrong_port(
            port, pod, refused=detail.endswith(REFUSED) and "lookup " not in detail
        )
        target = unreachable.find_target_port(port, pod)
        if target and (
            denying := unreachable.denying_ingress(self._policies(namespace), PROBES, pod, target)
        ):
            admit = unreachable.creation_command(
                unreachable.admitting_policy(denying[0], service, PROBES, target), self._context
            )
            why = (
                f"its pods are selected by {_named(denying)}, "
                f"and no rule admits the probe pods to port {target}"
            )
            return Diagnosis(
                f"{wrong and f'{wrong}; '}{why}; to admit them, and nobody else: {admit}"
            )
        if not wrong and spec.get("internalTrafficPolicy") == "Local":
            wrong = (
                "its internalTrafficPolicy is Local, "
                "so it serves only clients on the nodes of its pods"
            )
        return Diagnosis(wrong) if wrong else None

    def _without_selector(self, service: Object) -> Diagnosis | None:
        namespace, name = service["metadata"]["namespace"], service["metadata"]["name"]
        path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        try:
            slices = self._api.items(path, labelSelector=f"kubernetes.io/service-name={name}")
        except ApiUnavailable as error:
            self._unread.append(_unreadable(f"endpointslices in {namespace}", error))
            return None
        if any(endpoint_slice.get("endpoints") for endpoint_slice in slices):
            return None
        return Diagnosis("it has no selector and no endpoints", down=True)

    def _policies(self, namespace: str) -> Sequence[Object]:
        try:
            return self._api.items(
                f"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies"
            )
        except ApiUnavailable as error:
            self._unread.append(_unreadable(f"networkpolicies in {namespace}", error))
            return ()


def _named(policies: Sequence[Object]) -> str:
    names = ", ".join(
        f"{policy['metadata']['namespace']}/{policy['metadata']['name']}" for policy in policies
    )
    return f"the network {'policy' if len(policies) == 1 else 'policies'} {names}"


def _unreadable(what: str, error: ApiUnavailable) -> str:
    return f"{what}: forbidden" if isinstance(error, ApiForbidden) else what
