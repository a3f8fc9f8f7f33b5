"""Read the newest results of the probe pod while a rehearsal goes on."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Mapping, Sequence

from kubedrill.errors import TimedOut
from kubedrill.probes import in_pod, manifest
from kubedrill.rehearsal.evidence import SLOW_PATIENCE
from kubedrill.results.run import Sample
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.sampling.monitor import POD
from kubedrill.system.wait import CheckResult

# Lines for each probe that are read from the end of the log.
_LINES = 40
# The first versions of the probe that keep connections and wait for slow requests, and that send
# methods and bodies.
WITH_MODES = 1
WITH_METHODS = 2


def _read_end(lab: Lab) -> str:
    logs = f"{in_pod.LOGS}/{manifest.NAMESPACE}_{POD}[_-]*/probe/*.log"
    tail = f"tail -n {_LINES * len(lab.monitor.own)} $(ls -t {logs} | head -n 1)"
    node = lab.monitor.pod_node or lab.control_planes()[0].name
    return lab.node(node).run(["sh", "-c", tail], show=False).stdout


def read_newest(lab: Lab) -> dict[str, list[Sample]]:
    """Return the newest samples by probe, in the order of their ends. Times are the node's."""
    probes = in_pod.parse(_read_end(lab).splitlines(keepends=True), 0.0).probes
    return {probe: sorted(probes[probe], key=lambda sample: sample.end) for probe in probes}


def read_version(lab: Lab) -> int:
    """Return the version of the probe. It comes with the nodes, and ignores unknown wishes."""
    return in_pod.parse(_read_end(lab).splitlines(keepends=True), 0.0).version


def await_next(lab: Lab, probes: Collection[str]) -> dict[str, Sample]:
    """Wait until a request that is sent from now on has ended on each probe, and return those."""
    ends = [samples[-1].end for samples in read_newest(lab).values()]
    now = max(ends, default=0.0)
    ended: dict[str, Sample] = {}

    def all_ended(newest: Mapping[str, Sequence[Sample]]) -> CheckResult:
        for probe in probes:
            for sample in newest.get(probe, ()):
                if sample.start >= now:
                    ended.setdefault(probe, sample)
        return len(ended) == len(probes), ""

    # Requests that hang take all their time, and a new one is only sent after them.
    with contextlib.suppress(TimedOut):
        lab.expect_quietly(lambda: read_newest(lab), all_ended, within=2 * SLOW_PATIENCE)
    return ended
