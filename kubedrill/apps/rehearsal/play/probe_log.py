"""Read the probe pod's newest results while a rehearsal is running."""

import contextlib
from collections.abc import Collection, Mapping, Sequence

from kubedrill.drill.judge.services.record import SLOW_TIMEOUT_SECONDS
from kubedrill.drill.probes import in_pod
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.sampling.monitor import POD
from kubedrill.system.errors import TimedOut
from kubedrill.system.wait import CheckResult

# Lines for each probe that are read from the end of the log.
_LINES_PER_PROBE = 40


def _read_log_tail(lab: Lab) -> str:
    """Return the last lines of the probe pod's log."""
    line_count = _LINES_PER_PROBE * len(lab.monitor.own_services)
    tail = in_pod.build_tail_script(f"{POD}[_-]*", line_count)
    node = lab.monitor.pod_node or lab.control_planes()[0].name
    return lab.node(node).run(["sh", "-c", tail], show=False).stdout


def read_newest(lab: Lab) -> dict[str, list[Sample]]:
    """Return the newest samples by probe name, sorted by their end. Times are the node's clock."""
    probes = in_pod.parse(_read_log_tail(lab).splitlines(keepends=True), 0.0).probes
    return {probe: sorted(probes[probe], key=lambda sample: sample.end) for probe in probes}


def await_next(lab: Lab, probes: Collection[str]) -> dict[str, Sample]:
    """Wait until each of these probes has completed a new request. Return its sample by probe.

    A probe is missing from the result if the time runs out.
    """
    # The end of the newest sample stands for the current time on the node's clock.
    ends = [samples[-1].end for samples in read_newest(lab).values()]
    now = max(ends, default=0.0)
    ended: dict[str, Sample] = {}

    def all_ended(newest: Mapping[str, Sequence[Sample]]) -> CheckResult:
        for probe in probes:
            for sample in newest.get(probe, ()):
                if sample.start >= now:
                    ended.setdefault(probe, sample)
        return len(ended) == len(probes), ""

    # Allow for two timeouts: a request that hangs must end before the next one is sent.
    with contextlib.suppress(TimedOut):
        lab.poll(lambda: read_newest(lab), all_ended, within=2 * SLOW_TIMEOUT_SECONDS)
    return ended
