"""Find when each drill last ran on each kind of cluster in the nightly CI matrix.

A drill is a test that breaks a cluster and measures the downtime. A `Job` is a list of drills for
one "cell" of the matrix: one combination of cluster settings. The "history" has a `Record` for each
earlier run, which describes its cluster in words. Records are matched to cells by "traits": the set
of words that distinguish clusters. `report --publish` shows the result as a page.
"""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.config.spec_loader import load as load_spec
from kubedrill.config.versions import minor_of
from kubedrill.matrix.config import Cell
from kubedrill.matrix.plan import Job
from kubedrill.report.combinations import Combination
from kubedrill.results.history import Record, kind_of_cluster


def find(jobs: Sequence[Job], records: Sequence[Record]) -> list[Combination]:
    """Return each pair of a drill and a cell in these jobs, with its newest record, if any.

    Args:
        records: the history, oldest first.
    """
    traits_by_job = {job.name: _list_traits_of_cell(job.cell) for job in jobs}
    # A drill may add settings of its own to a cluster, so compare only traits that some cell has.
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
    spec = load_spec(None, cell)  # no configuration file, only the cell's settings
    description = kind_of_cluster(spec)
    return _list_traits(cell["kubernetes"], description)


def _list_traits(kubernetes: str, description: str) -> frozenset[str]:
    """Return a cluster's traits: its minor version, its control plane count, and its settings.

    The patch version and the number of workers are left out.

    Args:
        description: a cluster as the history describes it: its size, such as '3+2' for three
            control planes and two workers, followed by its settings.
    """
    size, _, settings = description.partition(" ")
    control_planes = size.partition("+")[0]
    return frozenset([minor_of(kubernetes), control_planes, *settings.split()])
