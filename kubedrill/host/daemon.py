"""Wait for a service of this host that was just started."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

from kubedrill.errors import DaemonUnavailable, TimedOut
from kubedrill.system.wait import Clock, until


def wait_for(
    name: str,
    unit: str,
    answers: Callable[[], bool],
    ended: Callable[[], int | None] = lambda: None,
    log: Path | None = None,
    *,
    within: float,
    clock: Clock = time,
) -> None:
    """Wait until a service answers.

    Args:
        ended: returns the exit status of the service's process; None while it runs.
        log: the file that the service writes to; None if systemd started it.
        within: seconds to wait at most.

    Raises:
        DaemonUnavailable: the service does not answer in time, or its process ended.
    """

    def unavailable(what: str) -> DaemonUnavailable:
        lines = log.read_text(errors="replace").splitlines()[-15:] if log and log.exists() else []
        see = f"see the whole log: {log}" if log else f"see: journalctl -u {unit}"
        return DaemonUnavailable(what, evidence=lines, todo=[see])

    def read() -> bool:
        answered, status = answers(), ended()
        if not answered and status is not None:
            raise unavailable(f"{name} ended with status {status}")
        return answered

    try:
        until(
            read,
            lambda answered: (answered, "it responds" if answered else "it does not respond"),
            within=within,
            what=f"{name} responds",
            clock=clock,
        )
    except TimedOut as error:
        raise unavailable(f"{name} does not respond within {within:g} s") from error
