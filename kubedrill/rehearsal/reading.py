"""Step 1: read and check the user's input. A mistake costs no cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubedrill.application import charts, objects, omissions, rendering
from kubedrill.application.metadata import key_of
from kubedrill.application.objects import Installation
from kubedrill.application.workloads import Inventory
from kubedrill.errors import InvalidSpec
from kubedrill.kube import namespaces
from kubedrill.probes import own_service
from kubedrill.rehearsal import limits, routing, rows
from kubedrill.rehearsal.events import EVENTS, Event
from kubedrill.rehearsal.limits import Limits
from kubedrill.rehearsal.manifests import Manifests
from kubedrill.rehearsal.probes import service_of
from kubedrill.rehearsal.record import RowKind
from kubedrill.rehearsal.routing import Doors
from kubedrill.rehearsal.rows import Rows
from kubedrill.rehearsal.settings import Settings
from kubedrill.results.run import Cell
from kubedrill.scenario import Scenario
from kubedrill.scenario.request_rules import FAILURES

# The name of the run that plays the events.
NAME = "rehearse"


@dataclass(frozen=True)
class Plan:
    """The valid input of a rehearsal.

    Args:
        needs: what is installed first, and is not judged.
        omissions: lines on what is left out of the files.
        drills: those that `--event` names besides the events.
        rows: lacks those of the doors until `with_routes` adds them.
    """

    settings: Settings
    manifests: Manifests
    needs: Manifests
    omissions: Sequence[str]
    events: Sequence[Event]
    drills: Sequence[Scenario]
    limits: Limits
    rows: Rows = Rows()  # noqa: RUF009
    doors: Doors = Doors()  # noqa: RUF009

    @property
    def may_get_services(self) -> bool:
        """Whether an operator may create Services that the files lack."""
        has_operator = bool(self.needs.objects) or self.manifests.defines_kinds
        return has_operator and self.manifests.has_custom_kinds

    def images(self) -> list[str]:
        """Return the images of all containers and clients, each once."""
        of_clients = [client.image for client in self.settings.clients]
        return list(dict.fromkeys([*self.needs.images(), *self.manifests.images(), *of_clients]))

    def called_ports(self) -> set[tuple[str, int | None]]:
        """Return the Services and ports that are called. A client may call any port: None."""
        called: set[tuple[str, int | None]] = set()
        for probe in self.rows.in_probe_pod.values():
            has_port = ":" in probe.text.partition("/")[2].partition("/")[0]
            called.add((service_of(probe), own_service.port(probe, None) if has_port else None))
        for door in self.doors.all:
            called |= {(door.backend, door.backend_port), (door.controller, door.port)}
        return called | {(client.service, None) for client in self.settings.clients}

    @property
    def runs(self) -> list[Scenario | None]:
        """What each run plays. All events share the first one, for which None stands."""
        return [None, *self.drills] if self.events else [*self.drills]

    def with_fixes(self) -> Plan:
        """Return the same plan for the patched manifests."""
        return replace(self, manifests=self.manifests.fixed())

    def aimed_at(self, inventory: Inventory, *, more_rows: bool) -> Plan:
        """Return the plan with the rows, doors and limits of an application's objects.

        Raises:
            InvalidSpec: a Service or a limit is not valid.
        """
        found = rows.of_application(inventory, self.settings, operators=more_rows)
        controllers = [self.manifests.inventory, self.needs.inventory]
        doors = routing.find_doors(self.manifests.inventory, inventory.services, controllers)
        names = routing.rows_of(doors.all, self.settings).followed_by(found).by_name()
        event_names = [*EVENTS, *(drill.name for drill in self.drills)]
        given = limits.parse_within(self.settings.within, names, event_names, more_rows=more_rows)
        slow_rows = [row.name for row in found.of_kind(RowKind.SLOW)]
        for limit in given:
            if limit.row in slow_rows and limit.kind != FAILURES:
                example = f'write a percentage: --within "{limit.row} 5%"'
                raise InvalidSpec("--within: a slow request has no limit in time", todo=[example])
        return replace(self, rows=found, doors=doors, limits=replace(self.limits, given=given))

    def as_installed(self, inventory: Inventory) -> Plan:
        """Return the plan with the Services that operators have created in the cluster."""
        return self.aimed_at(inventory, more_rows=False) if self.may_get_services else self

    def with_routes(self, routes: Rows) -> Plan:
        """Return the plan with the rows of the doors that work, above all others."""
        return replace(self, rows=routes.followed_by(self.rows))


def read(settings: Settings, drills: Sequence[Scenario]) -> Plan:
    """Return the plan of a rehearsal.

    Raises:
        InvalidSpec: a file, a Service, a limit or the baseline is not valid.
    """
    needed = _read_needs(settings)
    chart = charts.of_flags(settings.chart, settings.values, needed.objects)
    installation = objects.read(settings.filename, settings.namespace, chart)
    manifests = Manifests(installation.objects, settings.namespace, settings.allow)
    needs = Manifests(needed.objects, settings.namespace)
    _require_own_namespaces(manifests)
    _require_own_namespaces(needs)
    _require_apart(manifests, needs)
    baseline: tuple[Cell, ...] = ()
    if settings.baseline:
        baseline = limits.read_baseline(Path(settings.baseline).expanduser())
    chosen = dict.fromkeys(settings.event or EVENTS)
    events = [EVENTS[name] for name in chosen if name in EVENTS]
    left_out = omissions.describe([*needed.omissions, *installation.omissions])
    plan = Plan(settings, manifests, needs, left_out, events, drills, Limits(baseline=baseline))
    return plan.aimed_at(manifests.inventory, more_rows=plan.may_get_services)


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
    for item in manifests.placed:
        key = "name" if item["kind"] == "Namespace" else "namespace"
        namespace = item["metadata"][key]
        if namespace in (namespaces.DRILLS, namespaces.PROBES):
            raise item.invalid(f"drills use and delete the namespace {namespace}")


def _require_apart(manifests: Manifests, needs: Manifests) -> None:
    needed = {key_of(item) for item in needs.placed}
    for item in manifests.placed:
        if key_of(item) in needed and item["kind"] != "Namespace":
            raise item.invalid(f"the {item['kind']} {item.name} is in --needs, too")
