"""Measure how long requests keep failing after a fault. Pure.

When one of three servers dies, every third request fails, and the longest outage stays short.
The recovery is the time from the fault to the first good response after the last failed request.

- An injection takes a while. The fault begins with the first failed request in that time, or else
  at its end.
- Only CALM good requests in a row show that failures have stopped. Without them, a recovery has
  no upper bound.
- A fault's requests are those sent before its undo begins. The undo has a recovery of its own.
- After CALM good requests, a few stray timeouts are no part of the recovery. The lower bound
  leaves such timeouts out even if they come sooner.

More failures never shorten either bound.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from typing import Literal

from kubedrill.results import availability, failures
from kubedrill.results.availability import UNSEEN, Window
from kubedrill.results.run import FaultSpan, Lane, LaneFigures, Phase, Recovery, Run, Sample, Step

# Good requests in a row that show a recovery. If a third still failed, this would be 1 in 3000.
CALM = 20
# Timeouts are stray if they fit into so many stalls, each of so many seconds.
_STALLS, _STALL = 2, 1.0
# Without a fault, failures that are more seconds apart have different causes.
_APART = 10.0


@dataclass(frozen=True)
class Period:
    """The time from a fault to its undo, or from an undo to whatever comes next.

    Args:
        in_place: by then, the fault had certainly begun.
        fault: the number of the fault, from 1 in the order of injection; 0 if there is none.
        is_settled: whether the period lasted until everything was seen to work, so that one good
            request at its end is enough.
    """

    start: float
    end: float
    in_place: float
    after: Literal["fault", "undo", "failure"] = "fault"
    fault: int = 0
    is_settled: bool = False


def list_periods(spans: Sequence[FaultSpan], steps: Sequence[Step], phases: Sequence[Phase]) -> list[Period]:
    """Return the periods of a run in order. Faults that are undone together have one period."""
    blocks: dict[float | None, list[tuple[int, FaultSpan]]] = {}
    for number, span in enumerate(sorted(spans, key=lambda span: span.injected), 1):
        blocks.setdefault(span.healed, []).append((number, span))
    injected = [step.time for step in steps if step.kind == "fault"]
    undos = [phase.start for phase in phases if phase.name == "heal"]
    periods = []
    for healed, block in blocks.items():
        number, first = block[0]
        last = block[-1][1].injected
        in_place = min((time for time in injected if time >= last), default=last)
        undo = math.inf
        if healed is not None:
            undo = max((time for time in undos if last <= time <= healed), default=healed)
        periods.append(Period(first.injected, undo, in_place, "fault", number))
    changes = [time for period in periods for time in (period.start, period.end)]
    for fault in list(periods):
        end = min((time for time in changes if time > fault.end), default=math.inf)
        if fault.end < math.inf:
            periods.append(Period(fault.end, end, fault.end, "undo", fault.fault))
    return sorted(periods, key=lambda period: period.start)


def list_episodes(samples: Sequence[Sample], window: Window) -> list[Period]:
    """Return periods for a time without a known fault. Each begins with a failed request."""
    sent = _select(samples, *window)
    failed = [index for index, sample in enumerate(sent) if sample.outcome != "ok"]
    firsts = failed[:1]
    for earlier, later in pairwise(failed):
        if later - earlier > CALM and sent[later].start - sent[earlier].start > _APART:
            firsts.append(later)
    starts = [sent[index].start for index in firsts]
    return [Period(start, end, start, "failure") for start, end in pairwise([*starts, window[1]])]


def measure(probe: Lane, samples: Sequence[Sample], period: Period, pauses: Sequence[Window] = ()) -> Recovery:
    """Return the recovery of a probe in a period, whose end must be finite.

    Args:
        pauses: times without a request, in which failures may have gone unseen.
    """
    sent = _select(samples, period.start, period.end)
    failed = [sample for sample in sent if sample.outcome != "ok"]
    counted = _without_strays(probe, sent, CALM)
    certain = _without_strays(probe, sent, 1)
    earliest, began, latest = _find_beginning(sent, period, pauses)
    needed = 1 if period.is_settled else CALM
    doubtful = [*(sample.start for sample in counted), *(end for _, end in pauses)]
    most = _until_good(sent, earliest, doubtful, needed) if sent else None
    # Fewer good requests prove nothing, but the figure stands if they are unlike those before.
    between = _select(sent, counted[0].start, counted[-1].start) if counted else []
    plausible = min(needed, 2 * _count_good_in_a_row(between) + 1)
    return Recovery(
        after=period.after,
        fault=period.fault,
        start=period.start,
        end=period.end,
        samples=len(sent),
        failed=len(failed),
        stray=len(failed) - len(counted),
        good_in_a_row=_count_good_in_a_row(sent),
        first=counted[0].start - began if counted else 0.0,
        seconds=_until_good(sent, began, [sample.start for sample in counted], plausible),
        at_least=max(0.0, certain[-1].start - latest) if certain else 0.0,
        at_most=most,
    )


def add_to_figures(
    figures: LaneFigures, probe: Lane, samples: Sequence[Sample], periods: Sequence[Period]
) -> LaneFigures:
    """Return the figures of a probe with its recovery in each period in which it was sampled."""
    if not samples:
        return figures
    until = figures.until or max(sample.end for sample in samples)
    periods = list_sampled(periods, until) or list_episodes(samples, (0, until))
    found = []
    for period in periods:
        window = (period.start, period.end)
        pauses = availability.list_pauses(samples, window, probe.interval + UNSEEN)
        found.append(measure(probe, samples, period, pauses))
    return replace(figures, recoveries=tuple(found))


def add_to_run(run: Run, samples: Mapping[str, Sequence[Sample]]) -> Run:
    """Return a run whose figures have their recoveries. Nothing else changes."""
    periods = list_periods(run.faults, run.steps, run.phases)
    probes = {probe.name: probe for probe in run.lanes}
    found = []
    for figures in run.figures:
        name = figures.lane
        if name in probes and name in samples:
            figures = add_to_figures(figures, probes[name], samples[name], periods)
        found.append(figures)
    return replace(run, figures=tuple(found))


def list_sampled(periods: Sequence[Period], until: float) -> list[Period]:
    """Return the periods that began before sampling ended, cut off at that moment."""
    begun = [period for period in periods if period.start < until]
    return [replace(period, end=min(period.end, until)) for period in begun]


def worst(found: Sequence[Recovery]) -> Recovery | None:
    """Return the longest recovery. One that never came is longer than any other."""
    return max(found, key=lambda recovery: (recovery.seconds is None, recovery.lasted), default=None)


def _select(samples: Sequence[Sample], start: float, end: float) -> list[Sample]:
    sent = [sample for sample in samples if start <= sample.start < end]
    return sorted(sent, key=lambda sample: sample.start)


def _find_beginning(sent: Sequence[Sample], period: Period, pauses: Sequence[Window]) -> tuple[float, float, float]:
    """Return when the fault began at the earliest, as measured, and at the latest."""
    unharmed = period.start
    began = latest = period.in_place
    for sample in sent:
        if sample.outcome != "ok":
            began, latest = min(began, sample.start), min(latest, sample.end)
            break
        unharmed = sample.start
    return min([period.in_place, unharmed, *(start for start, _ in pauses)]), began, latest


def _without_strays(probe: Lane, sent: Sequence[Sample], calm: int) -> list[Sample]:
    """Return the failed requests, but for stray timeouts that follow `calm` good requests."""
    failed = [sample for sample in sent if sample.outcome != "ok"]
    seen = good = 0
    for sample in sent:
        if sample.outcome == "ok":
            good += 1
            continue
        if good >= calm and _are_stray(probe, failed[seen:]):
            break
        seen, good = seen + 1, 0
    return failed[:seen]


def _are_stray(probe: Lane, failed: Sequence[Sample]) -> bool:
    stalls = 0
    stall_end = -math.inf
    for sample in failed:
        if sample.start > stall_end:
            stalls += 1
            stall_end = sample.start + _STALL
        if stalls > _STALLS or not failures.is_timeout(probe, sample):
            return False
    return True


def _until_good(sent: Sequence[Sample], since: float, failed_at: Sequence[float], needed: int) -> float | None:
    """Return the seconds until a request after the last failure succeeded; None if too few did."""
    if not failed_at:
        return 0.0
    last = max(failed_at)
    later = [sample for sample in sent if sample.start > last]
    if len(later) < needed:
        return None
    responses = [sample.end for sample in later if sample.outcome == "ok"]
    return min(responses) - since if responses else None


def _count_good_in_a_row(sent: Sequence[Sample]) -> int:
    series = groupby(sent, key=lambda sample: sample.outcome == "ok")
    return max((len(list(group)) for is_good, group in series if is_good), default=0)
