"""Pytest plugin that prints a summary of drills instead of pytest's own report.

`invoke scenario` loads the plugin with `-p`. Users who call pytest directly get pytest's report.
"""

from __future__ import annotations

import contextlib
import json
import textwrap
from collections import Counter
from collections.abc import Generator, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from kubedrill.errors import KubedrillError
from kubedrill.judge.words import sentences
from kubedrill.scenario.output.mistakes import traced
from kubedrill.scenario.pytest_plugin import DrillInconclusive, DrillItem
from kubedrill.system import live_line
from kubedrill.terminal.console import Console

# Characters of a reason in the summary. The full reason is printed above the summary, and is in the report.
_LONGEST = 120


@dataclass(frozen=True)
class Line:
    """Line of the summary: how one drill ended.

    Args:
        verdict: passed, failed, inconclusive, skipped, interrupted or not run.
        seconds: None if the drill did not run.
        notes: printed below the line, and never shortened.
        with_cluster: the seconds together with the creation of a cluster, and the clean-up.
        cause: as in `Run.cause`.
    """

    drill: str
    verdict: str
    seconds: float | None = None
    reason: str = ""
    report: Path | None = None
    notes: tuple[str, ...] = ()
    with_cluster: float = 0.0
    cause: str = ""


class Summary:
    """Plugin that records how each drill ends, and prints the summary at the end of the session."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._ended: dict[str, Line] = {}
        self._begun = ""

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self, session: pytest.Session) -> None:
        """Silence pytest's reporter. The reporter stays, since other plugins and the exit status depend on it."""
        session.config.get_terminal_writer().write = _nothing  # type: ignore[method-assign]

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Remember which drill is running."""
        self._begun = nodeid

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Record how a drill ended, and print an error that nothing has printed yet."""
        report = yield
        if call.when == "call" or not report.passed:
            line = _line(item, call, report)
            if call.excinfo is not None and isinstance(call.excinfo.value, DrillInconclusive) and line.report is None:
                name = f"{line.drill}: " if len(item.session.items) > 1 else ""
                self._console.line(f"{name}INCONCLUSIVE: {call.excinfo.value}")
            elif line.verdict == "failed" and line.report is None and call.excinfo is not None:
                self._console.line(f"{line.drill}:\n{_error(item, call.excinfo.value, report)}")
            error = call.excinfo.value if call.excinfo else None
            cause = error.cause if isinstance(error, DrillInconclusive) else ""
            self._record(item, replace(line, with_cluster=call.duration, cause=cause))
        return report

    def _record(self, item: pytest.Item, line: Line) -> None:
        self._ended[item.nodeid] = line

    def pytest_exception_interact(
        self, node: pytest.Item | pytest.Collector, call: pytest.CallInfo[Any], report: pytest.CollectReport
    ) -> None:
        """Print why a file of drills cannot be imported."""
        if isinstance(node, pytest.Collector) and call.excinfo is not None:
            error = call.excinfo.value
            self._console.line(
                "\n".join([f"{node.path} cannot be imported", *traced(error.__cause__ or error, node.path)])
            )

    def pytest_internalerror(self, excrepr: object) -> None:
        """Print a crash of pytest or of a plugin."""
        self._console.line(f"pytest crashed:\n{excrepr}")

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None, object, object]:
        """Print the summary last: after clusters are removed, and also if their removal is interrupted."""
        try:
            return (yield)
        finally:
            items = getattr(session, "items", [])
            lines = [self._ended.get(item.nodeid) or self._unfinished(item) for item in items]
            self._show(lines)
            if file := session.config.getoption("--drill-summary", None):
                Path(file).write_text(json.dumps(list(map(asdict, lines)), default=str))

    def _show(self, lines: Sequence[Line]) -> None:
        for text in self._closing(lines):
            self._console.line(text)

    def _closing(self, lines: Sequence[Line]) -> list[str]:
        """Return the summary, unless the only drill has just printed its verdict."""
        if not lines or (len(lines) == 1 and (lines[0].report or lines[0].verdict == "inconclusive")):
            return []
        closing = ["", *summary(lines)]
        if self._console.on_terminal and any(line.report for line in lines):
            closing.append("to open the reports: invoke report --list")
        return closing

    def _unfinished(self, item: pytest.Item) -> Line:
        return Line(_name(item), "interrupted" if item.nodeid == self._begun else "not run")


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option by which `invoke test` learns how its drill ended."""
    parser.addoption("--drill-summary", metavar="FILE", help="also write the summary as JSON")


def pytest_configure(config: pytest.Config) -> None:
    """Register the plugin."""
    register(config, Summary(Console()))


def register(config: pytest.Config, plugin: Summary) -> None:
    """Let a summary and the live line take the place of pytest's output."""
    config.pluginmanager.register(plugin, "kubedrill-summary")
    stack = contextlib.ExitStack()
    stack.enter_context(live_line.shown())
    config.add_cleanup(stack.close)


def summary(lines: Sequence[Line]) -> list[str]:
    """Return the lines of the summary: one for each drill, then the number of drills with each verdict."""
    drills, verdicts = (
        max(map(len, words)) for words in zip(*((line.drill, line.verdict) for line in lines), strict=True)
    )
    text = []
    for line in lines:
        took = "" if line.seconds is None else f"{line.seconds:.0f} s"
        why = textwrap.shorten(line.reason, _LONGEST, placeholder=" ...")
        where = f"report: {line.report}" if line.report else ""
        words = f"{line.drill:{drills}}  {line.verdict:{verdicts}}  {took:>6}  {'; '.join(filter(None, (why, where)))}"
        text += [words.rstrip(), *(f"    {note}" for note in line.notes)]
    counts = Counter(line.verdict for line in lines)
    told = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    return [*text, f"{len(lines)} drill{'' if len(lines) == 1 else 's'}: {told}"]


def _line(item: pytest.Item, call: pytest.CallInfo[None], report: pytest.TestReport) -> Line:
    name = _name(item)
    if isinstance(item, DrillItem) and item.ended is not None and call.when == "call":
        run, directory = item.ended
        return Line(name, run.verdict, run.duration, sentences.verdict(run), directory / "index.html", run.notes)
    error = call.excinfo.value if call.excinfo is not None else None
    if report.skipped:
        # pytest's flags begin with --drill-; those of `invoke scenario` are the same without that word.
        return Line(name, "skipped", None, str(error).replace("--drill-", "--"))
    reason = _first(error) if error is not None else ""
    verdict = "inconclusive" if isinstance(error, DrillInconclusive) else report.outcome
    return Line(name, verdict, call.duration, reason)


def _name(item: pytest.Item) -> str:
    return item.drill.name if isinstance(item, DrillItem) else item.name


def _first(error: BaseException) -> str:
    """Return the first line of an error, after the exception's type if the error is not one of kubedrill's."""
    lines = str(error).splitlines()
    kind = "" if isinstance(error, KubedrillError | DrillInconclusive) else type(error).__name__
    return ": ".join(filter(None, (kind, lines[0] if lines else "")))


def _error(item: pytest.Item, error: BaseException, report: pytest.TestReport) -> str:
    """Return the full text of an error. For a crash in a drill, that is the traceback from the drill's file on."""
    if isinstance(item, DrillItem) and not isinstance(error, KubedrillError | DrillInconclusive):
        return "\n".join(traced(error, item.path))
    return report.longreprtext


def _nothing(*_: object, **__: object) -> None:
    """Write nothing. Replaces the `write` method of pytest's terminal writer."""
