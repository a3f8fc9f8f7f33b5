"""A run from its first line to report.json: which verdict it ends with."""

import errno
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
import run_world
from fake_node import Call
from made_doubts import break_off, distrust
from run_world import KUBELET, World, docker_gone, good
from sleeping_host import SleepingHost

from kubedrill.api import ShrinkBack
from kubedrill.cluster.host.clock import ClockReading, RunClock
from kubedrill.cluster.host.cpu import TOO_BUSY
from kubedrill.drill.faults.model import NotUndone
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.verdict import Ending, Unmet, judge
from kubedrill.drill.probes import manifest
from kubedrill.drill.report import changes, junit
from kubedrill.drill.results import history, run_files
from kubedrill.drill.results.run import Requirement
from kubedrill.drill.run import Scenario, discovery, rejudge, runner, workload
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.lab import Lab
from kubedrill.system import paths
from kubedrill.system.errors import KubedrillError, TimedOut
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

world = run_world.world  # a fixture
ALWAYS = [(0.0, 0.0), (1000.0, 1000.0)]
FULL = f"the nodes themselves used all cores: {TOO_BUSY}"


def unseen(lab: Lab) -> None:
    """Something is not seen."""
    lab.baseline(0)
    with lab.fault(KUBELET):
        lab.expect("the API responds", lambda: 1, lambda _: (False, "refused"), within=5)


def unmet(lab: Lab) -> None:
    """Something is not met."""
    lab.baseline(0)
    lab.require("no write is lost", False, "2 lost")


def empty(lab: Lab) -> None:
    """Nothing is required."""
    lab.baseline(0)


def unsampled(lab: Lab) -> None:
    """Nothing is sampled."""
    lab.require("one is one", True, 1)


def no_assumption(lab: Lab) -> None:
    """An assumption does not hold."""
    lab.assume_true("there are two pods", False, "1")


def refused(lab: Lab) -> None:
    """A fault is refused: what it breaks is broken already."""
    lab.baseline(0)
    with lab.fault(KUBELET), lab.fault(KUBELET):
        lab.require("not reached", False, "reached")


def broken_off(lab: Lab) -> None:
    """The drill itself fails."""
    lab.baseline(0)
    lab.require("no write is lost", True, "0 lost")
    raise KubedrillError("Docker is gone")


def bare_fault(lab: Lab) -> None:
    lab.fault(KUBELET)
    good(lab)


def bare_way_back(lab: Lab) -> None:
    lab.way_back(ShrinkBack(1, 1), lambda: None)
    good(lab)


@pytest.mark.parametrize(
    ("body", "call"),
    [(bare_fault, "fault"), (bare_way_back, "way_back")],
)
def test_a_fault_that_is_never_entered_is_named_with_its_line(
    world: World, body: Callable[[Lab], None], call: str
) -> None:
    done, _ = world.run(body)
    line = body.__code__.co_firstlineno + 1
    assert (done.verdict, done.cause) == ("inconclusive", "other")
    assert (
        done.reason == f"{__file__}, line {line}: {call}(...) breaks nothing; put `with` before it"
    )


def test_the_logs_that_the_baseline_has_held_are_saved(world: World) -> None:
    world.run(unmet)
    calls = world.provider.node("lab-worker-1").calls
    assert world.held_logs
    assert any(world.held_logs in call.argv for call in calls)


def test_a_fault_may_be_entered_later(world: World) -> None:
    def body(lab: Lab) -> None:
        fault = lab.fault(KUBELET)
        good(lab)
        with fault:
            assert world.stopped

    assert world.run(body)[0].verdict == "passed"


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_a_users_drill_without_a_fault_says_so(
    world: World, tmp_path: Path, is_wrapped: bool
) -> None:
    file = tmp_path / "scenarios" / "mine.py"
    file.parent.mkdir()
    file.write_text(
        "from kubedrill.api import scenario\n@scenario()\n"
        "def a_drill(lab):\n    lab.baseline(0)\n    lab.require('all is well', True, 1)\n"
    )
    (declared,) = discovery.import_drills(file)

    def wrapper(lab: Lab) -> None:
        declared.body(lab)

    drill = replace(declared, body=wrapper) if is_wrapped else declared
    done, _ = runner.run(drill, world.cluster, Console(), parts=world.parts)
    assert (done.verdict, done.notes) == ("passed", ("this drill has injected no fault",))
    assert done.recorded.is_users


class TestVerdicts:
    def test_a_drill_that_passes(self, world: World) -> None:
        done, folder = world.run(good)
        assert (done.verdict, done.reason) == ("passed", "1 requirement met")
        assert world.did == [
            "clear",
            "sample",
            "stop",
            "start",
            "stop sampling",
            "fetch",
            "look",
            "fetch",
            "page of 1 probes",
            "clear",
        ]
        assert run_files.load(folder) == done
        # Requests have failed, so the warnings of those seconds are kept.
        assert [file.name for file in (folder / "logs").iterdir()] == ["warnings.json"]

    def test_runs_of_the_same_second_share_nothing(self, world: World) -> None:
        """Two hosts may measure the same cluster, and each run names its objects there."""
        folders = {world.run(good)[1] for _ in range(3)}
        assert (len(folders), len(set(world.runs))) == (3, 3)

    def test_a_full_disk_leaves_nothing_in_the_cluster(
        self,
        world: World,
    ) -> None:
        def full(*_: object) -> None:
            raise OSError(errno.ENOSPC, "No space left on device")

        world.parts = world.parts._replace(pages=SimpleNamespace(write=full))
        with pytest.raises(OSError, match="No space"):
            world.run(good)
        assert world.did[-1] == "clear"
        # The drill is inconclusive, so no report may say that it has passed.
        assert not list(paths.state().glob("runs/*/*report.json*"))

    def test_a_verdict_stands_if_only_the_history_has_no_room(
        self, world: World, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def full(*_: object) -> None:
            raise OSError(errno.ENOSPC, "No space left on device")

        monkeypatch.setattr(Caretaker, "record", full)
        done, folder = world.run(good)
        assert done.verdict == run_files.load(folder).verdict == "passed"
        assert "missing from the trends" in (folder / "log.txt").read_text()

    @pytest.mark.parametrize("name", ["load.json", "observed.json"])
    def test_it_is_not_judged_again_without_one_of_its_files(self, world: World, name: str) -> None:
        _, folder = world.run(good)
        (folder / name).unlink()
        with pytest.raises(KubedrillError, match=name):
            rejudge.rejudge(folder)

    def test_each_entry_of_a_nightly_file_has_its_own_series(self, world: World) -> None:
        drill = Scenario("a-drill", "A title.", "", good)
        for entry in ("", "patch", "reboot"):
            runner.run(drill, world.cluster, Console(), parts=world.parts, entry=entry)
        assert len(changes.series(history.read())) == 3

    def test_its_figures_are_recorded(self, world: World) -> None:
        world.cluster = replace(world.cluster, source="packages")
        done, _ = world.run(good)
        (record,) = history.read()
        assert record == replace(history.build_run_record(done, ("packages",)), judged={})
        assert record.trend_figures == {"took": done.duration}, (
            "a wait is recorded, but was not judged"
        )
        assert (record.name, record.verdict) == (done.drill, "passed")
        assert "it is broken" in record.figures

    @pytest.mark.parametrize(
        ("body", "judged", "reason"),
        [
            (unseen, "failed", "gave up after 5 s of waiting for: the API responds"),
            (unmet, "failed", "not met: no write is lost: 2 lost"),
            (empty, "inconclusive", "the drill has no requirements"),
            (unsampled, "inconclusive", "nothing was sampled"),
            (no_assumption, "inconclusive", "there are two pods: 1"),
            (refused, "inconclusive", "refused: this fault cannot be injected"),
            (broken_off, "inconclusive", "the drill broke off: Docker is gone"),
        ],
    )
    def test_one_that_does_not(
        self, world: World, body: Callable[[Lab], None], judged: str, reason: str
    ) -> None:
        done, folder = world.run(body)
        assert (done.verdict, done.reason[: len(reason)]) == (judged, reason)
        assert run_files.load(folder) == done
        assert (folder / "logs").is_dir()
        assert world.did[-5:] == [
            "look",
            "fetch",
            "logs",
            world.did[-2],
            "clear",
        ]
        assert world.did[-2].startswith("page of")
        assert not world.stopped
        assert Journal.of("lab").is_empty()

    @pytest.mark.parametrize("body", [good, unseen, unmet])
    def test_a_broken_probe_wins(self, world: World, body: Callable[[Lab], None]) -> None:
        world.doubts = ["the probe of watch broke: KeyError"]
        done, _ = world.run(body)
        assert (done.verdict, done.reason, done.cause) == ("inconclusive", world.doubts[0], "other")

    def test_an_end_before_the_first_sample_has_its_reason(self, world: World) -> None:
        def body(_: Lab) -> None:
            raise Unmet("the pod cannot start")

        assert world.run(body)[0].reason == "nothing was sampled; the pod cannot start"

    def test_a_limit_that_is_missed_on_full_cores(self, world: World) -> None:
        world.waited = ALWAYS

        def body(lab: Lab) -> None:
            lab.baseline(0)
            lab.require("no write is lost", True, "0 lost")
            lab.require_within("the API is back", 10, 37, 25)

        done, folder = world.run(body)
        assert (done.verdict, done.cause) == ("inconclusive", "busy")
        assert done.reason == f"the API is back within 25 s: 27.0 s ({FULL})"
        assert "the API is back within 25 s: 27.0 s (undecided)" in junit.xml(done).decode()
        assert run_files.load(folder) == done

    @pytest.mark.parametrize(("body", "expected"), [(good, "inconclusive"), (unmet, "failed")])
    def test_a_cluster_that_is_not_healthy_afterwards(
        self, world: World, body: Callable[[Lab], None], expected: str
    ) -> None:
        world.healthy = False
        done, folder = world.run(body)
        assert done.verdict == expected
        assert "the cluster is not healthy after the drill: last seen: answers" in done.reason
        assert run_files.load(folder) == done

    def test_a_lane_that_never_works(self, world: World) -> None:
        world.answers = False
        done, _ = world.run(good)
        assert (done.verdict, done.reason) == (
            "inconclusive",
            "before any fault, all requests failed on: api-read",
        )
        assert done.faults == ()
        assert "stop sampling" in world.did

    def test_what_is_sampled_cannot_be_set_up(self, world: World) -> None:
        world.broken = lambda call: (
            Result(1, "", "no room") if call.line == "kubectl apply -f -" else None
        )
        done, folder = world.run(good)
        assert done.verdict == "inconclusive"
        assert done.reason.startswith(
            "the drill broke off: a command failed on lab-control-plane-1"
        )
        assert (done.lanes, done.figures) == ((), ())
        assert run_files.load(folder) == done

    def test_a_heal_that_fails(self, world: World) -> None:
        world.broken = docker_gone
        done, _ = world.run(good)
        assert done.verdict == "inconclusive"
        assert done.reason.startswith("the heal failed: could not heal: stop kubelet on worker-1")
        assert "Docker is gone" in done.reason
        assert [span.healed for span in done.faults] == [None]
        assert not Journal.of("lab").is_empty()

    def test_a_heal_that_fails_for_good_has_no_excuse(self, world: World) -> None:
        world.broken, world.waited = docker_gone, ALWAYS
        done, _ = world.run(good)
        assert FULL not in done.reason

    @pytest.mark.parametrize(
        ("full", "error", "excused"),
        [
            (ALWAYS, TimedOut("too late"), True),
            ([], TimedOut("too late"), False),
            (ALWAYS, KubedrillError("no"), False),
        ],
    )
    def test_a_heal_that_works_at_the_second_try(
        self, world: World, full: list[tuple[float, float]], error: KubedrillError, excused: bool
    ) -> None:
        tries: list[Call] = []

        def once(call: Call) -> Result | None:
            if call.line == "systemctl start kubelet" and not tries:
                tries.append(call)
                raise error
            return None

        world.broken, world.waited = once, full
        done, _ = world.run(good)
        assert done.verdict == "inconclusive"
        assert done.reason == done.ended
        assert done.reason.endswith(f"; the second try worked ({FULL})") is excused
        assert Journal.of("lab").is_empty()

    def test_a_heal_that_was_left_out_is_made_up_for_before_the_cluster_is_looked_at(
        self, world: World
    ) -> None:
        def body(lab: Lab) -> None:
            lab.baseline(0)
            with lab.fault(NotUndone(KUBELET)):
                pass
            lab.require("it is mended", not world.stopped, "it is not")

        done, _ = world.run(body)
        assert (done.verdict, done.reason) == ("failed", "not met: it is mended: it is not")
        assert world.did[:6] == ["clear", "sample", "stop", "stop sampling", "start", "look"]
        assert Journal.of("lab").is_empty()

    def test_pods_go_before_their_namespaces(self, world: World) -> None:
        deleted: list[tuple[str, ...]] = []

        def note(call: Call) -> None:
            if call.argv[:2] == ("kubectl", "delete"):
                deleted.append(call.argv[2:])

        world.broken = note
        world.run(good)
        own, probe, both = deleted[:3]
        assert deleted == [own, probe, both] * 2, "before the drill and after it"
        for kinds, namespace in ((own, workload.NAMESPACE), (probe, manifest.NAMESPACE)):
            assert {"pods", "deployments", "daemonsets"} < set(kinds[0].split(","))
            assert kinds[kinds.index("--namespace") + 1] == namespace
        assert both[:3] == ("namespace", workload.NAMESPACE, manifest.NAMESPACE)

    def test_what_cannot_be_cleared_costs_no_verdict(self, world: World) -> None:
        world.broken = lambda call: Result(1, "", "timed out") if "delete" in call.argv else None
        done, _ = world.run(good)
        assert done.verdict == "passed"


@pytest.mark.parametrize("body", [good, unseen])
def test_a_run_that_slept_has_no_verdict(world: World, body: Callable[[Lab], None]) -> None:
    """Also when it is judged again from disk."""
    host = SleepingHost()

    def read() -> ClockReading:
        host.work(0.001)
        return host.read()

    def sleeps(lab: Lab) -> None:
        host.sleep(10)
        body(lab)

    world.parts = world.parts._replace(start_clock=partial(RunClock, read))
    done, folder = world.run(sleeps)
    assert (done.verdict, done.cause) == ("inconclusive", "other")
    assert done.reason.startswith("your machine slept for 10.0 s, until 10 s after the start")
    run_world.store_samples(folder)
    assert rejudge.rejudge(folder)[1].verdict == "inconclusive"


def test_a_wall_clock_that_was_set_is_reported_and_changes_nothing(
    world: World,
) -> None:
    host = SleepingHost()

    def is_set(lab: Lab) -> None:
        host.wall -= 3600
        good(lab)

    world.parts = world.parts._replace(start_clock=partial(RunClock, host.read))
    done, _ = world.run(is_set)
    assert done.verdict == "passed"
    assert done.facts["the wall clock was set"] == "by -3600.0 s, 0 s after the start"


@pytest.mark.parametrize(
    ("body", "verdict", "failure"),
    [(good, "inconclusive", ""), (unmet, "failed", "not met: no write is lost: 2 lost; also: ")],
)
def test_lanes_that_were_dead_all_the_time_are_named(
    world: World,
    body: Callable[[Lab], None],
    verdict: str,
    failure: str,
) -> None:
    world.figures = replace(run_world.FIGURES, samples=9, failed=6, unknown=3)
    doubt = "no request ever succeeded for: API read"
    done, _ = world.run(body)
    assert (done.verdict, done.reason) == (verdict, f"{failure}{doubt}")


MET = Requirement("no write is lost", "0 lost", True)
UNMET = Requirement("no outage longer than 3 s", "longest outage 7.50 s", False)
UNMET_TOO = Requirement("no failed request", "4 of 90", False)
WENT_WELL = Ending()
BROKE = Ending("the API responds: not within 30 s")
WORTHLESS = break_off("before any fault, all requests failed on: watch")
DOUBT = "watch: 3 samples, 30 are needed"


class TestVerdict:
    @pytest.mark.parametrize(
        ("ending", "requirements", "doubts", "judged", "reason"),
        [
            (WENT_WELL, [MET, MET], [], "passed", "2 requirements met"),
            (
                WENT_WELL,
                [UNMET, MET, UNMET_TOO],
                [],
                "failed",
                "not met: no outage longer than 3 s: longest outage 7.50 s; "
                "no failed request: 4 of 90",
            ),
            (BROKE, [UNMET], [], "failed", f"{BROKE.error}; {UNMET.text}: {UNMET.measured}"),
            (
                WENT_WELL,
                [MET],
                [DOUBT, "dns: no samples"],
                "inconclusive",
                f"{DOUBT}; dns: no samples",
            ),
            (WORTHLESS, [UNMET], [DOUBT], "inconclusive", WORTHLESS.error),
        ],
    )
    def test_table(
        self,
        ending: Ending,
        requirements: Sequence[Requirement],
        doubts: Sequence[str],
        judged: str,
        reason: str,
    ) -> None:
        found = judge(ending, requirements, list(map(distrust, doubts)))
        assert (found.verdict, found.reason) == (judged, reason)

    def test_late_samples_leave_no_doubt_of_a_fact(self) -> None:
        lost = Requirement("no write is lost", "2 lost", False, proven=True)
        found = judge(BROKE, [MET, lost], [distrust(DOUBT)])
        assert (found.verdict, found.reason) == ("failed", "not met: no write is lost: 2 lost")
        assert judge(WENT_WELL, [lost], [distrust(DOUBT)]).verdict == "failed"
        assert judge(WORTHLESS, [lost], [distrust(DOUBT)]).verdict == "failed"
        found = judge(BROKE, [MET, UNMET], [distrust(DOUBT)])
        assert (found.verdict, found.reason) == ("inconclusive", DOUBT)
        assert (
            judge(BROKE, [MET, lost], []).reason
            == f"not met: no write is lost: 2 lost; {BROKE.error}"
        )


class TestADrillThatBreaksOff:
    def test_what_it_had_found_out_stands(self, world: World) -> None:
        def drill(lab: Lab) -> None:
            unmet(lab)
            raise KubedrillError("kubectl is gone")

        result, _ = world.run(drill)
        assert result.verdict == "failed"
        assert result.reason.startswith("not met: no write is lost: 2 lost")
        assert "also: the drill broke off: kubectl is gone" in result.notes

    def test_a_precondition_that_does_not_hold_voids_it(self, world: World) -> None:
        def drill(lab: Lab) -> None:
            unmet(lab)
            lab.assume_true("the fault has hit the leader", False)

        result, _ = world.run(drill)
        assert result.verdict == "inconclusive"
