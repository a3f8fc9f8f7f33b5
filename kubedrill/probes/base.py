"""The protocol of a probe, and functions that all probes share."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Protocol, TypeVar

from kubedrill._renamed import OldName
from kubedrill.probes.http import LoginRenewed, Unanswered, WrongAnswer
from kubedrill.results.run import Outcome, ProbeInfo

# The outcome of a request, and its detail.
Answered = tuple[Outcome, str]
P = TypeVar("P")


class Probe(Protocol):
    """One kind of request to the cluster. The sampler calls `ask` from several threads at once."""

    probe_info: ProbeInfo

    def ask(self, timeout: float) -> Answered:
        """Send one request.

        Args:
            timeout: seconds after which an answer no longer counts. The call returns no later than
                that.

        Returns:
            (ok, which pod answered), (failed, what went wrong) or (unknown, why there is no
            answer). An exception means that the probe itself is broken.
        """
        ...

    def own_cpu(self) -> float:
        """Return the seconds of CPU that the probe's own threads used so far."""
        return 0.0

    def close(self) -> None:
        """Close connections and end threads. The sampler sends no request after this call."""
        return

    # Name of earlier releases. Type checkers must not demand it of implementations.
    if not TYPE_CHECKING:
        lane = OldName("probe_info")


def repeated_after_login(ask: Callable[[P, float], Answered]) -> Callable[[P, float], Answered]:
    """Decorate `Probe.ask`, so that it repeats its request after the user's login was renewed.

    The repeated request gets its whole timeout. To log in may take a second, and the cluster is not
    to blame for that.
    """

    @wraps(ask)
    def ask_until_logged_in(probe: P, timeout: float) -> Answered:
        while True:
            try:
                return ask(probe, timeout)
            except LoginRenewed:
                continue

    return ask_until_logged_in


def unanswered_read(error: Unanswered) -> Answered:
    """Return the outcome of a read without an answer.

    It has failed if the connection was refused or the answer was nonsense. Otherwise the outcome is
    unknown.
    """
    if error.sent and not isinstance(error, WrongAnswer):
        return "unknown", error.what
    return "failed", error.what


def brief(body: bytes, limit: int = 120) -> str:
    """Return the beginning of an answer's body, on one line."""
    beginning = body[: 4 * limit].decode(errors="replace")  # a character has up to 4 bytes
    return " ".join(beginning.split())[:limit]
