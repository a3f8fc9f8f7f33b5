"""Install the user's application for one run of a rehearsal, and start measuring it."""

import contextlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial

from kubedrill.apps.rehearsal.install import (
    adjustments,
    admission_api,
    confinement,
    front_door,
    guards,
    kube_proxy,
    kubelet_requests,
)
from kubedrill.apps.rehearsal.install.applier import Applier
from kubedrill.apps.rehearsal.install.release import Release
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.install.startup import Startup
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.service_probes import get_service_name
from kubedrill.apps.rehearsal.play import clients, sources
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import omissions
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.workloads import Inventory
from kubedrill.cluster.nodes.base import names
from kubedrill.drill.faults import user_data
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes import own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import Scenario, caretaker
from kubedrill.drill.run.controllers.workloads import is_users, map_pods_to_workloads
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import InvalidSpec


@dataclass(frozen=True)
class Installed:
    """An application that is installed and ready.

    Args:
        startup: decides who is to blame if the application does not start or respond.
        plan: the plan, updated with the rows that turned out to be measurable.
        is_on_existing_cluster: whether it runs in the user's existing cluster (`--name`).
        controllers_to_restart: the names of its Kubernetes controllers that may have stopped
            watching the API, because the previous drill did not pass.
        has_edited_api_servers: whether the API servers have got flags for its sake.
    """

    application: Application
    startup: Startup
    plan: RehearsalPlan
    is_on_existing_cluster: bool
    controllers_to_restart: frozenset[str] = frozenset()
    has_edited_api_servers: bool = False


def keep_for_next_run(installed: Installed, run: Run) -> Installed:
    """Return the installation for reuse in the next drill.

    If a controller failed or was undecided in this run, mark the user's controllers for a restart,
    so that the next drill does not inherit the damage.
    """
    verdicts = controllers.list_verdicts(run.requirements)
    if all(state not in ("failed", "undecided") for _, state in verdicts):
        return installed
    rows = [item for item, _ in verdicts if isinstance(item, controllers.ControllerRow)]
    return replace(
        installed, controllers_to_restart=frozenset(row.name for row in rows if is_users(row.name))
    )


def resume(lab: Lab, kept: Installed) -> tuple[Application, Startup]:
    """Reuse the application of the previous drill, after restarting the marked controllers."""
    owned_pods = [pod for pod in lab.read(lab.api.pods) if pod.owner]
    pods_by_namespace: dict[str, list[str]] = {}
    for pod, workload in map_pods_to_workloads(owned_pods).items():
        if workload in kept.controllers_to_restart:
            namespace, _, name = pod.partition("/")
            pods_by_namespace.setdefault(namespace, []).append(name)
    for namespace, pods in pods_by_namespace.items():
        lab.say(f"replacing the controllers in {namespace}, since the last drill did not pass")
        flags = (f"--namespace={namespace}", "--ignore-not-found", "--now")
        lab.kubectl_retrying("delete", "pods", *flags, "--", *pods)
    application = kept.application.reuse_in_run(lab)
    excuse = "an earlier drill has run on this application"
    startup = Startup(lab, application, applied=(), excuse=excuse)
    startup.await_workloads(needs_pods=True)
    return application, startup


@contextlib.contextmanager
def install(
    lab: Lab,
    plan: RehearsalPlan,
    site: Site,
    kept: Installed | None = None,
    *,
    leave_in_place: bool,
    moves_dns: bool = True,
) -> Iterator[Installed]:
    """Yield the application once it is ready, and remove it afterwards unless `leave_in_place`.

    Args:
        kept: the application, if the previous run has left it installed.
        moves_dns: whether CoreDNS goes to the control planes. A drill may break these.

    Raises:
        Inconclusive: the cluster is refused, lacks something, or the time ran out.
        Unmet: the API refuses an object, a Job fails, a pod crashes, or a route is broken.
    """
    _record_left_out(lab, plan)
    if plan.routes.broken:
        raise Unmet("; ".join(plan.routes.broken))
    if site.is_borrowed and plan.takes_nodes_away:
        guards.require_no_data_loss(_list_data_lost_in_drain(lab))
    # `first_undo` unwinds before `undo`, which holds the slow removal of the application.
    with contextlib.ExitStack() as undo, contextlib.ExitStack() as first_undo:
        first_undo.enter_context(_acknowledging_ctrl_c(lab, leave_in_place=leave_in_place))
        if site.is_borrowed:
            undo.enter_context(confinement.confine(lab, plan.settings.reach))
            # This runs after the application's removal, during which kube-proxy restarts.
            undo.callback(kube_proxy.await_restart, lab)
        applier = Applier(lab, site, undo, plan, leave_in_place=leave_in_place, moves_dns=moves_dns)
        first_undo.callback(applier.delete_webhooks)
        application, startup = _deploy(lab, plan, applier, kept)
        adjustments.await_system_pods(lab, moves_dns=moves_dns)
        plan = _add_operator_services(plan, application)
        with startup.assigning_blame():
            plan = _start_measuring(lab, plan, site, application, undo)
        yield Installed(application, startup, plan, site.is_borrowed)


def install_for_drills(lab: Lab, plan: RehearsalPlan, site: Site) -> Installed:
    """Install the application for good, and return it once it is ready. Raise as `install` does.

    Nothing gets an undo, since each drill heals what it finds in the cluster's journal.
    """
    _record_left_out(lab, plan)
    if plan.manifests.chart:
        caretaker.create_probe_namespace(lab)  # admission policies are tested there
    with contextlib.ExitStack() as stack:
        applier = Applier(lab, site, stack, plan, leave_in_place=True, moves_dns=False)
        application, startup = _deploy(lab, plan, applier, kept=None)
        plan = _add_operator_services(plan, application)
    needs_flags = admission_api.is_off_by_default(lab.cluster.spec)
    return Installed(
        application,
        startup,
        plan,
        is_on_existing_cluster=False,
        has_edited_api_servers=applier.has_admission_policies and needs_flags,
    )


@contextlib.contextmanager
def measure_in_drill(
    lab: Lab, installed: Installed, site: Site, drill: Scenario
) -> Iterator[Installed]:
    """Measure an application of `install_for_drills` during one run, as `install` does."""
    application, startup = resume(lab, installed)
    plan = installed.plan
    # A runbook's drain would stop at the pods of clients and of kubedrill's ingress controller.
    if drill.runbook:
        plan = plan.without_clients()
    if drill.runbook or drill.controllers:
        plan = plan.without_routes()
    with contextlib.ExitStack() as undo:
        with startup.assigning_blame():
            plan = _start_measuring(lab, plan, site, application, undo)
        yield replace(installed, application=application, startup=startup, plan=plan)


def _record_left_out(lab: Lab, plan: RehearsalPlan) -> None:
    for line in omissions.describe(plan.skipped):
        lab.omit(line, kind="object")
    for note in plan.notes:
        lab.note(note)
    _record_omissions(lab, plan.omissions)


def _add_operator_services(plan: RehearsalPlan, application: Application) -> RehearsalPlan:
    try:
        return plan.with_operator_services(application.inventory_with_services())
    except InvalidSpec as error:
        raise Inconclusive(f"with all that operators have created, {error.what}") from error


def _record_omissions(lab: Lab, planned: Iterable[Doubt]) -> None:
    for omission in planned:
        lab.add_omission(omission)


def _deploy(
    lab: Lab, plan: RehearsalPlan, applier: Applier, kept: Installed | None
) -> tuple[Application, Startup]:
    """Install the prerequisites and the application, or reuse those of the previous run."""
    if plan.prerequisites.objects and not kept:
        applier.install(plan.prerequisites, is_judged=False)
    if kept:
        application, startup = resume(lab, kept)
    # This run rehearses a release, so it begins with the old version.
    elif plan.upgrade:
        release = Release(lab, applier, plan)
        application, startup = release.install_old()
        application.release = release
    else:
        application, startup = applier.install(plan.manifests, is_judged=True)
    return application, startup


@contextlib.contextmanager
def _acknowledging_ctrl_c(lab: Lab, *, leave_in_place: bool) -> Iterator[None]:
    """Acknowledge Ctrl-C immediately, so that the user does not kill the slow clean-up."""
    try:
        yield
    except KeyboardInterrupt:
        if not leave_in_place:
            lab.say("interrupted: removing what the rehearsal has installed")
        raise


def _start_measuring(
    lab: Lab, plan: RehearsalPlan, site: Site, application: Application, undo: contextlib.ExitStack
) -> RehearsalPlan:
    """Start the probes and clients. Return the plan with the routes that work."""
    if plan.routes.broken:
        raise Unmet("; ".join(plan.routes.broken))
    undo.enter_context(adjustments.admit_probes(lab, plan.list_called_ports()))
    opening = front_door.open_routes(
        lab, site, plan.routes.all, plan.settings, has_rules=plan.upgrade is not None
    )
    plan = plan.with_routes(undo.enter_context(opening))
    inventory = application.inventory_with_services()
    services = {namespaced_name(service): service for service in inventory.services}
    plan = replace(plan, rows=kubelet_requests.replace_rejected_requests(lab, site, plan, services))
    _record_omissions(lab, [*plan.routes.omissions, *plan.rows.omissions])
    plan = replace(plan, rows=_add_probes(lab, site, plan.rows, services, undo))

    sources_by_row = _start_other_sources(lab, plan, site, application, inventory, undo)
    application.watch(plan.rows, sources_by_row)
    _plan_moves(lab, plan, site, application, undo)
    descriptions = [f"{row.name} ({row.request})" for row in plan.rows.all]
    lab.say(f"probes: {'; '.join(descriptions)}")
    return plan


def _plan_moves(
    lab: Lab, plan: RehearsalPlan, site: Site, application: Application, undo: contextlib.ExitStack
) -> None:
    """Tell the application how the pods that measure it leave a node, and which pods cannot."""
    measured = {row.name for row in plan.rows.all}
    routes = [route for route in plan.routes.all if route.needs_traefik and route.name in measured]
    application.moves = [source.move for source in application.sources.values()]
    application.helper_node = adjustments.find_undisturbed_node(lab).name
    if not site.is_for_drills:
        application.moves.append(
            lambda node: undo.enter_context(adjustments.shorten_conntrack(lab, node))
        )
    if routes:
        move_traefik = partial(front_door.move_traefik, lab, site, routes, plan.settings)
        application.moves.append(lambda node: undo.enter_context(move_traefik(node)))
    prerequisites = plan.prerequisites.inventory.workloads
    if not site.is_for_drills and any(item.kind != "DaemonSet" for item in prerequisites):
        application.needs_node = application.helper_node


def _start_other_sources(
    lab: Lab,
    plan: RehearsalPlan,
    site: Site,
    application: Application,
    inventory: Inventory,
    undo: contextlib.ExitStack,
) -> dict[str, sources.SampleSource]:
    """Start measuring the rows that the probe pod does not measure. Return their sources by row.

    These are the rows of the user's own clients, and those that count a workload's ready pods.
    """
    services = {namespaced_name(service): service for service in inventory.services}
    workloads = {str(workload): workload for workload in inventory.workloads}
    sources_by_row = {}
    clients_with_rows = zip(
        plan.settings.clients, plan.rows.filter_by_kind(RowKind.CLIENT), strict=True
    )
    for number, (client, row) in enumerate(clients_with_rows, 1):
        # This client measures a Service, not a workload.
        if row.name not in plan.rows.workloads_by_client:
            lab.services.watched.add(plan.rows.probes[row.name], services[row.service])
        running = clients.run(lab, site, client, row, number)
        sources_by_row[row.name] = undo.enter_context(running)
    for row in plan.rows.filter_by_kind(RowKind.PODS):
        watching = sources.watch_ready_pods(lab, row, workloads[row.service])
        sources_by_row[row.name] = undo.enter_context(watching)
    return sources_by_row


def _add_probes(
    lab: Lab, site: Site, rows: Rows, services: Mapping[str, Object], undo: contextlib.ExitStack
) -> Rows:
    """Register the probes with the probe pod. Return the rows with their keep-alive probes."""

    def add_probe(probe: UserService) -> str:
        return lab.services.add(probe, services.get(get_service_name(probe)))

    for probe in rows.probe_pod_requests.values():
        add_probe(probe)
    kept_probes = rows.build_keep_alive_probes()
    request_rows = [row for row in rows.filter_by_kind(RowKind.REQUEST) if row.service in services]
    # The keep-alive probes also hold a request open on each stopping pod, for which they must watch
    # the endpoints. Drills of controllers do without that.
    if request_rows and not lab.controllers.is_audited:
        undo.enter_context(adjustments.let_probes_watch_endpoints(lab, site.console))
        for row in request_rows:
            service = services[row.service]
            kept_probes[row.name] = own_service.add_held_port(kept_probes[row.name], service)
    probe_names = {row: add_probe(probe) for row, probe in kept_probes.items()}
    return rows.with_keep_alive_probes(probe_names)


def _list_data_lost_in_drain(lab: Lab) -> list[str]:
    """Return the data that draining the nodes would delete, such as emptyDir volumes."""
    lost: list[str] = []
    for node in dict.fromkeys(names([*lab.workers(), *lab.pod_nodes()])):
        lost += user_data.evicted(lab.cluster, node)
    return lost
