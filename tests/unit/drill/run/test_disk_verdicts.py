"""`slow-disk` reports the harm of a delay only if etcd's own metrics confirm that delay."""

import contextlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast

import pytest
from fake_kubernetes import ADMIN
from fake_node import Call, FakeNode
from fake_provider import FakeProvider

from kubedrill.api import DiskCheck
from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.cluster.kube.components.etcd_metrics import SYNC_HISTOGRAM
from kubedrill.cluster.kube.environment import Environment
from kubedrill.cluster.nodes.base import File
from kubedrill.drill.faults.model import NotUndone
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.results.run import DrillFigure, Sample
from kubedrill.drill.run.checks.disk_steps import DiskStep
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import TimedOut
from kubedrill.system.shell import Result

ONE, TWO, THREE = (f"lab-control-plane-{number}" for number in (1, 2, 3))
MANAGER = "kube-controller-manager"
USUAL_SYNC_MS = 4


@dataclass
class DiskMember:
    """An etcd member that syncs once between two readings of its metrics."""

    delay: int = 0
    # What a sync takes in addition, or less, for reasons other than the drill's fault.
    extra_ms: float = 0
    syncs_per_reading: int = 1
    syncs: int = 0
    sync_ms: float = 0
    leader_changes: int = 0

    def read_metrics(self, *, leads: bool) -> str:
        self.syncs += self.syncs_per_reading
        self.sync_ms += USUAL_SYNC_MS + self.delay + self.extra_ms
        return (
            f"{SYNC_HISTOGRAM}_count {self.syncs}\n"
            f"{SYNC_HISTOGRAM}_sum {self.sync_ms / 1000}\n"
            "process_start_time_seconds 1\n"
            f"etcd_server_leader_changes_seen_total {self.leader_changes}\n"
            f"etcd_server_is_leader {int(leads)}\n"
        )


@dataclass
class DiskApi:
    """A client of the API."""

    lab: SlowDiskLab
    timeout: float

    def readyz(self) -> None:
        if not self.lab.is_api_ready:
            raise ApiUnavailable("not ready")

    def leaders(self) -> dict[str, float]:
        self.lab.renewed += self.lab.renewal_step
        return {MANAGER: self.lab.renewed}

    def replace_config_map(self, changed: Mapping[str, Any]) -> None:
        self.lab.written.append(changed)
        self.lab.on_write()
        self.lab.time += min(self.lab.write_seconds, self.timeout)
        if self.lab.write_seconds > self.timeout:
            raise TimedOut("no response")


@dataclass
class SlowDiskLab:
    """Three control planes. Only pauses and writes take time, and a wait looks once."""

    slowdown: float = 1
    members: dict[str, DiskMember] = field(
        default_factory=lambda: {name: DiskMember() for name in (ONE, TWO, THREE)}
    )
    etcd_leader: str = ONE
    manager: str = TWO
    renewed: float = 100
    renewal_step: float = 2
    is_api_ready: bool = True
    write_seconds: float = 0.3
    on_write: Callable[[], None] = lambda: None
    time: float = 0
    summary: str = ""
    shared: bool = True  # so `api` stands for all API servers
    namespace: str = "drill"

    def __post_init__(self) -> None:
        environment = Environment(lambda _, timeout: DiskApi(self, timeout))
        cluster = FakeProvider(script=self.answer).lab(3, environment=environment)
        self.cluster = replace(cluster, slow=self.slowdown)
        self.node = self.cluster.node
        self.node(ONE).write([File("/etc/kubernetes/admin.conf", ADMIN)])
        self.api = self.cluster.open_api(5)
        self.moments = SimpleNamespace(pause=lambda: None)
        self.quietly = contextlib.nullcontext
        self.written: list[Mapping[str, Any]] = []
        self.apply = self.written.append
        self.lines: list[str] = []
        self.say = self.note = self.lines.append
        self.facts: dict[str, str] = {}
        self.fact = self.facts.__setitem__
        self.roles: list[str] = []
        self.watched_seconds: list[float] = []
        self.doubts: list[str] = []
        self.readings: list[DrillFigure] = []
        self.record = self

    def answer(self, node: FakeNode, call: Call) -> Result:
        assert call.timeout, "a command on a node with a slow disk may hang"
        names = list(self.members)
        if call.argv == ("pidof", MANAGER):
            return Result(0, "100", "") if node.name == self.manager else Result(1, "", "")
        if call.argv[0] == "curl":
            assert call.argv[-1].endswith("/metrics")
            output = self.members[node.name].read_metrics(leads=node.name == self.etcd_leader)
        elif f"lease --namespace kube-system {MANAGER}" in call.line:
            output = f"{self.manager}_id"
        elif "endpoint status" in call.line:
            endpoint = f"https://{self.node(self.etcd_leader).address}:2379"
            status = {"header": {"member_id": 1}, "leader": 1}
            output = json.dumps([{"Endpoint": endpoint, "Status": status}])
        elif "member list" in call.line:
            listed = [{"ID": number, "name": name} for number, name in enumerate(names)]
            output = json.dumps({"members": listed})
        else:
            assert "move-leader" in call.line
            assert node.name == self.etcd_leader
            self.etcd_leader, output = names[int(call.line.split()[-1])], ""
        return Result(0, output, "")

    def control_planes(self) -> Sequence[Any]:
        return self.cluster.nodes

    def now(self) -> float:
        return self.time

    def hold(self, seconds: float) -> None:
        self.time += seconds

    def read(self, read: Callable[[], Any], *, within: float = 30) -> Any:
        assert within > 0
        return read()

    def expect(self, what: str, read: Callable, check: Callable, *, within: float) -> None:
        assert within > 0
        holds, seen = check(read())
        if not holds:
            raise Unmet(f"{what}: {seen}")

    def poll(self, read: Callable, check: Callable, *, within: float) -> None:
        self.watched_seconds.append(within * self.slowdown)
        holds, seen = check(read())
        if not holds:
            raise TimedOut(seen)

    def assume_true(self, what: str, ok: bool, measured: str) -> None:
        if not ok:
            raise Inconclusive(f"{what}: {measured}")

    @contextlib.contextmanager
    def fault(self, *faults: Any, role: str) -> Iterator[None]:
        self.roles.append(role)
        for fault in faults:
            disk = fault.fault if isinstance(fault, NotUndone) else fault
            self.members[disk.node].delay = disk.milliseconds
        yield
        for fault in faults:
            if not isinstance(fault, NotUndone):
                self.members[fault.node].delay = 0


def begin(lab: SlowDiskLab) -> DiskCheck:
    check = DiskCheck(cast(Lab, lab))
    check.calibrate()
    assert check.choose_leader() == lab.manager
    return check


@pytest.fixture
def lab() -> SlowDiskLab:
    return SlowDiskLab()


@pytest.mark.parametrize("leader", [ONE, TWO])
def test_the_member_beside_the_controller_manager_gets_to_lead(leader: str) -> None:
    lab = SlowDiskLab(etcd_leader=leader)
    begin(lab)
    assert lab.etcd_leader == TWO


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        ({"is_api_ready": False}, "every API server is ready: the API: not ready"),
        ({"renewal_step": 0}, "a controller manager renews its Lease: no renewal yet"),
    ],
)
def test_no_step_begins_on_a_cluster_that_has_not_recovered(
    state: dict[str, Any], reason: str
) -> None:
    with pytest.raises(Unmet, match=f"^{reason}$"):
        begin(SlowDiskLab(**state))


def test_a_member_that_never_syncs_allows_no_verdict(lab: SlowDiskLab) -> None:
    lab.members[THREE].syncs_per_reading = 0
    with pytest.raises(Inconclusive, match=f"etcd on {THREE} syncs: not once in 2 s"):
        begin(lab)
    assert lab.time == 2


def test_a_harmless_delay_is_confirmed_undone_and_summed_up(lab: SlowDiskLab) -> None:
    check = begin(lab)
    check.play("two members", [ONE, TWO], 100)
    check.await_quick_syncs()
    check.sum_up()
    assert lab.roles == ["no delay", "100 ms on two members"]
    assert lab.facts == {"etcd's mean sync with 100 ms on two members": "104 ms, 104 ms"}
    assert lab.doubts == []
    assert lab.summary == "no write was lost; nothing gave way up to 100 ms"
    usual, step, alert = lab.lines
    assert usual == "without a delay, a sync takes 4 ms"
    assert step == "100 ms on two members: nothing gave way"
    assert alert.endswith("> 0.1")


def test_each_harm_is_counted_in_the_step_in_which_it_happened(lab: SlowDiskLab) -> None:
    def give_way() -> None:
        lab.members[ONE].leader_changes, lab.members[THREE].leader_changes = 1, 2
        lab.manager = THREE

    check = begin(lab)
    check.play("the leader", [TWO], 100)
    lab.on_write, lab.is_api_ready = give_way, False
    check.play("the leader", [TWO], 500)
    assert check.steps[1] == DiskStep("the leader", 500, pytest.approx(0.3), 2, 1, lost_lease=True)
    assert [reading.value for reading in lab.readings] == [0.3, 0, 0, 0, 0.3, 2, 1, 1]
    assert lab.lines[-1] == (
        "500 ms on the leader: etcd changed its leader, API servers were not ready, "
        "the controller manager lost its Lease"
    )
    lab.is_api_ready = True
    assert check.choose_leader() == lab.etcd_leader == THREE


@pytest.mark.parametrize(
    ("change", "mean", "doubt"),
    [
        ({"extra_ms": -100}, "4 ms", "measured 4 ms for a sync, and 4 ms without the delay"),
        ({"extra_ms": 20}, "124 ms", "measured 124 ms for a sync, and 4 ms without the delay"),
        ({"syncs_per_reading": 0}, "0 ms", "finished no sync"),
    ],
)
def test_a_delay_that_etcd_did_not_measure_is_a_doubt(
    lab: SlowDiskLab, change: dict[str, Any], mean: str, doubt: str
) -> None:
    check = begin(lab)
    lab.members[TWO] = replace(lab.members[TWO], **change)
    check.play("the leader", [TWO], 100)
    assert lab.doubts == [f"with 100 ms on the leader, etcd on {TWO} {doubt}"]
    assert list(lab.facts.values()) == [mean]


def test_a_delay_that_stays_fails_the_drill(lab: SlowDiskLab) -> None:
    check = begin(lab)
    check.play("the leader", [TWO], 100, healed=False)
    with pytest.raises(Unmet, match="etcd's syncs are as quick as before: 104 ms"):
        check.await_quick_syncs()


def test_syncs_are_quick_again_below_half_the_shortest_delay(lab: SlowDiskLab) -> None:
    check = begin(lab)
    for delay in (500, 100):
        check.play("the leader", [TWO], delay)
    lab.members[ONE].extra_ms = 49
    check.await_quick_syncs()
    lab.members[ONE].extra_ms = 51
    with pytest.raises(Unmet, match="55 ms"):
        check.await_quick_syncs()


@pytest.mark.parametrize(("slowdown", "seconds"), [(1, 5), (2, 8)])
def test_a_step_writes_and_watches_for_3_s_and_four_syncs(slowdown: float, seconds: float) -> None:
    lab = SlowDiskLab(slowdown=slowdown)
    begin(lab).play("the leader", [TWO], 500)
    assert lab.watched_seconds == [seconds]
    created, *writes = lab.written
    metadata = {"name": "slow-disk", "namespace": "drill"}
    assert created == {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
    # A write that changes nothing would not reach the disk.
    assert writes == [
        {"metadata": metadata, "data": {"number": str(number)}} for number in range(2 * seconds)
    ]


def test_a_write_that_never_ends_counts_with_its_timeout() -> None:
    check = begin(SlowDiskLab(write_seconds=1000))
    check.play("the leader", [TWO], 100)
    assert check.steps[0].write == 15


def test_an_endpoint_is_to_blame_only_while_each_server_responded(lab: Any) -> None:
    servers_by_probe: dict[str, Sequence[str]] = {}

    def add_ping(name: str, title: str, servers: Sequence[str] = ()) -> None:
        assert title
        servers_by_probe[name] = servers

    outcomes = ["ok", "ok", "failed", "ok", "ok", "ok"]
    pings = [Sample(second, second, outcome) for second, outcome in enumerate(outcomes)]
    lab.monitor = SimpleNamespace(add_ping=add_ping, samples=lambda: {"api-ping-direct": pings})
    lab.probe_limits = SimpleNamespace(explanations_by_probe={})
    lab.requirements = []
    lab.require_downtime = lambda *_: lab.requirements.append(SimpleNamespace(state="met"))
    check = DiskCheck(lab)
    check.watch_endpoint()
    check.require_endpoint(3)
    direct = [f"https://{node.address}:6443" for node in lab.cluster.nodes]
    assert servers_by_probe == {"api-ping": (), "api-ping-direct": direct}
    (period,) = lab.probe_limits.explanations_by_probe["api-ping"]
    assert (period.start, period.end) == (3, 5)
