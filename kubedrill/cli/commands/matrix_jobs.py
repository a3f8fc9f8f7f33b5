"""Run jobs of the nightly matrix on this host, one after another: `kubedrill matrix --run`."""

import contextlib
import textwrap
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from kubedrill.cli.commands import host, matrix_night
from kubedrill.cli.drill_runs import launch
from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cluster.config.node_kinds import CONTAINERS, KINDS
from kubedrill.drill.nightly import default_build
from kubedrill.drill.nightly.plan import Group, Job
from kubedrill.drill.results import history, nights, outcomes, run_files
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run import discovery, settings
from kubedrill.system import dry_run
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.command_line import CommandLine
from kubedrill.system.terminal.console import Console, fail, several

# The maximum length of a reason in the table, in characters.
_MAX_REASON_LENGTH = 300


@dataclass(frozen=True)
class EntryGroup(Group):
    """An entry of the user's file, with all that it asks for. The request may hold secrets."""

    request: DrillRequest = field(repr=False)


def run_jobs(
    console: Console,
    jobs: Sequence[Job],
    ledger: Ledger,
    part: matrix_night.PartRequest | None = None,
) -> int:
    """Run jobs, print a table of their drills, and return the exit status.

    If a job fails or crashes, the others still run. A signal ends all of them.

    Args:
        part: where to record the night, whose summary then takes the place of the table.
    """
    recording: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
    if part:
        matrix_night.check_directory(part)
        recording = matrix_night.recording(console, part, [job.name for job in jobs], ledger)
    change = f"run {several(len(jobs), 'job')} on temporary clusters"
    if not all(job.entry for job in jobs):
        change = f"set up your machine, and {change}"
    dry_run.stop_before_change(change, _describe_plan(jobs))
    with recording:
        _run_all(console, jobs, ledger, part.plan.project if part else "")

    judged = [nights.judge_strictly(outcome) for outcome in ledger.outcomes]
    if not part:
        _print_table(console, judged)
        for problem in ledger.problems:
            console.line(problem)
    verdicts = [outcome.verdict for outcome in judged]
    if ledger.problems:
        verdicts.append(outcomes.ERROR)
    verdict = outcomes.INTERRUPTED if ledger.is_interrupted else outcomes.find_worst(verdicts)
    if part and (part.shard or part.job):
        console.line(f"the jobs of this part alone, which give its exit status: {verdict}")
    return outcomes.EXIT_STATUS[verdict]


def _run_all(console: Console, jobs: Sequence[Job], ledger: Ledger, project: str) -> None:
    # Enter all drills in the ledger first, so that those that never start are reported, too. For
    # each job and each of its groups, keep the positions of the drills in the ledger.
    indexes_by_job = []
    for job in jobs:
        indexes_by_job.append(
            [ledger.expect(group.drills, job=job.name, entry=job.entry) for group in job.groups]
        )
    try:
        for number, job in enumerate(jobs):
            title = f"job {number + 1} of {len(jobs)}: {job.name}"
            console.say(f"{title}, about {job.minutes:.0f} minutes: {', '.join(job.drills)}")
            _run_job(console, job, ledger, indexes_by_job[number], project)
    except KeyboardInterrupt:
        ledger.is_interrupted = True


def _describe_plan(jobs: Sequence[Job]) -> list[str]:
    lines = []
    for job in jobs:
        lines.append(f"{job.name}, about {job.minutes:.0f} minutes:")
        for group in job.groups:
            cluster = " ".join(settings.words(group.settings))
            drills = ", ".join(group.drills)
            lines.append(f"  {drills} with {cluster}" if cluster else f"  {drills}")
    return lines


def _run_job(
    console: Console, job: Job, ledger: Ledger, indexes_by_group: Sequence[range], project: str
) -> None:
    """Prepare this host, and run each group of drills on a new cluster.

    Raises:
        KeyboardInterrupt: a signal has ended the job.
    """
    provider = job.cell.get("provider", CONTAINERS)
    try:
        if not job.entry:  # the user's own night installs as little as `scenario` does
            host.setup(console, provider if KINDS[provider].is_vm else CONTAINERS)
    except KubedrillError as error:
        fail(error)
        for indexes in indexes_by_group:
            ledger.end_unfinished(indexes, outcomes.ERROR, f"kubedrill setup failed: {error.what}")
        return
    for group, indexes in zip(job.groups, indexes_by_group, strict=True):
        if not group.drills:  # a request without names would run all drills
            continue
        entry = history.qualify_entry(job.entry, project)
        request = replace(_build_request(group), entry=entry, is_night=True)
        launch.run_drills(request, ledger, indexes, console)
        if job.needs_default_build:
            _note_fallbacks(job, ledger, indexes, is_vm=KINDS[provider].is_vm)
        if ledger.is_interrupted:
            raise KeyboardInterrupt
        # A drill that still has no outcome was not found, as in a plan of another version.
        ledger.end_unfinished(indexes, outcomes.ERROR, "this kubedrill has no such drill")


def _note_fallbacks(job: Job, ledger: Ledger, indexes: range, *, is_vm: bool) -> None:
    """Add a problem to the ledger for each other build than the default one that these drills had.

    Each report is read, since a first cluster that does not come up changes the next one's build.
    """
    for index in indexes:
        report = ledger.outcomes[index].report
        if report is None:
            continue
        try:
            node_parts = run_files.load(report.parent).software.parts
        except OSError:  # a lost report must not end the other jobs
            node_parts = ()
        fallback = default_build.describe_fallback(node_parts, is_vm=is_vm)
        problem = f"job {job.name} did not get the default build: its nodes had {fallback}"
        if fallback and problem not in ledger.problems:
            ledger.problems.append(problem)


def _build_request(group: Group) -> DrillRequest:
    if isinstance(group, EntryGroup):
        return group.request
    words = tuple(settings.words(group.settings))
    return DrillRequest(
        names=tuple(group.drills),
        directories=(discovery.built_in_directory(),),
        settings=words,
        fresh=True,
        command_line=CommandLine("scenario", {"setting": words, "fresh": True}),
    )


def _print_table(console: Console, judged: Sequence[DrillOutcome]) -> None:
    rows = []
    for outcome in judged:
        reason = "" if outcome.verdict == outcomes.PASSED else outcome.reason
        short_reason = textwrap.shorten(reason, _MAX_REASON_LENGTH, placeholder=" ...")
        duration = f"{outcome.with_cluster:.0f} s"
        rows.append((outcome.job, outcome.drill, outcome.verdict, duration, short_reason))
    console.line()
    console.table(("job", "drill", "verdict", "took", "why"), rows)
    counts = Counter({outcomes.PASSED: 0, outcomes.FAILED: 0, outcomes.INCONCLUSIVE: 0})
    counts.update(outcome.verdict for outcome in judged)
    console.line(", ".join(f"{count} {verdict}" for verdict, count in counts.items()))
