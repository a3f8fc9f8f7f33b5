"""Make the jobs of a file of drills: one for each combination, with a cluster of its own."""

import contextlib
import itertools
import os
import re
import sys
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from kubedrill.cli.commands import matrix
from kubedrill.cli.commands.matrix_jobs import EntryGroup
from kubedrill.cli.drill_runs import search_flags
from kubedrill.cli.own_night import flags
from kubedrill.cli.own_night.combinations import EntryVariant, FileCheck, Runnable
from kubedrill.cli.task import CommandTask
from kubedrill.cluster.config import versions
from kubedrill.drill.nightly import config, drill_file
from kubedrill.drill.nightly.config import Table
from kubedrill.drill.nightly.drill_file import MAX_COMBINATIONS, DrillFile, FileEntry, FileProblem
from kubedrill.drill.nightly.plan import Job, MatrixPlan, Skipped, estimate_own_job_minutes
from kubedrill.drill.run import discovery
from kubedrill.production.runbook.cuts import cut
from kubedrill.system import dry_run
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.terminal_text import printable

# A job's name is part of file names, which have at most 255 bytes.
_MAX_NAME_BYTES = 160
# For the minutes of a job: only its run tells how many cuts a runbook has.
_USUAL_CUTS = 10


def build_plan(
    console: Console, path: Path, scenario: CommandTask, *, shard: str = "", job: str = ""
) -> MatrixPlan:
    """Check a whole file, and return its jobs, which depend on neither this host nor its history.

    Args:
        scenario: the command whose flags the file has.
        shard: with `job`, the flags that choose the jobs whose inputs are checked, too.
    """
    file = drill_file.read(path, flags.list_flags(scenario), os.environ)
    file = _divide_entries(file)
    # The checks run in the file's directory, as the drills will. So every relative path begins
    # there, whichever flag, setting or runbook has it.
    with contextlib.chdir(file.directory):
        check = FileCheck(console, file, scenario)
        combinations = check.run()
    built_in_drills = discovery.drills(discovery.built_in_directory())
    table = config.load(drills=[drill.name for drill in built_in_drills])
    jobs: list[Job] = []
    used_names: set[str] = set()
    combinations_by_job = {}
    skipped = []
    for combination in combinations:
        entry = combination.entry
        result = combination.result
        if isinstance(result, KubedrillError):
            reason = printable("; ".join([result.what, *result.evidence]))
            skipped.append(Skipped(entry.drill, combination.variant, reason, entry.name))
        else:
            name = _name_job(combination, used_names)
            used_names.add(name.casefold())
            combinations_by_job[name] = combination
            jobs.append(_build_job(name, combination, result, table))
    chosen_jobs = matrix.select_jobs(jobs, shard, job)
    with contextlib.chdir(file.directory):
        check.check_inputs([combinations_by_job[chosen.name] for chosen in chosen_jobs])
    for version in sorted({str(chosen.cell["kubernetes"]) for chosen in chosen_jobs}):
        for warning in versions.warn_if_untested(version):
            console.say(warning)
    return MatrixPlan(tuple(jobs), tuple(skipped))


def preview_plan(console: Console, path: Path, scenario: CommandTask) -> MatrixPlan:
    """Like `build_plan`, but the checks build nothing, and warn on standard error."""
    with dry_run.enabled(), contextlib.redirect_stdout(sys.stderr):
        return build_plan(console, path, scenario)


def _divide_entries(file: DrillFile) -> DrillFile:
    """Return a file with the parts of each `interrupt: each/N`. Raise if they are too many."""
    entries: list[FileEntry] = []
    count = 0
    for entry in file.entries:
        parts = _divide_cuts(entry)
        entries += parts
        count += len(parts) * entry.count_variants()
        if count > MAX_COMBINATIONS:
            problem = (
                f"with {entry.name}, the file has more than {MAX_COMBINATIONS} combinations, "
                "since each/N counts N times"
            )
            advice = "lower N, limit drills to some values with `only`, or divide the file"
            file.require_no_problems([FileProblem(entry.line, problem, todo=(advice,))])
    return replace(file, entries=tuple(entries))


def _divide_cuts(entry: FileEntry) -> list[FileEntry]:
    """Return an entry for each part of `interrupt: each/N`; for any other, the entry itself."""
    entries = []
    for value in entry.values:
        parts = cut.divide(str(value.value)) if value.flag.name == "interrupt" else []
        others = [other for other in entry.values if other is not value]
        for part in parts:
            name = f"{entry.name}-{part.part}-of-{part.parts}"
            values = (*others, replace(value, value=str(part)))
            entries.append(replace(entry, name=name, values=values))
    return entries or [entry]


def _name_job(combination: EntryVariant, used_names: Collection[str]) -> str:
    """Return a name such as 'failover-1.34', with a number if that is taken."""
    words = "-".join([combination.entry.name, *combination.variant.values()])
    name = re.sub(r"[^\w.-]+", "_", words).encode()[:_MAX_NAME_BYTES].decode(errors="ignore")
    names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
    return next(name for name in names if name.casefold() not in used_names)


def _build_job(name: str, combination: EntryVariant, runnable: Runnable, table: Table) -> Job:
    entry = combination.entry
    spec = runnable.spec
    cell = {"kubernetes": spec.wanted_kubernetes(), "provider": spec.provider}
    each_cut = runnable.request.each_cut
    run_count = 1 + _USUAL_CUTS / each_cut.parts if each_cut else 1
    minutes = estimate_own_job_minutes(table, entry.drill, combination.variant) * run_count
    # The table has the minutes of a search of the default length.
    minutes += runnable.request.search.minutes - search_flags.DEFAULT_MINUTES
    return Job(
        name,
        cell,
        (EntryGroup(combination.variant, (entry.drill,), runnable.request),),
        round(minutes, 1),
        entry=entry.name,
        upgrade_to=_find_upgrade_version(entry.drill, runnable, table),
    )


def _find_upgrade_version(drill: str, runnable: Runnable, table: Table) -> str:
    """Return the version to which a drill or its runbook upgrades the cluster; '' if none."""
    runbook = runnable.request.runbook
    if runbook:
        return runbook.upgrade_to
    if drill not in table.builds:
        return ""
    start = runnable.spec.kubernetes
    return versions.next_minor(versions.minor_of(versions.FIXED.get(start, start)))
