"""Poll for a condition with `until()`, the only function in kubedrill that sleeps or retries."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Protocol, TypeVar, cast

from kubedrill.errors import Hopeless, KubedrillError, TimedOut
from kubedrill.system import check_results, connection_errors

# Seconds. Without this tolerance, rounding of the clock could cause one more read a few nanoseconds
# before the end.
_TOLERANCE_SECONDS = 1e-6
# Seconds before the first call of `because`, and between two calls. Most waits are shorter.
_EXPLAIN_EVERY = 5.0
# Seconds for which `because` must keep returning a Hopeless error before the wait ends. Kubernetes
# may notice a change up to 10 s late: the scheduler waits that long before it retries a pod.
_HOPELESS_AFTER = 10.0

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
        seen: progress callback, called with the check's explanation each time that changes.
        because: diagnoses why the check fails, and returns an error or None. It is called every
            5 s and at the timeout, whose error then includes the diagnosis. If it keeps returning
            a `Hopeless` error (waiting will not help) for 10 s, that error is raised early.
        clock: the source of time.

    Raises:
        TimedOut: the check did not pass in time. The evidence is the last reason. If the last
            read raised a transient error, that error is the cause.
        Hopeless: `because` found a reason that does not go away by waiting.
    """
    import tenacity  # imported late, so that commands that never wait start faster

    started_at = clock.monotonic()
    explained_at = started_at
    hopeless_since: float | None = None
    last_seen = "nothing was read yet"
    last_error: Exception | None = None

    def raise_if_hopeless() -> None:
        """End the wait if its reason is Hopeless, and has been for a while."""
        nonlocal explained_at, hopeless_since
        reason = because()
        explained_at = clock.monotonic()
        if not isinstance(reason, Hopeless):
            hopeless_since = None
        elif hopeless_since is None:
            hopeless_since = explained_at
        elif explained_at - hopeless_since >= _HOPELESS_AFTER:
            raise reason

    def attempt() -> tuple[bool, T | None]:
        nonlocal last_seen, last_error
        try:
            state = read()
        except transient as error:
            ok = False
            why = _describe_error(error)
            state_or_none = None
            last_error = error
        else:
            last_error = None
            ok, why = check_results.read(check(state))
            # Do not fall back on printing the state, which may contain a secret.
            why = why or "the check does not hold"
            state_or_none = state
        if not ok and why != last_seen and seen is not None:
            seen(why)
        last_seen = why
        if not ok and clock.monotonic() - explained_at >= _EXPLAIN_EVERY:
            raise_if_hopeless()
        return ok, state_or_none

    def seconds_left() -> float:
        return within - (clock.monotonic() - started_at)

    def out_of_time(_: tenacity.RetryCallState) -> bool:
        return seconds_left() <= _TOLERANCE_SECONDS

    def pause(_: tenacity.RetryCallState) -> float:
        # Shorten the last pause, so that the last read happens at the deadline.
        return max(0.0, min(every, seconds_left()))

    retrying = tenacity.Retrying(
        retry=tenacity.retry_if_result(lambda outcome: not outcome[0]),
        stop=out_of_time,
        wait=pause,
        sleep=clock.sleep,
    )
    try:
        _, state = retrying(attempt)
    except tenacity.RetryError:
        waited = clock.monotonic() - started_at
        message = f"{what}: not within {within:g} s (waited {waited:.1f} s)"
        raise _timeout_error(message, last_seen, because()) from last_error
    # A state that passed the check is never the None of a failed read.
    return cast(T, state)


def _timeout_error(message: str, last_seen: str, reason: KubedrillError | None) -> TimedOut:
    """Return the error of a wait that ran out of time, with its reason if that is known."""
    evidence = [f"last seen: {last_seen}"]
    if reason is None:
        return TimedOut(message, evidence=evidence)
    evidence += reason.evidence
    return TimedOut(f"{message}: {reason.what}", evidence=evidence, todo=reason.todo)


def _describe_error(error: Exception) -> str:
    return str(error) if isinstance(error, KubedrillError) else connection_errors.plain(error)


# Alias for code that was written against earlier releases.
Verdict = CheckResult
