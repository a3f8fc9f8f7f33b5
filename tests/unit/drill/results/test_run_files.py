"""report.json holds all of a run, and a file that is no report is refused in one way."""

import json
from dataclasses import fields, is_dataclass, replace
from pathlib import Path

import pytest

from kubedrill.cluster.config.parts import NodePart
from kubedrill.drill.results import run_files
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import (
    AddressHolder,
    Cell,
    ClusterEvent,
    CutRecord,
    DrillFigure,
    DrillRecord,
    EndpointRecord,
    Expectation,
    Failover,
    FaultSpan,
    Phase,
    ProbeFigures,
    ProbeInfo,
    Requirement,
    Run,
    RunInvocation,
    RunSoftware,
    SearchRecord,
    Step,
    TableRecord,
)

BARE = Run("drain", "Drain", "passed", "all met", "2026-01-01", 9.5, {"workers": 2}, "v1.34", "pc")
LIMIT = Requirement("never down", "2 s", False, {"lane": "api"})
FULL = replace(
    BARE,
    phases=(Phase("fault", 1, 2),),
    steps=(Step(1, "fault", "killed"),),
    faults=(FaultSpan("kill", "worker-1", "runs the pod", 1, 2, ("lab-worker-1",)),),
    events=(ClusterEvent(1, "worker-1", "NotReady", "gone"),),
    lanes=(ProbeInfo("api", "API", 0.1, "read", "new"),),
    figures=(ProbeFigures("api", 9, 1, 0, 2, 2, ((1, 3),)),),
    requirements=(LIMIT,),
    ended="an error",
    lacks_precondition=True,
    targets={"worker-1": "runs the pod"},
    facts={"runbook": "patch.yml"},
    cause="busy",
    doubt="starved",
    overload="others",
    lanes_in_reason=("api",),
    by_requirements=True,
    remarks=("a remark",),
    failed_requests="3 failed",
    background=("an explanation",),
    recorded=DrillRecord(
        "a summary",
        (DrillFigure("kill", "restarts", 2),),
        {"web": {"worker-1": 2}},
        (Phase("Reboot", 1, 2),),
        (Doubt("edit", "is missing", "sysctl"),),
        (Expectation("it is back", 10, 2.5),),
        is_users=True,
        cuts=CutRecord("Drain", "worker-1", ("Uncordon",), ("Drain@worker-1",)),
        search=SearchRecord(
            "db never came back", 7, 300, 12, 1, ("kill a worker",), "run it", "db"
        ),
    ),
    endpoint=EndpointRecord(
        "kube-vip", (AddressHolder("worker-1", 0, 1),), (Failover("Kill", "then", (1.5,)),)
    ),
    table=TableRecord(
        (Cell("web", "drain", "failed"),),
        (Cell("web", "drain", "ok"),),
        True,
        {"zone-failure": "there is one zone"},
        {"etcd-restore": (LIMIT,)},
        ("db.example:5432",),
    ),
    software=RunSoftware("1.0", (NodePart("runc", "1.2", "official"),), "cilium"),
    invocation=RunInvocation("kubedrill scenario drain", ("--name", "lab"), "1-drain", True, True),
)


def list_empty_fields(record: object) -> list[str]:
    assert is_dataclass(record)
    empty = []
    for field in fields(record):
        value = getattr(record, field.name)
        if is_dataclass(value):
            empty += list_empty_fields(value)
        elif not value:
            empty.append(field.name)
    return empty


def test_every_field_of_a_run_is_stored(tmp_path: Path) -> None:
    assert list_empty_fields(FULL) == []
    run_files.save(FULL, tmp_path)
    assert run_files.load(tmp_path) == FULL


def test_a_report_has_flat_keys_and_its_reason_ends_with_the_notes(tmp_path: Path) -> None:
    report = json.loads(run_files.save(FULL, tmp_path).read_text())
    assert report["reason"] == "all met; a remark; 3 failed"
    assert (report["bare_reason"], report["notes"]) == ("all met", ["a remark", "3 failed"])
    assert (report["endpoint"], report["summary"]) == ("kube-vip", "a summary")
    assert [cell["state"] for cell in report["cells"]] == ["failed"]


def test_a_plain_drill_has_no_keys_of_other_kinds_of_runs(tmp_path: Path) -> None:
    report = json.loads(run_files.save(BARE, tmp_path).read_text())
    assert not report.keys() & {"cells", "by_cells", "endpoint", "tasks", "command"}
    assert (report["reason"], report["bare_reason"], report["notes"]) == ("all met", "", [])
    assert run_files.load(tmp_path) == BARE


@pytest.mark.parametrize(
    "text",
    ["null", "3", '"text"', "[]", "{}", '{"schema": 1}', pytest.param("[" * 100_000, id="deep")],
)
def test_other_json_is_no_report(text: str, tmp_path: Path) -> None:
    (tmp_path / "report.json").write_text(text)
    with pytest.raises(ValueError, match=r"report\.json is (no|damaged)"):
        run_files.load(tmp_path)


@pytest.mark.parametrize(
    "damage",
    [
        {"started": None},
        {"cluster": []},
        {"requirements": [None]},
        {"requirements": [{}]},
        {"cells": [3]},
        {"phases": 3},
        {"parts": [{}]},
        {"unknown": 1},
    ],
    ids=str,
)
def test_a_damaged_report_is_no_report(damage: dict[str, object], tmp_path: Path) -> None:
    file = run_files.save(FULL, tmp_path)
    file.write_text(json.dumps(json.loads(file.read_text()) | damage))
    with pytest.raises(ValueError, match=r"report\.json is no report"):
        run_files.load(tmp_path)


def test_other_json_is_no_sample(tmp_path: Path) -> None:
    run_files.write_samples([], tmp_path, "api").write_text("null\n")
    with pytest.raises(ValueError, match="no sample"):
        run_files.read_samples(tmp_path, "api")


@pytest.mark.parametrize(("line", "is_precondition"), [(FULL.ended, True), ("another", False)])
def test_an_older_run_tells_a_precondition_by_its_event_log(
    tmp_path: Path, line: str, is_precondition: bool
) -> None:
    content = json.loads(run_files.render(FULL))
    del content["lacks_precondition"]
    content["steps"][0]["text"] = line
    (tmp_path / run_files.FILE).write_text(json.dumps(content))
    assert run_files.load(tmp_path).lacks_precondition == is_precondition


def load_older(directory: Path, **keys: object) -> Run:
    content = json.loads(run_files.render(FULL)) | {"cluster": {"name": "lab"}} | keys
    (directory / run_files.FILE).write_text(json.dumps(content))
    return run_files.load(directory)


@pytest.mark.parametrize(
    ("target", "nodes"),
    [
        ("worker-1, lab-etcd-2", ("lab-worker-1", "lab-etcd-2")),
        ("lab-load-balancer", ("lab-load-balancer",)),
        ("node-a, node-b", ("node-a", "node-b")),
        ("shop/worker-1", ()),
    ],
)
def test_an_older_fault_gets_its_nodes(tmp_path: Path, target: str, nodes: tuple[str, ...]) -> None:
    fault = {"name": "kill", "target": target, "role": "", "injected": 1, "healed": 2}
    assert load_older(tmp_path, faults=[fault]).faults[0].nodes == nodes


@pytest.mark.parametrize(
    ("sentence", "lost"),
    [("db never came back, after 2 steps", "db"), ("db was down for 5.0 s, after 2 steps", "")],
)
def test_an_older_search_tells_what_was_lost(tmp_path: Path, sentence: str, lost: str) -> None:
    assert load_older(tmp_path, search={"sentence": sentence}).recorded.search.lost == lost


@pytest.mark.parametrize(
    ("text", "kind", "at_most"),
    [
        ("web: recovery within 5 s after the node is NotReady (node-failure)", "recovery", 5),
        ("web: it need not recover, as in the baseline", "recovery", 1e9),
        ("web: at most 0 % of requests fail", "failures", 0),
    ],
)
def test_an_older_recovery_gets_its_own_kind(
    tmp_path: Path, text: str, kind: str, at_most: float
) -> None:
    stored = {"text": text, "measured": "", "ok": True, "rule": {"kind": "failures", "at_most": 0}}
    (item,) = load_older(tmp_path, requirements=[stored]).requirements
    assert item.rule == {"kind": kind, "at_most": at_most}


@pytest.mark.parametrize("problem", [FULL.ended, "another"])
def test_an_older_obstacle_tells_whether_it_ended_the_drill(tmp_path: Path, problem: str) -> None:
    found = {"problems": [problem], "next": "fix it"}
    stored = {"text": "", "measured": "", "ok": False, "rule": {}, "found": found}
    (item,) = load_older(tmp_path, requirements=[stored]).requirements
    assert item.found["ends_drill"] == (problem == FULL.ended)
