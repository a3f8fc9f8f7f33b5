"""Tell timeouts, which an overloaded host can cause, from all other errors."""

import re

from kubedrill.cluster.kube import client
from kubedrill.cluster.operate.membership.drain import DrainFailed
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.verdict import DrillStop
from kubedrill.drill.results.doubts import Wait
from kubedrill.system.errors import CommandFailed, KubedrillError, NoAnswer, TimedOut

# How kubectl, etcdctl, curl and the API say that their own time limit has passed.
_TIMED_OUT = re.compile(
    r"timed out|i/o timeout|handshake timeout|deadline exceeded|time allotted|Timeout: "
)
# An error does not tell since when it has waited. Most commands may take longer than this.
_ASSUMED_WAIT_SECONDS = 30


def find_wait(error: BaseException, now: float) -> Wait | None:
    """Return the wait that an error has ended; None if more time would not have helped."""
    if isinstance(error, DrillStop):
        return error.wait
    is_timeout = not error.is_hopeless if isinstance(error, DrainFailed) else ran_out_of_time(error)
    return Wait(max(0.0, now - _ASSUMED_WAIT_SECONDS), now) if is_timeout else None


def ran_out_of_time(error: BaseException | None) -> bool:
    """Return whether an error is merely a timeout."""
    # A polling wait has expired. Its cause is the error of its last attempt, if there was one.
    if isinstance(error, TimedOut):
        return not (_is_permanent(error.__cause__) or failures.is_refusal(error.last_seen))
    if isinstance(error, CommandFailed):
        # A command has no exit status if kubedrill has ended it at its time limit.
        was_ended_at_limit = error.status is None
        return was_ended_at_limit or bool(_TIMED_OUT.search(error.output))
    if isinstance(error, client.ApiUnavailable):
        return bool(_TIMED_OUT.search(str(error)))
    if isinstance(error, KubedrillError):
        return isinstance(error, NoAnswer) or ran_out_of_time(error.__cause__)
    return False


def _is_permanent(error: BaseException | None) -> bool:
    """Return whether the last error of a wait is one that more time would not have ended."""
    if isinstance(error, CommandFailed):
        return not (ran_out_of_time(error) or client.is_connection_failure(error.output))
    return isinstance(error, client.ApiForbidden)
