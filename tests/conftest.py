"""What all tests share: golden files, and an end in time."""

from __future__ import annotations

import difflib
import os
import re
import signal
import time
from collections.abc import Callable, Generator
from pathlib import Path

import annotations
import deadline
import pytest
import slices
from host.processors import PROCESSORS

from kubedrill import program_name

GOLDEN = Path(__file__).parent / "data" / "golden"
_BUILDER_CHANGED = pytest.StashKey[bool]()
_REQUIRED = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--update-golden", action="store_true", help="write the golden files anew from what the code renders now"
    )
    parser.addoption(
        "--on",
        metavar="CLUSTER",
        default="",
        help="run the tests of one module of tests/cluster on this cluster instead of one of their own, and leave it",
    )
    parser.addoption(
        "--slice", type=int, metavar="N", help="of slow tests run only those whose turn it is at this number"
    )
    parser.addoption(
        "--host-processor", choices=PROCESSORS, default="amd64", help="of the host that `-m host` emulates"
    )


def pytest_configure(config: pytest.Config) -> None:
    """Hints are as in a checkout, also where `kubedrill test` runs these tests."""
    os.environ.pop(program_name.VARIABLE, None)
    os.environ.pop(program_name.CLUSTER_VARIABLE, None)
    # A pytest that a test starts must not inherit this variable.
    history = os.environ.pop(slices.HISTORY, "")
    changed = bool(history) and slices.changed_lately(Path(history).read_text(errors="replace"))
    config.stash[_BUILDER_CHANGED] = changed


def pytest_report_header(config: pytest.Config) -> list[str]:
    """Name the slow tests whose turn it is."""
    number = config.getoption("slice")
    if number is None:
        return []
    turns = slices.of(number, builder_changed=config.stash[_BUILDER_CHANGED])
    return [f"slow tests in turn at {number}: {', '.join(turn.drill for turn in turns)}"]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out VMs and emulated hosts unless `-m` asks for them, and slow tests beyond the slice; sort."""
    asked = re.sub(r"not +\w+", "", str(config.getoption("markexpr")))
    unasked = [mark for mark in ("vagrant", "host") if mark not in asked]
    kept = [item for item in items if not any(map(item.get_closest_marker, unasked))]
    # The most important first, since CI's time may run out: drills, other tests of clusters, tests without one.
    kept.sort(key=lambda item: (item.path.parent.name != "cluster", item.path.name != "test_drills.py"))
    if (number := config.getoption("slice")) is not None:
        # They come last: if CI's time runs out, all else has been heard.
        slow = [item for item in kept if item.get_closest_marker("slow")]
        changed = config.stash[_BUILDER_CHANGED]
        kept = [*(item for item in kept if item not in slow), *_turns(slow, number, changed)]
        if changed:
            _require(kept)
    left = set(items) - set(kept)
    config.hook.pytest_deselected(items=[item for item in items if item in left])
    items[:] = kept


def _turns(slow: list[pytest.Item], number: int, builder_changed: bool) -> list[pytest.Item]:
    """The slow tests whose turn it is, in the order of their turns."""
    found = []
    for turn in slices.of(number, builder_changed=builder_changed):
        for item in slow:
            if turn.means(item.path.name, item.name):
                item.add_marker(pytest.mark.minutes(turn.minutes), append=False)
                found.append(item)
    return found


def _require(items: list[pytest.Item]) -> None:
    """Mark the tests that a change of the builder requires, and move them to the front."""
    for turn in slices.REQUIRED:
        found = [item for item in items if turn.means(item.path.name, item.name)]
        if not found:
            raise pytest.UsageError(f"the builder has changed, but {turn.test} was not collected")
        for item in found:
            item.stash[_REQUIRED] = True
    items.sort(key=lambda item: _REQUIRED not in item.stash)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Fail a required test that is skipped, whatever the reason."""
    report = yield
    if report.skipped and _REQUIRED in item.stash:
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
        report.outcome = "failed"
        report.longrepr = f"the builder has changed, but this test did not run. {reason}"
    return report


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Begin no test of a cluster that CI would cut off."""
    minutes = deadline.minutes(item.get_closest_marker)
    # Slow tests in turn come last.
    after = 0 if item.config.getoption("slice") is not None and item.get_closest_marker("slow") else deadline.AFTER
    ends = os.environ.get(deadline.VARIABLE, "")
    if minutes is not None and (why := deadline.lacking(ends, time.time(), minutes, after)):
        pytest.skip(why)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Generator[None, None, None]:
    """Name tests of clusters that were skipped, just before pytest's closing line: nobody looks for them elsewhere."""
    yield
    reports = [one for one in terminalreporter.stats.get("skipped", []) if "cluster" in one.keywords]
    skipped = [(one.nodeid, one.longrepr[2]) for one in reports]
    on_github = os.environ.get("GITHUB_ACTIONS") == "true"
    for line in [*annotations.lines(skipped), *(annotations.warnings(skipped) if on_github else [])]:
        terminalreporter.write_line(line)


@pytest.fixture(autouse=True)
def _usual_signals(request: pytest.FixtureRequest) -> Generator[None, None, None]:
    """Let signals work in tests marked `signals`, and in their child processes, however pytest was started.

    `nohup` ignores SIGHUP, and `&` in a script SIGINT. During all other tests the run keeps that protection.
    """
    usual = {signal.SIGHUP: signal.SIG_DFL, signal.SIGINT: signal.default_int_handler}
    marked = request.node.get_closest_marker("signals")
    ignored = [number for number in usual if marked and signal.getsignal(number) == signal.SIG_IGN]
    for number in ignored:
        signal.signal(number, usual[number])
    yield
    for number in ignored:
        signal.signal(number, signal.SIG_IGN)


@pytest.fixture(autouse=True)
def _hints_name_no_cluster() -> None:
    """An earlier test may have run a drill."""
    program_name.about("")


@pytest.fixture
def golden(request: pytest.FixtureRequest) -> Callable[[str, str], None]:
    """Compare a text with tests/data/golden/NAME; `pytest --update-golden` writes that file instead."""

    def compare(name: str, text: str) -> None:
        file = GOLDEN / name
        if request.config.getoption("--update-golden"):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            return
        advice = f"if that is meant: pytest {request.node.path} --update-golden, then read `git diff {file}`"
        if not file.exists():
            pytest.fail(f"there is no golden file {file}; {advice}", pytrace=False)
        before = file.read_text()
        if before != text:
            lines = difflib.unified_diff(
                before.splitlines(), text.splitlines(), f"golden/{name}", "rendered now", lineterm=""
            )
            pytest.fail("\n".join([f"{file} differs from what is rendered now; {advice}", *lines]), pytrace=False)

    return compare
