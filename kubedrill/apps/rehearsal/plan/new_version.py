"""Decide what a rehearsal can measure while it upgrades an application to a new version.

The rows are planned for the old version, and then narrowed to what both versions have.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.apps.rehearsal.plan import service_probes
from kubedrill.apps.rehearsal.plan.manifests import Manifests
from kubedrill.apps.rehearsal.plan.routing import PlannedRoutes
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cluster.manifests import ports
from kubedrill.cluster.manifests.metadata import key_of, namespaced_name
from kubedrill.cluster.manifests.workloads import Inventory
from kubedrill.drill.judge.services.record import RowKind, TableRow
from kubedrill.drill.probes import own_service
from kubedrill.drill.results.doubts import Doubt
from kubedrill.system.errors import KubedrillError

# The name for `--accept` of a release that could not be played.
RELEASE_OMISSION = "release"
# Notes for the report.
OLD_VERSION_FAILED_NOTE = "the old version does not run here, so the release was not measured"
UNCHANGED_NOTE = (
    "the release is not measured: both versions have the same manifests and image tags; "
    "if you build the images, give each version a tag of its own"
)
SAME_IMAGES_NOTE = (
    "one image tag stands for both versions, so only the change of the manifests is measured; "
    "if you build the images, give each version a tag of its own"
)


class NothingToRelease(KubedrillError):
    """The files show that a release cannot be measured. That says nothing about the new version."""


@dataclass(frozen=True)
class Upgrade:
    """The new version, for a plan that installs the old one.

    Args:
        rows: the rows that the new version would have by itself.
        routes: the routes of the new version.
    """

    manifests: Manifests
    rows: Rows
    routes: PlannedRoutes

    def narrow_routes(self, routes: PlannedRoutes) -> PlannedRoutes:
        """Return those routes of the old version that the new version has, too."""
        names = [route.name for route in self.routes.all]
        notes = [f"in the old version, {text}" for text in routes.broken]
        for route in routes.all:
            if route.name not in names:
                notes.append(f"the route {route.name} is not measured: the new version lacks it")
        staying = tuple(route for route in routes.all if route.name in names)
        omissions = [Doubt("old-version", note) for note in notes]
        return PlannedRoutes(staying, (*routes.omissions, *omissions), self.routes.broken)

    def narrow_rows(self, rows: Rows, old: Inventory) -> Rows:
        """Return the old version's rows, without those whose workloads the new version removes."""
        staying = []
        omissions = list(rows.omissions)
        for row in rows.all:
            if self._is_removed(row, old):
                text = f"{row.name} is not measured: the new version lacks its pods"
                omissions.append(Doubt("old-version", text))
            else:
                staying.append(row)
        narrowed = replace(rows, all=tuple(staying), omissions=tuple(omissions))
        for row in staying:
            new_probe = self.rows.probes.get(row.name)
            is_derived = row.kind in (RowKind.HEALTH, RowKind.REQUEST)
            if is_derived and new_probe and new_probe.text != rows.probes[row.name].text:
                # The versions have different readiness paths. A request through the Service may
                # reach a pod of either version, so fall back to a plain TCP connection.
                narrowed = narrowed.with_tcp_connection_only(row.name)
        return narrowed

    def _is_removed(self, row: TableRow, old: Inventory) -> bool:
        """Return whether the new version lacks all workloads behind a row.

        A Service that is only renamed keeps its row: its old clients would notice.
        """
        new = self.manifests.inventory
        # In a row of pods, `service` is the workload's name.
        if row.kind is RowKind.PODS:
            workloads = [workload for workload in old.workloads if str(workload) == row.service]
        else:
            key = ("Service", *row.service.split("/"))
            service = None if key in new.by_key else old.by_key.get(key)
            workloads = old.list_backends(service) if service else []
        return bool(workloads) and all(key_of(item.item) not in new.by_key for item in workloads)

    def list_retired(self, rows: Rows, old: Inventory) -> list[str]:
        """Return the rows whose Service or port only the old version has."""
        lacking = _list_ports(old) - _list_ports(self.manifests.inventory)
        retired = []
        for name, probe in rows.probes.items():
            service = old.by_key.get(("Service", *own_service.read_namespace_and_name(probe)))
            service_name = service_probes.get_service_name(probe)
            port = own_service.find_port(probe, service)
            if (service_name, port) in lacking:
                retired.append(name)
        return retired


def _list_ports(inventory: Inventory) -> set[tuple[str, int]]:
    service_ports = set()
    for service in inventory.services:
        service_ports |= {
            (namespaced_name(service), port["port"])
            for port in ports.list_tcp_ports(service["spec"])
        }
    return service_ports


def narrow_settings(settings: Settings, old: Inventory, new: Inventory) -> Settings:
    """Return the settings without requests to Services and ports that only the new version has."""
    added = _list_ports(new) - _list_ports(old)

    def without_added_ports(texts: Sequence[str]) -> tuple[str, ...]:
        """Return the requests, such as 'shop/web:80/', except those to a port in `added`."""
        staying = []
        for text in texts:
            probe = service_probes.parse_request(text, settings)
            key = ("Service", *own_service.read_namespace_and_name(probe))
            port = own_service.find_port(probe, old.by_key.get(key) or new.by_key.get(key))
            port = port or own_service.find_port(probe, new.by_key.get(key))
            if (service_probes.get_service_name(probe), port) not in added:
                staying.append(text)
        return tuple(staying)

    new_workloads = set(map(str, new.workloads)) - set(map(str, old.workloads))
    clients = []
    for client in settings.clients:
        service_key = ("Service", *client.service.split("/"))
        has_service = service_key in old.by_key or service_key in new.by_key
        if has_service and not client.is_for_workload:
            is_in_old_version = bool(without_added_ports([client.service]))
        else:
            is_in_old_version = client.service not in new_workloads
        if is_in_old_version:
            clients.append(client)
    return replace(
        settings,
        service=without_added_ports(settings.service),
        slow=without_added_ports(settings.slow),
        clients=tuple(clients),
    )


def are_alike(old: Manifests, new: Manifests) -> bool:
    """Return whether two versions have the same objects and hooks, in any order."""
    # Values that the chart generates at random differ in a real upgrade, although these objects
    # have been given the old values.
    if any(item.random_keys for item in new.objects):
        return False
    before = sorted(old.with_later_hooks().namespaced_objects, key=key_of)
    after = sorted(new.with_later_hooks().namespaced_objects, key=key_of)
    return before == after
