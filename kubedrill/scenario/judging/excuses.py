"""Decide whether the host, and not the cluster, may have caused a missed time limit."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from kubedrill.errors import CommandFailed, KubedrillError, NoAnswer, TimedOut
from kubedrill.host.cpu import TOO_BUSY, CpuLog
from kubedrill.kube import client
from kubedrill.results.run import LaneFigures, Requirement
from kubedrill.scenario.judging.run_verdict import Excuse, busy
from kubedrill.scenario.sampling.monitor import MAX_OVERHEAD, Monitor

# A busy CPU does not excuse a delay beyond four times its limit: it was measured to slow the same drills down by two
# to four times (see `saturated` in host/cpu.py). If the hypervisor takes the CPU away, any delay is possible.
STRETCHED = 4
# How kubectl, etcdctl, curl and the API say that their own time limit has passed.
_TIMED_OUT = re.compile(r"timed out|i/o timeout|handshake timeout|deadline exceeded|time allotted|Timeout: ")


def ran_out_of_time(error: BaseException | None) -> bool:
    """Return whether an error is only a missed time limit. A busy host explains no other."""
    if isinstance(error, TimedOut):
        return not _is_lasting(error.__cause__)
    if isinstance(error, CommandFailed):
        return error.status is None or bool(_TIMED_OUT.search(error.output))
    if isinstance(error, client.ApiUnavailable):
        return bool(_TIMED_OUT.search(str(error)))
    if isinstance(error, KubedrillError):
        return isinstance(error, NoAnswer) or ran_out_of_time(error.__cause__)
    return False


def _is_lasting(error: BaseException | None) -> bool:
    """Return whether the last error of a wait is one that more time would not have ended."""
    if isinstance(error, CommandFailed):
        return not (ran_out_of_time(error) or client.unanswered(error.output))
    return isinstance(error, client.ApiForbidden)


def may_apply(requirement: Requirement) -> bool:
    """Return whether a requirement is a missed time of a wait. Limits on requests have their own judge."""
    return requirement.kind == "within" and not requirement.ok


def of_nodes(slow: float) -> Excuse | None:
    """Return the excuse of nodes that are so many times slower than real hardware; None if they are not slow."""
    if slow == 1:
        return None
    return Excuse(f"nodes are {slow:g} times slower than real hardware, too slow for a verdict on this", "other")


def of_cpu(cores: CpuLog, moments: Sequence[tuple[float, float]], at_most: float) -> Excuse | None:
    """Return the excuse of a busy CPU for these delays, each (start, end), beyond a limit in seconds."""
    if at_most and any(end - start > STRETCHED * at_most for start, end in moments):
        return busy(cores.taken(moments))
    return busy(cores.excuse(moments))


def of_recovery(cores: CpuLog, moments: Sequence[tuple[float, float]], at_most: float) -> Excuse | None:
    """Return the excuse of cores that were full while the cluster recovered, however calm the rest of the run was.

    A recovery is work, such as the start of all pods. It is excused if it might have been in time on free cores.
    """
    if not moments:
        return None
    start, end = moments[0]
    full = cores.seconds_full(start, end)
    if not full or full - full / STRETCHED < end - start - at_most:
        return None
    return busy(f"the host's CPU was fully used for {full:.0f} s of that time: {TOO_BUSY}")


def of_samplers(monitor: Monitor, figures: Callable[[str], LaneFigures]) -> Excuse | None:
    """Return the excuse of samplers that slowed the cluster down; None if they used little CPU, or still run."""
    try:
        shares = {name: figures(name).overhead for name in monitor.names()}
    except KubedrillError:
        return None
    heavy = [f"{name} used {share:.0%} of a core" for name, share in shares.items() if share > MAX_OVERHEAD]
    if not heavy:
        return None
    return Excuse(f"the sampler of {', of '.join(heavy)}, at most {MAX_OVERHEAD:.0%} is allowed", "other")
