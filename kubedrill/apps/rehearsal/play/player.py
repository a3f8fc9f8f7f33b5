"""Play the events of a rehearsal, and record what happened. Nothing is judged here."""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from kubedrill.apps.rehearsal.event_kinds import EventCategory, EventKind
from kubedrill.apps.rehearsal.evidence import (
    CLIENT_TIMEOUT_SECONDS,
    SLOW_TIMEOUT_SECONDS,
    Conditions,
    EventFailure,
    EventPart,
    Played,
    PlayedEvent,
    RowKind,
    Window,
)
from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.install.installation import Installed
from kubedrill.apps.rehearsal.judge import limits
from kubedrill.apps.rehearsal.plan.rehearsal_plan import EVENTS_RUN_NAME, RehearsalPlan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play import node_loss, pod_history
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.apps.rehearsal.play.events import Event
from kubedrill.apps.rehearsal.play.setbacks import EventNotPlayable, NotRecovered
from kubedrill.apps.rehearsal.play.user_check import CheckProblem, list_reactions, verify
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import key_of
from kubedrill.cluster.nodes.base import names
from kubedrill.drill.faults import needs
from kubedrill.drill.faults.errors import Unsupported
from kubedrill.drill.judge import causes, outages
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.findings.controllers import NoEvidence, Unmeasured
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes import in_pod
from kubedrill.drill.probes.access import Access
from kubedrill.drill.probes.base import Probe
from kubedrill.drill.probes.read import ApiRead
from kubedrill.drill.results.probe_names import DISPLAY_NAMES
from kubedrill.drill.results.run import ProbeInfo, Sample
from kubedrill.drill.results.run_files import write_samples
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.caretaker import Caretaker, NoCleanUp
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.controllers import audit_switch, workloads
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.measure import duration
from kubedrill.drill.run.probe_limits import UserLimit
from kubedrill.drill.run.running import drill_call
from kubedrill.drill.run.sampling.monitor import Monitor

_TITLE = "Play failures on your application, and measure what the clients of each Service see."
# Seconds for which the healthy application is sampled before the first event.
_BASELINE_SECONDS = 2
# An event's time span begins this many seconds before its first fault, because the fault also
# breaks the requests that are already in flight.
_LEAD_SECONDS = 1
# Seconds after which a request of the probe pod has failed.
_REQUEST_TIMEOUT_SECONDS = 1
# Seconds between probes of the API server. No event tests it, and each probe costs a TLS handshake.
_API_INTERVAL_SECONDS = 1.0
# Why a workload that does use the API was not measured. The others have no watch to lose.
_CONTROLLER_GAPS = (NoEvidence.FORBIDDEN, NoEvidence.LATE, NoEvidence.RARE, NoEvidence.WAITING)
# The samples that do not come from the probe pod: of the user's own clients, and of ready pods.
MoreSamples = Mapping[ProbeInfo, Sequence[Sample]]


def play(lab: Lab, installed: Installed, drill: Scenario | None) -> tuple[Played, MoreSamples]:
    """Play the events of a plan, or else one drill beside the application.

    Raises:
        Unmet: the application does not respond even before any fault.
        Inconclusive: `--verify` fails before any fault, or the Services were not sampled.
    """
    application = installed.application
    settings = installed.plan.settings
    left_out: dict[str, str] = {}
    if lab.cluster.spec.imported.like:
        lab.omit(_describe_twin_changes(installed), kind="adapted")
    # An event looks at the pods itself. A drill relies on the lab's checks until it has ended.
    lab.internal.services.has_table = drill is None
    with pod_history.record_pods(lab, application.selector, application.history):
        try:
            if drill is None:
                _take_baseline(lab, installed)
                events, left_out = _play_events(lab, installed)
            else:
                events = [_play_drill(lab, application, drill, settings)]
            sources = application.sources.values()
            more_samples = {source.probe: source.collect() for source in sources}
        finally:
            # Stop sampling now, so that the removal of the application does not count as an outage.
            lab.monitor.stop()
        if drill is None and application.rows.probe_pod_requests:
            # Let the requests in flight end: the probe pod logs a request only then.
            lab.hold(_REQUEST_TIMEOUT_SECONDS)
        lab.verify()
        installed.startup.judge_running_jobs()
        pods = tuple(application.list_pod_histories())
        unwatched = tuple(application.history.list_unwatched(lab.now()))
    for probe in application.rows.probe_pod_requests.values():
        lab.figures(probe.probe_name)  # raises if the probe has no samples
    # The result table shows which Services no fault has affected, so the run needs no such notes.
    lab.internal.services.has_table = True
    conditions = _complete_conditions(lab, installed, unwatched, has_drill=drill is not None)
    if drill is None:
        natures = {event.kind.nature for event in events}
        has_aimed = not natures.isdisjoint((EventCategory.PLANNED, EventCategory.CRASH))
    else:
        has_aimed = (
            lab.internal.services.must_be_hit or lab.internal.services.watched.was_asked_for_target
        )
    return Played(tuple(events), conditions, pods, left_out, has_aimed), more_samples


def _describe_twin_changes(installed: Installed) -> str:
    changes = ["kube-proxy gets a CPU request"]
    if not installed.is_on_existing_cluster:
        changes.append("kubelets may read all volumes")
    if installed.plan.events:
        changes.append("no event hits CoreDNS")
        changes.append("the pods of a lost node are evicted early, though limits count the wait")
    return f"adapted: on the twin, {', '.join(changes)}"


def _complete_conditions(
    lab: Lab, installed: Installed, unwatched: tuple[Window, ...], *, has_drill: bool
) -> Conditions:
    """Return the conditions of the measurement, with CPU waits, watch gaps and request interval."""
    application = installed.application
    settings = installed.plan.settings
    conditions = _read_conditions(lab, application, has_drill=has_drill)
    conditions = replace(
        conditions,
        waits=tuple(lab.monitor.waits.totals),
        unwatched=unwatched,
        throttled=tuple(lab.monitor.waits.throttled),
    )
    if settings.within:
        saved_grace = node_loss.measure_saved_grace(lab, recovery.node_grace(lab))
        conditions = replace(conditions, saved_grace=saved_grace)
    if not has_drill:  # a drill sets its own pace
        conditions = replace(
            conditions, interval=duration(settings.interval) * lab.cluster.slowdown
        )
    return conditions


@contextlib.contextmanager
def prepare_drill(
    lab: Lab, plan: RehearsalPlan, drill: Scenario | None, *, is_borrowed: bool
) -> Iterator[None]:
    """Configure a drill that tests Kubernetes controllers. Do nothing for any other run.

    The drill gets the user's limits, and the API server's audit log is enabled. Enter this before
    the application is installed, so that the log has the controllers' first watches.

    Args:
        is_borrowed: whether the cluster is the user's own, whose other workloads must not be
            judged.
    """
    if drill is None or not drill.controllers:
        yield
        return
    settings = plan.settings
    if is_borrowed:
        lab.internal.controllers.bystanders = set(
            workloads.map_pods_to_workloads(lab.read(lab.api.pods)).values()
        )
    lab.internal.controllers.has_requests = bool(settings.service or settings.clients)
    lab.internal.controllers.baseline = plan.controller_times.get(drill.name, {})
    lab.internal.controllers.within = settings.controllers.within
    lab.internal.controllers.is_set_by_user = settings.controllers.is_firm
    lab.internal.controllers.restarts = settings.controllers.restarts
    lab.internal.controllers.reactions = list_reactions(lab, settings)
    with audit_switch.keep_log_enabled(lab):
        yield


def add_samples(measured: runner.Measured, more_samples: MoreSamples) -> runner.Measured:
    """Return the measured run with `more_samples` added, and write those to its directory."""
    run = measured.run
    samples = dict(measured.samples)
    faults = [(fault.injected, fault.healed or run.duration) for fault in run.faults]
    for probe, probe_samples in more_samples.items():
        samples[probe.name] = probe_samples
        write_samples(probe_samples, measured.directory, probe.name)
        end = max((sample.end for sample in probe_samples), default=run.duration)
        figures = outages.compute_figures(probe, probe_samples, faults, end)
        all_probes = (*run.lanes, probe)
        run = replace(run, lanes=all_probes, figures=(*run.figures, figures))
    return replace(measured, run=run, samples=samples)


def _take_baseline(lab: Lab, installed: Installed) -> None:
    """Start sampling, and check that the application responds before any fault."""
    application = installed.application
    # The probe pod ends at once if it has nothing to send.
    probe_node = lab.control_planes()[0].name if application.rows.probe_pod_requests else None
    interval = duration(installed.plan.settings.interval)
    # Give the probe pod CPU and the Services' IPs, so that it sends on time.
    adjustments.tune_probe_pod(lab, _list_lasting_services(installed))
    with installed.startup.explaining_failed_requests():
        lab.baseline(_BASELINE_SECONDS, inside=probe_node, every=interval)
        application.await_healthy("all Services respond")
    problems = application.await_slow_requests()
    if problems:
        allowed = f"a slow request may take {SLOW_TIMEOUT_SECONDS:g} s"
        raise Inconclusive(f"before any fault, {'; '.join(problems)} ({allowed})")


def _list_lasting_services(installed: Installed) -> list[Object]:
    """Return the Services that keep their addresses during the run.

    A Service that a release removes comes back with another address.
    """
    services = installed.application.inventory_with_services().services
    upgrade = installed.plan.upgrade
    if upgrade is None:
        return list(services)
    return [item for item in services if key_of(item) in upgrade.manifests.inventory.by_key]


def _play_events(lab: Lab, installed: Installed) -> tuple[list[PlayedEvent], dict[str, str]]:
    """Play all events. Return their records, and by name why any event was skipped."""
    application = installed.application
    plan = installed.plan
    events = plan.events
    settings = plan.settings
    played: list[PlayedEvent] = []
    left_out: dict[str, str] = {}
    # The time since which no event has run. The end of the baseline counts as calm.
    calm_since = lab.now() - _LEAD_SECONDS * lab.cluster.slowdown
    for number, event in enumerate(events, 1):
        if plan.is_optional(event) and not _should_play_webhook_failure(lab, installed, event):
            continue
        is_planned = event.kind.nature is EventCategory.PLANNED
        follows_unplanned = played and played[-1].kind.nature is not EventCategory.PLANNED
        if is_planned and follows_unplanned:
            application.await_slow_requests()  # the last event may have left some hanging
        lab.say(f"{event.kind.name}: {event.play.__doc__}")
        problem_before = _verify_before(lab, settings, event.kind, is_first=number == 1)
        lab.probe_limits.event_limits = _list_event_limits(plan, event)
        try:
            result, can_go_on = _play_parts(lab, application, event, calm_since)
        except EventNotPlayable as error:
            text = f"{event.kind.name} is left out: {error}"
            if error.may_be_left_out and not plan.is_requested(event):
                lab.omit(text, f"event:{event.kind.name}", error.kind)
                left_out[event.kind.name] = str(error)
            else:
                lab.note(text)
                played.append(PlayedEvent(event.kind, parts=None, problem=str(error)))
            calm_since = lab.now()
            continue
        if result.problem:
            lab.internal.notice_failure(result.problem)
        lab.probe_limits.notice_missed(lab.probe_limits.event_limits, calm_since)
        calm_since = lab.now()
        if not can_go_on:
            # The application has not recovered. Record the remaining events as not played.
            remaining = [later for later in events[number:] if not plan.is_optional(later)]
            not_played = [PlayedEvent(later.kind, parts=None) for later in remaining]
            return [*played, _add_verify_result(result, problem_before), *not_played], left_out
        if is_planned:
            application.await_slow_requests()  # the next event must not cut them off
        problem = problem_before or _verify_after(lab, settings, event.kind)
        played.append(_add_verify_result(result, problem))
    return played, left_out


def _list_event_limits(plan: RehearsalPlan, event: Event) -> list[UserLimit]:
    """Return the limits that samples alone can prove missed: not those of health checks."""
    event_limits = []
    for row in plan.rows.all:
        is_known = limits.find_baseline(plan.limits, row.name, event.kind)
        if row.kind is not RowKind.HEALTH and not is_known:
            effective = limits.list_effective_limits(plan.limits, row, event.kind)
            event_limits += [UserLimit(row.probe_name, *limit) for limit in effective.items()]
    return event_limits


def _should_play_webhook_failure(lab: Lab, installed: Installed, event: Event) -> bool:
    """Return whether to play the failure of webhooks, although the user has not asked for it.

    This cannot be decided from the manifests, because a webhook may be registered at run time.
    """
    _, webhook_pods = installed.application.find_webhooks()
    has_webhooks = bool(webhook_pods)
    if has_webhooks and installed.is_on_existing_cluster:
        name = event.kind.name
        text = f"{name} is left out: it may block your other pods; to play it: --event {name}"
        lab.omit(text, f"event:{name}")
    return has_webhooks and not installed.is_on_existing_cluster


def _play_parts(
    lab: Lab, application: Application, event: Event, calm_since: float
) -> tuple[PlayedEvent, bool]:
    """Return what happened in an event, and whether another one can follow.

    Raises:
        EventNotPlayable: the cluster is not fit for the event.
    """
    parts: list[EventPart] = []
    failure = None
    try:
        for part in event.play(lab, application):
            if parts:
                parts[-1].end = part.start
            else:
                # Check only at the first fault: an event without faults needs no kernel feature.
                _require_kernel(lab, event)
                _add_lead_time(lab, part, calm_since)
            parts.append(part)
    except Unsupported as error:
        # The event may be skipped only if this was its first fault, and the kernel certainly lacks
        # the feature. Earlier faults may have done harm, which a pass would hide.
        is_harmless = len(parts) == 1 and all(lack.is_certain for lack in error.lacks)
        raise EventNotPlayable(
            needs.describe_lacks(error.lacks), may_be_left_out=is_harmless
        ) from error
    except Unmet as error:
        if lab.internal.ask_for_excuse(error.wait):
            raise
        failure = error
    is_planned = event.kind.nature is EventCategory.PLANNED
    _await_late_effects(lab, application, may_drop_work=bool(parts) and is_planned)
    if parts:
        parts[-1].end = lab.now()
    return _summarize_event(event, parts, failure)


def _await_late_effects(lab: Lab, application: Application, *, may_drop_work: bool) -> None:
    """Wait for what shows only after an event: a client's timeout, and the end of deleted pods."""
    if may_drop_work and application.rows.filter_by_kind(RowKind.CLIENT):
        # Wait for the user's client to time out, in case the last pod has dropped its work.
        lab.hold(CLIENT_TIMEOUT_SECONDS)
    if application.history.list_stopping():
        application.await_history()


def _summarize_event(
    event: Event, parts: Sequence[EventPart], failure: Unmet | None
) -> tuple[PlayedEvent, bool]:
    """Return the record of an event, and whether another one can follow."""
    played = PlayedEvent(event.kind, tuple(parts))
    if isinstance(failure, NotRecovered):
        played = replace(
            played, setback=failure.kind, failing_rows=failure.rows, harms=failure.harms
        )
        # After a release whose pods are ready but fail requests, the rollback is still worth
        # playing.
        is_curable = event.needs_old_version and failure.kind is EventFailure.STILL_FAILING
        return replace(played, problem=str(failure)), is_curable
    if failure:
        return replace(played, problem=str(failure)), False
    blocked = [part.blocked for part in parts if part.blocked]
    budgets = tuple(f"{budget}: blocks the drain" for part in parts for budget in part.budgets)
    returned = {workload: pod for part in parts for workload, pod in part.returned.items()}
    if returned:
        pods = ", ".join(returned.values())
        problem = (
            f"{pods} came back on the drained node: "
            "such a pod tolerates the taint node.kubernetes.io/unschedulable, or names its node"
        )
        harms = tuple(f"{workload}: back on the drained node" for workload in returned)
        # A baseline must know each harm, also that of a blocked drain of another node.
        harms += budgets
        problem = "; ".join([problem, *blocked[:1]])
        return replace(played, problem=problem, setback=EventFailure.NOT_EMPTIED, harms=harms), True
    if not blocked:
        return played, True
    return replace(played, problem=blocked[0], setback=EventFailure.BLOCKED, harms=budgets), True


def _require_kernel(lab: Lab, event: Event) -> None:
    nodes = [*lab.control_planes(), *lab.workers()]
    lacks = needs.find_node_lacks(nodes, event.kernel, one_kernel=lab.cluster.shares_kernel)
    if lacks:
        raise EventNotPlayable(needs.describe_lacks(lacks))


def _add_verify_result(played: PlayedEvent, problem: CheckProblem | None) -> PlayedEvent:
    if problem is None:
        return played
    return replace(played, verify_problem=problem.text, verify_failure=problem.kind)


def _add_lead_time(lab: Lab, part: EventPart, calm_since: float) -> None:
    """Move the start of an event to a moment before its first fault, waiting if necessary.

    The fault also breaks the requests that are already in flight. `part.acted` gets the time of the
    fault itself. The start is never before `calm_since`, the end of the previous event.
    """
    slowdown = lab.cluster.slowdown
    earliest_start = max(calm_since, lab.now() - _LEAD_SECONDS * slowdown)
    part.start = min(part.start, earliest_start)
    lead_so_far = (lab.now() - part.start) / slowdown
    lab.hold(max(0, _LEAD_SECONDS - lead_so_far))
    part.acted = lab.now()


def _play_drill(
    lab: Lab, application: Application, drill: Scenario, settings: Settings
) -> PlayedEvent:
    """Run a drill while the application is measured, and record it as an event with one part."""
    kind = EventKind.for_drill(drill.name)
    _verify_before(lab, settings, kind, is_first=True)
    helper_node = _find_exposed_helper_node(lab, application)
    start = lab.now()
    lab.internal.services.is_rehearsal = True
    drill_call.reject_false_result(drill.body(lab))
    _omit_unmeasured_controllers(lab)
    probes = {probe.probe_name for probe in application.rows.probe_pod_requests.values()}
    if probes and probes.isdisjoint(lab.monitor.samples()):
        raise Inconclusive(f"{drill.name} has no probe pod, or does not call lab.verify()")
    part = _record_drill(lab, application, drill, probes, start)
    if helper_node in part.lost_nodes:
        lab.doubts.append(
            f"{drill.name} has hit {helper_node}, where your clients, routes or --needs run"
        )
    application.await_ready()
    return _add_verify_result(PlayedEvent(kind, (part,)), _verify_after(lab, settings, kind))


def _find_exposed_helper_node(lab: Lab, application: Application) -> str:
    """Return the node of the pods that only serve the measurement, if a drill may aim at it.

    Unlike an event, a drill does not move them first.
    """
    rows = application.rows.all
    has_helpers = application.needs_node or any(
        row.kind in (RowKind.CLIENT, RowKind.ROUTE) and not row.controller for row in rows
    )
    if not has_helpers or not adjustments.has_pods_on_control_planes(lab):
        return ""
    return adjustments.find_undisturbed_node(lab).name


def _omit_unmeasured_controllers(lab: Lab) -> None:
    """Record each controller of the application that a drill would pass without measuring it."""
    for item in controllers.read_observations(lab.requirements):
        if not isinstance(item, Unmeasured) or item.is_doubt or item.reason not in _CONTROLLER_GAPS:
            continue
        if workloads.is_users(item.name) and item.name not in lab.internal.controllers.bystanders:
            lab.omit(item.describe(), f"controller:{item.name}")


def _record_drill(
    lab: Lab, application: Application, drill: Scenario, probes: set[str], start: float
) -> EventPart:
    """Return the record of a drill that has just ended: its time span, rows and lost nodes."""
    rows = application.rows.all
    hit_services = {
        row.service for row in rows if lab.internal.services.watched.was_hit(row.probe_name)
    }
    # A drill of controllers disrupts the control plane, and so affects every row.
    hit = tuple(row.name for row in rows if drill.controllers or row.service in hit_services)
    part = EventPart(drill.name, start, hit, end=lab.now())
    if probes:
        # Narrow the part to the time that was sampled, without the drill's set-up and checks.
        any_probe = min(probes)
        sampled = lab.monitor.samples()[any_probe]
        part.start = sampled[0].start if sampled else start
        part.end = lab.figures(any_probe).until or part.end
    part.lost_nodes = tuple(
        name for name in names(lab.cluster.nodes) if _was_fault_target(lab, name)
    )
    return part


def _was_fault_target(lab: Lab, node: str) -> bool:
    """Return whether one of the run's faults was aimed at a node."""
    return any(node in span.target.replace(",", " ").split() for span in lab.internal.spans)


def _verify_before(
    lab: Lab, settings: Settings, event: EventKind, *, is_first: bool
) -> CheckProblem | None:
    """Return why `--verify` fails before an event; None if it passes, or was not given."""
    problem = verify(lab, settings, event.name, "before") if settings.verify else CheckProblem()
    if not problem.text:
        return None
    if is_first:
        raise Inconclusive(f"before any fault, {problem.text}")
    return CheckProblem(f"even before the event, {problem.text}", problem.kind)


def _verify_after(lab: Lab, settings: Settings, event: EventKind) -> CheckProblem | None:
    return verify(lab, settings, event.name, "after") if settings.verify else None


def _read_conditions(lab: Lab, application: Application, *, has_drill: bool) -> Conditions:
    """Return the conditions of the measurement: the host's load, and gaps in the sampling."""
    rows = application.rows.all
    unsampled = {}
    down_times: dict[str, list[Window]] = {row.service: [] for row in rows}
    for row in rows:
        # Why the probe sent nothing for a part of the run; '' if there is no special reason.
        reason = lab.monitor.explain_missing_requests(row.probe_name)
        if reason:
            unsampled[row.name] = reason
        # Only a drill needs this. An event records its lost nodes itself.
        if has_drill:
            history = lab.monitor.recorder.read()
            down_times[row.service] += causes.list_times_without_pod(row.probe_name, history)
    return Conditions(
        slowdown=lab.cluster.slowdown,
        cpu=lab.monitor.cores.notes(),
        unsampled=unsampled,
        nodes_down={row.name: tuple(down_times[row.service]) for row in rows},
    )


def wrap_as_scenario(body: Callable[[Lab], None], drill: Scenario | None) -> Scenario:
    """Wrap `body` in a Scenario for the runner, named after the drill or the rehearsal."""
    if drill is None:
        return Scenario(EVENTS_RUN_NAME, _TITLE, "", body)
    return replace(drill, body=body)


def choose_runner_parts(drill: Scenario | None, *, deletes_cluster: bool) -> runner.Parts:
    """Return the classes with which the runner builds a run: its Lab, monitor and clean-up.

    Args:
        deletes_cluster: whether the cluster is deleted after this run, so that no clean-up is
            needed.
    """
    monitor = _ServiceMonitor if drill is None else Monitor
    return runner.Parts(Lab, monitor, NoCleanUp if deletes_cluster else Caretaker)


class _ServiceMonitor(Monitor):
    """Samples the user's Services and reads of the API. Other probes would only take CPU."""

    def _build_probes(self, api_access: Access, run: str) -> list[Probe]:
        interval = max(self._interval, _API_INTERVAL_SECONDS)
        probe = ProbeInfo("api-read", DISPLAY_NAMES["api-read"], interval, "read", "new")
        return [ApiRead(probe, api_access.endpoint())]

    def doubts(self) -> list[str]:
        """Return why the samples cannot be trusted; nothing if sampling never began.

        Doubts make a run inconclusive, but an application that does not start must fail.
        """
        return super().doubts() if self.names() else []

    def _list_pod_probes(self) -> list[in_pod.PodProbe]:
        return [probe for probe in super()._list_pod_probes() if probe.own]
