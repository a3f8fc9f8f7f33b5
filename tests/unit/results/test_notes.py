"""Failed requests stand beside the verdict, on the page and in the summary."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kubedrill import report
from kubedrill.cli.drill_summary import Line, summary
from kubedrill.report import figures
from kubedrill.results import notes
from kubedrill.results.run import Lane, LaneFigures, Requirement, Run

TOLD = "17 of 60, longest outage 2.50 s"


def passed(lane: str, drill: str = "node-failure", *, limited: bool = False) -> Run:
    """A run in which 17 requests of a lane had no response."""
    limit = Requirement("no outage longer than 5 s", "2.50 s", True, {"kind": "gap", "lane": lane})
    return replace(
        Run(drill, "A title.", "passed", "1 requirement met", "2026-01-01T00:00:00", 9, {}, "v1.34.3", "a machine"),
        lanes=(Lane(lane, "The title", 0.1, "service", "new"),),
        figures=(LaneFigures(lane, 60, 0, 17, 2.5, 2.5, ((1, 3.5),)),),
        requirements=(limit,) if limited else (),
    )


@pytest.mark.parametrize(
    ("run", "note"),
    [
        (passed("own-shop-cart"), f"; failed requests in the whole run: The title ({TOLD})"),
        (passed("service", limited=True), f"; failed requests in the whole run: service ({TOLD})"),
        (passed("pod-dns", "measure"), f"; failed requests in the whole run: pod-dns ({TOLD})"),
        (passed("pod-dns"), ""),
    ],
)
def test_which_lanes_are_named(run: Run, note: str) -> None:
    noted = notes.noted(run)
    assert (noted.reason, notes.bare(noted)) == (f"1 requirement met{note}", run.reason)


def test_the_page_and_the_summary_have_them() -> None:
    run = notes.noted(passed("own-shop-cart"))
    assert dict(zip(figures.COLUMNS, figures.table(run)[0].cells, strict=True))["failed"] == "17"
    assert f"<p>{run.notes[0]}</p>" in report.render(run, {})
    assert summary([Line("drill", "passed", 9, "x " * 200, None, run.notes)])[1] == f"    {run.notes[0]}"
