"""Record how busy the cores are during a run."""

from __future__ import annotations

from kubedrill.host.cpu import CpuLog
from kubedrill.probes.base import Answered, Probe
from kubedrill.results.run import ProbeInfo


class CpuProbe(Probe):
    """A probe that notes what this host's cores do. The sampler calls it each second."""

    probe_info = ProbeInfo("cores", "the host's CPU", 1.0, "read", "kept")

    def __init__(self, diary: CpuLog) -> None:
        self._cpu_log = diary

    def ask(self, timeout: float) -> Answered:
        """Add a note to the log."""
        self._cpu_log.note()
        return "ok", ""

    def close(self) -> None:
        """Add the last note, since sampling went on until now."""
        self._cpu_log.note()


# Name of earlier releases.
Cores = CpuProbe
