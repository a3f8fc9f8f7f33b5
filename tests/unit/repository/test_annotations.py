"""What GitHub is told of tests that were skipped since there was no time for them."""

from __future__ import annotations

import re
import sys
from dataclasses import replace

import annotations
import deadline
import pytest
import report_demo
import slices
import verdicts

from kubedrill import paths, shell

BUSY = f"Skipped: {annotations.NO_VERDICT}: dns: a question was 1.2 s late\n100% busy"


def test_those_without_a_verdict_and_those_not_begun() -> None:
    late = deadline.lacking("60", 0, 5)
    busy = BUSY.replace("%", "%25").replace("\n", "%0A")
    assert annotations.warnings([("a.py::b", BUSY), ("a.py::c", late), ("a.py::d", "no browser"), ("e", late)]) == [
        f"::warning title=Inconclusive::tests of clusters: 1%0Aa.py::b: {busy}",
        f"::warning title=Not begun::tests of clusters: 2%0Aa.py::c: {late}%0Ae: {late}",
    ]


def test_nothing_else_is_told() -> None:
    assert annotations.warnings([]) == annotations.warnings([("a", "no browser"), ("b", "in VMs")]) == []


@pytest.mark.slow
def test_on_github_they_stand_at_the_beginning_of_a_line() -> None:
    """Real pytest with this repository's conftest.py: a test that CI has no time for any more."""
    test = str(paths.repository() / "tests" / "cluster" / "test_down.py")
    environment = {deadline.VARIABLE: "1", "GITHUB_ACTIONS": "true"}
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", test]
    result = shell.run(command, env=environment, cwd=paths.repository(), check=False, timeout=120)
    told = [line for line in result.stdout.splitlines() if line.startswith("::warning title=Not begun::")]
    assert len(told) == 1, result.output
    assert "test_down.py::" in told[0]


def test_the_skip_of_a_run_without_a_verdict_is_one_of_them() -> None:
    run = replace(report_demo.failover()[0], verdict="inconclusive", cause="busy")
    with pytest.raises(pytest.skip.Exception) as caught:
        verdicts.demand(run, "passed")
    assert len(annotations.warnings([("x", str(caught.value))])) == 1


def test_the_last_lines_name_tests_by_the_kind_of_reason() -> None:
    late, busy = deadline.lacking("60", 0, 5), f"Skipped: {annotations.NO_VERDICT}: dns: full cores"
    skipped = [
        ("tests/a.py::b[dns]", busy),
        ("tests/a.py::c", late),
        ("d.py::e", late),
        ("f.py::g", "Skipped: no engine"),
    ]
    assert annotations.lines(skipped) == [
        "Inconclusive, since this machine was too busy: a.py::b[dns]",
        "Not begun, since CI's time ran out: a.py::c, d.py::e",
        "Skipped: f.py::g: no engine",
    ]
    assert annotations.lines([]) == []


@pytest.mark.slow
def test_they_stand_just_before_pytests_closing_line() -> None:
    """Real pytest with this repository's conftest.py, and no time for the drills of a slice."""
    test = str(paths.repository() / "tests" / "cluster" / "test_etcd_drills.py")
    turns = [turn.test for turn in slices.of(0) if turn.test.startswith("test_etcd_drills.py")]
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--slice=0", test]
    environment = {deadline.VARIABLE: "1", "GITHUB_ACTIONS": ""}
    result = shell.run(command, env=environment, cwd=paths.repository(), check=False, timeout=120)
    *_, told, closing = result.stdout.splitlines()
    assert told == f"Not begun, since CI's time ran out: {', '.join(turns)}"
    assert re.match(rf"=+ {len(turns)} skipped, \d+ deselected in ", closing)
    assert f"slow tests in turn at 0: upgrade, {slices.SLICES[0][0].drill}, " in result.stdout
    assert "::warning" not in result.stdout
