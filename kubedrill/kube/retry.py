"""Repeat a kubectl call until the API answers."""

from __future__ import annotations

from collections.abc import Callable

from kubedrill.errors import CommandFailed
from kubedrill.kube import client
from kubedrill.system.shell import Result
from kubedrill.system.wait import until

# Seconds for all attempts of a call.
_WITHIN = 60.0
# Seconds between two attempts.
_EVERY = 1.0


def retry_until_answered(give: Callable[[], Result], *, patience: float = 1.0) -> Result:
    """Repeat a kubectl call until the API answers, and return the result.

    Args:
        give: runs kubectl once.
        patience: factor for all waiting times, for slow nodes.

    Raises:
        CommandFailed: the call failed for another reason than a missing answer.
        TimedOut: the API did not answer for a minute, times `patience`.
    """

    def attempt() -> Result:
        try:
            return give()
        except CommandFailed as error:
            if client.unanswered(str(error)):
                raise client.ApiUnavailable(str(error)) from error
            raise

    return until(
        attempt,
        lambda _: (True, "taken"),
        within=_WITHIN * patience,
        every=_EVERY * patience,
        what="an API that accepts requests",
        transient=(client.ApiUnavailable,),
    )


# Name of earlier releases.
take = retry_until_answered
