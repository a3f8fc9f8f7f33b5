"""What e8bfc682 stored of a real rehearsal opens, keeps its verdict, and serves as a baseline."""

from pathlib import Path

import pytest
from rehearsed import CART, read_cells

from kubedrill.apps.rehearsal.plan.given_limits import read_baseline
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run import rejudge
from kubedrill.system import paths, shell

ARCHIVE = paths.repository() / "tests" / "data" / "rehearsal-e8bfc682.tar.gz"


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    shell.run(["tar", "--extract", "--no-same-owner", "--file", str(ARCHIVE)], cwd=tmp_path)
    return tmp_path


def test_its_report_has_a_sentence_with_its_limit(directory: Path) -> None:
    sentence = sentences.headline(run_files.load(directory))
    assert sentence.startswith("FAILED: default/")
    assert "(allowed: " in sentence


def test_it_keeps_its_verdict(directory: Path) -> None:
    saved, now = rejudge.rejudge(directory)
    assert [cell.state for cell in now.table.cells] == [cell.state for cell in saved.table.cells]
    assert [cell.kind for cell in now.table.cells] == [cell.kind for cell in saved.table.cells]
    assert now.verdict == saved.verdict


def test_it_is_a_baseline(directory: Path) -> None:
    assert read_baseline(directory) == run_files.load(directory).table.cells


@pytest.mark.parametrize(
    ("row", "note", "problem"),
    [
        ("the event ends", "the drain of worker-1 did not end: global timeout", "blocked"),
        ("the event ends", "all pods are ready, but requests still fail: a/b", "still-failing"),
        ("the event ends", "all pods are ready again: not within 180 s", "not-ready"),
        ("--verify", "--verify ended with status 3: lost", "status 3"),
        ("--verify", "--verify did not end within 180 s", "timeout"),
    ],
)
def test_the_kind_of_a_failed_check(row: str, note: str, problem: str) -> None:
    (cell,) = read_cells([{"service": row, "event": "drain", "state": "failed", "notes": [note]}])
    assert (cell.kind, cell.problem) == ("check", problem)


def test_the_limits_and_both_kinds_of_connection() -> None:
    allowed = "at most 1.5 % of requests fail, and p99 of at most 200 ms"
    figures = {"requests": 100, "failed": 3, "kept_requests": 50, "kept_failed": 1}
    saved = {"service": CART, "event": "drain", "state": "ok", "allowed": allowed, **figures}
    (cell,) = read_cells([saved])
    assert (cell.limits, cell.requests, cell.failed) == ({"failures": 1.5, "latency": 0.2}, 150, 4)


@pytest.mark.parametrize(
    ("detail", "failure"),
    [
        ("answered 404", "404"),
        ("gRPC status 14", "grpc-14"),
        ("dial tcp 10.96.0.7:80: i/o timeout", "timeout"),
        ("dial tcp 10.96.0.7:80: connect: connection refused", "refused"),
        ("dial tcp 10.96.0.7:80: connect: no route to host", "unreachable"),
        ("read tcp: connection reset by peer", "cut-off"),
    ],
)
def test_the_failure_of_an_older_probe(detail: str, failure: str, tmp_path: Path) -> None:
    run_files.write_samples([Sample(0, 0, "failed", detail)], tmp_path, "web")
    (sample,) = run_files.read_samples(tmp_path, "web")
    assert failures.kind_of(sample) == failure
