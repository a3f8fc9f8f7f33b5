"""What a drill requires, and what excuses it."""

import lab_world
import pytest
from lab_world import WORKER, Make, World, at_least

from kubedrill.drill.judge import requirements
from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import Requirement, Restored

make, world = lab_world.make, lab_world.world  # fixtures


@pytest.fixture
def full(make: Make) -> World:
    made = make()
    made.monitor.starve(0, 40)
    return made


class TestRequire:
    def test_require(self, world: World) -> None:
        world.lab.require("no failed request", True, 0)
        world.lab.require("no lost write", False, "2 lost")
        assert world.lab.requirements == [
            Requirement("no failed request", "0", True),
            Requirement("no lost write", "2 lost", False),
        ]
        assert world.kinds() == [
            ("assumptions", "say", "met: no failed request (0)"),
            ("assumptions", "fail", "NOT MET: no lost write (2 lost)"),
        ]

    @pytest.mark.parametrize(
        ("gaps", "between", "longest", "ok"),
        [
            ((), None, "0.00", True),
            (((10, 12.8),), None, "2.80", True),
            (((10, 13.2),), None, "3.20", False),
            (((1, 2), (10, 17), (20, 21)), (0, 10), "1.00", True),
            (((1, 2), (10, 17), (20, 21)), (10, 20), "7.00", False),
        ],
    )
    def test_downtime(
        self,
        world: World,
        gaps: tuple[tuple[float, float], ...],
        between: tuple[float, float] | None,
        longest: str,
        ok: bool,
    ) -> None:
        world.monitor.gaps = gaps
        world.lab.require_downtime("api-read", 3, between=between)
        part = f" (from {between[0]} s to {between[1]} s of the run)" if between else ""
        text = f"The api-read: no outage longer than 3 s{part}"
        (one,) = world.lab.requirements
        assert (one.text, one.measured[:21], one.ok, one.kind) == (
            text,
            f"longest outage {longest} s",
            ok,
            "gap",
        )

    def test_a_recovery_is_required_for_each_fault(self, world: World) -> None:
        for _ in range(2):
            with world.lab.fault(WORKER):
                world.clock.sleep(12)
        second = world.lab.record.span()
        world.monitor.gaps, world.monitor.failure = (
            ((2, 4), (second[0] + 2, second[0] + 8)),
            "refused",
        )
        assert world.lab.require_recovery("service", 5) == pytest.approx(7, abs=0.1)
        states = [(one.rule["when"], one.state) for one in world.lab.requirements]
        assert states == [("after fault 1", "met"), ("after fault 2", "not met")]
        world.lab.require_recovery("service", 9, between=second)
        assert [(one.rule["when"], one.state) for one in world.lab.requirements[2:]] == [
            ("after the fault", "met")
        ]

    def test_only_the_api_leaves_refusals_out_of_a_p99(self, world: World) -> None:
        world.monitor.gaps, world.monitor.failure = ((10, 30),), "refused"
        world.lab.require_latency("service", 0.2)
        world.lab.services.require_limit("service", 0.2, "latency")
        assert [one.state for one in world.lab.requirements] == ["met", "not met"]

    @pytest.mark.parametrize(
        ("bad", "measured", "ok"),
        [
            ((0, 0), "0 of 400 requests failed", True),
            ((3, 1), "4 of 400 requests failed, the first at 0.0 s", False),
        ],
    )
    def test_no_failure(self, world: World, bad: tuple[int, int], measured: str, ok: bool) -> None:
        world.monitor.bad = bad
        world.lab.require_no_failure("service")
        assert world.required() == [("The service: no failed request", measured, ok, "no-failure")]

    @pytest.mark.parametrize(
        ("check", "measured", "ok"),
        [
            (
                WritesCheck(9, (), (), 2, 1),
                "9 acknowledged, 0 lost, 0 out of order, 2 of unknown outcome (1 of them found)",
                True,
            ),
            (
                WritesCheck(0, (), (), 0, 0),
                "0 acknowledged, 0 lost, 0 out of order, 0 of unknown outcome (0 of them found)",
                False,
            ),
            (
                WritesCheck(9, (4, 5), (), 0, 0),
                "9 acknowledged, 2 lost, 0 out of order, 0 of unknown outcome (0 of them found)",
                False,
            ),
            (
                WritesCheck(9, (), ((1, 2),), 0, 0),
                "9 acknowledged, 0 lost, 1 out of order, 0 of unknown outcome (0 of them found)",
                False,
            ),
            (
                WritesCheck(9, (), (), 0, 0, undead=(3,)),
                "9 acknowledged, 0 lost, 0 out of order, 0 of unknown outcome (0 of them found), "
                "1 unexpected in the store",
                False,
            ),
        ],
    )
    def test_writes(self, world: World, check: WritesCheck, measured: str, ok: bool) -> None:
        world.monitor.check = check
        world.lab.require_writes()
        assert world.required() == [
            ("every acknowledged write is stored, in order", measured, ok, "writes")
        ]
        assert requirements.is_proven_failure(world.lab.requirements[0]) == (
            check.acknowledged > 0 and not ok
        )

    def test_writes_after_a_restore(self, world: World) -> None:
        world.monitor.check = WritesCheck(9, (), (), 0, 0, rolled_back=(7, 8))
        world.lab.require_writes(Restored(100, 5.0))
        (one,) = world.lab.requirements
        assert one.ok
        assert "up to the snapshot" in one.text
        assert one.measured.endswith(", 2 lost because they are newer than the snapshot")
        assert one.rule == {"kind": "writes", "restored": {"revision": 100, "at": 5.0}}

    def test_linearizable(self, world: World) -> None:
        world.lab.require_linearizable(Restored(100, 5.0))
        text = (
            "one order explains all reads and writes of each object, "
            "including the restore of the snapshot"
        )
        assert world.required() == [(text, "all of it", True, "linearizable")]
        assert world.monitor.restored == [Restored(100, 5.0)]
        assert world.lab.doubts == []

    def test_not_linearizable_is_a_failure_and_not_decided_is_none(self, world: World) -> None:
        text = "one order explains all reads and writes of each object"
        world.monitor.judgement = Judgement("not linearizable", "a stale read", 20, 9)
        world.lab.require_linearizable()
        assert (world.required(), world.lab.doubts) == (
            [(text, "a stale read", False, "linearizable")],
            [],
        )
        world.monitor.judgement = Judgement("unknown", "too long", 20, 9)
        world.lab.require_linearizable()
        assert world.lab.doubts == []
        assert requirements.describe_undecided(world.lab.requirements) == [f"{text}: too long"]
        assert world.kinds()[-1] == ("assumptions", "say", f"UNDECIDED: {text} (too long)")

    @pytest.mark.parametrize(
        ("other", "measured", "ok"),
        [
            (((4.5, 6.0),), "never two", True),
            (((9.0, 12.5), (3.0, 5.0)), "api-read and service for 2.50 s", False),
        ],
    )
    def test_never_together(
        self, full: World, other: tuple[tuple[float, float], ...], measured: str, ok: bool
    ) -> None:
        full.monitor.refused = {"api-read": ((1.0, 4.0), (10.0, 20.0)), "service": other}
        full.lab.require_never_together(["api-read", "service"], "API servers")
        assert full.required() == [
            ("API servers: never two down at a time", measured, ok, "together")
        ]
        (one,) = full.lab.requirements
        assert requirements.is_proven_failure(one) != ok, "no cores were too full for it"

    def test_lanes_without_samples_are_not_never_together(self, world: World) -> None:
        world.monitor.count = 0
        world.lab.require_never_together(["api-read", "service"], "API servers")
        (one,) = world.lab.requirements
        assert (one.ok, requirements.is_proven_failure(one)) == (False, False)
        assert one.measured == "never two; no requests on api-read, service"

    def test_a_lane_without_samples_is_not_without_failure(self, world: World) -> None:
        world.monitor.count = 0
        world.lab.require_no_failure("service")
        world.lab.require_downtime("service", 3)
        assert [one.state for one in world.lab.requirements] == ["undecided", "undecided"]
        assert world.lab.requirements[0].excuse == "too few requests were sent"

    def test_figures_know_when_something_was_broken(self, world: World) -> None:
        with world.lab.fault(WORKER):
            pass
        world.lab.figures("service")
        assert world.monitor.faults == [(0, 3)]


class TestRequireSeen:
    def test_what_is_seen_is_met(self, world: World) -> None:
        assert world.lab.require_seen("it comes", world.clock.monotonic, at_least(3), within=9)
        ((text, measured, ok, _),) = [
            (one.text, one.measured, one.ok, 0) for one in world.lab.requirements
        ]
        assert (text, ok) == ("it comes", True)
        assert measured.startswith("after ")

    def test_what_is_not_is_not_and_the_drill_goes_on(self, world: World) -> None:
        assert not world.lab.require_seen("it comes", lambda: 0, at_least(1), within=2)
        (one,) = world.lab.requirements
        assert not one.ok
        assert "last seen: 0" in one.measured


class TestFullCores:
    """What was late while every core was busy is inconclusive; what was lost is lost,
    and what was in time was.
    """

    def test_a_limit_of_time_that_is_not_met_is_a_doubt(self, full: World) -> None:
        full.monitor.gaps = ((1.0, 9.0),)
        full.lab.require_downtime("service", 2)
        (doubt,) = requirements.describe_undecided(full.lab.requirements)
        assert doubt.endswith(
            "the nodes themselves used all cores: too busy for a verdict on this)"
        )

    def test_a_wait_that_is_missed_by_far_is_none(self, full: World) -> None:
        full.lab.require_within("the API is back", 10, 111, 25)
        assert full.lab.requirements[0].state == "not met"

    def test_refusals_are_none(self, full: World) -> None:
        full.monitor.gaps, full.monitor.failure = ((1.0, 4.0),), "refused"
        full.lab.require_downtime("service", 2)
        assert full.lab.requirements[0].state == "not met"

    @pytest.mark.parametrize(
        ("full_part", "back", "state"),
        [
            ((20, 24), 38, "undecided"),
            ((20, 22), 38, "not met"),
            ((0, 9), 35.4, "not met"),
            ((9, 200), 111, "undecided"),
        ],
    )
    def test_a_late_recovery_is_judged_by_the_cores_of_its_own_time(
        self, world: World, full_part: tuple[float, float], back: float, state: str
    ) -> None:
        world.monitor.starve(*full_part)
        world.lab.require_within("the API is back", 10, back, 25)
        assert world.lab.requirements[-1].state == state

    @pytest.mark.parametrize(("until", "state"), [(40, "undecided"), (20, "not met")])
    def test_each_long_outage_needs_a_wait_of_its_own_time(
        self, world: World, until: float, state: str
    ) -> None:
        world.monitor.gaps = ((1.0, 2.5), (10.0, 17.0), (30.0, 32.5))
        world.monitor.waits.totals = [(9, 0), (until, until - 9)]
        world.lab.require_downtime("api-read", 2)
        assert world.lab.requirements[0].state == state

    def test_what_took_too_long_is_excused_as_a_gap_is(self, full: World) -> None:
        full.lab.require_within("the API is back", 10, 37, 25)
        assert requirements.describe_undecided(full.lab.requirements)[0].startswith(
            "the API is back within 25 s: 27.0 s (the nodes themselves"
        )
        assert full.required() == [("the API is back within 25 s", "27.0 s", False, "within")]
        full.lab.require_within("it is back", 10, 35, 25)
        assert full.lab.requirements[-1].ok

    def test_a_state_that_never_came_is_a_doubt(self, full: World) -> None:
        assert not full.lab.require_seen("it comes", list, bool, within=2)
        assert full.lab.requirements[0].undecided == "busy"

    def test_one_that_is_met_is_met(self, full: World) -> None:
        full.lab.require_downtime("service", 2)
        assert full.lab.requirements[0].ok

    def test_what_was_lost_is_lost(self, full: World) -> None:
        full.lab.require("it is there", False, "nothing")
        assert full.lab.requirements[0].state == "not met"

    def test_a_lane_that_fell_silent_has_its_reason(self, full: World) -> None:
        full.monitor.silent = {"service"}
        with pytest.raises(Inconclusive, match="failed on: service") as stop:
            full.lab.baseline(1)
        assert (
            excuse_waits([stop.value.wait], full.lab.record.read_measurements()).overload == "nodes"
        )

    def test_one_that_never_worked_has_none_in_the_cores(self, full: World) -> None:
        full.monitor.silent = full.monitor.dead = {"service"}
        with pytest.raises(
            Inconclusive, match=r"failed on: service$", check=lambda stop: not stop.wait
        ):
            full.lab.baseline(1)


def test_a_lane_whose_own_node_was_down_is_no_busy_host(full: World) -> None:
    full.monitor.missing["pod-dns"] = "worker-1 was down"
    full.monitor.count = 2
    full.lab.require_no_failure("pod-dns")
    (one,) = full.lab.requirements
    assert (one.state, one.excuse, one.undecided) == ("undecided", "worker-1 was down", "other")
