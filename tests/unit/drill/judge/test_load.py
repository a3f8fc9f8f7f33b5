"""What an overloaded host excuses, whom it blames, and what the cluster's state explains."""

import math
from dataclasses import replace
from pathlib import Path

import pytest
from drill_limits import require
from rehearsed import requests

from kubedrill.cluster.host.cpu import CpuTime
from kubedrill.drill.judge import limits, quorum
from kubedrill.drill.judge.limits import DOWNTIME, RequestLimit
from kubedrill.drill.judge.load import ADVICE, HostLoad, LoadLog
from kubedrill.drill.judge.measurement import Measurement, find_largest
from kubedrill.drill.judge.quorum import Explanation, MemberStop
from kubedrill.drill.results.doubts import DoubtKind, Wait
from kubedrill.drill.results.run import ProbeInfo
from kubedrill.drill.run.sampling import wait_log

WRITES = ProbeInfo("api-write", "API write", 0.1, "write", "kept")
SERVICE = ProbeInfo("service", "Service", 0.1, "service", "new")
ALWAYS = ((0, 0), (60, 60))
FULL = HostLoad(LoadLog(waits=ALWAYS))


def cpu(*, idle: int = 0, stolen: int = 0, others: int = 0) -> list[tuple[float, CpuTime]]:
    """Return a minute of the host's CPU time. The arguments are percent."""
    return [(0, CpuTime(0, 0, 0)), (60, CpuTime(100, idle, stolen, others))]


def busy_until(second: float) -> HostLoad:
    return HostLoad(LoadLog(waits=((0, 0), (second, second), (60, second))))


@pytest.mark.parametrize(
    ("limit", "state"), [(0.9, "not met"), (1, "undecided"), (2.9, "undecided"), (3, "met")]
)
def test_the_bounds_decide_and_not_the_value(limit: float, state: str) -> None:
    assert Measurement(2, 1, 3).judge(limit) == state


def test_the_largest_of_some_figures_has_the_largest_bounds() -> None:
    assert find_largest([Measurement(2, 1, 3), Measurement(1.5, 1.4, 9)], 2) == Measurement(
        2, 1.4, 9, 2
    )
    assert find_largest([]) == Measurement(0, 0, 0)


@pytest.mark.parametrize(
    ("log", "overload", "words"),
    [
        (LoadLog(cpu(), ALWAYS), "nodes", "the nodes themselves"),
        (LoadLog(cpu()), "nodes", "the nodes themselves"),
        (LoadLog(cpu(others=24), ALWAYS), "nodes", "the nodes themselves"),
        (LoadLog(cpu(others=26), ALWAYS), "others", "other programs"),
        (LoadLog(cpu(idle=48, others=4), ALWAYS), "bursts", "not always full"),
        (LoadLog(cpu(idle=26), ALWAYS), "bursts", "not always full"),
        (LoadLog(cpu(idle=24), ALWAYS), "nodes", "the nodes themselves"),
        (LoadLog(cpu(idle=40, stolen=50)), "others", "hypervisor"),
        (LoadLog(cpu(idle=80), ((0, 0), (60, 0)), ALWAYS), "limit", "a CPU limit"),
        (LoadLog(cpu(others=50), ALWAYS, ((0, 0), (60, 16))), "limit", "a CPU limit"),
        (LoadLog(cpu(), ALWAYS, ((0, 0), (60, 14))), "nodes", "the nodes themselves"),
    ],
)
def test_the_excuse_names_who_took_the_cores(log: LoadLog, overload: str, words: str) -> None:
    excuse = HostLoad(log).excuse(Wait(10, 20))
    assert (excuse.cause, excuse.overload) == ("busy", overload)
    assert words in excuse.text
    assert ("other programs" in excuse.text + ADVICE[overload]) == (overload == "others")


def test_a_request_that_earlier_load_excuses_blames_that_load() -> None:
    readings = [(0, CpuTime(0, 0, 0)), (20, CpuTime(100, 0, 0)), (60, CpuTime(200, 90, 0))]
    load = HostLoad(LoadLog(readings, ((0, 0), (20, 20), (60, 20))))
    sampling = limits.Sampling(SERVICE, 60, load=load, shutdown_seconds=10)
    result = limits.judge_limit(RequestLimit(DOWNTIME, 0), requests([205]), sampling)
    assert result.excuse.overload == "nodes"


@pytest.mark.parametrize(
    ("waited", "limit", "is_excused"),
    [(5, 0, True), (4.9, 0, False), (2, 8, True), (2, 7.9, False), (0, 10, False), (5, 1, False)],
)
def test_a_late_state_is_excused_by_as_long_a_wait(
    waited: float, limit: float, is_excused: bool
) -> None:
    load = HostLoad(LoadLog(cpu(), ((10, 7), (20, 7 + waited))))
    assert bool(load.excuse(Wait(10, 20, limit))) == is_excused
    assert load.excuse(Wait(20, 30, limit)) is None


def test_each_second_has_its_own_load() -> None:
    """The counters of the kernel only grow, so a share is that of their differences."""
    calm = [(10, CpuTime(1000, 0, 0, 900)), (20, CpuTime(1100, 0, 0, 900))]
    load = HostLoad(LoadLog([*calm, (30, CpuTime(1200, 0, 20, 910))], ((20, 4), (30, 9))))
    assert [load.measure_wait(window) for window in ((0, 15), (20, 30), (24, 26))] == pytest.approx(
        [0, 7, 1.4]
    )
    assert [
        load.blame(DoubtKind.STARVED, [window]).overload for window in ((10, 20), (20, 30))
    ] == ["nodes", "others"]


def test_free_cores_excuse_nothing_and_slow_nodes_any_delay() -> None:
    assert HostLoad(LoadLog(cpu(idle=16))).excuse(Wait(10, 20)) is None
    excuse = HostLoad(LoadLog(slowdown=2)).excuse(Wait(10, 20))
    assert (excuse.cause, "2 times slower" in excuse.text) == ("other", True)


@pytest.mark.parametrize(
    ("failure", "api_fails", "load", "state"),
    [
        pytest.param("refused", range(200, 270), FULL, "undecided", id="kube-proxy could not hear"),
        pytest.param("refused", (), FULL, "not met", id="the server ended too early"),
        pytest.param(
            "refused", range(130, 150), busy_until(16), "not met", id="the stall was long over"
        ),
        pytest.param(
            "refused", range(130, 150), busy_until(25), "undecided", id="no core to catch up"
        ),
        pytest.param(
            "refused", range(20, 120), busy_until(13), "undecided", id="a lease may have run out"
        ),
        pytest.param(
            "timeout", range(20, 120), busy_until(13), "undecided", id="a pod's address is gone"
        ),
        pytest.param("refused", range(270, 300), FULL, "not met", id="the stall came later"),
        pytest.param("refused", range(200, 270), HostLoad(), "not met", id="an idle host"),
        pytest.param("404", range(200, 270), FULL, "not met", id="a wrong response"),
    ],
)
def test_only_a_stall_of_the_api_excuses_a_refusal(
    failure: str, api_fails: range, load: HostLoad, state: str
) -> None:
    stalls = limits.list_api_stalls({"api-read": requests(api_fails, failure="timeout")}, load)
    samples = requests(range(255, 259), failure=failure)
    assert (
        require(SERVICE, RequestLimit(DOWNTIME, 0), samples, load=load, api_stalls=stalls).state
        == state
    )


def test_a_stall_ends_with_the_overload_although_the_api_stays_down() -> None:
    ((start, end),) = limits.list_api_stalls(
        {"api-read": requests(range(100, 400), failure="timeout")}, busy_until(12)
    )
    assert 10 <= start < end < 15


FIRST = MemberStop("control-plane-1", (5, 9))
HASTY = MemberStop("control-plane-2", (9.5, 13), ("control-plane-1",))
STALL = requests(range(100, 330), failure="timeout")


def judge_writes(stops: list[MemberStop], limit: float, members: int = 3) -> tuple[str, str]:
    explained = quorum.explain_api_outages(stops, members, [(5, 6), (10, 33), (50, 51)])
    requirement = require(
        WRITES, RequestLimit(DOWNTIME, limit), STALL, load=FULL, explained=explained
    )
    return requirement.state, requirement.found.get("explanation", "")


def test_a_hasty_reboot_fails_at_any_load() -> None:
    reason = (
        "etcd had no quorum for up to 23 s: "
        "control-plane-2 was shut down before control-plane-1 was back"
    )
    assert judge_writes([FIRST, HASTY], 6) == ("not met", reason)
    assert judge_writes([FIRST, HASTY], 6, members=4) == ("not met", reason)


def test_without_haste_the_same_outage_is_undecided() -> None:
    assert judge_writes([FIRST, replace(HASTY, not_back=())], 6) == ("undecided", "")
    assert judge_writes([FIRST, HASTY], 6, members=5) == ("undecided", "")


def test_an_intended_outage_is_explained_only_until_its_undo() -> None:
    both = [MemberStop("a", (9, 20)), MemberStop("b", (10, 21))]
    assert judge_writes(both, 6) == ("not met", "etcd had no quorum while a and b were down")
    assert judge_writes(both, 15) == ("undecided", "")


def test_one_of_two_members_or_the_only_one_takes_the_quorum_along() -> None:
    for members in (1, 2):
        assert quorum.explain_api_outages([FIRST], members, []) == [
            Explanation(5, 9, "etcd had no quorum while control-plane-1 was down")
        ]


def test_a_fault_that_hit_every_pod_fails_at_any_load() -> None:
    explained = [Explanation(10, math.inf, "the fault hit every pod")]
    requirement = require(SERVICE, RequestLimit(DOWNTIME, 6), STALL, load=FULL, explained=explained)
    assert requirement.state == "not met"
    assert requirement.measured.endswith("; the fault hit every pod")


@pytest.mark.parametrize(
    ("directory", "line"),
    [
        ("cpu/docker", "throttled_time {}000000000"),
        ("system.slice", "throttled_usec {}000000"),
        ("ci", "throttled_usec {}000000"),
        ("", "throttled_usec {}000000"),
    ],
)
def test_a_cpu_limit_is_seen_with_either_version_of_cgroups(
    tmp_path: Path, directory: str, line: str
) -> None:
    file = tmp_path / directory / "cpu.stat"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.touch()
    times = iter((1, 5))
    log = wait_log.WaitLog(
        (), lambda: next(times), wait_log.find_limit_files("0::/ci/job\n", tmp_path)
    )
    for seconds in (10, 13):
        file.write_text(f"nr_periods 7\n{line.format(seconds)}\n")
        log.note()
    assert log.throttled == [(1, 0), (5, 3)]


@pytest.mark.parametrize(
    ("failure", "load", "linger", "state"),
    [
        pytest.param(
            "refused", FULL, 5, "undecided", id="kube-proxy had no core while the pod lingered"
        ),
        pytest.param("refused", FULL, 0, "not met", id="the pod may have ended too early"),
        pytest.param("refused", busy_until(22), 5, "not met", id="the cores were free by then"),
        pytest.param("404", FULL, 5, "not met", id="a wrong response"),
    ],
)
def test_load_excuses_a_refusal_of_a_pod_that_is_known_to_linger(
    failure: str, load: HostLoad, linger: float, state: str
) -> None:
    samples = requests(range(255, 259), failure=failure)
    requirement = require(
        SERVICE, RequestLimit(DOWNTIME, 0), samples, load=load, shutdown_seconds=linger
    )
    assert (requirement.state, requirement.rule.get("linger", 0)) == (state, linger)
