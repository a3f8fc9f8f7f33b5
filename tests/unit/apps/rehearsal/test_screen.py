"""The result of a rehearsal fits a screen, and --verbose has the rest."""

from dataclasses import replace
from pathlib import Path

import pytest
from rehearsed import event, judge, requests

from kubedrill.apps.rehearsal.report import result_screen
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.services import causes
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.report import cells
from kubedrill.drill.results.run import Run
from kubedrill.system.terminal import terminal_text
from kubedrill.system.terminal.console import Console

EVENTS = ("rollout", "drain", "node-failure", "zone-failure", "dependency")
Capture = pytest.CaptureFixture[str]


def six_weak_services() -> Run:
    """Return a run in which each of six Services fails all events, for causes of its own."""
    run = judge(requests(range(200, 400)), event("drain"))
    found = []
    for number in range(6):
        name = f"shop/web-{number}"
        notes = tuple(note.replace("shop/cart", name) for note in run.table.cells[0].notes)
        found += [
            replace(run.table.cells[0], service=name, event=kind, notes=notes) for kind in EVENTS
        ]
    return replace(run, table=replace(run.table, cells=tuple(found)))


def test_six_services_fit_a_screen(tmp_path: Path, capsys: Capture) -> None:
    result_screen.show(six_weak_services(), tmp_path, Console())
    *lines, _report = terminal_text.wrapped(capsys.readouterr().out.strip(), 100).splitlines()
    assert len(lines) < 30
    assert lines[1].split() == ["shop/web-0", *["FAIL", "down", "20", "s"] * len(EVENTS)]
    assert sum("FAILED" in line for line in lines) == 1
    assert any(line.endswith("more, in the report or with --verbose") for line in lines)


def with_a_controller(kind: RowKind) -> Run:
    run = judge(requests(), event("drain"), kind=kind)
    row = controllers.ControllerRow("shop/mirror", ("Pods",), 9, 150)
    run = replace(run, drill="drain")
    return replace(run, requirements=(*run.requirements, controllers.as_requirement(row)))


@pytest.mark.parametrize(
    ("kind", "verbose", "is_shown"),
    [(RowKind.PODS, False, False), (RowKind.PODS, True, True), (RowKind.REQUEST, False, True)],
)
def test_ready_pods_alone_get_no_table_beside_controllers(
    tmp_path: Path, capsys: Capture, kind: RowKind, *, verbose: bool, is_shown: bool
) -> None:
    result_screen.show(with_a_controller(kind), tmp_path, Console(verbose=verbose))
    lines = capsys.readouterr().out.splitlines()
    assert any(line.startswith("shop/cart  ") for line in lines) == is_shown


def test_controllers_come_first_in_markdown() -> None:
    text = cells.markdown(with_a_controller(RowKind.PODS))
    assert text.index("| shop/mirror") < text.index("| shop/cart")


def test_verbose_has_every_cause(tmp_path: Path, capsys: Capture) -> None:
    run = six_weak_services()
    result_screen.show(run, tmp_path, Console(verbose=True))
    printed = capsys.readouterr().out
    assert all(note in printed for note in run.table.cells[-1].notes)
    assert "must have: no failed request" in printed


@pytest.mark.parametrize(
    ("kind", "word", "saw"),
    [
        (RowKind.HEALTH, "ok (health)", "a health check"),
        (RowKind.CONNECTION, "ok (TCP)", "a connection"),
        (RowKind.PODS, "ok (pods)", "its pods"),
    ],
)
def test_a_row_without_real_requests_has_no_pass(
    tmp_path: Path, capsys: Capture, kind: RowKind, word: str, saw: str
) -> None:
    run = judge(requests(), event("drain"), kind=kind)
    result_screen.show(run, tmp_path, Console())
    printed = capsys.readouterr().out
    assert printed.splitlines()[2].split(maxsplit=1)[1].strip() == word
    assert f"not tested with real requests: shop/cart (only {saw})" in printed
    assert (run.verdict, word in cells.markdown(run).replace("\\", "")) == ("passed", True)


def test_a_failure_first_says_how_requests_failed(tmp_path: Path, capsys: Capture) -> None:
    run = judge(requests(range(200, 437), failure="404"), event("drain"))
    result_screen.show(run, tmp_path, Console())
    assert (
        f"cause:  shop/cart: 237 × 404 in drain\n        - {causes.UNKNOWN_CAUSE}\n"
        in capsys.readouterr().out
    )


def test_the_summary_keeps_the_advice_of_a_run_without_a_table() -> None:
    reason = "the cluster has Service web already\n  -> delete it first"
    run = Run("rehearse", "", "inconclusive", reason, "", 1, {}, "v1", "")
    assert "delete it first" in cells.markdown(run)


def test_the_legend_explains_only_the_words_of_the_table(tmp_path: Path, capsys: Capture) -> None:
    run = six_weak_services()
    result_screen.show(run, tmp_path, Console())
    assert "(known" not in capsys.readouterr().out
    known = replace(run.table.cells[0], state="known", downtime=0, failed=2)
    result_screen.show(
        replace(run, table=replace(run.table, cells=(known, run.table.cells[1]))),
        tmp_path,
        Console(),
    )
    printed = capsys.readouterr().out
    assert "known 2 lost" in printed
    assert "(known: it misses a limit" in printed
