"""Step 2, second half: install the user's objects for one run, and set up their probes."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from kubedrill.application.metadata import named
from kubedrill.errors import InvalidSpec
from kubedrill.faults import user_data
from kubedrill.judge.findings import controllers
from kubedrill.judge.verdict import Inconclusive, Unmet
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.evidence import RowKind
from kubedrill.rehearsal.install import (
    adjustments,
    front_door,
    guards,
    kube_proxy,
    kubelet_requests,
)
from kubedrill.rehearsal.install.applier import Applier
from kubedrill.rehearsal.install.release import Release
from kubedrill.rehearsal.install.site import Site
from kubedrill.rehearsal.install.startup import Startup
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.rehearsal.plan.rows import Rows
from kubedrill.rehearsal.plan.service_probes import service_of
from kubedrill.rehearsal.play import clients, sources
from kubedrill.rehearsal.play.application import Application
from kubedrill.results.run import Run
from kubedrill.scenario.controllers.workloads import is_users, name_workloads
from kubedrill.scenario.lab import Lab


@dataclass(frozen=True)
class Installed:
    """An application that is ready, and its plan with the rows that the cluster has shown.

    Args:
        doubtful: the controllers that may no longer watch the API, after a drill that did not pass.
    """

    application: Application
    start: Startup
    plan: RehearsalPlan
    is_on_named_cluster: bool
    doubtful: frozenset[str] = frozenset()


def keep(installed: Installed, run: Run) -> Installed:
    """Return an application for the next drill, which must not inherit the harm of this one."""
    verdicts = controllers.list_verdicts(run.requirements)
    if all(state not in ("failed", "undecided") for _, state in verdicts):
        return installed
    rows = [item for item, _ in verdicts if isinstance(item, controllers.ControllerRow)]
    return replace(installed, doubtful=frozenset(row.name for row in rows if is_users(row.name)))


def _resume(lab: Lab, kept: Installed) -> tuple[Application, Startup]:
    """Take over an application from the last drill, with new pods for its doubtful controllers."""
    owned_pods = [pod for pod in lab.read(lab.api.pods) if pod.owner]
    pods_by_namespace: dict[str, list[str]] = {}
    for pod, workload in name_workloads(owned_pods).items():
        if workload in kept.doubtful:
            namespace, _, name = pod.partition("/")
            pods_by_namespace.setdefault(namespace, []).append(name)
    for namespace, pods in pods_by_namespace.items():
        lab.say(f"replacing the controllers in {namespace}, since the last drill did not pass")
        flags = (f"--namespace={namespace}", "--ignore-not-found", "--now")
        lab.kubectl_retrying("delete", "pods", *flags, "--", *pods)
    application = kept.application.in_run(lab)
    start = Startup(lab, application, (), "an earlier drill has run on this application")
    start.await_workloads(needs_pods=True)
    return application, start


@contextlib.contextmanager
def install(
    lab: Lab, plan: RehearsalPlan, site: Site, kept: Installed | None = None, *, stays: bool
) -> Iterator[Installed]:
    """Yield the application once it is ready, and remove it afterwards unless it `stays`.

    Args:
        kept: the application, if it has stayed from the last run.

    Raises:
        Inconclusive: the cluster is refused, lacks something, or the time ran out.
        Unmet: the API refuses an object, a Job fails, a pod crashes, or a route is broken.
    """
    for note in plan.omissions:
        lab.note(note)
    if plan.doors.broken:
        raise Unmet("; ".join(plan.doors.broken))
    if site.borrowed:
        guards.require_no_data_loss(_list_data_lost_in_drain(lab))
    with contextlib.ExitStack() as undo, contextlib.ExitStack() as first_undo:
        first_undo.enter_context(_acknowledging_ctrl_c(lab, stays=stays))
        if site.borrowed:  # last of all: kube-proxy restarts while the application is removed
            undo.callback(kube_proxy.await_restart, lab)
        applier = Applier(lab, site, undo, plan, stays=stays)
        first_undo.callback(applier.delete_webhooks)
        if plan.needs.objects and not kept:
            applier.install(plan.needs, is_judged=False)
        if kept:
            application, startup = _resume(lab, kept)
        elif plan.upgrade:
            release = Release(lab, applier, plan)
            application, startup = release.install_old()
            application.release = release
        else:
            application, startup = applier.install(plan.manifests, is_judged=True)
        adjustments.await_system_pods(lab)
        try:
            plan = plan.as_installed(application.with_services())
        except InvalidSpec as error:
            raise Inconclusive(f"with all that operators have created, {error.what}") from error
        with startup.blaming():
            plan = _start_measuring(lab, plan, site, application, undo)
        yield Installed(application, startup, plan, site.borrowed)


@contextlib.contextmanager
def _acknowledging_ctrl_c(lab: Lab, *, stays: bool) -> Iterator[None]:
    """Respond to Ctrl-C at once. The removal takes long, and a user might resort to `kill -9`."""
    try:
        yield
    except KeyboardInterrupt:
        if not stays:
            lab.say("interrupted: removing what the rehearsal has installed")
        raise


def _start_measuring(
    lab: Lab, plan: RehearsalPlan, site: Site, application: Application, undo: contextlib.ExitStack
) -> RehearsalPlan:
    """Start the probes and clients. Return the plan with the routes that work."""
    if plan.doors.broken:
        raise Unmet("; ".join(plan.doors.broken))
    undo.enter_context(adjustments.admit_probes(lab, plan.called_ports()))
    opening = front_door.open_doors(
        lab, site, plan.doors.all, plan.settings, has_rules=plan.upgrade is not None
    )
    plan = plan.with_routes(undo.enter_context(opening))
    inventory = application.with_services()
    services = {named(service): service for service in inventory.services}
    plan = replace(plan, rows=kubelet_requests.keep_working(lab, site, plan, services))
    for note in (*plan.doors.notes, *plan.rows.notes):
        lab.note(note)
    plan = replace(plan, rows=_add_probes(lab, site, plan.rows, services, undo))

    workloads = {str(workload): workload for workload in inventory.workloads}
    sources_by_row = {}
    clients_with_rows = zip(plan.settings.clients, plan.rows.of_kind(RowKind.CLIENT), strict=True)
    for number, (client, row) in enumerate(clients_with_rows, 1):
        if row.name not in plan.rows.clients:
            lab.services.watched.add(plan.rows.probes[row.name], services[row.service])
        running = clients.run(lab, site, client, row, number, application.secrets)
        sources_by_row[row.name] = undo.enter_context(running)
    for row in plan.rows.of_kind(RowKind.PODS):
        watching = sources.watch_ready_pods(lab, row, workloads[row.service])
        sources_by_row[row.name] = undo.enter_context(watching)
    application.watch(plan.rows, sources_by_row)
    descriptions = [f"{row.name} ({row.request})" for row in plan.rows.all]
    lab.say(f"probes: {'; '.join(descriptions)}")
    return plan


def _add_probes(
    lab: Lab, site: Site, rows: Rows, services: Mapping[str, Object], undo: contextlib.ExitStack
) -> Rows:
    """Give the probe pod its probes. Return the rows with those over kept connections."""

    def add_probe(probe: OwnService) -> str:
        return lab.services.add(probe, services.get(service_of(probe)))

    for probe in rows.in_probe_pod.values():
        add_probe(probe)
    kept_probes = rows.list_kept_probes()
    request_rows = [row for row in rows.of_kind(RowKind.REQUEST) if row.service in services]
    if request_rows and not lab.controllers.is_audited:
        undo.enter_context(adjustments.let_probes_watch_endpoints(lab, site.console))
        for row in request_rows:
            service = services[row.service]
            kept_probes[row.name] = own_service.holding(kept_probes[row.name], service)
    probe_names = {row: add_probe(probe) for row, probe in kept_probes.items()}
    return rows.with_kept_probes(probe_names)


def _list_data_lost_in_drain(lab: Lab) -> list[str]:
    lost: list[str] = []
    for node in lab.workers():
        lost += user_data.evicted(lab.cluster, node.name)
    return lost
