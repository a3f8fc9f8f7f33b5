"""`ClusterSpec`, the validated settings of a cluster, which most of kubedrill receives as `spec`.

It is stored as JSON with the cluster, so that later commands, even of other releases, can read it.
"""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    BaseModel,
    Field,
    ValidationError,
    ValidationInfo,
    field_validator,
    model_validator,
)

from kubedrill.cluster.config import ipv6, network_plugin, stored_settings, versions
from kubedrill.cluster.config.component_settings import ExtraVolume, ExtraVolumes, Imported
from kubedrill.cluster.config.differences import describe_differences
from kubedrill.cluster.config.network_plugin import Network, NetworkPlugin
from kubedrill.cluster.config.node_kinds import CONTAINERS, KINDS, NodeKind
from kubedrill.cluster.config.node_kinds import PODS as POD_PROVIDER
from kubedrill.cluster.config.node_settings import (
    REGION,
    ZONE,
    Frozen,
    HostSettings,
    Mount,
    NodeSettings,
    PortMapping,
    Problem,
    VmSettings,
    mount_problems,
    port_problems,
    provider_problems,
    settings_of,
    size_problems,
)
from kubedrill.cluster.config.reach import ALL, Reach
from kubedrill.cluster.config.value_types import MAX_NAME as MAX_NAME
from kubedrill.cluster.config.value_types import (
    Arguments,
    Gates,
    Number,
    Truth,
    Word,
    as_number,
    valid_subnet,
)
from kubedrill.cluster.config.value_types import did_you_mean as did_you_mean
from kubedrill.cluster.config.value_types import valid_name as valid_name
from kubedrill.system.documents.limits import MAX_PROBLEMS, shorten_problems
from kubedrill.system.errors import InvalidSpec

# All node addresses must fit into one /24 (cluster/kube/network.py). In practice, the host runs out
# of cores much earlier.
MAX_WORKERS = 99
# Each node needs a /24 for its pods. A subnet of the private 10.0.0.0/8 has room for this many
# hollow nodes and the real ones.
MAX_HOLLOW = 3000
MAX_REBOOT_SECONDS = 900
# Default subnets for pods: flannel's own, and a larger one for more than 100 hollow nodes.
DEFAULT_POD_SUBNET = "10.244.0.0/16"
LARGE_POD_SUBNET = "10.240.0.0/12"
DEFAULT_SERVICE_SUBNET = "10.96.0.0/16"
CONTROL_PLANE_COUNTS = (1, 3, 5)
ZONES = tuple(f"zone-{letter}" for letter in "abcdefghi")
# Members of an external etcd: the smallest number that survives the loss of one.
ETCD_MEMBERS = 3
# The pydantic validation context for the stored settings of an existing cluster. Some checks are
# relaxed for it, since the cluster may be older than they are.
_EXISTING_CLUSTER = "an existing cluster"
# A lower bound that accepts every Kubernetes version, even one that kubedrill no longer builds.
_ANY_VERSION = "1.0"
# The valid keys of `extraArgs`.
COMPONENTS = (
    "apiserver",
    "controllerManager",
    "scheduler",
    "etcd",
    "kubelet",
    "kubeProxy",
    "kubeletConfig",
)
_COMPONENTS_WITH_VOLUMES = ("apiserver", "controllerManager", "scheduler")

DOMAIN = "cluster.local"
ROLES = ("control-plane", "worker")

_CHANGED_FILES_MESSAGE = "network: the values or manifests have other content than the cluster got"
_ROLE_OR_NODE = r"(control-plane|worker)(-[1-9][0-9]*)?"

# Keys that show that the user has pasted a part of kubeadm's configuration.
_KUBEADM_KEYS = ("controlPlaneEndpoint", "networking", "apiServer")


class _FieldProblems(ValueError):
    """Several errors in one field, each with the key below the field that it is about."""

    def __init__(self, problems: Sequence[Problem]) -> None:
        super().__init__("; ".join(message for _, message in problems))
        self.problems = tuple(problems)


def _check_control_planes(count: int, info: ValidationInfo) -> int:
    if count in CONTROL_PLANE_COUNTS:
        return count
    # A cluster that is growing or shrinking has every number in between for a while.
    if info.context == _EXISTING_CLUSTER and 0 < count < max(CONTROL_PLANE_COUNTS):
        return count
    if 0 < count <= max(CONTROL_PLANE_COUNTS):  # 2 or 4
        raise ValueError(
            f"{count} control planes: use 1, 3 or 5. "
            f"etcd needs a quorum, so {count} members tolerate no more "
            f"failures than {count - 1}"
        )
    raise ValueError(f"{count} control planes: use 1, 3 or 5")


def _at_most(most: int, unit: str) -> Callable[[int], int]:
    """Return a validator for a number from 0 to `most`."""

    def check(count: int) -> int:
        if 0 <= count <= most:
            return count
        raise ValueError(f"{count} {unit}: use 0 to {most}")

    return check


def _count_kubernetes_nodes(data: Mapping[str, Any]) -> int:
    return sum(int(data.get(key, 0)) for key in ("control_planes", "workers", "hollow"))


def _check_service_subnet(text: str, info: ValidationInfo) -> str:
    subnet = valid_subnet(text)
    # kubeadm and the API server refuse a larger subnet (ValidateServiceSubnetSize), but only after
    # the nodes were created. This check skips existing clusters, so that they can still be opened.
    if info.context != _EXISTING_CLUSTER and ipaddress.IPv4Network(subnet).prefixlen < 12:
        raise ValueError(
            f"{text!r} is too large: Kubernetes accepts a prefix from /12 to /22 for Services"
        )
    return subnet


def _parse_kubernetes_version(text: str, info: ValidationInfo) -> str:
    oldest = _ANY_VERSION if info.context == _EXISTING_CLUSTER else ""
    return versions.parse_wanted(text, oldest=oldest)


def _find_invalid_node_keys(nodes: Mapping[str, NodeSettings]) -> list[Problem]:
    return [
        (key, f"'{key}' is neither a role (control-plane, worker) nor one node (worker-2)")
        for key in nodes
        if not re.fullmatch(_ROLE_OR_NODE, key)
    ]


def _find_missing_nodes(
    nodes: Mapping[str, NodeSettings], node_keys: Sequence[str]
) -> list[Problem]:
    """Return an error for the settings of each node that the cluster does not have."""
    return [
        (key, f"there is no '{key}' in this cluster")
        for key in nodes
        if re.fullmatch(_ROLE_OR_NODE, key) and key not in (*ROLES, *node_keys)
    ]


def _find_impossible_settings(
    nodes: Mapping[str, NodeSettings], ip_family: str | None
) -> list[Problem]:
    """Return errors for a kubelet version that is not one worker's, and for ports without IPv4."""
    problems = []
    for key, settings in nodes.items():
        if settings.has_own_kubelet and not key.startswith("worker-"):
            reason = "only a single worker, such as worker-2, may have its own"
            problems.append((key, f"{key}: kubernetes: {reason}"))
        if settings.ports and ip_family == "ipv6":
            reason = "they are forwarded over IPv4; use ipFamily: dual"
            problems.append((key, f"{key}: ports: {reason}"))
    return problems


class ClusterSpec(Frozen):
    """Configuration of a cluster, as the user asked for it.

    The keys of a configuration file are the aliases of the fields, in camel case as in Kubernetes.
    docs/configuration.md explains them.
    """

    name: Annotated[str, AfterValidator(valid_name)] = "lab"
    control_planes: Annotated[Number, AfterValidator(_check_control_planes)] = Field(
        default=1, alias="controlPlanes"
    )
    workers: Annotated[Number, AfterValidator(_at_most(MAX_WORKERS, "workers"))] = 2
    # The number of simulated Node objects without a machine, for tests of scale.
    hollow: Annotated[Number, AfterValidator(_at_most(MAX_HOLLOW, "hollow nodes"))] = 0
    kubernetes: Annotated[str, AfterValidator(_parse_kubernetes_version)] = Field(
        default_factory=versions.newest_minor
    )
    provider: Annotated[Literal["docker", "vagrant", "kubernetes"], Word] = "docker"
    host_cluster: HostSettings = Field(default_factory=HostSettings, alias="hostCluster")
    vm: VmSettings = Field(default_factory=VmSettings)
    etcd: Annotated[Literal["stacked", "external"], Word] = "stacked"
    pod_subnet: Annotated[str, AfterValidator(valid_subnet)] = Field(
        default=DEFAULT_POD_SUBNET, alias="podSubnet"
    )
    service_subnet: Annotated[str, AfterValidator(_check_service_subnet)] = Field(
        default=DEFAULT_SERVICE_SUBNET, alias="serviceSubnet"
    )
    proxy_mode: Annotated[Literal["iptables", "nftables", "none"], Word] = Field(
        default="iptables", alias="proxyMode"
    )
    network: Network = "flannel"
    flannel_backend: Annotated[Literal["vxlan", "host-gw"], Word] = Field(
        default="vxlan", alias="flannelBackend"
    )
    # Whether to install MetalLB for Services. This is not the load balancer of the API.
    load_balancer: Truth = Field(default=False, alias="loadBalancer")
    feature_gates: Gates = Field(default_factory=dict, alias="featureGates")
    extra_args: dict[str, Arguments] = Field(default_factory=dict, alias="extraArgs")
    zones: Annotated[Number, AfterValidator(_at_most(len(ZONES), "zones"))] = 0
    ip_family: Annotated[Literal["ipv4", "dual", "ipv6"], Word] = Field(
        default="ipv4", alias="ipFamily"
    )
    pod_subnet_v6: str = Field(default=ipv6.DEFAULT_POD_SUBNET, alias="podSubnetV6")
    service_subnet_v6: str = Field(default=ipv6.DEFAULT_SERVICE_SUBNET, alias="serviceSubnetV6")
    # How long a node stays down in a simulated reboot. The default is long enough to expose a
    # script that fails to wait, and short enough for the node to stay Ready.
    reboot_seconds: Annotated[Number, AfterValidator(_at_most(MAX_REBOOT_SECONDS, "seconds"))] = (
        Field(default=20, alias="rebootSeconds")
    )
    # The outside hosts that nodes and pods may reach. None means all, but for a twin none.
    reach: Reach | None = None
    nodes: dict[str, NodeSettings] = Field(default_factory=dict)
    extra_volumes: ExtraVolumes = Field(default_factory=dict, alias="extraVolumes")
    # A directory of kubeadm patches. The loader reads its files into `imported`.
    patches: str = Field(default="", exclude=True)
    # Not set by users: what the loader derived from a kubeadm file or from a running cluster.
    imported: Imported = Field(default_factory=Imported)

    @model_validator(mode="before")
    @classmethod
    def _split_subnets_by_family(cls, given: Any) -> Any:
        return ipv6.split_subnets_by_family(given) if isinstance(given, Mapping) else given

    # Rules that involve several fields are field validators, too: a model validator would run only
    # if all fields were valid, so the user would not see all mistakes together. `info.data` has the
    # fields that are declared earlier and have passed validation.
    @field_validator("host_cluster")
    @classmethod
    def _check_host_cluster(cls, host: HostSettings, info: ValidationInfo) -> HostSettings:
        needs_host_cluster = KINDS[info.data.get("provider", CONTAINERS)].is_pod
        if needs_host_cluster and not host.context:
            raise ValueError(
                "name the context of the cluster that will run the nodes: --context CTX"
            )
        if not needs_host_cluster and (host.context or host.image):
            raise ValueError(f"only nodes that are pods have one; add --provider {POD_PROVIDER}")
        return host

    @field_validator("etcd")
    @classmethod
    def _check_etcd(cls, etcd: str, info: ValidationInfo) -> str:
        if etcd == "external" and not KINDS[info.data.get("provider", CONTAINERS)].external_etcd:
            raise ValueError("external needs the provider docker: VMs run etcd on control planes")
        return etcd

    @field_validator("pod_subnet")
    @classmethod
    def _check_room_for_nodes(cls, subnet: str, info: ValidationInfo) -> str:
        node_count = _count_kubernetes_nodes(info.data)
        room = 2 ** (24 - ipaddress.IPv4Network(subnet).prefixlen)
        if room < node_count:
            raise ValueError(f"{subnet} has room for {room} nodes (a /24 each), not {node_count}")
        return subnet

    @field_validator("service_subnet")
    @classmethod
    def _check_no_overlap(cls, services: str, info: ValidationInfo) -> str:
        pods = info.data.get("pod_subnet")
        if pods and ipaddress.IPv4Network(pods).overlaps(ipaddress.IPv4Network(services)):
            raise ValueError(f"{services} and podSubnet {pods} overlap")
        return services

    @field_validator("network")
    @classmethod
    def _check_services_are_routed(cls, network: Network, info: ValidationInfo) -> Network:
        if network == "flannel" and info.data.get("proxy_mode") == "none":
            raise ValueError(
                "flannel needs kube-proxy; with proxyMode: none, name a plugin that routes Services"
            )
        return network

    @field_validator("ip_family")
    @classmethod
    def _check_ip_family(cls, family: str, info: ValidationInfo) -> str:
        kind = KINDS[info.data.get("provider", CONTAINERS)]
        if family != "ipv4" and not kind.ipv6:
            raise ValueError(
                f"{family} needs the provider docker: the network of {kind.plural} has IPv4 alone"
            )
        if family != "ipv4" and info.data.get("hollow"):
            raise ValueError(f"{family} does not go with hollow nodes, which have IPv4 alone")
        return family

    @field_validator("reach")
    @classmethod
    def _check_reach(cls, reach: Reach | None, info: ValidationInfo) -> Reach | None:
        kind = KINDS[info.data.get("provider", CONTAINERS)]
        if reach is not None and ALL not in reach and not kind.has_firewall:
            raise ValueError(f"nodes that are {kind.plural} have no firewall; write {ALL}")
        return reach

    @field_validator("pod_subnet_v6", "service_subnet_v6")
    @classmethod
    def _check_ipv6_subnet(cls, text: str, info: ValidationInfo) -> str:
        is_for_pods = info.field_name == "pod_subnet_v6"
        has_ipv6 = info.data.get("ip_family") != "ipv4"
        # The limits are Kubernetes' own: a pod subnet holds at most 65536 /64 subnets, one for each
        # node, and a Service subnet has at most 20 host bits.
        if is_for_pods:
            default = ipv6.DEFAULT_POD_SUBNET
            valid_text = ipv6.valid_subnet(text, shortest=48, longest=63, example=default)
        else:
            default = ipv6.DEFAULT_SERVICE_SUBNET
            valid_text = ipv6.valid_subnet(text, shortest=108, longest=120, example=default)
        subnet = ipaddress.IPv6Network(valid_text)
        if str(subnet) != default and not has_ipv6:
            raise ValueError(f"{subnet} needs ipFamily: dual or ipv6")
        if is_for_pods and has_ipv6:
            room = 2 ** (64 - subnet.prefixlen)
            node_count = _count_kubernetes_nodes(info.data)
            if room < node_count:
                raise ValueError(
                    f"{subnet} has room for {room} nodes (a /64 each), not {node_count}"
                )
        # This key is present only while the Service subnet is being validated.
        pod_subnet = info.data.get("pod_subnet_v6")
        if pod_subnet and subnet.overlaps(ipaddress.IPv6Network(pod_subnet)):
            raise ValueError(f"{subnet} and podSubnetV6 {pod_subnet} overlap")
        return str(subnet)

    @field_validator("extra_args", "extra_volumes")
    @classmethod
    def _check_components(
        cls, by_component: dict[str, Any], info: ValidationInfo
    ) -> dict[str, Any]:
        components = COMPONENTS if info.field_name == "extra_args" else _COMPONENTS_WITH_VOLUMES
        problems = []
        for name in by_component:
            if name not in components:
                problems.append((name, f"no component '{name}'{did_you_mean(name, components)}"))
        if problems:
            raise _FieldProblems(problems)
        return by_component

    @field_validator("nodes")
    @classmethod
    def _check_nodes(
        cls, nodes: dict[str, NodeSettings], info: ValidationInfo
    ) -> dict[str, NodeSettings]:
        problems = _find_invalid_node_keys(nodes)
        has_valid_counts = {"control_planes", "workers"} <= info.data.keys()
        if has_valid_counts:
            node_keys = _list_node_keys(info.data["control_planes"], info.data["workers"])
            problems += _find_missing_nodes(nodes, node_keys)
            problems += port_problems(nodes, node_keys)
            if info.context != _EXISTING_CLUSTER:
                has_flannel = info.data.get("network", "flannel") == "flannel"
                problems += mount_problems(nodes, node_keys, flannel=has_flannel)
        provider = info.data.get("provider", "")
        problems += provider_problems(nodes, provider)
        problems += size_problems(nodes, provider)
        problems += _find_impossible_settings(nodes, info.data.get("ip_family"))
        if problems:
            raise _FieldProblems(problems)
        return nodes

    @property
    def kind(self) -> NodeKind:
        return KINDS[self.provider]

    @property
    def has_flannel(self) -> bool:
        """Whether the pod network is kubedrill's own, and not a plugin of the user's."""
        return self.network == "flannel"

    @property
    def has_kube_proxy(self) -> bool:
        return self.proxy_mode != "none"

    @property
    def needs_confinement(self) -> bool:
        """Whether the cluster may reach only the hosts of `reach`."""
        if self.reach is None:
            return bool(self.imported.like)
        return ALL not in self.reach

    @property
    def has_firewall(self) -> bool:
        return self.needs_confinement and self.kind.has_firewall

    @property
    def domain(self) -> str:
        """The cluster's DNS domain.

        The kubelets' setting decides it for CoreDNS and the API server, too.
        """
        in_config = self.extra_args.get("kubeletConfig", {}).get("clusterDomain", DOMAIN)
        domain = self.extra_args.get("kubelet", {}).get("cluster-domain", in_config)
        return str(domain).strip("\"'.")

    def as_settings(self) -> dict[str, Any]:
        """Return the explicitly set settings, with their files' content, in the loader's form."""
        settings = self.model_dump(by_alias=True, exclude_unset=True)
        if "imported" in settings:
            unstored = ("contents", "lines", "addresses", "host_digests", "unchanged")
            settings["imported"] |= {key: getattr(self.imported, key) for key in unstored}
        return settings

    def node_keys(self) -> tuple[str, ...]:
        """Return the keys of the control planes and workers."""
        return _list_node_keys(self.control_planes, self.workers)

    def etcd_keys(self) -> tuple[str, ...]:
        """Return the keys of the nodes of an external etcd; none if etcd is stacked."""
        if self.etcd != "external":
            return ()
        return tuple(f"etcd-{number + 1}" for number in range(ETCD_MEMBERS))

    def count_nodes(self) -> int:
        """Return the number of nodes, including those of etcd and the load balancer."""
        load_balancers = 1 if self.control_planes > 1 else 0
        return len(self.node_keys()) + len(self.etcd_keys()) + load_balancers

    def settings(self, key: str) -> NodeSettings:
        """Return the settings of a node, such as worker-2, with those of its role and zone."""
        settings = settings_of(self.nodes, key)
        number = key.rpartition("-")[2]
        if not self.zones or not number.isdecimal():  # the load balancer's key has no number
            return settings
        # Assign zones round-robin by node number. This keeps each role balanced over the zones when
        # nodes are added or removed.
        zone = ZONES[(int(number) - 1) % self.zones]
        return settings.over(NodeSettings(labels={REGION: "kubedrill", ZONE: zone}))

    def zone_of(self, node: str) -> str:
        """Return the zone of a node, given by its name or its key; '' if it has none."""
        is_key = node in (*self.node_keys(), *self.etcd_keys())
        key = node if is_key else node.removeprefix(f"{self.name}-")
        return self.settings(key).labels.get(ZONE, "")

    def select_by_ip_family(self, ipv4_value: str, ipv6_value: str) -> tuple[str, ...]:
        """Select from an IPv4 and an IPv6 value those that the cluster uses, IPv4 first."""
        if self.ip_family == "dual":
            return ipv4_value, ipv6_value
        return (ipv4_value,) if self.ip_family == "ipv4" else (ipv6_value,)

    def pod_subnets(self) -> tuple[str, ...]:
        """Return the subnet of pods in each IP family of the cluster."""
        return self.select_by_ip_family(self.pod_subnet, self.pod_subnet_v6)

    def service_subnets(self) -> tuple[str, ...]:
        """Return the subnet of Services in each IP family of the cluster."""
        return self.select_by_ip_family(self.service_subnet, self.service_subnet_v6)

    def version(self) -> str:
        """Return the exact Kubernetes version, such as v1.37.2.

        Raises:
            KubedrillError: `up` has yet to find out the patch version.
        """
        return versions.kubernetes_version(self.kubernetes)

    def wanted_kubernetes(self) -> str:
        """Return the Kubernetes version that the user wants. DEFAULT if none was named."""
        return self.kubernetes if "kubernetes" in self.model_fields_set else versions.DEFAULT

    def with_version(self, version: str) -> ClusterSpec:
        """Return the same configuration with an exact Kubernetes version, such as v1.34.3."""
        return self.model_copy(update={"kubernetes": versions.parse(version, oldest=_ANY_VERSION)})

    def to_json(self) -> str:
        """Return the configuration as one line that `from_json` can read."""
        # MetalLB's presence is read from the cluster itself, so it is not stored.
        omitted = {"load_balancer"}
        if not self.kind.is_pod:
            omitted.add("host_cluster")
        return self.model_dump_json(by_alias=True, exclude=omitted)

    @classmethod
    def from_json(cls, text: str) -> ClusterSpec:
        """Return the configuration that `to_json` wrote.

        Raises:
            InvalidSpec: the text is not a JSON object, or a version of kubedrill with other keys
                wrote it.
        """
        source = "the settings of an existing cluster"
        try:
            given = json.loads(text)
        except json.JSONDecodeError as error:
            raise InvalidSpec(f"cannot read {source}", evidence=[str(error), text]) from error
        if not isinstance(given, dict):
            raise InvalidSpec(f"cannot read {source}", evidence=[text])
        stored_settings.migrate(given)
        return load_mapping(given, source=source, context=_EXISTING_CLUSTER)

    @classmethod
    def from_metadata(cls, metadata: Mapping[str, str]) -> ClusterSpec:
        """Return an existing cluster's settings, which are stored with its nodes' network."""
        spec = cls.from_json(metadata["spec"])
        version = metadata.get("version")
        return spec.with_version(version) if version else spec

    def differences(self, other: ClusterSpec) -> list[str]:
        """Compare with the configuration of an existing cluster: 'workers: 2 now, 3 requested'."""
        requested = self.model_dump(by_alias=True)
        existing = other.model_dump(by_alias=True)
        # Hide differences that do not matter to the user, by copying the existing value.
        if self._accepts_version_of(other):
            requested["kubernetes"] = existing["kubernetes"]
        for key in self.nodes.keys() & other.nodes.keys():
            requested_kubelet = self.nodes[key].kubernetes
            existing_kubelet = other.nodes[key].kubernetes
            if not self.nodes[key].has_own_kubelet:
                continue
            # Earlier releases stored 1.37.2 as 1.37.
            if versions.parse(requested_kubelet, oldest=_ANY_VERSION) == existing_kubelet:
                requested["nodes"][key]["kubernetes"] = existing_kubelet
        for key in (*self.replaceable_subnets(), "loadBalancer", "reach"):
            requested[key] = existing[key]

        requested["imported"] = self.imported.list_digests()
        existing["imported"] = other.imported.list_digests()
        lines = describe_differences(existing, requested)
        return [
            _CHANGED_FILES_MESSAGE if line.startswith("network.digest:") else line for line in lines
        ]

    def _accepts_version_of(self, existing: ClusterSpec) -> bool:
        wanted = self.wanted_kubernetes()
        if wanted in versions.FIXED:  # 'default' or 'previous': the user named no version
            return True
        # The same kubeadm file was used before. The cluster may run another version if the file's
        # version was not available.
        if self.imported.kubernetes and self.imported.kubernetes == existing.imported.kubernetes:
            return True
        return versions.covers(wanted, existing.version())

    def has_several_zones(self) -> bool:
        """Return whether the nodes are in more than one zone, by `zones` or by their labels."""
        zones = {self.settings(key).labels.get(ZONE) for key in self.node_keys()}
        return len(zones - {None}) > 1

    def replaceable_subnets(self) -> dict[str, str]:
        """Return the pod and Service subnets that the user has not chosen, by setting name.

        `kubedrill up` may replace these if they clash with the host's networks.
        """
        subnets = {"podSubnet": self.pod_subnet, "serviceSubnet": self.service_subnet}
        if self.imported.is_kubeadms:  # the subnets in such a file were chosen for another network
            return subnets
        chosen_keys = {key_of(field) for field in self.model_fields_set}
        # LARGE_POD_SUBNET counts as not chosen, because `load_mapping` sets it automatically.
        return {
            key: subnet
            for key, subnet in subnets.items()
            if key not in chosen_keys or subnet == LARGE_POD_SUBNET
        }


def load_mapping(
    given: Mapping[str, Any],
    *,
    source: str,
    context: str = "",
    line: Callable[[Sequence[object]], int | None] = lambda _: None,
) -> ClusterSpec:
    """Validate raw settings and return a `ClusterSpec`, or raise InvalidSpec with the mistakes.

    Args:
        source: where the settings come from, for the error.
        context: _EXISTING_CLUSTER skips the checks that only a new cluster must pass.
        line: returns the line of a key in the user's file.
    """
    # Many hollow nodes need a larger default pod subnet, since each node takes a /24.
    hollow = as_number(given.get("hollow"))
    if isinstance(hollow, int) and hollow > 100 and given.get("podSubnet") is None:
        given = {**given, "podSubnet": LARGE_POD_SUBNET}
    try:
        return ClusterSpec.model_validate(dict(given), context=context)
    except ValidationError as error:
        raise _convert_validation_error(error, source, line) from None


def _convert_validation_error(
    error: ValidationError, source: str, find_line: Callable[[Sequence[object]], int | None]
) -> InvalidSpec:
    """Return an error that lists the first mistakes, each with its line if it has one."""
    evidence = []
    has_wrong_version_in_file = False
    for problem in error.errors()[: MAX_PROBLEMS + 1]:
        for path, reason in _explain_pydantic_error(problem):
            line_number = find_line(path)
            evidence.append(f"line {line_number}: {reason}" if line_number else reason)
            if line_number and path[0] == "kubernetes":
                has_wrong_version_in_file = True
    todo = ["nothing was created; correct the settings and run the command again"]
    if has_wrong_version_in_file:
        newest = versions.newest_minor()
        todo.append(f"or override the version in the file: --kubernetes {newest}")
    message = f"invalid cluster configuration ({source})"
    return InvalidSpec(message, evidence=shorten_problems(evidence), todo=todo)


def _list_node_keys(control_planes: int, workers: int) -> tuple[str, ...]:
    control_plane_keys = [f"control-plane-{number + 1}" for number in range(control_planes)]
    worker_keys = [f"worker-{number + 1}" for number in range(workers)]
    return (*control_plane_keys, *worker_keys)


def key_of(name: str) -> str:
    """Return the key in a file for a flag or a field: 'control-planes' gives 'controlPlanes'."""
    field = ClusterSpec.model_fields.get(name.replace("-", "_"))
    return field.alias if field is not None and field.alias else name


def _explain_pydantic_error(problem: Any) -> Iterator[tuple[tuple[object, ...], str]]:
    """Yield (path of the key, message) for each mistake in one pydantic error."""
    # FORM_TAGS are pydantic's labels for the forms of `network`, not keys that the user wrote.
    keys = [part for part in problem["loc"] if part not in network_plugin.FORM_TAGS]
    if not keys:  # the error is about the configuration as a whole
        keys = [""]
    top_key, *inner_keys = keys
    path = (key_of(str(top_key)), *inner_keys)
    location = ".".join(str(part) for part in path)
    if problem["type"] == "extra_forbidden":
        yield path, _describe_unknown_key(path, location)
    elif problem["type"] == "value_error":
        error = problem["ctx"]["error"]
        details = error.problems if isinstance(error, _FieldProblems) else [("", str(error))]
        for inner_key, message in details:
            yield (*path, inner_key), f"{location}: {message}"
    else:
        yield path, f"{location}: {_describe_wrong_type(problem, location)}"


def _describe_unknown_key(path: tuple[Any, ...], location: str) -> str:
    if location in _KUBEADM_KEYS:
        advice = "give --config its whole file, with apiVersion and kind"
        return f"{location} is a key of kubeadm; {advice}"
    suggestion = did_you_mean(str(path[-1]), _list_known_keys(path[:-1]))
    return f"unknown key '{location}'{suggestion}"


def _describe_wrong_type(problem: Any, location: str) -> str:
    value = problem["input"]
    if location == "kubernetes" and isinstance(value, int | float):
        return f'write it in quotes, else it is a number: kubernetes: "{value}"'
    if location == "network":
        return f"write flannel, none, or {{chart: DIRECTORY, values: [FILE]}}, not {value!r}"
    if problem["type"] in ("dict_type", "model_type"):
        description = "a list" if isinstance(value, list) else repr(value)
        return f"write keys and values below it, not {description}"
    message = problem["msg"]
    return f"{message[0].lower()}{message[1:]}, not {value!r}"


def _list_known_keys(parents: tuple[Any, ...]) -> list[str]:
    """Return the keys that a user may write below a path."""
    models: dict[str, type[BaseModel]] = {
        "nodes": NodeSettings,
        "extraVolumes": ExtraVolume,
        "vm": VmSettings,
        "hostCluster": HostSettings,
        "network": NetworkPlugin,
    }
    model = models.get(parents[0], ClusterSpec) if parents else ClusterSpec
    if model is NodeSettings and "ports" in parents:
        model = PortMapping
    elif model is NodeSettings and "mounts" in parents:
        model = Mount
    return [
        field.alias or name
        for name, field in model.model_fields.items()
        if name not in ("imported", "digest")
    ]
