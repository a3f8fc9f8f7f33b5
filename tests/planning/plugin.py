"""Make pytest follow the plan, and print the plan."""

from __future__ import annotations

import os
from collections.abc import Generator, Iterable, Sequence

import annotations
import pytest

from planning import changes, estimates
from planning.names import shorten
from planning.plan import SLICES, MissingTests, Plan, Turn, group_tests, make_plan, total

# Names the commit whose last 24 hours count as changed. Without it nothing does.
COMMIT_VARIABLE = "KUBEDRILL_TESTS_COMMIT"
# Set on the tests that begin however late it is.
REQUIRED = pytest.StashKey[bool]()
# The seconds that a test is expected to take.
SECONDS = pytest.StashKey[float]()


def add_options(parser: pytest.Parser) -> None:
    parser.addoption("--slice", type=int, metavar="N", help="run what CI runs at this number")
    parser.addoption(
        "--plan",
        nargs="?",
        const="HEAD",
        metavar="COMMIT",
        help="print what CI would run for this commit, and run nothing",
    )


def register(config: pytest.Config) -> None:
    # A pytest that a test starts must not inherit the variable.
    commit = os.environ.pop(COMMIT_VARIABLE, "")
    number = config.getoption("slice")
    if config.getoption("plan"):
        commit = config.getoption("plan")
        if number is None:
            number = changes.count_commits(config.rootpath, commit)
        config.args = [str(config.rootpath / "tests")]
        config.option.ignore = [str(config.rootpath / "tests" / "unit")]
    changed_paths = changes.read_changed_paths(config.rootpath, commit) if commit else set()
    config.pluginmanager.register(Planner(number, changed_paths))


def has_turn(item: pytest.Item) -> bool:
    """Unit tests run before the plan. Emulated hosts and slow tests in VMs take too long for CI."""
    marks = {mark.name for mark in item.iter_markers()}
    if "host" in marks or {"vagrant", "slow"} <= marks:
        return False
    return not _is_unit_test(item)


def _is_unit_test(item: pytest.Item) -> bool:
    return item.nodeid.startswith("tests/unit/")


class Planner:
    """Tells each test its seconds. With a number, it also chooses the tests and their order."""

    def __init__(self, number: int | None, changed_paths: set[str]) -> None:
        self._number = number
        self._changed_paths = changed_paths
        self._plan = Plan([], [], [], [])
        self._ran: set[str] = set()

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> Generator[None, None, None]:
        # `-m` and `-k` take tests out of the plan, but must not change the slices.
        collected = list(items)
        yield
        planned = {shorten(item.nodeid): item for item in collected if has_turn(item)}
        turns = group_tests(planned)
        for turn in turns:
            for test, seconds in turn.tests.items():
                planned[test].stash[SECONDS] = seconds
        if self._number is None:
            return
        try:
            self._plan = make_plan(turns, self._number, self._changed_paths)
        except MissingTests as error:
            raise pytest.UsageError(str(error)) from error
        for test in _tests_of(self._plan.required):
            planned[test].stash[REQUIRED] = True
        self._arrange(config, items)

    def _arrange(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        """Leave the unit tests and the plan's tests, in the plan's order."""
        kept = [item for item in items if _is_unit_test(item)]
        for turn in self._plan.turns:
            kept += [item for item in items if shorten(item.nodeid) in turn.tests]
        config.hook.pytest_deselected(items=list(set(items) - set(kept)))
        items[:] = kept

    def pytest_report_collectionfinish(self) -> list[str]:
        if self._number is None:
            return []
        return describe_plan(self._plan, self._number)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        """With `--plan`, take the place of the loop that runs the tests."""
        if session.config.getoption("plan") and not session.testsfailed:
            return True
        return None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self,
        item: pytest.Item,
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Note which tests ran, and fail a required one that did not."""
        report = yield
        test = shorten(item.nodeid)
        if not report.skipped:
            if report.when == "call":
                self._ran.add(test)
            return report
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
        if annotations.NO_VERDICT in reason:
            self._ran.add(test)
        if REQUIRED in item.stash:
            report.outcome = "failed"
            report.longrepr = f"this test is required, and must not be skipped. {reason}"
        return report

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_terminal_summary(
        self,
        terminalreporter: pytest.TerminalReporter,
    ) -> Generator[None, None, None]:
        yield
        options = terminalreporter.config.option
        if self._number is None or options.plan or options.collectonly:
            return
        for line in describe_run(self._plan, self._ran):
            terminalreporter.write_line(line)


def describe_plan(plan: Plan, number: int) -> list[str]:
    """Return the plan, with a line for each turn that is to run."""
    minutes = (estimates.PREPARATION + total(plan.turns)) / 60
    lines = [f"Plan for slice {number % SLICES}: {minutes:.0f} min with unit tests and build"]
    for title, turns in (
        ("Required", plan.required),
        ("The slice", plan.slice),
        ("For changed paths, then the basics", plan.later),
    ):
        lines.append(f"{title}:")
        for turn in turns:
            lines.append(f"{turn.seconds:6.0f} s  {turn.name}")
    lines.append(f"No time in the plan: {_join(turn.name for turn in plan.no_time)}")
    return lines


def describe_run(plan: Plan, ran: set[str]) -> list[str]:
    """Return the last lines of a run: how many tests of each turn ran, and what had no time."""

    def count(turn: Turn) -> str:
        return f"{turn.name} ({len(ran.intersection(turn.tests))} of {len(turn.tests)})"

    return [
        f"Ran as required: {_join(map(count, plan.required))}",
        f"Ran as the slice: {_join(map(count, plan.slice))}",
        f"Ran after those: {_join(map(count, plan.later))}",
        f"No time in the plan: {_join(turn.name for turn in plan.no_time)}",
    ]


def _tests_of(turns: Sequence[Turn]) -> list[str]:
    tests: list[str] = []
    for turn in turns:
        tests += turn.tests
    return tests


def _join(names: Iterable[str]) -> str:
    return ", ".join(names) or "nothing"
