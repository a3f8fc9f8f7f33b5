"""A run without a record gets new figures and a new page, and keeps its verdict.

old_runs/ holds two runs as revision 400d4fa saved them: in `late` a sampler was 1.2 s late, in
`full-cores` a limit was missed besides, on full cores. Their samples are the same.
"""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from kubedrill.drill.judge.words.requirement_sentences import describe_requirement
from kubedrill.drill.report import writer
from kubedrill.drill.report.index import write_index
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Requirement
from kubedrill.drill.run.rejudge import rejudge
from kubedrill.system.paths import repository

DATA = repository() / "tests" / "data"

OLD = DATA / "old_runs"


@pytest.fixture(params=["late", "full-cores"])
def name(request: pytest.FixtureRequest) -> str:
    found: str = request.param
    return found


@pytest.fixture
def folder(tmp_path: Path, name: str) -> Path:
    """A copy of one of them."""
    run = tmp_path / "20261127-120000-ha-failover"
    shutil.copytree(OLD / "late", run)
    shutil.copy(OLD / name / "report.json", run)
    return run


def test_an_old_run_opens_and_has_a_page(folder: Path) -> None:
    run = run_files.load(folder)
    assert (run.verdict, run.cause, run.figures[0].until) == ("inconclusive", "busy", None)
    assert run.figures[0].at_most == pytest.approx(run.figures[0].longest)
    samples = {lane.name: run_files.read_samples(folder, lane.name) for lane in run.lanes}
    assert "a question was 1.20 s late" in writer.write(run, samples, folder).read_text()
    assert "ha-failover" in write_index(folder.parent).read_text()


@pytest.mark.parametrize("name", ["late"], indirect=True)
def test_old_outages_get_no_invented_count_of_failed_requests(folder: Path) -> None:
    run = run_files.load(folder)
    figures = run.figures[0]
    assert [(gap.start, gap.end) for gap in figures.gaps] == list(figures.windows)
    assert [(gap.bad, gap.has_failed_requests) for gap in figures.gaps] == [(None, True)]
    missed = replace(run.requirements[0], ok=False)
    assert describe_requirement(run, missed).endswith("; 6 of 60 requests failed")
    run_files.save(run, folder)
    assert run_files.load(folder) == run


@pytest.mark.parametrize("name", ["late"], indirect=True)
def test_a_limit_whose_service_was_not_hit_stays_undecided(folder: Path) -> None:
    report_file = run_files.save(run_files.load(folder), folder)
    content = json.loads(report_file.read_text())
    excuse = "the drill hit none of its pods"
    content["requirements"][2].update(ok=False, undecided="other", excuse=excuse)
    report_file.write_text(json.dumps(content | {"format": 2}))
    service = rejudge(folder)[1].requirements[2]
    assert (service.state, service.excuse) == ("undecided", excuse)


def test_an_old_run_keeps_its_verdict(folder: Path) -> None:
    saved, now = rejudge(folder)
    assert (now.verdict, now.cause, now.bare_reason) == ("inconclusive", "busy", saved.bare_reason)
    assert now.requirements == saved.requirements
    assert now.figures[0].gaps[0].bad == 6
    assert run_files.load(folder) == now
    assert rejudge(folder)[1] == now, "once more"


@pytest.mark.parametrize("name", ["late"], indirect=True)
@pytest.mark.parametrize(
    ("reason", "ended"),
    [
        ("the drill broke off: Docker is gone", "the drill broke off: Docker is gone"),
        (
            "the probe of watch broke: KeyError; service: "
            "a question was 1.20 s late, at most 1 s is allowed",
            "",
        ),
        ("the cluster is not healthy after the drill: no", ""),
    ],
)
def test_what_broke_off_is_not_fixed_by_adding_up_again(
    folder: Path, reason: str, ended: str
) -> None:
    report_file = folder / "report.json"
    content = json.loads(report_file.read_text()) | {"reason": reason, "ended": ended}
    report_file.write_text(json.dumps(content))
    _, now = rejudge(folder)
    assert (now.verdict, now.bare_reason) == ("inconclusive", reason)


def test_an_old_excuse_is_read_from_the_reason(folder: Path) -> None:
    report_file = folder / "report.json"
    content = json.loads(report_file.read_text())
    content["requirements"] = [{"text": "never down", "measured": "2 s", "ok": False, "rule": {}}]
    report_file.write_text(json.dumps(content | {"reason": "never down: 2 s (why)"}))
    expected = Requirement("never down", "2 s", False, undecided="other", excuse="why")
    assert run_files.load(folder).requirements == (expected,)


def test_a_requirement_whose_state_is_in_its_rule(folder: Path) -> None:
    """Versions up to 7ed199e saved them this way."""
    report_file = folder / "report.json"
    content = json.loads(report_file.read_text())
    state = {"decided": False, "cause": "busy", "excuse": "cores were full", "proven": False}
    content["requirements"] = [
        {"text": "back", "measured": "9 s", "ok": False, "rule": {"kind": "within", **state}}
    ]
    content |= {
        "verdict": "inconclusive",
        "cause": "busy",
        "reason": "back: 9 s (cores were full)",
        "ended": "",
    }
    report_file.write_text(json.dumps(content))
    expected = Requirement("back", "9 s", False, {"kind": "within"}, "busy", "cores were full")
    assert run_files.load(folder).requirements == (expected,)
    saved, now = rejudge(folder)
    assert (now.requirements, now.reason, now.cause) == (
        saved.requirements,
        saved.reason,
        saved.cause,
    )


def test_a_lane_without_samples_keeps_no_other_from_being_judged(folder: Path) -> None:
    """The drill ended before the log of its pod could be read."""
    report_file = folder / "report.json"
    content = json.loads(report_file.read_text())
    lane = {
        "name": "pod-dns",
        "title": "DNS",
        "interval": 0.2,
        "kind": "dns",
        "connection": "new",
        "ended": None,
    }
    rule = {"kind": "no-failure", "lane": "pod-dns", "decided": False}
    content["lanes"].append(lane)
    content["requirements"].append(
        {"text": "DNS", "measured": "nothing", "ok": False, "rule": rule}
    )
    report_file.write_text(json.dumps(content))
    _, now = rejudge(folder)
    assert [one.state for one in now.requirements][-2:] == ["met", "undecided"]


@pytest.mark.parametrize("name", ["late"], indirect=True)
def test_failures_that_nobody_measured_are_left_out(folder: Path) -> None:
    """Released versions filled the time in which the node of a pod was down."""
    file = run_files.samples_file(folder, "service")
    first, *others = file.read_text().splitlines()
    invented = [
        json.loads(one) | {"outcome": "failed", "detail": "the pod's own node is down"}
        for one in others[:30]
    ]
    file.write_text("\n".join([first, *map(json.dumps, invented), *others[30:]]) + "\n")
    service = next(one for one in rejudge(folder)[1].figures if one.lane == "service")
    assert (service.failed, service.downtime) == (0, 0)
    assert service.at_most > 3
