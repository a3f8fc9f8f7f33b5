"""Step 3: play events on the application, and record what happened. Nothing is judged here."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from kubedrill.probes import in_pod
from kubedrill.probes.access import Access
from kubedrill.probes.base import Probe
from kubedrill.probes.read import ApiRead
from kubedrill.rehearsal.event_kinds import EventKind
from kubedrill.rehearsal.events import Event
from kubedrill.rehearsal.reading import NAME, Plan
from kubedrill.rehearsal.record import Conditions, Part, Played, PlayedEvent
from kubedrill.rehearsal.running import Application
from kubedrill.rehearsal.settings import Settings
from kubedrill.rehearsal.verifying import verify
from kubedrill.results.run import Lane
from kubedrill.scenario import Scenario, excuses, runner
from kubedrill.scenario.caretaker import Caretaker, NoCleanUp
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.scenario.monitor import Monitor
from kubedrill.scenario.run_verdict import Inconclusive, Unmet

_TITLE = "Play failures on your application, and measure what the clients of each Service see."
_BASELINE_SECONDS = 3


def play(lab: Lab, application: Application, plan: Plan, drill: Scenario | None) -> Played:
    """Play the events of a plan, or else one drill beside the application.

    Raises:
        Unmet: the application does not respond even before any fault.
        Inconclusive: `--verify` fails before any fault, or the Services were not sampled.
    """
    if drill is None:
        events = _play_events(lab, application, plan.events, plan.settings)
    else:
        events = [_play_drill(lab, application, drill, plan.settings)]
    lab.verify()
    for probe in application.probes.values():
        lab.figures(probe.lane)  # raises if the probe has no samples
    lab.services.has_table = True
    return Played(tuple(events), _conditions(lab, application))


def _play_events(
    lab: Lab, application: Application, events: Sequence[Event], settings: Settings
) -> list[PlayedEvent]:
    with application.starting():
        probe_node = lab.control_planes()[0].name
        lab.baseline(_BASELINE_SECONDS, inside=probe_node, every=duration(settings.interval))
        application.await_normal("all Services respond")
    played: list[PlayedEvent] = []
    for event in events:
        lab.say(f"{event.kind.name}: {event.play.__doc__}")
        problem_before = _verify_before(lab, settings, event.kind, is_first=not played)
        parts, error = _play_parts(lab, application, event)
        if error:
            played.append(PlayedEvent(event.kind, parts, error, problem_before))
            break  # the application is not as it was, so no other event can follow
        blocked = [part.blocked for part in parts if part.blocked]
        verify_problem = problem_before or _verify_after(lab, settings, event.kind)
        played.append(PlayedEvent(event.kind, parts, next(iter(blocked), ""), verify_problem))
    not_played = [PlayedEvent(event.kind, None) for event in events[len(played) :]]
    return played + not_played


def _play_parts(lab: Lab, application: Application, event: Event) -> tuple[tuple[Part, ...], str]:
    """Return the parts of an event, and why it broke off; '' if it ran to its end."""
    parts: list[Part] = []
    problem = ""
    try:
        for part in event.play(lab, application):
            if parts:
                parts[-1].end = part.start
            else:
                lab.hold(1)  # an outage begins with the requests that are open at the fault
            parts.append(part)
    except Unmet as error:
        problem = str(error)
    if parts:
        parts[-1].end = lab.now()
    return tuple(parts), problem


def _play_drill(
    lab: Lab, application: Application, drill: Scenario, settings: Settings
) -> PlayedEvent:
    kind = EventKind.of_drill(drill.name)
    _verify_before(lab, settings, kind, is_first=True)
    start = lab.now()
    drill.body(lab)
    probes = application.probes
    if not any(probe.lane in lab.monitor.samples() for probe in probes.values()):
        raise Inconclusive(f"{drill.name} has no probe pod, or does not call lab.verify()")
    hit = tuple(row for row in probes if lab.services.watched.was_hit(probes[row].lane))
    part = Part(drill.name, start, hit, end=lab.now())
    application.await_start()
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
    nodes_down = {}
    for row, probe in application.probes.items():
        reason = lab.monitor.unasked(probe.lane)
        if reason:
            unsampled[row] = reason
        nodes_down[row] = tuple(lab.services.watched.down_times(probe.lane))
    return Conditions(
        slowdown=lab.cluster.slow,
        cpu=lab.monitor.cores.notes(),
        heavy_samplers=excuses.of_samplers(lab.monitor, lab.figures),
        unsampled=unsampled,
        nodes_down=nodes_down,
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
        lane = Lane("api-read", "API read, new connections", self._interval, "read", "new")
        return [ApiRead(lane, way.endpoint())]

    def doubts(self) -> list[str]:
        """An application that does not start fails, although nothing was sampled."""
        return super().doubts() if self.names() else []

    def _pod_lanes(self) -> list[in_pod.PodLane]:
        return [lane for lane in super()._pod_lanes() if lane.own]
