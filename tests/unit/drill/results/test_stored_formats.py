"""What 169d0648 stored opens whole, and a newer format is refused.

That revision's own code wrote the archive. In seen.json is what it made of the data.
"""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from kubedrill.apps.rehearsal.plan.given_limits import read_baseline
from kubedrill.cli.commands import matrix_night
from kubedrill.cluster.config.differences import list_differences
from kubedrill.cluster.config.parts import fingerprint
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.nodes import record
from kubedrill.cluster.nodes.docker.storage.checkpoints import INDEX, DockerCheckpoints
from kubedrill.cluster.nodes.vagrant import spec as vm_spec
from kubedrill.cluster.twin.saved import twin_directory
from kubedrill.drill.faults.undo import older_entries
from kubedrill.drill.faults.undo.journal import Entry
from kubedrill.drill.report.page import render
from kubedrill.drill.results import history, nights, old_reports, run_files
from kubedrill.drill.run import record_files, rejudge
from kubedrill.drill.run.twins import omissions
from kubedrill.learn.course import exam, study
from kubedrill.system import paths, shell
from kubedrill.system.formats import NewerFormat
from kubedrill.system.terminal.console import Console

DATA = paths.repository() / "tests" / "data"


@pytest.fixture
def stored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    archive = DATA / "stored-169d0648.tar.gz"
    shell.run(["tar", "--extract", "--no-same-owner", "--file", str(archive)], cwd=tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path


def read_json(file: Path) -> Any:
    return json.loads(file.read_text())


def contains(new: Any, old: Any) -> bool:
    """Return whether parsed JSON has every value of `old`. Empty ones may be filled in."""
    if isinstance(old, dict):
        return all(key in new and contains(new[key], old[key]) for key in old)
    if isinstance(old, list):
        return len(new) == len(old) and all(map(contains, new, old, strict=True))
    return old in ("", None) or bool(new == old)


@pytest.mark.parametrize("name", ["plain", "twin"])
def test_a_cluster(stored: Path, name: str) -> None:
    strings = read_json(stored / "clusters.json")[name]
    seen = read_json(stored / "seen.json")
    opened = record.read(strings)
    written = opened.strings()
    old = json.loads(strings["spec"])
    imported = opened.spec.imported
    old_imported = old.get("imported", {})
    assert sorted(old_imported.pop("changes", [])) == sorted(imported.list_remarks())
    assert old_imported.pop("unread", []) == [part.text for part in imported.unread]
    assert contains(json.loads(written["spec"]), old)
    assert written | {"spec": ""} == strings | {"spec": ""}
    assert record.read(written) == opened
    assert history.kind_of_cluster(opened.spec) == seen["kinds"][name]
    assert fingerprint(opened.parts) == seen["parts"]


def test_a_saved_twin_gives_the_cluster_that_it_gave(stored: Path) -> None:
    kept = record.read(read_json(stored / "clusters.json")["twin"]).spec
    assert kept.imported.source_nodes == {"controlPlanes": 3}
    assert list_differences(load(stored / "twin", {"controlPlanes": 1}), kept) == []
    assert load(stored / "twin", {}).imported.unchanged


def open_checkpoints(volumes: dict[str, dict[str, str]]) -> DockerCheckpoints:
    docker = Mock()
    docker.volumes.return_value = [{"Name": name, "Labels": volumes[name]} for name in volumes]
    return DockerCheckpoints(docker, frozenset())


def test_a_checkpoint(stored: Path) -> None:
    volumes = read_json(stored / "checkpoint.json")["volumes"]
    (checkpoint,) = open_checkpoints(volumes).saved("lab")
    assert (checkpoint.name, checkpoint.nodes) == ("clean", ("lab-control-plane-1", "lab-worker-1"))
    assert checkpoint.network
    assert checkpoint.network.metadata == read_json(stored / "clusters.json")["plain"]


@pytest.mark.parametrize("name", ["drained", "quorum_lost", "undecided", "rehearsed"])
def test_a_run(stored: Path, name: str) -> None:
    directory = stored / "runs" / name
    old = read_json(directory / "report.json")
    run = run_files.load(directory)
    # Only one of these runs is stored with its samples.
    samples = rejudge.read(directory)[1] if (directory / "samples").exists() else {}
    assert run.verdict == read_json(stored / "seen.json")["runs"][name]
    assert run.verdict.upper() in render(run, samples).upper()

    new = read_json(run_files.save(run, directory))
    assert (new["schema"], new["format"]) == (1, 3)
    assert contains(new, old)
    assert run_files.load(directory) == run


@pytest.mark.parametrize("number", [1, 2])
@pytest.mark.parametrize(
    ("title", "target", "service"),
    [
        ("shop/web:80/ready from pods", "shop/web:80/ready", "shop/web"),
        ("shop/web:slow2 from pods", "shop/web:slow2", ""),
        ("https://shop.example/ from this computer", "https://shop.example/", ""),
    ],
)
def test_the_target_of_a_probe(number: int, title: str, target: str, service: str) -> None:
    probe = {"name": "own-shop", "title": title}
    old_reports.migrate({"format": number, "lanes": [probe]})
    assert (probe["target"], probe["service"]) == (target, service)


def test_the_remarks_of_a_kept_twin() -> None:
    unread = "hand edits of the static pods, for lack of the permission to list pods"
    left_out = "left out the hand edit etcd variable A on control-plane-1: variables are not copied"
    changes = ["left out a patch", left_out, f"not read: {unread}"]
    spec = ClusterSpec.from_json(json.dumps({"imported": {"changes": changes, "unread": [unread]}}))
    assert spec.imported.list_remarks() == changes
    assert [item.name for item in omissions.list_all(spec)] == ["unread:static-pods", ""]
    assert ClusterSpec.from_json(spec.to_json()).imported == spec.imported


def test_the_unread_parts_of_a_saved_twin(tmp_path: Path) -> None:
    text = "{format: 1, source: a, controlPlanes: [{}], unread: [hand edits of 1 kubelet of 8, b]}"
    (tmp_path / "twin.yaml").write_text(text)
    assert [item.part for item in twin_directory.read(tmp_path).unread] == ["kubelets", ""]


def test_a_run_is_judged_alike(stored: Path) -> None:
    saved, now = rejudge.rejudge(stored / "runs" / "drained")
    assert (saved.verdict, now.verdict) == ("failed", "failed")


def test_the_history(stored: Path) -> None:
    first_line = json.loads(next(history.read_lines()))
    (run,), passed_over = history.parse_history()
    assert (run.figures, run.judged, passed_over) == (
        first_line["figures"],
        first_line["judged"],
        0,
    )
    assert [history.format_cell(cell) for cell in history.read_cells()] == list(
        history.read_lines()
    )[1:]


def test_a_night(stored: Path) -> None:
    lines = list(history.read_lines())
    assert not nights.find_parts(stored / "night").unreadable
    assert (
        matrix_night.join(Console(), stored / "night") == read_json(stored / "seen.json")["night"]
    )
    assert "FAILED: 1 failed, 3 passed" in (stored / "night" / "summary.md").read_text()
    assert list(history.read_lines()) == lines


@pytest.mark.usefixtures("stored")
def test_the_progress_in_the_course() -> None:
    assert study.load_progress("lab") == study.LabProgress("exam", 100.0, hints=1)
    assert exam.load_open_exam("lab") == exam.Exam(
        "1", ["log-lines", "logs-fail"], {}, "repairs", []
    )
    assert study.load_best_times() == {"no-room": 60}


def test_only_a_journal_entry_of_format_1_is_migrated() -> None:
    content = read_json(DATA / "golden" / "journal-400d4fa.json")
    restore = "if test -e /saved; then mv /saved /etc/kubernetes/manifests/etcd.yaml; fi"
    content["undo"] = [{"kind": "Command", "node": "a", "argv": ["sh", "-c", restore]}]
    migrated = older_entries.migrate(Mock(), Entry.from_json(json.dumps(content)))
    assert len(migrated.undo) == 2
    assert Entry.from_json(migrated.to_json()) == migrated
    current = Entry.from_json(json.dumps(content | {"format": 2}))
    assert older_entries.migrate(Mock(), current) == current


def test_the_sentences_of_format_2_are_not_parsed(stored: Path) -> None:
    file = stored / "runs" / "drained" / "report.json"
    within = {"text": "back within 5 s", "measured": "9 s", "ok": False, "rule": {"kind": "within"}}
    content = read_json(file) | {"requirements": [within]}
    file.write_text(json.dumps(content))
    found = run_files.load(file.parent).requirements[0].found
    assert found == {"what": "back", "measured": 9, "limit": 5}
    file.write_text(json.dumps(content | {"format": 2}))
    assert run_files.load(file.parent).requirements[0].found == {}


NEWER = '{"format": 99}'
NEWER_INDEX = {"kubedrill.cluster": "lab", INDEX: NEWER}


@pytest.mark.parametrize(
    "read",
    [
        run_files.load,
        read_baseline,
        record_files.read_record,
        lambda directory: study.read_state(directory / "report.json", dict),
        lambda _: Entry.from_json(NEWER),
        lambda _: record.read({"format": "99"}, "lab"),
        lambda _: vm_spec.from_json(NEWER, "lab"),
        lambda _: open_checkpoints({"index": NEWER_INDEX}).put_back("lab", "clean"),
    ],
    ids=["run", "baseline", "record", "course", "journal", "cluster", "VMs", "checkpoint"],
)
def test_a_newer_format_is_refused(read: Callable[[Path], object], tmp_path: Path) -> None:
    for name in (run_files.FILE, record_files.RECORD_FILE):
        (tmp_path / name).write_text(NEWER)
    with pytest.raises(NewerFormat, match=r"a newer kubedrill wrote .*: it has format 99"):
        read(tmp_path)
