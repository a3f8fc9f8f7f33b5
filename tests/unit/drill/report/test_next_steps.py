"""The next step of a run whose requirements name none."""

from dataclasses import replace
from typing import Any

import pytest

from kubedrill.drill.report.summary import advice as advising
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.observed import ClusterHistory, StateSpan
from kubedrill.drill.results.run import (
    EndpointRecord,
    Failover,
    ProbeFigures,
    Requirement,
    Run,
    Sample,
)

RUN = Run("hello", "", "inconclusive", "two zones", "", 5.0, {}, "", "")


@pytest.mark.parametrize(
    ("fields", "advice"),
    [
        ({"cluster": {"name": "lab"}}, "the logs of nodes and pods"),
        ({"cluster": {"context": "staging"}}, "read in the report's timeline"),
        ({"lacks_precondition": True}, "meets this precondition"),
    ],
)
def test_the_step_fits_the_run(fields: dict[str, Any], advice: str) -> None:
    (step,) = compose.summarize(replace(RUN, **fields), RunContext()).next_steps
    assert advice in step.advice


@pytest.mark.parametrize("failovers", [(), (Failover("power", "when it dies", (None,)),)])
def test_endpoint_failover_is_advised_only_by_other_drills(failovers: tuple[Failover, ...]) -> None:
    figures = tuple(ProbeFigures(probe, 9, 0, 0, 0, 0, ()) for probe in ("cp-1", "cp-2"))
    run = Run("a", "", "failed", "", "", 9, {}, "", "")
    run = replace(run, figures=figures, endpoint=EndpointRecord("mine", failovers=failovers))
    missed = Requirement("no outage", "", False, {"lane": "api-read"})
    history = ClusterHistory(nodes={"control-plane-1": (StateSpan(0, 9, "down"),)})
    found = advising.explain(run, missed, {"api-read": [Sample(1, 2, "failed")]}, history)
    assert "slow to switch" in found.cause
    assert (found.step is None) == bool(failovers)
