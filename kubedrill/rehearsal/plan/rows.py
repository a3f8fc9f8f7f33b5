"""Plan the rows of a rehearsal's result table, and how each row is measured.

The `rehearse` command disrupts the user's application in a test cluster, and measures the downtime.
A row of its result table is a Service, route or workload. It is measured in one of three ways:

- By a probe (an `OwnService`): a request that kubedrill's probe pod sends again and again. It opens
  a new connection each time; a second probe may reuse keep-alive connections.
- By a client: a program of the user's that reports the result of each of its operations.
- By its ready pods, if it is a workload without a Service (`RowKind.PODS`).

The table lists routes first, then Services, then other workloads. This module does no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from kubedrill.application.metadata import named
from kubedrill.application.workloads import Inventory, Workload
from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.evidence import RowKind, TableRow
from kubedrill.rehearsal.plan import service_probes
from kubedrill.rehearsal.plan.given_limits import ALL
from kubedrill.rehearsal.plan.settings import Settings, UserClient
from kubedrill.system import redaction


@dataclass(frozen=True)
class Rows:
    """What a rehearsal measures.

    Args:
        all: the rows, in the order of the table.
        probes: by row name. The probe of a client's row only names its Service, and sends nothing.
            A row of ready pods has no probe.
        clients: by row name, the workloads that a client measures. A client that names one of the
            application's Services has no entry.
        unprobed: the Services without a row.
        notes: a message for each Service or route that is not measured.
    """

    all: tuple[TableRow, ...] = ()
    probes: Mapping[str, OwnService] = field(default_factory=dict)
    unprobed: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    clients: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def probe_pod_requests(self) -> dict[str, OwnService]:
        """The probes that the probe pod sends, by row."""
        sent = [row for row in self.all if row.kind not in (RowKind.CLIENT, RowKind.PODS)]
        return {row.name: self.probes[row.name] for row in sent}

    def of_kind(self, kind: RowKind) -> list[TableRow]:
        """Return the rows of one kind."""
        return [row for row in self.all if row.kind is kind]

    def list_kept_probes(self) -> dict[str, OwnService]:
        """Return by row the probes that send its request over keep-alive connections."""
        kept = {}
        for row in self.all:
            if row.may_keep_connections:
                probe = self.probes[row.name]
                label = f"{probe.name} on kept connections"
                kept[row.name] = replace(probe, mode=own_service.KEPT, label=label, number=1)
        return kept

    def with_kept_probes(self, probes: Mapping[str, str]) -> Rows:
        """Return the rows with the names of their keep-alive probes, given by row name."""
        rows = [replace(row, kept_lane=probes.get(row.name, "")) for row in self.all]
        return replace(self, all=tuple(rows))

    def followed_by(self, other: Rows) -> Rows:
        """Return a table with these rows first, and then the rows of `other`."""
        return Rows(
            self.all + other.all,
            {**self.probes, **other.probes},
            self.unprobed + other.unprobed,
            self.notes + other.notes,
            {**self.clients, **other.clients},
        )

    def with_tcp_connection_only(self, name: str) -> Rows:
        """Return the rows, with the request of the row `name` replaced by a TCP connection."""
        probe = self.probes[name]
        service = service_probes.service_of(probe)
        connection = own_service.of_service(f"{service}:{own_service.port(probe, None)}")
        row = _build_row(name, connection, is_given=False)
        rows = tuple(row if other.name == name else other for other in self.all)
        return replace(self, all=rows, probes={**self.probes, name: connection})

    def by_name(self) -> dict[str, list[str]]:
        """Map each name that `--within` accepts to the rows that it stands for.

        The name of a Service also stands for the routes to that Service.
        """
        rows_by_name: dict[str, list[str]] = {name: [] for name in (ALL, *self.unprobed)}
        for row in self.all:
            names = [row.name]
            if row.kind not in (RowKind.PODS, RowKind.SLOW):
                names += [ALL, row.service]
            if row.kind not in (RowKind.PODS, RowKind.SLOW, RowKind.ROUTE):
                names += _list_probe_aliases(self.probes[row.name])
            for name in dict.fromkeys(names):
                rows_by_name.setdefault(name, []).append(row.name)
        return rows_by_name


def _list_probe_aliases(probe: OwnService) -> list[str]:
    """Return the names by which `--within` can refer to a probe.

    For shop/cart:80/ready, these include shop/cart and shop/cart:80.
    """
    # Cut the text at each ':' and '/', and at its end.
    prefixes = [probe.text[: match.start()] for match in re.finditer("[:/]|$", probe.text)]
    _namespace, *longer_prefixes = prefixes
    return [probe.name, *longer_prefixes]


def plan_rows(
    inventory: Inventory, settings: Settings, *, allow_unknown: bool, needed: Collection[str] = ()
) -> Rows:
    """Return the rows of an application's Services, and of its workloads without one.

    Args:
        allow_unknown: whether an operator may still create Services, so that unknown names are
            allowed.
        needed: the Services of the prerequisites that `--needs` installs.
    """
    candidates, notes = service_probes.choose_probes(
        inventory, settings, allow_unknown=allow_unknown
    )
    rows, probes = _plan_service_rows(candidates, settings)
    for slow_probe in service_probes.parse_slow_flags(
        inventory, settings, allow_unknown=allow_unknown
    ):
        # The probe gets a number if another one has the same name.
        probe = own_service.beside(slow_probe, probes.values())
        rows.append(_build_slow_row(probe))
        probes[probe.name] = probe
    probed_services = {row.service for row in rows}

    workloads_by_client = {}
    for client in settings.clients:
        name = f"{client.service} (client)" if client.service in probes else client.service
        probe = _build_client_probe(client)
        probes[name] = probe
        rows.append(TableRow(name, client.service, probe.probe_name, "your client", RowKind.CLIENT))
        workloads = _find_client_workloads(client, inventory, needed, allow_unknown=allow_unknown)
        if workloads is None:  # the client names a Service
            probed_services.add(client.service)
        else:
            workloads_by_client[name] = workloads

    # Each workload that nothing above measures gets a row for its ready pods.
    workloads_with_client = {row.service for row in rows if row.name in workloads_by_client}
    for workload in _list_unprobed_workloads(inventory, probed_services)[
        : service_probes.MAX_PROBES
    ]:
        if str(workload) not in workloads_with_client:
            taken_names = {row.service for row in rows}
            rows.append(_build_pods_row(workload, taken_names))

    if not rows and not allow_unknown:
        raise _explain_no_rows(inventory, notes)
    services = map(named, inventory.services)
    unprobed = tuple(name for name in services if name not in probed_services)
    return Rows(tuple(rows), probes, unprobed, tuple(notes), workloads_by_client)


def _plan_service_rows(
    candidates: Mapping[str, OwnService], settings: Settings
) -> tuple[list[TableRow], dict[str, OwnService]]:
    """Return the rows of the Services that a probe measures, and those probes by row name.

    A client replaces its Service's default probe, but not a probe that `--service` gives.
    """
    services_with_client = {
        client.service for client in settings.clients if not client.is_for_workload
    }
    given_requests = {probe.text for probe in service_probes.parse_service_flags(settings)}
    rows = []
    probes = {}
    for name, probe in candidates.items():
        is_given = probe.text in given_requests
        if is_given or service_probes.service_of(probe) not in services_with_client:
            rows.append(_build_row(name, probe, is_given=is_given))
            probes[name] = probe
    return rows, probes


def _build_slow_row(probe: OwnService) -> TableRow:
    """Return the row of a long-running request that `--slow` gives."""
    row = _build_row(probe.name, probe, is_given=True)
    return replace(row, request=f"slow {row.request}", kind=RowKind.SLOW)


def _build_client_probe(client: UserClient) -> OwnService:
    """Return a probe that is never sent. It only names the client's samples and its Service."""
    address = client.service.replace(".", "-")  # unlike a Service, a workload may have dots
    return replace(own_service.of_service(address), label=f"{client.service} client")


def _explain_no_rows(inventory: Inventory, notes: Sequence[str]) -> InvalidSpec:
    if inventory.custom:
        kinds = ", ".join(dict.fromkeys(item["kind"] for item in inventory.custom))
        return InvalidSpec(
            f"the manifests have no workload, and no operator for their {kinds}",
            todo=["install the operator first: --needs PATH"],
        )
    return InvalidSpec(
        "the manifests have no Deployment, no StatefulSet, and no Service with pods",
        evidence=notes,
        todo=["name the files of one application"],
    )


def reword_for_controller_drill(rows: Rows) -> Rows:
    """Return the rows as described in a drill that tests Kubernetes controllers.

    Such a drill checks that a workload resumes its watches, not how its pods end.
    """
    reworded = []
    for row in rows.all:
        if row.kind is RowKind.PODS:
            row = replace(row, request="it watches again")
        reworded.append(row)
    return replace(rows, all=tuple(reworded))


def _find_client_workloads(
    client: UserClient, inventory: Inventory, needed: Collection[str], *, allow_unknown: bool
) -> list[str] | None:
    """Return the workloads that a client measures; None if it measures a Service instead.

    Args:
        needed: the Services of the prerequisites that `--needs` installs.
    """
    services = [] if client.is_for_workload else list(map(named, inventory.services))
    workloads = list(map(str, inventory.workloads))
    if client.service in services:
        return None
    if client.service in workloads:
        return [client.service]
    if client.service in needed and not client.is_for_workload:
        # The client calls a prerequisite, such as a message broker. Any workload may be behind it.
        return workloads
    if allow_unknown:
        return [client.service] if client.is_for_workload else None
    kind = "workload" if client.is_for_workload else "Service or workload"
    guess = nearest(client.service, list(dict.fromkeys([*services, *workloads])))
    todo = ["name one as NAMESPACE/NAME, or add the missing one"]
    raise InvalidSpec(f"the manifests have no {kind} {client.service}{guess}", todo=todo)


def _build_row(name: str, probe: OwnService, *, is_given: bool) -> TableRow:
    """Return the row of a probe. `is_given` is true if the user wrote its request."""
    service = service_probes.service_of(probe)
    address = urlsplit(own_service.located(probe, None).url)
    if address.scheme == "tcp":
        return TableRow(name, service, probe.probe_name, "only connects", RowKind.CONNECTION)
    if address.scheme.startswith("grpc"):
        return TableRow(name, service, probe.probe_name, "gRPC health check", RowKind.HEALTH)
    path = address.path
    # Shorten the user's path for display, because it may hold a token.
    if is_given:
        short_url = redaction.shorten_url(f"http://{address.netloc}{path}")
        _, _, path = short_url.partition(address.netloc)
    # `as_kubelet` marks a request that equals that of the readinessProbe.
    if probe.as_kubelet and address.path != "/":
        return TableRow(name, service, probe.probe_name, f"health check {path}", RowKind.HEALTH)
    return TableRow(name, service, probe.probe_name, f"{probe.method or 'GET'} {path}")


def _list_unprobed_workloads(
    inventory: Inventory, probed_services: Collection[str]
) -> list[Workload]:
    """Return the Deployments and StatefulSets that have pods, but no probed Service."""
    unprobed = []
    for workload in inventory.workloads:
        is_probed = any(named(service) in probed_services for service in workload.services)
        # Skip other kinds: a DaemonSet always has pods on the other nodes, and a custom kind
        # depends on its own controller.
        if not is_probed and workload.replicas and workload.kind in ("Deployment", "StatefulSet"):
            unprobed.append(workload)
    unique_by_name = {str(workload): workload for workload in unprobed}
    return list(unique_by_name.values())


def _build_pods_row(workload: Workload, taken_names: Collection[str]) -> TableRow:
    """Return the row that watches a workload's pods. Other rows use `taken_names`."""
    name = f"{workload} (pods)" if str(workload) in taken_names else str(workload)
    probe = f"pods-{workload.namespace}.{workload.name}"
    return TableRow(name, str(workload), probe, "its pods run, and end cleanly", RowKind.PODS)
