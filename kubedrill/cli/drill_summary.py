"""Pytest plugin that prints a summary of drills instead of pytest's own report."""

import contextlib
import textwrap
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kubedrill.cli.drill_runs.pytest_plugin import DrillInconclusive, DrillItem
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.results.run import Run
from kubedrill.drill.run.output.mistakes import traced
from kubedrill.system import dry_run, live_line
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking.masks import SECRETS
from kubedrill.system.terminal import tables
from kubedrill.system.terminal.console import Console, several

# The maximum length of a reason in the summary, in characters. The full reason is printed above the
# summary, and is in the report.
_MAX_REASON_LENGTH = 120


class Summary:
    """Plugin that records how each drill ends, and prints the summary at the end of the session.

    Args:
        reply: is called with the outcome of each drill. It is also called with "interrupted" when a
            drill begins, so that the parent has the right outcome if this process dies.
    """

    def __init__(self, console: Console, reply: Callable[[object], None] = lambda _: None) -> None:
        self._console = console
        self._reply = reply
        self._outcomes: dict[str, DrillOutcome] = {}

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self, session: pytest.Session) -> None:
        """Silence pytest's terminal reporter.

        The reporter stays registered, since other plugins and the exit status depend on it.
        """
        session.config.get_terminal_writer().write = _write_nothing  # type: ignore[method-assign]

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Record each drill as not run."""
        self._outcomes = {
            item.nodeid: _build_outcome(item, outcomes.NOT_RUN) for item in session.items
        }

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Record a drill as interrupted. Its real outcome replaces that when the drill ends."""
        self._record_outcome(nodeid, replace(self._outcomes[nodeid], verdict=outcomes.INTERRUPTED))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Let a drill tell the parent a result before its end."""
        if isinstance(item, DrillItem):
            item.on_early_result = lambda run, path: self._reply(_convert_run(item, run, path))

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Record how a drill ended, and print an error that nothing has printed yet."""
        report = yield
        # A successful setup or teardown says nothing about the drill.
        if call.when != "call" and report.passed:
            return report
        error = call.excinfo.value if call.excinfo else None
        outcome = replace(_convert_result(item, error, report), with_cluster=call.duration)
        # A run that wrote a report has also printed its verdict.
        if outcome.verdict == outcomes.INCONCLUSIVE and outcome.report is None:
            name = f"{outcome.drill}: " if len(item.session.items) > 1 else ""
            word = "ERROR" if outcome.is_error else "INCONCLUSIVE"
            self._console.line(f"{name}{word}: {error}")
        elif outcome.verdict == outcomes.ERROR and error is not None:
            self._console.line(f"{outcome.drill}:\n{_format_error(item, error, report)}")
        # The further items come first: a process that dies in between must not leave only a pass.
        for further in self._plan_further_items(item, outcome):
            item.session.items.append(further)
            self._record_outcome(further.nodeid, _build_outcome(further, outcomes.NOT_RUN))
        self._record_outcome(item.nodeid, outcome)
        self._after_drill(item, outcome)
        return report

    def _record_outcome(self, nodeid: str, outcome: DrillOutcome) -> None:
        self._outcomes[nodeid] = outcome
        self._reply(outcome)

    def _plan_further_items(self, item: pytest.Item, outcome: DrillOutcome) -> list[DrillItem]:
        """Hook for subclasses. `--interrupt each` learns its cuts from a run."""
        return []

    def _after_drill(self, item: pytest.Item, outcome: DrillOutcome) -> None:
        """Hook for subclasses, called after each drill. `--repeat` saves its results here."""

    def pytest_exception_interact(
        self,
        node: pytest.Item | pytest.Collector,
        call: pytest.CallInfo[Any],
        report: pytest.CollectReport,
    ) -> None:
        """Print why a file of drills cannot be imported."""
        if isinstance(node, pytest.Collector) and call.excinfo is not None:
            error = call.excinfo.value
            traceback = traced(error.__cause__ or error, node.path)
            self._console.line("\n".join([f"{node.path} cannot be imported", *traceback]))

    def pytest_internalerror(self, excrepr: object) -> None:
        """Print a crash of pytest or of a plugin."""
        self._console.line(f"pytest crashed:\n{excrepr}")

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None, object, object]:
        """Print the summary after the clusters are removed, even if the removal is interrupted."""
        try:
            return (yield)
        finally:
            self._record_finished_runs(session)
            if not dry_run.is_on():
                self._print_summary(list(self._outcomes.values()))

    def _record_finished_runs(self, session: pytest.Session) -> None:
        """Record each drill that finished its run, but was interrupted during the clean-up."""
        for item in getattr(session, "items", []):
            if not isinstance(item, DrillItem) or not item.ended:
                continue
            # Only the outcome of a finished run has the path of a report.
            is_recorded = bool(self._outcomes[item.nodeid].report)
            if not is_recorded:
                run, directory = item.ended
                self._record_outcome(item.nodeid, _convert_run(item, run, directory))

    def _print_summary(self, drills: Sequence[DrillOutcome]) -> None:
        """Print the summary, unless the only drill has just printed its verdict."""
        if not drills:
            return
        has_printed_verdict = drills[0].report or drills[0].verdict == outcomes.INCONCLUSIVE
        if len(drills) == 1 and has_printed_verdict:
            return
        for line in ("", *format_summary(drills)):
            self._console.line(line)
        if self._console.on_terminal and any(drill.report for drill in drills):
            self._console.line("to open the reports: kubedrill report --list")


def pytest_configure(config: pytest.Config) -> None:
    register(config, Summary(Console()))


def register(config: pytest.Config, plugin: Summary) -> None:
    """Register a summary plugin, and show the terminal's progress line during the session."""
    config.pluginmanager.register(plugin, "kubedrill-summary")
    stack = contextlib.ExitStack()
    stack.enter_context(live_line.enabled())
    config.add_cleanup(stack.close)


def format_summary(lines: Sequence[DrillOutcome]) -> list[str]:
    """Return the summary: a line for each drill, then the number of drills with each verdict."""
    rows: list[Sequence[str]] = []
    for outcome in lines:
        duration = "" if outcome.seconds is None else f"{outcome.seconds:.0f} s"
        details = f"{duration:>6}  {_describe_details(outcome)}"
        rows.append([outcome.drill, outcome.verdict, details])
        rows += [[f"    {note}"] for note in outcome.notes]
    counts = Counter(outcome.verdict for outcome in lines)
    totals = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    return [*tables.align(rows), f"{several(len(lines), 'drill')}: {totals}"]


def _describe_details(outcome: DrillOutcome) -> str:
    """Return the shortened reason of an outcome, and the path of its report."""
    reason = textwrap.shorten(
        SECRETS.in_text(outcome.reason), _MAX_REASON_LENGTH, placeholder=" ..."
    )
    report = f"report: {outcome.report}" if outcome.report else ""
    return "; ".join(part for part in (reason, report) if part)


def _build_outcome(item: pytest.Item, verdict: str, reason: str = "") -> DrillOutcome:
    if isinstance(item, DrillItem):
        return DrillOutcome(
            item.drill.name, verdict, reason=reason, run_number=item.run_number, cut=item.cut
        )
    return DrillOutcome(item.name, verdict, reason=reason)


def _convert_result(
    item: pytest.Item, error: BaseException | None, report: pytest.TestReport
) -> DrillOutcome:
    if isinstance(item, DrillItem) and item.plan:
        outcome = _build_outcome(item, outcomes.PLANNED, item.plan.change)
        return replace(outcome, notes=item.plan.details)
    if isinstance(item, DrillItem) and item.ended and report.when != "teardown":
        run, directory = item.ended
        return _convert_run(item, run, directory)
    if report.skipped:
        return _build_outcome(item, outcomes.SKIPPED, str(error))
    if error is None:
        outcome = _build_outcome(item, outcomes.PASSED)
    elif isinstance(error, DrillInconclusive):
        outcome = _build_outcome(item, outcomes.INCONCLUSIVE, _summarize_error(error))
        outcome = replace(outcome, cause=error.cause)
        origin = error.__cause__
        if isinstance(origin, KubedrillError):
            outcome = replace(outcome, evidence=origin.evidence, advice=origin.todo)
    else:
        outcome = _build_outcome(item, outcomes.ERROR, _summarize_error(error))
    return replace(outcome, seconds=report.duration)


def _convert_run(item: DrillItem, run: Run, directory: Path) -> DrillOutcome:
    """Return the outcome of a drill that has finished its run and written a report."""
    verdict = outcomes.INTERRUPTED if run.invocation.is_cut_short else run.verdict
    return replace(
        _build_outcome(item, verdict, sentences.describe_verdict(run)),
        seconds=run.duration,
        report=directory / "index.html",
        notes=run.notes,
        cause=run.cause,
    )


def _summarize_error(error: BaseException) -> str:
    """Return the first line of an error, prefixed by its type unless it is kubedrill's own."""
    lines = str(error).splitlines()
    first_line = lines[0] if lines else ""
    if isinstance(error, KubedrillError | DrillInconclusive):
        return first_line
    error_type = type(error).__name__
    return f"{error_type}: {first_line}" if first_line else error_type


def _format_error(item: pytest.Item, error: BaseException, report: pytest.TestReport) -> str:
    """Return the full text of an error.

    For an unexpected exception in a drill, that is the traceback, starting at the drill's file.
    """
    if isinstance(item, DrillItem) and not isinstance(error, KubedrillError | DrillInconclusive):
        return "\n".join(traced(error, item.path))
    return report.longreprtext


def _write_nothing(*_: object, **__: object) -> None:
    """Write nothing. Replaces the `write` method of pytest's terminal writer."""
