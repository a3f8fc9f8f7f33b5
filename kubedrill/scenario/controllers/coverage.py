"""Decide whether a drill has seen enough of the user's workloads to pass. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from kubedrill.judge.findings.controllers import ControllerRow, NoEvidence, Unmeasured
from kubedrill.scenario.controllers.demands import ControllerDemands
from kubedrill.scenario.controllers.workloads import is_users


def add_doubts(
    rows: Sequence[ControllerRow | Unmeasured],
    workloads: Mapping[str, str],
    frozen: Collection[str],
    demands: ControllerDemands,
) -> list[ControllerRow | Unmeasured]:
    """Return the rows, with those marked as doubts that forbid a pass.

    The rows of the user's workloads come first, and among them the worst.

    Args:
        frozen: the workloads whose leaders were frozen. Their takeover is a measurement.
    """
    lost_workloads = {workloads.get(pod) for pod in demands.lost_pods}
    measured_workloads = [*frozen, *(row.name for row in rows if isinstance(row, ControllerRow))]
    is_measured = any(
        is_users(name) and name not in demands.bystanders for name in measured_workloads
    )
    is_measured = is_measured or bool(demands.reactions or demands.has_requests)
    marked_rows: list[ControllerRow | Unmeasured] = []
    for row in rows:
        if row.name in lost_workloads and row.is_ok:
            marked_rows.append(Unmeasured(row.name, NoEvidence.LOST, is_doubt=True))
        elif isinstance(row, Unmeasured) and row.name not in demands.bystanders:
            marked_rows.append(replace(row, is_doubt=not is_measured))
        else:
            marked_rows.append(row)
    for resource in sorted(demands.lost_resources):
        marked_rows.append(Unmeasured(f"a watcher of {resource}", NoEvidence.LOST, is_doubt=True))
    return sorted(marked_rows, key=_rank)


def _rank(row: ControllerRow | Unmeasured) -> tuple[bool, ...]:
    is_deaf = isinstance(row, ControllerRow) and row.after is None
    return not is_users(row.name), row.is_ok, not is_deaf
