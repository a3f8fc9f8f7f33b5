"""Convert the timestamps in the probe pod's log into seconds since the start of the run.

During a drill (a failure test), a "probe" process in a pod sends test requests and logs each with
its own time. That process reads the node's clock once at its start, and then counts on by itself.
The node's clock may differ from this host's, and may be stepped during the run. `in_pod.moments`
yields two times for each log line: when the node logged it, and the probe's own time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

from kubedrill._renamed import old_parameters
from kubedrill.host.clock import RunClock
from kubedrill.probes import in_pod
from kubedrill.providers import node_clock
from kubedrill.providers.base import Node

ToRunTime = Callable[[float], float]
# A line of a log may be written this many seconds after its sample ended. A greater difference is a
# step of the clock.
_MAX_LOG_DELAY = 1.0


@old_parameters(shared="shared_clock")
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

        def fit_container_log(lines: Sequence[str]) -> ToRunTime:
            # The log's times are needed for the correction only if the host's clock has jumped.
            moments = list(in_pod.moments(lines)) if shared_clock.jumps() else []
            return shared_clock.of_process(moments)

        return fit_container_log

    # The node has its own clock. Measure by how many seconds it is ahead of this host's.
    clock_offset = 0.0
    if node.state() == "running":
        clock_offset = node_clock.ahead(node, lambda: started + now())

    def fit_log(lines: Sequence[str]) -> ToRunTime:
        # The difference between the two times of the last line shows how far the node's clock was
        # stepped since the probe started. For an empty log, the sum is 0.
        last_line = deque(in_pod.moments(lines), maxlen=1)
        clock_step = sum(logged_at - probe_time for logged_at, probe_time in last_line)
        origin = started + clock_offset
        if abs(clock_step) > _MAX_LOG_DELAY:
            origin -= clock_step
        return lambda probe_time: probe_time - origin

    return fit_log


# Names of earlier releases.
Place = ToRunTime
placing = make_clock_fitter
