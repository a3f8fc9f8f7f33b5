"""Run `checkup --prove`: show on a live cluster whether a workload survives a node drain."""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kubedrill.apps.checkup import live, state
from kubedrill.apps.checkup.findings import Finding
from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import volumes
from kubedrill.cluster.manifests.workloads import Workload
from kubedrill.drill.faults.node.scheduling import Cordon
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.probes import own_service
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.workload import await_hello, deployment, service
from kubedrill.system.errors import KubedrillError
from kubedrill.system.wait import CheckResult

# Seconds that the first eviction may wait for a PodDisruptionBudget.
_EVICTION_TIMEOUT = 60.0
# Seconds for a replacement pod to be scheduled, pull its image and start. A PodDisruptionBudget may
# allow the next eviction only after that.
_REPLACEMENT_TIMEOUT = 300.0
# Seconds after which an unschedulable pod ends the drill, because real clients are waiting for it.
_SCHEDULING_TIMEOUT = 15.0
# The API's words for a pod that is gone, or that another pod of the same name has replaced.
_POD_GONE_MESSAGES = ("NotFound", "not found", "Conflict")


def choose_node_to_drain(target: Workload, *, delete_data: bool = False) -> str:
    """Return the node from which the drill evicts the workload's pods; '' if no pod is ready.

    Raises:
        KubedrillError: a drain would not move the pods, or would lose data without `delete_data`.
    """
    if target.kind == "DaemonSet":
        raise _build_unmovable_error(target, "is a DaemonSet")
    if target.template.get("nodeName"):
        raise _build_unmovable_error(target, "has a nodeName")
    ready = target.ready()
    node = str(ready[0]["spec"]["nodeName"]) if ready else ""
    lost = _find_local_data(target, node)
    if lost and not delete_data:
        raise KubedrillError(
            f"evicting the pods of {target} would lose their local data; nothing was changed",
            evidence=lost,
            todo=["if you do not need that data, add: --delete-emptydir-data"],
        )
    return node


def _build_unmovable_error(target: Workload, why: str) -> KubedrillError:
    measure = "kubedrill measure --service NAMESPACE/NAME:PORT/PATH"
    return KubedrillError(
        f"{target} {why}, so a drain does not move its pods; nothing was changed",
        todo=[f"measure it during an update instead: {measure}"],
    )


def _find_local_data(target: Workload, node: str) -> list[str]:
    """Return the signs that an eviction of the workload's pods from a node loses data."""
    signs = []
    # The pods may have volumes that their template lacks, added by a webhook.
    for pod in _list_pods_on_node(target, node):
        for volume in volumes.list_declared(pod["spec"]):
            if volume.type == volumes.EMPTY_DIR:
                signs.append(f"{pod['metadata']['name']}: emptyDir volume {volume.name}")
    signs += [state.find_volatile_data(target), state.find_node_local_data(target)]
    return [sign for sign in signs if sign]


def _list_pods_on_node(workload: Workload, node: str) -> list[Object]:
    return [pod for pod in workload.pods if pod["spec"].get("nodeName") == node]


def proof(name: str, findings: Sequence[Finding], *, delete_data: bool = False) -> Scenario:
    """Return the drill for one workload. It uncordons the node afterwards.

    Args:
        name: NAMESPACE/NAME of the workload.
        findings: the workload's findings. If the drill fails, the report lists their fixes.
        delete_data: evict pods even if they have local data.
    """

    def body(lab: Lab) -> None:
        try:
            _DrainDrill(lab, name, delete_data).play()
        except Unmet:
            _report_fixes(lab, findings)
            raise
        if not all(requirement.ok for requirement in lab.requirements):
            _report_fixes(lab, findings)

    title = f"Drain the node of a pod of {name} while clients send requests: no request may fail."
    return Scenario("checkup", title, "", body, {"workers": 1}, shared=True)


def _report_fixes(lab: Lab, findings: Sequence[Finding]) -> None:
    for finding in findings:
        fix = finding.yaml().rstrip() or f"no automatic fix: {finding.no_patch}"
        lab.say(f"to fix: {finding.what}; see the end of the report")
        lab.fact(f"to fix: {finding.what}", fix)


@dataclass(frozen=True)
class _DrainDrill:
    """One run of the drill on the workload NAMESPACE/NAME."""

    lab: Lab
    name: str
    delete_data: bool

    def play(self) -> None:
        """Probe the workload, evict its pods from one node, and require that no request failed."""
        lab = self.lab
        workload = self._read_workload()
        self._choose_node(workload)  # raises before anything is installed, if no pod can be moved
        probe = lab.services.add(own_service.build_from_request(workload.request))
        hello_replicas = 2
        lab.apply(deployment("hello", hello_replicas), service("hello"))
        await_hello(lab, hello_replicas, within=300, every=1)
        # Users often run this right after applying a fix, and want to test the new pods.
        self._await_state(f"no rollout of {self.name} is under way", _check_settled)
        lab.baseline(seconds=5)

        # Read the workload again: starting the probes may have taken minutes.
        workload = self._read_workload()
        node = self._choose_node(workload)
        with lab.fault(Cordon(node), role=f"runs a pod of {self.name}"):
            self._evict_pods(workload, node)
            moved = f"{self.name} has all of its pods on other nodes"
            self._await_state(moved, lambda current: _check_moved(current, node))
        lab.hold(seconds=3)  # keep measuring, in case requests fail late
        lab.verify()
        lab.require_no_failure(probe)

    def _read_workload(self) -> Workload:
        namespace = self.name.partition("/")[0]
        return live.find_workload(live.read_workloads(self.lab.kubectl, namespace), self.name)

    def _choose_node(self, workload: Workload) -> str:
        node = choose_node_to_drain(workload, delete_data=self.delete_data)
        if not node:
            raise Unmet(f"{self.name} has no ready pod even before the drill")
        return node

    def _await_state(self, what: str, check: Callable[[Workload], CheckResult]) -> None:
        """Wait for a state of the workload. Give up early if one of its pods fits on no node."""
        unschedulable_since: dict[str, float] = {}

        def read() -> Workload:
            workload = self._read_workload()
            for pod in workload.pods:
                self._require_schedulable(pod, unschedulable_since)
            return workload

        self.lab.expect(what, read, check, within=_REPLACEMENT_TIMEOUT, every=1)

    def _require_schedulable(self, pod: Object, unschedulable_since: dict[str, float]) -> None:
        """Raise if a pod has been unschedulable for too long, for example due to a local volume.

        Args:
            unschedulable_since: by pod name, when it was first seen unschedulable. Updated here.
        """
        obstacle = objects.find_obstacle(pod)
        if obstacle.lacks != "node":
            return
        name = pod["metadata"]["name"]
        now = self.lab.now()
        if now - unschedulable_since.setdefault(name, now) > _SCHEDULING_TIMEOUT:
            raise Unmet(f"{name} fits on no other node: {obstacle.why}")

    def _evict_pods(self, workload: Workload, node: str) -> None:
        """Evict the workload's pods from a node, and retry refusals, as `kubectl drain` does."""
        blocker = _find_eviction_blocker(workload)
        if blocker:
            raise Unmet(f"{node} cannot be drained: {blocker}")
        pods = _list_pods_on_node(workload, node)
        names = ", ".join(pod["metadata"]["name"] for pod in pods)
        self.lab.change(f"evict {names} from {node}")
        try:
            self.lab.expect(
                f"all pods of {workload} are evicted",
                lambda: [self._evict_pod(pod) for pod in pods],
                _check_evicted,
                within=_EVICTION_TIMEOUT + _REPLACEMENT_TIMEOUT * (len(pods) - 1),
                every=1,
            )
        except Unmet as error:
            raise Unmet(f"{node} cannot be drained: {error}") from error

    def _evict_pod(self, pod: Object) -> str:
        """Evict a pod. Return the API's refusal; '' if the pod is evicted or gone."""
        name = pod["metadata"]["name"]
        namespace = pod["metadata"]["namespace"]
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name, "namespace": namespace},
            # The UID protects a replacement pod of the same name, as in a StatefulSet.
            "deleteOptions": {"preconditions": {"uid": pod["metadata"]["uid"]}},
        }
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/eviction"
        command = ("create", "--raw", path, "--filename=-")
        result = self.lab.kubectl(*command, stdin=json.dumps(eviction), check=False)
        if result.status == 0 or any(word in result.output for word in _POD_GONE_MESSAGES):
            return ""
        return result.output.strip().splitlines()[-1]


def _find_eviction_blocker(workload: Workload) -> str:
    budgets = workload.budgets
    if len(budgets) > 1:
        names = " and ".join(str(budget) for budget in budgets)
        return f"the API evicts no pod that has several PodDisruptionBudgets: {names}"
    if budgets and budgets[0].hopeless:
        return f"the PodDisruptionBudget {budgets[0]} never allows an eviction"
    return ""


def _check_evicted(refusals: Sequence[str]) -> CheckResult:
    for refusal in refusals:
        if refusal:
            return False, refusal
    return True, "evicted"


def _check_settled(workload: Workload) -> CheckResult:
    updated = workload.item.get("status", {}).get("updatedReplicas", 0)
    return not workload.is_rolling_out, f"{updated} of {workload.replicas} pods are new"


def _check_moved(workload: Workload, node: str) -> CheckResult:
    moved = [pod for pod in workload.ready() if pod["spec"]["nodeName"] != node]
    return len(moved) >= workload.replicas, f"{len(moved)} of {workload.replicas} pods ready"
