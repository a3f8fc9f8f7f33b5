"""Play the events of a rehearsal, and record what happened. Nothing is judged here."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.install.installation import Installed
from kubedrill.apps.rehearsal.plan.rehearsal_plan import EVENTS_RUN_NAME, RehearsalPlan
from kubedrill.apps.rehearsal.play import node_loss, observing, user_check
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.apps.rehearsal.play.events import Event
from kubedrill.apps.rehearsal.play.setbacks import EventNotPlayable, NotRecovered
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import key_of
from kubedrill.drill.faults import needs
from kubedrill.drill.faults.errors import Unsupported
from kubedrill.drill.judge.services import limits
from kubedrill.drill.judge.services.events import (
    EventCategory,
    EventFailure,
    EventPart,
    PlayedEvent,
)
from kubedrill.drill.judge.services.record import (
    CLIENT_TIMEOUT_SECONDS,
    SLOW_TIMEOUT_SECONDS,
    ProbeLimit,
    RowKind,
)
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes import in_pod
from kubedrill.drill.probes.access import Access
from kubedrill.drill.probes.base import Probe
from kubedrill.drill.probes.read import ApiRead
from kubedrill.drill.results.probe_names import DISPLAY_NAMES
from kubedrill.drill.results.run import ProbeInfo
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.caretaker import Caretaker, NoCleanUp
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.measure import duration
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


def declare_cluster(lab: Lab, installed: Installed) -> None:
    """Record how a rehearsal's cluster differs from production."""
    if lab.cluster.spec.imported.like:
        lab.omit(_describe_twin_changes(installed), kind="adapted")
    saved_grace = node_loss.measure_saved_grace(lab, recovery.node_grace(lab))
    lab.services.declare(replace(lab.services.declared, saved_grace=saved_grace))
    lab.services.allow_loss_of_data()


def play(lab: Lab, installed: Installed) -> None:
    """Play the events of a plan.

    Raises:
        Unmet: the application does not respond even before any fault.
        Inconclusive: `--verify` fails before any fault.
    """
    application = installed.application
    lab.services.leave_events_to_caller()
    with observing.observe(lab, installed):
        try:
            _take_baseline(lab, installed)
            events, left_out = _play_events(lab, installed)
        finally:
            # Stop sampling now, so that the removal of the application does not count as an outage.
            lab.monitor.stop()
        if application.rows.probe_pod_requests:
            # Let the requests in flight end: the probe pod logs a request only then.
            lab.hold(_REQUEST_TIMEOUT_SECONDS)
        lab.verify()
        installed.startup.judge_running_jobs()
    for probe in application.rows.probe_pod_requests.values():
        lab.figures(probe.probe_name)  # raises if the probe has no samples
    natures = {event.kind.nature for event in events}
    record = replace(
        lab.services.declared,
        events=tuple(events),
        left_out=left_out,
        interval=duration(installed.plan.settings.interval) * lab.cluster.slowdown,
        has_aimed=not natures.isdisjoint((EventCategory.PLANNED, EventCategory.CRASH)),
    )
    lab.services.declare(record)


def _describe_twin_changes(installed: Installed) -> str:
    changes = ["kube-proxy gets a CPU request"]
    if not installed.is_on_existing_cluster:
        changes.append("kubelets may read all volumes")
    if installed.plan.events:
        changes.append("no event hits CoreDNS")
        changes.append("the pods of a lost node are evicted early, though limits count the wait")
    return f"adapted: on the twin, {', '.join(changes)}"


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
        problem_before = user_check.verify_before(lab, settings, event.kind, is_first=number == 1)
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
            lab.record.notice_failure(result.problem)
        lab.probe_limits.notice_missed(lab.probe_limits.event_limits, calm_since)
        calm_since = lab.now()
        if not can_go_on:
            # The application has not recovered. Record the remaining events as not played.
            remaining = [later for later in events[number:] if not plan.is_optional(later)]
            not_played = [PlayedEvent(later.kind, parts=None) for later in remaining]
            return [*played, user_check.add_result(result, problem_before), *not_played], left_out
        if is_planned:
            application.await_slow_requests()  # the next event must not cut them off
        problem = problem_before or user_check.verify_after(lab, settings, event.kind)
        played.append(user_check.add_result(result, problem))
    return played, left_out


def _list_event_limits(plan: RehearsalPlan, event: Event) -> list[ProbeLimit]:
    """Return the limits that samples alone can prove missed: not those of health checks."""
    event_limits = []
    for row in plan.rows.all:
        is_known = limits.find_baseline(plan.limits, row.name, event.kind)
        if row.kind is not RowKind.HEALTH and not is_known:
            given = limits.list_user_limits(plan.limits, row.name, event.kind)
            effective = given | limits.list_default_limits(row, event.kind.nature, given)
            event_limits += [ProbeLimit(row.probe_name, *limit) for limit in effective.items()]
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
    played = PlayedEvent(event.kind, tuple(parts), wait=failure.wait if failure else None)
    if isinstance(failure, NotRecovered):
        played = replace(
            played, failure_kind=failure.kind, failing_rows=failure.rows, harms=failure.harms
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
        return replace(
            played, problem=problem, failure_kind=EventFailure.NOT_EMPTIED, harms=harms
        ), True
    if not blocked:
        return played, True
    return replace(
        played, problem=blocked[0], failure_kind=EventFailure.BLOCKED, harms=budgets
    ), True


def _require_kernel(lab: Lab, event: Event) -> None:
    nodes = [*lab.control_planes(), *lab.workers()]
    lacks = needs.find_node_lacks(nodes, event.kernel, one_kernel=lab.cluster.shares_kernel)
    if lacks:
        raise EventNotPlayable(needs.describe_lacks(lacks))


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


def wrap_as_scenario(body: Callable[[Lab], object], drill: Scenario | None) -> Scenario:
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
