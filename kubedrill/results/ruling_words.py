"""Turn a ruling into the requirement that a report stores: its numbers, and their words. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from kubedrill.results.rulings import (
    DOWNTIME,
    FAILURES,
    LATENCY,
    NEVER,
    RECOVERY,
    RECOVERY_TIME,
    Doubt,
    LimitVerdict,
    RequestLimit,
)
from kubedrill.results.run import Requirement

# The stored name of the kind DOWNTIME.
GAP = "gap"

_DOUBTS = {
    Doubt.BUSY: "the time ran out while containers waited for a core: too busy for a verdict",
    Doubt.SLOW_NODES: "the nodes are slower than real hardware, too slow for a verdict",
    Doubt.FEW: "too few requests were sent",
    Doubt.CHANCE: "so few requests in a row may all have gone to dead pods by chance",
    Doubt.UNFINISHED: "too few good requests followed to show a recovery",
    Doubt.NOT_MEASURED: "--within sets a limit for it, and it was not measured",
    Doubt.NO_ROOM: "the rehearsal's cluster lacks what the pod needs",
    Doubt.UNWATCHED: "for a while, the API did not tell how its containers ended",
    Doubt.STOPPING: "one of its pods was still stopping at the end; to wait longer: --timeout",
}


def as_requirement(ruling: LimitVerdict, probe: str, title: str, when: str, more: Mapping[str, Any]) -> Requirement:
    """Return a ruling as a report lists it.

    Args:
        when: describes the limit's window; '' names its start and end.
        more: further values of `Requirement.rule`.
    """
    limit = ruling.limit
    if limit.window and not when:
        when = f"from {limit.window[0]:.0f} s to {limit.window[1]:.0f} s of the run"
    rule = {
        "kind": {DOWNTIME: GAP, RECOVERY: FAILURES}.get(limit.kind, limit.kind),
        "lane": probe,
        "at_most": 0 if limit.kind == RECOVERY else limit.at_most,
        "between": list(limit.window) if limit.window else None,
        "when": when,
        **more,
    }
    found = {
        "measured": _finite(ruling.measured),
        "at_least": _finite(ruling.bounds.least),
        "at_most": _finite(ruling.bounds.most),
        "sent": ruling.sent,
        "failed": ruling.failed,
        "doubt": ruling.doubt.value if ruling.doubt else "",
    }
    return Requirement(
        f"{title}: {_describe_limit(limit)}{f' ({when})' if when else ''}",
        _describe_figure(ruling),
        ruling.state == "met",
        rule,
        undecided=ruling.cause,
        excuse=_describe_ruling_doubt(ruling),
        found=found,
    )


def describe_doubt(doubt: Doubt) -> str:
    """Return why the evidence does not decide, for a doubt without figures."""
    return _DOUBTS[doubt]


def milliseconds(seconds: float) -> str:
    """Format a latency: '3.2 ms', '412 ms'."""
    return f"{seconds * 1000:.1f} ms" if seconds < 0.0995 else f"{seconds * 1000:,.0f} ms"


def _finite(value: float) -> float | None:
    return value if math.isfinite(value) else None


def _describe_limit(limit: RequestLimit) -> str:
    if limit.at_most == NEVER:
        return "it need not recover, as in the baseline"
    if limit.kind == FAILURES:
        return f"at most {limit.at_most:g} % of requests fail"
    if limit.kind == LATENCY:
        return f"p99 of latency is at most {milliseconds(limit.at_most)}"
    if limit.kind == RECOVERY_TIME:
        return f"requests stop failing within {limit.at_most:g} s"
    if limit.kind == RECOVERY:
        return f"recovery within {limit.at_most:g} s after the node is NotReady"
    return f"no outage longer than {limit.at_most:g} s" if limit.at_most else "never down"


def _describe_figure(ruling: LimitVerdict) -> str:
    kind, measured = ruling.limit.kind, ruling.measured
    if kind == FAILURES:
        return f"{ruling.failed} of {ruling.sent} ({measured:.1f} %)"
    if kind == LATENCY and measured == math.inf:
        return f"p99 unknown, since {ruling.failed} failed, of {ruling.sent} requests"
    if kind == LATENCY:
        return f"p99 {milliseconds(measured)} of {ruling.sent} requests"
    if ruling.doubt is Doubt.FEW:
        return "unknown"
    if kind == DOWNTIME:
        return f"longest outage {measured:.2f} s{_describe_bound(ruling)}"
    if kind == RECOVERY:
        return "requests went on failing" if measured else "requests succeeded again"
    failed = f"{ruling.failed} of {ruling.sent} requests failed"
    if measured == math.inf:
        return f"no recovery, still failing after {ruling.bounds.least:.2f} s; {failed}"
    return f"recovery after {measured:.2f} s{_describe_bound(ruling)}; {failed}"


def _describe_bound(ruling: LimitVerdict) -> str:
    """Return the bound that decides, if it differs from the figure."""
    least, most = ruling.bounds
    if ruling.limit.kind == DOWNTIME and not ruling.limit.at_most:
        return ""
    if ruling.limit.at_most < least < ruling.measured:
        return f", at least {least:.2f} s"
    return f", at most {most:.2f} s" if ruling.measured < most <= ruling.limit.at_most else ""


def _describe_ruling_doubt(ruling: LimitVerdict) -> str:
    if ruling.doubt is Doubt.LATE:
        return f"no request was sent for {ruling.unseen:.1f} s: an outage may have gone unseen"
    if ruling.doubt is Doubt.EARLIER:
        return f"an outage from before went on for {ruling.unseen:.2f} s"
    if ruling.doubt is Doubt.CLOSE:
        what = "outage" if ruling.limit.kind == DOWNTIME else "recovery"
        least, most = ruling.bounds
        late = f", since requests were {ruling.unseen:.2f} s late" if ruling.unseen else ""
        return f"the {what} may have lasted from {least:.2f} to {most:.2f} s{late}"
    return _DOUBTS[ruling.doubt] if ruling.doubt else ""
