"""The verdict of a whole rehearsal, its report, and the same verdict from its stored files."""

from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from made_doubts import break_off, distrust
from rehearsed import (
    CART,
    DB,
    DRILL,
    HIT,
    Conditions,
    Evidence,
    by_lane,
    event,
    evidence_of,
    judge,
    measured,
    requests,
    waiting,
)

from kubedrill.apps.rehearsal.report import result_files
from kubedrill.cli.commands import drills
from kubedrill.cluster.host.cpu import CpuTime
from kubedrill.drill.judge import run_judge
from kubedrill.drill.judge.record import RunOutcome
from kubedrill.drill.judge.services.events import Dependency, DrillCrash, Eviction
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.judge.words import notes
from kubedrill.drill.report import cells, junit, writer
from kubedrill.drill.report.page import render
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Cell, Requirement, Run, TableRecord
from kubedrill.drill.run import record_files, rejudge, runner
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console

OUTAGE = requests(range(200, 220))
LATE = requests(unsent=range(200, 250))
DRAIN = event("drain")
PASSED = RunOutcome("passed", "", "3 requirements met", (Cell(CART, DRILL, "ok"),))
FAILED = RunOutcome("failed", "", "not met: DNS works", (Cell(CART, DRILL, "ok"),))
UNSURE = RunOutcome("inconclusive", "other", "the heal failed", ())


@pytest.mark.parametrize(
    ("samples", "later_runs", "verdict", "cause", "reason"),
    [
        (requests(), (), "passed", "", "1 ok of 1 cells"),
        (OUTAGE, (), "failed", "", "1 failed of 1 cells"),
        (LATE, (), "inconclusive", "busy", "1 undecided of 1 cells"),
        (requests(), (PASSED,), "passed", "", "2 ok of 2 cells"),
        (OUTAGE, (PASSED, PASSED), "failed", "", "2 ok, 1 failed of 3 cells"),
        (OUTAGE, (UNSURE,), "failed", "", "1 failed of 1 cells"),
        (requests(), (PASSED, FAILED), "failed", "", FAILED.reason),
        (requests(), (UNSURE, PASSED), "inconclusive", "other", UNSURE.reason),
        (LATE, (FAILED,), "failed", "", FAILED.reason),
    ],
)
def test_the_worst_run_gives_the_verdict(
    samples: list, later_runs: tuple, verdict: str, cause: str, reason: str
) -> None:
    run = judge(samples, DRAIN, other_runs=later_runs)
    assert (run.verdict, run.cause, run.reason) == (verdict, cause, reason)


@pytest.mark.parametrize(
    ("more", "verdict", "reason"),
    [
        ({"doubts": (distrust("the probe broke"),)}, "inconclusive", "the probe broke"),
        ({"ending": Ending("it crashed")}, "failed", "it crashed"),
        ({"ending": break_off("no heal")}, "inconclusive", "no heal"),
    ],
)
def test_good_cells_do_not_outweigh_a_broken_run(more: dict, verdict: str, reason: str) -> None:
    run = judge(requests(), DRAIN, **more)
    assert (run.verdict, run.reason, run.table.cells[0].state) == (verdict, reason, "ok")


def test_without_a_table_no_outage_is_reported() -> None:
    run = judge(OUTAGE, ending=Ending("it does not start"))
    assert (run.verdict, run.table.cells, run.reason) == ("failed", (), "it does not start")


@pytest.mark.parametrize(("every", "is_reported"), [(1, False), (5, True)])
def test_fewer_requests_than_wanted_are_reported(every: int, is_reported: bool) -> None:
    run = judge(requests()[::every], DRAIN, conditions=Conditions(interval=0.1))
    message = "each row got 2.0 new requests a second instead of 10"
    assert [message in note for note in run.notes] == [True] * is_reported


def test_a_drill_fails_by_its_own_requirements() -> None:
    judged = judge(requests(), event(DRILL), required=[Requirement("DNS works", "no", False)])
    assert run_judge.summarize(judged) == RunOutcome(
        "failed", "", "not met: DNS works: no", judged.table.cells
    )


def test_the_outcome_of_a_run_has_its_cause_but_not_its_notes() -> None:
    outcome = run_judge.summarize(notes.add_notes(judge(LATE, DRAIN), ["a note"]))
    assert (outcome.cause, outcome.reason) == ("busy", "1 undecided of 1 cells")


def test_judging_twice_changes_nothing() -> None:
    samples = {CART: requests(range(200, 220), slow=range(600))}
    stored = evidence_of(samples, DRAIN, other_runs=(PASSED,), conditions=waiting(1, until=10))
    run = measured(samples, remarks=("a note",))
    once = stored.judge(run, by_lane(samples))
    assert once.reason.startswith(
        "1 failed, 1 ok of 2 cells; a note; the probes' requests are slow"
    )
    assert stored.judge(once, by_lane(samples)) == once


@pytest.mark.parametrize(("latency", "warns"), [(0.04, False), (0.06, True)])
def test_slow_probes_are_reported_if_a_round_takes_too_long(latency: float, warns: bool) -> None:
    slow = [replace(sample, end=sample.start + latency) for sample in requests()]
    assert judge(slow, DRAIN, conditions=waiting(1)).notes == ()
    assert bool(judge({CART: slow, DB: slow}, DRAIN, conditions=waiting(1)).notes) == warns


def test_a_record_is_read_as_it_was_written(tmp_path: Path) -> None:
    crash = replace(HIT, wiped=(CART,), eviction=Eviction(25, 40, {CART: 332}, (DB,)))
    slow = replace(HIT, held=(11, 14), dependency=Dependency(DB, 0.25))
    events = (event("node-failure", crash, verify_problem=""), event("dependency", slow))
    conditions = Conditions(
        2, ((0, CpuTime(1, 2, 3)),), ((0, 0), (1, 0.5)), {DB: "down"}, {CART: ((1, 2),)}
    )
    written = evidence_of(
        [CART],
        *events,
        within=["drain all 1%"],
        baseline=PASSED.cells,
        conditions=conditions,
        other_runs=(FAILED,),
    )
    written = written.with_services(crashes=(DrillCrash(1, 2, 3, ("a",)),))
    record_files.save(written.record, conditions.load, tmp_path)
    assert record_files.read_record(tmp_path) == written.record


class TestAgain:
    @pytest.fixture
    def directory(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
        monkeypatch.setattr(drills.webbrowser, "open", lambda _: True)
        monkeypatch.setattr(writer, "render", lambda run, *_: run.verdict)  # spares 5 MB
        directory = runner.runs() / "20260101-000000-rehearse"
        directory.mkdir(parents=True)
        return directory

    def save(self, directory: Path, samples: list, stored: Evidence) -> Run:
        lanes = by_lane({CART: samples})
        for lane, of_lane in lanes.items():
            run_files.write_samples(of_lane, directory, lane)
        run = stored.judge(measured({CART: samples}), lanes)
        measurements = stored.measure(run, lanes)
        result_files.write(
            result_files.RehearsalResult(run, stored.record, measurements, directory)
        )
        return run

    def test_the_same_files_give_the_same_run(self, directory: Path) -> None:
        own = (Requirement("DNS works", "yes", True),)
        run = self.save(directory, OUTAGE, evidence_of([CART], DRAIN, required=own))
        saved, now = rejudge.rejudge(directory)
        assert (saved.table.cells, now.table.cells, now.reason) == (
            run.table.cells,
            run.table.cells,
            run.reason,
        )
        assert now.requirements == run.requirements

    def test_other_samples_give_another_table_in_each_file(self, directory: Path) -> None:
        self.save(directory, requests(), evidence_of([CART], DRAIN))
        for lane, samples in by_lane({CART: OUTAGE}).items():
            run_files.write_samples(samples, directory, lane)
        saved, now = rejudge.rejudge(directory)
        assert (saved.verdict, now.verdict) == ("passed", "failed")
        assert run_files.load(directory).table.cells[0].state == "failed"
        assert "**FAIL** down 2.0 s" in (directory / "summary.md").read_text()

    @pytest.mark.parametrize("release", ["today", "e010544"])
    def test_a_failed_later_drill_still_fails(self, directory: Path, release: str) -> None:
        self.save(directory, requests(), evidence_of([CART], DRAIN, other_runs=(FAILED,)))
        if release == "e010544":
            (directory / record_files.RECORD_FILE).unlink()
        drills.report(Console(), "rehearse", index=False, again=True)
        run = run_files.load(directory)
        assert (run.verdict, run.bare_reason, len(run.table.cells)) == (
            "failed",
            FAILED.reason,
            2,
        )

    def test_a_run_that_did_not_start_needs_no_samples(self, directory: Path) -> None:
        self.save(directory, [], evidence_of([CART], ending=Ending("it does not start")))
        next(directory.glob("samples/*")).unlink()
        assert rejudge.rejudge(directory)[1].reason == "it does not start"

    @pytest.mark.parametrize(
        ("broken", "words"),
        [
            ("record.json", "record.json"),
            ("samples/*", "own-shop-cart-80.jsonl"),
        ],
    )
    def test_a_damaged_run_is_left_as_it_is(self, directory: Path, broken: str, words: str) -> None:
        self.save(directory, OUTAGE, evidence_of([CART], DRAIN))
        before = (directory / "report.json").read_text()
        file = next(directory.glob(broken))
        if file.name == record_files.RECORD_FILE:
            file.write_text("{")
        else:
            file.unlink()
        with pytest.raises(KubedrillError, match="cannot be judged again") as raised:
            drills.report(Console(), "rehearse", index=False, again=True)
        assert words in raised.value.evidence[0]
        assert (directory / "report.json").read_text() == before


def test_the_table_in_each_format(tmp_path: Path) -> None:
    bad = Cell(
        CART,
        "drain",
        "failed",
        100,
        20,
        2.0,
        1.9,
        2.1,
        0.003,
        ("downtime",),
        ("one-replica",),
        ("<b>a|b</b>",),
    )
    table = (
        bad,
        Cell(CART, "rollout", "ok", 100, p99=0.002),
        Cell(CART, "zone-failure", "not hit", 100),
    )
    rehearsal = TableRecord(table, with_fixes=(replace(table[1], event="drain"),))
    run = Run("rehearse", "", "failed", "1 failed", "", 1, {}, "v1", "", table=rehearsal)
    run_files.save(run, tmp_path)
    assert run_files.load(tmp_path) == run
    text, page = cells.markdown(run), render(run, {})
    assert "| shop/cart |  | **FAIL** down 2.0 s | PASS | not hit |" in text
    sound = replace(run, table=TableRecord(table[1:], with_fixes=table[1:]))
    assert cells.describe_fix_effect(sound) == "with the fixes, no cell fails either"
    assert "With the fixes, 1 of 1 failed cells pass" in text
    assert (r"\<b\>a\|b" in text, "&lt;b&gt;a|b" in page, "With the fixes" in page) == (
        True,
        True,
        True,
    )
    (suite,) = ElementTree.fromstring(junit.xml(run))
    assert [suite.get(key) for key in ("tests", "failures", "skipped")] == ["4", "2", "1"]
