"""Convert the timestamps in the probe pod's log into seconds since the start of the run.

The probe process reads the node's clock once at its start, and then counts on by itself. The node's
clock may differ from this host's, and may be stepped during the run. So each line of the log has
two times: when the node logged it, and the probe's own time.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from kubedrill.cluster.host.clock import RunClock
from kubedrill.cluster.nodes import node_clock
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.probes import in_pod

# Converts a probe's own time into seconds since the start of the run.
ToRunTime = Callable[[float], float]
# A line of a log may be written this many seconds after its sample ended. A greater difference is a
# step of the clock.
_MAX_LOG_DELAY = 1.0


def make_clock_fitter(
    node: Node, shared_clock: RunClock | None, now: Callable[[], float], started: float
) -> Callable[[Sequence[str]], ToRunTime]:
    """Return a function that takes a probe's log, and returns the converter for its times.

    Args:
        shared_clock: the clock of the run, if the node is a container, which shares this host's
            clocks.
        now: returns the seconds since the start of the run.
        started: start of the run, in seconds since 1970.
    """
    if shared_clock is not None:
        return partial(_fit_shared_clock, shared_clock)

    # The node has its own clock. Measure by how many seconds it is ahead of this host's.
    clock_offset = 0.0
    if node.state() == "running":
        clock_offset = node_clock.measure_seconds_ahead(node, lambda: started + now())
    return partial(_fit_node_clock, started + clock_offset)


def _fit_shared_clock(clock: RunClock, lines: Sequence[str]) -> ToRunTime:
    """Return the converter for the log of a probe that uses this host's clock."""
    # The log's times are needed for the correction only if the host's clock has jumped.
    moments = list(in_pod.list_log_times(lines)) if clock.jumps() else []
    return clock.build_process_converter(moments)


def _fit_node_clock(run_start: float, lines: Sequence[str]) -> ToRunTime:
    """Return the converter for a probe's log. `run_start` is a timestamp of the node's clock."""
    moments = list(in_pod.list_log_times(lines))
    if moments:
        # The two times of the last line show how far the node's clock was stepped since the probe
        # started.
        logged_at, last_probe_time = moments[-1]
        clock_step = logged_at - last_probe_time
        if abs(clock_step) > _MAX_LOG_DELAY:
            run_start -= clock_step
    return lambda probe_time: probe_time - run_start
