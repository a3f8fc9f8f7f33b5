"""Measure how long requests keep failing after a fault.

When one of three servers dies, every third request fails, and the longest outage stays short. So
kubedrill also measures the *recovery*: the time from the fault to the first successful response
after the last failed request.

- Injecting a fault takes a while. The fault counts from the first failed request during the
  injection, or else from the injection's end.
- Only SUCCESSES_NEEDED successful requests in a row show that failures have stopped. Without them,
  a recovery has no upper bound.
- A fault's requests are those sent before its undo begins. The undo has its own recovery.
- One isolated timeout is ignored: the last failure, if SUCCESSES_NEEDED successes precede it, a
  success follows, and nothing else failed in the second half of the time since the fault.
- If there is no known fault, each burst of failures (an *episode*) has its own recovery.

A busy host may skip requests. More failures never shorten a recovery, so its bounds come from two
hypothetical *histories*: one in which all skipped requests succeeded, and one in which all failed.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from typing import Literal

from kubedrill.drill.judge import failures, outages
from kubedrill.drill.judge.measurement import Measurement, find_largest, from_stored, to_stored
from kubedrill.drill.results.run import (
    FaultSpan,
    Phase,
    ProbeFigures,
    ProbeInfo,
    Recovery,
    Run,
    Sample,
    Step,
    Window,
)

# This many successes in a row show a recovery. If a third of the requests still failed, the chance
# of such a series would be 1 in 3000.
SUCCESSES_NEEDED = 20
# Without a known fault, failures that are more than this many seconds apart are separate episodes.
_EPISODE_DISTANCE_SECONDS = 10.0


@dataclass(frozen=True)
class Period:
    """The time from a fault to its undo, or from an undo to whatever comes next.

    Args:
        in_place: the time by which the fault had certainly begun.
        after: the event that begins the period; 'failure' is the first failed request of an
            episode.
        fault: the number of the fault, from 1; 0 if there is none.
        is_settled: whether everything was seen to work at the end, so that one success proves a
            recovery.
    """

    start: float
    end: float
    in_place: float
    after: Literal["fault", "undo", "failure"] = "fault"
    fault: int = 0
    is_settled: bool = False


def list_periods(
    spans: Sequence[FaultSpan], steps: Sequence[Step], phases: Sequence[Phase]
) -> list[Period]:
    """Return the periods of a run in order. Faults that are undone together have one period."""
    fault_periods = _list_fault_periods(spans, steps, phases)
    periods = [*fault_periods, *_list_undo_periods(fault_periods)]
    return sorted(periods, key=lambda period: period.start)


def _list_fault_periods(
    spans: Sequence[FaultSpan], steps: Sequence[Step], phases: Sequence[Phase]
) -> list[Period]:
    """Return the periods from each group of faults to the start of their undo."""
    faults_by_undo: dict[float | None, list[tuple[int, FaultSpan]]] = {}
    for number, span in enumerate(sorted(spans, key=lambda span: span.injected), 1):
        faults_by_undo.setdefault(span.healed, []).append((number, span))
    # The event log gets a 'fault' step when an injection has finished.
    injection_ends = [step.time for step in steps if step.kind == "fault"]
    undo_starts = [phase.start for phase in phases if phase.name == "heal"]
    periods = []
    for healed, faults in faults_by_undo.items():
        number, first_fault = faults[0]
        _, last_fault = faults[-1]
        later_ends = [time for time in injection_ends if time >= last_fault.injected]
        in_place = min(later_ends, default=last_fault.injected)
        # The undo began with the last 'heal' phase. If it failed, `healed` is None, which becomes
        # infinity.
        healed_at = from_stored(healed)
        undos = [
            time for time in undo_starts if last_fault.injected <= time <= healed_at < math.inf
        ]
        undo_start = max(undos, default=healed_at)
        periods.append(Period(first_fault.injected, undo_start, in_place, "fault", number))
    return periods


def _list_undo_periods(fault_periods: Sequence[Period]) -> list[Period]:
    """Return the periods from each undo to the next fault or undo."""
    change_times = []
    for period in fault_periods:
        change_times += [period.start, period.end]
    undo_periods = []
    for period in fault_periods:
        if period.end < math.inf:
            end = min((time for time in change_times if time > period.end), default=math.inf)
            undo_periods.append(Period(period.end, end, period.end, "undo", period.fault))
    return undo_periods


def clip_periods(periods: Sequence[Period], until: float) -> list[Period]:
    """Return the periods that began before sampling ended, cut off at that moment."""
    return [
        replace(period, end=min(period.end, until)) for period in periods if period.start < until
    ]


def _list_episodes(samples: Sequence[Sample], window: Window) -> list[Period]:
    """Return periods for a time without a known fault. Each begins with a failed request."""
    sent = outages.select(samples, window)
    failed_indexes = [index for index, sample in enumerate(sent) if sample.outcome != "ok"]
    episode_starts = failed_indexes[:1]
    for earlier, later in pairwise(failed_indexes):
        successes_between = later - earlier - 1
        seconds_between = sent[later].start - sent[earlier].start
        if successes_between >= SUCCESSES_NEEDED and seconds_between > _EPISODE_DISTANCE_SECONDS:
            episode_starts.append(later)
    starts = [sent[index].start for index in episode_starts]
    _, window_end = window
    return [
        Period(start, end, in_place=start, after="failure")
        for start, end in pairwise([*starts, window_end])
    ]


def _list_histories(
    samples: Sequence[Sample], skipped: Sequence[float]
) -> Iterator[Sequence[Sample]]:
    """Yield the requests in order. If some were skipped, also yield their best and worst case."""
    yield outages.sort_by_start(samples)
    if skipped:
        as_good = [Sample(moment, moment, "ok") for moment in skipped]
        as_failed = [
            Sample(moment, moment, "failed", failure=failures.REFUSED) for moment in skipped
        ]
        yield outages.sort_by_start([*samples, *as_good])
        yield outages.sort_by_start([*samples, *as_failed])


def measure(
    probe: ProbeInfo, samples: Sequence[Sample], period: Period, skipped: Sequence[float] = ()
) -> Recovery:
    """Return the recovery of a probe in a finite period.

    Args:
        skipped: the moments at which a request was due, and none was sent.
    """
    return _measure_with_bounds(probe, _list_histories(samples, skipped), period)


def _measure_with_bounds(
    probe: ProbeInfo, histories: Iterable[Sequence[Sample]], period: Period
) -> Recovery:
    measured, *bounds = (_measure_history(probe, history, period) for history in histories)
    if not bounds:
        return measured
    best, worst = bounds
    return replace(measured, at_least=best.at_least, at_most=worst.at_most)


def list_recoveries(probe: ProbeInfo, samples: Sequence[Sample], period: Period) -> list[Recovery]:
    """Return the recovery from a period's fault; if it has none, that of each episode in it."""
    ordered = outages.sort_by_start(samples)
    if period.after != "failure":
        return [_measure_history(probe, ordered, period)]
    recoveries = []
    for episode in _list_episodes(ordered, (period.start, period.end)):
        episode = replace(episode, is_settled=period.is_settled)
        recoveries.append(_measure_history(probe, ordered, episode))
    return recoveries


def measure_longest(
    probe: ProbeInfo, samples: Sequence[Sample], period: Period, skipped: Sequence[float]
) -> Measurement:
    """Return the longest of `list_recoveries`. Skipped requests may hide or join episodes."""
    longest_by_history = []
    for history in _list_histories(samples, skipped):
        figures = map(as_measurement, list_recoveries(probe, history, period))
        longest_by_history.append(find_largest(figures, period.fault))
    measured, *bounds = longest_by_history
    if not bounds:
        return measured
    best, worst = bounds
    return replace(measured, at_least=best.at_least, at_most=worst.at_most)


def has_clear_ending(samples: Sequence[Sample]) -> bool:
    """Return whether the state is clear: the newest requests all succeeded, or all failed."""
    newest = outages.sort_by_start(samples)[-SUCCESSES_NEEDED - 1 :]
    successes = [sample.outcome == "ok" for sample in newest]
    return all(successes) or not any(successes)


def as_measurement(recovery: Recovery) -> Measurement:
    """Return a stored recovery as a figure with bounds."""
    return Measurement(
        from_stored(recovery.seconds),
        recovery.at_least,
        from_stored(recovery.at_most),
        recovery.fault,
    )


def find_longest(recoveries: Iterable[Recovery]) -> Recovery | None:
    """Return the longest recovery. One that never came is longer than any other."""
    return max(recoveries, key=lambda item: (item.seconds is None, item.lasted), default=None)


def add_to_figures(
    figures: ProbeFigures, probe: ProbeInfo, samples: Sequence[Sample], periods: Sequence[Period]
) -> ProbeFigures:
    """Return the figures of a probe with its recovery in each period in which it was sampled."""
    if not samples:
        return figures
    until = figures.until or max(sample.end for sample in samples)
    first_sent = min(sample.start for sample in samples)
    first_due = min(first_sent, until, *(period.start for period in periods))
    skipped = outages.list_skipped(samples, (first_due, until), probe.interval, until)
    periods = clip_periods(periods, until) or _list_episodes(samples, (0, until))
    histories = list(_list_histories(samples, skipped))
    recoveries = tuple(_measure_with_bounds(probe, histories, period) for period in periods)
    return replace(figures, recoveries=recoveries)


def add_to_run(run: Run, samples: Mapping[str, Sequence[Sample]]) -> Run:
    """Return a run whose figures have their recoveries. Nothing else changes."""
    periods = list_periods(run.faults, run.steps, run.phases)
    figures = {item.lane: item for item in run.figures}
    for probe in run.lanes:
        if probe.name in figures:
            figures[probe.name] = add_to_figures(
                figures[probe.name], probe, samples.get(probe.name, ()), periods
            )
    return replace(run, figures=tuple(figures.values()))


def _measure_history(probe: ProbeInfo, ordered: Sequence[Sample], period: Period) -> Recovery:
    """Return the recovery in a history that lacks no request. Its bounds are an interval apart."""
    sent = outages.select_sorted(ordered, (period.start, period.end))
    failed_indexes = [index for index, sample in enumerate(sent) if sample.outcome != "ok"]
    counted_indexes = failed_indexes
    if _ends_with_lone_timeout(probe, sent, failed_indexes, period):
        counted_indexes = failed_indexes[:-1]
    recovery = Recovery(
        after=period.after,
        fault=period.fault,
        start=period.start,
        end=period.end,
        samples=len(sent),
        failed=len(failed_indexes),
        stray=len(failed_indexes) - len(counted_indexes),
        first=0.0,
        seconds=0.0,
        at_least=0.0,
        at_most=0.0 if sent else None,
        good_in_a_row=_count_good_in_a_row(sent),
    )
    if not counted_indexes:
        return recovery
    return _add_durations(recovery, period, sent, counted_indexes[0], counted_indexes[-1])


def _add_durations(
    recovery: Recovery, period: Period, sent: Sequence[Sample], first_index: int, last_index: int
) -> Recovery:
    """Fill in the times of a recovery, from the indexes of its first and last failure in `sent`."""
    first_failure = sent[first_index]
    last_failure = sent[last_index]
    last_good_at = sent[first_index - 1].start if first_index else period.start
    # When the fault began, with the bounds of that moment.
    began = min(period.in_place, first_failure.start)
    began_earliest = min(period.in_place, last_good_at)
    began_latest = min(period.in_place, first_failure.end)

    later_requests = sent[last_index + 1 :]
    good_ends = [sample.end for sample in later_requests if sample.outcome == "ok"]
    recovered_at = min(good_ends, default=math.inf)
    successes_needed = 1 if period.is_settled else SUCCESSES_NEEDED
    is_proven = len(later_requests) >= successes_needed
    # With fewer successes, the recovery is not proven. It is still reported if the final series of
    # successes is more than twice as long as any series between the failures.
    longest_earlier_series = _count_good_in_a_row(sent[first_index:last_index])
    is_plausible = is_proven or len(later_requests) > 2 * longest_earlier_series
    fails_as_before = (
        not later_requests or len(later_requests) <= longest_earlier_series < SUCCESSES_NEEDED
    )
    return replace(
        recovery,
        first=first_failure.start - began,
        seconds=to_stored(recovered_at - began if is_plausible else math.inf),
        at_least=max(0.0, last_failure.start - began_latest),
        at_most=to_stored(recovered_at - began_earliest if is_proven else math.inf),
        is_cut_short=not is_plausible and not fails_as_before,
    )


def _ends_with_lone_timeout(
    probe: ProbeInfo, sent: Sequence[Sample], failed_indexes: Sequence[int], period: Period
) -> bool:
    """Return whether the last failure is an isolated timeout. The indexes refer to `sent`."""
    if not failed_indexes or failed_indexes[-1] == len(sent) - 1:
        return False
    last_index = failed_indexes[-1]
    previous_index = failed_indexes[-2] if len(failed_indexes) > 1 else -1
    halfway = (period.start + sent[last_index].start) / 2
    recurs = previous_index >= 0 and sent[previous_index].start >= halfway
    successes_before = last_index - previous_index - 1
    return (
        successes_before >= SUCCESSES_NEEDED
        and not recurs
        and failures.is_timeout(probe, sent[last_index])
    )


def _count_good_in_a_row(sent: Sequence[Sample]) -> int:
    series = groupby(sent, key=lambda sample: sample.outcome == "ok")
    return max((len(list(group)) for is_good, group in series if is_good), default=0)
