"""The command `report`: open, judge again and publish the reports of drills."""

import re
import shlex
import webbrowser
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from kubedrill.cli.drill_runs import document
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.host.cpu import DISTURBED_SHARE
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import changes, formatting, site, trends
from kubedrill.drill.report.index import write_index
from kubedrill.drill.results import history, run_directories, run_files
from kubedrill.system import dry_run, live_line, paths
from kubedrill.system.errors import NotFound
from kubedrill.system.terminal.console import Console
lazy from kubedrill.drill.run import rejudge

# A glob for the date and time with which the name of a run's directory begins.
_TIMESTAMP_GLOB = "*-[0-9][0-9][0-9][0-9][0-9][0-9]-"
# Matches all of a run directory's name but the drill: the date, the time, and perhaps a counter.
_RUN_NAME_PREFIX = re.compile(r".*-\d{6}-(\d+-)?")


def report(console: Console, drill: str, *, index: bool, again: bool) -> None:
    """Print the path of the newest report, and open it in a browser.

    Args:
        drill: consider only runs of this drill; '' for all runs.
        index: open the index of all runs instead.
        again: first judge the newest run again, and replace its report.
    """
    directory = _choose_run(console, drill, again=again)
    if index:
        dry_run.stop_before_change("write the index of all runs")
        _open_page(console, write_index(paths.state() / "runs"))
    else:
        dry_run.stop_before_change(f"open the report in {directory}")
        _open_page(console, directory / "index.html")


def print_json(console: Console, drill: str, *, again: bool) -> None:
    """Print the newest run in the document of `scenario --json`."""
    with document.reporting("report", as_json=True) as ledger:
        directory = _choose_run(console, drill, again=again)
        dry_run.stop_before_change(f"print the report in {directory}")
        ledger.add_run(run_files.load(directory), directory)


def _choose_run(console: Console, drill: str, *, again: bool) -> Path:
    """Return the directory of the newest run; if `again`, after it was judged again."""
    directory = _find_newest_report(console, paths.state() / "runs", drill)
    if again:
        dry_run.stop_before_change(f"judge {directory} again, and replace its report")
        old_run, new_run = rejudge.rejudge(directory)
        change = f"was {old_run.verdict}, is {new_run.verdict}"
        reason = sentences.describe_verdict(new_run)
        console.line(f"{new_run.drill} of {new_run.started}: {change}: {reason}")
    return directory


def _find_newest_report(console: Console, runs: Path, drill: str) -> Path:
    """Return the directory of the newest run with a report. Mention a newer run without one."""
    pattern = f"{_TIMESTAMP_GLOB}{drill or '*'}"
    begun_runs = []
    reported_runs = []
    for directory, names in run_directories.walk(runs):
        if not fnmatchcase(directory.name, pattern):
            continue
        if "log.txt" in names:
            begun_runs.append(directory)
        if "index.html" in names and "report.json" in names:
            reported_runs.append(directory)
    reported_runs.sort(key=lambda run: run.name)
    newest = max(begun_runs, key=lambda run: run.name, default=None)
    # The name of a run begins with its date and time, so a greater name is a newer run.
    if newest and all(newest.name > run.name for run in reported_runs):
        console.line(
            f"the newest run has no report; it still goes on, or could not finish: {newest}"
        )
    if not reported_runs:
        raise _build_no_report_error(runs, drill)
    return reported_runs[-1]


def _open_page(console: Console, page: Path) -> None:
    console.line(str(page))
    with live_line.suspended():  # a text browser takes the terminal
        webbrowser.open(page.as_uri())


def _build_no_report_error(runs: Path, drill: str) -> NotFound:
    directories = [file.parent for file in runs.rglob(f"{_TIMESTAMP_GLOB}*/report.json")]
    drill_names = {_RUN_NAME_PREFIX.sub("", directory.name) for directory in directories}
    problem = f"there is no report of {drill}" if drill else "there is no report"
    if drill and drill_names:
        problem += did_you_mean(drill, sorted(drill_names))
    return NotFound(problem, todo=["run a drill first: kubedrill scenario NAME"])


def publish(console: Console) -> None:
    """Write a directory for a web server, with the reports of all runs: `report --publish`.

    Also write the page that shows when each drill last ran on each cluster of the nightly matrix.
    """
    # Imported late, because it imports the slow code that builds node images.
    from kubedrill.cli.commands import matrix, matrix_night
    from kubedrill.drill.results import nights

    runs = paths.state() / "runs"
    directory = paths.state() / "site"
    dry_run.stop_before_change(f"write public copies of all runs into {directory}")
    run_count = site.write(runs, directory, console.line)
    console.say(f"copied {formatting.count(run_count, 'run')}, without logs and production's hosts")
    matrix.write_combinations(directory)
    records = history.read()
    if records:
        trends.write(records, directory / "trends.html")
    if (directory / nights.PARTS).is_dir():  # a night was joined here, and its page stays the first
        matrix_night.join(console, directory)
    else:
        console.line(str(write_index(directory)))


def show_trends(console: Console) -> None:
    """Write and open the page of trends, and print each figure that changed more than noise."""
    records, skipped_count = history.parse_history()
    if not records:
        raise _build_no_history_error(skipped_count)
    if skipped_count:
        skipped_lines = formatting.count(skipped_count, "line")
        console.line(f"skipped: {skipped_lines} of {history.file()} that cannot be read")
    file = paths.state() / "runs" / "trends.html"
    dry_run.stop_before_change(f"write and open {file}")
    for change in trends.write(records, file):
        console.line(f"beyond the noise: {change}")
    _print_unjudged_series(console, records)
    _open_page(console, file)


def _print_unjudged_series(console: Console, records: Sequence[history.Record]) -> None:
    """Say how many series could not be judged. A series is the values of one figure over time."""
    count = changes.count_series(records)
    if count.short:
        console.line(
            f"not judged: {count.short} of {count.series} series, "
            f"since they have fewer than {changes.MIN_EARLIER_VALUES} earlier runs that count"
        )
    if count.disturbed:
        console.line(
            f"not judged: {count.disturbed} newest values, since the hypervisor took more than "
            f"{DISTURBED_SHARE:.0%} of the cores"
        )


def _build_no_history_error(skipped_count: int) -> NotFound:
    """Return the error for a history that is empty, or has no readable line."""
    if not skipped_count:
        return NotFound(
            "nothing is recorded yet",
            evidence=[f"there is no line in {history.file()}"],
            todo=[
                "each new cluster and each drill adds one: kubedrill up, kubedrill scenario hello"
            ],
        )
    return NotFound(
        "the recorded figures cannot be read",
        evidence=[
            f"{formatting.count(skipped_count, 'line')} of {history.file()} skipped: "
            "cut off, of another schema, or "
            "with a field that is missing or of the wrong type"
        ],
        todo=[
            "if a newer kubedrill wrote them, use that version; else start a new file: "
            f"mv {shlex.quote(str(history.file()))}{{,.broken}}"
        ],
    )
