"""Read and validate all input of the `rehearse` command, before any cluster is created.

A rehearsal (the `rehearse` command) installs the user's application in a test cluster, disrupts it
with events such as a rollout, a drain or a node failure, and measures the downtime. `read` returns
its `RehearsalPlan`. The terms are:

- Row: one line of the result table: a Service, route or workload that is measured.
- Probe: the request that is sent for a row again and again.
- Client: a program of the user's that measures a row instead of a probe.
- Door: a rule of an Ingress or HTTPRoute. Each door that works becomes a row.
- Drill: a standalone failure scenario with its own checks, which `--event` can add.
- Run: one installation and measurement. The upgrade from an old version (the release), the other
  events, and each drill have a run of their own.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from kubedrill.application import objects, omissions
from kubedrill.application.metadata import key_of, named
from kubedrill.application.objects import Installation
from kubedrill.application.releases import charts, versions
from kubedrill.application.sources import rendering
from kubedrill.application.workloads import Inventory
from kubedrill.errors import InvalidSpec
from kubedrill.judge.limits import FAILURES, LATENCY
from kubedrill.kube import namespaces
from kubedrill.probes import own_service
from kubedrill.rehearsal.evidence import Advice, RowKind, UserLimits
from kubedrill.rehearsal.plan import given_limits, new_version, routing, rows
from kubedrill.rehearsal.plan.controller_settings import ControllerLimits
from kubedrill.rehearsal.plan.manifests import Manifests
from kubedrill.rehearsal.plan.new_version import Upgrade
from kubedrill.rehearsal.plan.routing import PlannedRoutes
from kubedrill.rehearsal.plan.rows import Rows
from kubedrill.rehearsal.plan.service_probes import service_of
from kubedrill.rehearsal.plan.settings import Settings
from kubedrill.rehearsal.play.events import EVENTS, Event
from kubedrill.results.run import Cell
from kubedrill.scenario import Scenario

# The name of the run that plays the events.
NAME = "rehearse"
_NO_CONTROLLER_DRILL = (
    "`reactions` and `controllers` are not used: they are for drills of controllers, such as "
    "--event api-outage"
)


@dataclass(frozen=True)
class RehearsalPlan:
    """The valid input of a rehearsal.

    Args:
        needs: the prerequisites of `--needs`. They are installed first, and are not judged.
        omissions: notes for the user on input that is skipped.
        drills: the drills that `--event` names.
        rows: the rows of the table. `with_routes` adds the rows of the doors later.
        doors: the rules of Ingresses and HTTPRoutes that are measured.
        release: a nested plan for the events that need `--from`. It runs first.
        upgrade: the new version. Only the nested plan has it; that plan's `manifests` are the old
            version.
        old_services: the names of the old version's Services, which `--within` may name, too.
        controller_times: by drill, the seconds that each Kubernetes controller and each of the
            user's `reactions` took in the earlier rehearsal of `--baseline`.
    """

    settings: Settings
    manifests: Manifests
    needs: Manifests
    omissions: Sequence[str]
    events: Sequence[Event]
    drills: Sequence[Scenario]
    limits: UserLimits
    rows: Rows = Rows()  # noqa: RUF009
    doors: PlannedRoutes = PlannedRoutes()  # noqa: RUF009
    release: RehearsalPlan | None = None
    upgrade: Upgrade | None = None
    old_services: Sequence[str] = ()
    controller_times: Mapping[str, Mapping[str, float]] = field(default_factory=dict)

    @property
    def advice(self) -> tuple[Advice, ...]:
        """The `checkup` findings that the report may cite; in a release, the new version's."""
        return (self.upgrade or self).manifests.advice

    @property
    def tests_controllers(self) -> bool:
        """Whether one of the drills tests controllers."""
        return any(drill.controllers for drill in self.drills)

    @property
    def may_get_services(self) -> bool:
        """Whether an operator may create Services that the files lack."""
        has_operator = bool(self.needs.objects) or self.manifests.defines_kinds
        return has_operator and self.manifests.has_custom_kinds

    def is_asked_for(self, event: Event) -> bool:
        """Return whether the user has named an event, in `--event` or in a limit."""
        limited = {limit.event for limit in self.limits.given}
        return event.kind.name in (*self.settings.event, *limited)

    def is_optional(self, event: Event) -> bool:
        """Return whether an event is played only if the application turns out to need it."""
        return event.needs_webhook and not self.is_asked_for(event)

    def kernel_needs(self) -> dict[str, tuple[str, ...]]:
        """Return the kernel features needed by each drill, and by each event the user asked for."""
        needs_by_event = {}
        for plan, drill in self.runs:
            if drill:
                needs_by_event[drill.name] = drill.kernel
                continue
            for event in filter(plan.is_asked_for, plan.events):
                needs_by_event[event.kind.name] = event.kernel
        return needs_by_event

    def images(self) -> list[str]:
        """Return the images of all containers and clients, each once."""
        client_images = [client.image for client in self.settings.clients]
        images = [*self.needs.images(), *self.manifests.images(), *client_images]
        if self.release:
            assert self.release.upgrade, "this is the plan of a release"
            for version in (self.release.upgrade.manifests, self.release.manifests):
                images += version.with_later_hooks().images()
        return list(dict.fromkeys(images))

    def called_ports(self) -> set[tuple[str, int | None]]:
        """Return the Services and ports that the measurements call. None stands for any port."""
        called: set[tuple[str, int | None]] = set()
        for probe in self.rows.in_probe_pod.values():
            # `probe.text` is NAMESPACE/NAME[:PORT][/PATH].
            after_namespace = probe.text.partition("/")[2]
            name_and_port = after_namespace.partition("/")[0]
            port = own_service.port(probe, None) if ":" in name_and_port else None
            called.add((service_of(probe), port))
        for door in self.doors.all:
            called |= {(door.backend, door.backend_port), (door.controller, door.port)}
        services = [client.service for client in self.settings.clients]
        # A client may also call a prerequisite, such as a message broker.
        if services:
            services += map(named, self.needs.inventory.services)
        # A client that names a workload may reach it through any Service.
        if self.rows.clients:
            services += map(named, self.manifests.inventory.services)
        return called | {(service, None) for service in services}

    @property
    def runs(self) -> list[tuple[RehearsalPlan, Scenario | None]]:
        """The plan and the drill of each run. A run without a drill plays its plan's events."""
        with_events = [plan for plan in (self.release, self) if plan and plan.events]
        return [(plan, None) for plan in with_events] + [(self, drill) for drill in self.drills]

    def with_fixes(self) -> RehearsalPlan:
        """Return the same plan for the patched manifests."""
        if self.upgrade:
            fixed = replace(self.upgrade, manifests=self.upgrade.manifests.fixed())
            return replace(self, upgrade=fixed)
        release = self.release.with_fixes() if self.release else None
        return replace(self, manifests=self.manifests.fixed(), release=release)

    def aimed_at(self, inventory: Inventory, *, more_rows: bool) -> RehearsalPlan:
        """Return the plan with the rows, doors and limits for the objects in `inventory`.

        Args:
            more_rows: whether an operator may still create Services, so that unknown names in the
                settings are allowed.
        """
        needed_services = list(map(named, self.needs.inventory.services))
        own_rows = rows.of_application(
            inventory, self.settings, operators=more_rows, needed=needed_services
        )
        if not self.events and {drill.controllers for drill in self.drills} == {True}:
            own_rows = rows.as_controllers(own_rows)
        with_ingress_controllers = [self.manifests.inventory, self.needs.inventory]
        doors = routing.find_doors(
            self.manifests.inventory, inventory.services, with_ingress_controllers
        )
        if self.upgrade:
            own_rows = self.upgrade.narrow_rows(own_rows, self.manifests.inventory)
            doors = self.upgrade.narrow_doors(doors)
            more_rows = True  # a limit may be for a row that only the new version has
        rows_by_name = routing.rows_of(doors.all, self.settings).followed_by(own_rows).by_name()
        # Resolve the names in `--within` to rows, and reject limits that do not suit their row.
        rows_by_name = {name: [] for name in self.old_services} | rows_by_name
        event_names = [*EVENTS, *(drill.name for drill in self.drills)]
        given_row_limits = given_limits.parse_within(
            self.settings.within, rows_by_name, event_names, more_rows=more_rows
        )
        slow_rows = [row.name for row in own_rows.of_kind(RowKind.SLOW)]
        pod_rows = [row.name for row in own_rows.of_kind(RowKind.PODS)]
        for limit in given_row_limits:
            if limit.row in pod_rows and limit.kind == LATENCY:
                raise InvalidSpec(f"--within: {limit.row} gets no requests, so it has no latency")
            if limit.row in slow_rows and limit.kind != FAILURES:
                example = f'write a percentage: --within "{limit.row} 5%"'
                raise InvalidSpec("--within: a slow request has no limit in time", todo=[example])
        # Resolve `--accept`. Only a workload without a Service has a row of its own.
        workers = dict.fromkeys(map(str, inventory.workloads), "")
        workers |= {row.service: row.name for row in own_rows.of_kind(RowKind.PODS)}
        accepted = given_limits.parse_accept(self.settings.accept, workers, more_rows=more_rows)
        limits = replace(self.limits, given=given_row_limits, accepted=accepted)
        return replace(self, rows=own_rows, doors=doors, limits=limits)

    def require_rows_for_limits(self) -> None:
        """Raise InvalidSpec if no run has a row for a limit, so that nothing would check it."""
        plans = [plan for plan, _ in self.runs]
        events = [event.kind.name for plan in plans for event in plan.events]
        # A limit that names no event has the event ''.
        played = {"", *events, *(drill.name for drill in self.drills)}
        measured = {limit.name for plan in plans for limit in plan.limits.given if limit.row}
        for limit in self.limits.given:
            if limit.event in played and limit.name not in measured:
                notes = [note for plan in plans for note in (*plan.rows.notes, *plan.doors.notes)]
                raise InvalidSpec(
                    f"--within: no row measures {limit.name}, so its limit cannot be checked",
                    evidence=[note for note in dict.fromkeys(notes) if limit.name in note],
                    todo=["remove the limit, or name a request with --service"],
                )

    def as_installed(self, inventory: Inventory) -> RehearsalPlan:
        """Return the plan with the Services that operators have created in the cluster."""
        if not self.may_get_services:
            return self
        plan = self.aimed_at(inventory, more_rows=False)
        if not self.upgrade:
            plan.require_rows_for_limits()
        return plan

    def with_routes(self, routes: Rows) -> RehearsalPlan:
        """Return the plan with the rows of the doors that work, above all others."""
        return replace(self, rows=routes.followed_by(self.rows))


def read(settings: Settings, drills: Sequence[Scenario]) -> RehearsalPlan:
    """Return the plan of a rehearsal."""
    plan = _read(settings, drills)
    # If operators may create Services, `as_installed` makes this check after the installation.
    if not plan.may_get_services:
        plan.require_rows_for_limits()
    return plan


def _read(settings: Settings, drills: Sequence[Scenario]) -> RehearsalPlan:
    """Read the manifests, choose the events, and plan the rows and the release."""
    needed = _read_needs(settings)
    manifest_sources = (settings.filename, settings.chart, settings.values, settings.namespace)
    sources = versions.Sources(*manifest_sources, settings.from_, needed.objects, settings.set)
    app_versions = versions.read(replace(sources, release=settings.release_name))
    settings = replace(settings, namespace=app_versions.namespace)
    installation = app_versions.new
    manifests = Manifests(
        installation.objects,
        settings.namespace,
        settings.allow,
        installation.later_hooks,
        chart=app_versions.chart,
    )
    needs = Manifests(needed.objects, settings.namespace)
    _require_own_namespaces(manifests)
    _require_own_namespaces(needs)
    _require_no_overlap(manifests, needs)
    baseline: tuple[Cell, ...] = ()
    if settings.baseline:
        baseline = given_limits.read_baseline(Path(settings.baseline).expanduser())
    chosen_events = [
        EVENTS[name] for name in dict.fromkeys(settings.event or EVENTS) if name in EVENTS
    ]
    events = [event for event in chosen_events if not event.needs_old_version]
    left_out = omissions.describe([*needed.omissions, *installation.omissions])
    is_for_controllers = settings.reactions or settings.controllers != ControllerLimits()
    if is_for_controllers and not any(drill.controllers for drill in drills):
        left_out = [*left_out, _NO_CONTROLLER_DRILL]
    limits = UserLimits(baseline=baseline, real_requests=settings.real_requests)
    plan = RehearsalPlan(settings, manifests, needs, left_out, events, drills, limits)
    if settings.baseline and plan.tests_controllers:
        times = given_limits.read_controller_times(Path(settings.baseline).expanduser())
        plan = replace(plan, controller_times=times)
    if app_versions.old:
        services = [item for item in app_versions.old.objects if item["kind"] == "Service"]
        placed = Manifests(services, settings.namespace).placed
        plan = replace(plan, old_services=list(map(named, placed)))
    plan = plan.aimed_at(manifests.inventory, more_rows=plan.may_get_services)
    release_events = [event.kind.name for event in chosen_events if event.needs_old_version]
    if release_events and app_versions.old:
        return _with_release(plan, app_versions, rolls_back="rollback" in release_events)
    if release_events and settings.event:
        todo = ["add --from origin/main, or --from with its files or its chart"]
        raise InvalidSpec(f"the event {release_events[0]} needs the old version", todo=todo)
    if settings.from_ and not release_events:
        unused = "--from is not used: it is for --event release and --event rollback"
        return replace(plan, omissions=[*plan.omissions, unused])
    return plan


def _with_release(
    plan: RehearsalPlan, app_versions: versions.Versions, *, rolls_back: bool
) -> RehearsalPlan:
    """Return a plan with that of its release, or with a line on why there is none."""
    assert app_versions.old, "--from names the old version"
    assert app_versions.upgraded, "each old version has its upgrade"
    settings = plan.settings
    hooks = app_versions.old.later_hooks
    old = Manifests(
        app_versions.old.objects,
        settings.namespace,
        later_hooks=hooks,
        chart=app_versions.old_chart,
    )
    _require_own_namespaces(old)
    new = replace(
        plan.manifests,
        objects=app_versions.upgraded.objects,
        later_hooks=app_versions.upgraded.later_hooks,
        previous=old.inventory,
    )
    # Hooks that `helm install` skips are no omission here: they run in the upgrade, or never.
    omitted = [*app_versions.new.omissions, *app_versions.old.omissions]
    lines = omissions.describe(item for item in omitted if item.reason != objects.NEVER_INSTALLED)
    if set(old.images()) == set(new.images()):
        lines.append(new_version.SAME_IMAGES)
    release = replace(
        plan,
        settings=new_version.narrow_settings(settings, old.inventory, new.inventory),
        manifests=old,
        omissions=[*app_versions.notes, *lines],
        events=[EVENTS["release"], *([EVENTS["rollback"]] if rolls_back else [])],
        drills=(),
        upgrade=Upgrade(new, plan.rows, plan.doors),
    )
    # The release cannot be measured if the versions are identical, or if the old one is invalid.
    problem = new_version.UNCHANGED
    if not new_version.are_alike(old, new):
        try:
            release = release.aimed_at(old.inventory, more_rows=release.may_get_services)
            other_omissions = [
                line for line in plan.omissions if objects.NEVER_INSTALLED not in line
            ]
            return replace(plan, release=release, omissions=other_omissions)
        except InvalidSpec as error:
            problem = f"the release was not measured: in the old version, {error.what}"
    return _without_release(plan, problem)


def _without_release(plan: RehearsalPlan, problem: str) -> RehearsalPlan:
    """Return the plan with a note on why the release is skipped. Raise if it was asked for."""
    if plan.settings.event:
        raise new_version.NothingToRelease(problem)
    return replace(plan, omissions=[*plan.omissions, problem])


def _read_needs(settings: Settings) -> Installation:
    """Return the objects of `--needs`. A chart has its default values."""
    needed_charts = []
    paths = []
    for path in settings.needs:
        if rendering.is_chart(path):
            needed_charts += charts.of_flags(path)
        else:
            paths.append(path)
    return objects.read(paths, settings.namespace, needed_charts)


def _require_own_namespaces(manifests: Manifests) -> None:
    """Raise InvalidSpec if an object uses a namespace that is reserved for kubedrill."""
    for item in manifests.placed:
        key = "name" if item["kind"] == "Namespace" else "namespace"
        namespace = item["metadata"][key]
        if namespace in (namespaces.DRILLS, namespaces.PROBES):
            raise item.invalid(f"drills use and delete the namespace {namespace}")


def _require_no_overlap(manifests: Manifests, needs: Manifests) -> None:
    needed = {key_of(item) for item in needs.placed}
    for item in manifests.placed:
        if key_of(item) in needed and item["kind"] != "Namespace":
            raise item.invalid(f"the {item['kind']} {item.name} is in --needs, too")
