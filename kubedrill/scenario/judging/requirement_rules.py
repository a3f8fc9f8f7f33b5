"""Evaluate requirements from samples. All functions are pure: they judge running drills and saved runs alike."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from itertools import combinations
from typing import Any

from kubedrill.results import ruling_words, rulings
from kubedrill.results.availability import UNSEEN as UNSEEN
from kubedrill.results.availability import Restored, WritesCheck, error_share, together
from kubedrill.results.availability import counted as counted
from kubedrill.results.linearizability import Judgement
from kubedrill.results.rulings import DOWNTIME, FAILURES, LATENCY, RECOVERY_TIME, Doubt, RequestLimit, Sampling
from kubedrill.results.rulings import FEWEST as FEWEST
from kubedrill.results.rulings import IN_A_ROW as IN_A_ROW
from kubedrill.results.run import OWN, Cause, Lane, LaneFigures, Requirement, Sample
from kubedrill.terminal.console import several

# Kinds of requirements on the requests of one probe. results/rulings.py judges them.
ON_REQUESTS = ("gap", "no-failure", FAILURES, LATENCY, RECOVERY_TIME)
# Kinds of requirements whose limits are meant for real hardware. If slow nodes miss them, that says nothing.
TIMED = (*ON_REQUESTS, "within")
# Kinds of requirements about the run itself. If one is undecided, the verdict begins with it, and the run cannot pass.
AWAKE, ANSWERED = "awake", "answered"
# Seconds between two requests of a probe. The interval is longer only if the host cannot bear as many requests.
USUAL = 0.1
# Why a limit that was kept is undecided.
NOT_HIT = "the drill hit none of its pods"


def gaps(
    figures: LaneFigures, between: tuple[float, float] | None, longer: float = 0
) -> tuple[tuple[float, float], ...]:
    """Return the measured (start, end) of the outages that count for a part of the run.

    Args:
        longer: leave out outages of up to this many seconds.
    """
    return tuple(
        (outage.start, outage.end) for outage in counted(figures, between) if outage.bad and outage.measured > longer
    )


def sampling_of(figures: LaneFigures, unseen: float = UNSEEN, in_a_row: int = 0) -> Sampling:
    """Return the conditions that the figures of a probe tell.

    Args:
        unseen: seconds for which requests may have been late.
        in_a_row: so many requests must fail in a row to prove an outage.
    """
    return Sampling(
        Lane(figures.lane, figures.lane, figures.interval or USUAL, "service", "new"),
        until=math.inf if figures.until is None else figures.until,
        unseen=unseen,
        by_chance=[(-math.inf, math.inf)],
        in_a_row=in_a_row,
        is_seldom=figures.interval > USUAL,
    )


def of_requests(
    limit: RequestLimit, figures: LaneFigures, samples: Sequence[Sample] | None, sampling: Sampling, when: str = ""
) -> Requirement:
    """Return the requirement that the requests of a probe kept a limit, with all that `again` needs.

    Args:
        samples: None to judge an outage by the figures alone.
        when: describes the limit's window, for the report; '' names its start and end.
    """
    if samples is None:
        ruling = rulings.rule_on_figures(limit, figures, sampling)
    else:
        ruling = rulings.rule(limit, samples, sampling)
    more: dict[str, Any] = {"unseen": sampling.unseen}
    if sampling.in_a_row:
        more["in_a_row"] = sampling.in_a_row
    if limit.kind == LATENCY:
        more["ignores_refusals"] = limit.ignores_refusals
    if limit.kind == RECOVERY_TIME:
        more |= {"fault_in_place": limit.fault_in_place, "probe": sampling.probe.kind}
    requirement = ruling_words.as_requirement(ruling, figures.lane, sampling.probe.title, when, more)
    if limit.kind != DOWNTIME:
        return requirement
    return replace(requirement, measured=requirement.measured + _beside(figures, limit.window))


def gap(
    title: str,
    figures: LaneFigures,
    at_most: float,
    between: tuple[float, float] | None,
    when: str = "",
    unseen: float = UNSEEN,
    in_a_row: int = 0,
) -> Requirement:
    """Return the requirement that a probe had no gap longer than a limit, from its figures alone."""
    sampling = sampling_of(figures, unseen, in_a_row)
    sampling = replace(sampling, probe=replace(sampling.probe, title=title))
    return of_requests(RequestLimit(DOWNTIME, at_most, between), figures, None, sampling, when)


def _beside(figures: LaneFigures, between: tuple[float, float] | None) -> str:
    """Return what the length of a gap does not tell: failed requests, and a longer gap in another part of the run."""
    bad, found = figures.failed + figures.unknown, counted(figures, between)
    # Reports of older versions do not say in which gap a request failed.
    then = sum(outage.bad for outage in found) if figures.gaps else bad
    told = f"; {bad} of {figures.samples} requests failed" if bad else ""
    if then != bad:
        told = f"; {several(then, 'request')} failed then, {bad} of {figures.samples} in the whole run"
    if between and figures.longest > max((outage.measured for outage in found), default=0.0) + 0.005:
        told += f"; another part of the run has an outage of {figures.longest:.2f} s"
    return told


def no_failure(title: str, figures: LaneFigures, unseen: float = UNSEEN) -> Requirement:
    """Return the requirement that every request of a probe succeeded, from its figures alone."""
    return as_no_failure(gap(title, figures, 0, None, unseen=unseen), title, figures)


def as_no_failure(one: Requirement, title: str, figures: LaneFigures) -> Requirement:
    """Return the requirement that a probe was never down, worded as a number of failed requests."""
    measured = f"{figures.failed + figures.unknown} of {figures.samples} ({error_share(figures):.2%})"
    measured += f", the first at {figures.first_bad}" if figures.first_bad else ""
    rule = {"kind": "no-failure", "lane": figures.lane, "unseen": one.rule["unseen"]}
    return replace(one, text=f"{title}: no failed request", measured=measured, rule=rule)


def _undecided(requirement: Requirement, cause: Cause) -> Requirement:
    return replace(requirement, ok=False, undecided=cause)


def refused(figures: LaneFigures, moments: Sequence[tuple[float, float]]) -> bool:
    """Return whether a service of the user's refused a connection during one of these outages.

    It had no ready pod then, or one that did not listen. Busy cores delay a response, but refuse no connection.
    """
    during = (start <= last and first <= end for start, end in moments for first, last in figures.refused)
    return figures.lane.startswith(OWN) and any(during)


def excused(one: Requirement, excuse: str, cause: Cause = "other") -> Requirement:
    """Return a missed or undecided requirement as undecided, since the cluster is not to blame."""
    return replace(one, ok=False, undecided=cause, excuse=excuse)


def within(text: str, took: float, at_most: float, every: float = 0.0) -> Requirement:
    """Return the requirement that something took no longer than a limit.

    Args:
        text: what was to happen, without the limit: 'the API is back'.
        took: seconds until it was seen.
        at_most: the limit in seconds.
        every: seconds between two reads of the state. The event may have happened earlier by up to this time. 0 if
            `took` is exact.
    """
    found = {"what": text, "measured": took, "limit": at_most}
    requirement = Requirement(
        f"{text} within {at_most:g} s", f"{took:.1f} s", took <= at_most, {"kind": "within"}, found=found
    )
    if requirement.ok or took - every > at_most:
        return requirement
    return excused(replace(requirement, measured=f"{took:.2f} s"), f"the state was read only every {every:g} s")


def never_together(what: str, lanes: Sequence[LaneFigures]) -> Requirement:
    """Return the requirement that no two probes were refused a connection at the same moment.

    Args:
        what: the targets of these probes, for the report: 'the API servers of the control planes'.
    """
    (length, pair) = max(
        (
            (length, (probe.lane, other.lane))
            for probe, other in combinations(lanes, 2)
            if (length := together(probe.refused, other.refused))
        ),
        default=(0.0, ("", "")),
    )
    silent = [probe.lane for probe in lanes if not probe.samples]
    measured = f"{pair[0]} and {pair[1]} for {length:.2f} s" if length else "never two"
    measured += f"; no requests on {', '.join(silent)}" if silent else ""
    rule = {"kind": "together", "what": what, "lanes": [probe.lane for probe in lanes]}
    ok = not length and not silent
    found = {"lanes": list(pair), "measured": length}
    requirement = Requirement(f"{what}: never two down at a time", measured, ok, rule, proven=length > 0, found=found)
    if len(lanes) > 1:
        return requirement
    return _undecided(replace(requirement, measured=f"only {len(lanes)} to compare"), "other")


def writes(check: WritesCheck, restored: Restored | None = None) -> Requirement:
    """Return the requirement that every acknowledged write is stored, in order.

    Args:
        restored: the snapshot that etcd was restored from, if any. Writes after the snapshot may be missing; the text
            counts them.
    """
    measured = (
        f"{check.acknowledged} acknowledged, {len(check.lost)} lost, {len(check.reordered)} out of order, "
        f"{check.unknown} of unknown outcome ({check.unknown_found} of them found)"
        + (f", {len(check.undead)} unexpected in the store" if check.undead else "")
        + (f", {len(check.rolled_back)} lost because they are newer than the snapshot" if restored else "")
    )
    ok = check.intact and check.acknowledged > 0
    which = " up to the snapshot, and since the restore," if restored else ""
    text = f"every acknowledged write{which} is stored, in order"
    found = {"acknowledged": check.acknowledged, "lost": len(check.lost)}
    return Requirement(text, measured, ok, _rule("writes", restored), proven=not check.intact, found=found)


def linearizable(judged: Judgement, restored: Restored | None = None) -> Requirement:
    """Return the requirement that one order explains all reads and writes.

    It is undecided if the checker ran out of time.
    """
    which = ", including the restore of the snapshot" if restored else ""
    ok = judged.result == "linearizable" and judged.reads > 0 and judged.writes > 0
    return Requirement(
        f"one order explains all reads and writes of each object{which}",
        judged.measured,
        ok,
        _rule("linearizable", restored),
        undecided="other" if judged.result == "unknown" else "",
        proven=judged.result == "not linearizable",
    )


def _rule(kind: str, restored: Restored | None) -> dict[str, Any]:
    return {"kind": kind, **({"restored": asdict(restored)} if restored else {})}


def awake(sleeps: Sequence[tuple[float, float]]) -> Requirement | None:
    """Return the undecided requirement of a run during which this host slept; None if it did not.

    After a sleep, leases have ended and nodes count as lost. That says nothing about the drill.

    Args:
        sleeps: (end in seconds of the run, seconds asleep) of each sleep.
    """
    if not sleeps:
        return None
    each = [f"slept for {slept:.1f} s, until {end:.0f} s after the start" for end, slept in sleeps]
    told = "; ".join(f"it {sleep}" for sleep in each)
    return Requirement("the host stays awake", told, False, {"kind": AWAKE}, "other", found={"sleeps": each})


def answered(lanes: Mapping[str, LaneFigures]) -> Requirement | None:
    """Return the undecided requirement of a run with probes that never had a good answer; None if there are none.

    Such a probe did not work before the drill changed anything, and shows nothing.

    Args:
        lanes: {title of a probe: its figures}.
    """
    dead = [title for title, probe in lanes.items() if FEWEST <= probe.samples == probe.failed + probe.unknown]
    if not dead:
        return None
    told = f"never, from beginning to end: {', '.join(dead)}"
    return Requirement("every probe gets a response", told, False, {"kind": ANSWERED}, "other", found={"titles": dead})


def undecided(requirements: Iterable[Requirement]) -> list[str]:
    """Describe the undecided requirements. They are the reason why a run has no verdict."""
    return [
        f"{requirement.text}: {requirement.measured}{f' ({requirement.excuse})' if requirement.excuse else ''}"
        for requirement in requirements
        if requirement.state == "undecided"
    ]


def proven(one: Requirement) -> bool:
    """Return whether a requirement is certainly not met: neither a busy host nor late samples can explain it."""
    return not one.ok and one.proven


def again(
    one: Requirement,
    titles: Mapping[str, str],
    figures: Mapping[str, LaneFigures],
    check: Callable[[Restored | None], WritesCheck],
    judge: Callable[[Restored | None], Judgement],
    samples: Mapping[str, Sequence[Sample]] | None = None,
    first_fault: float = math.inf,
) -> Requirement:
    """Judge a saved requirement again. Return it unchanged if it does not follow from samples.

    Args:
        titles: {probe: its title}.
        figures: {probe: its figures, calculated again from the samples}.
        check: compares the saved writes with those that were read back.
        judge: runs the linearizability checker on the saved operations.
    """
    rule = one.rule
    probes = [rule["lane"]] if "lane" in rule else rule.get("lanes", [])
    if not figures.keys() >= {*probes}:  # nothing was recorded there
        return one
    restored = Restored(**rule["restored"]) if "restored" in rule else None
    match one.kind:
        case kind if kind in ON_REQUESTS and (samples is not None or kind in ("gap", "no-failure")):
            of_probe = None if samples is None else samples[probes[0]]
            new = _requests_again(one, titles.get(probes[0], ""), figures[probes[0]], of_probe, first_fault)
        case "together":
            new = never_together(rule["what"], [figures[probe] for probe in probes])
        case "writes":
            new = writes(check(restored), restored)
        case "linearizable":
            new = linearizable(judge(restored), restored)
        case _:
            return one
    doubt = one.found.get("doubt", "")
    # Older versions let busy cores excuse refused connections.
    if not doubt and one.undecided == "busy" and "lane" in rule and new.state == "not met":
        part = tuple(rule["between"]) if rule.get("between") else None
        if refused(figures[probes[0]], gaps(figures[probes[0]], part, rule.get("at_most", 0))):
            return new
    # The samples do not tell what the host and the nodes went through.
    is_of_samples = doubt not in ("", Doubt.BUSY, Doubt.SLOW_NODES) and new.state != "undecided"
    if one.excuse == NOT_HIT or (one.excuse and not new.ok and not is_of_samples):
        found = {**new.found, "doubt": doubt} if doubt else new.found
        return excused(replace(new, found=found), one.excuse, one.undecided)
    return new


def _requests_again(
    requirement: Requirement, title: str, figures: LaneFigures, samples: Sequence[Sample] | None, first_fault: float
) -> Requirement:
    rule = requirement.rule
    limit = RequestLimit(
        DOWNTIME if requirement.kind in ("gap", "no-failure") else requirement.kind,
        rule.get("at_most", 0),
        tuple(rule["between"]) if rule.get("between") else None,
        rule.get("fault_in_place"),
        rule.get("ignores_refusals", True),
    )
    sampling = sampling_of(figures, rule.get("unseen", UNSEEN), rule.get("in_a_row", 0))
    probe = replace(sampling.probe, title=title, kind=rule.get("probe", "service"))
    sampling = replace(sampling, probe=probe, first_fault=first_fault)
    new = of_requests(limit, figures, samples, sampling, rule.get("when", ""))
    return as_no_failure(new, title, figures) if requirement.kind == "no-failure" else new
