"""Read and validate all input of the `rehearse` command, before any cluster is created."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from kubedrill.apps.rehearsal.plan import given_limits, new_version, routing, rows
from kubedrill.apps.rehearsal.plan.controller_settings import ControllerLimits
from kubedrill.apps.rehearsal.plan.manifests import Manifests
from kubedrill.apps.rehearsal.plan.new_version import Upgrade
from kubedrill.apps.rehearsal.plan.routing import PlannedRoutes
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.service_probes import get_service_name
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play.events import EVENTS, Event
from kubedrill.cluster.kube import namespaces
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.manifests import objects, omissions
from kubedrill.cluster.manifests.metadata import key_of, namespaced_name
from kubedrill.cluster.manifests.objects import Installation
from kubedrill.cluster.manifests.omissions import Omission
from kubedrill.cluster.manifests.releases import charts, versions
from kubedrill.cluster.manifests.sources import rendering
from kubedrill.cluster.manifests.workloads import Inventory
from kubedrill.drill.judge.limits import FAILURES, LATENCY
from kubedrill.drill.judge.services.record import Advice, GivenLimit, RowKind, UserLimits
from kubedrill.drill.probes import own_service
from kubedrill.drill.results.doubts import Doubt, OmissionKind
from kubedrill.drill.results.run import Cell
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.settings import read_pairs
from kubedrill.drill.run.twins import shape
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home

# The name of the run that plays the events.
EVENTS_RUN_NAME = "rehearse"
NO_CONTROLLER_DRILL = Doubt(
    "chosen",
    "`reactions` and `controllers` are not used: they are for drills of controllers, such as "
    "--event api-outage",
)


@dataclass(frozen=True)
class RehearsalPlan:
    """The valid input of a rehearsal.

    Args:
        omissions: the settings and events that are skipped.
        skipped: the files and objects that are not installed.
        drills: the drills that `--event` names.
        other_drills: the names of those that `scenario` runs. Limits may name them, too.
        rows: the rows of the table. `with_routes` adds the rows of the routes later.
        routes: the rules of Ingresses and HTTPRoutes that are measured.
        release: a nested plan for the events that need `--from`. It runs first.
        upgrade: the new version. Only the nested plan has it; that plan's `manifests` are the old
            version.
        old_services: the names of the old version's Services, which `--within` may name, too.
        notes: what was assumed about the old version.
        controller_times: by drill, the seconds that each Kubernetes controller and each of the
            user's `reactions` took in the earlier rehearsal of `--baseline`.
    """

    settings: Settings
    manifests: Manifests
    prerequisites: Manifests
    omissions: Sequence[Doubt]
    events: Sequence[Event]
    drills: Sequence[Scenario]
    limits: UserLimits
    skipped: Sequence[Omission] = ()
    accepted_omissions: Sequence[str] = ()
    rows: Rows = Rows()  # noqa: RUF009
    routes: PlannedRoutes = PlannedRoutes()  # noqa: RUF009
    release: RehearsalPlan | None = None
    upgrade: Upgrade | None = None
    old_services: Sequence[str] = ()
    notes: Sequence[str] = ()
    controller_times: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    other_drills: Sequence[str] = ()

    @property
    def advice(self) -> tuple[Advice, ...]:
        """The `checkup` findings that the report may cite; in a release, the new version's."""
        if self.upgrade:
            return self.upgrade.manifests.advice
        return self.manifests.advice

    @property
    def tests_controllers(self) -> bool:
        """Whether one of the drills tests controllers."""
        return any(drill.controllers for drill in self.drills)

    @property
    def operator_may_add_services(self) -> bool:
        """Whether an operator may create Services that the files lack."""
        has_operator = bool(self.prerequisites.objects) or self.manifests.has_crds
        return has_operator and self.manifests.has_custom_kinds

    @property
    def takes_nodes_away(self) -> bool:
        """Whether an event or a drill may drain or kill a node, with the pods of others."""
        return any(event.needs_second_node for event in self.events) or bool(self.drills)

    def is_requested(self, event: Event) -> bool:
        """Return whether the user has named an event, in `--event` or in a limit."""
        limited = {limit.event for limit in self.limits.given}
        return event.kind.name in (*self.settings.event, *limited)

    def is_optional(self, event: Event) -> bool:
        """Return whether an event is played only if the application turns out to need it."""
        return event.needs_webhook and not self.is_requested(event)

    def list_kernel_needs(self) -> dict[str, tuple[str, ...]]:
        """Return the kernel features needed by each drill, and by each event the user asked for."""
        needs_by_event = {}
        for plan, drill in self.runs:
            if drill:
                needs_by_event[drill.name] = drill.kernel
                continue
            for event in filter(plan.is_requested, plan.events):
                needs_by_event[event.kind.name] = event.kernel
        return needs_by_event

    def images(self) -> list[str]:
        """Return the images of all containers and clients, each once."""
        client_images = [client.image for client in self.settings.clients]
        images = [*self.prerequisites.images(), *self.manifests.images(), *client_images]
        if self.release:
            assert self.release.upgrade, "this is the plan of a release"
            for version in (self.release.upgrade.manifests, self.release.manifests):
                images += version.with_later_hooks().images()
        return list(dict.fromkeys(images))

    def list_called_ports(self) -> set[tuple[str, int | None]]:
        """Return the Services and ports that the measurements call. None stands for any port."""
        called: set[tuple[str, int | None]] = set()
        for probe in self.rows.probe_pod_requests.values():
            called.add((get_service_name(probe), own_service.read_port_number(probe)))
        for route in self.routes.all:
            called |= {(route.backend, route.backend_port), (route.controller, route.port)}
        services = [client.service for client in self.settings.clients]
        # A client may also call a prerequisite, such as a message broker.
        if services:
            services += map(namespaced_name, self.prerequisites.inventory.services)
        # A client that names a workload may reach it through any Service.
        if self.rows.workloads_by_client:
            services += map(namespaced_name, self.manifests.inventory.services)
        return called | {(service, None) for service in services}

    @property
    def runs(self) -> list[tuple[RehearsalPlan, Scenario | None]]:
        """The plan and the drill of each run. A run without a drill plays its plan's events."""
        plans_with_events = [plan for plan in (self.release, self) if plan and plan.events]
        event_runs = [(plan, None) for plan in plans_with_events]
        drill_runs = [(self, drill) for drill in self.drills]
        return [*event_runs, *drill_runs]

    def with_fixes(self) -> RehearsalPlan:
        """Return the same plan for the patched manifests."""
        if self.upgrade:
            fixed = replace(self.upgrade, manifests=self.upgrade.manifests.with_fixes_applied())
            return replace(self, upgrade=fixed)
        release = self.release.with_fixes() if self.release else None
        return replace(self, manifests=self.manifests.with_fixes_applied(), release=release)

    def with_rows_for(self, inventory: Inventory, *, allow_unknown: bool) -> RehearsalPlan:
        """Return the plan with the rows, routes and limits for the objects in `inventory`.

        Args:
            allow_unknown: whether an operator may still create Services, so that unknown names in
                the settings are allowed.
        """
        needed_services = list(map(namespaced_name, self.prerequisites.inventory.services))
        own_rows = rows.plan_rows(
            inventory,
            self.settings,
            allow_unknown=allow_unknown,
            prerequisite_services=needed_services,
        )
        all_drills_test_controllers = {drill.controllers for drill in self.drills} == {True}
        if not self.events and all_drills_test_controllers:
            own_rows = rows.reword_for_controller_drill(own_rows)
        with_ingress_controllers = [self.manifests.inventory, self.prerequisites.inventory]
        routes = routing.plan_routes(
            self.manifests.inventory, inventory.services, with_ingress_controllers
        )
        if self.upgrade:
            own_rows = self.upgrade.narrow_rows(own_rows, self.manifests.inventory)
            routes = self.upgrade.narrow_routes(routes)
            allow_unknown = True  # a limit may be for a row that only the new version has
        rows_by_name = (
            routing.build_rows(routes.all, self.settings).followed_by(own_rows).map_limit_names()
        )
        limits = self._resolve_limits(
            inventory, own_rows, rows_by_name, allow_unknown=allow_unknown
        )
        return replace(self, rows=own_rows, routes=routes, limits=limits)

    def _resolve_limits(
        self,
        inventory: Inventory,
        own_rows: Rows,
        rows_by_name: dict[str, list[str]],
        *,
        allow_unknown: bool,
    ) -> UserLimits:
        """Return the limits, with the names in `--within` and `--accept` resolved to rows."""
        rows_by_name = {name: [] for name in self.old_services} | rows_by_name
        event_names = [*EVENTS, *(drill.name for drill in self.drills), *self.other_drills]
        given_row_limits = given_limits.parse_within(
            self.settings.within, rows_by_name, event_names, allow_unknown=allow_unknown
        )
        _require_suitable_limits(given_row_limits, own_rows)
        # Only a workload without a Service has a row of its own.
        rows_by_workload = dict.fromkeys(map(str, inventory.workloads), "")
        rows_by_workload |= {row.service: row.name for row in own_rows.filter_by_kind(RowKind.PODS)}
        accepted = given_limits.parse_accept(
            self.settings.accept, rows_by_workload, allow_unknown=allow_unknown
        )
        return replace(self.limits, given=given_row_limits, accepted=accepted)

    def require_rows_for_limits(self) -> None:
        """Raise InvalidSpec if no run has a row for a limit, so that nothing would check it."""
        plans = [plan for plan, _ in self.runs]
        events = [event.kind.name for plan in plans for event in plan.events]
        # A limit that names no event has the event ''.
        played = {"", *events, *(drill.name for drill in self.drills), *self.other_drills}
        measured = {limit.name for plan in plans for limit in plan.limits.given if limit.row}
        for limit in self.limits.given:
            if limit.event in played and limit.name not in measured:
                notes = []
                for plan in plans:
                    notes += [item.text for item in (*plan.rows.omissions, *plan.routes.omissions)]
                raise InvalidSpec(
                    f"--within: no row measures {limit.name}, so its limit cannot be checked",
                    evidence=[note for note in dict.fromkeys(notes) if limit.name in note],
                    todo=["remove the limit, or name a request with --service"],
                )

    def with_operator_services(self, inventory: Inventory) -> RehearsalPlan:
        """Return the plan with the Services that operators have created in the cluster."""
        if not self.operator_may_add_services:
            return self
        plan = self.with_rows_for(inventory, allow_unknown=False)
        if not self.upgrade:
            plan.require_rows_for_limits()
        return plan

    def without_routes(self) -> RehearsalPlan:
        if not (self.routes.all or self.routes.broken or self.routes.omissions):
            return self
        text = "this drill sends its requests to the Services directly, and measures no routes"
        return replace(self, routes=PlannedRoutes(omissions=(Doubt("request", text),)))

    def without_clients(self) -> RehearsalPlan:
        """Return the plan without the user's clients, each of which becomes an omission."""
        client_rows = self.rows.filter_by_kind(RowKind.CLIENT)
        found = [
            Doubt("untested", f"this drill cannot run your client of {name}", f"client:{name}")
            for name in (row.service for row in client_rows)
        ]
        rows = replace(
            self.rows,
            all=tuple(row for row in self.rows.all if row not in client_rows),
            omissions=(*self.rows.omissions, *found),
        )
        return replace(self, settings=replace(self.settings, clients=()), rows=rows)

    def with_routes(self, route_rows: Rows) -> RehearsalPlan:
        """Return the plan with the rows of the routes that work, above all others."""
        return replace(self, rows=route_rows.followed_by(self.rows))


def _require_suitable_limits(given_row_limits: Sequence[GivenLimit], own_rows: Rows) -> None:
    """Raise InvalidSpec if a limit of `--within` is of a kind that its row cannot show."""
    slow_rows = [row.name for row in own_rows.filter_by_kind(RowKind.SLOW)]
    pod_rows = [row.name for row in own_rows.filter_by_kind(RowKind.PODS)]
    for limit in given_row_limits:
        if limit.row in pod_rows and limit.kind == LATENCY:
            raise InvalidSpec(f"--within: {limit.row} gets no requests, so it has no latency")
        if limit.row in slow_rows and limit.kind != FAILURES:
            example = f"write a percentage: --within {shlex.quote(f'{limit.row} 5%')}"
            raise InvalidSpec("--within: a slow request has no limit in time", todo=[example])


def read(
    settings: Settings, drills: Sequence[Scenario], other_drills: Sequence[str] = ()
) -> RehearsalPlan:
    plan = _build_plan(settings, drills, other_drills)
    # If operators may create Services, `with_operator_services` makes this check after the
    # installation.
    if not plan.operator_may_add_services:
        plan.require_rows_for_limits()
    return plan


def _build_plan(
    settings: Settings, drills: Sequence[Scenario], other_drills: Sequence[str]
) -> RehearsalPlan:
    """Read the manifests, choose the events, and plan the rows and the release."""
    needed = _read_needs(settings)
    app_versions = _read_versions(settings, needed)
    settings = replace(settings, namespace=app_versions.namespace)
    manifests, needs = _build_manifests(settings, app_versions, needed)
    baseline = _read_baseline_cells(settings)
    # Without `--event`, all events are chosen. The names in it that are no events are drills.
    chosen_names = dict.fromkeys(settings.event or EVENTS)
    chosen_events = [EVENTS[name] for name in chosen_names if name in EVENTS]
    events = [event for event in chosen_events if not event.needs_old_version]
    skipped = [*needed.omissions, *app_versions.new.omissions]
    unused = []
    is_for_controllers = settings.reactions or settings.controllers != ControllerLimits()
    if is_for_controllers and not any(drill.controllers for drill in drills):
        unused.append(NO_CONTROLLER_DRILL)
    # To ask for more nodes than the twin's source has is to accept them.
    chosen_keys = read_pairs(settings.chosen_cluster_settings) if settings.twin else ()
    accepted = (*settings.accept, *shape.list_requested(chosen_keys, has_endpoint=False))
    limits = UserLimits(baseline=baseline, real_requests=settings.real_requests)
    plan = RehearsalPlan(settings, manifests, needs, unused, events, drills, limits, skipped)
    accepted_omissions = given_limits.list_accepted_omissions(accepted)
    plan = replace(plan, accepted_omissions=accepted_omissions, other_drills=other_drills)
    if settings.baseline and plan.tests_controllers:
        times = given_limits.read_controller_times(expand_home(settings.baseline))
        plan = replace(plan, controller_times=times)
    if app_versions.old:
        services = [item for item in app_versions.old.objects if item["kind"] == "Service"]
        placed = Manifests(services, settings.namespace).namespaced_objects
        plan = replace(plan, old_services=list(map(namespaced_name, placed)))
    plan = plan.with_rows_for(manifests.inventory, allow_unknown=plan.operator_may_add_services)
    return _plan_release_events(plan, chosen_events, app_versions)


def _build_manifests(
    settings: Settings, app_versions: versions.Versions, needed: Installation
) -> tuple[Manifests, Manifests]:
    """Return the application and its prerequisites, after checking that both can be installed."""
    installation = app_versions.new
    manifests = Manifests(
        installation.objects,
        settings.namespace,
        settings.allow,
        installation.later_hooks,
        chart=app_versions.chart,
    )
    needs = Manifests(needed.objects, settings.namespace)
    _require_no_reserved_namespace(manifests)
    _require_no_reserved_namespace(needs)
    _require_no_overlap(manifests, needs)
    return manifests, needs


def _read_versions(settings: Settings, needed: Installation) -> versions.Versions:
    """Read the application's manifests or chart, and the old version that `--from` names."""
    sources = versions.Sources(
        filename=settings.filename,
        chart=settings.chart,
        values=settings.values,
        namespace=settings.namespace,
        old=settings.from_,
        installed=needed.objects,
        settings=settings.set,
        kubernetes=_find_chosen_version(settings) if settings.chart else "",
        release=settings.release_name,
    )
    return versions.read(sources)


def _find_chosen_version(settings: Settings) -> str:
    """Return the version of Kubernetes that the user or the twin sets; '' if neither does."""
    chosen = read_pairs(settings.chosen_cluster_settings)
    if not ("kubernetes" in chosen or settings.twin):
        return ""
    twin = expand_home(settings.twin) if settings.twin else None
    return spec_loader.load(twin, chosen).version()


def _plan_release_events(
    plan: RehearsalPlan, chosen_events: Sequence[Event], app_versions: versions.Versions
) -> RehearsalPlan:
    """Add the release to a plan, if there is an old version and an event that needs it."""
    settings = plan.settings
    release_events = [event.kind.name for event in chosen_events if event.needs_old_version]
    if release_events and app_versions.old:
        return _with_release(plan, app_versions, rolls_back="rollback" in release_events)
    if release_events and settings.event:
        todo = ["add --from origin/main, or --from with its files or its chart"]
        raise InvalidSpec(f"the event {release_events[0]} needs the old version", todo=todo)
    if settings.from_ and not release_events:
        unused = "--from is not used: it is for --event release and --event rollback"
        return replace(plan, omissions=[*plan.omissions, Doubt("chosen", unused)])
    return plan


def _read_baseline_cells(settings: Settings) -> tuple[Cell, ...]:
    """Return the results of the earlier rehearsal that `--baseline` names."""
    if not settings.baseline:
        return ()
    return given_limits.read_baseline(expand_home(settings.baseline))


def _with_release(
    plan: RehearsalPlan, app_versions: versions.Versions, *, rolls_back: bool
) -> RehearsalPlan:
    """Return the plan with a nested plan for the release, or with a note on why it has none."""
    settings = plan.settings
    old, new = _build_both_versions(plan, app_versions)
    events = [EVENTS["release"]]
    if rolls_back:
        events.append(EVENTS["rollback"])
    release = replace(
        plan,
        settings=new_version.narrow_settings(settings, old.inventory, new.inventory),
        manifests=old,
        omissions=_list_release_omissions(app_versions, old, new),
        notes=app_versions.notes,
        skipped=(),
        events=events,
        drills=(),
        upgrade=Upgrade(new, plan.rows, plan.routes),
    )
    # The release cannot be measured if the versions are identical, or if the old one is invalid.
    if new_version.are_alike(old, new):
        return _without_release(plan, "old-version", new_version.UNCHANGED_NOTE)
    try:
        release = release.with_rows_for(
            old.inventory, allow_unknown=release.operator_may_add_services
        )
        skipped = [item for item in plan.skipped if item.reason != objects.NEVER_INSTALLED]
        return replace(plan, release=release, skipped=skipped)
    except InvalidSpec as error:
        problem = f"the release was not measured: in the old version, {error.what}"
    return _without_release(plan, "untested" if old.objects else "old-version", problem)


def _build_both_versions(
    plan: RehearsalPlan, app_versions: versions.Versions
) -> tuple[Manifests, Manifests]:
    """Return the old version as it is installed, and the new one as an upgrade renders it."""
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
    _require_no_reserved_namespace(old)
    new = replace(
        plan.manifests,
        objects=app_versions.upgraded.objects,
        later_hooks=app_versions.upgraded.later_hooks,
        previous=old.inventory,
    )
    return old, new


def _list_release_omissions(
    app_versions: versions.Versions, old: Manifests, new: Manifests
) -> list[Doubt]:
    """Return what the release leaves unmeasured."""
    assert app_versions.old, "--from names the old version"
    # Hooks that `helm install` skips are no omission here: they run in the upgrade, or never.
    omitted = [*app_versions.new.omissions, *app_versions.old.omissions]
    lines = omissions.describe(item for item in omitted if item.reason != objects.NEVER_INSTALLED)
    unmeasured = [Doubt("object", line) for line in lines]
    if set(old.images()) == set(new.images()):
        unmeasured.append(Doubt("old-version", new_version.SAME_IMAGES_NOTE))
    return unmeasured


def _without_release(plan: RehearsalPlan, kind: OmissionKind, problem: str) -> RehearsalPlan:
    """Return the plan with the release as an omission. Raise if it was asked for."""
    if plan.settings.event:
        raise new_version.NothingToRelease(problem)
    omission = Doubt(kind, problem, new_version.RELEASE_OMISSION)
    return replace(plan, omissions=[*plan.omissions, omission])


def _read_needs(settings: Settings) -> Installation:
    """Return the objects of `--needs`. A chart has its default values."""
    needed_charts = []
    paths = []
    for path in settings.needs:
        if rendering.is_chart(path):
            needed_charts += charts.build_from_flags(path)
        else:
            paths.append(path)
    return objects.read(paths, settings.namespace, needed_charts)


def _require_no_reserved_namespace(manifests: Manifests) -> None:
    """Raise InvalidSpec if an object uses a namespace that is reserved for kubedrill."""
    for item in manifests.namespaced_objects:
        key = "name" if item["kind"] == "Namespace" else "namespace"
        namespace = item["metadata"][key]
        if namespace in (namespaces.DRILLS, namespaces.PROBES):
            raise item.invalid(f"drills use and delete the namespace {namespace}")


def _require_no_overlap(manifests: Manifests, needs: Manifests) -> None:
    needed = {key_of(item) for item in needs.namespaced_objects}
    for item in manifests.namespaced_objects:
        if key_of(item) in needed and item["kind"] != "Namespace":
            raise item.invalid(f"the {item['kind']} {item.name} is in --needs, too")
