"""Judge one run, or several runs on one application, as a whole."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.drill.judge import run_judge
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import CheckedDemand, RunRecord
from kubedrill.drill.judge.services import spared
from kubedrill.drill.judge.services.row_judge import EVENT_KEY, belongs_to_cell
from kubedrill.drill.judge.words import notes
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import Run
from kubedrill.drill.run.twins import shape


@dataclass(frozen=True)
class JudgedRun:
    """A run with its verdict, and with all that this was made from."""

    run: Run
    record: RunRecord
    measurements: Measurements


def conclude(runs: Sequence[JudgedRun], found: Sequence[Doubt] = ()) -> JudgedRun:
    """Return the first run, judged together with the others. It gets all omissions.

    Only now can it be told which Services were spared, and which names of `--accept` were needless.

    Args:
        found: further omissions, which belong to no run.
    """
    first, *others = runs
    services = [item.record.services for item in runs]
    new_omissions = omissions.rate([*found, *spared.list_omissions(services)], claims=())
    run = notes.add_notes(first.run, [item.text for item in new_omissions if item.exemption])
    if not any(item.has_aimed for item in services):
        run = notes.add_notes(run, _note_spared(runs))
    record = first.record
    all_omissions = [*run.recorded.omissions, *new_omissions]
    for other in others:
        all_omissions += other.run.recorded.omissions
        record = replace(
            record,
            demands=(*record.demands, *_list_omissions_of_cells(other.run)),
            other_runs=(*record.other_runs, run_judge.summarize(other.run)),
        )
    if others or new_omissions:
        recorded = replace(run.recorded, omissions=tuple(dict.fromkeys(all_omissions)))
        run = run_judge.judge_run(replace(run, recorded=recorded), record, first.measurements)
    if not any(item.record.ending.error for item in runs):
        # `--setting` implies the names of the twin's shape, whether they are needed or not.
        names = [name for name in record.accepted if name not in shape.NAMES]
        run = notes.add_notes(run, omissions.describe_unused(names, run.requirements))
    return JudgedRun(run, record, first.measurements)


def _note_spared(runs: Sequence[JudgedRun]) -> list[str]:
    """Return a note on each spared Service, unless a cell says so."""
    services = [item.record.services for item in runs if item.record.services.events]
    unknown = {name for item in services for name in item.unknown_pods}
    has_cells = any(item.run.has_cells for item in runs)
    sentences = spared.describe(services)
    return [text for name, text in sentences.items() if name in unknown or not has_cells]


def _list_omissions_of_cells(run: Run) -> list[CheckedDemand]:
    """Return these as demands without a cell, so that the report names their `--accept`."""
    demands = []
    for requirement in filter(belongs_to_cell, run.requirements):
        if requirement.kind == omissions.OMISSION_KIND and not requirement.proven:
            rule = {key: value for key, value in requirement.rule.items() if key != EVENT_KEY}
            demands.append(CheckedDemand(replace(requirement, rule=rule)))
    return demands
