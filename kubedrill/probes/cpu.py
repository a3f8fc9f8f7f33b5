"""Record the host's CPU usage once a second during a drill (a planned failure).

The judge uses the record to tell whether an overloaded host caused a delay. The recorder poses as a
`Probe`, normally a test request, so that the same scheduler (`Sampler`) can call it.
"""

from __future__ import annotations

from kubedrill.host.cpu import CpuLog
from kubedrill.probes.base import Probe, ProbeResult
from kubedrill.results.run import ProbeInfo


class CpuProbe(Probe):
    """A probe that sends no request, but appends the host's CPU counters to a log."""

    probe_info = ProbeInfo("cores", "the host's CPU", 1.0, "read", "kept")

    def __init__(self, diary: CpuLog) -> None:
        self._cpu_log = diary

    def ask(self, timeout: float) -> ProbeResult:
        """Append a reading to the log."""
        self._cpu_log.note()
        return "ok", ""

    def close(self) -> None:
        """Append a last reading, so that the log covers the run to its end."""
        self._cpu_log.note()


# Name of earlier releases.
Cores = CpuProbe
