"""The verdict on failovers, who held the address,
and the way back to the cluster's own endpoint.
"""

import contextlib
import json
from collections.abc import Sequence
from itertools import count
from pathlib import Path

import faulty_world
import lab_world
import pytest

from kubedrill.api import FailoverCheck, Harm, Lab, Result, recovery
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.injection import heal, inject
from kubedrill.drill.judge.findings import failovers
from kubedrill.drill.judge.limits import RECOVERY_TIME
from kubedrill.drill.judge.verdict import Ending, InterruptedWithResults, judge
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.timeline import timeline
from kubedrill.drill.results import history, run_files
from kubedrill.drill.results.run import (
    AddressHolder,
    DrillRecord,
    EndpointRecord,
    ProbeInfo,
    Run,
    Sample,
)
from kubedrill.production.endpoint import directory, layout, mapping, node_files
from kubedrill.production.endpoint.faults import CutLinks
from kubedrill.production.endpoint.install import SwapEndpoint
from kubedrill.production.endpoint.running import SetUpEndpoint, parse_holding_periods

make, world, no_heal = lab_world.make, faulty_world.world, faulty_world.no_heal  # fixtures
KUBEADM = layout.arrange(directory.read("kubeadm"))
FIRST, SECOND = "lab-control-plane-1", "lab-control-plane-2"


class FakeEndpoint(SetUpEndpoint):
    def list_active(self) -> list[str]:
        return [FIRST]

    list_servers = list_active

    def list_stopped(self) -> list:
        return []

    def read_holders(self, faults: object) -> list[AddressHolder]:
        return self.holders


@pytest.fixture
def lab(make: lab_world.Make, monkeypatch: pytest.MonkeyPatch) -> Lab:
    lab = make(control_planes=3).lab
    lab.endpoint = FakeEndpoint(lab.cluster, lab.now)
    lab.endpoint.swapped = KUBEADM
    monitor = lab.monitor
    monitor.count, monitor.failure = 1000, "refused"
    monitor.names = lambda: list(failovers.PROBES)
    monitor.samples_so_far = lambda name: [
        item for item in monitor.samples()[name] if item.end <= lab.now()
    ]
    monitor.has_recovered = lambda _: (
        not any(start < lab.now() < end + 3 for start, end in monitor.gaps)
    )
    for wait in ("await_apis", "await_members"):
        monkeypatch.setattr(recovery, wait, lambda *_, **__: None)
    return lab


def play(
    lab: Lab, outages: Sequence[tuple[float, float]], *, overlap: float = 0, is_limited: bool = True
) -> Run:
    """The proxy dies at 6 s, and the address moves at the end of the first outage."""
    lab.monitor.gaps = tuple(outages)
    moved = outages[0][1]
    lab.endpoint.holders = [
        AddressHolder(FIRST, 0, moved + overlap),
        AddressHolder(SECOND, moved, 100),
    ]
    lab.hold(5)
    check = FailoverCheck(lab, within=10)
    with check.judging():
        check.play("the proxy dies", Harm.PROXY_DIES, FIRST, is_limited=is_limited)
    judged = judge(Ending(), lab.requirements, lab.doubts)
    return Run(
        *("endpoint-failover", "", judged.verdict, judged.reason, "", 100, {}, "v1.34.3", ""),
        requirements=tuple(lab.requirements),
        by_requirements=bool(judged.deciding),
        recorded=DrillRecord(summary=lab.summary),
        endpoint=EndpointRecord(
            name="kubeadm",
            holders=tuple(lab.endpoint.holders),
            failovers=tuple(lab.endpoint.failovers),
        ),
    )


def verdicts(run: Run) -> list[str]:
    return [row[-1] for row in failovers.list_tables(run)[0][1]]


def test_a_quick_failover_passes(lab: Lab, tmp_path: Path) -> None:
    run = play(lab, [(6, 10)])
    assert sentences.headline(run) == "PASSED: the slowest failover took 4.0 s, when the proxy dies"
    assert run_files.load(run_files.save(run, tmp_path).parent) == run
    assert f"Address held by {SECOND}" in str(timeline(run, {}).figure)
    assert history.build_run_record(run).cluster.endswith("endpoint=kubeadm"), (
        "trends keep set-ups apart"
    )


def test_bounds_are_stored_and_a_report_without_them_opens(lab: Lab, tmp_path: Path) -> None:
    file = run_files.save(play(lab, [(6, 10)]), tmp_path)
    figure = failovers.read_recoveries(run_files.load(tmp_path).endpoint.failovers[0])["watches"]
    assert 3 < figure.at_least < figure.value <= figure.at_most < 5
    content = json.loads(file.read_text())
    for failover in content["failovers"]:
        del failover["at_least"], failover["at_most"]
    file.write_text(json.dumps(content | {"format": 2}))
    old = failovers.read_recoveries(run_files.load(tmp_path).endpoint.failovers[0])["watches"]
    assert (old.at_least, old.value, old.at_most) == (0, figure.value, float("inf"))


def test_a_blind_time_after_an_undo_widens_the_bounds() -> None:
    moments = [tenth / 10 for tenth in range(400) if not 100 <= tenth < 300]
    samples = [Sample(moment, moment + 0.01, "ok") for moment in moments]
    figure = failovers.measure_undo_recovery(
        ProbeInfo("api-read", "", 0.1, "read", "new"), samples, (0, 40)
    )
    assert (figure.value, figure.at_least, round(figure.at_most)) == (0, 0, 20)


def test_a_slow_one_fails_with_its_cause(lab: Lab) -> None:
    run = play(lab, [(6, 38)])
    assert sentences.headline(run).startswith(
        'FAILED: API reads kept failing for 32.0 s in the period "when the proxy'
    )
    (cause,) = sentences.list_details(run)
    assert "10 failed checks, 3 s apart, take 30 s" in cause
    assert verdicts(run) == ["FAIL", "PASS"]


@pytest.mark.parametrize(("limit", "verdict"), [(40, "passed"), (20, "failed")])
def test_within_replaces_the_limit(lab: Lab, limit: float, verdict: str) -> None:
    lab.probe_limits.user_limits = [("api-read", RECOVERY_TIME, limit), ("api-read", "", 1)]
    assert play(lab, [(6, 38)]).verdict == verdict
    assert lab.probe_limits.user_limits == [("api-read", "", 1)]


@pytest.mark.parametrize(("end", "verdict"), [(37, "PASS"), (50, "FAIL")])
def test_a_return_counts_from_its_first_failed_request(lab: Lab, end: float, verdict: str) -> None:
    assert verdicts(play(lab, [(6, 10), (35, end)])) == ["PASS", verdict]


def test_an_outage_that_outlasts_the_undo_fails(lab: Lab) -> None:
    lab.monitor.writes_check = lambda _: pytest.fail("nothing can be read back")
    run = play(lab, [(6, 1000)], is_limited=False)
    assert (run.verdict, verdicts(run)) == ("failed", ["no limit", "FAIL"])


@pytest.mark.parametrize(
    ("end", "row", "verdict"), [(10, "4.0 s: PASS", "inconclusive"), (38, "32.0 s: FAIL", "failed")]
)
def test_a_row_is_printed_at_once_and_survives_ctrl_c(
    lab: Lab, end: float, row: str, verdict: str
) -> None:
    lab.monitor.gaps, lab.endpoint.holders = ((6, end),), [AddressHolder(FIRST, 0, 100)]
    messages: list[str] = []
    lab.say = messages.append
    lab.hold(5)
    check = FailoverCheck(lab, within=10)
    check.play("it dies", Harm.PROXY_DIES, FIRST)
    assert messages[1].endswith(f"watches {row}")
    with pytest.raises(InterruptedWithResults), check.judging():
        raise KeyboardInterrupt
    assert len(lab.endpoint.failovers) == 2
    assert judge(Ending(is_interrupted=True), lab.requirements, lab.doubts).verdict == verdict


def test_a_single_point_of_failure_is_not_failed(lab: Lab) -> None:
    assert verdicts(play(lab, [(6, 25)], is_limited=False)) == ["no limit", "no limit"]


@pytest.mark.parametrize(("overlap", "verdict"), [(0.5, "passed"), (5, "failed")])
def test_one_holder_at_a_time(lab: Lab, overlap: float, verdict: str) -> None:
    assert play(lab, [(6, 10)], overlap=overlap).verdict == verdict


def test_a_calm_time_behind_a_proxy_without_checks_is_no_recovery(lab: Lab) -> None:
    lab.endpoint.swapped = layout.arrange(directory.read("kubespray"))
    lab.monitor.gaps = ((6, 7), (25, 26))
    lab.hold(5)
    check = FailoverCheck(lab, within=10)
    check.play("an API server hangs", Harm.API_HANGS, FIRST)
    check.require_recoveries()
    assert lab.requirements[0].state == "not met"


def test_two_holders_are_excused_only_during_a_cut() -> None:
    holders = [AddressHolder("a", 0, 30), AddressHolder("b", 12, 40)]
    assert failovers.list_conflicts(holders, [(10, 30)]) == []
    assert failovers.list_conflicts(holders, [(10, 25)]) == ["a and b both held it for 5 s"]


def test_a_dead_node_holds_no_address() -> None:
    added = "2: eth0    inet 172.28.0.2/32 scope global eth0"
    other = added.replace(".2/", ".20/")
    log = (
        f"1000 boot\n1001 {other}\n1002 {added}\n1030 boot\n1040 {added}\n1045 Deleted {added}\n"
        f"1047 {added}\n1050\n"
    )
    found = parse_holding_periods("a", log, "172.28.0.2", 50, fault_times=[5, 10, 42])
    assert [(holder.start, holder.end) for holder in found] == [(2, 10), (40, 45), (47, 50)]


@pytest.mark.parametrize(
    ("direction", "nodes"), [("in", [FIRST]), ("out", [SECOND]), ("both", [FIRST, SECOND])]
)
def test_a_cut_is_made_at_the_receivers(
    world: faulty_world.World, direction: str, nodes: list[str]
) -> None:
    (plan,) = CutLinks(FIRST, (SECOND,), direction).plans(world.cluster, "0badcafe")
    assert [action.node for action in plan.inject] == [action.node for action in plan.undo] == nodes


@pytest.mark.usefixtures("world", "no_heal")
def test_heal_reaches_each_node_wherever_the_swap_was_killed(tmp_path: Path) -> None:
    for point in count():
        place = faulty_world.World(tmp_path / str(point))
        place.dies_at(point)
        swap = SwapEndpoint(place.cluster, KUBEADM, None)
        with contextlib.suppress(faulty_world.Killed), inject(swap, place.cluster, place.journal):
            break
        place.clear_failures()
        changed = {
            line.partition(":")[0] for line in place.lines() if f"mkdir {node_files.HOME}" in line
        }
        heal(place.cluster, place.later())
        assert changed <= {
            line.partition(":")[0] for line in place.lines() if f"rm -rf {node_files.HOME}" in line
        }
    assert len(changed) == len(place.cluster.nodes)


def test_nothing_starts_or_stops_if_a_file_is_rejected(world: faulty_world.World) -> None:
    world.fails("haproxy -c", "control-plane-3")
    swap = SwapEndpoint(world.cluster, KUBEADM, None)
    with (
        pytest.raises(FaultRefused, match="haproxy rejects"),
        inject(swap, world.cluster, world.journal),
    ):
        pass
    assert not [line for line in world.lines() if node_files.start_script() in line]
    assert world.journal.is_empty()


def test_a_keepalived_of_the_users_is_left_alone(world: faulty_world.World) -> None:
    world.before = lambda _, call: (
        Result(0, "keepalived\n", "") if "systemctl cat" in call.line else None
    )
    with pytest.raises(FaultRefused, match="has a keepalived of its own"):
        SwapEndpoint(world.cluster, KUBEADM, None).plans(world.cluster, "0badcafe")


def test_the_guard_outlives_the_programs() -> None:
    undo = node_files.undo_script(KUBEADM, KUBEADM.hosts[0])
    assert undo.index("systemctl stop $unit") < undo.index("kubedrill-firewall@endpoint")


def test_the_load_balancer_serves_again_after_the_undo() -> None:
    balancer = mapping.Host(mapping.BALANCER, {}, None)
    assert any(
        "dnat to 172.28.0.40:8443" in str(file) for file in node_files.list_files(KUBEADM, balancer)
    )
    undo = node_files.undo_script(KUBEADM, balancer)
    assert (
        undo.index("delete table ip kubedrill_endpoint")
        < undo.index("conntrack")
        < undo.index("start haproxy")
    )
