"""The rows of a rehearsal's table: routes first, then Services, then other workloads. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from kubedrill.application.metadata import named
from kubedrill.application.workloads import Inventory
from kubedrill.errors import InvalidSpec
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.evidence import RowKind, TableRow
from kubedrill.rehearsal.judge.limits import ALL
from kubedrill.rehearsal.plan import service_probes
from kubedrill.rehearsal.plan.settings import Settings


@dataclass(frozen=True)
class Rows:
    """What a rehearsal measures.

    Args:
        probes: by row. That of a client names its Service, and is not sent. Ready pods have none.
        unprobed: the Services without a row.
        notes: one for each Service or route that is not measured.
    """

    all: tuple[TableRow, ...] = ()
    probes: Mapping[str, OwnService] = field(default_factory=dict)
    unprobed: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def in_probe_pod(self) -> dict[str, OwnService]:
        """The probes that the probe pod sends, by row."""
        sent = [row for row in self.all if row.kind not in (RowKind.CLIENT, RowKind.PODS)]
        return {row.name: self.probes[row.name] for row in sent}

    def of_kind(self, kind: RowKind) -> list[TableRow]:
        """Return the rows of one kind."""
        return [row for row in self.all if row.kind is kind]

    def list_kept_probes(self) -> dict[str, OwnService]:
        """Return by row the probes that send its request over kept connections."""
        kept = {}
        for row in self.all:
            if row.may_keep_connections:
                probe = self.probes[row.name]
                label = f"{probe.name} on kept connections"
                kept[row.name] = replace(probe, mode=own_service.KEPT, label=label, number=1)
        return kept

    def with_kept_lanes(self, lanes: Mapping[str, str]) -> Rows:
        """Return the rows with the lanes of `list_kept_probes`."""
        rows = [replace(row, kept_lane=lanes.get(row.name, "")) for row in self.all]
        return replace(self, all=tuple(rows))

    def followed_by(self, other: Rows) -> Rows:
        """Return these rows above some others."""
        return Rows(
            self.all + other.all,
            {**self.probes, **other.probes},
            self.unprobed + other.unprobed,
            self.notes + other.notes,
        )

    def by_name(self) -> dict[str, list[str]]:
        """Return the rows that each name in `--within` means. A Service also means its routes."""
        meant: dict[str, list[str]] = {name: [] for name in (ALL, *self.unprobed)}
        for row in self.all:
            names = [row.name]
            if row.kind not in (RowKind.PODS, RowKind.SLOW):
                names += [ALL, row.service]
            if row.kind not in (RowKind.PODS, RowKind.SLOW, RowKind.ROUTE):
                names += _list_names(self.probes[row.name])
            for name in dict.fromkeys(names):
                meant.setdefault(name, []).append(row.name)
        return meant


def _list_names(probe: OwnService) -> list[str]:
    """Return the ways to name a probe: shop/cart:80 is shop/cart:80/ready, too."""
    ends = [match.start() for match in re.finditer("[:/]|$", probe.text)]
    return [probe.name, *(probe.text[:end] for end in ends[1:])]


def of_application(inventory: Inventory, settings: Settings, *, operators: bool) -> Rows:
    """Return the rows of an application's Services, and of its workloads without one.

    Args:
        operators: whether further Services may appear, so that unknown names are no mistake.

    Raises:
        InvalidSpec: a setting names none of the Services, or there is nothing to probe.
    """
    found, notes = service_probes.of(inventory, settings, operators=operators)
    with_client = {client.service for client in settings.clients}
    given = {probe.text for probe in service_probes.read_given(settings)}
    rows = []
    chosen = {}
    for name, probe in found.items():
        if probe.text in given or service_probes.service_of(probe) not in with_client:
            rows.append(_describe(name, probe, is_given=probe.text in given))
            chosen[name] = probe
    for slow in service_probes.read_slow(inventory, settings, operators=operators):
        probe = own_service.beside(slow, chosen.values())
        row = _describe(probe.name, probe, is_given=True)
        rows.append(replace(row, request=f"slow {row.request}", kind=RowKind.SLOW))
        chosen[probe.name] = probe
    services = [named(service) for service in inventory.services]
    for client in settings.clients:
        service_probes.require_known(client.service, services, operators=operators)
        name = f"{client.service} (client)" if client.service in chosen else client.service
        probe = replace(own_service.of_service(client.service), label=f"{client.service} client")
        chosen[name] = probe
        rows.append(TableRow(name, client.service, probe.lane, "your client", RowKind.CLIENT))
    if not rows and not operators:
        limit = f"a rehearsal probes 1 to {service_probes.MAX_PROBES} Services"
        raise InvalidSpec(
            f"{limit}, but the manifests have 0 with pods",
            evidence=notes,
            todo=["name the files of one application, with its Services"],
        )
    probed = {row.service for row in rows}
    rows += _of_unserved_workloads(inventory, probed)
    unprobed = tuple(name for name in services if name not in probed)
    return Rows(tuple(rows), chosen, unprobed, tuple(notes))


def _describe(name: str, probe: OwnService, *, is_given: bool) -> TableRow:
    """Return the row of a probe, with its request in words."""
    service = service_probes.service_of(probe)
    address = urlsplit(own_service.located(probe, None).url)
    if address.scheme == "tcp":
        return TableRow(name, service, probe.lane, "only connects", RowKind.CONNECTION)
    if address.scheme.startswith("grpc"):
        return TableRow(name, service, probe.lane, "gRPC health check", RowKind.HEALTH)
    if is_given:  # its path may hold a token
        path = own_service.shown(f"http://{address.netloc}{address.path}").partition(
            address.netloc
        )[2]
        return TableRow(name, service, probe.lane, f"GET {path}")
    if address.path == "/":
        return TableRow(name, service, probe.lane, "GET /")
    return TableRow(name, service, probe.lane, f"health check {address.path}", RowKind.HEALTH)


def _of_unserved_workloads(inventory: Inventory, probed: Collection[str]) -> list[TableRow]:
    rows = {}
    for workload in inventory.workloads:
        is_served = any(named(service) in probed for service in workload.services)
        # A DaemonSet has a pod on each other node, and a custom kind needs its controller.
        if is_served or not workload.replicas or workload.kind not in ("Deployment", "StatefulSet"):
            continue
        name = f"{workload} (pods)" if str(workload) in probed else str(workload)
        lane = f"pods-{workload.namespace}.{workload.name}"
        rows[name] = TableRow(name, str(workload), lane, "a pod is ready", RowKind.PODS)
    return list(rows.values())[: service_probes.MAX_PROBES]
