"""Send a few requests on each probe before the run, to decide how often to sample."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from statistics import fmean

from kubedrill.errors import TimedOut
from kubedrill.host.cpu import CpuLog
from kubedrill.probes.base import Probe
from kubedrill.system.wait import Clock, until

# Seconds between two requests of a probe, at least and at most. An outage may have been longer than measured by twice
# the interval, and drills have limits of 2 and 3 s: less frequent requests could not decide them.
SHORTEST, LONGEST = 0.1, 0.5
# Share of the free cores that sampling may take. The rest is for the work that a drill causes in the cluster.
SHARE = 0.5
# Seconds after which a drill goes on, even if the cores are still getting calmer.
REST = 30
# Seconds in which each probe must answer for the first time.
ANSWERED = 60
# Further requests on each probe after that.
_TRIES = 3


def interval(cost: float, probes: int, free: float) -> float:
    """Return the seconds between two requests of a probe.

    All probes together should take no more than SHARE of the free cores.

    Args:
        cost: seconds of one core that a request takes.
        free: number of cores that nothing else uses.
    """
    if cost * probes >= LONGEST * SHARE * free:
        return LONGEST
    return max(SHORTEST, math.ceil(20 * cost * probes / (SHARE * free)) / 20)


@dataclass(frozen=True)
class Free:
    """The cores that nothing uses.

    Args:
        settled: whether that number will last: the work that follows the start of a cluster is over.
    """

    cores: float
    settled: bool


def come_to_rest(diary: CpuLog, now: Callable[[], float], clock: Clock = time) -> Free:
    """Wait until this host's cores are at rest, or get no calmer."""
    began = now()
    try:
        settled, idle = until(
            lambda: diary.rest(began),
            lambda seen: (seen[0], f"{seen[1]:.0%} idle"),
            within=REST,
            every=1,
            what="cores at rest",
            clock=clock,
        )
    except TimedOut:
        settled, idle = False, diary.rest(began)[1]
    return Free(idle * diary.cores, settled)


class Trial:
    """A few requests on each probe, one after another, to measure what they cost.

    Args:
        timeout: seconds for each request.
    """

    def __init__(self, probes: Sequence[Probe], timeout: float, clock: Clock = time) -> None:
        self.probes, self._timeout, self._clock = probes, timeout, clock
        self._fastest: dict[str, float] = {}

    def cost(self, patience: float = 1.0) -> float:
        """Return the seconds of one core that a request takes, as the mean of all probes.

        The processes that handle a request work one after another. So an answer takes as long as they compute, plus
        their waits for a core. The fastest of a few answers waited least.

        Args:
            patience: how many times longer than usual the first answers may take.

        Raises:
            TimedOut: a probe never answers. The evidence names the probe and the reason.
        """
        until(
            self._ask,
            lambda silent: (not silent, "; ".join(silent)),
            within=ANSWERED * patience,
            what="a response on each probe",
            clock=self._clock,
        )
        for _ in range(_TRIES):
            self._ask()
        return fmean(self._fastest.values())

    def close(self) -> None:
        """Close all connections."""
        for probe in self.probes:
            probe.close()

    def _ask(self) -> list[str]:
        """Send one request on each probe. Return the probes that did not succeed, with the reason."""
        silent = []
        for probe in self.probes:
            began, name = self._clock.monotonic(), probe.probe_info.name
            outcome, detail = probe.ask(self._timeout)
            took = self._clock.monotonic() - began
            if outcome == "ok":
                self._fastest[name] = min(took, self._fastest.get(name, took))
            else:
                silent.append(f"{name}: {detail}")
        return silent
