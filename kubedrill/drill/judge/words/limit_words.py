"""Convert the result of a limit check into the `Requirement` that a report stores."""

from collections.abc import Mapping
from typing import Any

from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, LATENCY, RECOVERY, LimitResult
from kubedrill.drill.judge.measurement import Measurement, to_stored
from kubedrill.drill.judge.words import phrases
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.run import ProbeInfo, Requirement

DOUBT_TEXTS = {
    DoubtKind.SLOW_NODES: "the nodes are slower than real hardware, too slow for a verdict",
    DoubtKind.FEW: "too few requests were sent",
    DoubtKind.LATE: "no request was sent for {:.1f} s: an outage may have gone unseen",
    DoubtKind.EARLIER: "an outage from before went on for {:.2f} s",
    DoubtKind.CLOSE: "the requests that were skipped could change that",
    DoubtKind.CHANCE: "so few requests in a row may all have gone to dead pods by chance",
    DoubtKind.UNFINISHED: "too few good requests followed to show a recovery",
    DoubtKind.NOT_MEASURED: "--within sets a limit for it, and it was not measured",
    DoubtKind.NO_ROOM: "the cluster lacks what the pod needs",
    DoubtKind.UNWATCHED: "for a while, the API did not tell how its containers ended",
    DoubtKind.STOPPING: "one of its pods was still stopping at the end; to wait longer: --timeout",
    DoubtKind.API_LOST: "an API server was lost with the node, which may be the cause",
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
        # Reports store DOWNTIME as 'gap', and a probe as 'lane'.
        "kind": "gap" if limit.kind == DOWNTIME else limit.kind,
        "lane": probe.name,
        "at_most": limit.at_most,
        "between": list(limit.window) if limit.window else None,
        "when": when,
        **conditions,
    }
    return Requirement(
        text=f"{probe.title}: {phrases.describe_limit(limit.kind, limit.at_most, when)}",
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


def _describe_figure(result: LimitResult) -> str:
    limit = result.limit
    is_outage_in_part = limit.kind == DOWNTIME and limit.window
    failed = phrases.describe_failed(result.failed, None if is_outage_in_part else result.sent)
    if limit.kind == FAILURES:
        return f"{failed} ({result.figure.value:.1f} %)"
    if result.doubt is DoubtKind.FEW and limit.kind != LATENCY:
        return "unknown"
    values = _collect_values(result)
    finding = phrases.LimitFinding.of(
        limit.kind, limit.at_most, values, is_met=result.state == "met"
    )
    words = f"{finding.quantity} {finding.format_figure(is_exact=True)}"
    # If no outage is allowed, the bounds count failed requests, and are no seconds to show.
    if limit.kind not in (LATENCY, RECOVERY) and limit.at_most and not finding.is_unfinished:
        words += _describe_bound(result.figure, limit.at_most)
    return f"{words}; {failed}" if result.failed else words


def _describe_bound(figure: Measurement, limit: float) -> str:
    """Return the bound that decides, if it differs from the figure."""
    if limit < figure.at_least < figure.value:
        return f", at least {figure.at_least:.2f} s"
    return f", at most {figure.at_most:.2f} s" if figure.value < figure.at_most <= limit else ""


def _explain_doubt(result: LimitResult) -> str:
    """Return why a result is undecided; '' if it is decided."""
    if result.excuse:
        return result.excuse.text
    if result.doubt is DoubtKind.CLOSE and result.limit.kind not in (FAILURES, LATENCY):
        quantity = "outage" if result.limit.kind == DOWNTIME else "recovery"
        late_seconds = result.unseen_seconds
        late = f", since requests were {late_seconds:.2f} s late" if late_seconds else ""
        return (
            f"the {quantity} may have lasted from {result.figure.at_least:.2f} to "
            f"{result.figure.at_most:.2f} s{late}"
        )
    return DOUBT_TEXTS[result.doubt].format(result.unseen_seconds) if result.doubt else ""
