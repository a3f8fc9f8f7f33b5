"""The one judge of limits on requests, for drills and rehearsals. Pure.

The evidence gives each figure two bounds. The lower one has only what is certain, and leaves out
the timeouts that a wait for a core explains. The upper one has all failures, and assumes the worst
of a time without requests. A limit is missed if the lower bound exceeds it, and met if the upper
one does not. So no excuse and no lack of evidence can lead to a pass.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import groupby
from typing import Literal, NamedTuple

from kubedrill.results import availability, failures, recoveries
from kubedrill.results.availability import UNSEEN, Window
from kubedrill.results.core_waits import CoreWaits
from kubedrill.results.recoveries import CALM, Period
from kubedrill.results.run import Cause, Gap, Lane, LaneFigures, Sample

# The kinds of limits: the longest outage in seconds, the percentage of failed requests, the p99
# of latency in seconds, and the seconds from a fault until requests stop failing.
DOWNTIME = "downtime"
FAILURES = "failures"
LATENCY = "latency"
RECOVERY_TIME = "recovery-time"
# The seconds in which a series of good requests must begin. Requests may fail again later.
RECOVERY = "recovery"
# A recovery that need not happen at all.
NEVER = 1e9

# So many requests must fail in a row to prove an outage where single ones fail by chance.
IN_A_ROW = 50
# Requests that an outage needs, and requests that a share or a percentile needs.
FEWEST, FEWEST_FOR_SHARE = 5, 20
# Seconds at the end of a crash in which requests must succeed, however late a recovery may be.
_LAST = 1.0


class Doubt(StrEnum):
    """Why the evidence does not decide."""

    BUSY = "busy"
    SLOW_NODES = "slow-nodes"
    LATE = "late"  # for a while, no request was sent
    FEW = "few"
    CHANCE = "chance"  # a few requests in a row may all have gone to dead pods
    CLOSE = "close"  # the limit is between the bounds
    EARLIER = "earlier"  # an outage from before went on
    UNFINISHED = "unfinished"  # the fault ended before a recovery was seen
    NOT_MEASURED = "not-measured"
    NO_ROOM = "no-room"
    UNWATCHED = "unwatched"
    STOPPING = "stopping"  # a pod had not ended yet


class Bounds(NamedTuple):
    """The least and the most that a figure can have been."""

    least: float
    most: float


@dataclass(frozen=True)
class RequestLimit:
    """A limit on the requests of one probe.

    Args:
        window: the part of the run for which the limit holds; None for all of it.
        fault_in_place: when the fault at the window's start had certainly begun. With None, a
            recovery counts from the first failed request.
        ignores_refusals: whether a p99 leaves out the requests that failed at once.
    """

    kind: str
    at_most: float
    window: Window | None = None
    fault_in_place: float | None = None
    ignores_refusals: bool = False


@dataclass(frozen=True)
class Sampling:
    """The conditions under which a probe sent its requests.

    Args:
        until: when sampling ended.
        first_fault: from then on requests were due, even if the first one came later.
        slowdown: how many times slower than real hardware the nodes were.
        unseen: seconds for which requests may be late without hiding an outage.
        without_pod: the times in which the Service had no pod, so that no wait excuses a timeout.
        by_chance: the times in which requests went to dead and living pods by chance.
        others: the same requests over other connections. Their successes show a living pod.
        patience: seconds for which the probe sends nothing while it waits for a result.
        is_slow: whether each request takes seconds, so that there are only a few.
        is_seldom: whether requests were sent less often than wanted, to spare the host.
        is_secondary: whether `others` are the main requests, and count toward a recovery.
        is_settled: as in `Period`.
    """

    probe: Lane
    until: float
    first_fault: float = math.inf
    slowdown: float = 1
    unseen: float = UNSEEN
    waits: CoreWaits = field(default_factory=CoreWaits)
    without_pod: Sequence[Window] = ()
    by_chance: Sequence[Window] = ()
    in_a_row: int = IN_A_ROW
    others: Sequence[Sample] = ()
    patience: float = 0
    is_slow: bool = False
    is_seldom: bool = False
    is_secondary: bool = False
    is_settled: bool = False


@dataclass(frozen=True)
class LimitVerdict:
    """Whether the requests of a probe kept a limit.

    Args:
        measured: the figure in the limit's unit. It is infinite for a recovery that never came,
            and for a p99 among failed requests.
        bounds: those of the figure; of failed requests if no outage is allowed.
        sent: the requests that count. `failed` of them failed.
        unseen: seconds that the doubt is about: those without a request, or of an earlier outage.
        cause: as in `Run.cause`.
    """

    limit: RequestLimit
    measured: float
    bounds: Bounds
    sent: int
    failed: int
    state: Literal["met", "undecided", "missed"] = "met"
    doubt: Doubt | None = None
    unseen: float = 0
    cause: Cause = ""


@dataclass(frozen=True)
class _Seen:
    """What a probe saw in the window of a limit.

    Args:
        in_all: the number of the probe's requests, also outside the window.
        pauses: the times without a request that may hide an outage.
        has_died: whether requests stopped for good before sampling ended.
    """

    window: Window
    sent: Sequence[Sample]
    in_all: int
    gaps: Sequence[Gap]
    pauses: Sequence[Window]
    has_died: bool


def rule(limit: RequestLimit, samples: Sequence[Sample], sampling: Sampling) -> LimitVerdict:
    """Return whether the requests of a probe kept a limit."""
    seen = _observe(limit, samples, sampling)
    ruling = _decide(limit, seen, sampling)
    if ruling.state == "met":
        return ruling
    if ruling.state == "missed" and sampling.slowdown > 1:
        return replace(ruling, state="undecided", doubt=Doubt.SLOW_NODES, cause="other")
    quicker = _observe(limit, without_waits(samples, sampling), sampling)
    on_free_cores = _decide(limit, quicker, sampling).state
    if on_free_cores == "met" or (ruling.state, on_free_cores) == ("missed", "undecided"):
        return replace(ruling, state="undecided", doubt=Doubt.BUSY, cause="busy")
    return ruling


def rule_on_figures(limit: RequestLimit, figures: LaneFigures, sampling: Sampling) -> LimitVerdict:
    """Do what `rule` does for an outage, if only the figures of the samples are at hand."""
    window = limit.window or (0, sampling.until)
    gaps = availability.counted(figures, limit.window) if window[0] < sampling.until else ()
    late = [gap for gap in gaps if gap.silent > sampling.unseen]
    pauses = [(gap.end - gap.silent, gap.end) for gap in late]
    has_died = any(not gap.bad and gap.end == sampling.until for gap in late)
    seen = _Seen(window, (), figures.samples, gaps, pauses, has_died)
    return _decide(limit, seen, sampling)


def is_excused(sample: Sample, sampling: Sampling) -> bool:
    """Return whether a request timed out while its pod, if there was one, waited for a core."""
    if not failures.is_timeout(sampling.probe, sample):
        return False
    if is_within(sample.start, sampling.without_pod):
        return False
    start = sample.start
    if failures.is_of_control_plane(sampling.probe):  # the timeout may be another program's
        start = min(start, sample.end - UNSEEN)
    return sampling.waits.explains((start, sample.end))


def without_waits(samples: Sequence[Sample], sampling: Sampling) -> list[Sample]:
    """Return the requests as they might have been on free cores."""
    quicker = []
    for sample in samples:
        if sample.outcome == "ok" or is_excused(sample, sampling):
            waited = sampling.waits.seconds_in((sample.start, sample.end))
            sample = Sample(sample.start, sample.end - waited, "ok")
        quicker.append(sample)
    return quicker


def find_gaps(samples: Sequence[Sample], sampling: Sampling) -> tuple[Gap, ...]:
    """Return the gaps of a probe. While requests fail by chance, any success ends an outage."""
    interval = sampling.probe.interval
    successes = []
    for other in sampling.others:
        if other.outcome == "ok" and is_within(other.start, sampling.by_chance):
            successes.append((other.start - interval / 2, other.start + interval / 2))
    changed = []
    for sample in samples:
        is_covered = sample.outcome != "ok" and is_within(sample.start, successes)
        changed.append(Sample(sample.start, sample.start, "ok") if is_covered else sample)
    return availability.gaps(changed, interval, sampling.until, sampling.first_fault)


def list_pauses(samples: Sequence[Sample], window: Window, sampling: Sampling) -> list[Window]:
    """Return the times without a request that may hide an outage."""
    if sampling.is_slow:
        return []
    usual = sampling.patience or sampling.probe.interval
    return availability.list_pauses(samples, window, usual + sampling.unseen)


def is_within(time: float, windows: Sequence[Window]) -> bool:
    """Return whether a moment is in one of some windows, each without its end."""
    return any(start <= time < end for start, end in windows)


def _observe(limit: RequestLimit, samples: Sequence[Sample], sampling: Sampling) -> _Seen:
    ordered = sorted(samples, key=lambda sample: sample.start)
    start, end = limit.window or (-math.inf, math.inf)
    sent = [sample for sample in ordered if sampling.is_slow or start <= sample.start < end]
    due = min([sampling.first_fault, *(sample.start for sample in ordered[:1])])
    window = (max(start, due), min(end, sampling.until))
    gaps: Sequence[Gap] = ()
    if limit.kind == DOWNTIME:
        of_outages = sampling if limit.at_most else replace(sampling, others=())
        gaps = availability.in_part(find_gaps(ordered, of_outages), limit.window)
    pauses = list_pauses(sent, window, sampling)
    has_died = False
    if pauses:  # a busy machine delays requests, but only a probe that died stops them for good
        since, until = pauses[-1]
        has_died = not any(sample.start > (since + until) / 2 for sample in ordered)
    return _Seen(window, sent, len(ordered), gaps, pauses, has_died)


def _decide(limit: RequestLimit, seen: _Seen, sampling: Sampling) -> LimitVerdict:
    ruling = _BOUNDERS[limit.kind](limit, seen, sampling)
    ceiling = 0 if limit.kind == RECOVERY else limit.at_most
    if ruling.bounds.least > ceiling and limit.at_most != NEVER:
        return replace(ruling, state="missed", doubt=None, unseen=0)
    if ruling.bounds.most <= ceiling or limit.at_most == NEVER:
        return replace(ruling, doubt=None, unseen=0)
    if seen.pauses and ruling.doubt is not Doubt.EARLIER:
        longest = max(end - start for start, end in seen.pauses)
        ruling = replace(ruling, doubt=Doubt.LATE, unseen=longest)
        is_busy = not seen.has_died
    else:
        is_blurred = ruling.doubt in (Doubt.CHANCE, Doubt.CLOSE, Doubt.UNFINISHED)
        is_busy = is_blurred and (sampling.is_seldom or ruling.unseen > 0)
    return replace(ruling, state="undecided", cause="busy" if is_busy else "other")


def _open(limit: RequestLimit, sent: Sequence[Sample]) -> LimitVerdict:
    """Return the ruling on a figure of which nothing is known."""
    failed = sum(sample.outcome != "ok" for sample in sent)
    return LimitVerdict(limit, 0, Bounds(0, math.inf), len(sent), failed, doubt=Doubt.FEW)


def _bound_outage(limit: RequestLimit, seen: _Seen, sampling: Sampling) -> LimitVerdict:
    gaps = seen.gaps
    failed = sum(gap.bad for gap in gaps)
    measured = max((gap.measured for gap in gaps), default=0.0)
    ruling = replace(_open(limit, seen.sent), measured=measured, failed=failed)
    if limit.at_most:
        proven = [gap.shortest for gap in gaps if not _may_be_chance(gap, sampling)]
        bounds = Bounds(max(proven, default=0), max((gap.longest for gap in gaps), default=0))
        ruling = _doubt_outage(replace(ruling, bounds=bounds), gaps)
    else:
        # An outage that began before the window is no failure of it, as long as it ends soon.
        earlier = max((gap.longest - gap.silent for gap in gaps), default=0.0)
        most = math.inf if seen.pauses else failed
        if earlier > sampling.unseen and not failed:
            ruling, most = replace(ruling, doubt=Doubt.EARLIER, unseen=earlier), math.inf
        ruling = replace(ruling, bounds=Bounds(failed, most))
    fewest = 1 if sampling.patience else FEWEST
    if seen.in_all < fewest or seen.window[0] >= sampling.until:
        return replace(ruling, bounds=Bounds(ruling.bounds.least, math.inf), doubt=Doubt.FEW)
    return ruling


def _may_be_chance(gap: Gap, sampling: Sampling) -> bool:
    is_inside = any(start <= gap.start and gap.end <= end for start, end in sampling.by_chance)
    return is_inside and gap.bad < sampling.in_a_row


def _doubt_outage(ruling: LimitVerdict, gaps: Sequence[Gap]) -> LimitVerdict:
    """Add why an outage would be undecided, and the delay if punctual requests had decided it."""
    limit = ruling.limit.at_most
    if any(gap.shortest > limit for gap in gaps):
        return replace(ruling, doubt=Doubt.CHANCE)
    too_long = [gap for gap in gaps if gap.longest > limit]
    for gap in too_long:
        if gap.longest - gap.silent > limit >= gap.shortest + gap.silent:
            return replace(ruling, doubt=Doubt.CLOSE)
    delay = max((gap.silent for gap in too_long), default=0)
    return replace(ruling, doubt=Doubt.CLOSE, unseen=delay)


def _bound_share(limit: RequestLimit, seen: _Seen, sampling: Sampling) -> LimitVerdict:
    ruling = _open(limit, seen.sent)
    ruling = replace(ruling, measured=100 * ruling.failed / max(ruling.sent, 1))
    if _are_too_few(seen.sent, sampling):
        return ruling
    unsent = sum(end - start for start, end in seen.pauses) / sampling.probe.interval
    due = ruling.sent + unsent
    bounds = Bounds(100 * ruling.failed / due, 100 * (ruling.failed + unsent) / due)
    return replace(ruling, bounds=bounds)


def _bound_latency(limit: RequestLimit, seen: _Seen, sampling: Sampling) -> LimitVerdict:
    """A failed request is beyond any limit. Otherwise an outage would look fast."""
    counted = []
    for sample in seen.sent:
        is_refused = sample.outcome == "failed" and failures.kind_of(sample) != failures.TIMEOUT
        if not (is_refused and limit.ignores_refusals):
            counted.append(sample)
    latencies = []
    for sample in counted:
        latencies.append(sample.end - sample.start if sample.outcome == "ok" else math.inf)
    p99 = availability.percentile(latencies or [0], 99)
    ruling = replace(_open(limit, counted), measured=p99)
    if _are_too_few(counted, sampling):
        return ruling
    return replace(ruling, bounds=Bounds(p99, math.inf if seen.pauses else p99))


def _are_too_few(sent: Sequence[Sample], sampling: Sampling) -> bool:
    return len(sent) < (1 if sampling.is_slow else FEWEST_FOR_SHARE)


def _bound_recovery_time(limit: RequestLimit, seen: _Seen, sampling: Sampling) -> LimitVerdict:
    ruling = _open(limit, seen.sent)
    if not seen.sent:
        return ruling
    start, end = seen.window
    if limit.fault_in_place is None:
        periods = recoveries.list_episodes(seen.sent, seen.window)
    else:
        periods = [Period(start, end, limit.fault_in_place)]
    found = []
    for period in periods:
        period = replace(period, is_settled=sampling.is_settled)
        pauses = seen.pauses if period.after == "fault" else ()
        found.append(recoveries.measure(sampling.probe, seen.sent, period, pauses))
    least = max((recovery.at_least for recovery in found), default=0)
    most = max((_or_infinite(recovery.at_most) for recovery in found), default=0)
    if seen.pauses and limit.fault_in_place is None:  # a pause may hide or join episodes
        most = math.inf
    worst = recoveries.worst(found)
    if worst and worst.after == "failure":  # the other episodes are no part of this figure
        during = [sample for sample in seen.sent if 0 <= sample.start - worst.start < worst.lasted]
        ruling = _open(limit, during)
    return replace(
        ruling,
        measured=_or_infinite(worst.seconds) if worst else 0,
        bounds=Bounds(least, most),
        doubt=Doubt.UNFINISHED if most == math.inf else Doubt.CLOSE,
    )


def _or_infinite(seconds: float | None) -> float:
    return math.inf if seconds is None else seconds


def _bound_series(limit: RequestLimit, seen: _Seen, sampling: Sampling) -> LimitVerdict:
    """Return bounds of 1 if a series of good requests is missing, and of 0 if there is one."""
    ruling = _open(limit, seen.sent)
    start, end = seen.window
    deadline = min(start + limit.at_most * sampling.slowdown, end - _LAST)
    # Requests over kept connections alone are often too few for a series.
    helping = sampling.others if sampling.is_secondary else ()
    both = sorted([*seen.sent, *helping], key=lambda sample: sample.start)
    if not seen.sent:
        return ruling
    if _has_good_series(seen.sent, deadline) or _has_good_series(both, deadline):
        least = most = 0
    elif any(sample.outcome != "ok" and sample.start >= deadline for sample in seen.sent):
        least = most = 1
    else:
        is_shown = any(sample.outcome == "ok" and sample.end >= deadline for sample in seen.sent)
        least, most = 0, int(not is_shown)
    return replace(ruling, measured=least, bounds=Bounds(least, most + len(seen.pauses)))


def _has_good_series(requests: Sequence[Sample], deadline: float) -> bool:
    """Return whether enough requests in a row succeeded, from a moment up to the deadline on."""
    for succeeded, group in groupby(requests, key=lambda sample: sample.outcome == "ok"):
        series = list(group)
        if succeeded and series[0].start <= deadline and len(series) >= CALM:
            return True
    return False


_BOUNDERS = {
    DOWNTIME: _bound_outage,
    FAILURES: _bound_share,
    LATENCY: _bound_latency,
    RECOVERY_TIME: _bound_recovery_time,
    RECOVERY: _bound_series,
}
