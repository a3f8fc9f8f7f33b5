"""Turn the result of a limit into the requirement that a report stores: its numbers, and their words. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from kubedrill.judge.limits import (
    DOWNTIME,
    FAILURES,
    LATENCY,
    NEVER,
    RECOVERY,
    RECOVERY_TIME,
    Doubt,
    LimitResult,
    RequestLimit,
)
from kubedrill.judge.measurement import to_stored
from kubedrill.results.run import Requirement

# The stored name of the kind DOWNTIME.
GAP = "gap"

_DOUBTS = {
    Doubt.SLOW_NODES: "the nodes are slower than real hardware, too slow for a verdict",
    Doubt.FEW: "too few requests were sent",
    Doubt.CHANCE: "so few requests in a row may all have gone to dead pods by chance",
    Doubt.UNFINISHED: "too few good requests followed to show a recovery",
    Doubt.NOT_MEASURED: "--within sets a limit for it, and it was not measured",
    Doubt.NO_ROOM: "the rehearsal's cluster lacks what the pod needs",
    Doubt.UNWATCHED: "for a while, the API did not tell how its containers ended",
    Doubt.STOPPING: "one of its pods was still stopping at the end; to wait longer: --timeout",
}


def as_requirement(result: LimitResult, probe: str, title: str, when: str, more: Mapping[str, Any]) -> Requirement:
    """Return the result of a limit as a report lists it.

    Args:
        when: describes the limit's window; '' names its start and end.
        more: further values of `Requirement.rule`.
    """
    limit = result.limit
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
    found: dict[str, Any] = {
        "measured": to_stored(result.figure.value),
        "at_least": to_stored(result.figure.at_least),
        "at_most": to_stored(result.figure.at_most),
        "sent": result.sent,
        "failed": result.failed,
        "doubt": result.doubt.value if result.doubt else "",
    }
    if result.explanation:
        found["explanation"] = result.explanation
    if result.excuse and result.excuse.overload:
        found["overload"] = result.excuse.overload
    return Requirement(
        f"{title}: {_describe_limit(limit)}{f' ({when})' if when else ''}",
        _describe_figure(result),
        result.state == "met",
        rule,
        undecided=result.cause,
        excuse=_explain_doubt(result),
        found=found,
    )


def describe_doubt(doubt: Doubt) -> str:
    """Return why the evidence does not decide, for a doubt without figures."""
    return _DOUBTS[doubt]


def milliseconds(seconds: float) -> str:
    """Format a latency: '3.2 ms', '412 ms'."""
    return f"{seconds * 1000:.1f} ms" if seconds < 0.0995 else f"{seconds * 1000:,.0f} ms"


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


def _describe_figure(result: LimitResult) -> str:
    kind, measured = result.limit.kind, result.figure.value
    if kind == FAILURES:
        return f"{result.failed} of {result.sent} ({measured:.1f} %)"
    if kind == LATENCY and measured == math.inf:
        return f"p99 unknown, since {result.failed} failed, of {result.sent} requests"
    if kind == LATENCY:
        return f"p99 {milliseconds(measured)} of {result.sent} requests"
    if result.doubt is Doubt.FEW:
        return "unknown"
    if kind == DOWNTIME:
        return f"longest outage {measured:.2f} s{_describe_bound(result)}"
    if kind == RECOVERY:
        return "requests went on failing" if measured else "requests succeeded again"
    failed = f"{result.failed} of {result.sent} requests failed"
    if measured == math.inf:
        return f"no recovery, still failing after {result.figure.at_least:.2f} s; {failed}"
    return f"recovery after {measured:.2f} s{_describe_bound(result)}; {failed}"


def _describe_bound(result: LimitResult) -> str:
    """Return the bound that decides, if it differs from the figure."""
    least, most = result.figure.at_least, result.figure.at_most
    if result.limit.kind == DOWNTIME and not result.limit.at_most:
        return ""
    if result.limit.at_most < least < result.figure.value:
        return f", at least {least:.2f} s"
    return f", at most {most:.2f} s" if result.figure.value < most <= result.limit.at_most else ""


def _explain_doubt(result: LimitResult) -> str:
    if result.excuse:
        return result.excuse.reason
    if result.doubt is Doubt.LATE:
        return f"no request was sent for {result.unseen:.1f} s: an outage may have gone unseen"
    if result.doubt is Doubt.EARLIER:
        return f"an outage from before went on for {result.unseen:.2f} s"
    if result.doubt is Doubt.CLOSE and result.limit.kind in (FAILURES, LATENCY):
        return "the requests that were skipped could change that"
    if result.doubt is Doubt.CLOSE:
        what = "outage" if result.limit.kind == DOWNTIME else "recovery"
        least, most = result.figure.at_least, result.figure.at_most
        late = f", since requests were {result.unseen:.2f} s late" if result.unseen else ""
        return f"the {what} may have lasted from {least:.2f} to {most:.2f} s{late}"
    return _DOUBTS[result.doubt] if result.doubt else ""
