"""Each verdict is one sentence about what was so: who, for how long, and what was allowed."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest
from drill_limits import require, require_downtime
from made_doubts import break_off
from rehearsed import HIT, event, judge, requests

from kubedrill.drill.judge import outages, requirements
from kubedrill.drill.judge import verdict as run_verdict
from kubedrill.drill.judge.limits import FAILURES, LATENCY, RequestLimit
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.judge.words import notes, sentences
from kubedrill.drill.results.run import ProbeInfo, Requirement, Run, Sample

WEB = ProbeInfo(
    "own-default-web-8080",
    "default/web:8080/ from pods",
    0.1,
    "service",
    "new",
    target="default/web:8080/",
    service="default/web",
)
WRITES = ProbeInfo("api-write", "API write", 0.1, "write", "new")
DOWN = requests(range(200, 245))
BUSY = "the host's CPU was 94% busy: too busy for a verdict on this"


def gap(lane: ProbeInfo, samples: Sequence[Sample], limit: float, *part: Any) -> Requirement:
    return require_downtime(lane, samples, limit, *part, until=60)


def run_of(
    samples: dict[ProbeInfo, list[Sample]], *required: Requirement, ending: Ending | None = None
) -> Run:
    """Return a run as the runner judges and stores it."""
    ending = ending or Ending()
    judged = run_verdict.judge(ending, required, [])
    figures = tuple(
        outages.compute_figures(lane, of_lane, [(10, 50)], 60) for lane, of_lane in samples.items()
    )
    run = Run("drain", "", judged.verdict, judged.reason, "", 60, {}, "", "", ended=ending.error)
    run = replace(run, by_requirements=bool(judged.deciding))
    return notes.note_failed_requests(
        replace(run, lanes=tuple(samples), figures=figures, requirements=required)
    )


@pytest.mark.parametrize(
    ("samples", "required", "headline"),
    [
        (
            DOWN,
            gap(WEB, DOWN, 0),
            "FAILED: default/web was down for 4.5 s (allowed: 0 s); 45 of 600 requests failed",
        ),
        (
            DOWN,
            gap(WEB, DOWN, 5),
            "PASSED: default/web was down for 4.5 s (allowed: 5 s); 45 of 600 requests failed",
        ),
        (
            requests(),
            gap(WEB, requests(), 0),
            "PASSED: default/web was never down; 0 of 600 requests failed",
        ),
        (
            requests([200]),
            gap(WEB, requests([200]), 0, (10, 50), "while a node is down"),
            'FAILED: default/web was down for 0.1 s in the period "while a node is down" '
            "(allowed: 0 s); "
            "1 request failed then",
        ),
        (
            DOWN,
            requirements.mark_undecided(gap(WEB, DOWN, 3), BUSY, "busy"),
            f"INCONCLUSIVE: default/web was down for 4.5 s (allowed: 3 s), but {BUSY}",
        ),
        (
            DOWN,
            gap(WEB, DOWN, 4.55),
            "INCONCLUSIVE: default/web was down for 4.5 s (allowed: "
            "4.55 s), but the outage may have lasted from 4.40 "
            "to 4.61 s",
        ),
        (
            DOWN,
            gap(WEB, DOWN, 1, (70, 80), "scaling"),
            'INCONCLUSIVE: no request was sent to default/web in the period "scaling"',
        ),
        (
            DOWN,
            require(WEB, RequestLimit(FAILURES, 1), DOWN),
            "FAILED: default/web lost 45 of 600 requests, which is 7.5 % (allowed: 1 %)",
        ),
        (
            requests(slow=range(50)),
            require(WEB, RequestLimit(LATENCY, 0.2), requests(slow=range(50))),
            "FAILED: the p99 latency of default/web was 500 ms (allowed: 200 ms)",
        ),
        (
            DOWN,
            requirements.within("the API is back", 45, 30),
            'FAILED: it took 45.0 s until "the API is back" (allowed: 30 s)',
        ),
        (
            DOWN,
            requirements.within("power cut: the API is back", 45, 30),
            'FAILED: it took 45.0 s until "power cut: the API is back" (allowed: 30 s)',
        ),
        (
            DOWN,
            Requirement("the disk is full", "9 KiB\nleft", False),
            "FAILED: expected: the disk is full; saw: 9 KiB left",
        ),
        (
            DOWN,
            Requirement("a pod is ready", "yes", True),
            "PASSED: default/web was down for 4.5 s (no limit was set); 45 of 600 requests failed",
        ),
    ],
)
def test_each_kind_of_requirement(
    samples: list[Sample], required: Requirement, headline: str
) -> None:
    run = run_of({WEB: samples}, required)
    assert (sentences.headline(run), sentences.list_details(run)) == (headline, [])


def test_the_users_service_comes_first_and_no_missed_limit_is_lost() -> None:
    run = run_of({WRITES: DOWN, WEB: DOWN}, gap(WRITES, DOWN, 1), gap(WEB, DOWN, 2))
    assert sentences.describe_verdict(run).startswith("default/web was down")
    assert sentences.list_details(run) == [
        "also: API writes were down for 4.5 s (allowed: 1 s); 45 of 600 requests failed"
    ]


def test_a_pass_names_the_outage_that_had_a_limit_and_not_one_on_purpose() -> None:
    samples = requests([*range(100, 110), *range(300, 470)])
    stored = Requirement(
        "every write is stored", "9 acknowledged, 0 lost", True, {"kind": "writes"}
    )
    run = run_of({WRITES: samples}, gap(WRITES, samples, 6, (5, 20), "while one is down"), stored)
    down = 'API writes were down for 1.0 s in the period "while one is down" (allowed: 6 s)'
    assert sentences.headline(run) == f"PASSED: {down}, and no acknowledged write was lost"


def test_two_paths_of_one_service_keep_their_paths() -> None:
    cart = replace(WEB, name=f"{WEB.name}-cart", target="default/web:8080/cart")
    assert (
        sentences.name_target(run_of({WEB: DOWN, cart: DOWN}), cart.name) == "default/web:8080/cart"
    )


def test_the_timeout_of_an_older_run_is_shown_as_it_was_stored() -> None:
    reason = "the API responds: not within 60 s (waited 60.0 s); last seen: no response"
    run = run_of({}, ending=Ending(f"{reason}\n    connection reset"))
    assert sentences.headline(run) == f"FAILED: {reason}"
    assert sentences.list_details(run) == ["    connection reset"]


def test_a_precondition_does_not_read_as_a_fact() -> None:
    reason = "CoreDNS has several pods: 1"
    run = run_of({}, ending=break_off(reason))
    run = replace(run, lacks_precondition=True)
    assert sentences.headline(run) == f"INCONCLUSIVE: this precondition does not hold: {reason}"


def test_a_rollback_that_inherits_an_outage_says_so() -> None:
    run = judge(requests(range(50, 160)), event("rollback", HIT))
    down = "shop/cart was down for 6.0 s during rollback"
    assert sentences.headline(run) == f"FAILED: {down} (allowed: 0 s); 60 refused"
    assert run.table.cells[0].causes[0].endswith("fix the release first")


@pytest.mark.parametrize(
    ("wanted", "ending"),
    [
        ("1.34.3", ""),
        ("1.34", ""),
        ("1.34.30", "1.34.30 cannot run here)"),
        ("1.30.4", "1.30.4 cannot run here)"),
    ],
)
def test_the_verdict_names_a_substitute_for_the_users_version(wanted: str, ending: str) -> None:
    plain = replace(run_of({}), kubernetes="v1.34.3")
    run = replace(plain, cluster={"imported": {"kubernetes": wanted}})
    added = sentences.describe_verdict(run).removeprefix(sentences.describe_verdict(plain))
    assert added == (ending and f" (on Kubernetes 1.34.3, since your {ending}")
