"""The released module `kubedrill.matrix.run`: run each group of a job as one pytest process."""

from __future__ import annotations

import signal
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal
from xml.etree import ElementTree

from kubedrill.config.node_kinds import CONTAINERS, KINDS
from kubedrill.matrix.plan import Group, Job
from kubedrill.scenario import settings
from kubedrill.system import endings, paths, python, shell
from kubedrill.system.shell import TerminalExit

Run = Callable[[Sequence[str]], TerminalExit]
Outcome = Literal["passed", "failed", "inconclusive"]
# Exit statuses of an interrupted command: 128 + N from kubedrill, which handles signal N, and -N
# from a program that does not. pytest's status 2 is not included, because it means both Ctrl-C and
# that a file of drills cannot be imported.
_SIGNALS = (*endings.SIGNALS, signal.SIGPIPE)
ENDED = tuple(status for number in _SIGNALS for status in (128 + number, -number))


@dataclass(frozen=True)
class DrillResult:
    job: str
    drill: str
    outcome: Outcome
    seconds: float
    reason: str = ""


def run(
    jobs: Sequence[Job], say: Callable[[str], None], attended: Run = shell.run_on_terminal
) -> list[DrillResult]:
    """Run jobs in sequence. If one fails or crashes, the others still run; Ctrl-C ends them all.

    Args:
        attended: runs a command on the user's terminal.
    """
    results: list[DrillResult] = []
    for number, job in enumerate(jobs, 1):
        say(
            f"job {number} of {len(jobs)}: {job.name}, about {job.minutes:.0f} minutes: "
            f"{', '.join(job.drills)}"
        )
        ending = attended(python.build_command("kubedrill", "setup", *_provider_flags(job)))
        if _was_interrupted(ending):
            return results + _list_not_run(jobs, results)
        if ending.status:
            # These drills count as failed, not as inconclusive. Otherwise nobody would notice
            # drills that never run.
            results += [
                DrillResult(job.name, drill, "failed", 0, "invoke setup failed")
                for drill in job.drills
            ]
            continue
        for group in job.groups:
            ending, group_results = _run_group(job, group, attended)
            results += group_results
            if _was_interrupted(ending):
                return results + _list_not_run(jobs, results)
    return results


def exit_status(results: Sequence[DrillResult]) -> int:
    """Return 1 if a drill failed, 3 if none failed and one is inconclusive, else 0."""
    outcomes = {result.outcome for result in results}
    if "failed" in outcomes:
        return 1
    return 3 if "inconclusive" in outcomes else 0


def command(group: Group, junit: Path) -> list[str]:
    """Return the pytest command that runs a group's drills on a new cluster, which they share."""
    directory = paths.repository()
    argv = python.build_command("pytest")
    argv += ["--capture=no", "--show-capture=no", "-q", "-p", "no:cacheprovider"]
    argv += [f"--rootdir={directory}", f"--junitxml={junit}"]
    argv += ["--drill-fresh", str(directory / "scenarios")]
    argv += [f"--drill={name}" for name in group.drills]
    argv += [f"--drill-with={word}" for word in settings.words(group.settings)]
    return argv


def read(job: str, drills: Sequence[str], junit: Path, ending: TerminalExit) -> list[DrillResult]:
    """Return the results of drills from a JUnit file.

    A drill that is missing in the file did not run. It counts as failed, or as inconclusive if
    pytest was interrupted.
    """
    results: dict[str, DrillResult] = {}
    try:
        cases = list(ElementTree.parse(junit).iter("testcase"))
    except (OSError, ElementTree.ParseError):
        cases = []
    for case in cases:
        name = case.get("name", "")
        seconds = float(case.get("time", "0"))
        results[name] = DrillResult(job, name, _read_outcome(case), seconds, _read_reason(case))
    outcome: Outcome
    if _was_interrupted(ending):
        outcome = "inconclusive"
        reason = "interrupted"
    else:
        outcome = "failed"
        reason = f"did not run: pytest ended with status {ending.status}"
    return [results.get(name, DrillResult(job, name, outcome, 0, reason)) for name in drills]


def _list_not_run(jobs: Sequence[Job], results: Sequence[DrillResult]) -> list[DrillResult]:
    """Return a result for each drill that did not run because of the interruption."""
    done = {(result.job, result.drill) for result in results}
    not_run = []
    for job in jobs:
        for drill in job.drills:
            if (job.name, drill) not in done:
                not_run.append(DrillResult(job.name, drill, "inconclusive", 0, "interrupted"))
    return not_run


def _was_interrupted(ending: TerminalExit) -> bool:
    return ending.interrupted or ending.status in ENDED


def _run_group(job: Job, group: Group, attended: Run) -> tuple[TerminalExit, list[DrillResult]]:
    with tempfile.TemporaryDirectory(prefix="kubedrill-matrix-") as directory:
        junit = Path(directory) / "junit.xml"
        ending = attended(command(group, junit))
        return ending, read(job.name, group.drills, junit, ending)


def _provider_flags(job: Job) -> list[str]:
    # `setup` prepares this host for containers unless VMs are asked for.
    provider = job.cell.get("provider", CONTAINERS)
    return ["--provider", provider] if KINDS[provider].is_vm else []


def _read_outcome(case: ElementTree.Element) -> Outcome:
    """Return the outcome of a drill.

    An inconclusive drill stays inconclusive only if a busy CPU was the cause. Any other cause needs
    a fix, so the drill then counts as failed.
    """
    properties = _read_properties(case)
    if properties.get("verdict") == "inconclusive" and properties.get("cause") != "other":
        return "inconclusive"
    tags = {child.tag for child in case}
    if tags & {"failure", "error"}:
        return "failed"
    return "inconclusive" if "skipped" in tags else "passed"


def _read_reason(case: ElementTree.Element) -> str:
    """Return why a drill did not pass: its own reason, or a crash's error without traceback."""
    problem = next((child for child in case if child.tag in ("failure", "error", "skipped")), None)
    if problem is None:
        return ""
    text = _read_properties(case).get("reason") or problem.get("message") or problem.text or ""
    return " ".join(line.strip() for line in text.splitlines() if line.strip())[:300]


def _read_properties(case: ElementTree.Element) -> dict[str, str]:
    """Return what the pytest plugin recorded of a drill as data."""
    return {entry.get("name", ""): entry.get("value", "") for entry in case.iter("property")}


# Alias for code that was written against earlier releases.
Result = DrillResult
