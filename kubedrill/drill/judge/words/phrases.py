"""Word a limit on requests, and what was found, for stored text, terminal, page and cells."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from kubedrill.drill.judge.limits import (
    DOWNTIME,
    FAILURES,
    LATENCY,
    NO_RECOVERY_NEEDED,
    RECOVERY,
    RECOVERY_TIME,
)
from kubedrill.drill.judge.measurement import from_stored
from kubedrill.system.terminal.console import several


class _Wording(NamedTuple):
    """The words for one kind of limit. `allowance` stands beside a figure of another kind."""

    quantity: str
    demand: str
    allowance: str


_WORDINGS = {
    DOWNTIME: _Wording("longest outage", "no outage longer than {}", "an outage of {}"),
    FAILURES: _Wording("failed requests", "at most {} of requests fail", "{}"),
    LATENCY: _Wording("p99 latency", "p99 of latency is at most {}", "p99 of {}"),
    RECOVERY_TIME: _Wording("time to recover", "requests stop failing within {}", "recovery in {}"),
    RECOVERY: _Wording(
        "recovery after NotReady",
        "requests succeed again within {} after the node is NotReady",
        "until {} after the node is NotReady",
    ),
}


def milliseconds(seconds: float) -> str:
    """Format a latency: '3.2 ms', '412 ms'."""
    # From 99.5 ms on, show whole milliseconds.
    return f"{seconds * 1000:.1f} ms" if seconds < 0.0995 else f"{seconds * 1000:,.0f} ms"


def format_seconds(value: float, limit: float | None = None) -> str:
    """Format a time with one decimal, or with two if it would look like 0 or like its limit."""
    rounded = round(value, 1)
    is_misleading = rounded in (0, limit) and value != rounded
    return f"{value:.2f} s" if is_misleading else f"{value:.1f} s"


def format_limit(kind: str, at_most: float) -> str:
    """Return a limit with its unit: '5 s', '1 %', '200 ms'."""
    if kind == LATENCY:
        return f"{at_most * 1000:g} ms"
    return f"{at_most:g} %" if kind == FAILURES else f"{at_most:g} s"


def describe_limit(kind: str, at_most: float, when: str = "") -> str:
    """Return what a limit demands: 'no outage longer than 5 s'. `when` names its period."""
    if at_most == NO_RECOVERY_NEEDED:
        demand = "it need not recover, as in the baseline"
    elif _allows_no_failure(kind, at_most):
        demand = "no failed request"
    else:
        demand = _WORDINGS[kind].demand.format(format_limit(kind, at_most))
    return f"{demand} ({when})" if when else demand


def describe_allowed(kind: str, at_most: float, beside: str = DOWNTIME) -> str:
    """Return what a limit allows, for a reader who has just seen a figure of the kind `beside`."""
    if _allows_no_failure(kind, at_most):
        return "none" if beside == FAILURES else "0 s"
    limit = format_limit(kind, at_most)
    # The figure of RECOVERY is a flag, which does not tell from when the seconds count.
    return limit if kind == beside != RECOVERY else _WORDINGS[kind].allowance.format(limit)


def describe_failed(failed: int, sent: int | None) -> str:
    """Count failed requests. `sent` is None for those of an outage, which may outlast a period."""
    if sent is None:
        return f"{several(failed, 'request')} failed then"
    return f"{failed} of {several(sent, 'request')} failed"


def describe_failing(seconds: float, since: str, *, has_recovered: bool) -> str:
    """Say for how long requests failed, although some succeeded in between."""
    how = "kept failing until" if has_recovered else "were still failing"
    return f"{how} {format_seconds(seconds)} after {since}"


def _allows_no_failure(kind: str, at_most: float) -> bool:
    return kind in (DOWNTIME, FAILURES) and not at_most


@dataclass(frozen=True)
class LimitFinding:
    """What the requests of a probe have shown, in the quantity of one kind of limit.

    Args:
        value: in the unit of that kind. A p99 is infinite if too many requests failed.
        at_most: the limit of the same kind; None if there is none.
        is_unfinished: whether the measurement ended first, so that `value` is only a lower bound.
    """

    kind: str
    value: float = 0
    at_most: float | None = None
    failed: int = 0
    sent: int = 0
    is_unfinished: bool = False
    is_met: bool = False

    @classmethod
    def of(
        cls, kind: str, at_most: float, values: Mapping[str, Any], *, is_met: bool
    ) -> LimitFinding:
        """Return the finding in the values of `Requirement.found`."""
        value = from_stored(values["measured"])
        is_unfinished = kind == RECOVERY and not (value or is_met)
        if value == math.inf and kind != LATENCY:
            value, is_unfinished = values["at_least"], True
        failed, sent = int(values.get("failed") or 0), int(values.get("sent") or 0)
        return cls(kind, value, at_most, failed, sent, is_unfinished, is_met)

    @property
    def quantity(self) -> str:
        return _WORDINGS[self.kind].quantity

    def format_figure(self, *, is_exact: bool = False) -> str:
        """Return the figure for a table: '4.5 s'. An exact one has two decimals."""
        if self.value == math.inf or (self.is_unfinished and not self.value):
            return "unknown"
        if self.kind == FAILURES:
            return f"{self.value:.1f} %" if self.at_most else f"{self.failed} of {self.sent}"
        if self.kind == LATENCY:
            return milliseconds(self.value)
        if self.kind == RECOVERY:
            return "not in time" if self.value else "in time"
        seconds = f"{self.value:.2f} s" if is_exact else self._format_seconds()
        return f"over {seconds}" if self.is_unfinished else seconds

    def describe(self, subject: str, period: str = "", *, is_plural: bool = False) -> str:
        """Return a clause: 'default/web was down for 4.5 s'. `period` begins with a space."""
        if self.kind == LATENCY and self.value == math.inf:
            return f"{self.failed} of the requests to {subject} got no good response{period}"
        if self.kind == LATENCY:
            return f"the p99 latency of {subject} was {self.format_figure()}{period}"
        if self.kind == FAILURES:
            share = f", which is {self.format_figure()}" if self.at_most else ""
            return f"{subject} lost {self.failed} of {self.sent} requests{period}{share}"
        if self.kind != DOWNTIME:
            return f"{subject} {self._describe_recovery()}{period}"
        how = "still down at the end, after" if self.is_unfinished else "down for"
        outage = f"{how} {self._format_seconds()}" if self.value or self.failed else "never down"
        return f"{subject} {'were' if is_plural else 'was'} {outage}{period}"

    def _describe_recovery(self) -> str:
        if self.is_unfinished and not self.value:
            return "showed no recovery"
        if self.kind == RECOVERY and (self.value or self.failed):
            return "went on losing requests" if self.value else "recovered in time"
        if not self.value:
            return "needed no recovery"
        return f"{'recovered in' if self.is_met else 'kept failing for'} {self._format_seconds()}"

    def _format_seconds(self) -> str:
        return format_seconds(self.value, self.at_most) if self.value else "0 s"
