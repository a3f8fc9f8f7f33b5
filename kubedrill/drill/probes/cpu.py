"""Record the host's CPU usage once a second, to tell later whether an overload caused a delay.

The recorder poses as a `Probe`, so that a `Sampler` can call it.
"""

from __future__ import annotations

from kubedrill.cluster.host.cpu import CpuLog
from kubedrill.drill.probes.base import Probe, ProbeResult
from kubedrill.drill.results.run import ProbeInfo


class CpuProbe(Probe):
    """A probe that sends no request, but appends the host's CPU counters to a log."""

    probe_info = ProbeInfo("cores", "the host's CPU", 1.0, "read", "kept")

    def __init__(self, diary: CpuLog) -> None:
        self._cpu_log = diary

    def ask(self, timeout: float) -> ProbeResult:
        self._cpu_log.note()
        return "ok", ""

    def close(self) -> None:
        """Append a last reading, so that the log covers the run to its end."""
        self._cpu_log.note()
