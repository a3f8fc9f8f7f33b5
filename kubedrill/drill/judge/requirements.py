"""Build the requirements of a drill from its measurements, and mark those that cannot count.

Most functions here build one kind of requirement, and are named after its condition.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import asdict, replace
from itertools import combinations
from typing import Any

from kubedrill.drill.judge import limits, outages
from kubedrill.drill.judge.limits import (
    FAILURES,
    LATENCY,
    RECOVERY,
    RECOVERY_TIME,
    LimitResult,
    RequestLimit,
    Sampling,
)
from kubedrill.drill.judge.measurement import Measurement, from_stored
from kubedrill.drill.judge.words import limit_words, phrases
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.doubts import Cause, Doubt
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import (
    Expectation,
    ProbeFigures,
    ProbeInfo,
    Requirement,
    Restored,
    Sample,
)

# Kinds of requirements on the requests of one probe.
REQUEST_KINDS = ("gap", "no-failure", FAILURES, LATENCY, RECOVERY_TIME, RECOVERY)
# The kind of the requirement that the user's maintenance procedure leaves the cluster intact.
CLUSTER_INTACT = "whole"
# The kind of the requirement that stands for the `Unmet` with which a drill ended.
EXPECTATION = "expectation"
# The usual interval between two requests of a probe, in seconds. It is longer only if the host
# cannot sustain that rate.
USUAL_INTERVAL_SECONDS = 0.1


def describe_sampling(probe: ProbeInfo, figures: ProbeFigures, **conditions: Any) -> Sampling:
    """Return the conditions of a drill's probe. `conditions` are further fields of `Sampling`."""
    until = from_stored(figures.until)
    conditions.setdefault("in_a_row", 0)
    return Sampling(
        probe,
        until,
        # At any time of the run, a request may reach a dead or a living pod at random.
        random_failure_periods=[(-math.inf, math.inf)],
        is_seldom=figures.interval > USUAL_INTERVAL_SECONDS,
        **conditions,
    )


def judge_requests(
    limit: RequestLimit,
    samples: Sequence[Sample],
    sampling: Sampling,
    when: str = "",
) -> Requirement:
    """Return the requirement that the requests of a probe kept a limit. `when` names its window."""
    return convert_result(limits.judge_limit(limit, samples, sampling), sampling, when)


def convert_result(result: LimitResult, sampling: Sampling, when: str) -> Requirement:
    """Return the result of a limit as a requirement, with the conditions of its measurement."""
    limit = result.limit
    conditions = _store_conditions(limit, sampling)
    requirement = limit_words.as_requirement(result, sampling.probe, when, conditions)
    if result.explanation:
        return replace(requirement, measured=f"{requirement.measured}; {result.explanation}")
    return requirement


def _store_conditions(limit: RequestLimit, sampling: Sampling) -> dict[str, Any]:
    """Return the keys of a rule that tell under which conditions its limit was judged."""
    # Saved reports have these keys, so some differ from the names of the fields.
    conditions: dict[str, Any] = {"unseen": sampling.max_pause}
    if sampling.in_a_row:
        conditions["in_a_row"] = sampling.in_a_row
    if sampling.shutdown_seconds:
        conditions["linger"] = sampling.shutdown_seconds
    if sampling.explained:
        conditions["explained"] = [
            [float(item.start), float(min(item.end, sampling.until)), item.reason]
            for item in sampling.explained
        ]
    if limit.kind == LATENCY:
        conditions["ignores_refusals"] = limit.ignores_refusals
    if limit.kind == RECOVERY_TIME:
        conditions["fault_in_place"] = limit.fault_in_place
        conditions["probe"] = sampling.probe.kind
    return conditions


def as_no_failure(requirement: Requirement, title: str, figures: ProbeFigures) -> Requirement:
    """Return the requirement that a probe was never down, worded as a number of failed requests."""
    measured = phrases.describe_failed(figures.bad, figures.samples)
    if figures.first_bad:
        measured += f", the first at {figures.first_bad}"
    rule = {"kind": "no-failure"}
    for key, value in requirement.rule.items():
        if key in ("lane", "unseen", "explained", "linger"):
            rule[key] = value
    text = f"{title}: {phrases.describe_limit(FAILURES, 0)}"
    return replace(requirement, text=text, measured=measured, rule=rule)


def mark_undecided(requirement: Requirement, excuse: str, cause: Cause = "other") -> Requirement:
    """Return a requirement as undecided, since the cluster is not to blame."""
    return replace(requirement, ok=False, undecided=cause, excuse=excuse)


def mark_untested(requirement: Requirement, why_untested: str, why_unsampled: str) -> Requirement:
    """Add an excuse to a requirement if its probe could not test it, or sent no requests."""
    if why_untested:
        requirement = mark_undecided(requirement, why_untested)
    if why_unsampled and requirement.state == "undecided":
        requirement = mark_undecided(requirement, why_unsampled)
    return requirement


def with_excuse(requirement: Requirement, excuse: Doubt | None) -> Requirement:
    """Return a missed requirement as undecided if the host has an excuse.

    A proven one stays missed.
    """
    if excuse is None or requirement.ok or requirement.proven:
        return requirement
    if excuse.overload:
        requirement = replace(requirement, found={**requirement.found, "overload": excuse.overload})
    return mark_undecided(requirement, excuse.text, excuse.cause)


def within(text: str, took: float, at_most: float, every: float = 0.0) -> Requirement:
    """Return the requirement that something took no longer than a limit. Times are seconds.

    Args:
        every: the polling interval. The true duration may be that much shorter than `took`.
    """
    state = Measurement(took, took - every, took).judge(at_most)
    requirement = Requirement(
        text=f"{text} within {at_most:g} s",
        measured=f"{took:.1f} s",
        ok=state == "met",
        rule={"kind": "within"},
        found={"what": text, "measured": took, "limit": at_most},
    )
    if state != "undecided":
        return requirement
    requirement = replace(requirement, measured=f"{took:.2f} s")
    return mark_undecided(requirement, f"the state was read only every {every:g} s")


def never_together(what: str, probes: Sequence[ProbeFigures]) -> Requirement:
    """Return the requirement that no two probes had their connections refused at the same time.

    Args:
        what: names the probes' targets, for the text of the requirement.
    """
    seconds = 0.0
    pair = ("", "")
    for probe, other in combinations(probes, 2):
        overlap = outages.measure_longest_overlap(probe.refused, other.refused)
        if overlap:
            # Keep the pair with the longest overlap.
            seconds, pair = max((seconds, pair), (overlap, (probe.lane, other.lane)))
    unsampled = [probe.lane for probe in probes if not probe.samples]
    measured = f"{' and '.join(pair)} for {seconds:.2f} s" if seconds else "never two"
    if unsampled:
        measured += f"; no requests on {', '.join(unsampled)}"
    requirement = Requirement(
        text=f"{what}: never two down at a time",
        measured=measured,
        ok=not seconds and not unsampled,
        rule={"kind": "together", "what": what, "lanes": [probe.lane for probe in probes]},
        proven=seconds > 0,
        found={"lanes": list(pair), "measured": seconds},
    )
    if len(probes) < 2:
        return mark_undecided(replace(requirement, measured=f"only {len(probes)} to compare"), "")
    return requirement


def writes(check: WritesCheck, restored: Restored | None = None) -> Requirement:
    """Return the requirement that every acknowledged write is stored, in order.

    Writes that a restore took back do not count.
    """
    measured = (
        f"{check.acknowledged} acknowledged, {len(check.lost)} lost, "
        f"{len(check.reordered)} out of order, "
        f"{check.unknown} of unknown outcome ({check.unknown_found} of them found)"
    )
    if check.undead:
        measured += f", {len(check.undead)} unexpected in the store"
    if restored:
        measured += f", {len(check.rolled_back)} lost because they are newer than the snapshot"
    scope = " up to the snapshot, and since the restore," if restored else ""
    return Requirement(
        text=f"every acknowledged write{scope} is stored, in order",
        measured=measured,
        ok=check.intact and check.acknowledged > 0,
        rule=_make_rule("writes", restored),
        proven=not check.intact,
        found={"acknowledged": check.acknowledged, "lost": len(check.lost)},
    )


def linearizable(judged: Judgement, restored: Restored | None = None) -> Requirement:
    """Return the requirement that one order explains all reads and writes."""
    scope = ", including the restore of the snapshot" if restored else ""
    requirement = Requirement(
        text=f"one order explains all reads and writes of each object{scope}",
        measured=judged.measured,
        ok=judged.result == "linearizable" and judged.reads > 0 and judged.writes > 0,
        rule=_make_rule("linearizable", restored),
        proven=judged.result == "not linearizable",
        found={"operations": judged.reads + judged.writes},
    )
    return mark_undecided(requirement, "") if judged.result == "unknown" else requirement


def _make_rule(kind: str, restored: Restored | None) -> dict[str, Any]:
    if restored:
        return {"kind": kind, "restored": asdict(restored)}
    return {"kind": kind}


def missed_expectation(error: str, expected: Expectation | None = None) -> Requirement:
    """Return the missed requirement of a drill that ended with this `Unmet`."""
    values = {"what": expected.what, "limit": expected.within} if expected else {}
    rule = {"kind": EXPECTATION}
    return Requirement("what the drill expects happens", error, False, rule, found=values)


def describe_undecided(requirements: Iterable[Requirement]) -> list[str]:
    """Describe the undecided requirements. They are the reason why a run has no verdict."""
    descriptions = []
    for requirement in requirements:
        if requirement.state == "undecided":
            excuse = f" ({requirement.excuse})" if requirement.excuse else ""
            descriptions.append(f"{requirement.text}: {requirement.measured}{excuse}")
    return descriptions


def is_explained_by_state(requirement: Requirement) -> bool:
    """Return whether the failures that the cluster's own state explains suffice to miss a limit."""
    return bool(requirement.found.get("is_explained"))


def is_proven_failure(requirement: Requirement) -> bool:
    """Return whether a requirement is missed, and no busy host or late sample can explain that."""
    return not requirement.ok and requirement.proven
