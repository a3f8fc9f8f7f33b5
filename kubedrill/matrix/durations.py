"""Estimate how long a drill will take from earlier runs, to plan the nightly CI jobs.

A drill is a test that breaks a cluster and measures the downtime. The "history" has a `Record` for
each earlier run. A record describes its cluster as a string of words: the size first, such as '3+2'
for three control planes and two workers, and then its other settings.
"""

from __future__ import annotations

import re
import statistics
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubedrill.config.spec_loader import load
from kubedrill.config.versions import minor_of
from kubedrill.results.history import EMULATED, PACKAGES, Record, kind_of_cluster

# The minimum number of earlier runs. With fewer, the estimate in matrix.toml is used.
FEWEST = 3
# Only this many of the newest runs count.
NEWEST = 10
# Matches the number of workers in a cluster's description. That number is ignored, since a drill
# takes no longer if there are more workers than it needs.
_WORKERS = re.compile(r"\+\d+ ")


def measured(
    records: Sequence[Record], machine: str
) -> Callable[[str, Mapping[str, Any]], float | None]:
    """Return a function that estimates a drill's minutes, or gives None if too few runs passed.

    The function takes the drill's name, and the settings of the cluster that the drill needs.

    Args:
        records: the history, oldest first.
        machine: the kind of this machine. Runs on other kinds are ignored.
    """
    # The figure "took" is the duration in seconds. Not every record has it.
    timed_records = [
        record
        for record in records
        if record.machine == machine and record.verdict == "passed" and "took" in record.figures
    ]

    def find_minutes(drill: str, settings: Mapping[str, Any]) -> float | None:
        spec = load(None, settings)  # no configuration file, only these settings
        wanted_cluster = _without_workers(kind_of_cluster(spec))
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

        # The settings do not say whether VMs are emulated, or whether nodes are built from
        # packages. Assume that the next run has the same traits as the newest one.
        newest_traits, _ = runs[-1]
        durations = [seconds for traits, seconds in runs if traits == newest_traits]
        if len(durations) < FEWEST:
            return None
        return statistics.median(durations[-NEWEST:]) / 60

    return find_minutes


def _without_workers(cluster: str) -> str:
    return _WORKERS.sub("+ ", cluster, count=1)


def _find_node_traits(recorded_cluster: str, wanted_cluster: str) -> frozenset[str] | None:
    """Return the traits of a recorded cluster's nodes: a subset of EMULATED and PACKAGES.

    EMULATED marks VMs without KVM, and PACKAGES nodes built from the official packages. Return None
    if the cluster differs from the wanted one in anything else.
    """
    description = _without_workers(recorded_cluster)
    if not description.startswith(wanted_cluster):
        return None
    extra_words = description.removeprefix(wanted_cluster).split()
    # Ignore "parts=...", a fingerprint of the nodes' software versions: it hardly affects the time.
    traits = frozenset(word for word in extra_words if not word.startswith("parts="))
    return traits if traits <= {EMULATED, PACKAGES} else None
