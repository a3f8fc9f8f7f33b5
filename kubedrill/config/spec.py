"""The configuration of a cluster (`ClusterSpec`), and its validation.

All mistakes are reported at once. `spec_loader.py` reads a configuration from a file and flags.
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

from kubedrill.config import ipv6, network_plugin, versions
from kubedrill.config.component_settings import ExtraVolume, ExtraVolumes, Imported
from kubedrill.config.differences import describe_differences
from kubedrill.config.network_plugin import Network, NetworkPlugin
from kubedrill.config.node_kinds import CONTAINERS, KINDS, NodeKind
from kubedrill.config.node_kinds import PODS as IN_PODS
from kubedrill.config.node_settings import (
    REGION,
    ZONE,
    Frozen,
    HostSettings,
    Mount,
    NodeSettings,
    PortMapping,
    VmSettings,
    mount_problems,
    port_problems,
    settings_of,
    size_problems,
    unsupported,
)
from kubedrill.config.value_types import MAX_NAME as MAX_NAME
from kubedrill.config.value_types import (
    Arguments,
    Gates,
    Number,
    Truth,
    Word,
    as_number,
    valid_subnet,
)
from kubedrill.config.value_types import nearest as nearest
from kubedrill.config.value_types import valid_name as valid_name
from kubedrill.errors import InvalidSpec

# The addresses of nodes come from one /24 (kube/network.py). A single machine runs out of cores
# long before.
MAX_WORKERS = 99
# Each node needs a /24 for its pods. A subnet of the private 10.0.0.0/8 has room for this many
# hollow nodes and the real ones.
MAX_HOLLOW = 3000
MAX_REBOOT_SECONDS = 900
# Default subnets for pods: flannel's own, and a larger one for more than 100 hollow nodes.
PODS, MANY_PODS = "10.244.0.0/16", "10.240.0.0/12"
CONTROL_PLANE_COUNTS = (1, 3, 5)
ZONES = tuple(f"zone-{letter}" for letter in "abcdefghi")
# Fields that are stored only if they are used, because earlier releases refuse a cluster with keys
# that they lack.
_OF_IPV6 = ("ip_family", "pod_subnet_v6", "service_subnet_v6")
_NEWER = ("network", "zones", *_OF_IPV6, "extra_volumes", "imported", "reboot_seconds")
# Members of an external etcd: the smallest number that survives the loss of one.
ETCD_MEMBERS = 3
# Validation context of a cluster that exists already.
_THERE = "a cluster that is there"
# Such a cluster can be opened even if kubedrill no longer builds its version.
_ANY = "1.0"
COMPONENTS = (
    "apiserver",
    "controllerManager",
    "scheduler",
    "etcd",
    "kubelet",
    "kubeProxy",
    "kubeletConfig",
)

DOMAIN = "cluster.local"
ROLES = ("control-plane", "worker")

_CHANGED_FILES = "network: the values or manifests have other content than the cluster got"
_ROLE = r"(control-plane|worker)(-[1-9][0-9]*)?"


class _Problems(ValueError):
    """Several errors in one field, each with the key below the field that it is about."""

    def __init__(self, found: Sequence[tuple[str, str]]) -> None:
        super().__init__("; ".join(text for _, text in found))
        self.found = tuple(found)


def _control_planes(count: int, info: ValidationInfo) -> int:
    if count in CONTROL_PLANE_COUNTS:
        return count
    # A cluster that is growing or shrinking has every number in between for a while.
    if info.context == _THERE and 0 < count < max(CONTROL_PLANE_COUNTS):
        return count
    if 0 < count < 6:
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


def _count(data: Mapping[str, Any]) -> int:
    return sum(int(data.get(key, 0)) for key in ("control_planes", "workers", "hollow"))


def _services(text: str, info: ValidationInfo) -> str:
    subnet = valid_subnet(text)
    # kubeadm and the API server refuse a larger subnet (ValidateServiceSubnetSize), but only after
    # the nodes were created. This check skips existing clusters, so that they can still be opened.
    if info.context != _THERE and ipaddress.IPv4Network(subnet).prefixlen < 12:
        raise ValueError(
            f"{text!r} is too large: Kubernetes accepts a prefix from /12 to /22 for Services"
        )
    return subnet


def _kubernetes(text: str, info: ValidationInfo) -> str:
    return versions.parse_wanted(text, oldest=_ANY if info.context == _THERE else "")


class ClusterSpec(Frozen):
    """Configuration of a cluster, as the user asked for it.

    The keys of a configuration file are the aliases of the fields, in camel case as in Kubernetes.
    """

    name: Annotated[str, AfterValidator(valid_name)] = "lab"
    control_planes: Annotated[Number, AfterValidator(_control_planes)] = Field(
        default=1, alias="controlPlanes"
    )
    workers: Annotated[Number, AfterValidator(_at_most(MAX_WORKERS, "workers"))] = 2
    hollow: Annotated[Number, AfterValidator(_at_most(MAX_HOLLOW, "hollow nodes"))] = 0
    kubernetes: Annotated[str, AfterValidator(_kubernetes)] = Field(
        default_factory=versions.newest_minor
    )
    provider: Annotated[Literal["docker", "vagrant", "kubernetes"], Word] = "docker"
    host_cluster: HostSettings = Field(default_factory=HostSettings, alias="hostCluster")
    vm: VmSettings = Field(default_factory=VmSettings)
    etcd: Annotated[Literal["stacked", "external"], Word] = "stacked"
    pod_subnet: Annotated[str, AfterValidator(valid_subnet)] = Field(
        default=PODS, alias="podSubnet"
    )
    service_subnet: Annotated[str, AfterValidator(_services)] = Field(
        default="10.96.0.0/16", alias="serviceSubnet"
    )
    proxy_mode: Annotated[Literal["iptables", "nftables", "none"], Word] = Field(
        default="iptables", alias="proxyMode"
    )
    network: Network = "flannel"
    flannel_backend: Annotated[Literal["vxlan", "host-gw"], Word] = Field(
        default="vxlan", alias="flannelBackend"
    )
    load_balancer: Truth = Field(default=False, alias="loadBalancer")
    feature_gates: Gates = Field(default_factory=dict, alias="featureGates")
    extra_args: dict[str, Arguments] = Field(default_factory=dict, alias="extraArgs")
    zones: Annotated[Number, AfterValidator(_at_most(len(ZONES), "zones"))] = 0
    ip_family: Annotated[Literal["ipv4", "dual", "ipv6"], Word] = Field(
        default="ipv4", alias="ipFamily"
    )
    pod_subnet_v6: str = Field(default=ipv6.PODS, alias="podSubnetV6")
    service_subnet_v6: str = Field(default=ipv6.SERVICES, alias="serviceSubnetV6")
    # The default exposes a missing wait, and is so short that the node stays Ready.
    reboot_seconds: Annotated[Number, AfterValidator(_at_most(MAX_REBOOT_SECONDS, "seconds"))] = (
        Field(default=20, alias="rebootSeconds")
    )
    nodes: dict[str, NodeSettings] = Field(default_factory=dict)
    extra_volumes: ExtraVolumes = Field(default_factory=dict, alias="extraVolumes")
    # A directory of kubeadm's patches beside the file. `load` puts their content into `imported`.
    patches: str = Field(default="", exclude=True)
    imported: Imported = Field(default_factory=Imported)

    @model_validator(mode="before")
    @classmethod
    def _subnets_by_family(cls, given: Any) -> Any:
        """Accept the subnets of both IP families in one key, with a comma,
        as kubeadm and kind do.
        """
        for key in ("podSubnet", "serviceSubnet"):
            if isinstance(given, Mapping) and isinstance(given.get(key), str) and ":" in given[key]:
                both = {
                    f"{key}V6" if ":" in subnet else key: subnet.strip()
                    for subnet in given[key].split(",")
                }
                given = {name: value for name, value in given.items() if name != key} | both
        return given

    # Each field has its own validator. A validator of the whole model would run only if every field
    # is valid by itself, and so hide its own findings. A field that was refused is missing in
    # info.data.
    @field_validator("host_cluster")
    @classmethod
    def _of_pods(cls, host: HostSettings, info: ValidationInfo) -> HostSettings:
        elsewhere = KINDS[info.data.get("provider", CONTAINERS)].elsewhere
        if elsewhere and not host.context:
            raise ValueError(
                "name the context of the cluster that will run the nodes: --context CTX"
            )
        if not elsewhere and (host.context or host.image):
            raise ValueError(f"only nodes that are pods have one; add --provider {IN_PODS}")
        return host

    @field_validator("etcd")
    @classmethod
    def _on_containers(cls, etcd: str, info: ValidationInfo) -> str:
        if etcd == "external" and not KINDS[info.data.get("provider", CONTAINERS)].external_etcd:
            raise ValueError("external needs the provider docker: VMs run etcd on control planes")
        return etcd

    @field_validator("pod_subnet")
    @classmethod
    def _room(cls, pods: str, info: ValidationInfo) -> str:
        nodes = _count(info.data)
        room = 2 ** (24 - ipaddress.IPv4Network(pods).prefixlen)
        if room < nodes:
            raise ValueError(f"{pods} has room for {room} nodes (a /24 each), not {nodes}")
        return pods

    @field_validator("service_subnet")
    @classmethod
    def _apart(cls, services: str, info: ValidationInfo) -> str:
        pods = info.data.get("pod_subnet")
        if pods and ipaddress.IPv4Network(pods).overlaps(ipaddress.IPv4Network(services)):
            raise ValueError(f"{services} and podSubnet {pods} overlap")
        return services

    @field_validator("network")
    @classmethod
    def _routes_services(cls, network: Network, info: ValidationInfo) -> Network:
        if network == "flannel" and info.data.get("proxy_mode") == "none":
            raise ValueError(
                "flannel needs kube-proxy; with proxyMode: none, name a plugin that routes Services"
            )
        return network

    @field_validator("ip_family")
    @classmethod
    def _can_have_ipv6(cls, family: str, info: ValidationInfo) -> str:
        kind = KINDS[info.data.get("provider", CONTAINERS)]
        if family != "ipv4" and not kind.ipv6:
            raise ValueError(
                f"{family} needs the provider docker: the network of {kind.plural} has IPv4 alone"
            )
        if family != "ipv4" and info.data.get("hollow"):
            raise ValueError(f"{family} does not go with hollow nodes, which have IPv4 alone")
        return family

    @field_validator("pod_subnet_v6", "service_subnet_v6")
    @classmethod
    def _ipv6_subnet(cls, text: str, info: ValidationInfo) -> str:
        pods = info.field_name == "pod_subnet_v6"
        # The limits are Kubernetes' own: each node gets a /64 of at most 65536, and Services have
        # at most 20 bits.
        shortest, longest, usual = (48, 63, ipv6.PODS) if pods else (108, 120, ipv6.SERVICES)
        subnet = ipaddress.IPv6Network(ipv6.valid_subnet(text, shortest, longest, usual))
        if str(subnet) != usual and info.data.get("ip_family") == "ipv4":
            raise ValueError(f"{subnet} needs ipFamily: dual or ipv6")
        if (
            pods
            and info.data.get("ip_family") != "ipv4"
            and (room := 2 ** (64 - subnet.prefixlen)) < _count(info.data)
        ):
            raise ValueError(
                f"{subnet} has room for {room} nodes (a /64 each), not {_count(info.data)}"
            )
        if (other := info.data.get("pod_subnet_v6")) and subnet.overlaps(
            ipaddress.IPv6Network(other)
        ):
            raise ValueError(f"{subnet} and podSubnetV6 {other} overlap")
        return str(subnet)

    @field_validator("extra_args", "extra_volumes")
    @classmethod
    def _components(cls, args: dict[str, Any], info: ValidationInfo) -> dict[str, Any]:
        known = COMPONENTS if info.field_name == "extra_args" else COMPONENTS[:3]
        unknown = [component for component in args if component not in known]
        if unknown:
            raise _Problems(
                [(word, f"no component '{word}'{nearest(word, known)}") for word in unknown]
            )
        return args

    @field_validator("nodes")
    @classmethod
    def _there(
        cls, nodes: dict[str, NodeSettings], info: ValidationInfo
    ) -> dict[str, NodeSettings]:
        problems = [
            (key, f"'{key}' is neither a role (control-plane, worker) nor one node (worker-2)")
            for key in nodes
            if not re.fullmatch(_ROLE, key)
        ]
        if {"control_planes", "workers"} <= info.data.keys():
            keys = _node_keys(info.data["control_planes"], info.data["workers"])
            single = [key for key in nodes if re.fullmatch(_ROLE, key) and key not in ROLES]
            problems += [
                (key, f"there is no '{key}' in this cluster") for key in single if key not in keys
            ]
            problems += port_problems(nodes, keys)
            if info.context != _THERE:
                problems += mount_problems(
                    nodes, keys, flannel=info.data.get("network", "flannel") == "flannel"
                )
        problems += unsupported(nodes, info.data.get("provider", ""))
        problems += size_problems(nodes, info.data.get("provider", ""))
        for key, settings in nodes.items():
            if settings.kubernetes and not key.startswith("worker-"):
                problems.append(
                    (
                        key,
                        f"{key}: kubernetes: only a single worker, such as worker-2, "
                        "may have its own",
                    )
                )
            if settings.ports and info.data.get("ip_family") == "ipv6":
                problems.append(
                    (key, f"{key}: ports: Docker forwards them over IPv4; use ipFamily: dual")
                )
        if problems:
            raise _Problems(problems)
        return nodes

    @property
    def kind(self) -> NodeKind:
        """What the nodes are, and what they can."""
        return KINDS[self.provider]

    @property
    def has_flannel(self) -> bool:
        """Whether the pod network is kubedrill's own, and not a plugin of the user's."""
        return self.network == "flannel"

    @property
    def has_kube_proxy(self) -> bool:
        """Whether kubeadm installs kube-proxy."""
        return self.proxy_mode != "none"

    @property
    def domain(self) -> str:
        """The cluster's DNS domain.

        The kubelets' setting decides it for CoreDNS and the API server, too.
        """
        field = self.extra_args.get("kubeletConfig", {}).get("clusterDomain", DOMAIN)
        return str(self.extra_args.get("kubelet", {}).get("cluster-domain", field)).strip("\"'.")

    def as_settings(self) -> dict[str, Any]:
        """Return the settings that the user gave, with the content of their files, for `load`."""
        settings = self.model_dump(by_alias=True, exclude_unset=True)
        if "imported" in settings:
            unstored = ("contents", "lines", "addresses")
            settings["imported"] |= {key: getattr(self.imported, key) for key in unstored}
        return settings

    def node_keys(self) -> tuple[str, ...]:
        """Return the names of nodes without the cluster's name: control-plane-1, worker-1,
        worker-2.
        """
        return _node_keys(self.control_planes, self.workers)

    def etcd_keys(self) -> tuple[str, ...]:
        """Return the names of machines with external etcd: etcd-1, etcd-2, etcd-3.

        Empty if etcd is stacked.
        """
        return tuple(
            f"etcd-{number + 1}" for number in range(ETCD_MEMBERS if self.etcd == "external" else 0)
        )

    def count_nodes(self) -> int:
        """Return the number of nodes, machines of etcd,
        and the load balancer of several control planes.
        """
        return len(self.node_keys()) + len(self.etcd_keys()) + (self.control_planes > 1)

    def settings(self, key: str) -> NodeSettings:
        """Return the settings of the node control-plane-N or worker-N,
        including those of its role and zone.
        """
        number = key.rpartition("-")[2]
        if not self.zones or not number.isdecimal():
            return settings_of(self.nodes, key)
        # Nodes are numbered without gaps, so taking the zones in turn keeps each role balanced as
        # it grows and shrinks.
        zone = NodeSettings(
            labels={REGION: "kubedrill", ZONE: ZONES[(int(number) - 1) % self.zones]}
        )
        return settings_of(self.nodes, key).over(zone)

    def zone_of(self, node: str) -> str:
        """Return the zone of a node, given with or without the cluster's name;
        '' if it has none.
        """
        known = node in (*self.node_keys(), *self.etcd_keys())
        return self.settings(node if known else node.removeprefix(f"{self.name}-")).labels.get(
            ZONE, ""
        )

    def in_families(self, ipv4: str, of_ipv6: str) -> tuple[str, ...]:
        """Return those of two values that belong to the cluster's IP families,
        that of the primary family first.
        """
        return {"ipv4": (ipv4,), "dual": (ipv4, of_ipv6), "ipv6": (of_ipv6,)}[self.ip_family]

    def pod_subnets(self) -> tuple[str, ...]:
        """Return the subnet of pods in each IP family of the cluster."""
        return self.in_families(self.pod_subnet, self.pod_subnet_v6)

    def service_subnets(self) -> tuple[str, ...]:
        """Return the subnet of Services in each IP family of the cluster."""
        return self.in_families(self.service_subnet, self.service_subnet_v6)

    def version(self) -> str:
        """Return the exact Kubernetes version, such as v1.37.2.

        Raises:
            KubedrillError: `up` has yet to find out the patch version.
        """
        return versions.kubernetes_version(self.kubernetes)

    def wanted_kubernetes(self) -> str:
        """Return the Kubernetes version that the user wants. DEFAULT if he named none."""
        return self.kubernetes if "kubernetes" in self.model_fields_set else versions.DEFAULT

    def with_version(self, version: str) -> ClusterSpec:
        """Return the same configuration with an exact Kubernetes version, such as v1.34.3."""
        return self.model_copy(update={"kubernetes": versions.parse(version, oldest=_ANY)})

    def to_json(self) -> str:
        """Return the configuration as one line that `from_json` can read."""
        # The cluster itself tells whether it has a load balancer for Services.
        unknown = {"load_balancer"} if self.kind.elsewhere else {"load_balancer", "host_cluster"}
        given, usual = self.model_dump(), ClusterSpec.model_construct().model_dump()
        unknown |= {name for name in _NEWER if given[name] == usual[name]}
        return self.model_dump_json(by_alias=True, exclude=unknown)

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
        return load_mapping(given, source=source, context=_THERE)

    @classmethod
    def of_metadata(cls, metadata: Mapping[str, str]) -> ClusterSpec:
        """Return the configuration of an existing cluster,
        as the metadata of its network has it.
        """
        spec, version = cls.from_json(metadata["spec"]), metadata.get("version")
        return spec.with_version(version) if version else spec

    def differences(self, other: ClusterSpec) -> list[str]:
        """Compare with the configuration of an existing cluster: 'workers: 2 now, 3 requested'."""
        mine, theirs = self.model_dump(by_alias=True), other.model_dump(by_alias=True)
        wanted = self.wanted_kubernetes()
        has_substitute = (
            bool(self.imported.kubernetes) and self.imported.kubernetes == other.imported.kubernetes
        )
        if wanted in versions.FIXED or has_substitute or versions.covers(wanted, other.version()):
            mine["kubernetes"] = theirs["kubernetes"]
        for key in self.nodes.keys() & other.nodes.keys():
            asked, there = self.nodes[key].kubernetes, other.nodes[key].kubernetes
            # Earlier releases stored 1.37.2 as 1.37.
            if asked and versions.parse(asked, oldest=_ANY) == there:
                mine["nodes"][key]["kubernetes"] = there
        mine |= {key: theirs[key] for key in (*self.open_subnets(), "loadBalancer")}
        mine["imported"], theirs["imported"] = (
            self.imported.list_digests(),
            other.imported.list_digests(),
        )
        lines = list(describe_differences(theirs, mine))
        return [_CHANGED_FILES if line.startswith("network.digest:") else line for line in lines]

    def has_several_zones(self) -> bool:
        """Return whether the nodes are in more than one zone, by `zones` or by their labels."""
        zones = {self.settings(key).labels.get(ZONE) for key in self.node_keys()}
        return len(zones - {None}) > 1

    def open_subnets(self) -> dict[str, str]:
        """Return the subnets that the user has not chosen, by key.

        `up` replaces them if this host uses them.
        """
        subnets = {"podSubnet": self.pod_subnet, "serviceSubnet": self.service_subnet}
        # Those in a file of kubeadm were chosen for another network.
        given = (
            set()
            if self.imported.is_kubeadms
            else {key_of(field) for field in self.model_fields_set}
        )
        return {
            key: subnet
            for key, subnet in subnets.items()
            if key not in given or subnet == MANY_PODS
        }

    # Name of earlier releases.
    computers = count_nodes


def load_mapping(
    given: Mapping[str, Any],
    *,
    source: str,
    context: str = "",
    line: Callable[[Sequence[object]], int | None] = lambda _: None,
) -> ClusterSpec:
    """Create a configuration from keys and values;
    `context` is _THERE for a cluster that exists and may change.
    """
    hollow = as_number(given.get("hollow"))
    if isinstance(hollow, int) and hollow > 100 and given.get("podSubnet") is None:
        given = {**given, "podSubnet": MANY_PODS}
    try:
        return ClusterSpec.model_validate(dict(given), context=context)
    except ValidationError as error:
        reasons = [
            (line(path), reason) for problem in error.errors() for path, reason in _explain(problem)
        ]
        todo = ["nothing was created; correct the settings and run the command again"]
        if any(number and reason.startswith("kubernetes:") for number, reason in reasons):
            todo.append(
                f"or override the version in the file: --kubernetes {versions.newest_minor()}"
            )
        raise InvalidSpec(
            f"invalid cluster configuration ({source})",
            evidence=[
                f"line {number}: {reason}" if number else reason for number, reason in reasons
            ],
            todo=todo,
        ) from None


def _node_keys(control_planes: int, workers: int) -> tuple[str, ...]:
    counts = {"control-plane": control_planes, "worker": workers}
    return tuple(f"{role}-{number + 1}" for role in ROLES for number in range(counts[role]))


def key_of(name: str) -> str:
    """Return the key of a setting that may be written as a flag or in Python: control-planes,
    control_planes.
    """
    field = ClusterSpec.model_fields.get(name.replace("-", "_"))
    return field.alias if field is not None and field.alias else name


def _explain(problem: Any) -> Iterator[tuple[tuple[object, ...], str]]:
    """Yield each reason with the path of its key."""
    first, *rest = [part for part in problem["loc"] if part not in network_plugin.TAGS] or [""]
    path, got = (key_of(str(first)), *rest), problem["input"]
    location = ".".join(str(part) for part in path)
    if problem["type"] == "extra_forbidden" and location in (
        "controlPlaneEndpoint",
        "networking",
        "apiServer",
    ):
        yield (
            path,
            f"{location} is a key of kubeadm; "
            "give --config its whole file, with apiVersion and kind",
        )
    elif problem["type"] == "extra_forbidden":
        yield path, f"unknown key '{location}'{nearest(str(path[-1]), _known_keys(path[:-1]))}"
    elif problem["type"] == "value_error":
        error = problem["ctx"]["error"]
        for below, text in error.found if isinstance(error, _Problems) else [("", str(error))]:
            yield (*path, below), f"{location}: {text}"
    elif location == "kubernetes" and isinstance(got, int | float):
        yield path, f'kubernetes: write it in quotes, else it is a number: kubernetes: "{got}"'
    elif location == "network":
        yield (
            path,
            f"network: write flannel, none, or {{chart: DIRECTORY, values: [FILE]}}, not {got!r}",
        )
    elif problem["type"] in ("dict_type", "model_type"):
        given = "a list" if isinstance(got, list) else repr(got)
        yield path, f"{location}: write keys and values below it, not {given}"
    else:
        yield path, f"{location}: {problem['msg'][0].lower()}{problem['msg'][1:]}, not {got!r}"


def _known_keys(parents: tuple[Any, ...]) -> list[str]:
    model: type[BaseModel] = ClusterSpec
    if parents and parents[0] == "nodes":
        model = NodeSettings
        if "ports" in parents:
            model = PortMapping
        elif "mounts" in parents:
            model = Mount
    if parents and parents[0] == "extraVolumes":
        model = ExtraVolume
    if parents and parents[0] == "vm":
        model = VmSettings
    if parents and parents[0] == "hostCluster":
        model = HostSettings
    if parents and parents[0] == "network":
        model = NetworkPlugin
    return [
        field.alias or name
        for name, field in model.model_fields.items()
        if name not in ("imported", "digest")
    ]
