"""Give commands in nodes a time limit, by the program `timeout` (coreutils)."""

from __future__ import annotations

import time
from collections.abc import Sequence

# Exit status of `timeout` when it ended the command, and when it had to kill the command.
_TIMEOUT_STATUSES = (124, 137)


def limited(argv: Sequence[str], seconds: float | None) -> list[str]:
    """Wrap a command so that it is stopped after `seconds`. None means no limit."""
    if seconds is None:
        return list(argv)
    return ["timeout", "--kill-after=5", f"{seconds:g}", *argv]


def ran_out(status: int, seconds: float | None, began: float) -> bool:
    """Return whether a command of `limited` ran out of time.

    A command may also exit with such a status by itself, before its time is over.

    Args:
        began: the time.monotonic() before it began.
    """
    return (
        seconds is not None and status in _TIMEOUT_STATUSES and time.monotonic() - began >= seconds
    )
