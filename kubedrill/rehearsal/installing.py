"""Step 2, second half: install the user's objects for the time of one run, and aim the probes."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.application.metadata import named
from kubedrill.application.objects import Located, as_manifests
from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.faults import user_data
from kubedrill.kube.objects import Object
from kubedrill.rehearsal import adjustments, clients, fitting, front_door, guards, sources, stages
from kubedrill.rehearsal.guards import Key
from kubedrill.rehearsal.manifests import Manifests
from kubedrill.rehearsal.reading import Plan
from kubedrill.rehearsal.record import RowKind
from kubedrill.rehearsal.running import Application
from kubedrill.rehearsal.site import Site
from kubedrill.rehearsal.starting import Start
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.scenario.run_verdict import Inconclusive, Unmet

_REFUSED = "the API refuses the manifests"
_NEEDS_FAILED = "this belongs to --needs, so your application was not installed"


@dataclass(frozen=True)
class Installed:
    """An application that is ready, and its plan with the rows that the cluster has shown."""

    application: Application
    start: Start
    plan: Plan


@contextlib.contextmanager
def install(lab: Lab, plan: Plan, site: Site, *, stays: bool) -> Iterator[Installed]:
    """Yield the application once it is ready, and remove it afterwards unless it `stays`.

    Raises:
        Inconclusive: the cluster is refused, lacks something, or the time ran out.
        Unmet: the API refuses an object, a Job fails, a pod crashes, or a route is broken.
    """
    for note in plan.omissions:
        lab.note(note)
    if plan.doors.broken:
        raise Unmet("; ".join(plan.doors.broken))
    if site.borrowed:
        guards.require_no_data_loss(_lost_in_a_drain(lab))
    with contextlib.ExitStack() as undo:
        installer = _Installer(lab, site, undo, duration(plan.settings.timeout), stays=stays)
        if plan.needs.objects:
            installer.install(plan.needs, is_judged=False)
        application, start = installer.install(plan.manifests, is_judged=True)
        adjustments.await_dns(lab)
        try:
            plan = plan.as_installed(application.with_services())
        except InvalidSpec as error:
            raise Inconclusive(f"with all that operators have created, {error.what}") from error
        with start.blaming():
            plan = _aim(lab, plan, site, application, undo)
        yield Installed(application, start, plan)


class _Installer:
    """Applies sets of manifests one after another, and leaves their removal on a stack."""

    def __init__(
        self, lab: Lab, site: Site, undo: contextlib.ExitStack, timeout: float, *, stays: bool
    ) -> None:
        self._lab = lab
        self._site = site
        self._undo = undo
        self._timeout = timeout
        self._stays = stays
        self._is_first = True

    def install(self, manifests: Manifests, *, is_judged: bool) -> tuple[Application, Start]:
        """Apply manifests in Helm's order, and wait until their workloads are ready."""
        application = Application(self._lab, self._timeout)
        versions = self._lab.kubectl_retrying("api-versions").stdout.split()
        served_groups = {version.rpartition("/")[0] for version in versions}
        objects = manifests.to_apply(self._site.images)
        left_out = guards.lacking_crds(objects, served_groups)
        excuse = self._leave_out(left_out)
        objects = [item for item in objects if item not in left_out]
        if not is_judged:
            objects = fitting.spare_from_events(objects)
            excuse = _NEEDS_FAILED
        fitted = fitting.fit(objects, manifests.inventory, adjustments.read_offer(self._lab))
        start = Start(self._lab, application, fitted.objects, excuse)
        with start.blaming():
            objects = self._reserve(fitted.objects, manifests.claims(), served_groups)
            self._prepare_cluster(fitted)
            for stage in stages.arrange(objects):
                self._apply(stage.objects)
                if stage.hook:
                    start.await_hook(stage.hook)
        start.await_workloads(needs_pods=is_judged)
        return application, start

    def _leave_out(self, left_out: Sequence[Located]) -> str:
        """Note the objects without a CRD, and return the excuse that they give the others."""
        if not left_out:
            return ""
        self._lab.note(guards.describe_left_out(left_out))
        return guards.require_no_pods(left_out)

    def _reserve(
        self, objects: Sequence[Located], claims: Sequence[Object], served_groups: set[str]
    ) -> list[Located]:
        """Return the objects to apply, and journal the removal of those that are new."""
        objects = guards.with_namespaces(objects)
        stubs = [*guards.stubs_of(objects, served_groups), *claims]
        existing = _find_existing(self._lab, stubs)
        if self._site.borrowed:
            guards.require_no_conflict(existing)
            objects = [item for item in objects if not guards.exists(item, existing)]
        new = [item for item in stubs if not guards.exists(item, existing)]
        if new and not self._stays:
            self._undo.enter_context(adjustments.remove_afterwards(self._lab, new))
        return objects

    def _prepare_cluster(self, fitted: fitting.Fit) -> None:
        lab = self._lab
        if self._is_first:
            self._is_first = False
            self._undo.enter_context(adjustments.spare_dns(lab, move_back=self._site.borrowed))
            self._undo.enter_context(adjustments.shorten_conntrack(lab))
        for line in fitted.lines:
            lab.note(f"adapted: {line}")
        if fitted.labels:
            self._undo.enter_context(
                adjustments.label_workers(lab, fitted.labels, stays=self._stays)
            )

    def _apply(self, objects: Sequence[Located]) -> None:
        console = self._site.console
        try:
            # The log of a run's commands must not get the Secrets.
            with console.keeping_no_commands():
                UserManifests(as_manifests(objects), console).finish(self._lab.cluster)
        except KubedrillError as error:
            raise Unmet(f"{_REFUSED}: {'; '.join(error.evidence) or error.what}") from error


def _aim(
    lab: Lab, plan: Plan, site: Site, application: Application, undo: contextlib.ExitStack
) -> Plan:
    """Start all that measures the application. Return the plan with the routes that work."""
    if plan.doors.broken:
        raise Unmet("; ".join(plan.doors.broken))
    undo.enter_context(adjustments.admit_probes(lab, plan.called_ports()))
    opening = front_door.open_doors(lab, site, plan.doors.all, plan.settings)
    plan = plan.with_routes(undo.enter_context(opening))
    for note in (*plan.doors.notes, *plan.rows.notes):
        lab.note(note)
    for probe in plan.rows.in_probe_pod.values():
        lab.add_service(probe)
    kept = {row: lab.add_service(probe) for row, probe in plan.rows.list_kept_probes().items()}
    plan = replace(plan, rows=plan.rows.with_kept_lanes(kept))

    inventory = application.with_services()
    services = {named(service): service for service in inventory.services}
    workloads = {str(workload): workload for workload in inventory.workloads}
    started = {}
    with_rows = zip(plan.settings.clients, plan.rows.of_kind(RowKind.CLIENT), strict=True)
    for number, (client, row) in enumerate(with_rows, 1):
        lab.services.watched.add(plan.rows.probes[row.name], services[row.service])
        started[row.name] = undo.enter_context(clients.run(lab, site, client, row, number))
    for row in plan.rows.of_kind(RowKind.PODS):
        watching = sources.watch_ready_pods(lab, row, workloads[row.service])
        started[row.name] = undo.enter_context(watching)
    application.watch(plan.rows, started)
    lab.say(f"rows: {'; '.join(f'{row.name} ({row.request})' for row in plan.rows.all)}")
    return plan


def _find_existing(lab: Lab, stubs: Sequence[Object]) -> set[Key]:
    arguments = ("get", "--ignore-not-found", "--output=json", "--filename=-")
    result = lab.kubectl(*arguments, stdin=adjustments.as_yaml(stubs), check=False)
    if result.status:
        first_lines = result.stderr.strip().splitlines()[:5]
        raise Unmet(f"{_REFUSED}: {'; '.join(first_lines)}")
    if not result.stdout:
        return set()
    response = json.loads(result.stdout)
    # A single object comes without a list around it.
    return {Key.of(item) for item in response.get("items", [response])}


def _lost_in_a_drain(lab: Lab) -> list[str]:
    lost: list[str] = []
    for node in lab.workers():
        lost += user_data.evicted(lab.cluster, node.name)
    return lost
