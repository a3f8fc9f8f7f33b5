"""The verdict of a rehearsal names the cell that matters most, in the unit of its limit."""

from dataclasses import replace
from typing import Any

import pytest

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, LATENCY, RECOVERY, RECOVERY_TIME
from kubedrill.drill.judge.words import cell_sentences, phrases
from kubedrill.drill.judge.words.cell_sentences import CHECK, CONTAINERS, CONTROLLER, VERIFY_ROW
from kubedrill.drill.results.run import Cell, Run, TableRecord, Verdict

CLEAN = Cell("shop/web", "drain", "ok", requests=100)
DOWN = replace(CLEAN, failed=20, downtime=2.0, limits={DOWNTIME: 5})
MISSED = replace(DOWN, state="failed", limits={DOWNTIME: 1}, missed=(DOWNTIME,))
VERIFY = Cell(VERIFY_ROW, "drain", "failed", kind=CHECK, notes=("the command failed\nits output",))
WAS_DOWN = "shop/web was down for 2.0 s during drain"
LOST = "shop/web lost 20 of 100 requests during drain"


def say(verdict: Verdict, *cells: Cell) -> str:
    run = Run("rehearse", "", verdict, "", "", 60, {}, "", "", table=TableRecord(cells=cells))
    return cell_sentences.describe_verdict(run)


@pytest.mark.parametrize(
    ("changes", "sentence"),
    [
        ({"downtime": 1.0}, "shop/web was down for 1.0 s during drain (allowed: 5 s)"),
        ({"downtime": 0.9}, f"{LOST} (allowed: an outage of 5 s)"),
        ({"crash_share": 0.5}, f"{LOST} (allowed: an outage of 5 s)"),
        ({"limits": {}}, f"{WAS_DOWN} (no limit was set)"),
        ({"state": "no limit"}, f"{WAS_DOWN} (no limit was set)"),
        (
            {"limits": {RECOVERY_TIME: 30}, "recovery": 20},
            "shop/web recovered in 20.0 s during drain (allowed: 30 s)",
        ),
    ],
)
def test_a_pass_tells_the_harm_and_its_limit(changes: dict[str, Any], sentence: str) -> None:
    assert say("passed", replace(DOWN, **changes)) == f"at worst, {sentence}"


@pytest.mark.parametrize(
    ("changes", "sentence"),
    [
        ({"limits": {}}, WAS_DOWN),
        ({"downtime": 0.5, "limits": {DOWNTIME: 0}}, f"{LOST} (allowed: none)"),
        (
            {"missed": (FAILURES,), "limits": {FAILURES: 1}},
            f"{LOST}, which is 20.0 % (allowed: 1 %)",
        ),
        (
            {"missed": (LATENCY,), "limits": {LATENCY: 0.5}, "p99": 2.0},
            "the p99 latency of shop/web was 2,000 ms during drain (allowed: 500 ms)",
        ),
        (
            {"missed": (LATENCY,), "limits": {LATENCY: 0.5}},
            "20 of the requests to shop/web got no good response during drain (allowed: 500 ms)",
        ),
        ({"missed": (CONTAINERS,)}, "a container of shop/web crashed during drain"),
        (
            {"missed": (CONTAINERS,), "failures": {failures.KILLED: 1}},
            "a container of shop/web was killed at the end of its grace period during drain",
        ),
        ({"missed": (CONTROLLER,), "notes": ("nobody led", "a fix")}, "during drain, nobody led"),
    ],
)
def test_a_failure_tells_the_harm_of_the_missed_limit(
    changes: dict[str, Any], sentence: str
) -> None:
    assert say("failed", replace(MISSED, **changes)) == sentence


def test_the_worst_of_a_pass_is_the_longest_outage_that_had_a_limit() -> None:
    shorter = replace(DOWN, service="shop/db", downtime=1.5, failed=90)
    unlimited = replace(DOWN, service="shop/mail", downtime=9, limits={})
    suffering = replace(DOWN, service="shop/cart", downtime=9, state="suffers")
    sentence = say("passed", shorter, unlimited, suffering, DOWN)
    assert sentence == f"at worst, {WAS_DOWN} (allowed: 5 s)"


def test_a_pass_says_what_only_the_baseline_excuses() -> None:
    known = replace(MISSED, state="known")
    sentence = say("passed", replace(DOWN, downtime=1), known)
    assert sentence == f"{WAS_DOWN}, which is not much worse than in the baseline"
    crashed = replace(CLEAN, state="known", missed=(CONTAINERS,))
    sentence = say("passed", CLEAN, crashed)
    assert sentence == "a container of shop/web crashed during drain, as in the baseline"


def test_a_clean_pass_lists_only_the_events_with_requests() -> None:
    unmeasured = Cell("shop/web", "release", "not hit")
    sentence = say("passed", CLEAN, unmeasured, replace(CLEAN, event="crash"))
    assert sentence == "no request failed during drain, crash"


@pytest.mark.parametrize(
    ("has_recovered", "how"), [(True, "kept failing until"), (False, "were still failing")]
)
def test_a_pass_adds_the_failures_that_lasted_longest(has_recovered: bool, how: str) -> None:
    lasting = replace(DOWN, service="shop/db", downtime=1, recovery=20)
    longer = replace(lasting, service="shop/mail", recovery=40, has_recovered=has_recovered)
    assert say("passed", DOWN, lasting, longer) == (
        f"at worst, {WAS_DOWN} (allowed: 5 s); "
        f"requests to shop/mail during drain {how} 40.0 s after the fault"
    )


def test_a_broken_release_is_named_before_the_failures_that_follow_it() -> None:
    sentence = say("failed", replace(MISSED, downtime=9), replace(MISSED, event="release"))
    assert sentence == (
        "shop/web was down for 2.0 s during release (allowed: 1 s); 2 cells of the table failed"
    )


@pytest.mark.parametrize(
    ("others", "clients"),
    [
        ([], ""),
        ([replace(DOWN, event="crash"), replace(DOWN, kind="pods")], ""),
        ([CLEAN], "; no request failed meanwhile"),
        ([CLEAN, DOWN], "; 20 of 200 requests failed meanwhile"),
    ],
)
def test_a_failed_check_tells_what_clients_saw_in_its_event(
    others: list[Cell], clients: str
) -> None:
    assert say("failed", VERIFY, *others) == f"after drain, the command failed{clients}"


def test_a_check_tells_harm_apart_from_an_event_that_did_not_complete() -> None:
    check = replace(VERIFY, service="the Job", notes=())
    assert say("failed", check) == "the drain did not complete: the Job"
    assert say("failed", replace(check, problem="harmed")) == "after the drain, the Job"


@pytest.mark.parametrize(
    ("cell", "sentence"),
    [
        (DOWN, f"{WAS_DOWN} (allowed: 5 s), but it is unclear"),
        (replace(DOWN, limits={}), f"{WAS_DOWN}, but it is unclear"),
        (VERIFY, "after drain, the command failed, but it is unclear"),
        (CLEAN, "shop/web has no verdict for drain: it is unclear"),
    ],
)
def test_a_doubt_follows_the_harm_that_was_seen(cell: Cell, sentence: str) -> None:
    assert say("inconclusive", replace(cell, state="undecided", doubt="it is unclear")) == sentence


def test_each_unplayed_event_is_named_once() -> None:
    cells = [Cell("shop/web", event, "not played") for event in ("drain", "crash", "drain")]
    assert say("inconclusive", *cells) == "not all events were played: drain, crash"


@pytest.mark.parametrize(
    ("kind", "limit", "words"),
    [
        (FAILURES, 0, "0 s"),
        (FAILURES, 2, "2 %"),
        (LATENCY, 0.25, "p99 of 250 ms"),
        (RECOVERY, 5, "until 5 s after the node is NotReady"),
    ],
)
def test_a_limit_has_its_unit(kind: str, limit: float, words: str) -> None:
    assert phrases.describe_allowed(kind, limit) == words
