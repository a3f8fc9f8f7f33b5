"""With `--baseline`, a rehearsal fails only on what got worse."""

import json
from dataclasses import asdict, replace
from pathlib import Path

import pytest
from rehearsed import CART, DB, cell, event, judge, kind_of, requests

from kubedrill.apps.rehearsal.plan.given_limits import read_baseline
from kubedrill.drill.judge.services import limits
from kubedrill.drill.judge.services.events import EventFailure, PlayedEvent
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results.run import Cell
from kubedrill.system.errors import InvalidSpec

OUTAGE = requests(range(200, 240))
# 4 s of outage, 10 % of failed requests, and a p99 of 500 ms.
BAD = Cell(
    CART, "drain", "failed", 400, 40, 4.0, 3.9, 4.11, 0.5, ("downtime", "failures", "latency")
)


@pytest.mark.parametrize(("end", "state"), [(200, "ok"), (250, "known"), (350, "failed")])
def test_a_known_outage_passes_until_it_gets_much_longer(end: int, state: str) -> None:
    run = judge(requests(range(200, end)), event("drain"), baseline=[cell(OUTAGE, "drain")])
    assert run.table.cells[0].state == state
    assert run.verdict == ("failed" if state == "failed" else "passed")


def test_a_known_cell_keeps_its_findings_and_serves_as_the_next_baseline() -> None:
    known = cell(OUTAGE, "drain", baseline=[cell(OUTAGE, "drain")])
    assert (known.missed, "one-replica" in known.rules) == (("downtime",), True)
    assert cell(OUTAGE, "drain", baseline=[known]).state == "known"


@pytest.mark.parametrize(
    ("name", "kind", "wanted", "allowed"),
    [
        ("drain", "downtime", 0, 9.16),
        ("drain", "downtime", 3.9, 9.16),
        ("node-failure", "downtime", 1, 16.16),
        ("drain", "failures", 9.9, 25),
        ("node-failure", "failures", 1, 25),
        ("drain", "latency", 0.4, 0.8),
        # The baseline missed a stricter limit, but would keep today's.
        ("drain", "downtime", 4, 4),
        ("drain", "failures", 10, 10),
        ("drain", "latency", 0.5, 0.5),
    ],
)
def test_how_far_a_limit_is_widened(name: str, kind: str, wanted: float, allowed: float) -> None:
    assert limits.widen(BAD, kind_of(name), kind, wanted) == pytest.approx(allowed, abs=0.011)


@pytest.mark.parametrize(("kept_failed", "allowed"), [(4, 28), (30, 55)])
def test_the_worse_kind_of_connection_sets_a_known_share(kept_failed: int, allowed: int) -> None:
    """First 12 % of the new connections failed, then 30 % of the kept ones."""
    before = replace(BAD, kept_requests=100, kept_failed=kept_failed)
    assert limits.widen(before, kind_of("drain"), "failures", 1) == allowed


def test_a_known_status_stays_known_beside_a_missing_pod() -> None:
    samples = [*requests([200], failure="404")[:300], *requests([400])[300:]]
    assert cell(samples, "drain", baseline=[cell(samples, "drain")]).state == "known"


def test_a_single_failed_request_can_be_known() -> None:
    blip = requests([200])
    assert cell(blip, "drain", baseline=[cell(blip, "drain")]).state == "known"


@pytest.mark.parametrize(
    "other", [{"service": DB}, {"event": "rollout"}, {"missed": ("latency",)}, {"state": "ok"}]
)
def test_only_the_same_limit_of_the_same_cell_excuses(other: dict) -> None:
    assert cell(OUTAGE, "drain", baseline=[replace(BAD, **other)]).state == "failed"


def test_an_undecided_baseline_excuses_nothing() -> None:
    late = cell(requests(unsent=range(200, 250)), "drain")
    assert (late.state, late.missed) == ("undecided", ())
    # As e010544 stored such cells: with late samples alone, and with failures on a busy host.
    stored = [replace(late, missed=("downtime",)), replace(BAD, state="undecided")]
    # And with late samples beside a latency that was missed for certain.
    stored.append(replace(late, state="failed", missed=("latency", "downtime")))
    for before in (late, *stored):
        run = judge(requests(range(200, 225)), event("drain"), baseline=[before])
        assert run.verdict == "failed"


def test_a_cell_that_is_undecided_even_by_the_wider_limit_is_not_known() -> None:
    judged = cell(requests(range(200, 291)), "drain", baseline=[BAD])
    assert (judged.state, judged.missed) == ("undecided", ())


def test_a_check_that_failed_before_is_known() -> None:
    before = judge(requests(), event("drain", problem="blocked", verify_problem="lost")).table.cells
    drain = event("drain", problem="blocked", verify_problem="lost")
    known = judge(requests(), drain, baseline=before)
    assert [judged.state for judged in known.table.cells] == ["ok", "known", "known"]
    assert known.verdict == "passed"
    rollout = event("rollout", verify_problem="lost")
    assert judge(requests(), rollout, baseline=before).verdict == "failed"


@pytest.mark.parametrize(
    ("before", "now", "kind", "state"),
    [
        ("refused", "timeout", RowKind.REQUEST, "known"),
        ("refused", "404", RowKind.REQUEST, "failed"),
        ("refused", "503", RowKind.REQUEST, "failed"),
        ("timeout", "503", RowKind.ROUTE, "known"),
        ("404", "404", RowKind.REQUEST, "known"),
        ("404", "500", RowKind.REQUEST, "failed"),
        ("404", "refused", RowKind.REQUEST, "failed"),
    ],
)
def test_requests_must_fail_in_the_same_way(
    before: str, now: str, kind: RowKind, state: str
) -> None:
    baseline = [cell(requests([200], failure=before), "drain", kind=kind)]
    assert cell(requests([200], failure=now), "drain", kind=kind, baseline=baseline).state == state


def test_a_blocked_drain_does_not_excuse_pods_that_never_return() -> None:
    before = judge(
        requests(), event("drain", problem="blocked", failure_kind=EventFailure.BLOCKED)
    ).table.cells
    assert judge(requests(), event("drain", problem="gone"), baseline=before).verdict == "failed"


def test_a_known_problem_does_not_pass_the_events_that_it_prevents() -> None:
    events = (event("drain", problem="gone"), PlayedEvent(kind_of("node-failure"), None))
    run = judge(requests(), *events, baseline=judge(requests(), *events).table.cells)
    assert sentences.headline(run) == "INCONCLUSIVE: not all events were played: node-failure"


def test_a_baseline_is_a_report_or_its_directory(tmp_path: Path) -> None:
    file = tmp_path / "report.json"
    file.write_text(json.dumps({"cells": [asdict(BAD)]}))
    assert read_baseline(file) == read_baseline(tmp_path) == (BAD,)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (None, "cannot read the baseline .*: No such file"),
        ("{}", "has no table"),
        ("[]", "has no table"),
        (json.dumps({"cells": [{**asdict(BAD), "at_most": "long"}]}), "has no table"),
    ],
)
def test_another_file_is_no_baseline(tmp_path: Path, content: str | None, words: str) -> None:
    if content is not None:
        (tmp_path / "report.json").write_text(content)
    with pytest.raises(InvalidSpec, match=words) as raised:
        read_baseline(tmp_path)
    assert "--out" in raised.value.todo[0]
