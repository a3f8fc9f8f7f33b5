"""Suggest why the requests to a Service failed during an event.

A cause is named only if it fits both the symptoms of a burst and its moments. Causes never change a
verdict.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Flag, auto
from itertools import pairwise

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.outages import count_failed, is_within
from kubedrill.drill.judge.services import containers
from kubedrill.drill.judge.services.events import EventCategory, EventFailure, PlayedEvent
from kubedrill.drill.judge.services.measured_row import WATCH_LAG_SECONDS, MeasuredRow
from kubedrill.drill.judge.services.record import CLIENT_TIMEOUT_SECONDS, Advice, RowKind
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.run import Sample

UNKNOWN_CAUSE = "no cause is known; the timeline shows what happened at the first failed request"
# Failed requests that are at most this many seconds apart belong to one burst, with one cause.
_BURST_GAP_SECONDS = 1.5
# Seconds for which a pod that got ready in an event may still be starting.
_WARM_UP_SECONDS = 15
# What a StatefulSet or a Deployment appends to its name for a pod.
_POD_SUFFIX = r"-\d{1,4}$|-\w+-\w{5}$"


class RequestSymptom(Flag):
    """What a failed request shows."""

    ABSENT = auto()  # no server accepted the request
    CUT = auto()  # a server accepted it, and closed the connection before responding
    ERROR = auto()  # the server responded with a server error, such as 500
    REJECTED = auto()  # the server rejected the request, for example with 404


class Moment(Flag):
    """What the pods of a row were doing when its requests began to fail."""

    NO_POD = auto()  # no pod was ready
    STOPPING = auto()  # a pod had received SIGTERM
    NEW_POD = auto()  # a pod had just become ready
    CALM = auto()  # none of the above


# Short names for the members of both enums.
ABSENT, CUT, ERROR, REJECTED = RequestSymptom
NO_POD, STOPPING, NEW_POD, CALM = Moment
_ANY_MOMENT = ~Moment(0)
# For each group of `checkup` rules: the symptoms and the moments that their findings can explain.
_EXPLAINED_BY_RULES = {
    ("one-replica", "no-budget", "all-at-once"): (ABSENT, NO_POD),
    ("one-node", "one-zone", "wrong-spread"): (ABSENT, NO_POD),
    ("not-owned", "early-hook", "stale-crd"): (ABSENT, NO_POD),
    ("early-switch", "immutable-field", "fewer-pods", "deleted-by-helm"): (ABSENT, _ANY_MOMENT),
    ("lost-data", "new-password"): (ERROR | REJECTED, _ANY_MOMENT),
    ("shared-volume",): (ABSENT | ERROR, _ANY_MOMENT),
    ("no-readiness",): (ABSENT | ERROR, NEW_POD),
    ("abrupt-end",): (ABSENT, STOPPING),
}
# The same table, by single rule.
EXPLAINS = {rule: explained for rules, explained in _EXPLAINED_BY_RULES.items() for rule in rules}
# An ingress controller gives these statuses in place of its backend.
_ROUTE_SYMPTOMS = {"502": ABSENT | CUT, "503": ABSENT | ERROR, "504": ABSENT | ERROR}
# Templates for the causes that the timing alone shows. `_describe_moments` fills them in.
_UNFINISHED_WORK = (
    "a stopping pod did not finish the work that it had taken; fix: after SIGTERM, let the "
    "{program} complete its open requests or jobs before it exits"
)
_STOPPED_TOO_EARLY = (
    "a stopping pod still got requests, but no longer served them; fix: let the {program} "
    "serve {time}, as with a preStop sleep"
)
_UNFINISHED_OR_TOO_EARLY = (
    "a stopping pod did not finish the work that it had taken, or a new pod was ready before it "
    "could work; your client's results do not tell which"
)
_OR_UNFINISHED = f"or else {_UNFINISHED_WORK}"
_READY_TOO_EARLY = (
    "a new pod was ready before it could serve; fix: a readiness probe that fails until then"
)
_NEW_PODS_REJECT = (
    "the new pods reject a request that the old ones served; fix: keep serving it for as "
    "long as clients send it"
)


@dataclass(frozen=True)
class Burst:
    """Failed requests that follow each other closely.

    Args:
        signalled: the containers of stopping pods that had got SIGTERM at its start.
        is_outage: whether nothing was served for a while.
    """

    start: float
    end: float
    symptoms: RequestSymptom
    moments: Moment
    signalled: tuple[str, ...]
    is_outage: bool

    def is_explained_by(self, advice: Advice) -> bool:
        """Return whether a finding can have caused the burst."""
        symptoms, moments = EXPLAINS[advice.rule]
        if advice.is_for_outages and not self.is_outage:
            return False
        return self.fits(symptoms, moments)

    def fits(self, symptoms: RequestSymptom, moments: Moment) -> bool:
        """Return whether the burst has any of these symptoms, and any of these moments."""
        return bool(self.symptoms & symptoms and self.moments & moments)


def select_advice(advice: Sequence[Advice], disruption: Disruption) -> list[Advice]:
    """Return the findings that can explain a kind of disruption."""
    return [item for item in advice if disruption in item.explains]


def explain_event_failure(event: PlayedEvent, advice: Sequence[Advice]) -> list[str]:
    """Return what may explain why an event did not complete."""
    if event.failure_kind is EventFailure.BLOCKED:
        return [item.text for item in select_advice(advice, Disruption.BLOCKED_DRAIN)]
    if event.kind.disruption is Disruption.RELEASE:
        return [item.text for item in select_advice(advice, Disruption.RELEASE)]
    dependency = event.parts[-1].dependency if event.parts else None
    if dependency is None or not dependency.was_down or event.failure_kind is EventFailure.NO_ROOM:
        return []
    problem = f"it did not recover after {dependency.service} had closed its connections"
    return [f"{problem}; fix: connect again after a connection is lost"]


class FailedRequests:
    """Explains the failed requests of one row during one event. `failed` must not be empty."""

    def __init__(self, measured: MeasuredRow, event: PlayedEvent, failed: Sequence[Sample]) -> None:
        self._measured = measured
        self._event = event
        self._row = measured.row
        self._pods = measured.pods
        self._is_client = measured.row.kind is RowKind.CLIENT
        # The user's client reports a failure only when it gives up, up to this many seconds late.
        self._report_delay = CLIENT_TIMEOUT_SECONDS if self._is_client else 0
        self._bursts = list(self._find_bursts(failed))

    def find_matching_advice(self, advice: Sequence[Advice]) -> list[Advice]:
        """Return the findings of the check-up that can have caused some of the failures."""
        names = {self._row.service, self._row.controller}
        disruption = self._event.kind.disruption
        # A client may name a message broker but measure the workers behind it, so add the workloads
        # of the row's pods.
        if self._is_client:
            names |= {re.sub(_POD_SUFFIX, "", pod.name) for pod in self._pods}
        row_advice = [item for item in advice if names & set(item.services)]
        candidates = select_advice(row_advice, disruption)
        # A finding about a release may harm any row. A release is also a rollout.
        if disruption is Disruption.RELEASE:
            rollout_advice = select_advice(row_advice, Disruption.ROLLOUT)
            candidates = select_advice(advice, disruption) + rollout_advice
        return [item for item in candidates if self._can_cause(item)]

    def explain(self, advice: Sequence[Advice], needed: Sequence[str]) -> list[str]:
        """Return the sentences that explain the failures.

        Args:
            advice: the result of `find_matching_advice`.
            needed: the Services that this row depends on, and whose requests failed, too.
        """
        causes = [f"it needs {service}, whose requests failed, too" for service in needed]
        causes += containers.describe(self._list_fatal_ends())
        causes += [*self._describe_release(), *(item.text for item in advice)]
        # Explain the remaining bursts by their timing, unless only a failed dependency, container
        # or release was found above.
        if advice or not causes:
            unexplained = []
            for burst in self._bursts:
                if not any(burst.is_explained_by(item) for item in advice):
                    unexplained.append(burst)
            causes += self._describe_moments(unexplained)
        lacks_readiness_probe = any(item.rule == "no-readiness" for item in advice)
        if _UNFINISHED_OR_TOO_EARLY in causes and lacks_readiness_probe:
            # The finding already names one of the two possible causes. Keep only the other.
            position = causes.index(_UNFINISHED_OR_TOO_EARLY)
            causes[position] = _OR_UNFINISHED.format(program="program")
        return causes or [UNKNOWN_CAUSE]

    def _can_cause(self, advice: Advice) -> bool:
        if advice.rule == "no-readiness":
            sentences = map(self._choose_sentence, self._bursts)
            if _UNFINISHED_OR_TOO_EARLY in sentences:
                # The timing allows two causes, and the missing readiness probe is one of them.
                return True
        return any(burst.is_explained_by(advice) for burst in self._bursts)

    def _find_bursts(self, failed: Sequence[Sample]) -> Iterator[Burst]:
        """Split the failed requests into bursts, wherever there is a long pause between them."""
        pauses = [later.start - earlier.end for earlier, later in pairwise(failed)]
        burst_starts = [
            number for number, pause in enumerate(pauses, 1) if pause > _BURST_GAP_SECONDS
        ]
        warm_up_burst = None
        for first, last in pairwise([0, *burst_starts, len(failed)]):
            burst = self._read_burst(failed[first:last])
            # Old pods get their SIGTERM while new ones warm up, so the timing is ambiguous. If a
            # burst repeats the symptoms of an earlier warm-up, blame the new pods again.
            if (
                warm_up_burst
                and burst.symptoms in warm_up_burst.symptoms
                and self._has_young_pod(burst.start)
            ):
                no_pod_if_set = burst.moments & NO_POD
                burst = replace(burst, moments=NEW_POD | no_pod_if_set)
            elif burst.moments == NEW_POD:
                warm_up_burst = burst
            yield burst

    def _read_burst(self, failed: Sequence[Sample]) -> Burst:
        """Return the burst that some consecutive failed requests form."""
        symptoms = RequestSymptom(0)
        for sample in failed:
            symptoms |= self._read_symptom(sample.failure)
        start = failed[0].start
        end = max(sample.end for sample in failed)
        moments = self._read_moments(failed)
        if moments == CALM and self._has_young_pod(start):
            moments = NEW_POD
        is_ambiguous = moments == (STOPPING | NEW_POD)
        if (
            is_ambiguous
            and end - start >= WATCH_LAG_SECONDS
            and self._fails_only_on_keep_alive(end)
        ):
            moments = STOPPING
        is_outage = self._is_outage(failed, start, end)
        if is_outage and self._is_client:
            symptoms &= ~CUT
        signalled = self._list_containers_after_sigterm(failed[0])
        return Burst(start, end, symptoms, moments, signalled, is_outage or NO_POD in moments)

    def _is_outage(self, failed: Sequence[Sample], start: float, end: float) -> bool:
        """Return whether nothing was served during a burst, as opposed to some work being lost."""
        # If a server drops one job, the client waits for a timeout.
        # Many quick failures in a row show instead that no server takes any job.
        quick_failures = [sample for sample in failed if sample.failure == failures.OPERATION]
        quick_seconds = sum(sample.end - sample.start for sample in quick_failures)
        requests = self._measured.list_requests_in((start, end))
        is_long = quick_seconds >= WATCH_LAG_SECONDS or end - start > 3 * CLIENT_TIMEOUT_SECONDS
        return is_long and count_failed(requests) == len(requests)

    def _has_young_pod(self, time: float) -> bool:
        """Return whether a pod first became ready in this event, shortly before `time`."""
        event_start, _ = self._event.window
        since = max(event_start, time - _WARM_UP_SECONDS)
        first_ready_times = [pod.ready[0][0] for pod in self._pods if pod.ready]
        return any(since <= ready_at <= time for ready_at in first_ready_times)

    def _fails_only_on_keep_alive(self, end: float) -> bool:
        """Return whether only keep-alive connections still failed at the end of a burst.

        That points to a stopping pod. A faulty new pod would also fail new connections.
        """
        last_moment = (end - WATCH_LAG_SECONDS, end)
        new_connections, *kept_connections = self._measured.series
        on_new = new_connections.select(last_moment)
        on_kept = [series.select(last_moment) for series in kept_connections]
        return bool(on_new) and not count_failed(on_new) and any(map(count_failed, on_kept))

    def _list_containers_after_sigterm(self, failed: Sample) -> tuple[str, ...]:
        """Return the names of the containers that had received SIGTERM when a request failed.

        The name of an unknown container is ''.
        """
        names = set()
        for pod in self._pods:
            if not pod.stopping:
                continue
            deleted_at, gone_at = pod.stopping
            if failed.start - self._report_delay > gone_at + WATCH_LAG_SECONDS:
                continue
            # A container gets SIGTERM when its preStop hook has slept.
            sleeps = pod.sleeps or {"": 0}
            for name, sleep in sleeps.items():
                if deleted_at + sleep - WATCH_LAG_SECONDS / 2 <= failed.end:
                    names.add(name)
        return tuple(sorted(names))

    def _read_symptom(self, failure: str) -> RequestSymptom:
        # The user's client does not say how an operation failed.
        if self._is_client:
            return ABSENT | CUT | ERROR
        if failure == failures.CUT_OFF:
            return CUT
        if failure in (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.NO_POD):
            return ABSENT
        if self._row.kind is RowKind.ROUTE and failure in _ROUTE_SYMPTOMS:
            return _ROUTE_SYMPTOMS[failure]
        return ERROR if failures.is_server_error(failure) else REJECTED

    def _read_moments(self, burst: Sequence[Sample]) -> Moment:
        """Return what the row's pods were doing during a burst of failed requests."""
        if not self._pods:
            return _ANY_MOMENT
        first = burst[0]
        last = burst[-1]
        if self._has_lost_all_pods(first, last):
            return NO_POD
        moments = STOPPING if self._list_containers_after_sigterm(first) else Moment(0)
        ready_times = [window for pod in self._pods for window in pod.ready]
        # A pod must have been ready for a moment, because kube-proxy learns of it late.
        for sample in burst:
            was_ready = is_within(sample.start, ready_times)
            was_ready_before = is_within(sample.start - WATCH_LAG_SECONDS / 2, ready_times)
            if not (was_ready and was_ready_before):
                moments |= NO_POD
        for ready_at, _ in ready_times:
            earliest = first.start - self._report_delay - WATCH_LAG_SECONDS
            got_ready_at_start = earliest <= ready_at <= first.end + WATCH_LAG_SECONDS / 2
            # A new pod that becomes ready should end an outage. If it did not, it was not serving.
            got_ready_in_vain = first.start <= ready_at <= last.start - WATCH_LAG_SECONDS
            if got_ready_at_start or got_ready_in_vain:
                moments |= NEW_POD
        return moments or CALM

    def _has_lost_all_pods(self, first: Sample, last: Sample) -> bool:
        """Return whether all of the row's pods were on lost nodes between two requests.

        The API does not show that the pods of a lost node are dead, so this uses the event's
        record.
        """
        if self._event.kind.nature is not EventCategory.CRASH:
            return False
        for part in self._event.parts or ():
            overlaps_burst = part.start <= last.start and first.start < part.end
            if self._row.name in part.wiped and overlaps_burst:
                return True
        return False

    def _list_fatal_ends(self) -> list[containers.FailedContainer]:
        """Return the containers that failed when requests did. The kubelet reports them late."""
        bursts = [burst for burst in self._bursts if burst.symptoms & (ABSENT | CUT)]
        seconds_before = self._report_delay if self._is_client else WATCH_LAG_SECONDS
        seconds_after = 2 * WATCH_LAG_SECONDS
        times = [(burst.start - seconds_before, burst.end + seconds_after) for burst in bursts]
        failed = containers.list_failed(self._pods, self._event)
        return [container for container in failed if is_within(container.end.time, times)]

    def _describe_release(self) -> Iterator[str]:
        """Yield the causes that are specific to a release or a rollback."""
        event = self._event
        first = self._bursts[0]
        last = self._bursts[-1]
        if event.kind.disruption is not Disruption.RELEASE:
            return
        event_start, event_end = event.window
        if first.start <= event_start + WATCH_LAG_SECONDS / 4 and event.kind.name == "rollback":
            yield "it was already failing when this event began; fix the release first"
        elif last.symptoms & REJECTED and last.end >= event_end - WATCH_LAG_SECONDS:
            yield _NEW_PODS_REJECT
        if any(burst.symptoms & (ERROR | CUT) for burst in self._bursts):
            for part in event.parts or ():
                logged_error = part.evidence.get(self._row.name)
                if logged_error:
                    yield logged_error

    def _describe_moments(self, bursts: Sequence[Burst]) -> Iterator[str]:
        """Yield what the timing alone shows, if it leaves only one explanation."""
        if not self._pods:
            return
        # For each sentence, name the containers of its first burst. In later bursts, more
        # containers have received SIGTERM.
        signalled_by_sentence: dict[str, tuple[str, ...]] = {}
        for burst in bursts:
            sentence = self._choose_sentence(burst)
            if sentence:
                signalled_by_sentence.setdefault(sentence, burst.signalled)
        all_containers = {name for pod in self._pods for name in pod.sleeps}
        for sentence, signalled in signalled_by_sentence.items():
            names = " or ".join(signalled)
            program = f"container {names}" if names else "program"
            still_running = sorted(all_containers - {"", *signalled})
            time = "for some seconds after the pod is deleted"
            if still_running:
                time = f"for as long as {' and '.join(still_running)} may call it"
            yield sentence.format(program=program, time=time)

    def _choose_sentence(self, burst: Burst) -> str:
        """Return the template of a burst's cause; '' if its timing shows none."""
        if burst.fits(ABSENT, NO_POD):
            return "none of its pods was ready"
        if self._event.kind.nature is EventCategory.CRASH:
            return ""
        if burst.fits(CUT, STOPPING):
            is_ambiguous = self._is_client and NEW_POD in burst.moments
            return _UNFINISHED_OR_TOO_EARLY if is_ambiguous else _UNFINISHED_WORK
        if burst.fits(ABSENT | ERROR, NEW_POD) and STOPPING not in burst.moments:
            return _READY_TOO_EARLY
        # Do not guess for a client row: its outage may also be a leader election.
        is_stopping = burst.moments == STOPPING and not self._is_client
        return _STOPPED_TOO_EARLY if is_stopping and burst.symptoms & (ABSENT | ERROR) else ""
