"""The user's application in a running cluster: its pods, and whether it is healthy."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence

from kubedrill.application import workloads
from kubedrill.application.metadata import is_deleting
from kubedrill.application.workloads import Inventory, Workload, sends_to
from kubedrill.errors import TimedOut
from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.probes import in_pod, manifest
from kubedrill.probes.own_service import OwnService
from kubedrill.providers.base import names
from kubedrill.rehearsal.verifying import one_line
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.monitor import POD
from kubedrill.scenario.run_verdict import Inconclusive, Unmet
from kubedrill.system.wait import CheckResult

_PATHS = {
    "Deployment": "/apis/apps/v1/deployments",
    "StatefulSet": "/apis/apps/v1/statefulsets",
    "DaemonSet": "/apis/apps/v1/daemonsets",
    "HorizontalPodAutoscaler": "/apis/autoscaling/v2/horizontalpodautoscalers",
    "Pod": "/api/v1/pods",
}
# Requests in a row that each probe must have passed before the next event begins.
_GOOD_IN_A_ROW = 5
# Lines for each probe that are read from the end of the probe pod's log.
_LOG_LINES = 40
# Seconds after which a pod that cannot start is given up. A volume takes some to appear.
_CERTAIN = 30
_LOAD_IMAGE = "; load an image of your own with --image NAME"


class _CannotStart(Unmet):
    """A pod cannot be scheduled or pulled, so it has no log."""


class Application:
    """Everything that has appeared in the cluster since this object was made.

    Args:
        probes: by the names of their rows.
        timeout: seconds in which pods must get ready.
    """

    def __init__(self, lab: Lab, probes: Mapping[str, OwnService], timeout: float) -> None:
        self._lab = lab
        self.probes = probes
        self.timeout = timeout
        self._foreign = {_uid(item) for item in lab.read(self._list_objects)}

    def _list_objects(self) -> list[Object]:
        """Return workloads and pods, except those of the system and of drills."""
        skipped = ("kube-system", self._lab.namespace, manifest.NAMESPACE)
        selector = ",".join(f"metadata.namespace!={name}" for name in skipped)
        listed: list[Object] = []
        for kind, path in _PATHS.items():
            for item in self._lab.api.items(path, patience=3, fieldSelector=selector):
                listed.append({**item, "kind": kind})
        return listed

    def inventory(self) -> Inventory:
        """Return the workloads with their pods. Raise ApiUnavailable if the API is down."""
        own = [item for item in self._list_objects() if _uid(item) not in self._foreign]
        return workloads.inventory(own)

    def workloads(self) -> Sequence[Workload]:
        """Return the Deployments, StatefulSets and DaemonSets."""
        return self._lab.read(self.inventory).workloads

    def pods_on(self, nodes: Sequence[str]) -> list[Object]:
        """Return the application's pods on some nodes."""
        pods = self._lab.read(self.inventory).pods
        return [pod for pod in pods if pod["spec"].get("nodeName") in nodes]

    def pods_by_row(self) -> dict[str, list[Object]]:
        """Return the pods of each row's Service, except those that are ending."""
        by_row: dict[str, list[Object]] = {row: [] for row in self.probes}
        for pod in self._lab.read(self.inventory).pods:
            for row in self.rows_with([pod]):
                by_row[row].append(pod)
        return by_row

    def rows_with(self, pods: Sequence[Object]) -> tuple[str, ...]:
        """Return the rows whose Service sends requests to one of these pods."""
        living = [pod for pod in pods if not is_deleting(pod)]
        rows = []
        for row, probe in self.probes.items():
            service = self._lab.services.watched.found(probe.lane)
            if service and any(sends_to(service, pod) for pod in living):
                rows.append(row)
        return tuple(rows)

    def rows_of(self, workload: Workload) -> tuple[str, ...]:
        """Return the rows whose Service sends requests to a workload."""
        return self.rows_with([workload.new_pod])

    def failing_rows(self) -> list[str]:
        """Return the rows whose newest requests have not all succeeded."""
        logs = f"{in_pod.LOGS}/{manifest.NAMESPACE}_{POD}_*/probe/*.log"
        tail = f"tail -n {_LOG_LINES * len(self.probes)} $(ls -t {logs} | head -n 1)"
        log = self._lab.control_planes()[0].run(["sh", "-c", tail], show=False).stdout
        samples = in_pod.parse(log.splitlines(keepends=True), 0.0).lanes
        failing = []
        for row, probe in self.probes.items():
            # A request that waits for its timeout ends after later ones.
            by_end = sorted(samples.get(probe.lane, ()), key=lambda sample: sample.end)
            good = [sample for sample in by_end[-_GOOD_IN_A_ROW:] if sample.outcome == "ok"]
            if len(good) < _GOOD_IN_A_ROW:
                failing.append(row)
        return failing

    def await_start(self) -> None:
        """Wait until all workloads are ready for the first time.

        Raises:
            Unmet: a workload is not ready. The message has the end of its pods' logs.
        """
        stuck_since: dict[str, float] = {}

        def read() -> Inventory:
            inventory = self.inventory()
            self._give_up_on_stuck_pods(inventory.pods, stuck_since)
            return inventory

        with self.starting("to wait longer: --timeout"):
            what = "all workloads are ready"
            self._lab.expect(what, read, _all_ready, within=self.timeout, every=1)
        self._lab.expect_quietly(self._dns_has_moved, lambda result: result, within=60)

    def _give_up_on_stuck_pods(self, pods: Sequence[Object], since: dict[str, float]) -> None:
        """Raise if a pod has been unable to start for long. `since` is kept between calls."""
        now = self._lab.now()
        for pod in pods:
            obstacle = objects.find_obstacle(pod)
            if not obstacle.lacks:
                since.pop(_uid(pod), None)
            elif now - since.setdefault(_uid(pod), now) > self._lab.cluster.limit(_CERTAIN):
                name = pod["metadata"]["name"]
                advice = _LOAD_IMAGE if obstacle.lacks == "image" else ""
                raise _CannotStart(f"the pod {name} cannot start: {obstacle.why}{advice}")

    def _dns_has_moved(self) -> CheckResult:
        workers = names(self._lab.workers())
        pods = self._lab.api.pods("kube-system", "k8s-app=kube-dns")
        living = [pod for pod in pods if not pod.deleting]
        moved = all(pod.ready and pod.node not in workers for pod in living)
        return moved, "CoreDNS is still moving"

    @contextlib.contextmanager
    def starting(self, *advice: str) -> Iterator[None]:
        """Blame the application for what goes wrong in the block, and quote its pods' logs."""
        try:
            yield
        except _CannotStart:
            raise
        except (Inconclusive, Unmet) as error:
            if isinstance(error, Inconclusive) and error.cause == "busy":
                raise
            raise Unmet("; ".join([str(error), *self._last_words(), *advice])) from error

    def _last_words(self) -> Iterator[str]:
        pods = self._lab.read(self.inventory).pods
        suspects = [pod for pod in pods if not objects.is_ready(pod) or objects.restarts(pod)]
        for pod in suspects[:3]:
            name = pod["metadata"]["name"]
            flags = ("--namespace", pod["metadata"]["namespace"], "--all-containers", "--tail=3")
            log = self._lab.kubectl("logs", name, *flags, check=False).stdout
            if log.strip():
                yield f"{name} logged: {one_line(log.strip().splitlines())}"

    def await_normal(self, what: str) -> None:
        """Wait until all workloads are ready and each probe succeeds. Raise Unmet if not."""

        def check(inventory: Inventory) -> CheckResult:
            ready, why = _all_ready(inventory)
            if not ready:
                return False, why
            failing = self.failing_rows()
            if failing:
                return False, f"requests fail: {', '.join(failing)}"
            return True, why

        self._lab.expect(what, self.inventory, check, within=self.timeout, every=0.5)

    def await_old_pods(self) -> None:
        """Wait until old pods have ended. Clients that keep their connections notice only that."""

        def none_is_ending(inventory: Inventory) -> CheckResult:
            ending = [pod["metadata"]["name"] for pod in inventory.pods if is_deleting(pod)]
            return not ending, ", ".join(ending)

        try:
            self._lab.expect_quietly(self.inventory, none_is_ending, within=35)
        except TimedOut as error:
            self._lab.say(f"old pods are still ending: {'; '.join(error.evidence)}")


def rolls(workload: Workload) -> bool:
    """Return whether a new pod template replaces all pods of a workload."""
    spec = workload.item["spec"]
    strategy = spec.get("updateStrategy", {})
    if not workload.replicas or spec.get("paused") or strategy.get("type") == "OnDelete":
        return False
    return not strategy.get("rollingUpdate", {}).get("partition")


def _all_ready(inventory: Inventory) -> CheckResult:
    waiting = [workload for workload in inventory.workloads if not _is_ready(workload)]
    if not waiting:
        return True, f"{len(inventory.workloads)} ready"
    return False, "; ".join(_describe_waiting(workload) for workload in waiting[:3])


def _is_ready(workload: Workload) -> bool:
    """Return whether a workload has exactly the pods that it should have, all ready and new."""
    status = workload.item.get("status", {})
    if status.get("observedGeneration", 0) < workload.item["metadata"].get("generation", 0):
        return False
    wanted = _wanted_pods(workload)
    updated = "updatedNumberScheduled" if workload.kind == "DaemonSet" else "updatedReplicas"
    if rolls(workload) and status.get(updated, 0) < wanted:
        return False
    living = [pod for pod in workload.pods if not is_deleting(pod)]
    return len(workload.ready()) == len(living) == wanted


def _wanted_pods(workload: Workload) -> int:
    """An autoscaler raises the number to its minimum, unless the workload is scaled to zero."""
    return max(workload.replicas, workload.fewest) if workload.replicas else 0


def _describe_waiting(workload: Workload) -> str:
    reasons = []
    for condition in workload.item.get("status", {}).get("conditions") or ():
        if condition["type"] == "ReplicaFailure":
            reasons.append(condition.get("message"))
    reasons += [objects.find_obstacle(pod).why for pod in workload.pods if not is_deleting(pod)]
    text = f"{workload}: {len(workload.ready())} of {_wanted_pods(workload)} ready"
    for reason in reasons:
        if reason:
            return f"{text} ({reason})"
    return text


def _uid(item: Object) -> str:
    return str(item["metadata"]["uid"])
