"""Time the reactions of controllers, and define three built-in reactions."""

import secrets
import shlex
from collections.abc import Sequence
from typing import Any

from kubedrill.cluster.kube import checks
from kubedrill.cluster.kube.client import PodSnapshot
from kubedrill.drill.judge.findings.controllers import ReactionTime
from kubedrill.drill.run import workload
from kubedrill.drill.run.checks import dns
from kubedrill.drill.run.controllers.demands import OVERTIME_SECONDS, Reaction
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import KubedrillError
from kubedrill.system.wait import CheckResult

# The names of the Service whose endpoint is switched, and of the Deployment that is scaled.
_SWITCHED_SERVICE = "switched"
_SCALED_DEPLOYMENT = "scaled"


class ReactionTimer:
    """Times one attempt of a reaction. Each `poll` takes one step, so timers can be interleaved.

    Attributes:
        give_up_seconds: when the timer gives up. This exceeds the limit, so that a late effect is
            still seen.
    """

    def __init__(self, lab: Lab, reaction: Reaction) -> None:
        self._lab = lab
        self.reaction = reaction
        self.token = f"k{secrets.token_hex(4)}"
        self._limit = lab.cluster.limit(lab.controllers.choose_limit(reaction.within))
        # A longer limit if the reaction was already late in an earlier reference run; otherwise 0.
        self._allowance = lab.controllers.find_allowance(reaction.name, self._limit)
        # A reaction with a `conclude` function works out its own result from what it has observed.
        # So it must be observed for its full time, even if the limit is shorter.
        observation_time = lab.cluster.limit(reaction.within or 0) if reaction.conclude else 0
        self.give_up_seconds = (
            max(self._limit, self._allowance, observation_time) + OVERTIME_SECONDS
        )
        self._started_at: float | None = None  # set by the first poll
        self._has_made_change = False
        self._seconds_to_effect: float | None = None
        self._problem = ""
        self.is_over = False

    @property
    def _has_seen_effect(self) -> bool:
        return self._seconds_to_effect is not None

    def poll(self) -> None:
        """Make the change, or check for its effect.

        The timer gives up only after a poll that began after `give_up_seconds`.
        """
        if self.is_over:
            return
        if self._started_at is None:
            self._started_at = self._lab.now()
        is_late = self._lab.now() - self._started_at > self.give_up_seconds
        try:
            if not self._has_made_change:
                self.reaction.change(self.token)
                self._has_made_change = True
                return
            has_effect, self._problem = self.reaction.check(self.token)
            if has_effect:
                self._seconds_to_effect = round(self._lab.now() - self._started_at, 1)
        except KubedrillError as error:
            self._problem = (
                error.what if self._has_made_change else f"the change failed: {error.what}"
            )
        self.is_over = is_late or self._has_seen_effect

    def read(self, before: float | None = None) -> ReactionTime:
        """Return the result: the time from the first attempt of the change until its effect.

        Args:
            before: the seconds that the reaction took on the healthy cluster, for comparison.
        """
        name = self.reaction.name
        conclude = self.reaction.conclude
        problem = "" if self._has_seen_effect else self._problem
        time = ReactionTime(
            name, before, self._seconds_to_effect, self._limit, problem, self._allowance
        )
        return conclude(time) if conclude else time


class BuiltInReactions:
    """Reactions of CoreDNS, of kube-proxy, and of the controller manager, scheduler and kubelet.

    Their checks run in nodes, since `kubectl exec` would need a kubelet that reaches the API.

    Args:
        hello: two ready pods of the drill's workload.
    """

    def __init__(self, lab: Lab, hello: Sequence[PodSnapshot]) -> None:
        self._lab = lab
        self._hello_pods = hello
        # By token: the pod, and the number of replicas, that this attempt has chosen.
        self._endpoints: dict[str, PodSnapshot] = {}
        self._replicas: dict[str, int] = {}
        # Without a selector, Kubernetes leaves the Service's EndpointSlice to `_switch_endpoint`.
        switched = workload.service(_SWITCHED_SERVICE)
        del switched["spec"]["selector"]
        lab.apply(switched)
        self._switched_address = lab.read(lambda: self._find_address(_SWITCHED_SERVICE))

    def list_all(self) -> list[Reaction]:
        return [
            Reaction("a new Service resolves", self.add_service, self._check_resolution),
            Reaction(
                "a changed endpoint gets traffic", self._switch_endpoint, self._check_new_endpoint
            ),
            Reaction(
                "a scaled Deployment gets its pod", self._scale_deployment, self._check_new_pods
            ),
        ]

    def _apply(self, item: dict[str, Any]) -> None:
        """Apply an object. Unlike `Lab.apply`, try only once: other reactions are waiting."""
        flags = ("--server-side", "--validate=false", "--request-timeout=5s", "--filename=-")
        self._lab.kubectl("apply", *flags, stdin=workload.manifest(item))

    def _find_address(self, service: str) -> str:
        path = f"/api/v1/namespaces/{self._lab.namespace}/services"
        services = self._lab.api.items(path, fieldSelector=f"metadata.name={service}")
        return str(services[0]["spec"]["clusterIP"]) if services else ""

    def add_service(self, name: str) -> None:
        """Create a Service without pods."""
        self._apply(workload.service(name))

    def resolve(self, service: str) -> dict[str, str]:
        """Return each ready CoreDNS pod's answer for a Service, by pod name; '' for no answer."""
        pod = self._hello_pods[0]
        container = f"$(crictl ps --quiet --label io.kubernetes.pod.name={pod.name})"
        host = f"{service}.{self._lab.namespace}.svc.{self._lab.cluster.spec.domain}."
        answers = {}
        for server in self._lab.api.pods("kube-system", "k8s-app=kube-dns"):
            if server.ready and not server.deleting:
                query = ["+short", "+time=1", "+tries=1", f"@{server.ip}", host]
                record_type = dns.choose_record_type(server.ip)
                script = f"crictl exec {container} dig {shlex.join(query)} {record_type}"
                result = self._lab.node(pod.node).run(["sh", "-c", script], show=False)
                answers[server.name] = result.stdout.strip()
        return answers

    def _check_resolution(self, service: str) -> CheckResult:
        address = self._find_address(service)
        answers = self.resolve(service)
        unaware_pods = [pod for pod, answer in answers.items() if not address or answer != address]
        if not answers:
            return False, "no pod of CoreDNS is ready"
        return not unaware_pods, f"{', '.join(unaware_pods)} does not know it"

    def _pick_endpoint(self, token: str) -> PodSnapshot:
        """Return the pod for a try of the reaction. Tries alternate between the two pods."""
        next_pod = self._hello_pods[len(self._endpoints) % 2]
        return self._endpoints.setdefault(token, next_pod)

    def _switch_endpoint(self, token: str) -> None:
        """Point the Service at the other `hello` pod. Each node's kube-proxy must follow."""
        address = self._pick_endpoint(token).ip
        labels = {"kubernetes.io/service-name": _SWITCHED_SERVICE}
        self._apply(
            {
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": {
                    "name": _SWITCHED_SERVICE,
                    "namespace": self._lab.namespace,
                    "labels": labels,
                },
                "addressType": "IPv6" if ":" in address else "IPv4",
                "ports": [{"name": "", "port": workload.PORT}],
                "endpoints": [{"addresses": [address]}],
            }
        )

    def _check_new_endpoint(self, token: str) -> CheckResult:
        address = self._switched_address
        host = f"[{address}]" if ":" in address else address
        command = ["curl", "--silent", "--noproxy", "*", "--max-time", "1", f"http://{host}/"]
        for node in self._lab.workers() or self._lab.control_planes():
            response = node.run(command, check=False, show=False).stdout
            # `hello` responds with the name of its pod.
            if self._pick_endpoint(token).name not in response:
                return False, f"{node.name} does not send requests to the new endpoint"
        return True, ""

    def _pick_replicas(self, token: str) -> int:
        """Return the number of pods for a try of the reaction: one more than for the last try."""
        return self._replicas.setdefault(token, len(self._replicas) + 1)

    def _scale_deployment(self, token: str) -> None:
        scaled = workload.deployment(
            _SCALED_DEPLOYMENT, self._pick_replicas(token), linger="0s", grace=1
        )
        self._apply(workload.tune_for_slow_nodes(scaled, self._lab.cluster.slowdown))

    def _check_new_pods(self, token: str) -> CheckResult:
        return checks.pods_running(self._lab.pods(_SCALED_DEPLOYMENT), self._pick_replicas(token))
