"""Name only those causes that can explain how and when the requests of a cell failed. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Flag, auto
from itertools import pairwise

from kubedrill.checkup.findings import Disruption
from kubedrill.judge import failures
from kubedrill.judge.outages import count_failed, is_within
from kubedrill.rehearsal.event_kinds import EventCategory
from kubedrill.rehearsal.evidence import CLIENT_PATIENCE, Advice, EventFailure, PlayedEvent, RowKind
from kubedrill.rehearsal.judge import containers
from kubedrill.rehearsal.judge.measured_row import LAG, MeasuredRow
from kubedrill.results.run import Sample

UNKNOWN = "no cause is known; the timeline shows what happened at the first failed request"
# Failed requests that are at most so many seconds apart have one cause.
_APART = 1.5
# Seconds for which a pod that got ready in an event may still be starting.
_WARM_UP = 15
# What a StatefulSet or a Deployment appends to its name for a pod.
_POD_SUFFIX = r"-\d{1,4}$|-\w+-\w{5}$"


class RequestSymptom(Flag):
    """What a failed request shows."""

    ABSENT = auto()  # nothing took the request
    CUT = auto()  # a server took it, and ended
    ERROR = auto()  # a server responded with an error of its own
    REJECTED = auto()  # a server did not know or want the request


class Moment(Flag):
    """What the pods of a row were doing when its requests began to fail."""

    NO_POD = auto()  # none was ready
    STOPPING = auto()  # one had got SIGTERM
    NEW_POD = auto()  # one had just got ready
    CALM = auto()


ABSENT, CUT, ERROR, REJECTED = RequestSymptom
NO_POD, STOPPING, NEW_POD, CALM = Moment
_ANY = ~Moment(0)
_RULES = {
    ("one-replica", "no-budget", "all-at-once"): (ABSENT, NO_POD),
    ("one-node", "one-zone", "wrong-spread"): (ABSENT, NO_POD),
    ("not-owned", "early-hook", "stale-crd"): (ABSENT, NO_POD),
    ("early-switch", "immutable-field", "fewer-pods", "deleted-by-helm"): (ABSENT, _ANY),
    ("lost-data", "new-password"): (ERROR | REJECTED, _ANY),
    ("shared-volume",): (ABSENT | ERROR, _ANY),
    ("no-readiness",): (ABSENT | ERROR, NEW_POD),
    ("abrupt-end",): (ABSENT, STOPPING),
}
# What each rule of a check-up can explain.
EXPLAINS = {rule: explained for rules, explained in _RULES.items() for rule in rules}
# An ingress controller gives these statuses in place of its backend.
_OF_ROUTES = {"502": ABSENT | CUT, "503": ABSENT | ERROR, "504": ABSENT | ERROR}
_UNFINISHED = (
    "a stopping pod did not finish the work that it had taken; fix: after SIGTERM, let the "
    "{program} complete its open requests or jobs before it exits"
)
_STOPS_EARLY = (
    "a stopping pod still got requests, but no longer served them; fix: let the {program} "
    "serve {time}, as with a preStop sleep"
)
_EITHER = (
    "a stopping pod did not finish the work that it had taken, or a new pod was ready before it "
    "could work; your client's results do not tell which"
)
_OR_UNFINISHED = f"or else {_UNFINISHED}"
_TOO_EARLY = (
    "a new pod was ready before it could serve; fix: a readiness probe that fails until then"
)
_REJECTS = (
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
        return self.fits(*EXPLAINS[advice.rule]) and (self.is_outage or not advice.is_for_outages)

    def fits(self, symptoms: RequestSymptom, moments: Moment) -> bool:
        """Return whether the burst has one of some symptoms at one of some moments."""
        return bool(self.symptoms & symptoms and self.moments & moments)


def select_advice(advice: Sequence[Advice], disruption: Disruption) -> list[Advice]:
    """Return the findings that can explain a kind of disruption."""
    return [item for item in advice if disruption in item.explains]


def explain_event_failure(event: PlayedEvent, advice: Sequence[Advice]) -> list[str]:
    """Return what may explain why an event did not complete."""
    if event.setback is EventFailure.BLOCKED:
        return [item.text for item in select_advice(advice, Disruption.BLOCKED_DRAIN)]
    if event.kind.disruption is Disruption.RELEASE:
        return [item.text for item in select_advice(advice, Disruption.RELEASE)]
    dependency = event.parts[-1].dependency if event.parts else None
    if not dependency or dependency.delay or event.setback is EventFailure.NO_ROOM:
        return []
    problem = f"it did not recover after {dependency.service} had closed its connections"
    return [f"{problem}; fix: connect again after a connection is lost"]


class FailedRequests:
    """The failed requests of a row during an event. There must be at least one."""

    def __init__(self, measured: MeasuredRow, event: PlayedEvent, failed: Sequence[Sample]) -> None:
        self._measured, self._event = measured, event
        self._row, self._pods = measured.row, measured.pods
        self._is_client = measured.row.kind is RowKind.CLIENT
        # A client tells of a failure only when it gives up.
        self._patience = CLIENT_PATIENCE if self._is_client else 0
        self._bursts = list(self._find_bursts(failed))

    def match_advice(self, advice: Sequence[Advice]) -> list[Advice]:
        """Return the findings of the check-up that can have caused some of the failures."""
        names, disruption = {self._row.service, self._row.controller}, self._event.kind.disruption
        if self._is_client:  # it may name the broker of its workers
            names |= {re.sub(_POD_SUFFIX, "", pod.name) for pod in self._pods}
        about_row = [item for item in advice if names & set(item.services)]
        possible = select_advice(about_row, disruption)
        if disruption is Disruption.RELEASE:  # it may harm any row, and is a rollout, too
            of_rollout = select_advice(about_row, Disruption.ROLLOUT)
            possible = select_advice(advice, disruption) + of_rollout
        return [item for item in possible if self._can_cause(item)]

    def explain(self, advice: Sequence[Advice], needed: Sequence[str]) -> list[str]:
        """Return the causes, given `match_advice`, and the failing Services that the row needs."""
        causes = [f"it needs {service}, whose requests failed, too" for service in needed]
        causes += containers.describe(self._list_fatal_ends())
        causes += [*self._describe_release(), *(item.text for item in advice)]
        if advice or not causes:
            others = [item for item in self._bursts if not any(map(item.is_explained_by, advice))]
            causes += self._describe_moments(others)
        if _EITHER in causes and any(item.rule == "no-readiness" for item in advice):
            causes[causes.index(_EITHER)] = _OR_UNFINISHED.format(program="program")
        return causes or [UNKNOWN]

    def _can_cause(self, advice: Advice) -> bool:
        if advice.rule == "no-readiness" and _EITHER in map(self._choose_sentence, self._bursts):
            return True  # of two possible causes, the manifest shows this one
        return any(burst.is_explained_by(advice) for burst in self._bursts)

    def _find_bursts(self, failed: Sequence[Sample]) -> Iterator[Burst]:
        pauses = [later.start - earlier.end for earlier, later in pairwise(failed)]
        cuts = [number for number, pause in enumerate(pauses, 1) if pause > _APART]
        warm_up = None
        for first, last in pairwise([0, *cuts, len(failed)]):
            burst = self._read_burst(failed[first:last])
            # Old pods get their SIGTERM while new ones warm up. The same errors have one cause.
            if warm_up and burst.symptoms in warm_up.symptoms and self._has_young_pod(burst.start):
                burst = replace(burst, moments=burst.moments & NO_POD | NEW_POD)
            elif burst.moments == NEW_POD:
                warm_up = burst
            yield burst

    def _read_burst(self, failed: Sequence[Sample]) -> Burst:
        symptoms = RequestSymptom(0)
        for sample in failed:
            symptoms |= self._read_symptom(sample.failure)
        start, end = failed[0].start, max(sample.end for sample in failed)
        moments = self._read_moments(failed)
        if moments == CALM and self._has_young_pod(start):
            moments = NEW_POD
        if moments == STOPPING | NEW_POD and end - start >= LAG and self._fails_only_if_kept(end):
            moments = STOPPING
        # A dropped job makes a client wait. Quick failures in a row show that none is taken.
        quick = sum(item.end - item.start for item in failed if item.failure == failures.OPERATION)
        sent = self._measured.sent_in((start, end))
        is_long = quick >= LAG or end - start > 3 * CLIENT_PATIENCE
        is_outage = is_long and count_failed(sent) == len(sent)
        if is_outage and self._is_client:
            symptoms &= ~CUT
        signalled = self._list_signalled(failed[0])
        return Burst(start, end, symptoms, moments, signalled, is_outage or NO_POD in moments)

    def _has_young_pod(self, time: float) -> bool:
        since = max(self._event.window[0], time - _WARM_UP)
        return any(since <= pod.ready[0][0] <= time for pod in self._pods if pod.ready)

    def _fails_only_if_kept(self, end: float) -> bool:
        """New connections reach a new pod, and soon only kept ones reach a pod that is stopping."""
        new, *kept = (series.select((end - LAG, end)) for series in self._measured.series)
        return bool(new) and not count_failed(new) and any(map(count_failed, kept))

    def _list_signalled(self, failed: Sample) -> tuple[str, ...]:
        """Return the containers that had got SIGTERM when a request failed; '' in older runs."""
        names = set()
        for pod in self._pods:
            if pod.stopping and failed.start - self._patience <= pod.stopping[1] + LAG:
                for name, sleep in (pod.sleeps or {"": pod.pre_stop or 0}).items():
                    if pod.stopping[0] + sleep - LAG / 2 <= failed.end:
                        names.add(name)
        return tuple(sorted(names))

    def _read_symptom(self, failure: str) -> RequestSymptom:
        if self._is_client:
            return ABSENT | CUT | ERROR
        if failure == failures.CUT_OFF:
            return CUT
        if failure in (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.NO_POD):
            return ABSENT
        if self._row.kind is RowKind.ROUTE and failure in _OF_ROUTES:
            return _OF_ROUTES[failure]
        return ERROR if failures.is_server_error(failure) else REJECTED

    def _read_moments(self, burst: Sequence[Sample]) -> Moment:
        if not self._pods:  # older runs do not tell
            return _ANY
        first, last = burst[0], burst[-1]
        if self._event.kind.nature is EventCategory.CRASH:  # the API knows nothing of a lost node
            wiping = [part for part in self._event.parts or () if self._row.name in part.wiped]
            if any(part.start <= last.start and first.start < part.end for part in wiping):
                return NO_POD
        moments = STOPPING if self._list_signalled(first) else Moment(0)
        ready = [window for pod in self._pods for window in pod.ready]
        for sample in burst:  # nodes learn late of a ready pod
            if not is_within(sample.start, ready) or not is_within(sample.start - LAG / 2, ready):
                moments |= NO_POD
        for start, _ in ready:  # a pod that gets ready during an outage should have ended it
            begins_then = first.start - self._patience - LAG <= start <= first.end + LAG / 2
            if begins_then or first.start <= start <= last.start - LAG:
                moments |= NEW_POD
        return moments or CALM

    def _list_fatal_ends(self) -> list[containers.FailedContainer]:
        """Return the containers that failed when requests did. The kubelet tells of that late."""
        bursts = [burst for burst in self._bursts if burst.symptoms & (ABSENT | CUT)]
        times = [(burst.start - (self._patience or LAG), burst.end + 2 * LAG) for burst in bursts]
        failed = containers.list_failed(self._pods, self._event)
        return [container for container in failed if is_within(container.end.time, times)]

    def _describe_release(self) -> Iterator[str]:
        event, first, last = self._event, self._bursts[0], self._bursts[-1]
        if event.kind.disruption is not Disruption.RELEASE:
            return
        if first.start <= event.window[0] + LAG / 4 and event.kind.name == "rollback":
            yield "it was already failing when this event began; fix the release first"
        elif last.symptoms & REJECTED and last.end >= event.window[1] - LAG:
            yield _REJECTS
        if any(burst.symptoms & (ERROR | CUT) for burst in self._bursts):
            yield from filter(
                None, (part.evidence.get(self._row.name) for part in event.parts or ())
            )

    def _describe_moments(self, bursts: Sequence[Burst]) -> Iterator[str]:
        """Yield what the timing alone shows, if it leaves only one explanation."""
        first_signalled: dict[str, tuple[str, ...]] = {}  # later, more containers have got SIGTERM
        for burst in bursts if self._pods else ():
            if sentence := self._choose_sentence(burst):
                first_signalled.setdefault(sentence, burst.signalled)
        for sentence, signalled in first_signalled.items():
            names = " or ".join(signalled)
            others = sorted({name for pod in self._pods for name in pod.sleeps} - {*signalled})
            time = "for some seconds after the pod is deleted"
            if others:
                time = f"for as long as {' and '.join(others)} may call it"
            yield sentence.format(program=f"container {names}" if names else "program", time=time)

    def _choose_sentence(self, burst: Burst) -> str:
        if burst.fits(ABSENT, NO_POD):
            return "none of its pods was ready"
        if self._event.kind.nature is EventCategory.CRASH:
            return ""
        if burst.fits(CUT, STOPPING):
            return _EITHER if self._is_client and NEW_POD in burst.moments else _UNFINISHED
        if burst.fits(ABSENT | ERROR, NEW_POD) and STOPPING not in burst.moments:
            return _TOO_EARLY
        # A client's outage may as well be the election that follows the end of a leader.
        is_stopping = burst.moments == STOPPING and not self._is_client
        return _STOPS_EARLY if is_stopping and burst.symptoms & (ABSENT | ERROR) else ""
