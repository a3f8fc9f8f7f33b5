"""Record a night in its directory, and join its parts: `matrix --out` and `matrix --join`."""

import contextlib
import os
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path

from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.drill.nightly import project
from kubedrill.drill.nightly.config import Cell
from kubedrill.drill.nightly.plan import Job, MatrixPlan
from kubedrill.drill.report import junit, publish
from kubedrill.drill.report.night import cell_results, selection, views
from kubedrill.drill.report.night import directory as night_directory
from kubedrill.drill.report.night.model import NightSummary
from kubedrill.drill.results import history, nights, outcomes, private_hosts
from kubedrill.drill.results.nights import PARTS, CellResult, NightCell, NightPart, NightPlan
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.system import dry_run, paths
from kubedrill.system.documents import reading
from kubedrill.system.errors import NotFound
from kubedrill.system.masking.masks import PRIVATE, SECRETS
from kubedrill.system.terminal.console import Console


@dataclass(frozen=True)
class PartRequest:
    """Which night a run is part of, and where it is recorded.

    Args:
        out: the night's directory; None for a new one in the state directory.
        shard: the value of --shard, or ''. With `job`, that of --job, it names the part.
        publishes_all: whether the directory also gets logs and production's host names.
    """

    plan: NightPlan
    out: Path | None
    shard: str = ""
    job: str = ""
    publishes_all: bool = False

    @property
    def name(self) -> str:
        """The name of the part's directory: 'shard-1-of-2', 'job-NAME' or 'all'."""
        words = ["job", self.job] if self.job else []
        if self.shard:
            words += ["shard", self.shard.replace("/", "-of-")]
        return re.sub(r"[^\w.-]", "_", "-".join(words)) or "all"


def plan_night(jobs: Sequence[Job]) -> NightPlan:
    cells = []
    for job in jobs:
        # In the user's file, a job has one group, whose settings are the values of the axes.
        variant = _convert_cell(job.groups[0].settings if job.entry else job.cell)
        cells += [NightCell(job.entry or drill, variant, job.name, drill) for drill in job.drills]
    return NightPlan("", tuple(cells))


def plan_night_of_file(planned: MatrixPlan, file: Path) -> NightPlan:
    """Return the cells of the user's file, with those that cannot run."""
    cells = list(plan_night(planned.jobs).cells)
    for skip in planned.skipped:
        cells.append(NightCell(skip.entry, _convert_cell(skip.cell), "", skip.drill, skip.why))
    digest = sha256(reading.read_bytes(file)).hexdigest()
    return NightPlan(file.name, tuple(cells), digest, project.identify(file))


def _convert_cell(cell: Cell) -> dict[str, str]:
    return {axis: str(value) for axis, value in cell.items()}


def check_directory(request: PartRequest) -> None:
    """Raise if the part cannot be recorded. This changes nothing, so a dry run calls it, too."""
    if request.out:
        night_directory.check_room(request.out, request.name, _begin_part(request.plan))


@contextlib.contextmanager
def recording(
    console: Console, request: PartRequest, jobs: Collection[str], ledger: Ledger
) -> Iterator[None]:
    """Record each change of the ledger in the night's directory, and print the summary at the end.

    An outcome belongs to the cell that has its job, and its entry (or else its drill) as row.

    Args:
        jobs: the names of the jobs that this part runs.
    """
    check_directory(request)
    directory = request.out or paths.new_folder(paths.state() / "nights")
    recorder = _Recorder(request, directory, jobs, ledger)
    with night_directory.lock(directory):
        # Check again, since another part may have begun meanwhile.
        night_directory.require_room(directory, request.name, _begin_part(request.plan))
        recorder.save()
    console.say(f"the night's page: {directory / night_directory.PAGE}")
    ledger.on_change = recorder.try_to_save
    yield
    with night_directory.lock(directory):
        summary = recorder.save(has_ended=True)
    _print_summary(console, summary, directory)


def join(console: Console, directory: Path) -> int:
    """Write the summary of the parts in a directory, and return the exit status of the night."""
    found = nights.find_parts(directory)
    is_empty = not found.readable and not found.unreadable
    # A page that is left without its parts must not stay green.
    if is_empty and not (directory / night_directory.PAGE).exists():
        raise NotFound(
            f"there is no part of a night in {directory}",
            evidence=[f"no file matches {directory / PARTS}/*/{nights.RECORD}"],
            todo=["copy into it the content of each directory that `matrix --run --out` wrote"],
        )
    night_directory.require_own_files(directory)
    dry_run.stop_before_change(f"write the summary in {directory}, and add to the history")
    with night_directory.lock(directory):
        summary = night_directory.refresh(directory)
    _print_summary(console, summary, directory)
    # If tonight's parts were refused for a used directory, its old parts must not pass for them.
    if summary.verdict == outcomes.PASSED and _is_over(found.readable.values()):
        console.line("INCONCLUSIVE: these parts are of an earlier night; none is of tonight")
        return outcomes.EXIT_STATUS[outcomes.INCONCLUSIVE]
    return outcomes.EXIT_STATUS[summary.verdict]


def _is_over(parts: Iterable[NightPart]) -> bool:
    now = datetime.now(UTC)
    return all(selection.is_of_earlier_night(part, now, _read_night_id()) for part in parts)


def _read_night_id() -> str:
    return os.environ.get("KUBEDRILL_NIGHT_ID", "")


def _print_summary(console: Console, summary: NightSummary, directory: Path) -> None:
    views.print_summary(summary, directory, console)
    console.line(f"\npage: {directory / night_directory.PAGE}")


def _begin_part(plan: NightPlan) -> NightPart:
    now = datetime.now(UTC)
    night_id = _read_night_id()
    return NightPart(plan, started=now, updated=now, state="running", results=(), night_id=night_id)


class _Recorder:
    """Writes the directory of one part from the ledger."""

    def __init__(
        self, request: PartRequest, night: Path, jobs: Collection[str], ledger: Ledger
    ) -> None:
        self._night = night
        self._publishes_all = request.publishes_all
        self._directory = night / PARTS / request.name
        self._cells = [cell for cell in request.plan.cells if cell.job in jobs and not cell.why_not]
        self._ledger = ledger
        self._part = _begin_part(request.plan)
        self._older_lines = set(history.read_lines())
        # Not by report: a search rewrites that of its failure when the shrinking has ended.
        self._results_by_outcome: dict[DrillOutcome, CellResult] = {}

    def try_to_save(self) -> None:
        """Save the part. A full disk ends no drill: the last save tries again, and reports it."""
        with contextlib.suppress(OSError), night_directory.lock(self._night):
            self.save()

    def save(self, *, has_ended: bool = False) -> NightSummary:
        """Save the part, and return the new summary of the night. The caller holds the lock."""
        results = tuple(self._mask_result(self._find_result(cell)) for cell in self._cells)
        plan = self._part.plan
        cells = tuple(replace(cell, why_not=self._mask(cell.why_not)) for cell in plan.cells)
        part = replace(
            self._part,
            plan=replace(plan, cells=cells),
            updated=datetime.now(UTC),
            results=results,
            problems=self._mask(tuple(self._ledger.problems)),
        )
        if has_ended:
            part = replace(part, state="interrupted" if self._ledger.is_interrupted else "finished")
        nights.save_part(part, self._directory)
        paths.write_atomically(self._directory / "junit.xml", junit.build_night_xml(results))
        paths.write_atomically(self._directory / nights.HISTORY, self._select_history())
        return night_directory.refresh(self._night)

    def _mask[Data](self, data: Data) -> Data:
        masked = SECRETS.in_data(data)
        return masked if self._publishes_all else PRIVATE.in_data(masked)

    def _mask_result(self, result: CellResult) -> CellResult:
        """Mask all but the names by which a result is found. An entry may be named after a host."""
        masked = self._mask(result)
        return replace(masked, row=result.row, variant=result.variant, report=result.report)

    def _find_result(self, cell: NightCell) -> CellResult:
        runs = [
            outcome
            for outcome in self._ledger.outcomes
            if (outcome.job, outcome.entry or outcome.drill) == (cell.job, cell.row)
        ]
        results = [self._convert(cell, outcome) for outcome in runs]
        worst = nights.select_worst(results or [CellResult(cell.row, cell.variant, "not run")])
        return cell_results.add_cuts(worst, runs) if any(run.cut for run in runs) else worst

    def _convert(self, cell: NightCell, outcome: DrillOutcome) -> CellResult:
        """Return the result of an outcome, and copy its report if that is new."""
        result = cell_results.build_result(cell, outcome)
        if outcome.report is None:
            return result
        if outcome not in self._results_by_outcome:
            source = outcome.report.parent
            try:
                PRIVATE.add(private_hosts.load(source))  # the run's process has found more
                result = cell_results.add_report(result, outcome, source)
                target = self._directory / source.name
                publish.copy_run(
                    source, target, self._night / PARTS, publishes_all=self._publishes_all
                )
            except (OSError, ValueError) as error:  # the verdict must not be lost with its report
                sentence = f"{result.sentence} (its report was not copied: {error})"
                return replace(result, sentence=sentence, report="")
            self._results_by_outcome[outcome] = result
        return self._results_by_outcome[outcome]

    def _select_history(self) -> str:
        """Return the history's lines of runs since this part began."""
        new_lines = [line for line in history.read_lines() if line not in self._older_lines]
        return "".join(f"{line}\n" for line in new_lines if history.parse_run(line))
