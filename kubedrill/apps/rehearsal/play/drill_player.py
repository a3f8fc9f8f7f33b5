"""Run a drill beside the application: for `rehearse --event DRILL`, and for `scenario --apply`."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.install.installation import Installed
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.play import observing, pod_fates, user_check
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.apps.rehearsal.play.pod_fates import PodFate
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.findings.controllers import NoEvidence, Unmeasured
from kubedrill.drill.judge.services import limits, measured_row
from kubedrill.drill.judge.services.events import EventKind, EventPart, PlayedEvent
from kubedrill.drill.judge.services.record import ProbeLimit, RowKind, TableRow
from kubedrill.drill.results.run import OF_APPLICATION, Requirement, Sample
from kubedrill.drill.run import Scenario, timeouts
from kubedrill.drill.run.controllers import audit_switch, workloads
from kubedrill.drill.run.lab import Lab
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut

# Why a workload that does use the API was not measured. The others have no watch to lose.
_CONTROLLER_GAPS = (NoEvidence.FORBIDDEN, NoEvidence.LATE, NoEvidence.RARE, NoEvidence.WAITING)


def play(lab: Lab, installed: Installed, drill: Scenario, *, column: str = "") -> object:
    """Call a drill's function while the application is measured, and return its result.

    Args:
        column: the name under which the results get cells; '' for none.

    Raises:
        Inconclusive: `--verify` fails before any fault.
    """
    application = installed.application
    settings = installed.plan.settings
    kind = EventKind.for_drill(drill.name)
    lab.end_set_up()
    if drill.controllers:
        _configure_controllers(lab, installed.plan, drill)
    lab.monitor.on_pod_node = application.move_helpers
    for row in application.rows.filter_by_kind(RowKind.HEALTH):
        lab.monitor.sample_filters[row.probe_name] = partial(_filter_checks, application, row)
    user_check.verify_before(lab, settings, kind, is_first=True)
    with observing.observe(lab, installed):
        _hand_over_limits(lab, installed.plan, kind, column)
        result = drill.body(lab)
        lab.monitor.stop()
        hit_rows = _record_hits(lab, application, drill)
    _omit_unmeasured_controllers(lab)
    _doubt_lost_prerequisites(lab, application)
    event = PlayedEvent(EventKind.for_drill(column), (EventPart(column, 0, hit_rows),))
    if _require_return(lab, installed):
        event = user_check.add_result(event, user_check.verify_after(lab, settings, kind))
    lab.services.declare(replace(lab.services.declared, events=(event,)))
    return result


@contextlib.contextmanager
def prepare_rehearsal(lab: Lab, drill: Scenario | None, *, is_borrowed: bool) -> Iterator[None]:
    """Enable the API server's audit log, if a drill tests Kubernetes controllers.

    Enter this before the application is installed, so that the log has their first watches.

    Args:
        is_borrowed: whether the cluster is the user's own, whose other workloads must not be
            judged.
    """
    if drill is None or not drill.controllers:
        yield
        return
    if is_borrowed:
        pods = lab.read(lab.api.pods)
        lab.controllers.bystanders = set(workloads.map_pods_to_workloads(pods).values())
    with audit_switch.keep_log_enabled(lab):
        yield


def _configure_controllers(lab: Lab, plan: RehearsalPlan, drill: Scenario) -> None:
    settings = plan.settings
    demands = lab.controllers
    has_url = any(not service.inside for service in lab.monitor.own_services)
    demands.has_requests = bool(settings.service or settings.clients or has_url)
    demands.baseline = plan.controller_times.get(drill.name, {})
    demands.within = settings.controllers.within
    demands.is_set_by_user = settings.controllers.is_firm
    demands.restarts = settings.controllers.restarts
    demands.reactions = user_check.list_reactions(lab, settings)


def _filter_checks(
    application: Application, row: TableRow, samples: Sequence[Sample]
) -> list[Sample]:
    """Return the samples of a health check, without those that a stopping pod is right to fail."""
    pods = [pod for pod in application.list_pod_histories() if row.name in pod.rows]
    return list(measured_row.classify_failures(row, samples, pods))


def _hand_over_limits(lab: Lab, plan: RehearsalPlan, drill: EventKind, column: str) -> None:
    """Give the limits on the probe pod's requests to the drill, which may apply them itself."""
    probed_rows = plan.rows.probe_pod_requests
    for row, probe in probed_rows.items():
        for kind, at_most in limits.list_user_limits(plan.limits, row, drill).items():
            lab.probe_limits.user_limits.append(ProbeLimit(probe.probe_name, kind, at_most))
    others = [limit for limit in plan.limits.given if limit.row not in probed_rows]
    general = [limit for limit in others if not limit.event]
    own = [replace(limit, event=column) for limit in others if limit.event == drill.name]
    given = replace(plan.limits, given=(*general, *own))
    lab.services.declare(replace(lab.services.declared, limits=given))


def _record_hits(lab: Lab, application: Application, drill: Scenario) -> tuple[str, ...]:
    """Say what has happened to each pod, and return the rows whose pods were hit."""
    samples = lab.monitor.samples()
    probes = {probe.probe_name for probe in application.rows.probe_pod_requests.values()}
    if not samples or not probes <= samples.keys():
        text = f"{drill.name} has sent no requests from pods, so the application was not measured"
        lab.omit(text, "application")
        return ()
    pods = [pod for pod in application.list_pod_histories() if pod.rows]
    sampled = lab.monitor.find_sampled_window()
    fates = pod_fates.find(pods, sampled, lab.services.watched.hit_nodes)
    shorten = lab.monitor.recorder.shorten_node_name
    for note in pod_fates.summarize(fates, shorten):
        lab.note(note)
    lab.fact("pods of the application", "\n".join(pod_fates.describe_each(fates, shorten)))
    # A drill of controllers disrupts the control plane, and so affects every row.
    if drill.controllers:
        return tuple(row.name for row in application.rows.all)
    hit_rows = {row for pod, fate in fates if fate is not PodFate.SPARED for row in pod.rows}
    return tuple(sorted(hit_rows))


def _doubt_lost_prerequisites(lab: Lab, application: Application) -> None:
    """Unlike an event, a drill does not spare the node to which the pods of `--needs` are tied."""
    node = application.needs_node
    was_hit = any(node in crash.nodes for crash in lab.services.crashes)
    if was_hit and adjustments.has_pods_on_control_planes(lab):
        lab.doubts.append(f"the drill has hit {node}, where your --needs run")


def _omit_unmeasured_controllers(lab: Lab) -> None:
    """Record each controller of the application that a drill would pass without measuring it."""
    for item in controllers.read_observations(lab.requirements):
        if not isinstance(item, Unmeasured) or item.is_doubt or item.reason not in _CONTROLLER_GAPS:
            continue
        if workloads.is_users(item.name) and item.name not in lab.controllers.bystanders:
            lab.omit(item.describe(), f"controller:{item.name}")


def _require_return(lab: Lab, installed: Installed) -> bool:
    """Require that all workloads are ready again, and return whether they are.

    Nothing is awaited if the run has failed already.
    """
    has_failed = any(requirement.state == "not met" for requirement in lab.requirements)
    if has_failed or lab.is_judged_broken:
        return False
    application = installed.application
    text = "all workloads of the application are ready again"
    began_at = lab.now()
    try:
        with live_line.showing(live_line.describe_wait(text)):
            lab.poll(application.inventory, application.check_all_ready, within=application.timeout)
    except TimedOut as error:
        missed = Requirement(text, "; ".join(error.evidence), False, dict(OF_APPLICATION))
        waits = [(began_at, lab.now())] if timeouts.ran_out_of_time(error) else []
        names = [pod.name for pod in application.list_pod_histories()]
        lab.record.add_requirement(missed, waits, workloads=names)
        return False
    lab.require(text, True, f"after {lab.now() - began_at:.1f} s")
    installed.startup.judge_running_jobs()
    return True
