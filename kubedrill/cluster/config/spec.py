"""`ClusterSpec`, the validated settings of a cluster, which most of kubedrill receives as `spec`.

It is stored as JSON with the cluster, so that later commands, even of other releases, can read it.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    Field,
    ValidationError,
    model_validator,
)

from kubedrill.cluster.config import ipv6, stored_settings, versions
from kubedrill.cluster.config.component_settings import ExtraVolumes, Imported
from kubedrill.cluster.config.network_plugin import Network
from kubedrill.cluster.config.node_kinds import KINDS, NodeKind
from kubedrill.cluster.config.node_settings import (
    REGION,
    ZONE,
    Frozen,
    HostSettings,
    NodeSettings,
    VmSettings,
    settings_of,
)
from kubedrill.cluster.config.reach import ALL, Reach
from kubedrill.cluster.config.spec_errors import convert_validation_error, find_key
from kubedrill.cluster.config.spec_rules import (
    ANY_VERSION,
    EXISTING_CLUSTER,
    at_most,
    check_components,
    check_control_planes,
    check_etcd,
    check_host_cluster,
    check_ip_family,
    check_ipv6_subnet,
    check_nodes,
    check_pod_subnet,
    check_reach,
    check_service_subnet,
    check_services_are_routed,
    list_node_keys,
    parse_kubernetes_version,
)
from kubedrill.cluster.config.value_types import (
    Arguments,
    Gates,
    Number,
    Truth,
    Word,
    as_number,
    valid_name,
)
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
ZONES = tuple(f"zone-{letter}" for letter in "abcdefghi")
# Members of an external etcd: the smallest number that survives the loss of one.
ETCD_MEMBERS = 3

DOMAIN = "cluster.local"


class ClusterSpec(Frozen):
    """Configuration of a cluster, as the user asked for it.

    The keys of a configuration file are the aliases of the fields, in camel case as in Kubernetes.
    docs/reference/configuration.md explains them.
    """

    name: Annotated[str, AfterValidator(valid_name)] = "lab"
    control_planes: Annotated[Number, AfterValidator(check_control_planes)] = Field(
        default=1, alias="controlPlanes"
    )
    workers: Annotated[Number, AfterValidator(at_most(MAX_WORKERS, "workers"))] = 2
    # The number of simulated Node objects without a machine, for tests of scale.
    hollow: Annotated[Number, AfterValidator(at_most(MAX_HOLLOW, "hollow nodes"))] = 0
    kubernetes: Annotated[str, AfterValidator(parse_kubernetes_version)] = Field(
        default_factory=versions.newest_minor
    )
    provider: Annotated[Literal["docker", "vagrant", "kubernetes"], Word] = "docker"
    host_cluster: Annotated[HostSettings, AfterValidator(check_host_cluster)] = Field(
        default_factory=HostSettings, alias="hostCluster"
    )
    vm: VmSettings = Field(default_factory=VmSettings)
    etcd: Annotated[Literal["stacked", "external"], Word, AfterValidator(check_etcd)] = "stacked"
    pod_subnet: Annotated[str, AfterValidator(check_pod_subnet)] = Field(
        default=DEFAULT_POD_SUBNET, alias="podSubnet"
    )
    service_subnet: Annotated[str, AfterValidator(check_service_subnet)] = Field(
        default=DEFAULT_SERVICE_SUBNET, alias="serviceSubnet"
    )
    proxy_mode: Annotated[Literal["iptables", "nftables", "none"], Word] = Field(
        default="iptables", alias="proxyMode"
    )
    network: Annotated[Network, AfterValidator(check_services_are_routed)] = "flannel"
    flannel_backend: Annotated[Literal["vxlan", "host-gw"], Word] = Field(
        default="vxlan", alias="flannelBackend"
    )
    # Whether to install MetalLB for Services. This is not the load balancer of the API.
    load_balancer: Truth = Field(default=False, alias="loadBalancer")
    feature_gates: Gates = Field(default_factory=dict, alias="featureGates")
    extra_args: Annotated[dict[str, Arguments], AfterValidator(check_components)] = Field(
        default_factory=dict, alias="extraArgs"
    )
    zones: Annotated[Number, AfterValidator(at_most(len(ZONES), "zones"))] = 0
    ip_family: Annotated[Literal["ipv4", "dual", "ipv6"], Word, AfterValidator(check_ip_family)] = (
        Field(default="ipv4", alias="ipFamily")
    )
    pod_subnet_v6: Annotated[str, AfterValidator(check_ipv6_subnet)] = Field(
        default=ipv6.DEFAULT_POD_SUBNET, alias="podSubnetV6"
    )
    service_subnet_v6: Annotated[str, AfterValidator(check_ipv6_subnet)] = Field(
        default=ipv6.DEFAULT_SERVICE_SUBNET, alias="serviceSubnetV6"
    )
    # How long a node stays down in a simulated reboot. The default is long enough to expose a
    # script that fails to wait, and short enough for the node to stay Ready.
    reboot_seconds: Annotated[Number, AfterValidator(at_most(MAX_REBOOT_SECONDS, "seconds"))] = (
        Field(default=20, alias="rebootSeconds")
    )
    # The outside hosts that nodes and pods may reach. None means all, but for a twin none.
    reach: Annotated[Reach | None, AfterValidator(check_reach)] = None
    nodes: Annotated[dict[str, NodeSettings], AfterValidator(check_nodes)] = Field(
        default_factory=dict
    )
    extra_volumes: Annotated[ExtraVolumes, AfterValidator(check_components)] = Field(
        default_factory=dict, alias="extraVolumes"
    )
    # A directory of kubeadm patches. The loader reads its files into `imported`.
    patches: str = Field(default="", exclude=True)
    # Not set by users: what the loader derived from a kubeadm file or from a running cluster.
    imported: Imported = Field(default_factory=Imported)

    @model_validator(mode="before")
    @classmethod
    def _split_subnets_by_family(cls, given: Any) -> Any:
        return ipv6.split_subnets_by_family(given) if isinstance(given, Mapping) else given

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
            unstored = ("contents", "lines", "addresses", "host_digests", "routine", "unchanged")
            settings["imported"] |= {key: getattr(self.imported, key) for key in unstored}
        return settings

    def node_keys(self) -> tuple[str, ...]:
        """Return the keys of the control planes and workers."""
        return list_node_keys(self.control_planes, self.workers)

    def etcd_keys(self) -> tuple[str, ...]:
        """Return the keys of the nodes of an external etcd; none if etcd is stacked."""
        if self.etcd != "external":
            return ()
        return tuple(f"etcd-{number + 1}" for number in range(ETCD_MEMBERS))

    def all_keys(self) -> tuple[str, ...]:
        """Return the keys of all nodes, including those of etcd and the load balancer."""
        load_balancers = ("load-balancer",) if self.control_planes > 1 else ()
        return (*load_balancers, *self.etcd_keys(), *self.node_keys())

    def count_nodes(self) -> int:
        return len(self.all_keys())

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
        return self.model_copy(update={"kubernetes": versions.parse(version, oldest=ANY_VERSION)})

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
        return load_mapping(given, source=source, context=EXISTING_CLUSTER)

    @classmethod
    def from_metadata(cls, metadata: Mapping[str, str]) -> ClusterSpec:
        """Return an existing cluster's settings, which are stored with its nodes' network."""
        spec = cls.from_json(metadata["spec"])
        version = metadata.get("version")
        return spec.with_version(version) if version else spec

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
        context: EXISTING_CLUSTER skips the checks that only a new cluster must pass.
        line: returns the line of a key in the user's file.
    """
    # Many hollow nodes need a larger default pod subnet, since each node takes a /24.
    hollow = as_number(given.get("hollow"))
    if isinstance(hollow, int) and hollow > 100 and given.get("podSubnet") is None:
        given = {**given, "podSubnet": LARGE_POD_SUBNET}
    try:
        return ClusterSpec.model_validate(dict(given), context=context)
    except ValidationError as error:
        raise convert_validation_error(ClusterSpec, error, source, line) from None


def key_of(name: str) -> str:
    """Return the key in a file for a flag or a field: 'control-planes' gives 'controlPlanes'."""
    return find_key(ClusterSpec, name)
