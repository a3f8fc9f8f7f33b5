"""Find in the history when each drill last ran on each cluster of the matrix."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.config.spec_loader import load
from kubedrill.config.versions import minor_of
from kubedrill.matrix.config import Cell
from kubedrill.matrix.plan import Job
from kubedrill.report.combinations import Combination
from kubedrill.results.history import Record, kind_of_cluster


def find(jobs: Sequence[Job], records: Sequence[Record]) -> list[Combination]:
    """Return each drill of these jobs on its cluster, with its newest record.

    Args:
        records: oldest first.
    """
    traits_by_job = {job.name: _list_traits_of_cell(job.cell) for job in jobs}
    # Drills add settings of their own. Only traits that a cluster of the matrix has are compared.
    matrix_traits = frozenset().union(*traits_by_job.values())
    newest_records = {}
    for record in records:
        traits = _list_traits(record.kubernetes, record.cluster) & matrix_traits
        newest_records[record.name, traits] = record
    combinations = []
    for job in jobs:
        for drill in job.drills:
            newest_record = newest_records.get((drill, traits_by_job[job.name]))
            combinations.append(Combination(drill, job.cell, newest_record))
    return combinations


def _list_traits_of_cell(cell: Cell) -> frozenset[str]:
    description = kind_of_cluster(load(None, cell))
    return _list_traits(cell["kubernetes"], description)


def _list_traits(kubernetes: str, description: str) -> frozenset[str]:
    """Return the words that tell clusters apart: not the patch version or the number of workers.

    Args:
        description: a cluster as the history describes it: its size, such as '3+2', and settings.
    """
    size, _, settings = description.partition(" ")
    control_planes = size.partition("+")[0]
    return frozenset([minor_of(kubernetes), control_planes, *settings.split()])
