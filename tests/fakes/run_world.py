"""A run of a drill with everything around it faked, and a drill that passes."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import watched_objects
from fake_kubernetes import ADMIN, FakeKubernetes
from fake_node import Call, FakeNode
from fake_provider import FakeProvider
from lab_world import fake_environment, snapshot_nodes

from kubedrill.cluster.kube.client import ApiUnavailable, NodeSnapshot
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.node.processes import StopUnit
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import ProbeFigures, ProbeInfo, Run, Sample
from kubedrill.drill.run import Scenario, runner, workload
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.recording.object_watch import ObjectWatch
from kubedrill.drill.run.recording.recorder import HistoryRecorder
from kubedrill.drill.run.sampling.wait_log import WaitLog
from kubedrill.system.errors import KubedrillError
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

OK = Result(0, "", "")
KUBELET = StopUnit("worker-1", "kubelet")
LANE = ProbeInfo("api-read", "API read", 0.1, "read", "new")
SAMPLES = (Sample(0.0, 0.1, "ok"), Sample(0.1, 0.2, "failed", "refused"), Sample(0.2, 0.3, "ok"))
FIGURES = ProbeFigures(
    "api-read", 3, 1, 0, 0.2, 0.2, ((0.1, 0.3),), {"before": {"p50": 0.1, "p95": 0.1, "max": 0.1}}
)


class World:
    """A cluster, and all that a run does with it in the order in which it does it."""

    def __init__(self) -> None:
        self.did: list[str] = []
        self.runs: list[str] = []
        self.doubts: list[str] = []
        self.figures = FIGURES
        self.answers = True
        self.healthy = True
        self.broken: Callable[[Call], Result | None] = lambda _call: None
        self.provider = FakeProvider(script=self.answer)
        environment = fake_environment(partial(FakeKube, self))
        self.cluster = self.provider.lab(1, 1, environment=environment)
        self.parts = runner.Parts(
            Lab,
            partial(FakeMonitor, self),
            partial(Caretaker, read_status=self.status, collect_logs=self.collect),
            read_cpu=lambda: None,
            pages=self,
        )
        FakeKubernetes.put(
            self.provider.node("lab-control-plane-1"), "/etc/kubernetes/admin.conf", ADMIN
        )
        self.stopped = False
        self.held_logs = ""
        self.waited: list[tuple[float, float]] = []
        self.throttled: list[tuple[float, float]] = []
        self.events: list[dict[str, Any]] = []
        self.secrets: list[dict[str, object]] = []

    def answer(self, _node: FakeNode, call: Call) -> Result | None:
        result = self.broken(call)
        if result is not None:
            return result
        match call.argv:
            case ("systemctl", "stop" | "start" as do, _):
                self.stopped = do == "stop"
                self.did.append(do)
            case ("systemctl", "is-active", _):
                return Result(3, "", "") if self.stopped else OK
            case ("kubectl", "delete", "namespace", *namespaces):
                assert workload.NAMESPACE in namespaces
                assert "--ignore-not-found" in namespaces
                self.did.append("clear")
        return OK

    def run(self, body: Callable[[Lab], None]) -> tuple[Run, Path]:
        return runner.run(
            Scenario("a-drill", "A title.", "", body),
            self.cluster,
            Console(),
            parts=self.parts,
        )

    def reports(self) -> list[Path]:
        return list(runner.runs().rglob("report.json"))

    # The readings of nodes, and the pages

    def status(self, cluster: Cluster) -> Any:
        assert cluster is self.cluster
        self.did.append("look")
        return SimpleNamespace(healthy=self.healthy, summary="answers")

    def collect(self, nodes: Sequence[Any], folder: Path, held: str) -> list[str]:
        assert len(nodes) == 2
        folder.mkdir()
        self.held_logs = held
        self.did.append("logs")
        return []

    def write(self, run: Run, samples: Mapping[str, Sequence[Sample]], folder: Path) -> None:
        self.did.append(f"page of {len(samples)} probes")


def store_samples(folder: Path) -> None:
    """Write as many samples as the figures have, without which no run is judged again."""
    run_files.write_samples(islice(cycle(SAMPLES), FIGURES.samples), folder, LANE.name)


class FakeRecorder(HistoryRecorder):
    """Its watches get the world's events at once, and need no thread."""

    def __init__(self, world: World, cluster: Cluster, now: Any) -> None:
        super().__init__(cluster, now)
        self.world = world

    def _watch(self, resource: str, watch: ObjectWatch, *_: str) -> None:
        watched_objects.start(watch, *(self.world.events if resource == "events" else ()), at=30)
        self.watches[resource] = [watch]


class FakeMonitor:
    """One lane."""

    def __init__(
        self,
        world: World,
        cluster: Cluster,
        run: str,
        now: object,
        started: float,
        folder: Path,
        kubectl: Any,
        clock: object,
    ) -> None:
        assert run.startswith("a-drill-")
        world.runs.append(run)
        assert folder.is_dir()
        self.world = world
        self.sampling = False
        self.own_services: list[Any] = []
        self.hello_address = ""
        self.stopped = False
        self.kubectl = kubectl
        self.recorder = FakeRecorder(world, cluster, now)
        self.doubted_probes: dict[str, frozenset[str]] = {}
        self.cores = SimpleNamespace(notes=tuple)
        self.waits = WaitLog((), float)
        self.waits.totals, self.waits.throttled = world.waited, world.throttled

    def start(self, inside: str, _every: float) -> None:
        self.kubectl("apply", "-f", "-", stdin="kind: Pod")
        self.sampling = True
        self.world.did.append("sample")

    def await_proven_recoveries(self) -> list[str]:
        """All samples are there already."""
        return []

    def stop(self) -> None:
        """End; twice is harmless."""
        if self.sampling and not self.stopped:
            self.stopped = True
            self.world.did.append("stop sampling")

    @property
    def is_sampling(self) -> bool:
        return self.sampling and not self.stopped

    def names(self) -> list[str]:
        return [LANE.name] if self.sampling else []

    def find_probe(self, name: str) -> ProbeInfo:
        return LANE

    def explain_missing_requests(self, name: str) -> str:
        """No pod was on a dead node."""
        return ""

    def list_pod_probe_names(self) -> list[str]:
        return []

    def list_probes(self) -> list[ProbeInfo]:
        return [LANE]

    def works(self, name: str) -> bool:
        return self.world.answers

    def has_worked(self, name: str) -> bool:
        return self.world.answers

    def samples(self) -> dict[str, Sequence[Sample]]:
        return {LANE.name: SAMPLES} if self.stopped else {}

    def samples_so_far(self, name: str) -> Sequence[Sample]:
        return SAMPLES[:2]

    def figures(self, name: str, faults: object) -> ProbeFigures:
        return self.world.figures

    def doubts(self) -> list[str]:
        return self.world.doubts if self.stopped else ["nothing was sampled"]

    def complete(self, *, tries_once: bool = False) -> None:
        """What could not be had before the heal."""
        self.world.did.append("fetch once" if tries_once else "fetch")


class FakeKube:
    """An API that is down after the sampling, unless the world is healthy."""

    def __init__(self, world: World, text: str, *, timeout: float, is_shared: bool = False) -> None:
        self.world = world

    def readyz(self) -> str:
        if not self.world.healthy and "stop sampling" in self.world.did:
            raise ApiUnavailable("refused")
        return "ok"

    def nodes(self) -> list[NodeSnapshot]:
        return snapshot_nodes(self.world.cluster)

    def pods(self, _namespace: str, _selector: str = "") -> tuple[()]:
        """None, so that nobody is asked for names."""
        return ()

    def events(self, _namespace: str) -> tuple[()]:
        return ()

    def items(self, path: str, **_query: str) -> list[dict[str, object]]:
        if path == f"/api/v1/namespaces/{workload.NAMESPACE}/services":
            return [{"metadata": {"name": "hello"}, "spec": {"clusterIP": "10.96.0.9"}}]
        return self.world.secrets if path == "/api/v1/secrets" else []


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> World:
    """A healthy cluster, on a host of which it is not known how busy it is."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return World()


def good(lab: Lab) -> None:
    """All is well."""
    lab.baseline(0)
    with lab.fault(KUBELET, role="the first worker"):
        lab.expect("it is broken", lambda: 1, lambda _: (True, "yes"), within=5, predicted=1)
    lab.verify()
    lab.fact("a fact", 7)
    lab.require("no write is lost", True, "0 lost")


def docker_gone(call: Call) -> Result | None:
    """Let no unit be started again."""
    if call.line == "systemctl start kubelet":
        raise KubedrillError("Docker is gone")
    return None
