"""Check the requests of a probe against a limit, such as "no outage longer than 5 s".

Start reading at `judge_limit`. The upper bound of a figure counts all failures. The lower bound
counts only those that would also have happened on an idle host. So an excuse can turn a missed
limit into an undecided one, but never into a pass.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from kubedrill.drill.judge import failures, outages, recoveries
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.measurement import Measurement, State
from kubedrill.drill.judge.outages import MAX_PAUSE_SECONDS, count_failed, is_within
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.recoveries import SUCCESSES_NEEDED, Period
from kubedrill.drill.results.doubts import Cause, Doubt, DoubtKind
from kubedrill.drill.results.run import Gap, ProbeInfo, Sample, Window

# The kinds of limits.
DOWNTIME = "downtime"  # the longest outage, in seconds
FAILURES = "failures"  # the percentage of failed requests
LATENCY = "latency"  # the p99 of latency, in seconds
RECOVERY_TIME = "recovery-time"  # the seconds from a fault until requests stop failing
# The seconds in which a series of good requests must begin. A few may fail again later.
RECOVERY = "recovery"
# A value for `RequestLimit.at_most` that means: the requests need not recover at all.
NO_RECOVERY_NEEDED = 1e9

# If some pods of a Service are dead, single requests fail at random. Only this many failures in a
# row then prove an outage.
IN_A_ROW = 50
# The minimum number of requests to judge an outage, and to judge a percentage or a percentile.
MIN_REQUESTS = 5
MIN_REQUESTS_FOR_SHARE = 20
# Seconds at the end of a crash in which requests must succeed, however late a recovery may be.
_LAST_SECONDS = 1.0
# After an API stall, kube-proxy may route to terminated pods for this many seconds on an idle host,
# plus a multiple of the stall's length: clients back off, and the controller manager loses its
# lease.
_CATCHING_UP_SECONDS = 5.0
_BACK_OFF_FACTOR = 2
_API_READS = ProbeInfo(name="api-read", title="", interval=0, kind="read", connection="new")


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

    @property
    def allows_no_failure(self) -> bool:
        """Whether the limit is 0, so that a single failed request misses it."""
        return not self.at_most


@dataclass(frozen=True)
class Sampling:
    """The conditions under which a probe sent its requests. Times are seconds.

    Args:
        until: when the probe stopped.
        first_fault: requests were due from this time on, even if the first one was sent later.
        max_pause: the longest pause between requests that a limit of 0 tolerates.
        explained: the periods in which the cluster's state made requests fail.
        api_stalls: the periods in which requests to the API timed out on an overloaded host.
        shutdown_seconds: how long the probe's pods are known to keep serving after their eviction.
        random_failure_periods: the periods in which requests went to dead and living pods at
            random.
        in_a_row: the number of consecutive failures that prove an outage in those periods.
        others: the same request, sent over other connections. A success there shows a living pod.
        max_wait: how long the probe may send nothing while it waits for a result.
        is_slow: whether each request takes seconds, so that there are only a few.
        is_seldom: whether the request rate was reduced to spare the host.
        is_secondary: whether `others` are the main requests, and count toward a recovery.
        is_settled: whether everything was seen to work at the end, so that one successful request
            proves a recovery.
    """

    probe: ProbeInfo
    until: float
    first_fault: float = math.inf
    max_pause: float = MAX_PAUSE_SECONDS
    load: HostLoad = field(default_factory=HostLoad)
    explained: Sequence[Explanation] = ()
    api_stalls: Sequence[Window] = ()
    shutdown_seconds: float = 0
    random_failure_periods: Sequence[Window] = ()
    in_a_row: int = IN_A_ROW
    others: Sequence[Sample] = ()
    max_wait: float = 0
    is_slow: bool = False
    is_seldom: bool = False
    is_secondary: bool = False
    is_settled: bool = False

    @property
    def waits_for_results(self) -> bool:
        """Whether the probe may pause until a result arrives, instead of keeping its interval."""
        return bool(self.max_wait)


@dataclass(frozen=True)
class LimitResult:
    """The figure of a limit, and what is in doubt about it.

    Args:
        figure: in the limit's unit. If no outage is allowed, its bounds count failed requests.
        sent: the requests that count. `failed` of them failed.
        unseen_seconds: the seconds without a request or, for EARLIER, those of the earlier outage.
        explanation: the state of the cluster that explains a missed limit.
        is_explained: whether the failures that the cluster's state explains suffice to miss it.
    """

    limit: RequestLimit
    figure: Measurement
    sent: int
    failed: int
    doubt: DoubtKind | None = None
    unseen_seconds: float = 0
    cause: Cause = ""
    excuse: Doubt | None = None
    explanation: str = ""
    is_explained: bool = False

    @property
    def state(self) -> State:
        if self.limit.at_most == NO_RECOVERY_NEEDED:
            return "met"
        return self.figure.judge(0 if self.limit.kind == RECOVERY else self.limit.at_most)


@dataclass(frozen=True)
class Observed:
    """What a probe saw in the window of a limit.

    Args:
        total_count: the number of the probe's requests, also outside the window.
        skipped: the moments at which a request was due, and none was sent.
        pauses: the times of over `Sampling.max_pause` seconds without a request.
        has_died: whether requests stopped for good before sampling ended.
    """

    window: Window
    sent: Sequence[Sample]
    total_count: int
    gaps: Sequence[Gap]
    skipped: Sequence[float]
    pauses: Sequence[Window]
    has_died: bool


def judge_limit(limit: RequestLimit, samples: Sequence[Sample], sampling: Sampling) -> LimitResult:
    """Return whether the requests of a probe kept a limit."""
    observed = _observe_window(limit, samples, sampling)
    result = judge_observed(limit, observed, sampling)
    if result.state == "not met":
        slow_nodes_excuse = sampling.load.excuse_slow_nodes()
        if slow_nodes_excuse:
            return excuse_result(result, 0, slow_nodes_excuse)
    may_be_missed = result.figure.at_least > 0 or result.state == "undecided"
    if may_be_missed:
        idle_result = _judge_as_on_idle_host(limit, samples, sampling)
        at_least = min(result.figure.at_least, idle_result.figure.at_least)
        has_load_changed_result = idle_result.state != result.state
        if has_load_changed_result and idle_result.state != "not met":
            return excuse_result(result, at_least, _blame_load(observed.sent, sampling))
        result = replace(result, figure=replace(result.figure, at_least=at_least))
    if result.state == "not met":
        explanation = _find_main_explanation(observed.sent, sampling)
        is_explained = _is_missed_by_state(limit, samples, sampling)
        return replace(result, explanation=explanation, is_explained=is_explained)
    return result


def _is_missed_by_state(limit: RequestLimit, samples: Sequence[Sample], sampling: Sampling) -> bool:
    if not sampling.explained:
        return False
    explained_samples = [
        sample
        if sample.outcome != "ok" and _list_explanations(sample, sampling)
        else Sample(sample.start, sample.start, "ok")
        for sample in samples
    ]
    observed = _observe_window(limit, explained_samples, sampling)
    return judge_observed(limit, observed, sampling).state == "not met"


def _judge_as_on_idle_host(
    limit: RequestLimit, samples: Sequence[Sample], sampling: Sampling
) -> LimitResult:
    observed = _observe_window(limit, simulate_idle_host(samples, sampling), sampling)
    return judge_observed(limit, observed, sampling)


def _blame_load(sent: Sequence[Sample], sampling: Sampling) -> Doubt:
    """Name what used the CPUs during the excused requests, or else during all requests."""
    excused_samples = [sample for sample in sent if is_excused(sample, sampling)]
    windows = [_find_excusing_window(sample, sampling) for sample in excused_samples or sent]
    kind = DoubtKind.STARVED if excused_samples else DoubtKind.DELAYED
    if not all(failures.is_timeout(sampling.probe, sample) for sample in excused_samples):
        kind = DoubtKind.MISROUTED
    return sampling.load.blame(kind, windows)


def _find_excusing_window(sample: Sample, sampling: Sampling) -> Window:
    """Return the time of a request, or the time before it if the load then has misrouted it."""
    before = (sample.start - sampling.shutdown_seconds, sample.start)
    if failures.is_misrouted(sampling.probe, sample) and sampling.load.explains(before):
        return before
    return sample.start, sample.end


def excuse_result(result: LimitResult, at_least: float, excuse: Doubt) -> LimitResult:
    """Return a copy of a result with an excuse, and with its lower bound reduced to `at_least`."""
    figure = replace(result.figure, at_least=at_least)
    return replace(
        result, figure=figure, doubt=DoubtKind(excuse.kind), cause=excuse.cause, excuse=excuse
    )


def judge_observed(limit: RequestLimit, observed: Observed, sampling: Sampling) -> LimitResult:
    """Judge a limit without regard to excuses. If it is undecided, also record why."""
    result = _MEASURE_BY_KIND[limit.kind](limit, observed, sampling)
    if result.state != "undecided":
        return replace(result, doubt=None, unseen_seconds=0)
    # These doubts are the fault of a busy host if requests were sparse, late or skipped.
    lacks_precision = result.doubt in (DoubtKind.CHANCE, DoubtKind.CLOSE, DoubtKind.UNFINISHED)
    is_busy = lacks_precision and (
        sampling.is_seldom or result.unseen_seconds > 0 or bool(observed.skipped)
    )
    if observed.pauses and result.doubt is not DoubtKind.EARLIER:
        longest = max(end - start for start, end in observed.pauses)
        result = replace(result, doubt=DoubtKind.LATE, unseen_seconds=longest)
        is_busy = not observed.has_died
    return replace(result, cause="busy" if is_busy else "other")


def is_excused(sample: Sample, sampling: Sampling) -> bool:
    """Return whether an overloaded host may have made a request fail."""
    if sample.outcome == "ok" or _list_explanations(sample, sampling):
        return False
    if failures.is_timeout(sampling.probe, sample):
        start = sample.start
        # The timeout may have been that of another component, such as the load balancer, and may
        # have begun before the request. Look back at least MAX_PAUSE_SECONDS.
        if failures.calls_api(sampling.probe):
            start = min(start, sample.end - MAX_PAUSE_SECONDS)
        if sampling.load.explains((start, sample.end)):
            return True
    # A server that exits too early also refuses requests. So blame outdated kube-proxy rules only
    # if there is evidence that kube-proxy was stalled.
    return failures.is_misrouted(sampling.probe, sample) and _may_route_late(sample.start, sampling)


def _may_route_late(time: float, sampling: Sampling) -> bool:
    """Return whether kube-proxy may have had outdated rules at this time.

    That is the case if it was starved of CPU while an evicted pod shut down, or if it is still
    catching up after an API stall.
    """
    if sampling.load.explains((time - sampling.shutdown_seconds, time)):
        return True
    for start, end in sampling.api_stalls:
        waited = sampling.load.measure_wait((end, max(end, time)))
        seconds_on_free_cores = time - end - waited
        lag = _CATCHING_UP_SECONDS + _BACK_OFF_FACTOR * (end - start)
        if start <= time and seconds_on_free_cores < lag:
            return True
    return False


def list_api_stalls(samples: Mapping[str, Sequence[Sample]], load: HostLoad) -> list[Window]:
    """Return `Sampling.api_stalls` from the samples of a run, by probe."""
    sampling = Sampling(_API_READS, math.inf, load=load)
    reads = samples.get(_API_READS.name, ())
    # Keep only the failures that the load may have caused.
    overload_failures = [
        read if is_excused(read, sampling) else replace(read, outcome="ok") for read in reads
    ]
    run_end = max((read.end for read in reads), default=0)
    return list(outages.list_outage_windows(overload_failures, run_end))


def simulate_idle_host(samples: Sequence[Sample], sampling: Sampling) -> list[Sample]:
    """Return the requests as they might have been on an idle host.

    Excused failures become successes, and the time spent waiting for a CPU is subtracted.
    """
    idle_samples = []
    for sample in samples:
        if sample.outcome == "ok" or is_excused(sample, sampling):
            waited = sampling.load.measure_wait((sample.start, sample.end))
            sample = Sample(sample.start, sample.end - waited, "ok")
        idle_samples.append(sample)
    return idle_samples


def find_gaps(samples: Sequence[Sample], sampling: Sampling) -> tuple[Gap, ...]:
    """Return the gaps of a probe.

    While requests fail at random, a failure is ignored if a request on another connection succeeded
    at the same time.
    """
    half_interval = sampling.probe.interval / 2
    success_times = [other.start for other in sampling.others if other.outcome == "ok"]
    successes = [
        (time - half_interval, time + half_interval)
        for time in success_times
        if is_within(time, sampling.random_failure_periods)
    ]
    adjusted = []
    for sample in samples:
        is_covered = sample.outcome != "ok" and is_within(sample.start, successes)
        adjusted.append(Sample(sample.start, sample.start, "ok") if is_covered else sample)
    return outages.list_gaps(
        adjusted, sampling.probe.interval, sampling.until, sampling.first_fault
    )


def _list_explanations(sample: Sample, sampling: Sampling) -> list[str]:
    """Return the states of the cluster that explain why a request failed."""
    return [item.reason for item in sampling.explained if item.start <= sample.start < item.end]


def _find_main_explanation(sent: Sequence[Sample], sampling: Sampling) -> str:
    """Return the state of the cluster that made the most requests fail; '' if none did."""
    reasons = []
    for sample in outages.select_failed(sent):
        reasons += list(filter(None, _list_explanations(sample, sampling)))[:1]
    return max(dict.fromkeys(reasons), key=reasons.count, default="")


def _observe_window(limit: RequestLimit, samples: Sequence[Sample], sampling: Sampling) -> Observed:
    """Collect the requests, gaps and pauses that fall into a limit's window."""
    ordered = outages.sort_by_start(samples)
    start, end = limit.window or (-math.inf, math.inf)
    first_due = min(sampling.first_fault, ordered[0].start) if ordered else sampling.first_fault
    window = (max(start, first_due), min(end, sampling.until))
    gaps: Sequence[Gap] = ()
    if limit.kind == DOWNTIME:
        # If no outage is allowed, a success on another connection makes up for no failure.
        gap_sampling = replace(sampling, others=()) if limit.allows_no_failure else sampling
        gaps = outages.select_gaps(find_gaps(ordered, gap_sampling), limit.window)
    if sampling.is_slow:
        return Observed(window, ordered, len(ordered), gaps, skipped=(), pauses=(), has_died=False)

    sent = outages.select(ordered, (start, end))
    interval = sampling.probe.interval
    allowed_pause = (sampling.max_wait or interval) + sampling.max_pause
    pauses = outages.list_pauses(sent, window, allowed_pause)
    skipped = outages.list_skipped(sent, window, interval, sampling.until)
    if sampling.waits_for_results or limit.allows_no_failure:
        # A skipped request then matters only within a long pause.
        skipped = [moment for moment in skipped if is_within(moment, pauses)]
    has_died = _has_probe_died(ordered, pauses)
    return Observed(window, sent, len(ordered), gaps, skipped, pauses, has_died)


def _has_probe_died(samples: Sequence[Sample], pauses: Sequence[Window]) -> bool:
    """Return whether no request followed the last pause. A busy host only delays requests."""
    if not pauses:
        return False
    pause_start, pause_end = pauses[-1]
    middle_of_pause = (pause_start + pause_end) / 2
    return not any(sample.start > middle_of_pause for sample in samples)


def _build_result(
    limit: RequestLimit, sent: Sequence[Sample], figure: Measurement, doubt: DoubtKind
) -> LimitResult:
    """Return the result for a figure. With too few requests, the figure has no bounds."""
    if doubt is DoubtKind.FEW:
        figure = Measurement(figure.value, 0, math.inf)
    return LimitResult(limit, figure, len(sent), count_failed(sent), doubt)


def _measure_outage(limit: RequestLimit, observed: Observed, sampling: Sampling) -> LimitResult:
    """Measure the longest outage. For a limit of 0, the bounds count failed requests instead."""
    gaps = observed.gaps
    figure = outages.measure_longest(gaps)
    failed_count = outages.count_failed_in_gaps(gaps) or 0
    if not limit.allows_no_failure:
        proven_lengths = [gap.shortest for gap in gaps if not _may_be_chance(gap, sampling)]
        figure = replace(figure, at_least=max(proven_lengths, default=0))
        doubt, unseen_seconds = _choose_outage_doubt(limit.at_most, gaps)
    else:
        # An outage that began before the window does not count against it, provided it ends soon.
        unseen_seconds = max((gap.longest - gap.silent for gap in gaps), default=0.0)
        has_earlier_outage = unseen_seconds > sampling.max_pause and failed_count == 0
        doubt = DoubtKind.EARLIER if has_earlier_outage else DoubtKind.LATE
        may_hide_failures = bool(observed.pauses) or has_earlier_outage
        max_failed_count = math.inf if may_hide_failures else failed_count
        figure = Measurement(figure.value, at_least=failed_count, at_most=max_failed_count)
    min_requests = 1 if sampling.waits_for_results else MIN_REQUESTS
    window_start, _ = observed.window
    if observed.total_count < min_requests or window_start >= sampling.until:
        figure = replace(figure, at_most=math.inf)
        doubt = DoubtKind.FEW
    return LimitResult(limit, figure, len(observed.sent), failed_count, doubt, unseen_seconds)


def _may_be_chance(gap: Gap, sampling: Sampling) -> bool:
    """Return whether a gap may be just a few requests that happened to go to dead pods."""
    is_inside = any(
        start <= gap.start and gap.end <= end for start, end in sampling.random_failure_periods
    )
    return is_inside and gap.bad is not None and gap.bad < sampling.in_a_row


def _choose_outage_doubt(limit: float, gaps: Sequence[Gap]) -> tuple[DoubtKind, float]:
    """Return why an outage would be undecided, and by how many seconds requests were late.

    The seconds are 0 if punctual requests would not have decided it either.
    """
    # The caller ignored a gap that is certainly too long, so that gap may be chance.
    if any(gap.shortest > limit for gap in gaps):
        return DoubtKind.CHANCE, 0
    too_long = [gap for gap in gaps if gap.longest > limit]
    # Had the due requests been sent, each bound could be `gap.silent` tighter.
    is_close_anyway = any(
        gap.longest - gap.silent > limit >= gap.shortest + gap.silent for gap in too_long
    )
    if is_close_anyway:
        return DoubtKind.CLOSE, 0
    return DoubtKind.CLOSE, max((gap.silent for gap in too_long), default=0)


def _measure_failed_percentage(
    limit: RequestLimit, observed: Observed, sampling: Sampling
) -> LimitResult:
    """Measure the percentage of failed requests. Skipped requests could have gone either way."""
    sent = observed.sent
    failed_count = count_failed(sent)
    skipped_count = len(observed.skipped)
    due_count = max(len(sent) + skipped_count, 1)
    figure = Measurement(
        value=100 * failed_count / max(len(sent), 1),
        at_least=100 * failed_count / due_count,
        at_most=100 * (failed_count + skipped_count) / due_count,
    )
    return _build_result(limit, sent, figure, _choose_share_doubt(sent, sampling))


def _measure_latency(limit: RequestLimit, observed: Observed, sampling: Sampling) -> LimitResult:
    """Measure the p99. A failed request counts as infinitely slow, or an outage would look fast."""
    sent = observed.sent
    if limit.ignores_refusals:
        sent = [sample for sample in sent if not _has_failed_at_once(sample)]
    latencies = outages.list_latencies(sent) + count_failed(sent) * [math.inf]
    latencies = latencies or [0.0]
    skipped = len(observed.skipped)
    figure = Measurement(
        value=outages.percentile(latencies, 99),
        at_least=outages.percentile(latencies + skipped * [0.0], 99),
        at_most=outages.percentile(latencies + skipped * [math.inf], 99),
    )
    return _build_result(limit, sent, figure, _choose_share_doubt(sent, sampling))


def _has_failed_at_once(sample: Sample) -> bool:
    return sample.outcome == "failed" and failures.kind_of(sample) != failures.TIMEOUT


def _choose_share_doubt(sent: Sequence[Sample], sampling: Sampling) -> DoubtKind:
    min_requests = 1 if sampling.is_slow else MIN_REQUESTS_FOR_SHARE
    return DoubtKind.FEW if len(sent) < min_requests else DoubtKind.CLOSE


def _measure_recovery(limit: RequestLimit, observed: Observed, sampling: Sampling) -> LimitResult:
    """Measure the seconds from a fault, or from the first failure, until failures stop."""
    sent = observed.sent
    start, end = observed.window
    if not sent:
        return _build_result(limit, sent, Measurement.exact(0), DoubtKind.FEW)
    period = Period(start, end, in_place=start, after="failure", is_settled=sampling.is_settled)
    if limit.fault_in_place is not None:
        period = replace(period, in_place=limit.fault_in_place, after="fault")
    figure = recoveries.measure_longest(sampling.probe, sent, period, observed.skipped)
    longest = recoveries.find_longest(recoveries.list_recoveries(sampling.probe, sent, period))
    # Without a fault, there may be several bursts of failures. Report only the longest.
    if longest and longest.after == "failure":
        sent = outages.select(sent, (longest.start, longest.start + longest.lasted))
    doubt = DoubtKind.UNFINISHED if figure.at_most == math.inf else DoubtKind.CLOSE
    return _build_result(limit, sent, figure, doubt)


def _measure_series(limit: RequestLimit, observed: Observed, sampling: Sampling) -> LimitResult:
    """Check that a series of successful requests began in time: the figure is 0 if so, else 1."""
    sent = observed.sent
    start, end = observed.window
    deadline = min(start + limit.at_most * sampling.load.log.slowdown, end - _LAST_SECONDS)
    has_series = _has_good_series(sent, deadline)
    if sent and sampling.is_secondary and not has_series:
        # Requests over kept connections alone are often too few for a series.
        has_series = _has_good_series(outages.sort_by_start([*sent, *sampling.others]), deadline)
    fails_late = any(sample.start >= deadline for sample in outages.select_failed(sent))
    succeeds_late = any(sample.outcome == "ok" and sample.end >= deadline for sample in sent)
    is_missing = (not has_series and fails_late) or _goes_on_failing(sent, deadline, limit.at_most)
    may_be_missing = is_missing or not (has_series or succeeds_late)
    figure = Measurement(
        value=int(is_missing),
        at_least=int(is_missing),
        at_most=int(may_be_missing) + len(observed.pauses),
    )
    return LimitResult(limit, figure, len(sent), count_failed(sent), DoubtKind.FEW)


def _goes_on_failing(requests: Sequence[Sample], deadline: float, seconds: float) -> bool:
    """Return whether requests failed again and again after the deadline, for over some seconds.

    If only every tenth request goes to a dead pod, good series come by chance.
    """
    times = [sample.start for sample in outages.select_failed(requests) if sample.start >= deadline]
    return len(times) >= MIN_REQUESTS and times[-1] - times[0] > seconds


def _has_good_series(requests: Sequence[Sample], deadline: float) -> bool:
    """Return whether a long enough series of good requests began by the deadline."""
    for is_good, group in groupby(requests, lambda sample: sample.outcome == "ok"):
        series = list(group)
        if is_good and series[0].start <= deadline and len(series) >= SUCCESSES_NEEDED:
            return True
    return False


_MEASURE_BY_KIND = {
    DOWNTIME: _measure_outage,
    FAILURES: _measure_failed_percentage,
    LATENCY: _measure_latency,
    RECOVERY_TIME: _measure_recovery,
    RECOVERY: _measure_series,
}
