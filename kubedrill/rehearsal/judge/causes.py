"""Name only those causes that can explain how and when the requests of a cell failed. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Flag, auto
from itertools import pairwise

from kubedrill.checkup.findings import Disruption
from kubedrill.rehearsal.event_kinds import Nature
from kubedrill.rehearsal.evidence import (
    CLIENT_PATIENCE,
    Advice,
    Evidence,
    PlayedEvent,
    PodLife,
    RowKind,
    Setback,
    TableRow,
)
from kubedrill.rehearsal.judge import containers, dependencies
from kubedrill.rehearsal.judge.measured_row import LAG, MeasuredRow
from kubedrill.results import failures
from kubedrill.results.run import Sample

UNKNOWN = "no cause is known; the timeline shows what happened at the first failed request"
# Failed requests that are at most so many seconds apart have one cause.
_APART = 1.5


class Symptom(Flag):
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
    "one-replica": (Symptom.ABSENT, Moment.NO_POD),
    "no-budget": (Symptom.ABSENT, Moment.NO_POD),
    "all-at-once": (Symptom.ABSENT, Moment.NO_POD),
    "shared-volume": (Symptom.ABSENT | Symptom.ERROR, _ANY),
    "one-node": (Symptom.ABSENT, Moment.NO_POD),
    "one-zone": (Symptom.ABSENT, Moment.NO_POD),
    "wrong-spread": (Symptom.ABSENT, Moment.NO_POD),
    "no-readiness": (Symptom.ABSENT | Symptom.ERROR, Moment.NEW_POD),
    "abrupt-end": (Symptom.ABSENT, Moment.STOPPING),
    "early-switch": (Symptom.ABSENT, _ANY),
    "immutable-field": (Symptom.ABSENT, _ANY),
    "fewer-pods": (Symptom.ABSENT, _ANY),
    "lost-data": (Symptom.ERROR | Symptom.REJECTED, _ANY),
    "deleted-by-helm": (Symptom.ABSENT, _ANY),
    "early-hook": (Symptom.ABSENT, Moment.NO_POD),
    "stale-crd": (Symptom.ABSENT, Moment.NO_POD),
    "new-password": (Symptom.ERROR | Symptom.REJECTED, _ANY),
}
_UNFINISHED = (
    "a stopping pod did not finish the work that it had taken; fix: after SIGTERM, let the "
    "program complete its open requests or jobs before it exits"
)
_STOPS_EARLY = (
    "a stopping pod still got requests, but no longer served them; fix: keep serving for some "
    "seconds after the pod is deleted, as with a preStop sleep"
)
_READY_EARLY = (
    "a new pod was ready before it could serve; fix: a readiness probe that fails until then"
)


@dataclass(frozen=True)
class Burst:
    """Failed requests that follow each other closely."""

    start: float
    end: float
    symptoms: Symptom
    moments: Moment

    def fits(self, symptoms: Symptom, moments: Moment) -> bool:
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
        if any(burst.fits(*EXPLAINS[item.rule]) for burst in bursts):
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
        if not any(burst.fits(*EXPLAINS[item.rule]) for item in advice):
            unexplained.append(burst)
    if not causes or (advice and unexplained):
        causes += _describe_moments(measured, event, unexplained)
    rules = dict.fromkeys(item.rule for item in advice)
    return Explanation(tuple(dict.fromkeys(causes)) or (UNKNOWN,), tuple(rules))


def list_release_advice(advice: Sequence[Advice]) -> list[Advice]:
    """Return the findings about the step between two versions. Any row may suffer from them."""
    return [item for item in advice if Disruption.RELEASE in item.explains]


def explain_setback(event: PlayedEvent, advice: Sequence[Advice]) -> list[str]:
    """Return what may explain why an event did not complete."""
    if event.setback is Setback.BLOCKED:
        return [item.text for item in advice if Disruption.BLOCKED_DRAIN in item.explains]
    if event.kind.disruption is Disruption.RELEASE:
        return [item.text for item in list_release_advice(advice)]
    dependency = event.parts[-1].dependency if event.parts else None
    if dependency and not dependency.delay and event.setback is not Setback.NO_ROOM:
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
    for first, last in pairwise([*cuts, len(failed)] if failed else []):
        samples = failed[first:last]
        symptoms = Symptom(0)
        for sample in samples:
            symptoms |= _read_symptom(measured.row, sample.failure)
        end = max(sample.end for sample in samples)
        yield Burst(samples[0].start, end, symptoms, _read_moments(measured, event, samples))


def _read_symptom(row: TableRow, failure: str) -> Symptom:
    if row.kind is RowKind.CLIENT:
        return Symptom.ABSENT | Symptom.CUT | Symptom.ERROR
    if failure == failures.CUT_OFF:
        return Symptom.CUT
    if failure in (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.NO_POD):
        return Symptom.ABSENT
    # A controller gives these in place of its backend.
    if row.kind is RowKind.ROUTE and failure in ("502", "503", "504"):
        return Symptom.ABSENT | (Symptom.CUT if failure == "502" else Symptom.ERROR)
    return Symptom.ERROR if failures.is_server_error(failure) else Symptom.REJECTED


def _read_moments(measured: MeasuredRow, event: PlayedEvent, burst: Sequence[Sample]) -> Moment:
    if not measured.pods:  # older runs do not tell
        return _ANY
    first = burst[0]
    if event.kind.nature is Nature.CRASH:  # nobody tells the API of the pods on a lost node
        parts = [part for part in event.parts or () if part.start <= burst[-1].start]
        if any(measured.row.name in part.wiped and first.start < part.end for part in parts):
            return Moment.NO_POD
    # A client tells of a failure only when it gives up.
    since = first.start - (CLIENT_PATIENCE if measured.row.kind is RowKind.CLIENT else 0)
    moments = Moment(0)
    for sample in burst:
        for time in (sample.start, sample.start - LAG / 2):  # nodes learn late of a ready pod
            if not any(_is_ready(pod, time) for pod in measured.pods):
                moments |= Moment.NO_POD
    for pod in measured.pods:
        if pod.stopping:
            signalled = pod.stopping[0] + (pod.pre_stop or 0)
            if signalled - LAG / 2 <= first.end and since <= pod.stopping[1] + LAG:
                moments |= Moment.STOPPING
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
            if is_then and burst.symptoms & (Symptom.ABSENT | Symptom.CUT):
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
    elif bursts[-1].symptoms & Symptom.REJECTED and bursts[-1].end >= event.window[1] - LAG:
        yield (
            "the new pods reject a request that the old ones served; fix: keep serving it for as "
            "long as clients send it"
        )
    if any(burst.symptoms & (Symptom.ERROR | Symptom.CUT) for burst in bursts):
        for part in event.parts or ():
            yield from filter(None, [part.evidence.get(measured.row.name)])


def _describe_moments(
    measured: MeasuredRow, event: PlayedEvent, bursts: Sequence[Burst]
) -> Iterator[str]:
    """Yield what the timing alone shows, if it leaves only one explanation."""
    for burst in bursts if measured.pods else ():
        is_stopping = Moment.STOPPING in burst.moments
        if burst.fits(Symptom.ABSENT, Moment.NO_POD):
            yield "none of its pods was ready"
        elif event.kind.nature is Nature.CRASH:
            continue
        elif burst.fits(Symptom.CUT, Moment.STOPPING):
            yield _UNFINISHED
        elif burst.fits(Symptom.ABSENT | Symptom.ERROR, Moment.NEW_POD) and not is_stopping:
            yield _READY_EARLY
        elif burst.symptoms & (Symptom.ABSENT | Symptom.ERROR) and burst.moments == Moment.STOPPING:
            yield _STOPS_EARLY
