"""Failed requests stand beside the verdict, on the page and in the summary."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from made_doubts import break_off

from kubedrill.cli.drill_summary import format_summary
from kubedrill.drill.judge.verdict import Ending, judge
from kubedrill.drill.judge.words import notes
from kubedrill.drill.report import figures
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.results.run import Gap, ProbeFigures, ProbeInfo, Requirement, Run
from kubedrill.drill.results.run_files import load, save

SUMMARY = "17 of 60, longest outage 2.50 s"
QUOTING_ERROR = break_off("timed out: etcd is never down")


def passed(lane: str, drill: str = "node-failure", *, limited: bool = False) -> Run:
    """A run in which 17 requests of a lane had no response."""
    limit = Requirement("no outage longer than 5 s", "2.50 s", True, {"kind": "gap", "lane": lane})
    return replace(
        Run(
            drill,
            "A title.",
            "passed",
            "1 requirement met",
            "2026-01-01T00:00:00",
            9,
            {},
            "v1.34.3",
            "a machine",
        ),
        lanes=(ProbeInfo(lane, "The title", 0.1, "service", "new"),),
        figures=(
            ProbeFigures(
                lane, 60, 0, 17, 2.5, 2.5, ((1, 3.5),), gaps=(Gap(1, 1, 1, 3.5, 2.5, bad=17),)
            ),
        ),
        requirements=(limit,) if limited else (),
    )


@pytest.mark.parametrize(
    ("run", "note"),
    [
        (passed("own-shop-cart"), f"; failed requests in the whole run: The title ({SUMMARY})"),
        (
            passed("service", limited=True),
            f"; failed requests in the whole run: service ({SUMMARY})",
        ),
        (passed("pod-dns", "measure"), f"; failed requests in the whole run: pod-dns ({SUMMARY})"),
        (passed("pod-dns"), ""),
    ],
)
def test_which_lanes_are_named(run: Run, note: str) -> None:
    noted = notes.note_failed_requests(run)
    assert (noted.reason, noted.bare_reason) == (f"1 requirement met{note}", run.reason)


def test_the_figures_and_the_list_of_drills_have_them() -> None:
    run = notes.note_failed_requests(passed("own-shop-cart"))
    assert dict(zip(figures.COLUMNS, figures.table(run)[0].cells, strict=True))["failed"] == "17"
    assert (
        format_summary([DrillOutcome("drill", "passed", 9, "x " * 200, None, run.notes)])[1]
        == f"    {run.notes[0]}"
    )


def missed_limit(ending: Ending) -> Run:
    """A judged run that missed its limit for the lane `service`."""
    limit = Requirement("never down", "2.50 s", False, {"kind": "gap", "lane": "service"})
    judged = judge(ending, [limit], [])
    run = replace(passed("service"), requirements=(limit,), verdict=judged.verdict)
    probes = tuple(item.subject for item in judged.deciding if item.is_on_probe)
    return replace(run, bare_reason=judged.reason, lanes_in_reason=probes)


def test_a_lane_that_the_reason_names_gets_no_note() -> None:
    run = notes.note_failed_requests(missed_limit(Ending()))
    assert (run.reason, run.notes) == ("not met: never down: 2.50 s", ())
    assert run.bare_reason == run.reason


def test_an_error_that_quotes_a_limit_does_not_hide_failed_requests() -> None:
    run = notes.note_failed_requests(missed_limit(QUOTING_ERROR))
    assert run.notes == (f"failed requests in the whole run: service ({SUMMARY})",)


def test_only_lanes_with_failed_requests_are_named() -> None:
    lanes = (
        ProbeFigures("good", 60, 0, 0, 0, 0, ()),
        ProbeFigures("refused", 60, 3, 0, 1, 1, ()),
        ProbeFigures("own-untitled", 60, 2, 2, 3, 2, ()),
    )
    run = notes.note_failed_requests(replace(passed("service", "measure"), figures=lanes))
    refused = "refused (3 of 60, longest outage 1.00 s)"
    untitled = "own-untitled (4 of 60, longest outage 2.00 s)"
    assert run.notes == (f"failed requests in the whole run: {refused}, {untitled}",)


def test_the_note_is_replaced_whatever_its_words_and_other_notes_stay() -> None:
    of_the_drill = "failed requests in the whole run: are expected"
    run = replace(passed("own-cart"), remarks=(of_the_drill,), failed_requests="lost: 3")
    new_note = f"failed requests in the whole run: The title ({SUMMARY})"
    assert notes.note_failed_requests(run).notes == (of_the_drill, new_note)


def test_the_reason_ends_with_each_note_once() -> None:
    run = notes.note_failed_requests(notes.add_notes(passed("own-cart"), ["first", "second"]))
    assert run.reason == f"1 requirement met; first; second; {run.failed_requests}"
    assert notes.note_failed_requests(run) == run


@pytest.mark.parametrize("more", [[], ["no pod was hit; none at all"]])
@pytest.mark.parametrize("run", [passed("own-cart"), passed("pod-dns"), missed_limit(Ending())])
def test_an_older_report_gets_the_same_values(run: Run, more: list[str], tmp_path: Path) -> None:
    run = notes.add_notes(notes.note_failed_requests(run), more)
    file = save(run, tmp_path)
    assert load(tmp_path) == run

    content = json.loads(file.read_text())
    for key in ("format", "bare_reason", "failed_requests", "lanes_in_reason"):
        content.pop(key, None)
    file.write_text(json.dumps(content))
    assert load(tmp_path) == run


def test_the_sentences_of_a_new_report_are_not_read(tmp_path: Path) -> None:
    run = missed_limit(QUOTING_ERROR)
    save(run, tmp_path)
    assert load(tmp_path).lanes_in_reason == ()
