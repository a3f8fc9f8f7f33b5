"""Tell the errors that an overloaded host can cause from those that it cannot."""

from __future__ import annotations

import re

from kubedrill.errors import CommandFailed, KubedrillError, NoAnswer, TimedOut
from kubedrill.kube import client

# How kubectl, etcdctl, curl and the API say that their own time limit has passed.
_TIMED_OUT = re.compile(
    r"timed out|i/o timeout|handshake timeout|deadline exceeded|time allotted|Timeout: "
)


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
