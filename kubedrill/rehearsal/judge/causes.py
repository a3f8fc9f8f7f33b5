"""Name only those causes that can explain how and when the requests of a cell failed. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Flag, auto
from itertools import pairwise

from kubedrill.checkup.findings import Disruption
from kubedrill.judge import failures
from kubedrill.rehearsal.event_kinds import EventCategory
from kubedrill.rehearsal.evidence import (
    CLIENT_PATIENCE,
    Advice,
    EventFailure,
    Evidence,
    PlayedEvent,
    PodLife,
    RowKind,
    TableRow,
)
from kubedrill.rehearsal.judge import containers, dependencies
from kubedrill.rehearsal.judge.measured_row import LAG, MeasuredRow, count_failures
from kubedrill.results.run import Sample

UNKNOWN = "no cause is known; the timeline shows what happened at the first failed request"
# Failed requests that are at most so many seconds apart have one cause.
_APART = 1.5
# Seconds for which a pod that got ready in an event may still be starting.
_WARM_UP = 15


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


_ANY = ~Moment(0)
# What each rule of a check-up can explain.
EXPLAINS = {
    "one-replica": (RequestSymptom.ABSENT, Moment.NO_POD),
    "no-budget": (RequestSymptom.ABSENT, Moment.NO_POD),
    "all-at-once": (RequestSymptom.ABSENT, Moment.NO_POD),
    "shared-volume": (RequestSymptom.ABSENT | RequestSymptom.ERROR, _ANY),
    "one-node": (RequestSymptom.ABSENT, Moment.NO_POD),
    "one-zone": (RequestSymptom.ABSENT, Moment.NO_POD),
    "wrong-spread": (RequestSymptom.ABSENT, Moment.NO_POD),
    "no-readiness": (RequestSymptom.ABSENT | RequestSymptom.ERROR, Moment.NEW_POD),
    "abrupt-end": (RequestSymptom.ABSENT, Moment.STOPPING),
    "early-switch": (RequestSymptom.ABSENT, _ANY),
    "immutable-field": (RequestSymptom.ABSENT, _ANY),
    "fewer-pods": (RequestSymptom.ABSENT, _ANY),
    "lost-data": (RequestSymptom.ERROR | RequestSymptom.REJECTED, _ANY),
    "deleted-by-helm": (RequestSymptom.ABSENT, _ANY),
    "not-owned": (RequestSymptom.ABSENT, Moment.NO_POD),
    "early-hook": (RequestSymptom.ABSENT, Moment.NO_POD),
    "stale-crd": (RequestSymptom.ABSENT, Moment.NO_POD),
    "new-password": (RequestSymptom.ERROR | RequestSymptom.REJECTED, _ANY),
}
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
_READY_EARLY = (
    "a new pod was ready before it could serve; fix: a readiness probe that fails until then"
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
    signalled: tuple[str, ...] = ()
    is_outage: bool = False

    def is_explained_by(self, advice: Advice) -> bool:
        """Return whether a finding can have caused the burst."""
        return self.fits(*EXPLAINS[advice.rule]) and (self.is_outage or not advice.is_for_outages)

    def fits(self, symptoms: RequestSymptom, moments: Moment) -> bool:
        """Return whether the burst has one of some symptoms at one of some moments."""
        return bool(self.symptoms & symptoms and self.moments & moments)


@dataclass(frozen=True)
class Explanation:
    """The causes of a cell in words, and the rules of the findings among them."""

    causes: tuple[str, ...] = ()
    rules: tuple[str, ...] = ()


def explain(
    measured: MeasuredRow,
    event: PlayedEvent,
    failed: Sequence[Sample],
    rows: Sequence[MeasuredRow],
    evidence: Evidence,
) -> Explanation:
    """Return why some requests of a row failed. If nothing is known, the one cause says so."""
    bursts = list(_find_bursts(measured, event, failed))
    advice = []
    for item in _list_advice(evidence.advice, measured.row, event.kind.disruption):
        if any(burst.is_explained_by(item) for burst in bursts):
            advice.append(item)
    ended = _list_fatal_ends(measured, event, bursts)
    causes = [
        *_describe_needs(measured, event, rows, evidence),
        *containers.describe(ended),
        *_describe_release(measured, event, bursts),
        *(item.text for item in advice),
    ]
    unexplained = []
    for burst in bursts:
        if not any(burst.is_explained_by(item) for item in advice):
            unexplained.append(burst)
    if not causes or (advice and unexplained):
        causes += _describe_moments(measured, event, unexplained)
    rules = dict.fromkeys(item.rule for item in advice)
    return Explanation(tuple(dict.fromkeys(causes)) or (UNKNOWN,), tuple(rules))


def list_release_advice(advice: Sequence[Advice]) -> list[Advice]:
    """Return the findings about the step between two versions. Any row may suffer from them."""
    return [item for item in advice if Disruption.RELEASE in item.explains]


def explain_event_failure(event: PlayedEvent, advice: Sequence[Advice]) -> list[str]:
    """Return what may explain why an event did not complete."""
    if event.setback is EventFailure.BLOCKED:
        return [item.text for item in advice if Disruption.BLOCKED_DRAIN in item.explains]
    if event.kind.disruption is Disruption.RELEASE:
        return [item.text for item in list_release_advice(advice)]
    dependency = event.parts[-1].dependency if event.parts else None
    if dependency and not dependency.delay and event.setback is not EventFailure.NO_ROOM:
        return [
            f"it did not recover after {dependency.service} had closed its connections; "
            "fix: connect again after a connection is lost"
        ]
    return []


def _list_advice(advice: Sequence[Advice], row: TableRow, disruption: Disruption) -> list[Advice]:
    if disruption is Disruption.RELEASE:  # it replaces pods as a rollout does
        return [*list_release_advice(advice), *_list_advice(advice, row, Disruption.ROLLOUT)]
    about_row = [item for item in advice if {row.service, row.controller} & set(item.services)]
    return [item for item in about_row if disruption in item.explains]


def _find_bursts(
    measured: MeasuredRow, event: PlayedEvent, failed: Sequence[Sample]
) -> Iterator[Burst]:
    cuts = [0]
    for number, (earlier, later) in enumerate(pairwise(failed), 1):
        if later.start - earlier.end > _APART:
            cuts.append(number)
    warm_up = None
    for first, last in pairwise([*cuts, len(failed)] if failed else []):
        burst = _read_burst(measured, event, failed[first:last])
        # Old pods get their SIGTERM while new ones warm up. The same errors have the same cause.
        goes_on = warm_up is not None and burst.symptoms in warm_up.symptoms
        if goes_on and _has_young_pod(measured, event, burst.start):
            burst = replace(burst, moments=burst.moments & Moment.NO_POD | Moment.NEW_POD)
        elif burst.moments == Moment.NEW_POD:
            warm_up = burst
        yield burst


def _read_burst(measured: MeasuredRow, event: PlayedEvent, failed: Sequence[Sample]) -> Burst:
    symptoms = RequestSymptom(0)
    for sample in failed:
        symptoms |= _read_symptom(measured.row, sample.failure)
    start, end = failed[0].start, max(sample.end for sample in failed)
    moments = _read_moments(measured, event, failed)
    if moments == Moment.CALM and _has_young_pod(measured, event, start):
        moments = Moment.NEW_POD
    if moments == Moment.STOPPING | Moment.NEW_POD and _fails_only_if_kept(measured, start, end):
        moments = Moment.STOPPING
    # Work that a pod drops makes a client wait. Quick failures in a row show that none is taken.
    quick = sum(
        sample.end - sample.start for sample in failed if sample.failure == failures.OPERATION
    )
    is_long = quick >= LAG or end - start > 3 * CLIENT_PATIENCE
    is_outage = is_long and all(sample.outcome != "ok" for sample in measured.sent_in((start, end)))
    if is_outage and measured.row.kind is RowKind.CLIENT:
        symptoms &= ~RequestSymptom.CUT
    signalled = _list_signalled(measured, failed[0])
    return Burst(start, end, symptoms, moments, signalled, is_outage or Moment.NO_POD in moments)


def _has_young_pod(measured: MeasuredRow, event: PlayedEvent, time: float) -> bool:
    since = max(event.window[0], time - _WARM_UP)
    return any(since <= pod.ready[0][0] <= time for pod in measured.pods if pod.ready)


def _fails_only_if_kept(measured: MeasuredRow, start: float, end: float) -> bool:
    """New connections reach a new pod, and soon only kept ones reach a pod that is stopping."""
    if len(measured.series) < 2 or end - start < LAG:
        return False
    new, kept = (measured.select(series, (end - LAG, end)) for series in measured.series)
    return bool(new) and not count_failures(new) and bool(count_failures(kept))


def _find_earliest_start(row: TableRow, failed: Sample) -> float:
    """A client tells of a failure only when it gives up."""
    return failed.start - (CLIENT_PATIENCE if row.kind is RowKind.CLIENT else 0)


def _list_signalled(measured: MeasuredRow, failed: Sample) -> tuple[str, ...]:
    """Return the containers that had got SIGTERM when a request failed; '' in older runs."""
    names = set()
    for pod in measured.pods:
        if pod.stopping and _find_earliest_start(measured.row, failed) <= pod.stopping[1] + LAG:
            for name, sleep in (pod.sleeps or {"": pod.pre_stop or 0}).items():
                if pod.stopping[0] + sleep - LAG / 2 <= failed.end:
                    names.add(name)
    return tuple(sorted(names))


def _read_symptom(row: TableRow, failure: str) -> RequestSymptom:
    if row.kind is RowKind.CLIENT:
        return RequestSymptom.ABSENT | RequestSymptom.CUT | RequestSymptom.ERROR
    if failure == failures.CUT_OFF:
        return RequestSymptom.CUT
    if failure in (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.NO_POD):
        return RequestSymptom.ABSENT
    # A controller gives these in place of its backend.
    if row.kind is RowKind.ROUTE and failure in ("502", "503", "504"):
        return RequestSymptom.ABSENT | (
            RequestSymptom.CUT if failure == "502" else RequestSymptom.ERROR
        )
    return RequestSymptom.ERROR if failures.is_server_error(failure) else RequestSymptom.REJECTED


def _read_moments(measured: MeasuredRow, event: PlayedEvent, burst: Sequence[Sample]) -> Moment:
    if not measured.pods:  # older runs do not tell
        return _ANY
    first = burst[0]
    if event.kind.nature is EventCategory.CRASH:  # nobody tells the API of the pods on a lost node
        parts = [part for part in event.parts or () if part.start <= burst[-1].start]
        if any(measured.row.name in part.wiped and first.start < part.end for part in parts):
            return Moment.NO_POD
    since = _find_earliest_start(measured.row, first)
    moments = Moment.STOPPING if _list_signalled(measured, first) else Moment(0)
    for sample in burst:
        for time in (sample.start, sample.start - LAG / 2):  # nodes learn late of a ready pod
            if not any(_is_ready(pod, time) for pod in measured.pods):
                moments |= Moment.NO_POD
    for pod in measured.pods:
        # A pod that gets ready during an outage should have ended it.
        for start, _ in pod.ready:
            begins_then = start - LAG / 2 <= first.end and since <= start + LAG
            if begins_then or first.start <= start <= burst[-1].start - LAG:
                moments |= Moment.NEW_POD
    return moments or Moment.CALM


def _is_ready(pod: PodLife, time: float) -> bool:
    return any(start <= time < end for start, end in pod.ready)


def _list_fatal_ends(
    measured: MeasuredRow, event: PlayedEvent, bursts: Sequence[Burst]
) -> list[containers.FailedContainer]:
    """Return the containers that failed when requests did. The kubelet tells of that late."""
    fatal = []
    late = CLIENT_PATIENCE if measured.row.kind is RowKind.CLIENT else LAG
    for failed in containers.list_failed(measured.pods, event):
        for burst in bursts:
            is_then = burst.start - late <= failed.end.time <= burst.end + 2 * LAG
            if is_then and burst.symptoms & (RequestSymptom.ABSENT | RequestSymptom.CUT):
                fatal.append(failed)
                break
    return fatal


def _describe_needs(
    measured: MeasuredRow, event: PlayedEvent, rows: Sequence[MeasuredRow], evidence: Evidence
) -> Iterator[str]:
    failing = []
    for other in rows:
        if any(sample.outcome != "ok" for sample in other.sent_in(event.window)):
            failing.append(other.row.service)
    for service in dependencies.list_needed(measured, evidence.played.events):
        if service in failing:
            yield f"it needs {service}, whose requests failed, too"


def _describe_release(
    measured: MeasuredRow, event: PlayedEvent, bursts: Sequence[Burst]
) -> Iterator[str]:
    if event.kind.disruption is not Disruption.RELEASE or not bursts:
        return
    if bursts[0].start <= event.window[0] + LAG / 4 and event.kind.name == "rollback":
        yield "it was already failing when this event began; fix the release first"
    elif bursts[-1].symptoms & RequestSymptom.REJECTED and bursts[-1].end >= event.window[1] - LAG:
        yield (
            "the new pods reject a request that the old ones served; fix: keep serving it for as "
            "long as clients send it"
        )
    if any(burst.symptoms & (RequestSymptom.ERROR | RequestSymptom.CUT) for burst in bursts):
        for part in event.parts or ():
            yield from filter(None, [part.evidence.get(measured.row.name)])


def _describe_moments(
    measured: MeasuredRow, event: PlayedEvent, bursts: Sequence[Burst]
) -> Iterator[str]:
    """Yield what the timing alone shows, if it leaves only one explanation."""
    first_bursts: dict[str, Burst] = {}  # later, more containers have got their SIGTERM
    for burst in bursts if measured.pods else ():
        if sentence := _choose_sentence(measured.row, event, burst):
            first_bursts.setdefault(sentence, burst)
    for sentence, burst in first_bursts.items():
        names = " or ".join(burst.signalled)
        others = sorted({name for pod in measured.pods for name in pod.sleeps} - {*burst.signalled})
        time = "for some seconds after the pod is deleted"
        if others:
            time = f"for as long as {' and '.join(others)} may call it"
        yield sentence.format(program=f"container {names}" if names else "program", time=time)


def _choose_sentence(row: TableRow, event: PlayedEvent, burst: Burst) -> str:
    if burst.fits(RequestSymptom.ABSENT, Moment.NO_POD):
        return "none of its pods was ready"
    if event.kind.nature is EventCategory.CRASH:
        return ""
    if burst.fits(RequestSymptom.CUT, Moment.STOPPING):
        is_unclear = row.kind is RowKind.CLIENT and Moment.NEW_POD in burst.moments
        return _EITHER if is_unclear else _UNFINISHED
    if not burst.symptoms & (RequestSymptom.ABSENT | RequestSymptom.ERROR):
        return ""
    if Moment.NEW_POD in burst.moments and Moment.STOPPING not in burst.moments:
        return _READY_EARLY
    # A client's outage may as well be the election that follows the end of a leader.
    return (
        _STOPS_EARLY if burst.moments == Moment.STOPPING and row.kind is not RowKind.CLIENT else ""
    )
