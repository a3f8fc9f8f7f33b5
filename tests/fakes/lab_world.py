"""A lab for drills on nodes and with a clock that live in memory."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from fake_kubernetes import ADMIN, FakeKubernetes
from fake_node import Call, FakeNode
from fake_provider import FakeProvider

from kubedrill.cluster.config.node_settings import CONTROL_PLANE_TAINT
from kubedrill.cluster.kube.client import ApiUnavailable, EventSnapshot, NodeSnapshot, PodSnapshot
from kubedrill.cluster.kube.environment import Environment
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.node.processes import StopUnit
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge import outages
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import ProbeFigures, ProbeInfo, Restored, Sample
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.recording.pod_watch import PodWatch
from kubedrill.drill.run.recording.recorder import HistoryRecorder, ServiceSelector
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.sampling.wait_log import WaitLog
from kubedrill.system import generated_yaml, wait
from kubedrill.system.errors import KubedrillError
from kubedrill.system.shell import Result

OK = Result(0, "", "")
NO = Result(3, "inactive\n", "")
WORKER = StopUnit("worker-1", "kubelet")
OTHER = StopUnit("worker-2", "containerd")


def snapshot_nodes(cluster: Cluster) -> list[NodeSnapshot]:
    """Return the nodes as the API lists them. Beside workers, control planes are tainted."""
    nodes = []
    for node in cluster.nodes:
        is_plane = node.role == "control-plane"
        taints = (CONTROL_PLANE_TAINT,) if is_plane and cluster.spec.workers else ()
        if is_plane or node.role == "worker":
            nodes.append(NodeSnapshot(node.name, True, "", is_plane, False, taints, "", ""))
    return nodes


class Clock:
    """Time that passes only where somebody waits."""

    def __init__(self) -> None:
        self.time = 0.0

    def monotonic(self) -> float:
        return self.time

    def sleep(self, seconds: float) -> None:
        self.time += seconds


def fake_environment(
    api_client: Callable[..., Any], clock: wait.Clock | None = None
) -> Environment:
    """Return the environment of a cluster with a fake API, in which no wait takes real time."""
    return Environment(api_client, clock or Clock())


class FakeMonitor:
    """Lanes whose figures a test sets."""

    def __init__(self) -> None:
        self.probes = ["api-read", "service"]
        self.pod_probes = ["pod-dns"]
        # By the name of a probe, the seconds since its last good response.
        self.silence: Callable[[str], float] = lambda _: 0.0
        # By the name of a probe, why it has sent too few requests.
        self.missing: dict[str, str] = {}
        self.inside: list[str] = []
        self.own_services: list[Any] = []
        self.hello_address = ""
        self.stops = 0
        self.down: list[str] = []
        self.silent: set[str] = set()
        self.dead: set[str] = set()
        self.gaps: tuple[tuple[float, float], ...] = ()
        self.refused: dict[str, tuple[tuple[float, float], ...]] = {}
        self.bad = (0, 0)
        self.count = 400
        self.overhead = 0.0
        self.check = WritesCheck(9, (), (), 2, 1)
        self.judgement = Judgement("linearizable", "all of it", 20, 9)
        self.restored: list[Restored | None] = []
        self.faults: Sequence[tuple[float, float]] = ()
        self.cores = SimpleNamespace(notes=tuple)
        self.waits = WaitLog((), float)
        # How the requests in `gaps` fail.
        self.failure = "timeout"
        self.recorder = HistoryRecorder(FakeProvider().lab(1, 2), float)

    def starve(self, start: float, end: float) -> None:
        """Let the nodes wait for a core throughout a part of the run."""
        self.waits.totals = [(start, 0), (end, end - start)]

    def find_sampled_window(self) -> tuple[float, float]:
        return 0, self.count / 10

    def list_failing_own_probes(self) -> list[str]:
        return []

    def start(self, inside: str, _every: float) -> None:
        self.inside.append(inside)

    def stop(self) -> None:
        """End."""
        self.stops += 1

    def complete(self, *, tries_once: bool = False) -> None:
        assert self.stops

    def await_proven_recoveries(self) -> list[str]:
        """All samples are there already."""
        return self.list_down_probes()

    def list_down_probes(self) -> list[str]:
        return self.down

    def list_pod_probe_names(self) -> list[str]:
        return self.pod_probes

    def samples_so_far(self, name: str) -> Sequence[Sample]:
        return self.samples()[name]

    def explain_missing_requests(self, name: str) -> str:
        return self.missing.get(name, "")

    def names(self) -> list[str]:
        return self.probes

    def list_probes(self) -> list[ProbeInfo]:
        return [self.find_probe(name) for name in self.probes]

    def silent_for(self, name: str) -> float:
        return self.silence(name)

    def samples(self) -> dict[str, Any]:
        """Ten requests a second. Those in `gaps` fail, and so do the first `bad` ones."""
        samples = []
        failed, unknown = self.bad
        for number in range(self.count):
            start = number / 10
            if number < failed + unknown or any(
                since <= start < until for since, until in self.gaps
            ):
                outcome = "unknown" if failed <= number < failed + unknown else "failed"
                samples.append(Sample(start, start + 0.05, outcome, "", self.failure))
            else:
                samples.append(Sample(start, start, "ok"))
        return dict.fromkeys(
            [
                *self.names(),
                *self.pod_probes,
                *(service.probe_name for service in self.own_services),
            ],
            samples,
        )

    def works(self, name: str) -> bool:
        return name not in self.silent

    def has_worked(self, name: str) -> bool:
        return name not in self.dead

    def find_probe(self, name: str) -> ProbeInfo:
        return ProbeInfo(
            name, f"The {name}", 0.1, "read" if name == "api-read" else "service", "new"
        )

    def figures(self, name: str, faults: Sequence[tuple[float, float]]) -> ProbeFigures:
        self.faults = faults
        found = outages.compute_figures(
            self.find_probe(name), self.samples()[name], faults, self.count / 10
        )
        return replace(found, overhead=self.overhead, refused=self.refused.get(name, ()))

    def writes_check(self, restored: Restored | None = None) -> WritesCheck:
        return self.check

    def linearizable(
        self, say: Callable[[str], None], restored: Restored | None = None
    ) -> Judgement:
        say("building porcupine")
        self.restored.append(restored)
        return self.judgement

    def judge(self, restored: Restored | None) -> Judgement:
        raise AssertionError(restored)


@dataclass
class ApiState:
    """What all clients of one fake API see.

    Args:
        lacking: by server, its next refusals when it is asked whether it is ready.
        questions: the servers that were asked that.
        objects: by path, the items that the API lists.
    """

    lacking: dict[str, list[str]] = field(default_factory=dict)
    questions: list[str] = field(default_factory=list)
    events: list[EventSnapshot] = field(default_factory=list)
    pods: list[PodSnapshot] = field(default_factory=list)
    objects: dict[str, list[dict[str, Any]]] = field(default_factory=dict)


class FakeKube:
    """A client of a fake API."""

    def __init__(
        self, text: str, *, timeout: float, is_shared: bool = False, state: ApiState | None = None
    ) -> None:
        self.state = state or ApiState()
        self.server = generated_yaml.load(text)["clusters"][0]["cluster"]["server"]
        self.timeout = timeout
        self.asked: list[tuple[str, str]] = []
        self.listed_nodes: list[NodeSnapshot] = []

    def nodes(self) -> tuple[NodeSnapshot, ...]:
        return tuple(self.listed_nodes)

    def list_resources(self) -> dict[str, str]:
        return {}

    def readyz(self) -> str:
        """Refuse as often as the test says."""
        self.state.questions.append(self.server)
        if refusals := self.state.lacking.get(self.server):
            raise ApiUnavailable("it does not respond", evidence=[refusals.pop()])
        return "ok"

    def pods(self, namespace: str = "", selector: str = "") -> tuple[PodSnapshot, ...]:
        """Those of the namespace that a test has put there."""
        self.asked.append((namespace, selector))
        return tuple(pod for pod in self.state.pods if pod.namespace == namespace)

    def items(self, path: str, **_query: str) -> list[dict[str, Any]]:
        return self.state.objects.get(path, [])

    def events(self, _namespace: str) -> tuple[EventSnapshot, ...]:
        return tuple(self.state.events)


class World:
    """A lab with all that it touches."""

    def __init__(
        self,
        folder: Path,
        workers: int = 2,
        control_planes: int = 1,
        slow: float = 1.0,
        balancer: bool = False,
    ) -> None:
        self.clock = Clock()
        self.provider = FakeProvider(script=self.answer)
        self.api = ApiState()
        environment = fake_environment(partial(FakeKube, state=self.api), self.clock)
        cluster = self.provider.lab(
            control_planes, workers, balancer=balancer, environment=environment
        )
        FakeKubernetes.put(
            self.provider.node("lab-control-plane-1"), "/etc/kubernetes/admin.conf", ADMIN
        )
        self.journal = Journal.of("lab")
        self.stopped: set[str] = set()
        self.broken: Callable[[Call], Result | None] = lambda _call: None
        self.in_journal: list[tuple[str, int]] = []
        self.monitor = FakeMonitor()
        self.monitor.recorder = HistoryRecorder(cluster, self.clock.monotonic)
        self.messages: list[str] = []
        self.narrator = Narrator(self.clock.monotonic, self.messages.append)
        self.lab = Lab(
            replace(cluster, slow=slow),
            cast(Monitor, self.monitor),
            self.journal,
            self.narrator,
            self.clock.monotonic,
        )
        self.nodes = cast(FakeKube, self.lab.api).listed_nodes = snapshot_nodes(cluster)

    def change_node(self, key: str, **fields: Any) -> None:
        """Change what the API says of a node, such as 'worker-1'."""
        index = [node.name for node in self.nodes].index(f"lab-{key}")
        self.nodes[index] = replace(self.nodes[index], **fields)

    def observe_pods(self, probe: str, nodes: Sequence[str]) -> None:
        """Let the run's history have a ready pod of a probe's Service on each of some nodes."""
        watch, recorder = PodWatch(), self.monitor.recorder
        ready = {"conditions": [{"type": "Ready", "status": "True"}]}
        for node in nodes:
            metadata = {"uid": node, "name": node, "namespace": "shop", "labels": {"app": "a"}}
            watch.process_event(
                {
                    "type": "ADDED",
                    "object": {"metadata": metadata, "spec": {"nodeName": node}, "status": ready},
                },
                0,
            )
        watch.process_event(
            {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "1"}}}, 0
        )
        recorder.services = [ServiceSelector(probe, "shop", {"app": "a"})]
        recorder.watches.setdefault("pods", []).append(watch)

    def observe_down(
        self, nodes: Sequence[str], down: tuple[float, float], etcd_later: float = 0
    ) -> None:
        """Let the run's history show that some nodes were down."""
        for node in nodes:
            self.monitor.recorder.add_witness(node, [down], [(down[0], down[1] + etcd_later)])

    def answer(self, node: FakeNode, call: Call) -> Result | None:
        """Answer a command: to stop a unit takes 1 s, to start it 2 s."""
        result = self.broken(call)
        if result is not None:
            return result
        match call.argv:
            case ("systemctl", "stop", _):
                self.in_journal.append((node.name, len(self.journal.read()[0])))
                self.stopped.add(node.name)
                self.clock.sleep(1)
            case ("systemctl", "start", _):
                self.stopped.discard(node.name)
                self.clock.sleep(2)
            case ("systemctl", "is-active", _):
                return NO if node.name in self.stopped else OK
        return OK

    def cannot_start(self, node_unit: str) -> None:
        """Let the start of a unit be refused, for good."""

        def refuse(call: Call) -> Result | None:
            if call.line == f"systemctl start {node_unit}":
                raise KubedrillError("Docker is gone")
            return None

        self.broken = refuse

    def lines(self, word: str) -> list[str]:
        """The commands with a word in them, as 'node: line'."""
        return [
            f"{event[1]}: {event[2]}"
            for event in self.provider.events
            if event[0] == "run" and word in event[2]
        ]

    def required(self) -> list[tuple[str, str, bool, str]]:
        """What was required: (text, measured, ok, the rule that it follows)."""
        return [(one.text, one.measured, one.ok, one.rule["kind"]) for one in self.lab.requirements]

    def kinds(self) -> list[tuple[str, str, str]]:
        """The story: (phase, kind, text)."""
        return [(step.phase, step.kind, step.text) for step in self.narrator.steps]


Make = Callable[..., World]


@pytest.fixture
def make(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Make:
    """Makes worlds, whose labs find a clock and an API that live in memory."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return partial(World, tmp_path)


@pytest.fixture
def world(make: Make) -> World:
    """One control plane, two workers."""
    return make()


def at_least(wanted: float) -> Callable[[float], tuple[bool, str]]:
    """A check of a number."""
    return lambda found: (found >= wanted, f"{found:.0f}")
