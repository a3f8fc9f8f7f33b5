"""Plan the rows of a rehearsal's result table, and how each row is measured."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from kubedrill.apps.rehearsal.plan import service_probes
from kubedrill.apps.rehearsal.plan.given_limits import ALL_ROWS
from kubedrill.apps.rehearsal.plan.settings import Settings, UserClient
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.judge.services.record import RowKind, TableRow
from kubedrill.drill.probes import own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.results.doubts import Doubt
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import redaction
from kubedrill.system.terminal.console import join_first


@dataclass(frozen=True)
class Rows:
    """What a rehearsal measures.

    Args:
        all: the rows, in the order of the table: routes, Services, and then other workloads.
        probes: by row name. The probe of a client's row only names its Service, and sends nothing.
            A row of ready pods has no probe.
        workloads_by_client: by row name, the workloads that a client measures. A client that names
            one of the application's Services has no entry.
        unprobed_services: the Services without a row.
        omissions: the Services, workloads and routes that are not measured, or not fully.
    """

    all: tuple[TableRow, ...] = ()
    probes: Mapping[str, UserService] = field(default_factory=dict)
    unprobed_services: tuple[str, ...] = ()
    omissions: tuple[Doubt, ...] = ()
    workloads_by_client: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def probe_pod_requests(self) -> dict[str, UserService]:
        """The probes that the probe pod sends, by row."""
        sent = [row for row in self.all if row.kind not in (RowKind.CLIENT, RowKind.PODS)]
        return {row.name: self.probes[row.name] for row in sent}

    def filter_by_kind(self, kind: RowKind) -> list[TableRow]:
        return [row for row in self.all if row.kind is kind]

    def build_keep_alive_probes(self) -> dict[str, UserService]:
        """Return by row the probes that send its request over keep-alive connections."""
        keep_alive_probes = {}
        for row in self.all:
            if row.may_keep_connections:
                probe = self.probes[row.name]
                label = f"{probe.name} on kept connections"
                keep_alive_probes[row.name] = replace(
                    probe, mode=own_service.KEPT_MODE, label=label, number=1
                )
        return keep_alive_probes

    def with_keep_alive_probes(self, probes: Mapping[str, str]) -> Rows:
        """Return the rows with the names of their keep-alive probes, given by row name."""
        rows = [replace(row, kept_lane=probes.get(row.name, "")) for row in self.all]
        return replace(self, all=tuple(rows))

    def followed_by(self, other: Rows) -> Rows:
        """Return a table with these rows first, and then the rows of `other`."""
        return Rows(
            self.all + other.all,
            {**self.probes, **other.probes},
            self.unprobed_services + other.unprobed_services,
            self.omissions + other.omissions,
            {**self.workloads_by_client, **other.workloads_by_client},
        )

    def with_tcp_connection_only(self, name: str) -> Rows:
        """Return the rows, with the request of the row `name` replaced by a TCP connection."""
        probe = self.probes[name]
        service = service_probes.get_service_name(probe)
        connection = own_service.parse_service_flag(
            f"{service}:{own_service.choose_port(probe, None)}"
        )
        new_row = _build_row(name, connection, is_given=False)
        rows = tuple(new_row if row.name == name else row for row in self.all)
        return replace(self, all=rows, probes={**self.probes, name: connection})

    def map_limit_names(self) -> dict[str, list[str]]:
        """Map each name that the limits of `--within` may use to the rows that it stands for.

        The name of a Service also stands for the routes to that Service.
        """
        rows_by_name: dict[str, list[str]] = {
            name: [] for name in (ALL_ROWS, *self.unprobed_services)
        }
        for row in self.all:
            names = [row.name]
            # Rows of ready pods and of slow requests can be named only by their own name.
            if row.kind not in (RowKind.PODS, RowKind.SLOW):
                names += [ALL_ROWS, row.service]
                if row.kind is not RowKind.ROUTE:
                    names += _list_probe_aliases(self.probes[row.name])
            for name in dict.fromkeys(names):
                rows_by_name.setdefault(name, []).append(row.name)
        return rows_by_name


def _list_probe_aliases(probe: UserService) -> list[str]:
    """Return the names by which `--within` can refer to a probe.

    For shop/cart:80/ready, these include shop/cart and shop/cart:80.
    """
    # Cut the text at each ':' and '/', and at its end.
    prefixes = [probe.text[: match.start()] for match in re.finditer("[:/]|$", probe.text)]
    _namespace, *longer_prefixes = prefixes
    return [probe.name, *longer_prefixes]


def plan_rows(
    inventory: Inventory,
    settings: Settings,
    *,
    allow_unknown: bool,
    prerequisite_services: Collection[str] = (),
) -> Rows:
    """Return the rows of an application's Services, and of its workloads without one.

    Args:
        prerequisite_services: the Services of the prerequisites that `--needs` installs.
    """
    probes, notes = service_probes.choose_probes(inventory, settings, allow_unknown=allow_unknown)
    table = _TableBuilder()
    table.omissions += [Doubt("request", note) for note in notes]
    table.add_service_rows(probes, settings)
    slow_probes = service_probes.parse_slow_flags(inventory, settings, allow_unknown=allow_unknown)
    table.add_slow_rows(slow_probes)
    for client in settings.clients:
        name = table.add_client_row(client)
        workloads = _find_client_workloads(
            client, inventory, prerequisite_services, allow_unknown=allow_unknown
        )
        if workloads is None:  # the client names a Service
            table.measured_services.add(client.service)
        else:
            table.workloads_by_client[name] = workloads
    table.add_pod_rows(inventory)
    if not table.rows and not allow_unknown:
        raise _explain_no_rows(inventory, notes)
    return table.build(inventory)


class _TableBuilder:
    """Collects the rows in the order of the table. The attributes become the fields of `Rows`."""

    def __init__(self) -> None:
        self.rows: list[TableRow] = []
        self.probes: dict[str, UserService] = {}
        self.measured_services: set[str] = set()
        self.omissions: list[Doubt] = []
        self.workloads_by_client: dict[str, Sequence[str]] = {}

    def add_service_rows(self, probes: Mapping[str, UserService], settings: Settings) -> None:
        """Add a row for each of `probes`, whose keys are the rows' names.

        A client replaces its Service's default probe, but not a probe that `--service` gives.
        """
        services_with_client = {
            client.service for client in settings.clients if not client.is_for_workload
        }
        given_requests = {probe.text for probe in service_probes.parse_service_flags(settings)}
        for name, probe in probes.items():
            is_given = probe.text in given_requests
            if is_given or service_probes.get_service_name(probe) not in services_with_client:
                self._add_probed_row(_build_row(name, probe, is_given=is_given), probe)

    def add_slow_rows(self, slow_probes: Sequence[UserService]) -> None:
        """Add a row for each long-running request that `--slow` gives."""
        for slow_probe in slow_probes:
            probe = own_service.make_name_unique(slow_probe, self.probes.values())
            row = _build_row(probe.name, probe, is_given=True)
            slow_row = replace(row, request=f"slow {row.request}", kind=RowKind.SLOW)
            self._add_probed_row(slow_row, probe)

    def _add_probed_row(self, row: TableRow, probe: UserService) -> None:
        self.rows.append(row)
        self.probes[row.name] = probe
        self.measured_services.add(row.service)

    def add_client_row(self, client: UserClient) -> str:
        """Add the row of one of the user's client programs, and return the row's name."""
        name = f"{client.service} (client)" if client.service in self.probes else client.service
        # This probe is never sent. It only names the client's samples and its Service.
        address = client.service.replace(".", "-")  # unlike a Service, a workload may have dots
        probe = replace(own_service.parse_service_flag(address), label=f"{client.service} client")
        self.probes[name] = probe
        row = TableRow(name, client.service, probe.probe_name, "your client", RowKind.CLIENT)
        self.rows.append(row)
        return name

    def add_pod_rows(self, inventory: Inventory) -> None:
        """Add a row that watches the ready pods of each workload that no other row measures."""
        workloads_with_client = {
            row.service for row in self.rows if row.name in self.workloads_by_client
        }
        workloads = _list_unprobed_workloads(inventory, self.measured_services)
        for workload in workloads[: service_probes.MAX_PROBES]:
            if str(workload) not in workloads_with_client:
                taken_names = {row.service for row in self.rows}
                self.rows.append(_build_pods_row(workload, taken_names))
        surplus = [str(workload) for workload in workloads[service_probes.MAX_PROBES :]]
        if surplus:
            limit = f"a rehearsal takes {service_probes.MAX_PROBES} workloads without a Service"
            text = f"not measured, since {limit}: {join_first(surplus)}"
            self.omissions.append(Doubt("untested", text, "more-workloads"))

    def build(self, inventory: Inventory) -> Rows:
        services = map(namespaced_name, inventory.services)
        return Rows(
            all=tuple(self.rows),
            probes=self.probes,
            unprobed_services=tuple(
                name for name in services if name not in self.measured_services
            ),
            omissions=tuple(self.omissions),
            workloads_by_client=self.workloads_by_client,
        )


def _explain_no_rows(inventory: Inventory, notes: Sequence[str]) -> InvalidSpec:
    if inventory.operator_resources:
        kinds = ", ".join(dict.fromkeys(item["kind"] for item in inventory.operator_resources))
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
    client: UserClient,
    inventory: Inventory,
    prerequisite_services: Collection[str],
    *,
    allow_unknown: bool,
) -> list[str] | None:
    """Return the workloads that a client measures; None if it measures a Service instead."""
    services = [] if client.is_for_workload else list(map(namespaced_name, inventory.services))
    workloads = list(map(str, inventory.workloads))
    if client.service in services:
        return None
    if client.service in workloads:
        return [client.service]
    if client.service in prerequisite_services and not client.is_for_workload:
        # The client calls a prerequisite, such as a message broker. Any workload may be behind it.
        return workloads
    if allow_unknown:
        return [client.service] if client.is_for_workload else None
    kind = "workload" if client.is_for_workload else "Service or workload"
    guess = did_you_mean(client.service, list(dict.fromkeys([*services, *workloads])))
    todo = ["name one as NAMESPACE/NAME, or add the missing one"]
    raise InvalidSpec(f"the manifests have no {kind} {client.service}{guess}", todo=todo)


def _build_row(name: str, probe: UserService, *, is_given: bool) -> TableRow:
    """Return the row of a probe. `is_given` is true if the user wrote its request."""
    service = service_probes.get_service_name(probe)
    address = urlsplit(own_service.preview_url(probe))
    if address.scheme == "tcp":
        return TableRow(name, service, probe.probe_name, "only connects", RowKind.CONNECTION)
    if address.scheme.startswith("grpc"):
        return TableRow(name, service, probe.probe_name, "gRPC health check", RowKind.HEALTH)
    path = address.path
    # Shorten the user's path for display, because it may hold a token.
    if is_given:
        short_url = redaction.shorten_url(f"http://{address.netloc}{path}")
        _, _, path = short_url.partition(address.netloc)
    # Such a request equals that of the readinessProbe.
    if probe.as_kubelet and address.path != "/":
        return TableRow(name, service, probe.probe_name, f"health check {path}", RowKind.HEALTH)
    return TableRow(name, service, probe.probe_name, f"{probe.method or 'GET'} {path}")


def _list_unprobed_workloads(
    inventory: Inventory, probed_services: Collection[str]
) -> list[Workload]:
    """Return the Deployments and StatefulSets that have pods, but no probed Service."""
    unprobed = []
    for workload in inventory.workloads:
        is_probed = any(
            namespaced_name(service) in probed_services for service in workload.services
        )
        # Skip other kinds: a DaemonSet always has pods on the other nodes, and a custom kind
        # depends on its own controller.
        if not is_probed and workload.replicas and workload.kind in ("Deployment", "StatefulSet"):
            unprobed.append(workload)
    unique_by_name = {str(workload): workload for workload in unprobed}
    return list(unique_by_name.values())


def _build_pods_row(workload: Workload, taken_names: Collection[str]) -> TableRow:
    """Return the row that watches a workload's pods. Other rows use `taken_names`."""
    name = f"{workload} (pods)" if str(workload) in taken_names else str(workload)
    samples_name = f"pods-{workload.namespace}.{workload.name}"
    return TableRow(
        name, str(workload), samples_name, "its pods run, and end cleanly", RowKind.PODS
    )
