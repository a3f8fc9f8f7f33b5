"""Convert the result of a limit check into the `Requirement` that a report stores."""

import math
from collections.abc import Mapping
from typing import Any

from kubedrill.drill.judge.limits import (
    DOWNTIME,
    FAILURES,
    LATENCY,
    NO_RECOVERY_NEEDED,
    RECOVERY,
    RECOVERY_TIME,
    Doubt,
    LimitResult,
)
from kubedrill.drill.judge.measurement import to_stored
from kubedrill.drill.results.run import ProbeInfo, Requirement

LIMIT_TEXTS = {
    DOWNTIME: "no outage longer than {:g} s",
    FAILURES: "at most {:g} % of requests fail",
    RECOVERY_TIME: "requests stop failing within {:g} s",
    RECOVERY: "recovery within {:g} s after the node is NotReady",
}
DOUBT_TEXTS = {
    Doubt.SLOW_NODES: "the nodes are slower than real hardware, too slow for a verdict",
    Doubt.FEW: "too few requests were sent",
    Doubt.LATE: "no request was sent for {:.1f} s: an outage may have gone unseen",
    Doubt.EARLIER: "an outage from before went on for {:.2f} s",
    Doubt.CLOSE: "the requests that were skipped could change that",
    Doubt.CHANCE: "so few requests in a row may all have gone to dead pods by chance",
    Doubt.UNFINISHED: "too few good requests followed to show a recovery",
    Doubt.NOT_MEASURED: "--within sets a limit for it, and it was not measured",
    Doubt.NO_ROOM: "the rehearsal's cluster lacks what the pod needs",
    Doubt.UNWATCHED: "for a while, the API did not tell how its containers ended",
    Doubt.STOPPING: "one of its pods was still stopping at the end; to wait longer: --timeout",
    Doubt.API_LOST: "an API server was lost with the node, which may be the cause",
}


def as_requirement(
    result: LimitResult, probe: ProbeInfo, when: str, conditions: Mapping[str, Any]
) -> Requirement:
    """Return the result of a limit as a report stores it.

    Args:
        when: names the period of the run to which the limit applies; may be ''.
        conditions: further keys for the requirement's `rule`.
    """
    limit = result.limit
    if limit.window and not when:
        when = name_window(*limit.window)
    rule = {
        # Reports store DOWNTIME as 'gap', RECOVERY as a limit of 0 failures, and a probe as 'lane'.
        "kind": {DOWNTIME: "gap", RECOVERY: FAILURES}.get(limit.kind, limit.kind),
        "lane": probe.name,
        "at_most": 0 if limit.kind == RECOVERY else limit.at_most,
        "between": list(limit.window) if limit.window else None,
        "when": when,
        **conditions,
    }
    text = f"{probe.title}: {_describe_limit(limit.kind, limit.at_most)}"
    if when:
        text += f" ({when})"
    return Requirement(
        text=text,
        measured=_describe_figure(result),
        ok=result.state == "met",
        rule=rule,
        undecided=result.cause,
        excuse=_explain_doubt(result),
        found=_collect_values(result),
    )


def name_window(start: float, end: float) -> str:
    """Return the name of a period that its drill has not named."""
    return f"from {start:.0f} s to {end:.0f} s of the run"


def _collect_values(result: LimitResult) -> dict[str, Any]:
    """Return the measured values as data, for `Requirement.found`."""
    values: dict[str, Any] = {
        "measured": to_stored(result.figure.value),
        "at_least": to_stored(result.figure.at_least),
        "at_most": to_stored(result.figure.at_most),
        "sent": result.sent,
        "failed": result.failed,
        "doubt": result.doubt.value if result.doubt else "",
    }
    if result.explanation:
        values["explanation"] = result.explanation
    if result.is_explained:
        values["is_explained"] = True
    if result.excuse and result.excuse.overload:
        values["overload"] = result.excuse.overload
    return values


def milliseconds(seconds: float) -> str:
    """Format a latency: '3.2 ms', '412 ms'."""
    # From 99.5 ms on, show whole milliseconds.
    return f"{seconds * 1000:.1f} ms" if seconds < 0.0995 else f"{seconds * 1000:,.0f} ms"


def _describe_limit(kind: str, at_most: float) -> str:
    if at_most == NO_RECOVERY_NEEDED:
        return "it need not recover, as in the baseline"
    if kind == LATENCY:
        return f"p99 of latency is at most {milliseconds(at_most)}"
    if kind == DOWNTIME and at_most == 0:
        return "never down"
    return LIMIT_TEXTS[kind].format(at_most)


def _describe_figure(result: LimitResult) -> str:
    kind = result.limit.kind
    measured = result.figure.value
    if kind == FAILURES:
        return f"{result.failed} of {result.sent} ({measured:.1f} %)"
    if kind == LATENCY and measured == math.inf:
        return f"p99 unknown, since {result.failed} failed, of {result.sent} requests"
    if kind == LATENCY:
        return f"p99 {milliseconds(measured)} of {result.sent} requests"
    if result.doubt is Doubt.FEW:
        return "unknown"
    if kind == DOWNTIME:
        # If no outage is allowed, the bounds count failed requests, and are no seconds to show.
        bound = "" if result.limit.allows_no_failure else _describe_bound(result)
        return f"longest outage {measured:.2f} s{bound}"
    # For RECOVERY, the figure is a flag: 1 if requests did not recover, and 0 if they did.
    if kind == RECOVERY:
        return "requests went on failing" if measured else "requests succeeded again"
    failed = f"{result.failed} of {result.sent} requests failed"
    if measured == math.inf:
        return f"no recovery, still failing after {result.figure.at_least:.2f} s; {failed}"
    return f"recovery after {measured:.2f} s{_describe_bound(result)}; {failed}"


def _describe_bound(result: LimitResult) -> str:
    """Return the bound that decides, if it differs from the figure."""
    figure = result.figure
    limit = result.limit.at_most
    if limit < figure.at_least < figure.value:
        return f", at least {figure.at_least:.2f} s"
    if figure.value < figure.at_most <= limit:
        return f", at most {figure.at_most:.2f} s"
    return ""


def _explain_doubt(result: LimitResult) -> str:
    """Return why a result is undecided; '' if it is decided."""
    if result.excuse:
        return result.excuse.reason
    if result.doubt is Doubt.CLOSE and result.limit.kind not in (FAILURES, LATENCY):
        quantity = "outage" if result.limit.kind == DOWNTIME else "recovery"
        late_seconds = result.unseen_seconds
        late = f", since requests were {late_seconds:.2f} s late" if late_seconds else ""
        return (
            f"the {quantity} may have lasted from {result.figure.at_least:.2f} to "
            f"{result.figure.at_most:.2f} s{late}"
        )
    return DOUBT_TEXTS[result.doubt].format(result.unseen_seconds) if result.doubt else ""
