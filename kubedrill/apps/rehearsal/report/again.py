"""Judge a saved rehearsal again and rewrite its report, for `report --again`."""

from dataclasses import replace
from itertools import filterfalse
from pathlib import Path

from kubedrill.apps.rehearsal import evidence as evidence_file
from kubedrill.apps.rehearsal.judge import table, verdict
from kubedrill.apps.rehearsal.report import result_files
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import rejudge
from kubedrill.system.errors import KubedrillError


def has_evidence(directory: Path) -> bool:
    """Return whether a directory holds a rehearsal's evidence."""
    return (directory / evidence_file.FILE).exists()


def judge_again(directory: Path) -> tuple[Run, Run]:
    """Judge a saved rehearsal again and rewrite its report. Return the old and the new run.

    Raises:
        KubedrillError: the run, its evidence or its samples cannot be read. Nothing is changed.
    """
    saved, samples = rejudge.read(directory)
    problem = f"the rehearsal in {directory} cannot be judged again"
    try:
        evidence = evidence_file.load(directory)
    except (OSError, ValueError) as error:
        raise KubedrillError(problem, evidence=[f"{evidence_file.FILE} is not readable"]) from error
    # A run that was aborted before its events has no samples, which is no error.
    missing = [row.name for row in evidence.rows if row.probe_name not in samples]
    if missing and evidence.played.events:
        raise KubedrillError(problem, evidence=[f"the samples of {missing[0]} are missing"])
    with rejudge.refusing_damage(directory):
        # Drop the requirements of the table's cells, which are made again. Those of a drill that
        # `--event` added stay.
        drill_requirements = tuple(filterfalse(table.belongs_to_cell, saved.requirements))
        run = replace(saved, requirements=drill_requirements)
        run = verdict.judge(rejudge.recalculate_figures(run, samples), samples, evidence)
        result_files.write(result_files.RehearsalResult(run, samples, evidence, directory))
    return saved, run
