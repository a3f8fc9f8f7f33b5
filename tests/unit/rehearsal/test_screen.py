"""The result of a rehearsal fits a screen, and --verbose has the rest."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from kubedrill.rehearsal.report import result_screen
from kubedrill.report import cells
from kubedrill.results.run import Run
from kubedrill.terminal import terminal_text
from kubedrill.terminal.console import Console
from rehearsed import event, judge, requests

EVENTS = ("rollout", "drain", "node-failure", "zone-failure", "dependency")
Capture = pytest.CaptureFixture[str]


def six_weak_services() -> Run:
    """Return a run in which each of six Services fails all events, for causes of its own."""
    run = judge(requests(range(200, 400)), event("drain"))
    found = []
    for number in range(6):
        name = f"shop/web-{number}"
        notes = tuple(note.replace("shop/cart", name) for note in run.cells[0].notes)
        found += [replace(run.cells[0], service=name, event=kind, notes=notes) for kind in EVENTS]
    return replace(run, cells=tuple(found))


def test_six_services_fit_a_screen(tmp_path: Path, capsys: Capture) -> None:
    result_screen.show(six_weak_services(), tmp_path, Console())
    *lines, _report = terminal_text.wrapped(capsys.readouterr().out.strip(), 100).splitlines()
    assert len(lines) < 30
    assert lines[1].split() == ["shop/web-0", *["FAIL", "down", "20", "s"] * len(EVENTS)]
    assert sum("FAILED" in line for line in lines) == 1
    assert any(line.endswith("more, in the report or with --verbose") for line in lines)


def test_verbose_has_every_cause(tmp_path: Path, capsys: Capture) -> None:
    run = six_weak_services()
    result_screen.show(run, tmp_path, Console(verbose=True))
    printed = capsys.readouterr().out
    assert all(note in printed for note in run.cells[-1].notes)
    assert "must have: no failed request" in printed


def test_a_pass_shows_its_share_and_its_weak_request(tmp_path: Path, capsys: Capture) -> None:
    run = six_weak_services()
    crash = replace(run.cells[2], state="ok", missed=(), crash_share=40, crash_seconds=8)
    run = replace(run, verdict="passed", cells=(replace(crash, request="health check /healthz"),))
    result_screen.show(run, tmp_path, Console())
    printed = capsys.readouterr().out
    assert "PASS 40% for 8 s" in printed
    assert (
        "only a health check was tested (to send another request, add --service): shop/web-0"
        in printed
    )


def test_the_summary_keeps_the_advice_of_a_run_without_a_table() -> None:
    reason = "the cluster has Service web already\n  -> delete it first"
    run = Run("rehearse", "", "inconclusive", reason, "", 1, {}, "v1", "")
    assert "delete it first" in cells.markdown(run)


def test_the_legend_explains_only_the_words_of_the_table(tmp_path: Path, capsys: Capture) -> None:
    run = six_weak_services()
    result_screen.show(run, tmp_path, Console())
    assert "(lost" not in capsys.readouterr().out
    single_losses = replace(run.cells[0], downtime=0, failed=2, missed=("failures",))
    undecided = replace(run.cells[1], state="undecided")
    result_screen.show(replace(run, cells=(single_losses, undecided)), tmp_path, Console())
    printed = capsys.readouterr().out
    assert "FAIL 2 lost" in printed
    assert "(lost: failed requests; UNDECIDED: no verdict, " in printed
