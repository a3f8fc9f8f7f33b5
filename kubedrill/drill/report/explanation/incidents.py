"""Find the incidents of a run, and list what changed around each.

An incident is an outage: failed requests on one path, with only short pauses between them. If no
outage explains why a run has not passed, its last act is an incident, too.

Each explanation takes a scan of the whole record, so only a fixed number of incidents gets one.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from kubedrill.drill.judge import outages, windows
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.judge.words.requirement_sentences import name_target
from kubedrill.drill.report import formatting
from kubedrill.drill.report.explanation import gaps, logs, paths, record, words
from kubedrill.drill.report.explanation.words import ChangeLine
from kubedrill.drill.report.summary import on_purpose
from kubedrill.drill.results.observed import ClusterHistory, StateChange
from kubedrill.drill.results.run import ProbeInfo, Run, Sample, Window
from kubedrill.system.terminal.console import join_first

# Failures on one path that are at most this many seconds apart are one outage.
_LONGEST_PAUSE = 3
# An outage is shown from this many seconds before it began, unless a fault or an undo is its start.
_LEAD_SECONDS = 10
# The API reports a change up to this many seconds after requests have noticed it.
_REPORT_LAG = 1
_MOST_INCIDENTS = 12
_MOST_ERRORS = 3
_MOST_DECISIVE_LINES = 4
# An incident has no more lines than this. The lighter ones join the other changes.
_MOST_LINES = 14
# These lines are no harm, but the others cannot be understood without them.
_FRAME = ("fault", "undo", "gap", "node-up", "requests-succeeded")


@dataclass(frozen=True)
class Incident:
    """An outage, or the last act of a run.

    Args:
        period: when requests failed. `window` is the longer time whose changes are listed.
        setting: where the pods ran when it began; '' if that is unknown.
        lines: the changes on the path of its requests, in order. `others` has the rest.
        is_foremost: whether it matters most among the incidents of its run.
    """

    title: str
    period: Window
    window: Window
    setting: str
    lines: tuple[ChangeLine, ...]
    others: tuple[ChangeLine, ...]
    probes: tuple[str, ...] = ()
    decides: bool = False
    is_on_purpose: bool = False
    is_foremost: bool = False


@dataclass(frozen=True)
class IncidentList:
    """The incidents that matter most, in order, and the number of further outages."""

    incidents: tuple[Incident, ...]
    left_out: int


@dataclass(frozen=True, eq=False)
class _Outage:
    """Args:
    failed: by probe, the requests without a good response.
    since: the end of the previous outage on the same path.
    """

    failed: Mapping[ProbeInfo, Sequence[Sample]]
    start: float
    end: float
    since: float
    has_ended: bool

    @property
    def probe_names(self) -> tuple[str, ...]:
        return tuple(probe.name for probe in self.failed)


def explain(
    run: Run, samples: Mapping[str, Sequence[Sample]], history: ClusterHistory
) -> IncidentList:
    """Explain the incidents that matter most. At most one of them decides the verdict."""
    changes = record.list_changes(run, history)
    all_outages = sorted(_find_outages(run, samples, history), key=lambda outage: outage.start)
    deciding = _find_deciding(run, all_outages)
    last_acts = []
    if run.verdict != "passed" and not deciding:
        last_act = _explain_last_act(run, all_outages, changes, history)
        last_acts = [last_act] if last_act.lines else []
    intended = _select_intended(run, all_outages)
    limited = {requirement.rule.get("lane") for requirement in run.requirements}

    def rank(outage: _Outage) -> tuple[bool, bool, bool, float]:
        has_limit = not limited.isdisjoint(outage.probe_names)
        return outage is deciding, outage not in intended, has_limit, outage.end - outage.start

    chosen = sorted(all_outages, key=rank, reverse=True)[: _MOST_INCIDENTS - len(last_acts)]
    incidents = [
        replace(
            _explain_outage(run, outage, changes, history),
            decides=outage is deciding,
            is_on_purpose=outage in intended,
            is_foremost=outage is chosen[0] and not last_acts,
        )
        for outage in all_outages
        if outage in chosen
    ]
    return IncidentList((*incidents, *last_acts), left_out=len(all_outages) - len(chosen))


def _select_intended(run: Run, all_outages: Sequence[_Outage]) -> set[_Outage]:
    """Return the outages that the drill has caused on purpose."""
    probes = {name for outage in all_outages for name in outage.probe_names}
    expected = {name: on_purpose.list_expected_downtimes(run, name) for name in probes}
    intended = set()
    for outage in all_outages:
        middle = (outage.start + outage.end) / 2
        if all(outages.is_within(middle, expected[name]) for name in outage.probe_names):
            intended.add(outage)
    return intended


def list_decisive(run: Run, incidents: Sequence[Incident]) -> list[ChangeLine]:
    """Return the few lines that tell most about a run that has not passed, in order."""
    incident = next((incident for incident in incidents if incident.decides), None)
    if incident is None or run.invocation.is_cut_short:
        return []
    if incident.probes:
        # The first change of a kind may have begun the outage. Later ones follow from it.
        candidates = [replace(line, is_lasting=False) for line in incident.lines]
    else:
        # Much goes wrong on purpose in a drill. Only what was still wrong can explain its end.
        has_missed = run.verdict == "failed" or run.has_stopped_early
        telling = [line for line in incident.lines if line.is_lasting or line.kind == "warning"]
        candidates = [*telling, *_list_vain_boots(incident.lines)] if has_missed else []
    heaviest_by_kind: dict[str, ChangeLine] = {}
    for line in sorted(candidates, key=_weigh, reverse=True):
        heaviest_by_kind.setdefault(line.kind, line)
    chosen = list(heaviest_by_kind.values())[:_MOST_DECISIVE_LINES]
    return sorted(chosen, key=lambda line: line.time)


def _list_vain_boots(lines: Sequence[ChangeLine]) -> Iterator[ChangeLine]:
    """Yield the boots of nodes that stayed silent: such a node is not dead, but its kubelet is."""
    silent = {line.node for line in lines if line.kind == "node-silent" and line.is_lasting}
    for line in lines:
        if line.kind == "node-up" and line.node in silent:
            yield replace(line, text=f"{line.text}, but its kubelet stayed silent", weight=9)


def _weigh(line: ChangeLine) -> tuple[int, float]:
    return line.weight + line.is_lasting, -line.time


def _find_outages(
    run: Run, samples: Mapping[str, Sequence[Sample]], history: ClusterHistory
) -> Iterator[_Outage]:
    judged = {requirement.rule.get("lane") for requirement in run.requirements}
    probes_by_path: dict[object, list[ProbeInfo]] = {}
    for probe in run.lanes:
        # A probe of a single API server only repeats that its node was down.
        if samples.get(probe.name) and (probe.name in judged or not probe.name.startswith("cp-")):
            # One that never recovers would join all later outages of its path into one.
            has_recovered = outages.sort_by_start(samples[probe.name])[-1].outcome == "ok"
            key = paths.identify(probe, history), has_recovered
            probes_by_path.setdefault(key, []).append(probe)
    figures = {item.lane: item for item in run.figures}
    for probes in probes_by_path.values():
        failed = {
            probe: outages.sort_by_start(outages.select_failed(samples[probe.name]))
            for probe in probes
        }
        periods: list[Window] = []
        last_moment = 0.0
        for probe in probes:
            periods += [(sample.start, sample.end) for sample in failed[probe]]
            if probe.name in figures:
                periods += figures[probe.name].windows
            last_moment = max([last_moment, *(sample.start for sample in samples[probe.name])])
        since = 0.0
        for start, padded_end in windows.unite((a, b + _LONGEST_PAUSE) for a, b in periods):
            end = padded_end - _LONGEST_PAUSE
            window = (start, padded_end)
            own = {probe: outages.select_sorted(failed[probe], window) for probe in probes}
            own = {probe: requests for probe, requests in own.items() if requests}
            if own:
                yield _Outage(own, start, end, since, has_ended=end < last_moment)
                since = end


def _find_deciding(run: Run, all_outages: Sequence[_Outage]) -> _Outage | None:
    """Return the outage with most failures against the limit that the verdict is about."""
    first = next(iter(sentences.list_unmet(run)), None)
    if run.verdict == "passed" or first is None or not first.is_on_probe:
        return None
    window = first.rule.get("between") or (0, math.inf)

    def count_failures(outage: _Outage) -> int:
        by_name = {probe.name: failed for probe, failed in outage.failed.items()}
        return len(outages.select(by_name.get(first.rule["lane"], ()), window))

    worst = max(all_outages, key=count_failures, default=None)
    return worst if worst and count_failures(worst) else None


def _explain_outage(
    run: Run, outage: _Outage, changes: Sequence[StateChange], history: ClusterHistory
) -> Incident:
    errors = [sample.detail for failed in outage.failed.values() for sample in failed]
    path = paths.find(list(outage.failed), history, has_dns_failed=_has_dns_failed(run, outage))
    window = (_find_lead(run, outage), outage.end + _REPORT_LAG)
    nearby = [*gaps.list_within(history, window), *_select(changes, window)]
    on_path = [change for change in nearby if path.has(change)]
    failure, *later_failures = _list_failures(run, outage)
    if not on_path:
        period = (max(window[0], outage.start - _REPORT_LAG), window[1])
        on_path = [gaps.explain_silence(history, period, failure.time)]
    on_path = sorted([failure, *on_path, *later_failures], key=lambda change: change.time)
    lasting = [] if outage.has_ended else record.list_lasting(on_path, math.inf)
    lines, lighter = _split(words.describe(run, on_path, lasting))
    elsewhere = [change for change in nearby if not path.has(change)]
    others = words.describe(run, [change for change in elsewhere if not paths.is_of_probe(change)])
    failures = formatting.count(len(errors), "failed request")
    duration = formatting.seconds(outage.end - outage.start)
    return Incident(
        f"{_name_probes(run, outage)}: {failures} in {duration}",
        (outage.start, outage.end),
        window,
        _describe_setting(outage, window[0], history),
        tuple(_weigh_unprobed_pods(lines, outage)),
        tuple(sorted([*lighter, *others], key=lambda line: line.time)),
        outage.probe_names,
    )


def _explain_last_act(
    run: Run,
    all_outages: Sequence[_Outage],
    changes: Sequence[StateChange],
    history: ClusterHistory,
) -> Incident:
    """List the harms from the last fault until the drill gave up, and all that lasted till then."""
    gave_up_at = [step.time for step in run.steps if step.kind == "fail" and run.has_stopped_early]
    end = min(gave_up_at, default=run.duration)
    acts = [fault.injected for fault in run.faults if fault.injected < end]
    start = max(acts, default=min((task.start for task in run.recorded.tasks), default=0))
    failures = [change for outage in all_outages for change in _list_failures(run, outage)]
    unrecorded = gaps.list_within(history, (start, end))
    everything = sorted([*changes, *unrecorded, *failures], key=lambda change: change.time)
    lasting = record.list_lasting(everything, end)
    earlier = [change for change in lasting if change.time < start]
    described = words.describe(run, [*earlier, *_select(everything, (start, end))], lasting)
    lines, lighter = _split(described)
    last_act = "the drill gave up" if run.has_stopped_early else "the run ended"
    title = f"and later, until {last_act} at {formatting.moment(end)}"
    return Incident(
        title,
        (start, end),
        (start, end),
        "",
        tuple(lines),
        tuple(lighter),
        decides=True,
        is_foremost=True,
    )


def _select(changes: Sequence[StateChange], window: Window) -> list[StateChange]:
    start, end = window
    return [change for change in changes if start <= change.time <= end]


def _split(lines: Sequence[ChangeLine]) -> tuple[list[ChangeLine], list[ChangeLine]]:
    """Return the heaviest lines and the others, each in order."""
    ranked = sorted(lines, key=lambda line: (line.kind in _FRAME, _weigh(line)), reverse=True)
    heaviest = set(ranked[:_MOST_LINES])
    return (
        [line for line in lines if line in heaviest],
        [line for line in lines if line not in heaviest],
    )


def _weigh_unprobed_pods(lines: Sequence[ChangeLine], outage: _Outage) -> Iterator[ChangeLine]:
    """A pod without a readiness probe is suspect only if requests went on failing after it came."""
    for line in lines:
        is_suspect = line.kind == "pod-ready-unprobed" and line.time < outage.end - 2 * _REPORT_LAG
        yield replace(line, weight=9) if is_suspect else line


def _find_lead(run: Run, outage: _Outage) -> float:
    """Return the moment from which the changes before an outage are listed."""
    first_noticed = min(failed[0].end for failed in outage.failed.values())
    in_place = [
        fault.injected
        for fault in run.faults
        if fault.injected <= first_noticed and (fault.healed or math.inf) > outage.start
    ]
    lead = min(outage.start, max(in_place)) if in_place else outage.start - _LEAD_SECONDS
    return max(lead, outage.since)


def _has_dns_failed(run: Run, outage: _Outage) -> bool:
    """Return whether requests by name may have failed at their lookups."""
    errors = (sample.detail for failed in outage.failed.values() for sample in failed)
    lookups = [item.windows for item in run.figures if item.lane == DNS_PROBE]
    is_by_name = any(probe.service for probe in outage.failed)
    with_lookups = any(windows.overlap(item, [(outage.start, outage.end)]) for item in lookups)
    return (is_by_name and with_lookups) or any("lookup " in error for error in errors)


def _list_failures(run: Run, outage: _Outage) -> Iterator[StateChange]:
    """Yield the begin of an outage with its most frequent error, other errors, and its end."""
    name = _name_probes(run, outage)
    requests = name if name.startswith("API ") else f"requests to {name}"
    origins = {sample.node for failed in outage.failed.values() for sample in failed}
    only_origin = origins.pop() if len(origins) == 1 else ""
    by_error: dict[str, list[Sample]] = {}
    for failed in outage.failed.values():
        for sample in failed:
            by_error.setdefault(logs.find_shape(sample.detail), []).append(sample)
    commonest = sorted(by_error.values(), key=len, reverse=True)[:_MOST_ERRORS]
    for number, alike in enumerate(commonest):
        first = min(alike, key=lambda sample: sample.start)
        detail = f"{first.detail or 'no response'} ({formatting.count(len(alike), 'time')})"
        if number == 0:
            # A request that hangs may have been sent before the change that broke it.
            noticed_at = min(failed[0].end for failed in outage.failed.values())
            yield StateChange(noticed_at, "requests-failed", requests, only_origin, detail)
        else:
            yield StateChange(first.end, "requests-failed-too", requests, detail=detail)
    if outage.has_ended:
        yield StateChange(outage.end, "requests-succeeded", requests)


def _name_probes(run: Run, outage: _Outage) -> str:
    names = dict.fromkeys(name_target(run, name) for name in outage.probe_names)
    return join_first(list(names), 3, last=" and ")


def _describe_setting(outage: _Outage, moment: float, history: ClusterHistory) -> str:
    pods = paths.list_pods(outage.probe_names, history)
    if not pods:
        return ""
    moment = max(moment, min((pod.ready[0][0] for pod in pods if pod.ready), default=0))
    ready = [pod for pod in pods if outages.is_within(moment, pod.ready)]
    text = f"Before: {formatting.count(len(ready), 'ready pod')}"
    if ready:
        text += f", on {join_first(sorted({pod.node for pod in ready}), last=' and ')}"
    clients = paths.list_client_nodes(history)
    if clients and any(map(paths.is_from_pod, outage.failed)):
        text += f". The requests came from {join_first(clients, last=' or ')}"
    return f"{text}."
