"""The user's application in a running cluster: its pods, and whether it is as it should be."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence

from kubedrill.checkup import workloads
from kubedrill.checkup.workloads import Inventory, Workload, sends_to
from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.probes import in_pod, manifest
from kubedrill.probes.own_service import OwnService
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.monitor import POD
from kubedrill.scenario.run_verdict import Inconclusive, Unmet
from kubedrill.wait import CheckResult

_PATHS = {
    "Deployment": "/apis/apps/v1/deployments",
    "StatefulSet": "/apis/apps/v1/statefulsets",
    "DaemonSet": "/apis/apps/v1/daemonsets",
    "HorizontalPodAutoscaler": "/apis/autoscaling/v2/horizontalpodautoscalers",
    "Pod": "/api/v1/pods",
}
# Requests in a row that each probe must have passed before the next event begins.
_GOOD = 5
# Reasons that do not end by themselves, and the seconds after which that is certain: a volume takes some to appear.
_HOPELESS = re.compile(r"ErrImage|ImagePull|InvalidImageName|CreateContainerConfigError|nodes are available")
_CERTAIN = 30
_PULL = "; load an image of your own with --image NAME"


class _Hopeless(Unmet):
    """A pod that has no log, and that no waiting helps."""


class Application:
    """Everything that has appeared in the cluster since this object was made, but for the objects of drills.

    Args:
        timeout: seconds in which pods must get ready.
    """

    def __init__(self, lab: Lab, probes: Mapping[str, OwnService], timeout: float) -> None:
        self._lab, self.probes, self.timeout = lab, probes, timeout
        self._before: set[str] = set()
        self._before = {one["metadata"]["uid"] for one in lab.read(lambda: list(self._objects()))}

    def _objects(self) -> Iterator[Object]:
        own = ",".join(
            f"metadata.namespace!={name}" for name in ("kube-system", self._lab.namespace, manifest.NAMESPACE)
        )
        for kind, path in _PATHS.items():
            found = self._lab.api.items(path, patience=3, fieldSelector=own)
            yield from ({**one, "kind": kind} for one in found if one["metadata"]["uid"] not in self._before)

    def now(self) -> Inventory:
        """Return the workloads with their pods. Raise ApiUnavailable if the API does not respond."""
        return workloads.inventory(self._objects())

    def nodes(self) -> dict[str, set[str]]:
        """Return for each row the nodes with pods of its Service."""
        return {row: {pod["spec"].get("nodeName") for pod in pods} for row, pods in self.pods().items()}

    def pods(self) -> dict[str, list[Object]]:
        """Return for each row the pods of its Service."""
        living = [pod for pod in self._lab.read(self.now).pods if "deletionTimestamp" not in pod["metadata"]]
        return {row: [pod for pod in living if self._sends(row, pod)] for row in self.probes}

    def rows_of(self, workload: Workload) -> set[str]:
        """Return the rows whose Service selects the pods of a workload."""
        return {row for row in self.probes if self._sends(row, workload.new_pod)}

    def _sends(self, row: str, pod: Object) -> bool:
        service = self._lab.services.watched.found(self.probes[row].lane)
        return service is not None and sends_to(service, pod)

    def await_start(self) -> None:
        """Wait until all workloads are ready for the first time.

        Raises:
            Unmet: they are not; the reason is Kubernetes', with the end of a crashing container's log.
        """
        since: dict[str, float] = {}

        def read() -> Inventory:
            there = self.now()
            stuck = {pod["metadata"]["name"]: why for pod in there.pods if _HOPELESS.search(why := _why(pod))}
            for name in since.keys() - stuck.keys():
                del since[name]
            for name, why in stuck.items():
                if self._lab.now() - since.setdefault(name, self._lab.now()) > self._lab.cluster.limit(_CERTAIN):
                    raise _Hopeless(f"the pod {name} cannot start: {why}{_PULL if 'Image' in why else ''}")
            return there

        with self.starting("to wait longer: --timeout"):
            self._lab.expect("all workloads are ready", read, _ready, within=self.timeout, every=1)
        self._lab.expect_quietly(self._dns, lambda moved: (moved, "CoreDNS is still moving"), within=60)

    @contextlib.contextmanager
    def starting(self, *advice: str) -> Iterator[None]:
        """Let what goes wrong before any fault fail the application, with the end of its pods' logs."""
        try:
            yield
        except (Inconclusive, Unmet) as error:
            if isinstance(error, _Hopeless) or (isinstance(error, Inconclusive) and error.cause == "busy"):
                raise
            raise Unmet("; ".join([str(error), *self._last_words(), *advice])) from error

    def _dns(self) -> bool:
        pods, workers = self._lab.api.pods("kube-system", "k8s-app=kube-dns"), self._lab.workers()
        return all(pod.deleting or (pod.ready and all(pod.node != one.name for one in workers)) for pod in pods)

    def _last_words(self) -> Iterator[str]:
        for pod in [pod for pod in self._lab.read(self.now).pods if not objects.is_ready(pod) or _restarted(pod)][:3]:
            about = pod["metadata"]
            asked = ("logs", "--namespace", about["namespace"], about["name"], "--all-containers", "--tail=3")
            if said := " | ".join(self._lab.kubectl(*asked, check=False).stdout.strip().splitlines())[-300:]:
                yield f"{about['name']} logged: {said}"

    def await_normal(self, what: str) -> None:
        """Wait until all workloads are ready and each probe succeeds. Raise Unmet if that takes too long."""

        def check(there: Inventory) -> CheckResult:
            ready, why = _ready(there)
            silent = self.failing() if ready else ()
            return ready and not silent, f"requests fail: {', '.join(silent)}" if silent else why

        self._lab.expect(what, self.now, check, within=self.timeout, every=0.5)

    def failing(self, rows: Collection[str] = ()) -> list[str]:
        """Return those of some rows, or of all, whose newest requests have not all succeeded."""
        logs = f"{in_pod.LOGS}/{manifest.NAMESPACE}_{POD}_*/probe/*.log"
        tail = f"tail -n {40 * len(self.probes)} $(ls -t {logs} | head -n 1)"
        said = self._lab.control_planes()[0].run(["sh", "-c", tail], show=False).stdout
        lanes = in_pod.parse(said.splitlines(keepends=True), 0.0).lanes
        # Requests that wait for their timeout are written last, so the order of their ends counts.
        newest = {
            row: sorted(lanes.get(one.lane, ()), key=lambda sample: sample.end) for row, one in self.probes.items()
        }
        good = {row for row, samples in newest.items() if [one.outcome for one in samples[-_GOOD:]] == ["ok"] * _GOOD}
        return [row for row in rows or self.probes if row not in good]


def _restarted(pod: Object) -> bool:
    return any(one.get("restartCount") for one in pod.get("status", {}).get("containerStatuses") or ())


def _why(pod: Object) -> str:
    """Return why a pod does not run, with the reasons of its init containers."""
    first = {**pod, "status": {"containerStatuses": pod.get("status", {}).get("initContainerStatuses")}}
    return objects.why_waiting(first) or objects.why_waiting(pod)


def _ready(there: Inventory) -> CheckResult:
    waiting = [why for one in there.workloads if (why := _not_ready(one))]
    return not waiting, "; ".join(waiting[:3]) or f"{len(there.workloads)} ready"


def _not_ready(workload: Workload) -> str:
    status, wanted = (
        workload.item.get("status", {}),
        max(workload.replicas, workload.fewest if workload.replicas else 0),
    )
    living: Sequence[Object] = [pod for pod in workload.pods if "deletionTimestamp" not in pod["metadata"]]
    seen = status.get("observedGeneration", 0) >= workload.item["metadata"].get("generation", 0)
    new = status.get("updatedNumberScheduled" if workload.kind == "DaemonSet" else "updatedReplicas", 0)
    if seen and len(workload.ready()) == len(living) == wanted and (new >= wanted or not rolls(workload)):
        return ""
    refused = [one.get("message") for one in status.get("conditions") or () if one["type"] == "ReplicaFailure"]
    why = next(filter(None, (*refused, *map(_why, living))), "")
    return f"{workload}: {len(workload.ready())} of {wanted} ready{f' ({why})' if why else ''}"


def rolls(workload: Workload) -> bool:
    """Return whether a new pod template replaces all pods of a workload."""
    spec = workload.item["spec"]
    strategy = spec.get("updateStrategy", {})
    held = strategy.get("type") == "OnDelete" or strategy.get("rollingUpdate", {}).get("partition")
    return bool(workload.replicas) and not held and not spec.get("paused")
