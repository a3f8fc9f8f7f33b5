"""Print the end of a drill: what clients saw, the verdict, and the next command."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from pathlib import Path

from kubedrill.judge import controllers, failovers, load
from kubedrill.judge.limits import RECOVERY_TIME
from kubedrill.judge.windows import overlap
from kubedrill.judge.words import readings, sentences
from kubedrill.judge.words import requirement_sentences as words
from kubedrill.results.run import ProbeFigures, Requirement, Run
from kubedrill.terminal.console import Console, several
from kubedrill.terminal.terminal_text import printable

# The file in a run's directory with every line that `--verbose` prints.
LOG = "log.txt"
_COLUMNS = ("what clients saw", "longest outage", "recovery", "failed requests", "allowed")
_ALL_COLUMNS = (
    *("probe", "samples", "failed", "without response"),
    *("down", "longest", "at most", "p50 before", "cost"),
)
_LEGEND = (
    "down: all outages together; at most: the longest one that the samples allow; "
    "p50 before: median latency before the faults; cost: the probe's share of a core"
)
# Rows for parts of the run below one probe. Missed limits come first.
_PARTS = 2


def show(run: Run, directory: Path, console: Console, where: Sequence[str]) -> None:
    """Print the result of a drill."""
    all_figures = [_build_verbose_row(figures) for figures in run.figures]
    with console.keeping_log(directory / LOG):
        for row in [_ALL_COLUMNS, *all_figures] if all_figures else []:
            console.log("\t".join(row))
        console.log(sentences.headline(run))
    if console.verbose and all_figures:
        console.line()
        console.table(_ALL_COLUMNS, all_figures)
        console.line(_LEGEND)
    console.line()
    show_controllers(run, console)
    _show_probes(run, console)
    for note in run.notes:
        if note != run.failed_requests:
            console.line(f"note: {note}")
    if run.figures or run.notes:
        console.line()
    show_verdict(run, console)
    console.next_commands(*_suggest_checkups(run, where), ("invoke report", "open the timeline"))
    console.line(f"report: {directory / 'index.html'}")


def cluster_flags(name: str, context: str, kubeconfig: str) -> list[str]:
    """Return the flags that name a cluster as the user did."""
    flags = []
    for flag, value in (("--context", context), ("--kubeconfig", kubeconfig), ("--name", name)):
        if value:
            flags += [flag, value]
    return flags


def show_verdict(run: Run, console: Console) -> None:
    """Print the verdict's sentence and its details, and what helps if the host was too busy."""
    console.line(printable(sentences.headline(run)))
    for line in sentences.details(run):
        console.line(printable(line if line.startswith(" ") else f"  {line}"))
    if run.verdict == "inconclusive" and run.cause == "busy":
        console.line(f"  -> {load.ADVICE[run.overload]}")


def show_controllers(run: Run, console: Console) -> None:
    """Print the tables of controllers and of reactions, if the drill has tested any."""
    for columns, rows in controllers.list_tables(run):
        console.table(columns, [[printable(cell) for cell in row] for row in rows])
        console.line()


def _show_probes(run: Run, console: Console) -> None:
    """Print the user's Services, then the probes with failed requests, and count the others."""
    users_probes = [figures for figures in run.figures if words.is_users(run, figures.lane)]
    own_probes = [figures for figures in run.figures if figures not in users_probes]
    for columns, table in (*failovers.list_tables(run), *readings.list_tables(run)):
        console.table(columns, table)
    if run.failovers or run.readings:  # their table says more of kubedrill's probes
        own_probes = []
    harmed_probes = [figures for figures in own_probes if figures.bad]
    rows = []
    for figures in (*users_probes, *harmed_probes):
        rows += _list_rows(run, figures)
    if rows:
        console.table(_COLUMNS, rows)
    unharmed_count = len(own_probes) - len(harmed_probes)
    if unharmed_count:
        probes = several(unharmed_count, "other probe" if rows else "probe")
        console.line(f"No request failed on kubedrill's {probes}.")


def _list_rows(run: Run, figures: ProbeFigures) -> list[tuple[str, ...]]:
    """Return a probe's row for the whole run, and rows for the parts that have a limit."""
    limits = [requirement for requirement in run.requirements if requirement.rule.get("lane") == figures.lane]
    whole_run_limits = [words.allowed(requirement) for requirement in limits if not requirement.rule.get("between")]
    failed = figures.bad
    whole_run_row = (
        printable(words.subject(run, figures.lane)),
        _describe_longest_outage(figures, figures.windows),
        words.describe_recovery(figures),
        f"{failed} of {figures.samples}",
        ", ".join(whole_run_limits) or "no limit",
    )
    part_limits = [
        requirement
        for requirement in limits
        if requirement.kind in ("gap", RECOVERY_TIME) and requirement.rule.get("between")
    ]
    part_limits.sort(key=lambda requirement: (requirement.ok, -words.outage(run, requirement)))
    by_part: dict[str, list[Requirement]] = {}
    for item in part_limits:
        by_part.setdefault(words.when(item), []).append(item)
    return [whole_run_row, *(_build_part_row(run, figures, of_part) for of_part in list(by_part.values())[:_PARTS])]


def _build_part_row(run: Run, figures: ProbeFigures, limits: Sequence[Requirement]) -> tuple[str, ...]:
    """Return the row of a part of the run. The limit on its outage comes first."""
    limits = sorted(limits, key=lambda requirement: requirement.kind)
    first, between = limits[0], limits[0].rule["between"]
    outages = words.list_outages(run, first)
    windows, failed = [(gap.start, gap.end) for gap in outages], sum(gap.bad for gap in outages)
    recovery = words.describe_recovery(figures, between)
    if first.kind == RECOVERY_TIME and not words.recoveries_in(figures, between):
        # No fault begins this part, so an outage from before may go on in it.
        windows = overlap(figures.windows, [between])
        failed, recovery_seconds = first.found["failed"], first.found["measured"]
        recovery = "never" if recovery_seconds is None else words.seconds(recovery_seconds)
    allowed = ", ".join(dict.fromkeys(map(words.allowed, limits)))
    return f" {words.when(first)}", _describe_longest_outage(figures, windows), recovery, str(failed), allowed


def _describe_longest_outage(figures: ProbeFigures, windows: Sequence[tuple[float, float]]) -> str:
    start, end = max(windows, key=lambda window: window[1] - window[0], default=(0, 0))
    if start == end:
        return "none"
    return f"{'over ' if figures.is_unfinished(end) else ''}{words.seconds(end - start)}"


def _build_verbose_row(figures: ProbeFigures) -> tuple[str, ...]:
    return (
        figures.lane,
        str(figures.samples),
        str(figures.bad),
        str(figures.unknown),
        f"{figures.downtime:.2f} s",
        f"{figures.longest:.2f} s",
        f"{figures.at_most:.2f} s",
        f"{figures.latency.get('before', {}).get('p50', 0) * 1000:.0f} ms",
        f"{figures.overhead:.1%}",
    )


def _suggest_checkups(run: Run, where: Sequence[str]) -> list[tuple[str, str]]:
    """Return a `checkup` for each namespace in which a Service of the user's lost requests."""
    within_limits = {requirement.rule.get("lane") for requirement in run.requirements if requirement.ok}
    within_limits -= {requirement.rule.get("lane") for requirement in run.requirements if not requirement.ok}
    namespaces = []
    for figures in run.figures:
        is_harmed = figures.bad and figures.lane not in within_limits
        service = re.match(r"([a-z0-9-]+)/[a-z0-9]", words.subject(run, figures.lane))
        if service and is_harmed and words.is_users(run, figures.lane):
            namespaces.append(service[1])
    commands = []
    for namespace in dict.fromkeys(namespaces):
        command = shlex.join(["invoke", "checkup", "--namespace", namespace, *where])
        commands.append((command, "find the cause, and its fix"))
    return commands
