"""A user's limit is not met if only the cluster's short timers have kept it."""

from dataclasses import replace
from typing import Any

import pytest
from rehearsed import (
    CART,
    HIT,
    Conditions,
    event,
    judge,
    requests,
)
from scripted_cluster import ScriptedCluster, application

from kubedrill.drill.judge.services.events import Eviction
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results.run import Run

# The node dies after 10 s, is NotReady after 18 s, and returns after 30 s.
SOME_PODS = replace(HIT, eviction=Eviction(20, 30, {CART: 340}, not_ready=18))
ALL_PODS = replace(SOME_PODS, wiped=(CART,))
SHORT = Conditions(saved_grace=42)
UNTIL_REPLACED = range(100, 230)
UNTIL_NOT_READY = range(100, 180, 3)


def crash(part: Any, failed: range, limit: str, **more: Any) -> Run:
    more.setdefault("conditions", SHORT)
    return judge(requests(failed), event("node-failure", part), within=[f"all {limit}"], **more)


@pytest.mark.parametrize(
    ("part", "failed", "limit", "expected"),
    [
        (ALL_PODS, UNTIL_REPLACED, "60s", "failed"),
        (ALL_PODS, UNTIL_REPLACED, "7m", "passed"),
        (ALL_PODS, UNTIL_REPLACED, "recovery 5m", "failed"),
        (ALL_PODS, UNTIL_REPLACED, "50%", "inconclusive"),
        pytest.param(ALL_PODS, range(100, 320), "1h", "inconclusive", id="until the node is back"),
        pytest.param(SOME_PODS, UNTIL_REPLACED, "60s", "inconclusive", id="it needs another"),
        pytest.param(SOME_PODS, range(100, 180), "20s", "inconclusive", id="down until NotReady"),
        pytest.param(SOME_PODS, range(100, 130), "20s", "passed", id="its own failover"),
        (SOME_PODS, UNTIL_NOT_READY, "3s", "passed"),
        (SOME_PODS, UNTIL_NOT_READY, "recovery 20s", "failed"),
        (SOME_PODS, UNTIL_NOT_READY, "recovery 60s", "passed"),
        (SOME_PODS, UNTIL_NOT_READY, "10%", "inconclusive"),
        (SOME_PODS, UNTIL_NOT_READY, "40%", "passed"),
        (SOME_PODS, range(150, 180, 10), "p99 1s", "inconclusive"),
    ],
)
def test_each_kind_of_limit(part: Any, failed: range, limit: str, expected: str) -> None:
    assert crash(part, failed, limit).verdict == expected
    by_its_own_timers = crash(part, failed, limit, conditions=Conditions())
    assert by_its_own_timers.verdict == "passed"


def test_the_verdict_gives_the_estimate(cluster: ScriptedCluster) -> None:
    settings = {"event": ("node-failure",), "within": ("shop/web 60s",)}
    assert sentences.headline(cluster.rehearse(*application("web", 1), **settings).run) == (
        "FAILED: with production's timers, shop/web would be down for about 6 minutes "
        "during node-failure (allowed: 60 s)"
    )
    run = cluster.rehearse(*application("web", 1), **settings, accept=("timers",)).run
    assert (run.verdict, sentences.headline(run)[-18:]) == ("passed", "(accepted: timers)")


def test_a_baseline_knows_it() -> None:
    baseline = crash(ALL_PODS, UNTIL_REPLACED, "60s").table.cells
    run = crash(ALL_PODS, UNTIL_REPLACED, "60s", baseline=baseline)
    assert (run.verdict, run.table.cells[0].state) == ("passed", "known")
