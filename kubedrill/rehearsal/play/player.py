"""Step 3: play events on the application, and record what happened. Nothing is judged here."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from kubedrill.application.metadata import key_of
from kubedrill.kube.objects import Object
from kubedrill.probes import in_pod
from kubedrill.probes.access import Access
from kubedrill.probes.base import Probe
from kubedrill.probes.read import ApiRead
from kubedrill.rehearsal.event_kinds import EventKind, Nature
from kubedrill.rehearsal.evidence import (
    SLOW_PATIENCE,
    Conditions,
    EventPart,
    Played,
    PlayedEvent,
    Window,
)
from kubedrill.rehearsal.install import adjustments
from kubedrill.rehearsal.install.installation import Installed
from kubedrill.rehearsal.plan.rehearsal_plan import NAME
from kubedrill.rehearsal.plan.settings import Settings
from kubedrill.rehearsal.play import probe_log
from kubedrill.rehearsal.play.application import Application
from kubedrill.rehearsal.play.events import Event
from kubedrill.rehearsal.play.user_check import verify
from kubedrill.results import availability
from kubedrill.results.run import Lane, Sample, write_samples
from kubedrill.scenario import Scenario, excuses, runner
from kubedrill.scenario.caretaker import Caretaker, NoCleanUp
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.scenario.monitor import Monitor
from kubedrill.scenario.run_verdict import Inconclusive, Unmet

_TITLE = "Play failures on your application, and measure what the clients of each Service see."
_BASELINE_SECONDS = 2
# Seconds of an event before its first fault: an outage begins with the requests that are open then.
_LEAD = 1
# No event is about the API, and each read costs the host a TLS handshake.
_API_INTERVAL = 1.0
_OLD_PROBE = "the nodes of this cluster come from an older release of kubedrill"
# The samples of the user's own clients, and of ready pods.
MoreSamples = Mapping[Lane, Sequence[Sample]]


def play(lab: Lab, installed: Installed, drill: Scenario | None) -> tuple[Played, MoreSamples]:
    """Play the events of a plan, or else one drill beside the application.

    Raises:
        Unmet: the application does not respond even before any fault.
        Inconclusive: `--verify` fails before any fault, or the Services were not sampled.
    """
    application = installed.application
    settings = installed.plan.settings
    if drill is None:
        _take_baseline(lab, installed)
        events = _play_events(lab, application, installed.plan.events, settings)
    else:
        events = [_play_drill(lab, application, drill, settings)]
    more_samples = {source.lane: source.collect() for source in application.sources.values()}
    lab.verify()
    for probe in application.rows.in_probe_pod.values():
        lab.figures(probe.lane)  # raises if the probe has no samples
    lab.services.has_table = True
    return Played(tuple(events), _conditions(lab, application)), more_samples


def add_samples(measured: runner.Measured, more_samples: MoreSamples) -> runner.Measured:
    """Return a run with the samples that its monitor did not take, and store these beside it."""
    run = measured.run
    samples = dict(measured.samples)
    faults = [(fault.injected, fault.healed or run.duration) for fault in run.faults]
    for lane, of_lane in more_samples.items():
        samples[lane.name] = of_lane
        write_samples(of_lane, measured.folder, lane.name)
        end = max((sample.end for sample in of_lane), default=run.duration)
        figures = availability.figures(lane, of_lane, faults, end)
        run = replace(run, lanes=(*run.lanes, lane), figures=(*run.figures, figures))
    return replace(measured, run=run, samples=samples)


def _take_baseline(lab: Lab, installed: Installed) -> None:
    application = installed.application
    # The probe pod ends at once if it has nothing to send.
    probe_node = lab.control_planes()[0].name if application.rows.in_probe_pod else None
    interval = duration(installed.plan.settings.interval)
    adjustments.comfort_probes(lab, _list_lasting_services(installed))
    with installed.start.responding():
        lab.baseline(_BASELINE_SECONDS, inside=probe_node, every=interval)
        application.await_normal("all Services respond")
    problems = application.await_slow_requests()
    if problems and not probe_log.knows_modes(lab):
        raise Inconclusive(f"--slow needs a new cluster: {_OLD_PROBE}")
    if problems:
        allowed = f"a slow request may take {SLOW_PATIENCE:g} s"
        raise Inconclusive(f"before any fault, {'; '.join(problems)} ({allowed})")


def _list_lasting_services(installed: Installed) -> list[Object]:
    """A Service that a release removes comes back with another address."""
    services = installed.application.with_services().services
    upgrade = installed.plan.upgrade
    if upgrade is None:
        return list(services)
    return [item for item in services if key_of(item) in upgrade.manifests.inventory.by_key]


def _play_events(
    lab: Lab, application: Application, events: Sequence[Event], settings: Settings
) -> list[PlayedEvent]:
    played: list[PlayedEvent] = []
    calm_since = lab.now() - _LEAD * lab.cluster.slow  # the baseline
    for event in events:
        is_planned = event.kind.nature is Nature.PLANNED
        if is_planned and played and played[-1].kind.nature is not Nature.PLANNED:
            application.await_slow_requests()  # the last event may have left some hanging
        lab.say(f"{event.kind.name}: {event.play.__doc__}")
        problem_before = _verify_before(lab, settings, event.kind, is_first=not played)
        parts, error = _play_parts(lab, application, event, calm_since)
        calm_since = lab.now()
        if error:
            played.append(PlayedEvent(event.kind, parts, error, problem_before))
            break  # the application is not as it was, so no other event can follow
        if is_planned:
            application.await_slow_requests()  # the next event must not cut them off
        blocked = [part.blocked for part in parts if part.blocked]
        verify_problem = problem_before or _verify_after(lab, settings, event.kind)
        played.append(PlayedEvent(event.kind, parts, next(iter(blocked), ""), verify_problem))
    not_played = [PlayedEvent(event.kind, None) for event in events[len(played) :]]
    return played + not_played


def _play_parts(
    lab: Lab, application: Application, event: Event, calm_since: float
) -> tuple[tuple[EventPart, ...], str]:
    """Return the parts of an event, and why it broke off; '' if it ran to its end."""
    parts: list[EventPart] = []
    problem = ""
    try:
        for part in event.play(lab, application):
            if parts:
                parts[-1].end = part.start
            else:
                _lead_in(lab, part, calm_since)
            parts.append(part)
    except Unmet as error:
        problem = str(error)
    if parts:
        parts[-1].end = lab.now()
    return tuple(parts), problem


def _lead_in(lab: Lab, part: EventPart, calm_since: float) -> None:
    """Let an event begin a moment before its first fault, but not before the last event's end."""
    slowdown = lab.cluster.slow
    part.start = min(part.start, max(calm_since, lab.now() - _LEAD * slowdown))
    lab.hold(max(0, _LEAD - (lab.now() - part.start) / slowdown))


def _play_drill(
    lab: Lab, application: Application, drill: Scenario, settings: Settings
) -> PlayedEvent:
    kind = EventKind.of_drill(drill.name)
    _verify_before(lab, settings, kind, is_first=True)
    start = lab.now()
    drill.body(lab)
    lanes = {probe.lane for probe in application.rows.in_probe_pod.values()}
    if lanes and lanes.isdisjoint(lab.monitor.samples()):
        raise Inconclusive(f"{drill.name} has no probe pod, or does not call lab.verify()")
    rows = application.rows.all
    hit_services = {row.service for row in rows if lab.services.watched.was_hit(row.lane)}
    hit = tuple(row.name for row in rows if row.service in hit_services)
    part = EventPart(drill.name, start, hit, end=lab.now())
    application.await_ready()
    return PlayedEvent(kind, (part,), verify_problem=_verify_after(lab, settings, kind))


def _verify_before(lab: Lab, settings: Settings, event: EventKind, *, is_first: bool) -> str | None:
    """Return why the user's check fails before an event; None if it passes, or there is none."""
    problem = verify(lab, settings, event.name, "before") if settings.verify else ""
    if not problem:
        return None
    if is_first:
        raise Inconclusive(f"before any fault, {problem}")
    return f"even before the event, {problem}"


def _verify_after(lab: Lab, settings: Settings, event: EventKind) -> str | None:
    return verify(lab, settings, event.name, "after") if settings.verify else None


def _conditions(lab: Lab, application: Application) -> Conditions:
    unsampled = {}
    down_times: dict[str, list[Window]] = {}
    for row in application.rows.all:
        reason = lab.monitor.unasked(row.lane)
        if reason:
            unsampled[row.name] = reason
        down_times.setdefault(row.service, []).extend(lab.services.watched.down_times(row.lane))
    nodes_down = {row.name: tuple(down_times[row.service]) for row in application.rows.all}
    keeps = not any(row.kept_lane for row in application.rows.all) or probe_log.knows_modes(lab)
    if not keeps:
        lab.note(f"kept connections are not measured: {_OLD_PROBE}")
    return Conditions(
        slowdown=lab.cluster.slow,
        cpu=lab.monitor.cores.notes(),
        heavy_samplers=excuses.of_samplers(lab.monitor, lab.figures),
        unsampled=unsampled,
        nodes_down=nodes_down,
        kept_connections=keeps,
    )


def as_drill(body: Callable[[Lab], None], drill: Scenario | None) -> Scenario:
    """Return the drill that the runner gets: it has the name and the title of what is played."""
    if drill is None:
        return Scenario(NAME, _TITLE, "", body)
    return replace(drill, body=body)


def runner_parts(drill: Scenario | None, *, cluster_goes: bool) -> runner.Parts | None:
    """Return the classes that a run is made of; None for the usual ones.

    Args:
        cluster_goes: whether the cluster is deleted after this run.
    """
    if drill is not None:
        return None
    return runner.Parts(Lab, _ServiceMonitor, NoCleanUp if cluster_goes else Caretaker)


class _ServiceMonitor(Monitor):
    """Samples the user's Services and reads of the API. Other probes would only take CPU."""

    def _probes(self, way: Access, run: str) -> list[Probe]:
        interval = max(self._interval, _API_INTERVAL)
        lane = Lane("api-read", "API read, new connection each time", interval, "read", "new")
        return [ApiRead(lane, way.endpoint())]

    def doubts(self) -> list[str]:
        """An application that does not start fails, although nothing was sampled."""
        return super().doubts() if self.names() else []

    def _pod_lanes(self) -> list[in_pod.PodLane]:
        return [lane for lane in super()._pod_lanes() if lane.own]
