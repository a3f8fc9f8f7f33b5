"""Make the requirements of a run from its samples,
for a running drill and for a saved one alike.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from itertools import combinations
from typing import Any

from kubedrill._renamed import old_parameters
from kubedrill.judge import limit_words, limits, outages
from kubedrill.judge.limits import (
    DOWNTIME,
    FAILURES,
    FEWEST,
    LATENCY,
    RECOVERY_TIME,
    LimitResult,
    RequestLimit,
    Sampling,
)
from kubedrill.judge.load import Excuse
from kubedrill.judge.measurement import Measurement, from_stored
from kubedrill.judge.writes import WritesCheck
from kubedrill.results.linearizability import Judgement
from kubedrill.results.run import (
    Cause,
    ProbeFigures,
    ProbeInfo,
    Requirement,
    Restored,
    Sample,
    Window,
)
from kubedrill.terminal.console import several

# Kinds of requirements on the requests of one probe.
ON_REQUESTS = ("gap", "no-failure", FAILURES, LATENCY, RECOVERY_TIME)
# Kinds of requirements about the run itself. If one is undecided, the verdict begins with it, and
# the run cannot pass.
AWAKE, ANSWERED = "awake", "answered"
# The kind of the requirement that a runbook leaves its cluster whole.
WHOLE = "whole"
# Seconds between two requests of a probe. The interval is longer only if the host cannot bear as
# many requests.
USUAL = 0.1
# Why a limit that was kept is undecided.
NOT_HIT = "the drill hit none of its pods"


def describe_sampling(probe: ProbeInfo, figures: ProbeFigures, **conditions: Any) -> Sampling:
    """Return the conditions of a drill's probe. `conditions` are further fields of `Sampling`."""
    until, conditions = from_stored(figures.until), {"in_a_row": 0, **conditions}
    return Sampling(
        probe,
        until,
        by_chance=[(-math.inf, math.inf)],
        is_seldom=figures.interval > USUAL,
        **conditions,
    )


def of_requests(
    limit: RequestLimit,
    figures: ProbeFigures,
    samples: Sequence[Sample],
    sampling: Sampling,
    when: str = "",
) -> Requirement:
    """Return the requirement that the requests of a probe kept a limit. `when` names its window."""
    return of_result(limits.judge_limit(limit, samples, sampling), figures, sampling, when)


def of_result(
    result: LimitResult, figures: ProbeFigures, sampling: Sampling, when: str
) -> Requirement:
    """Return the result of a limit as a requirement, with all that `read_limit` needs."""
    limit = result.limit
    more: dict[str, Any] = {"unseen": sampling.unseen}
    more |= {key: value for key in ("in_a_row", "linger") if (value := getattr(sampling, key))}
    if sampling.explained:
        more["explained"] = [
            [item.start, min(item.end, sampling.until), item.reason] for item in sampling.explained
        ]
    if limit.kind == LATENCY:
        more["ignores_refusals"] = limit.ignores_refusals
    if limit.kind == RECOVERY_TIME:
        more |= {"fault_in_place": limit.fault_in_place, "probe": sampling.probe.kind}
    requirement = limit_words.as_requirement(result, sampling.probe, when, more)
    beside = _describe_failures(figures, limit.window) if limit.kind == DOWNTIME else ""
    explanation = f"; {result.explanation}" if result.explanation else ""
    return replace(requirement, measured=f"{requirement.measured}{beside}{explanation}")


def read_limit(requirement: Requirement) -> RequestLimit:
    """Return the limit of a saved requirement on requests."""
    rule, kind = (
        requirement.rule,
        DOWNTIME if requirement.kind in ("gap", "no-failure") else requirement.kind,
    )
    window = tuple(rule["between"]) if rule.get("between") else None
    limit = RequestLimit(kind, rule.get("at_most", 0), window, rule.get("fault_in_place"))
    return replace(limit, ignores_refusals=rule.get("ignores_refusals", True))


def _describe_failures(figures: ProbeFigures, between: Window | None) -> str:
    """Return what the length of a gap does not tell: failed requests,
    and a longer gap in another part of the run.
    """
    failed, gaps = figures.bad, outages.counted(figures, between)
    # Reports of older versions do not say in which gap a request failed.
    then = sum(gap.bad for gap in gaps) if figures.gaps else failed
    text = f"; {failed} of {figures.samples} requests failed" if failed else ""
    if then != failed:
        text = (
            f"; {several(then, 'request')} failed then, "
            f"{failed} of {figures.samples} in the whole run"
        )
    if between and figures.longest > outages.measure_longest(gaps).value + 0.005:
        text += f"; another part of the run has an outage of {figures.longest:.2f} s"
    return text


def as_no_failure(requirement: Requirement, title: str, figures: ProbeFigures) -> Requirement:
    """Return the requirement that a probe was never down, worded as a number of failed requests."""
    measured = f"{figures.bad} of {figures.samples} ({figures.bad / max(figures.samples, 1):.2%})"
    measured += f", the first at {figures.first_bad}" if figures.first_bad else ""
    kept = {
        key: value
        for key, value in requirement.rule.items()
        if key in ("lane", "unseen", "explained", "linger")
    }
    rule = {"kind": "no-failure", **kept}
    return replace(requirement, text=f"{title}: no failed request", measured=measured, rule=rule)


def excused(one: Requirement, excuse: str, cause: Cause = "other") -> Requirement:
    """Return a requirement as undecided, since the cluster is not to blame."""
    return replace(one, ok=False, undecided=cause, excuse=excuse)


def with_excuse(requirement: Requirement, excuse: Excuse | None) -> Requirement:
    """Return a missed requirement as undecided if the host has an excuse.

    A proven one stays missed.
    """
    if excuse is None or requirement.ok or requirement.proven:
        return requirement
    found = (
        {**requirement.found, "overload": excuse.overload} if excuse.overload else requirement.found
    )
    return excused(replace(requirement, found=found), excuse.reason, excuse.cause)


def within(text: str, took: float, at_most: float, every: float = 0.0) -> Requirement:
    """Return the requirement that something took no longer than a limit.

    It was read `every` so many seconds.
    """
    found = {"what": text, "measured": took, "limit": at_most}
    state = Measurement(took, took - every, took).judge(at_most)
    wanted = f"{text} within {at_most:g} s"
    requirement = Requirement(
        wanted, f"{took:.1f} s", state == "met", {"kind": "within"}, found=found
    )
    if state != "undecided":
        return requirement
    return excused(
        replace(requirement, measured=f"{took:.2f} s"), f"the state was read only every {every:g} s"
    )


@old_parameters(lanes="probes")
def never_together(what: str, probes: Sequence[ProbeFigures]) -> Requirement:
    """Return the requirement that no two probes were refused a connection at once.

    `what` names their targets.
    """
    length, pair = 0.0, ("", "")
    for probe, other in combinations(probes, 2):
        if overlap := outages.together(probe.refused, other.refused):
            length, pair = max((length, pair), (overlap, (probe.lane, other.lane)))
    silent = [probe.lane for probe in probes if not probe.samples]
    measured = f"{pair[0]} and {pair[1]} for {length:.2f} s" if length else "never two"
    measured += f"; no requests on {', '.join(silent)}" if silent else ""
    rule = {"kind": "together", "what": what, "lanes": [probe.lane for probe in probes]}
    ok, found = not length and not silent, {"lanes": list(pair), "measured": length}
    requirement = Requirement(
        f"{what}: never two down at a time", measured, ok, rule, proven=length > 0, found=found
    )
    return (
        requirement
        if probes[1:]
        else excused(replace(requirement, measured=f"only {len(probes)} to compare"), "")
    )


def writes(check: WritesCheck, restored: Restored | None = None) -> Requirement:
    """Return the requirement that every acknowledged write is stored, in order,
    unless a restore took it back.
    """
    measured = (
        f"{check.acknowledged} acknowledged, {len(check.lost)} lost, "
        f"{len(check.reordered)} out of order, "
        f"{check.unknown} of unknown outcome ({check.unknown_found} of them found)"
        + (f", {len(check.undead)} unexpected in the store" if check.undead else "")
        + (
            f", {len(check.rolled_back)} lost because they are newer than the snapshot"
            if restored
            else ""
        )
    )
    ok = check.intact and check.acknowledged > 0
    which = " up to the snapshot, and since the restore," if restored else ""
    text = f"every acknowledged write{which} is stored, in order"
    found = {"acknowledged": check.acknowledged, "lost": len(check.lost)}
    return Requirement(
        text, measured, ok, _rule("writes", restored), proven=not check.intact, found=found
    )


def linearizable(judged: Judgement, restored: Restored | None = None) -> Requirement:
    """Return the requirement that one order explains all reads and writes."""
    which = ", including the restore of the snapshot" if restored else ""
    text = f"one order explains all reads and writes of each object{which}"
    ok = judged.result == "linearizable" and judged.reads > 0 and judged.writes > 0
    rule, is_proven = _rule("linearizable", restored), judged.result == "not linearizable"
    requirement = Requirement(text, judged.measured, ok, rule, proven=is_proven)
    return excused(requirement, "") if judged.result == "unknown" else requirement


def _rule(kind: str, restored: Restored | None) -> dict[str, Any]:
    return {"kind": kind, **({"restored": asdict(restored)} if restored else {})}


def awake(sleeps: Sequence[tuple[float, float]]) -> Requirement | None:
    """Return an undecided requirement if this host slept, which ends leases.

    Each sleep is (end, seconds).
    """
    if not sleeps:
        return None
    each = [f"slept for {slept:.1f} s, until {end:.0f} s after the start" for end, slept in sleeps]
    told = "; ".join(f"it {sleep}" for sleep in each)
    return Requirement(
        "the host stays awake", told, False, {"kind": AWAKE}, "other", found={"sleeps": each}
    )


@old_parameters(lanes="probes")
def answered(probes: Mapping[str, ProbeFigures]) -> Requirement | None:
    """Return an undecided requirement if a probe never got a good response.

    The keys are titles of probes.
    """
    dead = [title for title, probe in probes.items() if FEWEST <= probe.samples == probe.bad]
    told, rule = f"never, from beginning to end: {', '.join(dead)}", {"kind": ANSWERED}
    requirement = Requirement(
        "every probe gets a response", told, False, rule, "other", found={"titles": dead}
    )
    return requirement if dead else None


def undecided(requirements: Iterable[Requirement]) -> list[str]:
    """Describe the undecided requirements. They are the reason why a run has no verdict."""
    items = [requirement for requirement in requirements if requirement.state == "undecided"]
    return [
        f"{item.text}: {item.measured}{f' ({item.excuse})' if item.excuse else ''}"
        for item in items
    ]


def proven(one: Requirement) -> bool:
    """Return whether a requirement is certainly not met:
    neither a busy host nor late samples can explain it.
    """
    return not one.ok and one.proven
