"""Rules about files that cannot be installed as they are. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from kubedrill.application.api_server import validation
from kubedrill.application.objects import Located
from kubedrill.application.workloads import Inventory
from kubedrill.checkup.declaration import Problem, rule

_REFUSALS_AT_MOST = 10


@rule(
    "refused",
    rank=1,
    severity="error",
    about="The API would refuse an object",
    fix="",
    explains=(),
    provable=None,
)
def refused(inventory: Inventory) -> Iterator[Problem]:
    """Find objects with a version, a field or a value that no supported Kubernetes accepts."""
    for item in (*inventory.everything, *inventory.later_hooks):
        if not isinstance(item, Located):
            continue
        for field, why in item.refusals[:_REFUSALS_AT_MOST]:
            advice = "correct it"
            if item.template and not item.is_of_chart and field == ("apiVersion",):
                flag = f"--api-versions GROUP/VERSION/{item['kind']}"
                advice += f"; if the chart chooses by the cluster, render it with {flag}"
            yield Problem(
                item,
                what=f"the API would refuse this {item['kind']}: {why}",
                hurts="the installation fails, or goes on without it",
                hazard=advice,
                field=field,
            )
    if not inventory.of_files:
        return
    for workload in inventory.workloads:
        for field, why in validation.find_repeated_keys(workload.template):
            yield Problem(
                workload,
                what=why,
                hurts="server-side apply refuses that",
                hazard="keep only the last one",
                note=not (isinstance(workload.item, Located) and workload.item.template),
                field=field,
                unknown="your tool uses it, as Helm 4 does",
            )


@rule(
    "defined-twice",
    rank=2,
    severity="warning",
    about="An object has two different definitions",
    fix="",
    explains=(),
    provable=None,
)
def defined_twice(inventory: Inventory) -> Iterator[Problem]:
    """Find objects that replace another definition, as when two environments are read together."""
    for item in inventory.items:
        if not isinstance(item, Located):
            continue
        for earlier in item.replaces:
            yield Problem(
                item,
                what=f"this {item['kind']} differs from the one at {earlier.place()}",
                hurts="the earlier definition is neither examined nor installed",
                hazard="examine one environment at a time, or remove one definition",
                field=("metadata", "name"),
            )
