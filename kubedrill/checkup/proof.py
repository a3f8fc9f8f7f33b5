"""The drill that proves a check-up: drain the node of one of a workload's pods, while users ask the workload."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import replace

from kubedrill.api import Cordon, Lab, Unmet, workload
from kubedrill.checkup import state
from kubedrill.checkup.rules import Finding
from kubedrill.checkup.workloads import Workload, find, read
from kubedrill.errors import KubedrillError
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.scenario import Scenario
from kubedrill.wait import CheckResult

# Seconds that the first eviction may wait for a disruption budget, and a new pod for its node, its image and its start.
# A budget may let the next pod go only then.
_EVICTED, _REPLACED = 60.0, 300.0
# Seconds after which a pod that fits on no other node ends the drill: its users wait for it.
_HOMELESS = 15.0
# The kubelet's probes take these for good answers, too.
GOOD = "200-399"


def victim(target: Workload, *, delete_data: bool = False) -> str:
    """Return the node from which the drill evicts the workload's pods; '' if no pod is ready.

    Raises:
        KubedrillError: a drain would not move the pods, or their eviction would lose data and that is not allowed.
    """
    if target.kind == "DaemonSet" or target.template.get("nodeName"):
        why = "is a DaemonSet" if target.kind == "DaemonSet" else "has a nodeName"
        raise KubedrillError(
            f"{target} {why}, so a drain does not move its pods; nothing was changed",
            todo=["measure it during an update instead: invoke measure --service NAMESPACE/NAME:PORT/PATH"],
        )
    node = str(target.ready()[0]["spec"]["nodeName"]) if target.ready() else ""
    # Pods may have volumes that a webhook has added.
    lost = [
        f"{pod['metadata']['name']}: emptyDir volume {volume['name']}"
        for pod in target.pods
        for volume in pod["spec"].get("volumes") or ()
        if "emptyDir" in volume and pod["spec"].get("nodeName") == node
    ]
    lost += filter(None, (state.volatile(target), state.left_behind(target)))
    if lost and not delete_data:
        raise KubedrillError(
            f"evicting the pods of {target} would lose their local data; nothing was changed",
            evidence=lost,
            todo=["if you do not need that data, add: --delete-emptydir-data"],
        )
    return node


def proof(name: str, findings: Sequence[Finding], *, delete_data: bool = False) -> Scenario:
    """Return a drill on a workload of the user's. It changes nothing else, and its undo lets the node take pods again.

    Args:
        name: NAMESPACE/NAME.
        findings: what is wrong with the workload. If the drill fails, the report names them.
        delete_data: evict pods even if they have local data.
    """

    def now(lab: Lab) -> Workload:
        return find(read(lab.kubectl, name.partition("/")[0]), name)

    def drain(lab: Lab) -> None:
        before = now(lab)
        if not victim(before, delete_data=delete_data):
            raise Unmet(f"{name} has no ready pod even before the drill")
        lane = lab.add_service(replace(own_service.of_service(before.address(), GOOD), secure=before.secure))
        lab.apply(workload.deployment("hello", 2), workload.service("hello"))
        workload.await_hello(lab, 2, within=300, every=1)
        waiting: dict[str, float] = {}
        # The manual's next command after `kubectl apply` is this drill, which is meant for the new pods.
        lab.expect(
            f"no rollout of {name} is under way",
            lambda: _able_to_run(lab, now(lab), waiting),
            _settled,
            within=_REPLACED,
            every=1,
        )
        lab.baseline(5)
        before = now(lab)  # the probe's pods may have taken minutes
        if not (node := victim(before, delete_data=delete_data)):
            raise Unmet(f"{name} has no ready pod even before the drill")
        homeless: dict[str, float] = {}
        with lab.fault(Cordon(node), role=f"runs a pod of {name}"):
            _evict(lab, before, node)
            lab.expect(
                f"{name} has all of its pods on other nodes",
                lambda: _able_to_run(lab, now(lab), homeless),
                _moved(node),
                within=_REPLACED,
                every=1,
            )
        lab.hold(3)
        lab.verify()
        lab.require_no_failure(lane)

    def name_the_fixes(lab: Lab) -> None:
        for finding in findings:
            lab.say(f"to fix: {finding.what}; see the end of the report")
            lab.fact(f"to fix: {finding.what}", finding.yaml().rstrip() or f"no patch: {finding.no_patch}")

    def body(lab: Lab) -> None:
        try:
            drain(lab)
        except Unmet:
            name_the_fixes(lab)
            raise
        if not all(one.ok for one in lab.requirements):
            name_the_fixes(lab)

    title = f"Drain the node of a pod of {name} while clients send requests: no request may fail."
    return Scenario("checkup", title, "", body, {"workers": 1}, shared=True)


def _evict(lab: Lab, before: Workload, node: str) -> None:
    """Evict the workload's pods on a node, all at once, as `kubectl drain` does. Disruption budgets are respected."""
    if len(before.budgets) > 1:
        names = " and ".join(map(str, before.budgets))
        raise Unmet(f"{node} cannot be drained: the API evicts no pod that has several PodDisruptionBudgets: {names}")
    if blocked := [str(budget) for budget in before.budgets if budget.hopeless]:
        raise Unmet(f"{node} cannot be drained: the PodDisruptionBudget {blocked[0]} never allows an eviction")
    going = [pod for pod in before.pods if pod["spec"].get("nodeName") == node]
    lab.change(f"evict {', '.join(pod['metadata']['name'] for pod in going)} from {node}")

    def ask() -> list[str]:
        return [why for pod in going if (why := _refusal(lab, pod))]

    try:
        lab.expect(
            f"all pods of {before} are evicted",
            ask,
            lambda refused: (not refused, refused[0] if refused else "evicted"),
            within=_EVICTED + _REPLACED * (len(going) - 1),
            every=1,
        )
    except Unmet as error:
        raise Unmet(f"{node} cannot be drained: {error}") from error


def _refusal(lab: Lab, pod: Object) -> str:
    """Evict a pod. Return why that is refused; '' if it is evicted, or gone."""
    about = {key: pod["metadata"][key] for key in ("name", "namespace")}
    # Another pod of the same name, as in a StatefulSet, is left alone.
    only = {"preconditions": {"uid": pod["metadata"]["uid"]}}
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": about, "deleteOptions": only}
    path = f"/api/v1/namespaces/{about['namespace']}/pods/{about['name']}/eviction"
    said = lab.kubectl("create", "--raw", path, "--filename=-", stdin=json.dumps(eviction), check=False)
    gone = "NotFound" in said.output or "not found" in said.output or "Conflict" in said.output
    return "" if said.status == 0 or gone else said.output.strip().splitlines()[-1]


def _able_to_run(lab: Lab, now: Workload, since: dict[str, float]) -> Workload:
    """Raise if a pod fits on no other node, as one with a local volume does.

    Args:
        since: when each such pod was seen first, in seconds of the run.
    """
    for pod in now.pods:
        for condition in pod["status"].get("conditions") or ():
            if condition["type"] == "PodScheduled" and condition.get("reason") == "Unschedulable":
                name = pod["metadata"]["name"]
                if lab.now() - since.setdefault(name, lab.now()) > _HOMELESS:
                    raise Unmet(f"{name} fits on no other node: {condition.get('message', 'nobody says why')}")
    return now


def _settled(now: Workload) -> CheckResult:
    return not now.rolling, f"{now.item.get('status', {}).get('updatedReplicas', 0)} of {now.replicas} pods are new"


def _moved(node: str) -> Callable[[Workload], CheckResult]:
    def check(now: Workload) -> CheckResult:
        ready = [pod for pod in now.ready() if pod["spec"]["nodeName"] != node]
        return len(ready) >= now.replicas, f"{len(ready)} of {now.replicas} ready"

    return check
