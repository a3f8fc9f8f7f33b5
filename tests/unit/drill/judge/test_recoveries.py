"""How long requests keep failing after a fault: the figure, its limit, and where it is shown."""

import json
import shutil
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

import pytest
from drill_limits import require
from rehearsed import requests, waiting

from kubedrill.drill.judge import outages, recoveries
from kubedrill.drill.judge import verdict as run_verdict
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.recoveries import Period
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import figures as key_figures
from kubedrill.drill.report import junit
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results import history, run_files
from kubedrill.drill.results.run import (
    FaultSpan,
    Phase,
    ProbeInfo,
    Recovery,
    Requirement,
    Run,
    Sample,
    Step,
)
from kubedrill.drill.run import rejudge
from kubedrill.drill.run.output import result_screen
from kubedrill.system.paths import repository
from kubedrill.system.terminal.console import Console

WEB = ProbeInfo(
    "own-shop-web",
    "shop/web:80/ from pods",
    0.1,
    "service",
    "new",
    target="shop/web:80/",
    service="shop/web",
)
API = ProbeInfo("api-read", "API read", 0.1, "read", "new")
# The fault begins after 10 s, and its undo after 55 s.
FAULT = Period(10, 55, 10)
EVERY_THIRD = range(100, 500, 3)
NEVER = range(100, 550, 3)


def measure(failed: Collection[int], failure: str = "timeout", lane: ProbeInfo = WEB) -> Recovery:
    return recoveries.measure(lane, requests(failed, failure=failure), FAULT)


def limit(
    samples: list[Sample], seconds: float, lane: ProbeInfo = WEB, **more: object
) -> Requirement:
    return require(
        lane, RequestLimit(RECOVERY_TIME, seconds, (10, 55), 10), samples, "after the fault", **more
    )


def run_of(
    samples: list[Sample], *required: Requirement, lane: ProbeInfo = WEB, summary: str = ""
) -> Run:
    judged = run_verdict.judge(run_verdict.Ending(), required, [])
    run = Run(
        "drain",
        "",
        judged.verdict,
        judged.reason,
        "2026-01-01T00:00:00+00:00",
        60,
        {},
        "v1.34.3",
        "",
    )
    run = replace(
        run,
        lanes=(lane,),
        figures=(outages.compute_figures(lane, samples, [(10, 56)], 60),),
        faults=(FaultSpan("kill node", "worker-1", "", 10, 56),),
        phases=(Phase("fault", 10, 55), Phase("heal", 55, 56)),
        requirements=required,
        by_requirements=bool(judged.deciding),
        recorded=replace(run.recorded, summary=summary),
    )
    return recoveries.add_to_run(run, {lane.name: samples})


def test_every_third_request_fails_for_40_s() -> None:
    found = measure(EVERY_THIRD, "refused")
    assert (found.failed, found.samples, found.stray) == (134, 450, 0)
    assert (found.at_least, found.seconds, found.at_most) == pytest.approx((39.9, 40.01, 40.01))


def test_no_failure_needs_no_recovery() -> None:
    found = measure([])
    assert (found.at_least, found.seconds, found.at_most) == (0, 0, 0)


def test_what_fails_until_the_undo_has_not_recovered() -> None:
    found = measure(NEVER, "refused")
    assert (found.seconds, found.at_most, found.lasted) == (None, None, 45)


def test_an_outage_that_ends_just_before_the_undo_has_a_figure_but_no_upper_bound() -> None:
    found = measure(range(100, 545))
    assert (found.seconds, found.at_most) == (pytest.approx(44.51), None)


@pytest.mark.parametrize(
    ("later", "failure", "seconds"),
    [
        pytest.param([500], "timeout", 1, id="one timeout"),
        pytest.param([500, 501], "timeout", 40.2, id="two in a row"),
        pytest.param([300, 500], "timeout", 40.1, id="they recur"),
        pytest.param([299, 500], "timeout", 20, id="the one before is in the first half"),
        pytest.param([130], "timeout", 1, id="after 20 good requests"),
        pytest.param([129], "timeout", 3, id="after 19"),
        pytest.param(range(500, 530), "timeout", 43, id="another outage"),
        pytest.param([500], "refused", 40.1, id="a refusal is never stray"),
    ],
)
def test_only_a_lone_timeout_is_no_part_of_a_recovery(
    later: Collection[int], failure: str, seconds: float
) -> None:
    assert measure([*range(100, 110), *later], failure).seconds == pytest.approx(seconds, abs=0.02)


@pytest.mark.parametrize(("lane", "seconds"), [(API, 1), (WEB, 40.1)])
def test_a_load_balancer_closes_connections_when_its_own_check_times_out(
    lane: ProbeInfo, seconds: float
) -> None:
    assert measure([*range(100, 110), 500], "cut-off", lane).seconds == pytest.approx(
        seconds, abs=0.02
    )


@pytest.mark.parametrize(
    ("samples", "seconds", "expected"),
    [
        pytest.param(requests(EVERY_THIRD), 41, ("met", ""), id="in time"),
        pytest.param(requests(EVERY_THIRD), 39, ("not met", ""), id="late"),
        pytest.param(requests(EVERY_THIRD), 39.95, ("undecided", "close"), id="between the bounds"),
        pytest.param(requests(NEVER), 10, ("not met", ""), id="never"),
        pytest.param(
            requests(NEVER), 60, ("undecided", "unfinished"), id="undone before the limit"
        ),
        pytest.param(
            requests([100], unsent=range(300, 400)), 10, ("undecided", "late"), id="unseen"
        ),
        pytest.param(requests(range(550, 590)), 1, ("met", ""), id="the undo counts apart"),
        pytest.param(requests([100, 500], failure="timeout"), 3, ("met", ""), id="a stray timeout"),
    ],
)
def test_a_limit(samples: list[Sample], seconds: float, expected: tuple[str, str]) -> None:
    found = limit(samples, seconds)
    assert (found.state, found.found["doubt"]) == expected


def test_a_short_total_outage_long_after_the_fault_counts() -> None:
    samples = requests(range(250, 269), failure="timeout")
    headline = sentences.headline(run_of(samples, limit(samples, 10, API), lane=API))
    assert headline.startswith(
        'FAILED: API reads kept failing for 16.9 s in the period "after the fault" (allowed: 10 s)'
    )


def test_a_timeout_at_the_very_end_may_begin_an_outage() -> None:
    assert limit(requests([549], failure="timeout"), 10).state == "not met"


def test_a_lone_timeout_is_reported_and_shown() -> None:
    samples = requests([250], failure="timeout")
    run = run_of(samples, limit(samples, 10))
    assert (
        'needed no recovery in the period "after the fault", apart from one lone timeout; 1 of 450'
        in sentences.headline(run)
    )
    assert (
        key_figures.table(run)[0].cells[key_figures.COLUMNS.index("recovery")]
        == "0 s + 1 lone timeout"
    )


def test_a_blind_time_is_shown_beside_the_figure() -> None:
    run = run_of(requests([100], unsent=range(300, 303)))
    assert key_figures.table(run)[0].cells[key_figures.COLUMNS.index("recovery")] == "0.1 s or more"


def test_many_timeouts_on_a_busy_host_are_no_failure_and_no_pass() -> None:
    samples = requests([100, *range(200, 500, 30)], failure="timeout")
    assert limit(samples, 5).state == "not met"
    assert limit(samples, 5, load=waiting(0.7).load).undecided == "busy"


def test_without_a_fault_each_series_of_failures_counts_from_its_first() -> None:
    samples = requests([*range(50, 130, 3), *range(400, 440, 3)])
    found = require(WEB, RequestLimit(RECOVERY_TIME, 9), samples)
    assert (found.state, found.found["measured"]) == ("met", pytest.approx(7.91))
    assert (found.found["failed"], found.found["sent"]) == (27, 80)
    assert require(WEB, RequestLimit(RECOVERY_TIME, 7), samples).state == "not met"


def test_faults_that_are_undone_together_have_one_period_and_their_undo_another() -> None:
    spans = [
        FaultSpan("kill", "a", "", 10, 22),
        FaultSpan("kill", "b", "", 30, 43),
        FaultSpan("kill", "c", "", 31, 43),
    ]
    steps = [Step(time, "fault", "kill", "fault") for time in (11, 31, 32)]
    phases = [Phase("heal", 20, 22), Phase("heal", 40, 43)]
    assert recoveries.clip_periods(recoveries.list_periods(spans, steps, phases), 60) == [
        Period(10, 20, 11, "fault", 1),
        Period(20, 30, 20, "undo", 1),
        Period(30, 40, 31, "fault", 2),
        Period(40, 60, 40, "undo", 2),
    ]


@pytest.mark.parametrize(
    ("in_place", "figures"), [(34, (1.89, 2.01, 2.11)), (30, (4.9, 5.01, 5.01))]
)
def test_a_slow_injection_is_no_part_of_a_recovery(
    in_place: float, figures: tuple[float, ...]
) -> None:
    """The kubelet may take 20 s to notice that a manifest is gone."""
    found = recoveries.measure(WEB, requests(range(330, 350)), Period(10, 55, in_place))
    assert (found.at_least, found.seconds, found.at_most) == pytest.approx(figures)


@pytest.mark.parametrize(
    ("failed", "headline"),
    [
        (
            EVERY_THIRD,
            'kept failing for 40.0 s in the period "after the fault" (allowed: 5 s); '
            "134 of 450 requests failed then",
        ),
        (
            NEVER,
            'kept failing for 44.7 s in the period "after the fault", '
            "until the fault was undone (allowed: 5 s); "
            "150 of 450 requests",
        ),
    ],
)
def test_the_last_line_of_a_missed_limit(failed: range, headline: str) -> None:
    samples = requests(failed)
    assert sentences.headline(run_of(samples, limit(samples, 5))).startswith(
        f"FAILED: shop/web {headline}"
    )


def test_a_pass_gives_the_drills_answer_and_does_not_hide_lasting_failures() -> None:
    samples = requests(EVERY_THIRD)
    run = run_of(
        samples, require(WEB, RequestLimit(DOWNTIME, 5), samples), summary="the API went on"
    )
    assert sentences.headline(run) == (
        "PASSED: shop/web was down for 0.1 s (allowed: "
        "5 s), but requests kept failing until 40.0 s "
        "after the fault; 134 of 600 requests failed; the API went on"
    )


@pytest.mark.parametrize(
    ("failed", "outage", "recovery"),
    [
        (range(560, 570), "1.0 s", "undo: 2.0 s"),
        (EVERY_THIRD, "0.1 s", "40.0 s"),
        (NEVER, "0.1 s", "after undo"),
        ([*NEVER, 599], "0.1 s", "after undo"),
        (range(100, 600), "over 50.0 s", "never"),
    ],
)
def test_the_table_and_the_page(
    failed: range, outage: str, recovery: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run = run_of(requests(failed))
    result_screen.show(run, tmp_path, Console())
    printed = " ".join(capsys.readouterr().out.split())
    assert f"shop/web: longest outage {outage}" in printed
    is_lasting = outage == "0.1 s"
    assert (f"shop/web: time to recover {recovery}" in printed) == is_lasting
    assert key_figures.table(run)[0].cells[key_figures.COLUMNS.index("recovery")] == recovery


def test_an_outage_without_an_end_does_not_read_as_finished() -> None:
    run = run_of(requests(range(100, 600)), Requirement("it runs", "yes", True))
    assert "shop/web was still down at the end, after 50.0 s" in sentences.headline(run)
    assert set(history.build_run_record(run).figures) == {"took"}


def test_junit_the_history_the_first_figure_and_the_report_have_it(tmp_path: Path) -> None:
    samples = requests(EVERY_THIRD)
    run = run_of(samples, limit(samples, 5))
    assert b'name="own-shop-web.recovery.fault.1" value="40.010"' in junit.xml(run)
    assert (
        history.build_run_record(run).figures["recovery from fault 1: shop/web:80/ from pods"]
        == 40.01
    )
    (row,) = compose.summarize(run, RunContext()).rows
    assert (row.mark, row.name, row.measured, row.allowed) == (
        "FAIL",
        "shop/web: time to recover",
        "40.0 s",
        "5 s",
    )
    run_files.save(run, tmp_path)
    run_files.write_samples(samples, tmp_path, WEB.name)
    assert run_files.load(tmp_path) == run
    assert rejudge.rejudge(tmp_path)[1].requirements == run.requirements


def test_an_old_run_gets_it_from_its_samples_and_keeps_its_verdict(tmp_path: Path) -> None:
    directory = shutil.copytree(
        repository() / "tests" / "data" / "old_runs" / "late", tmp_path / "run"
    )
    saved, _ = rejudge.rejudge(directory)
    assert "After F1 at" in (directory / "index.html").read_text()
    assert sentences.headline(saved).startswith("INCONCLUSIVE")
    assert json.loads((directory / "report.json").read_text())["figures"][0]["recoveries"]
