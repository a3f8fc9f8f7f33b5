"""Diagnose why kubedrill's measuring pods never get a good response from a user's Service."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.cluster.kube.client import ApiForbidden, ApiUnavailable, Kube
from kubedrill.cluster.kube.diagnosis import unreachable
from kubedrill.cluster.kube.diagnosis.unreachable import Client
from kubedrill.cluster.kube.namespaces import PROBE_APP_NAME
from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.outages import REFUSED
from kubedrill.drill.probes import manifest
from kubedrill.drill.results.run import Sample

# The probe pods as a network client: their namespace and labels, for matching NetworkPolicies.
PROBE_PODS = Client(manifest.NAMESPACE, {"app": PROBE_APP_NAME})


@dataclass(frozen=True)
class Diagnosis:
    """Why a Service does not respond, and what helps.

    Args:
        is_down: whether the Service has no ready pod, and so serves nobody. If False, it may work
            for all clients except the probe pods.
    """

    reason: str
    is_down: bool = False


def list_selected_pods(api: Kube, service: Object) -> list[Object]:
    """Return the pods that a Service with a selector selects.

    Raises:
        ApiUnavailable: the API does not respond, or the user may not list these pods.
    """
    selector = ",".join(f"{key}={value}" for key, value in service["spec"]["selector"].items())
    path = f"/api/v1/namespaces/{service['metadata']['namespace']}/pods"
    return list(api.items(path, labelSelector=selector))


class Diagnoser:
    """Searches for the cause, as far as the user's permissions allow.

    Args:
        context: name of the cluster's context, for commands that the user may run.
    """

    def __init__(self, api: Kube, context: str) -> None:
        self._api = api
        self._context = context
        # The objects that could not be read. The diagnosis names them, since they may hold the
        # cause.
        self._unreadable_objects: list[str] = []

    def diagnose_service(self, service: Object | None, port: int, newest: Sample) -> Diagnosis:
        """Return why requests to a Service fail.

        Args:
            service: None if the user may not read it.
            port: a port of the Service.
            newest: the newest request, which has failed.
        """
        # The Service did respond, but with an HTTP status that does not count as good.
        status = failures.kind_of(newest)
        if status.isdigit():
            return Diagnosis(
                f"it responds with {status}; name another path, or accept that: "
                f"--good 200-299,{status}"
            )
        request_error = newest.detail
        self._unreadable_objects = [] if service else ["the Service"]
        diagnosis = self._diagnose_endpoints(service, port, request_error) if service else None
        if diagnosis:
            return diagnosis
        egress_problem = self.explain_egress()
        if egress_problem:
            return Diagnosis(egress_problem)
        reason = _guess_cause(request_error)
        if self._unreadable_objects:
            reason += f" (kubedrill could not read {', '.join(self._unreadable_objects)})"
        return Diagnosis(reason)

    def explain_egress(self) -> str:
        """Return a diagnosis if NetworkPolicies limit the probe pods' egress; otherwise ''."""
        policies = unreachable.find_egress_limits(
            self._list_policies(PROBE_PODS.namespace), PROBE_PODS
        )
        if not policies:
            return ""
        command = unreachable.build_create_command(
            unreachable.build_open_egress_policy(PROBE_PODS), self._context
        )
        names = _describe_policies(policies)
        return f"egress of the probe pods is limited by {names}; to allow it: {command}"

    def _diagnose_endpoints(
        self, service: Object, port_number: int, request_error: str
    ) -> Diagnosis | None:
        """Return a reason that lies in the Service or its pods; None if there is none."""
        spec = service["spec"]
        namespace = service["metadata"]["namespace"]
        if spec.get("type") == "ExternalName":
            return Diagnosis(
                f"it stands for {spec['externalName']}, which does not respond to the probe pods"
            )
        if not spec.get("selector"):
            return self._diagnose_without_selector(service)
        try:
            pods = list_selected_pods(self._api, service)
        except ApiUnavailable as error:
            self._unreadable_objects.append(_describe_unreadable(f"pods in {namespace}", error))
            return None
        reason = unreachable.explain_missing_endpoints(service, pods)
        if reason:
            return Diagnosis(reason, is_down=True)

        # Examine one pod, preferably a ready one.
        ready_pods = unreachable.select_serving_pods(pods)
        pod = ready_pods[0] if ready_pods else pods[0]
        return self._diagnose_route(service, port_number, pod, request_error)

    def _diagnose_route(
        self, service: Object, port_number: int, pod: Object, request_error: str
    ) -> Diagnosis | None:
        """Return why requests do not reach a pod of a Service; None if no reason is found."""
        spec = service["spec"]
        port = _find_port(spec, port_number)
        # With 'lookup' in the error, the DNS server has refused the connection, and not the
        # Service.
        is_refused = request_error.endswith(REFUSED) and "lookup " not in request_error
        port_problem = unreachable.explain_wrong_port(port, pod, refused=is_refused)
        policy_problem = self._explain_ingress(service, port, pod)
        problems = [problem for problem in (port_problem, policy_problem) if problem]
        if problems:
            return Diagnosis("; ".join(problems))
        if spec.get("internalTrafficPolicy") == "Local":
            return Diagnosis(
                "its internalTrafficPolicy is Local, "
                "so it serves only clients on the nodes of its pods"
            )
        return None

    def _explain_ingress(self, service: Object, port: Object, pod: Object) -> str:
        """Return which policies keep the probe pods from a port of a Service's pod; '' for none."""
        target_port = unreachable.find_target_port(port, pod)
        if not target_port:
            return ""
        all_policies = self._list_policies(service["metadata"]["namespace"])
        policies = unreachable.find_denying_policies(all_policies, PROBE_PODS, pod, target_port)
        if not policies:
            return ""
        admission = unreachable.build_admitting_policy(
            policies[0], service, PROBE_PODS, target_port
        )
        command = unreachable.build_create_command(admission, self._context)
        return (
            f"its pods are selected by {_describe_policies(policies)}, "
            f"and no rule admits the probe pods to port {target_port}; "
            f"to admit them, and nobody else: {command}"
        )

    def _diagnose_without_selector(self, service: Object) -> Diagnosis | None:
        """Return a diagnosis if a Service without a selector has no endpoints; otherwise None."""
        namespace = service["metadata"]["namespace"]
        name = service["metadata"]["name"]
        path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        try:
            slices = self._api.items(path, labelSelector=f"kubernetes.io/service-name={name}")
        except ApiUnavailable as error:
            self._unreadable_objects.append(
                _describe_unreadable(f"endpointslices in {namespace}", error)
            )
            return None
        if any(endpoint_slice.get("endpoints") for endpoint_slice in slices):
            return None
        return Diagnosis("it has no selector and no endpoints", is_down=True)

    def _list_policies(self, namespace: str) -> Sequence[Object]:
        try:
            return self._api.items(
                f"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies"
            )
        except ApiUnavailable as error:
            self._unreadable_objects.append(
                _describe_unreadable(f"networkpolicies in {namespace}", error)
            )
            return ()


def _guess_cause(error: str) -> str:
    """Guess the cause from the error of a request, if the API shows none."""
    if "no such host" in error:
        return (
            "its name does not resolve: "
            "there is no such Service, or it is headless and has no ready pod"
        )
    if error.endswith(REFUSED):
        return "the connection is refused: the Service has no ready pod, or its targetPort is wrong"
    return "a network policy, a service mesh or a wrong port may keep the probe pods out"


def _find_port(spec: Object, number: int) -> Object:
    """Return a Service's port by its number. If two protocols have that number, TCP counts."""
    ports: list[Object] = [port for port in spec.get("ports") or () if port["port"] == number]
    if not ports:
        return {"port": number}
    tcp_ports = [port for port in ports if port.get("protocol", "TCP") == "TCP"]
    return (tcp_ports or ports)[0]


def _describe_policies(policies: Sequence[Object]) -> str:
    names = ", ".join(
        f"{policy['metadata']['namespace']}/{policy['metadata']['name']}" for policy in policies
    )
    return f"the network {'policy' if len(policies) == 1 else 'policies'} {names}"


def _describe_unreadable(objects: str, error: ApiUnavailable) -> str:
    return f"{objects}: forbidden" if isinstance(error, ApiForbidden) else objects
