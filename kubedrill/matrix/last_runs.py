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
    clusters = {job.name: _words_of_cell(job.cell) for job in jobs}
    # Drills add settings of their own. Only words that a cluster of the matrix has are compared.
    known = frozenset().union(*clusters.values())
    newest = {}
    for record in records:
        newest[record.name, _words(record.kubernetes, record.cluster) & known] = record
    found = []
    for job in jobs:
        for drill in job.drills:
            found.append(Combination(drill, job.cell, newest.get((drill, clusters[job.name]))))
    return found


def _words_of_cell(cell: Cell) -> frozenset[str]:
    return _words(cell["kubernetes"], kind_of_cluster(load(None, cell)))


def _words(kubernetes: str, cluster: str) -> frozenset[str]:
    """Return what tells clusters apart. The patch version and the number of workers do not."""
    nodes, _, settings = cluster.partition(" ")
    control_planes = nodes.partition("+")[0]
    return frozenset([minor_of(kubernetes), control_planes, *settings.split()])
