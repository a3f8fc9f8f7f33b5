"""List the doubts of a run: those of its record, and those that its measurements add."""

from collections.abc import Iterator
from dataclasses import replace

from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.limits import MIN_REQUESTS
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.results.doubts import APPLICATION, CLUSTER, Doubt, DoubtKind
from kubedrill.drill.results.run import USER_PROBE_PREFIX, Run

# The verdict's first line names the targets.
_FIREWALL_TEXT = "the firewall may be the cause"


def collect(run: Run, record: RunRecord, measured: Measurements) -> tuple[Ending, list[Doubt]]:
    """Return how a run ended, and its other doubts. A wait that the host explains is an ending."""
    ending, doubts = _excuse_ending(record, measured)
    if run.faults or not ending.error:  # or else the error says why nothing was answered
        doubts += _find_unanswered(run)
    return ending, [*doubts, *_suspect_firewall(run, record)]


def _excuse_ending(record: RunRecord, measured: Measurements) -> tuple[Ending, list[Doubt]]:
    ending = record.ending
    doubts = list(record.doubts)
    excuse = excuse_waits([ending.wait], measured)
    if excuse:
        return ending.with_excuse(excuse), doubts
    for doubt in () if ending.error else (*record.survived, *record.doubts):
        excuse = excuse_waits([doubt.wait], measured)
        if excuse:
            late = replace(ending, error=doubt.text, doubt=doubt)
            return late.with_excuse(excuse), [other for other in doubts if other is not doubt]
    return ending, doubts


def _find_unanswered(run: Run) -> Iterator[Doubt]:
    dead = [item.lane for item in run.figures if MIN_REQUESTS <= item.samples == item.bad]
    titles = [probe.title for probe in run.lanes if probe.name in dead]
    if titles:
        text = f"no request ever succeeded for: {', '.join(titles)}"
        yield Doubt(DoubtKind.UNANSWERED, text)


def _suspect_firewall(run: Run, record: RunRecord) -> Iterator[Doubt]:
    if not record.blocked:
        return
    probes = [probe.name for probe in run.lanes if probe.name.startswith(USER_PROBE_PREFIX)]
    scope = (APPLICATION, *probes, *(row.probe_name for row in record.services.rows))
    # Until then, all that a run waits for is the start of the application.
    if not (run.faults or record.services.events):
        scope += (CLUSTER,)
    since = min(target.since for target in record.blocked)
    yield Doubt(DoubtKind.FIREWALL, _FIREWALL_TEXT, scope=scope, since=since)
