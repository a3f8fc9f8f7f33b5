"""Find out from the history how long drills took on this kind of host."""

from __future__ import annotations

import re
import statistics
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubedrill.config.spec_loader import load
from kubedrill.config.versions import minor_of
from kubedrill.results.history import EMULATED, PACKAGES, Record, kind_of_cluster

# With fewer runs than this, the estimate of matrix.toml is better.
FEWEST = 3
# Only this many of the newest runs count.
NEWEST = 10
# The history describes a cluster in words, the first of which is its size, such as '3+2'. This
# matches the number of workers. A drill takes no longer if there are more workers than it needs.
_WORKERS = re.compile(r"\+\d+ ")


def measured(
    records: Sequence[Record], machine: str
) -> Callable[[str, Mapping[str, Any]], float | None]:
    """Return a function that tells how many minutes a drill takes; None if too few runs passed.

    Its arguments are the drill's name, and the settings of the cluster that the drill needs.
    """
    # Some records have other figures, but not how long the drill took.
    timed_records = [
        record
        for record in records
        if record.machine == machine and record.verdict == "passed" and "took" in record.figures
    ]

    def find_minutes(drill: str, settings: Mapping[str, Any]) -> float | None:
        wanted_cluster = _without_workers(kind_of_cluster(load(None, settings)))
        version = settings.get("kubernetes", "0.0")
        runs = []
        for record in timed_records:
            if record.name != drill or minor_of(record.kubernetes) != minor_of(version):
                continue
            node_traits = _find_node_traits(record.cluster, wanted_cluster)
            if node_traits is not None:
                runs.append((node_traits, record.figures["took"]))
        if not runs:
            return None

        # Nodes can be VMs with or without KVM, and built from modules or packages. The next run is
        # expected to have the same nodes as the newest one.
        newest_traits, _ = runs[-1]
        durations = [seconds for traits, seconds in runs if traits == newest_traits]
        if len(durations) < FEWEST:
            return None
        return statistics.median(durations[-NEWEST:]) / 60

    return find_minutes


def _without_workers(cluster: str) -> str:
    return _WORKERS.sub("+ ", cluster, count=1)


def _find_node_traits(recorded_cluster: str, wanted_cluster: str) -> frozenset[str] | None:
    """Return which of EMULATED and PACKAGES describe the nodes of a recorded cluster.

    Return None if the cluster differs from the wanted one in anything else.
    """
    description = _without_workers(recorded_cluster)
    if not description.startswith(wanted_cluster):
        return None
    extra_words = description.removeprefix(wanted_cluster).split()
    # Other versions of the nodes' parts start a new trend, but hardly change how long a job takes.
    traits = frozenset(word for word in extra_words if not word.startswith("parts="))
    return traits if traits <= {EMULATED, PACKAGES} else None
