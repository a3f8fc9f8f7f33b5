"""Find out from the history how long drills took on this kind of host."""

from __future__ import annotations

import re
import statistics
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubedrill.config.spec_loader import load
from kubedrill.config.versions import minor_of
from kubedrill.results.history import EMULATED, PACKAGES, Record, kind_of_cluster

# With fewer runs than FEWEST, an estimate is better. Runs before the last NEWEST are out of date.
FEWEST, NEWEST = 3, 10
# The number of workers in a kind of cluster. A drill takes no longer if there are more workers than
# it needs.
_WORKERS = re.compile(r"\+\d+ ")


def measured(
    records: Sequence[Record], machine: str
) -> Callable[[str, Mapping[str, Any]], float | None]:
    """Return a function that tells how many minutes a drill takes; None if too few runs passed.

    Its arguments are the drill's name, and the settings of the cluster that the drill needs.
    """

    def of(drill: str, cluster: Mapping[str, Any]) -> float | None:
        wanted = _kind(kind_of_cluster(load(None, cluster)))
        found = [
            (made, record.figures["took"])
            for record in records
            if record.name == drill
            and record.machine == machine
            and record.verdict == "passed"
            and minor_of(record.kubernetes) == minor_of(cluster.get("kubernetes", "0.0"))
            # Some records have other figures, but not how long the drill took.
            and "took" in record.figures
            and (made := _made(record.cluster, wanted)) is not None
        ]
        # Nodes can be VMs with or without KVM, and built from modules or packages. The next run is
        # expected to have the same nodes as the newest one.
        took = [seconds for made, seconds in found if made == found[-1][0]]
        return statistics.median(took[-NEWEST:]) / 60 if len(took) >= FEWEST else None

    return of


def _kind(cluster: str) -> str:
    return _WORKERS.sub("+ ", cluster, count=1)


def _made(cluster: str, wanted: str) -> frozenset[str] | None:
    """Return what the nodes were beyond the settings (EMULATED, PACKAGES);
    None for another kind of cluster.
    """
    kind = _kind(cluster)
    # Other versions of the nodes' parts start a new trend, but hardly change how long a job takes.
    words = kind.removeprefix(wanted).split()
    further = frozenset(word for word in words if not word.startswith("parts="))
    return further if kind.startswith(wanted) and further <= {EMULATED, PACKAGES} else None
