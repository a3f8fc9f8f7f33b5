"""From samples to the table of a rehearsal: limits, the baseline, explanations, and each format."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from xml.etree import ElementTree

import pytest
import yaml
from shop_objects import BARE, SERVICE, deployment

from kubedrill import manifest_objects, report
from kubedrill.manifest_files import Manifest
from kubedrill.probes import own_service
from kubedrill.rehearsal import judging
from kubedrill.rehearsal.events import EVENTS, Part
from kubedrill.rehearsal.judging import Judge
from kubedrill.rehearsal.limits import Limits
from kubedrill.rehearsal.manifests import Manifests
from kubedrill.report import cells, junit
from kubedrill.results import availability
from kubedrill.results import run as results
from kubedrill.results.run import Cell, Lane, Requirement, Run, Sample
from kubedrill.scenario import requirement_rules as rules
from kubedrill.scenario.request_rules import FAILURES, LATENCY, RequestLimit

ROW = "shop/cart"
PROBES = {ROW: own_service.of_service("shop/cart:80/")}
LANE = Lane(PROBES[ROW].lane, ROW, 0.1, "service", "new")
WEAK = Manifests(
    manifest_objects.objects([Manifest("a.yaml", yaml.safe_dump_all([deployment(1, containers=[BARE]), SERVICE]))])
)
HIT = Part("it happens", 10, [ROW], end=50)
CRASH = replace(HIT, wiped=[ROW], evicted=25, later={ROW: 332}, returned=40)


def judge(bad: range = range(0), within: Sequence[str] = (), baseline: str = "", slow: range = range(0)) -> Judge:
    """Return the judge of a minute with ten requests a second, of which some fail or are slow."""
    samples = [
        Sample(n / 10, n / 10 + (0.5 if n in slow else 0.01), "failed" if n in bad else "ok") for n in range(600)
    ]
    figures, required = availability.figures(LANE, samples, [(10, 50)], 60), list[Requirement]()

    def downtime(_: str, limit: float, *, between: Any, when: str, by_chance: bool) -> None:
        required.append(rules.gap(ROW, figures, limit, between, when, in_a_row=rules.IN_A_ROW * by_chance))

    def of_requests(kind: str) -> Any:
        return lambda lane, limit, **part: required.append(RequestLimit(kind, lane, limit, **part).judge(ROW, samples))

    lab: Any = SimpleNamespace(
        requirements=required,
        monitor=SimpleNamespace(samples=lambda: {LANE.name: samples}),
        figures=lambda _: figures,
        require=lambda text, ok, measured: required.append(Requirement(text, measured, ok)),
        require_downtime=downtime,
        require_failures=of_requests(FAILURES),
        require_latency=of_requests(LATENCY),
    )
    return Judge(lab, PROBES, Limits.of(within, PROBES, [*EVENTS], baseline), WEAK)


@pytest.mark.parametrize(
    ("event", "bad", "within", "state"),
    [
        ("drain", range(0), [], "ok"),
        ("drain", range(200, 201), [], "failed"),
        ("drain", range(550, 560), [], "ok"),
        ("node-failure", range(100, 300, 2), [], "ok"),
        ("node-failure", range(100, 300), [], "failed"),
        ("drain", range(200, 220), ["shop/cart 5s"], "ok"),
        ("drain", range(200, 220), ["rollout shop/cart 5s"], "failed"),
        ("drain", range(200, 220), ["drain all 1s", "all 5s"], "failed"),
        ("drain", range(200, 220), ["all 10%"], "ok"),
        ("drain", range(200, 220), ["all 1%"], "failed"),
        ("drain", range(200, 220), ["all p99 1s"], "failed"),
        ("drain", range(0), ["all p99 5ms"], "failed"),
        ("drain", range(200, 220), ["all 2.05s"], "undecided"),
    ],
)
def test_limits(event: str, bad: range, within: list[str], state: str) -> None:
    assert judge(bad, within).cell(ROW, event, [HIT]).state == state


def test_a_few_failures_in_a_row_prove_no_outage_while_a_pod_is_left() -> None:
    cell = judge(range(200, 240), ["all 2s"]).cell(ROW, "node-failure", [replace(CRASH, wiped=())])
    assert cell.state == "undecided"
    assert "40 requests in a row may fail by chance, and 50 would prove it" in cell.notes[0]


def test_a_cell_that_no_fault_reached_does_not_pass() -> None:
    spared = judge()
    assert (spared.cell(ROW, "drain", [replace(HIT, hit=())]).state, spared.lab.requirements) == ("not hit", [])
    assert judge(range(200, 220)).cell(ROW, "drain", [replace(HIT, hit=())]).state == "failed"


def test_a_bad_cell_has_bounds_findings_and_the_figure_for_the_defaults() -> None:
    cell = judge(range(100, 300)).cell(ROW, "node-failure", [CRASH])
    assert cells.lines(cell)[:3] == ["FAIL down 20.0 s", "(19.9 to 20.1 s)", "200 of 400 failed"]
    assert cell.notes == (
        "it has one pod (one-replica, a.yaml:1); fix: two replicas on different nodes",
        "with Kubernetes' defaults it would be down for about 6 minutes",
    )
    late = judge(range(100, 450))
    assert "down for at least 6 minutes" in late.cell(ROW, "node-failure", [CRASH]).notes[-1]
    assert "until the node is back" in late.cell(ROW, "node-failure", [replace(CRASH, stuck=[ROW])]).notes[-1]
    assert judge(range(200, 220)).cell(ROW, "rollout", [HIT]).rules == ("no-readiness", "abrupt-end")


def test_a_dependency_is_named_and_fails_only_by_a_limit() -> None:
    parts = [
        Part("shop/db is down", 10, [ROW], subject="shop/db", held=(10, 15), end=20),
        Part("shop/db is slow", 20, [ROW], subject="shop/db", slow=True, held=(20, 25), end=30),
        Part("shop/cart is down", 30, [], subject=ROW, end=40),
    ]
    assert judge(range(300, 350)).cell(ROW, "dependency", parts).state == "ok"
    assert judge(range(120, 123)).cell(ROW, "dependency", parts).state == "ok", "a few timeouts blame nobody"
    cell = judge(range(100, 150), slow=range(200, 250)).cell(ROW, "dependency", parts)
    assert cell.state == "suffers"
    assert cell.notes == (
        "while shop/db is down, 50 of 50 requests fail",
        "while shop/db is slow, most requests take 500 ms or more",
    )
    assert judge(slow=range(200, 250, 2)).cell(ROW, "dependency", parts).state == "ok", "a busy host delays only some"
    for limit, state in (("all 1s", "suffers"), ("dependency all 1s", "failed")):
        assert judge(range(100, 150), [limit]).cell(ROW, "dependency", parts).state == state
    drained = [Cell(name, "drain", "failed", 9, 1, missed=("downtime",)) for name in (ROW, "shop/db")]
    told = judging.with_causes([*drained, cell], {"dependency": parts}, {ROW: ROW, "shop/db": "shop/db"})
    assert told[0].notes == ("it needs shop/db, whose requests failed, too",)


def test_with_a_baseline_only_what_got_worse_fails(tmp_path: Path) -> None:
    first = judge(range(200, 240))
    before = [
        first.cell(ROW, "drain", [HIT]),
        judge().cell(ROW, "rollout", [HIT]),
        first.check("--verify", "drain", "x"),
    ]
    (file := tmp_path / "report.json").write_text(json.dumps({"cells": [asdict(one) for one in before]}))

    def state(event: str, bad: range) -> str:
        return judge(bad, baseline=str(file)).cell(ROW, event, [HIT]).state

    assert [state("drain", range(200, end)) for end in (200, 250, 350)] == ["ok", "known", "failed"]
    assert state("rollout", range(200, 201)) == "failed"
    again = judge(baseline=str(file))
    assert [again.check("--verify", event, "lost").state for event in ("drain", "rollout")] == ["known", "failed"]


def test_the_table_in_each_format(tmp_path: Path) -> None:
    bad = Cell(ROW, "drain", "failed", 100, 20, 2.0, 1.9, 2.1, 0.003, ("downtime",), ("one-replica",), ("<b>a|b</b>",))
    table = (bad, Cell(ROW, "rollout", "ok", 100, p99=0.002), Cell(ROW, "zone-failure", "not hit", 100))
    run = Run("rehearse", "", "failed", "1 failed", "", 1, {}, "v1", "", cells=table)
    run = replace(run, with_fixes=(replace(table[1], event="drain"),))
    results.save(run, tmp_path)
    assert results.load(tmp_path) == run
    text, page = cells.markdown(run), report.render(run, {})
    assert "| shop/cart | **FAIL** down 2.0 s<br>(1.9 to 2.1 s)<br>20 of 100 failed" in text
    assert "With the fixes, 1 of 1 bad cells pass" in text
    assert (r"\<b\>a\|b" in text, "&lt;b&gt;a|b" in page, "With the fixes" in page) == (True, True, True)
    (suite,) = ElementTree.fromstring(junit.xml(run))
    assert [suite.get(key) for key in ("tests", "failures", "skipped")] == ["4", "2", "1"]
