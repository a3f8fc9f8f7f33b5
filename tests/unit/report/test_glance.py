"""The figures below a verdict explain it, and never seem to contradict it."""

from __future__ import annotations

from dataclasses import astuple, replace

import pytest
import report_demo
from drill_limits import require
from report_demo import WEB

from kubedrill.judge import controllers
from kubedrill.judge.limits import FAILURES, LATENCY, RequestLimit
from kubedrill.judge.writes import WritesCheck
from kubedrill.report.glance import first_figures, intended_outages
from kubedrill.results.run import Cell, FaultSpan, Run
from kubedrill.scenario import requirement_rules as rules

API = report_demo.LANES[0]
KILLED = FaultSpan("kill node", "lab-worker-1", "", 29.9, 40)


def shown(run: Run) -> list[str]:
    return [" | ".join(filter(None, astuple(figure))) for figure in first_figures(run)]


def test_the_judged_outages_stand_apart_from_the_one_on_purpose() -> None:
    assert shown(report_demo.quorum_lost()[0]) == [
        "1.5 s | outage | API writes | allowed: 3 s while one was down | passed",
        "1.2 s | outage | API reads | allowed: 3 s while one was down | passed",
        "17.0 s | outage on purpose | API reads | began with F2; no limit",
        "0 | writes lost | of 118 that the API acknowledged | allowed: none | passed",
    ]


def test_a_missed_limit_comes_first() -> None:
    assert shown(report_demo.drained()[0]) == [
        "4.5 s | outage | default/web | allowed: 0 s | failed",
        "45 of 600 | requests failed | default/web | in the whole run",
        "1 of 1 | requirements not met | failed",
        "60 s | run time | 1 fault, 2 probes",
    ]
    run = report_demo.quorum_lost()[0]
    missed = rules.gap("writes", run.figures[1], 3, None)
    first = first_figures(replace(run, verdict="failed", requirements=(*run.requirements, missed)))[0]
    assert (first.value, first.subject, first.tone) == ("15.5 s", "API writes", "failed")


@pytest.mark.parametrize(
    ("outage", "between", "expected"),
    [
        pytest.param((30, 47), (0, 20), 1, id="begun by a fault, outside the limit's part"),
        pytest.param((30, 47), (0, 35), 0, id="inside the limit's part"),
        pytest.param((30, 47), None, 0, id="the limit holds for the whole run"),
        pytest.param((25, 47), (0, 20), 0, id="begun before the fault"),
        pytest.param((45, 55), (0, 20), 0, id="begun after the fault"),
        pytest.param((30, 32), (0, 20), 0, id="shorter than the limit"),
    ],
)
def test_which_outages_are_on_purpose(
    outage: tuple[float, float], between: tuple[float, float] | None, expected: int
) -> None:
    run, _ = report_demo.measured({API: [outage]}, faults=(KILLED,))
    limit = rules.gap("reads", run.figures[0], 3, between)
    assert len(intended_outages(replace(run, requirements=(limit,)))) == expected


def test_no_outage_of_the_users_service_or_of_a_broken_run_is_on_purpose() -> None:
    run, _ = report_demo.measured({WEB: [(30, 47)]}, faults=(KILLED,))
    limit = rules.gap("web", run.figures[0], 3, (0, 20))
    assert intended_outages(replace(run, requirements=(limit,))) == []
    assert intended_outages(replace(report_demo.quorum_lost()[0], ended="the API stays down")) == []


def test_a_service_without_a_limit_is_shown_without_a_colour() -> None:
    run, _ = report_demo.measured({API: [(5, 50)], WEB: [(30, 47)]}, faults=(KILLED,))
    expected = "17.0 s | longest outage | default/web | began with F1; no limit"
    assert shown(run)[0] == expected


@pytest.mark.parametrize(
    ("kind", "limit", "expected"),
    [
        (FAILURES, 5, "10 of 600 | requests failed | default/web | allowed: 5 % failed | passed"),
        (LATENCY, 0.1, "2.0 ms | p99 latency | default/web | allowed: p99 of 100 ms | passed"),
    ],
)
def test_limits_on_single_requests(kind: str, limit: float, expected: str) -> None:
    run, samples = report_demo.measured({WEB: [(30, 31)]})
    judged = require(WEB, RequestLimit(kind, limit, ignores_refusals=True), samples[WEB.name])
    assert shown(replace(run, requirements=(judged,)))[0] == expected


def test_lost_writes_are_counted_unless_a_restore_loses_some_on_purpose() -> None:
    run, _ = report_demo.measured({API: []})
    check = WritesCheck(1200, (4, 5), (), 0, 0)
    lost = replace(run, verdict="failed", requirements=(rules.writes(check),))
    assert "2 | writes lost | of 1,200 that the API acknowledged | allowed: none | failed" in shown(lost)
    restored = replace(lost.requirements[0], rule={"kind": "writes", "restored": {}})
    assert "writes lost" not in str(shown(replace(lost, requirements=(restored,))))


def test_a_run_that_measured_nothing_has_no_figures() -> None:
    assert first_figures(report_demo.nothing()[0]) == []


def test_a_rehearsal_counts_only_the_cells_that_were_judged() -> None:
    run = report_demo.rehearsed()[0]
    cells = (*run.cells, Cell("default/web", "zone-failure", "not hit"))
    fixed = tuple(replace(cell, state="ok") for cell in run.cells)
    assert shown(replace(run, cells=cells, with_fixes=fixed)) == [
        "1 of 2 | checks failed | rollout, drain | failed",
        "4.5 s | longest outage | default/web during drain | allowed: no failed request | failed",
        "45 of 520 | requests failed | in all events",
        "2 of 2 | checks passed | with the fixes",
    ]


def test_a_deaf_controller_comes_before_cells_that_passed() -> None:
    deaf = controllers.as_requirement(controllers.ReactionTime("a", 1, None, 150))
    run = replace(report_demo.rehearsed()[0], requirements=(deaf,))
    first = first_figures(run)[0]
    assert (first.value, first.label, first.subject) == ("1 of 1", "checks failed", "of controllers")


def test_an_outage_that_the_baseline_excuses_does_not_read_as_a_missed_limit() -> None:
    run = report_demo.rehearsed()[0]
    known = replace(run, verdict="passed", cells=(replace(run.cells[1], state="known"),))
    assert shown(known)[:2] == [
        "1 of 1 | checks passed | drain",
        "4.5 s | longest outage | default/web during drain | not much worse than in the baseline",
    ]
