"""Released functions that judge a drill's results."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from kubedrill.judge import limits, requirements
from kubedrill.judge.limits import DOWNTIME, Observed, RequestLimit
from kubedrill.judge.limits import IN_A_ROW as IN_A_ROW
from kubedrill.judge.load import Excuse
from kubedrill.judge.outages import UNSEEN, counted
from kubedrill.judge.saved import judge_history_again, keep_excuse
from kubedrill.judge.verdict import Ending, Inconclusive, judge
from kubedrill.judge.writes import WritesCheck
from kubedrill.results import run
from kubedrill.results.linearizability import Judgement
from kubedrill.results.run import ProbeFigures, ProbeInfo, Requirement, Restored, Window

# Alias for code that was written against earlier releases.
Untrustworthy = Inconclusive
# Kinds of requirements that depend on timing.
TIMED = (*requirements.REQUEST_KINDS, "within")
# In earlier releases, a busy CPU excused a delay of at most this many times its limit.
STRETCHED = 4


def busy(reason: str) -> Excuse | None:
    """Return an excuse that blames the host's busy CPU; None if `reason` is empty."""
    return Excuse(reason, "busy") if reason else None


def gaps(figures: ProbeFigures, between: Window | None, longer: float = 0) -> tuple[Window, ...]:
    """Return the outages of more than `longer` seconds in a window (None for the whole run)."""
    outages = counted(figures, between)
    return tuple(
        (outage.start, outage.end) for outage in outages if outage.bad and outage.measured > longer
    )


def gap(
    title: str,
    figures: ProbeFigures,
    at_most: float,
    between: Window | None,
    when: str = "",
    unseen: float = UNSEEN,
    in_a_row: int = 0,
) -> Requirement:
    """Judge the requirement that no outage of a probe lasted more than `at_most` seconds.

    This works from the probe's figures alone, without its individual requests.

    Args:
        title: the probe's name in the report.
        between: the window to judge; None for the whole run.
        when: describes that window in the requirement's text.
        unseen: the longest tolerated time without a request, in seconds.
        in_a_row: how many consecutive requests must fail to prove an outage, if single requests
            also fail by chance.
    """
    probe = ProbeInfo(
        figures.lane,
        title,
        figures.interval or requirements.USUAL_INTERVAL_SECONDS,
        "service",
        "new",
    )
    sampling = requirements.describe_sampling(probe, figures, max_pause=unseen, in_a_row=in_a_row)
    window = between or (0, sampling.until)
    outages = counted(figures, between) if window[0] < sampling.until else ()
    # Find the periods in which the probe sent no request for too long. If such a period lasts until
    # the end, the probe itself has died.
    unsampled = [outage for outage in outages if outage.silent > unseen]
    pauses = [(outage.end - outage.silent, outage.end) for outage in unsampled]
    has_died = any(not outage.bad and outage.end == sampling.until for outage in unsampled)
    observed = Observed(
        window,
        sent=(),
        total_count=figures.samples,
        gaps=outages,
        skipped=(),
        pauses=pauses,
        has_died=has_died,
    )
    result = limits.judge_observed(RequestLimit(DOWNTIME, at_most, between), observed, sampling)
    return requirements.convert_result(result, figures, sampling, when)


def no_failure(title: str, figures: ProbeFigures, unseen: float = UNSEEN) -> Requirement:
    """Return the requirement that every request of a probe succeeded, from its figures alone."""
    return requirements.as_no_failure(gap(title, figures, 0, None, unseen=unseen), title, figures)


def again(
    one: Requirement,
    titles: Mapping[str, str],
    figures: Mapping[str, ProbeFigures],
    check: Callable[[Restored | None], WritesCheck],
    judge: Callable[[Restored | None], Judgement],
) -> Requirement:
    """Judge a saved requirement again with the current rules, as far as the figures allow.

    Args:
        titles: the title of each probe, by probe name.
        figures: the figures of each probe, by probe name.
        check: checks the run's recorded writes, for requirements about lost data.
        judge: checks the run's recorded operations for linearizability.
    """
    rule = one.rule
    probe = rule.get("lane", "")
    if one.kind not in ("gap", "no-failure") or probe not in figures:
        return judge_history_again(one, figures, check, judge)
    title = titles.get(probe, "")
    unseen = rule.get("unseen", UNSEEN)
    limit = requirements.read_limit(one)
    when = rule.get("when", "")
    in_a_row = rule.get("in_a_row", 0)
    rejudged = gap(title, figures[probe], limit.at_most, limit.window, when, unseen, in_a_row)
    if one.kind == "no-failure":
        rejudged = requirements.as_no_failure(rejudged, title, figures[probe])
    return keep_excuse(one, rejudged, figures[probe])


def verdict(
    ending: Ending,
    requirements: Sequence[Requirement],
    doubts: Sequence[str],
    late: Sequence[str] = (),
) -> tuple[run.Verdict, str]:
    """Return the verdict of a run and its reason.

    Args:
        late: reasons why missed time limits say nothing about the cluster. They turn a failed run
            into an inconclusive one, unless a requirement is proven not to be met.
    """
    judged = judge(ending, requirements, doubts)
    is_proven = any(item.proven and not item.ok for item in requirements)
    if late and judged.verdict == "failed" and not is_proven:
        return "inconclusive", "; ".join(late)
    return judged.verdict, judged.reason
