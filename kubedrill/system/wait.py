"""Wait for a condition with `until()`. No other function waits or retries."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Protocol, TypeVar

from kubedrill.errors import Hopeless, KubedrillError, TimedOut
from kubedrill.system import check_results, connection_errors

# Seconds. Without this tolerance, rounding of the clock could cause one more read a few nanoseconds
# before the end.
_TICK = 1e-6
# Seconds until the reason of a failing check is searched for the first time, and between two
# searches. Most waits are shorter.
_SEARCHED = 5.0
# Seconds for which a reason must stand before it counts as Hopeless. Kubernetes notices a change up
# to 10 s later: that is how long the scheduler waits before it tries a pod again.
_STANDS = 10.0

T = TypeVar("T")
CheckResult = tuple[bool, str]


class Clock(Protocol):
    """Source of time for `until`. Tests bring their own."""

    def monotonic(self) -> float:
        """Return the seconds since some fixed moment."""
        ...

    def sleep(self, seconds: float) -> None:
        """Wait for this many seconds."""
        ...


def until(
    read: Callable[[], T],
    check: Callable[[T], object],
    *,
    within: float,
    what: str,
    every: float = 0.25,
    transient: tuple[type[Exception], ...] = (),
    seen: Callable[[str], None] | None = None,
    because: Callable[[], KubedrillError | None] = lambda: None,
    clock: Clock = time,
) -> T:
    """Read a state again and again until a check passes, and return that state.

    Args:
        check: returns (True, why) if the state is as it should be, and (False, what is missing) if
            not. A bare truth value will do.
        within: seconds to wait at most. A state that passes at the very end still counts.
        what: a name of the condition, for the error.
        every: seconds between two reads.
        transient: errors of `read` that only mean "not yet".
        seen: called with what is missing, each time that changes.
        because: finds out why the check fails, if it fails for some seconds. If time runs out, the
            first line of the error has this reason. If the reason is Hopeless for 10 s, the wait
            ends with it.
        clock: the source of time.

    Raises:
        TimedOut: the check did not pass in time. The evidence is the last reason. If the last
            read raised a transient error, that error is the cause.
        Hopeless: `because` found a reason that does not go away by waiting.
    """
    import tenacity  # late: `status` never waits

    started = searched = clock.monotonic()
    hopeless: float | None = None
    last = "nothing was read yet"
    last_error: Exception | None = None

    def search() -> None:
        """End the wait if its reason is Hopeless, and has been for a while."""
        nonlocal searched, hopeless
        reason = because()
        searched = clock.monotonic()
        if not isinstance(reason, Hopeless):
            hopeless = None
        elif hopeless is None:
            hopeless = searched
        elif searched - hopeless >= _STANDS:
            raise reason

    def attempt() -> tuple[bool, T | None]:
        nonlocal last, last_error
        try:
            state = read()
        except transient as error:
            ok, why, state_or_none = False, _in_words(error), None
            last_error = error
        else:
            last_error = None
            ok, why = check_results.read(check(state))
            why = why or "the check does not hold"  # the state itself may be a secret
            state_or_none = state
        if not ok and why != last and seen is not None:
            seen(why)
        last = why
        if not ok and clock.monotonic() - searched >= _SEARCHED:
            search()
        return ok, state_or_none

    def left() -> float:
        return within - (clock.monotonic() - started)

    def out_of_time(_: tenacity.RetryCallState) -> bool:
        return left() <= _TICK

    def pause(_: tenacity.RetryCallState) -> float:
        # The last read is at the end, not up to `every` after it.
        return max(0.0, min(every, left()))

    retrying = tenacity.Retrying(
        retry=tenacity.retry_if_result(lambda outcome: not outcome[0]),
        stop=out_of_time,
        wait=pause,
        sleep=clock.sleep,
    )
    try:
        _, state = retrying(attempt)
    except tenacity.RetryError:
        took = clock.monotonic() - started
        waited, reason = f"{what}: not within {within:g} s (waited {took:.1f} s)", because()
        if reason is None:
            raise TimedOut(waited, evidence=[f"last seen: {last}"]) from last_error
        raise TimedOut(
            f"{waited}: {reason.what}",
            evidence=[f"last seen: {last}", *reason.evidence],
            todo=reason.todo,
        ) from last_error
    return state  # type: ignore[return-value]  # a state that passed the check is never the None of a failed read


def _in_words(error: Exception) -> str:
    return str(error) if isinstance(error, KubedrillError) else connection_errors.plain(error)


# Name of earlier releases.
Verdict = CheckResult
