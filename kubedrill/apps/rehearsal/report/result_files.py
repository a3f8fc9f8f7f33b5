"""Write the report files of a rehearsal, its suggested fixes, and the copy for `--out`."""

import contextlib
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubedrill.apps.checkup.findings import describe_held_back
from kubedrill.apps.checkup.fixes import component
from kubedrill.apps.rehearsal.plan.rehearsal_plan import EVENTS_RUN_NAME, RehearsalPlan
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.words import notes
from kubedrill.drill.report import cells, junit, publish, writer
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Run, Sample
from kubedrill.drill.run import record_files
from kubedrill.drill.run.output import repeat_command
from kubedrill.drill.run.running.conclusion import JudgedRun
from kubedrill.drill.run.running.run_record import PageWriter
from kubedrill.system import dry_run, locks, paths
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.masking.masks import SECRETS

# Subdirectories of a report: the kustomize component, and the report of the run with the fixes.
FIXES_DIRECTORY = "fixes"
_WITH_FIXES_DIRECTORY = "with-fixes"
# The files that are copied to `--out`. Logs and commands are not, since CI may publish the copy.
_PUBLISHED_PATTERNS = ("index.html", "report.json", "junit.xml", "summary.md", "drill-*.html")


@dataclass(frozen=True)
class RehearsalResult:
    """A judged run, with the values that it was judged from, and the directory of its report.

    Args:
        old_version_crashed: whether the old version of `--from` has failed by its own fault.
        adaptations: the notes on how the manifests were changed to fit the cluster.
        original: the run's own directory, if `directory` is the copy in `--out`.
        later_runs: by the name of its page beside this run's, each further run.
    """

    run: Run
    record: RunRecord
    measurements: Measurements
    directory: Path
    old_version_crashed: bool = False
    adaptations: frozenset[str] = frozenset()
    original: Path | None = None
    later_runs: Mapping[str, RehearsalResult] = frozendict()

    @property
    def samples(self) -> Mapping[str, Sequence[Sample]]:
        return self.measurements.samples

    @property
    def judged(self) -> JudgedRun:
        return JudgedRun(self.run, self.record, self.measurements)


@contextlib.contextmanager
def reserve_out_directory(out: Path | None) -> Iterator[None]:
    """Create and lock the directory of `--out` before the rehearsal, so that errors show early."""
    if out is None:
        yield
        return
    with locks.lock_directory(out):
        try:
            if out.exists() or not dry_run.is_on():
                out.mkdir(parents=True, exist_ok=True)
            existing = [
                name
                for name in (*_PUBLISHED_PATTERNS, FIXES_DIRECTORY, _WITH_FIXES_DIRECTORY)
                if any(out.glob(name))
            ]
        except OSError as error:
            raise KubedrillError(f"--out: {out} cannot be created: {error.strerror}") from error
        if existing:
            problem = f"--out: {out} has {existing[0]} already; nothing was changed"
            raise InvalidSpec(problem, todo=["name a new directory"])
        yield


def link_later_runs(first: RehearsalResult, later: Sequence[RehearsalResult]) -> RehearsalResult:
    """Put the pages of later runs beside that of the first run, and name them in its notes."""
    remarks = []
    later_runs = {}
    background = first.run.background
    for result in later:
        page = f"drill-{result.run.drill}.html"
        later_runs[page] = result
        paths.copy_atomically(result.directory / "index.html", first.directory / page)
        pointer = f"its own report is beside this one: {page}"
        # This is not a drill, but the run of the ordinary events, which follows the run of a
        # release.
        if result.run.drill == EVENTS_RUN_NAME:
            remarks += [note for note in result.run.notes if note not in first.run.notes]
            background += tuple(note for note in result.run.background if note not in background)
            remarks.append(f"the timeline of the other events is beside this page: {page}")
        else:
            remarks.append(f"{result.run.drill}: {result.run.verdict}; {pointer}")
    run = replace(first.run, background=background)
    joined = replace(first, run=notes.add_notes(run, remarks), later_runs=later_runs)
    return write(joined) if later else joined


def finish_report(
    plan: RehearsalPlan,
    result: RehearsalResult,
    fixed: RehearsalResult | None,
    out: Path | None,
    pages: PageWriter,
) -> RehearsalResult:
    """Add the fixes and their table to a report, and copy it to `out`.

    Args:
        fixed: the result of the second run, with the fixes; None if there was none.
    """
    run = _fold_adaptations(result.run, result.adaptations)
    # Record the command that repeats this run.
    run = repeat_command.add_to_run(run, result.directory)
    manifests = plan.manifests
    run = _add_fix_results(run, plan, fixed)
    if manifests.has_fixes and run.has_cells:
        files = component.render_files(manifests.findings, manifests.inventory)
        component.write(result.directory / FIXES_DIRECTORY, SECRETS.in_data(files))
    result = write(replace(result, run=run), pages)
    if out is None:
        return result
    _publish(result, out)
    if fixed is not None:
        _publish(fixed, out / _WITH_FIXES_DIRECTORY)
    return replace(result, directory=out, original=result.directory)


def _add_fix_results(run: Run, plan: RehearsalPlan, fixed: RehearsalResult | None) -> Run:
    """Write the report of the run with the fixes. Return `run` with those cells, and notes."""
    manifests = plan.manifests
    if fixed is not None:
        write(fixed)
        run = replace(run, table=replace(run.table, with_fixes=fixed.run.table.cells))
        if fixed.run.verdict != "passed":
            run = notes.add_notes(run, [f"with the fixes: {fixed.run.bare_reason}"])
    if plan.settings.with_fixes and not manifests.has_fixes:
        remark = "no change is safe to make for you, so nothing was played with fixes"
        run = notes.add_notes(run, [remark])
    if plan.settings.with_fixes:
        # Say which patches were withheld as unsafe.
        run = notes.add_notes(run, describe_held_back(manifests.findings))
    return run


def _fold_adaptations(run: Run, adaptations: frozenset[str]) -> Run:
    """If there are several adaptations, show only their count in the summary.

    The single notes go to `background`, which only the full report shows.
    """
    if len(adaptations) < 2:
        return run
    count_note = f"{len(adaptations)} settings were adapted to this cluster; the report lists them"
    adaptation_notes = tuple(note for note in run.notes if note in adaptations)
    return notes.add_notes(
        replace(run, background=(*run.background, *adaptation_notes)), [count_note]
    )


def write(result: RehearsalResult, pages: PageWriter = writer) -> RehearsalResult:
    """Write all files of a report anew, or none."""
    contents = {
        run_files.FILE: run_files.render(result.run),
        record_files.RECORD_FILE: record_files.render(result.record),
        "summary.md": cells.markdown(SECRETS.in_data(result.run)),
    }
    with paths.staging(result.directory, contents):
        pages.write(result.run, result.samples, result.directory)
    return result


def _publish(result: RehearsalResult, target: Path) -> None:
    source = result.directory
    public_run = publish.Censor(source).in_data(result.run)
    contents: dict[str, str | bytes] = {
        run_files.FILE: run_files.render(public_run),
        "junit.xml": junit.xml(public_run),
        "summary.md": cells.markdown(public_run),
    }
    for page, shown in {"index.html": result, **result.later_runs}.items():
        contents[page] = publish.render_page(shown.run, shown.samples, shown.directory)
    with paths.staging(target, contents):
        if (source / FIXES_DIRECTORY).exists():
            with paths.replacing(target / FIXES_DIRECTORY) as unfinished:
                shutil.copytree(source / FIXES_DIRECTORY, unfinished)
