"""Run the tests of `kubedrill test` without flags: the quick unit tests, and then one drill.

The drill runs exactly as it does for users, on a temporary cluster.
"""

import json
import tempfile
import time
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from kubedrill.cli.commands import host
from kubedrill.cli.drill_runs import launch
from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cluster.host import facts
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run import discovery
from kubedrill.system import paths, python, shell
from kubedrill.system.terminal.console import Console

DRILL = "ha-failover"
PLAN = f"This runs the quick unit tests, and then the drill {DRILL} on a temporary cluster."
# The line that follows a successful run, to point to the tests that did not run.
LEFT_OUT = ("More tests: kubedrill test --help",)
_PYTEST_OPTIONS = (
    "-m",
    "not vagrant and not slow and not thorough",
    # Skip pytest's assertion rewriting: in each worker process, it takes longer than a thousand
    # tests.
    "--assert=plain",
    "--showlocals",
    # No test reads the records of `logging`, and to capture them takes time in each.
    "-pno:logging",
    # A second --quiet suppresses pytest's own total. `run` prints a total that includes the drill.
    "--quiet",
    "--quiet",
    "-rfE",
)
# pytest's exit statuses for a failed test, and for Ctrl-C.
_EXIT_FAILED = 1
_EXIT_INTERRUPTED = 2


def run(console: Console) -> int:
    """Run the tests, print one total and the drill's verdict, and return the exit status.

    A drill without a verdict fails the command, unless the host was only too busy for one.
    """
    began = time.monotonic()
    console.line(PLAN)
    console.line("; ".join(host.set_up_containers()))
    with tempfile.TemporaryDirectory(prefix="kubedrill-test-") as directory:
        status, counts = _run_unit_tests(Path(directory) / "unit.json")
    if status == 0:
        status, drill = _run_drill(console)
    else:
        ending = "were interrupted" if status == _EXIT_INTERRUPTED else "did not pass"
        drill = DrillOutcome(DRILL, outcomes.NOT_RUN, reason=f"the unit tests {ending}")
    if drill.verdict != outcomes.NOT_RUN:
        counts[drill.verdict] += 1
    console.line()
    if status == 0:
        console.line(*LEFT_OUT)
    console.line(_describe_total(counts, time.monotonic() - began))
    console.line(_describe_drill(drill))
    return status


def list_parallel_options() -> list[str]:
    """Return the options with which pytest spreads unit tests over the cores."""
    return [f"--numprocesses={facts.cores()}", "--dist=worksteal"]


def build_pytest_command(*arguments: str | Path) -> list[str]:
    """Return the command that runs pytest in this checkout."""
    return python.build_command("pytest", f"--rootdir={paths.repository()}", *map(str, arguments))


def _run_unit_tests(result_file: Path) -> tuple[int, Counter[str]]:
    """Return pytest's exit status, and the number of tests with each outcome."""
    tests = paths.repository() / "tests" / "unit"
    # --counts is an option of this repository's tests: it writes the totals to a JSON file.
    command = build_pytest_command(
        tests, *list_parallel_options(), f"--counts={result_file}", *_PYTEST_OPTIONS
    )
    status = shell.interactive(command)
    counts = json.loads(result_file.read_text()) if result_file.exists() else {}
    return status, Counter(counts)


def _run_drill(console: Console) -> tuple[int, DrillOutcome]:
    """Return the command's exit status, and how the drill ended."""
    ledger = Ledger()
    request = DrillRequest(
        names=(DRILL,), directories=(discovery.built_in_directory(),), fresh=True
    )
    launch.run_drills(request, ledger, ledger.expect([DRILL]), console)
    (drill,) = ledger.outcomes
    if ledger.is_interrupted:
        return _EXIT_INTERRUPTED, drill
    is_acceptable = drill.verdict == outcomes.PASSED or drill.cause == "busy"
    status = 0 if is_acceptable else _EXIT_FAILED
    return status, drill


def _describe_total(counts: Mapping[str, int], seconds: float) -> str:
    parts = [f"{count} {outcome}" for outcome, count in counts.items() if count]
    return f"{', '.join(parts) or 'no test ran'} in {seconds:.0f} s"


def _describe_drill(drill: DrillOutcome) -> str:
    if drill.verdict in (outcomes.PASSED, outcomes.FAILED):
        return f"{DRILL} {drill.verdict.upper()}: {drill.reason}"
    return f"{DRILL} has NO VERDICT: {drill.reason or drill.verdict}"
