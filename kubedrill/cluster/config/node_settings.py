"""Models and validation for the `nodes` section of a cluster's settings, and for VMs and pods."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Annotated, Any, Literal, NamedTuple

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    SerializerFunctionWrapHandler,
    model_serializer,
    model_validator,
)

from kubedrill.cluster.config import node_paths, versions
from kubedrill.cluster.config.node_kinds import CONTAINERS as CONTAINERS
from kubedrill.cluster.config.node_kinds import KINDS, NodeKind
from kubedrill.cluster.config.node_kinds import PODS as PODS
from kubedrill.cluster.config.node_kinds import VMS as VMS
from kubedrill.cluster.config.value_types import (
    Cores,
    Mebibytes,
    Number,
    OneOrMore,
    Text,
    Truth,
    Word,
)


class NodeMinimum(NamedTuple):
    """The least memory and cores that a node may have."""

    mebibytes: int
    cores: float


# Default memory (MiB) and virtual processors of VMs. kubeadm wants 2 GB and 2 processors for a
# control plane.
SIZES: Mapping[str, tuple[int, int]] = {
    "control-plane": (3072, 2),
    "worker": (1536, 1),
    "load-balancer": (512, 1),
}
# Enough for a node's system pods, and a little more.
MINIMUM_SIZES = {"control-plane": NodeMinimum(1024, 1), "worker": NodeMinimum(384, 0.5)}
ZONE = "topology.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"
# Upstream allows a kubelet to be this many minor versions older than the API server, and never
# newer.
MAX_KUBELET_SKEW = 3
TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
# The taint that control planes have if there are workers.
CONTROL_PLANE_TAINT = "node-role.kubernetes.io/control-plane:NoSchedule"
# KEY[=VALUE]:EFFECT, with a trailing "-" for a removal.
_TAINT_FORMAT = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_./]*(=[-A-Za-z0-9_.]*)?:[A-Za-z]+-?")
# A validation error: (the key under `nodes` that it concerns, message).
Problem = tuple[str, str]


def _check_taint(text: str) -> str:
    effect = text.rpartition(":")[2].removesuffix("-")
    if not _TAINT_FORMAT.fullmatch(text):
        raise ValueError(f"{text!r} is not a taint: write key=value:Effect")
    if effect not in TAINT_EFFECTS:
        raise ValueError(f"{text!r}: the effect must be one of {', '.join(TAINT_EFFECTS)}")
    return text


def repels_pods(taint: str) -> bool:
    """Return whether a taint keeps away all pods that do not tolerate it."""
    return not taint.endswith(":PreferNoSchedule")


def unique_taints(taints: Iterable[str]) -> tuple[str, ...]:
    """Keep only the last taint for each key and effect, since Kubernetes refuses duplicates.

    Args:
        taints: each as KEY=VALUE:EFFECT. A trailing "-" marks a removal, and is kept.
    """
    latest = {}
    for taint in taints:
        key_and_value, _, effect = taint.removesuffix("-").rpartition(":")
        key = key_and_value.partition("=")[0]
        latest[key, effect] = taint
    return tuple(latest.values())


# In the domains kubernetes.io and k8s.io, a kubelet may set only the following labels on its node.
# With any other, it exits immediately.
# Source: k8s.io/kubelet/pkg/apis/well_known_labels.go, cmd/kubelet/app/options/options.go
_KUBERNETES_DOMAIN = re.compile(r"(.*\.)?(kubernetes|k8s)\.io")
_KUBELET_DOMAIN = re.compile(r"(.*\.)?(kubelet|node)\.kubernetes\.io")
_WELL_KNOWN_LABELS = {
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "kubernetes.io/arch",
    "beta.kubernetes.io/os",
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    ZONE,
    REGION,
    "failure-domain.beta.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region",
}
# Keys of `NodeSettings` that are serialized even if they are empty.
_ALWAYS_WRITTEN = ("labels", "taints", "ports", "mounts")
_LABEL_NAME_OR_VALUE = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_LABEL_PREFIX = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")


def _fill_empty_values(labels: object) -> object:
    """Return labels with '' for a label that has nothing after its colon."""
    if not isinstance(labels, dict):
        return labels
    return {key: "" if value is None else value for key, value in labels.items()}


def may_kubelet_set(label: str) -> bool:
    """Return whether a kubelet may set this label on its node."""
    prefix = label.rpartition("/")[0]
    if not _KUBERNETES_DOMAIN.fullmatch(prefix):
        return True
    return bool(_KUBELET_DOMAIN.fullmatch(prefix)) or label in _WELL_KNOWN_LABELS


def _check_labels(labels: dict[str, str]) -> dict[str, str]:
    for key, value in labels.items():
        prefix, slash, name = key.rpartition("/")
        has_invalid_prefix = bool(slash) and not _LABEL_PREFIX.fullmatch(prefix)
        if has_invalid_prefix or not _LABEL_NAME_OR_VALUE.fullmatch(name):
            raise ValueError(
                f"{key!r} is not a label: write name or example.org/name, of letters, digits, "
                "'-', '_' and '.'"
            )
        if value and not _LABEL_NAME_OR_VALUE.fullmatch(value):
            raise ValueError(
                f"{value!r} is not a label's value: use up to 63 letters, digits, '-', '_' and '.'"
            )
        if not may_kubelet_set(key):
            raise ValueError(
                f"{key!r}: a kubelet may not set this label; set it on the running node: "
                "kubectl label node"
            )
    return labels


def _check_port(port: int) -> int:
    if not 1 <= port <= 65535:
        raise ValueError(f"{port} is not a port: use 1 to 65535")
    return port


def _parse_kubelet_version(version: str) -> str:
    # Accept any age here. The real limit depends on the cluster's version: see `skew_problems`.
    return versions.parse_wanted(version, oldest="1.0") if version else ""


_Labels = Annotated[
    dict[str, Text], BeforeValidator(_fill_empty_values), AfterValidator(_check_labels)
]
Taint = Annotated[str, AfterValidator(_check_taint)]
_Taints = Annotated[tuple[Taint, ...], OneOrMore, AfterValidator(unique_taints)]


class Frozen(BaseModel):
    """Base class of the settings models: immutable, and strict about unknown keys."""

    model_config = ConfigDict(
        frozen=True,
        extra="forbid",
        populate_by_name=True,
        strict=True,
        validate_default=True,
        defer_build=True,
    )

    @model_validator(mode="before")
    @classmethod
    def _without_empty_keys(cls, given: Any) -> Any:
        """Treat null as missing, as stored data needs. `empty_values` checks users' files."""
        if isinstance(given, Mapping):
            return {key: value for key, value in given.items() if value is not None}
        return {} if given is None else given


class PortMapping(Frozen):
    """Port of a node that is published on Docker's host.

    Args:
        listen_address: 0.0.0.0 opens the port on a host that is reached by tcp://. 127.0.0.1 keeps
            it from other containers if kubedrill runs in one. It is not serialized with the other
            settings; the provider stores it.
    """

    node_port: Annotated[Number, AfterValidator(_check_port)] = Field(alias="nodePort")
    host_port: Annotated[Number, AfterValidator(_check_port)] = Field(alias="hostPort")
    protocol: Annotated[Literal["tcp", "udp"], Word] = "tcp"
    listen_address: Literal["", "127.0.0.1", "0.0.0.0"] = Field(
        default="", alias="listenAddress", exclude=True
    )


class Mount(Frozen):
    """Directory of the host that is mounted into a node."""

    host_path: str = Field(alias="hostPath")
    node_path: str = Field(alias="nodePath")
    read_only: Truth = Field(default=False, alias="readOnly")

    @model_validator(mode="after")
    def _check_paths(self) -> Mount:
        for path in (self.host_path, self.node_path):
            if not path.startswith("/"):
                raise ValueError(f"'{path}': mounts need absolute paths")
            if "\0" in path:
                raise ValueError(f"{path!r}: a path cannot contain the character NUL")
        return self


class NodeSettings(Frozen):
    """Settings of one node ('worker-2'), or of all nodes with the same role ('worker').

    Args:
        cpus: 0 for the host's cores, or the default of a VM.
        memory: MiB; 0 for the host's memory, or the default of a VM.
        kubernetes: the version of a worker's kubelet; '' for that of the cluster.
    """

    labels: _Labels = Field(default_factory=dict)
    taints: _Taints = Field(default=(), strict=False)
    ports: Annotated[tuple[PortMapping, ...], OneOrMore] = Field(default=(), strict=False)
    mounts: Annotated[tuple[Mount, ...], OneOrMore] = Field(default=(), strict=False)
    cpus: Cores = 0
    memory: Mebibytes = 0
    kubernetes: Annotated[str, AfterValidator(_parse_kubelet_version)] = ""

    @model_serializer(mode="wrap")
    def _without_unused_keys(self, write: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit newer keys that are empty.

        They would change the hash of the settings, by which measurements of runs are grouped.
        """
        return {key: value for key, value in write(self).items() if value or key in _ALWAYS_WRITTEN}

    @property
    def has_own_kubelet(self) -> bool:
        """Whether these settings name a kubelet version, instead of taking the cluster's."""
        return bool(self.kubernetes)

    def over(self, base: NodeSettings) -> NodeSettings:
        """Return these settings on top of others: lists are joined, and other values override."""
        merged = {}
        for name in NodeSettings.model_fields:
            merged[name] = _merge_value(getattr(base, name), getattr(self, name))
        return NodeSettings(**merged)


_NO_SETTINGS = NodeSettings()


def _merge_value(base: Any, override: Any) -> Any:
    if isinstance(override, Mapping):
        return {**base, **override}
    if isinstance(override, tuple):
        return (*base, *override)
    return override or base  # 0 and '' mean "not set"


class HostSettings(Frozen):
    """Settings for nodes that run as pods in another cluster, the host cluster.

    Args:
        context: the host cluster's kubeconfig context.
        image: the node image to pull; '' for the name that `kubedrill build --pod-image` gives it.
    """

    context: Text = ""
    image: Text = ""


class VmSettings(Frozen):
    """Hypervisor and sizes of VMs. Memory is in MiB; 0 means the default of the role."""

    driver: Annotated[Literal["auto", "kvm", "emulation", "virtualbox"], Word] = "auto"
    control_plane_memory: Number = Field(default=0, ge=0, alias="controlPlaneMemory")
    control_plane_cpus: Number = Field(default=0, ge=0, alias="controlPlaneCpus")
    worker_memory: Number = Field(default=0, ge=0, alias="workerMemory")
    worker_cpus: Number = Field(default=0, ge=0, alias="workerCpus")

    def size(self, key: str) -> tuple[int, int]:
        """Return memory and processors of control-plane-N or worker-N.

        The size of the load balancer cannot be configured.
        """
        if key.startswith("control-plane"):
            return self.control_plane_memory, self.control_plane_cpus
        if key.startswith("worker"):
            return self.worker_memory, self.worker_cpus
        return 0, 0


def settings_of(nodes: Mapping[str, NodeSettings], key: str) -> NodeSettings:
    """Return the settings of the node control-plane-N or worker-N, including those of its role."""
    role = key.rpartition("-")[0]
    role_settings = nodes.get(role, _NO_SETTINGS)
    return nodes[key].over(role_settings) if key in nodes else role_settings


def port_problems(nodes: Mapping[str, NodeSettings], keys: tuple[str, ...]) -> list[Problem]:
    """Return an error for each host port that the nodes of `keys` publish twice."""
    problems = []
    publishers: dict[tuple[int, str], str] = {}
    for key in keys:
        for port in settings_of(nodes, key).ports:
            host_port = (port.host_port, port.protocol)
            if host_port not in publishers:
                publishers[host_port] = key
                continue
            first_node = publishers[host_port]
            by_whom = f"twice by {key}" if first_node == key else f"by {first_node} and by {key}"
            problems.append((key, f"host port {port.host_port} is published {by_whom}"))
    return problems


def mount_problems(
    nodes: Mapping[str, NodeSettings], keys: tuple[str, ...], *, flannel: bool
) -> list[Problem]:
    """Return an error for each mount that hides what a node needs, or repeats a nodePath."""
    problems = []
    for key, settings in nodes.items():
        for mount in settings.mounts:
            reason = node_paths.explain_forbidden_mount(mount.node_path, flannel=flannel)
            if reason:
                advice = "choose another nodePath, such as /mnt/data"
                problems.append((key, f"{key}: mounts: {reason}; {advice}"))
    problems += _find_duplicate_mounts(nodes, keys)
    return list(dict.fromkeys(problems))


def _find_duplicate_mounts(
    nodes: Mapping[str, NodeSettings], keys: tuple[str, ...]
) -> list[Problem]:
    """Return an error for two mounts at one path, with role and node settings combined."""
    problems = []
    for key in keys:
        has_own_mounts = key in nodes and nodes[key].mounts
        # Report the error under the key where the user wrote the mounts.
        key_in_file = key if has_own_mounts else key.rpartition("-")[0]
        host_paths: dict[str, str] = {}
        for mount in settings_of(nodes, key).mounts:
            path = node_paths.normalize(mount.node_path)
            if path in host_paths:
                reason = f"{host_paths[path]} and {mount.host_path} are both at {path}"
                problems.append((key_in_file, f"{key_in_file}: mounts: {reason}"))
            host_paths.setdefault(path, mount.host_path)
    return problems


def size_problems(nodes: Mapping[str, NodeSettings], provider: str) -> list[Problem]:
    """Return an error for each size that is too small, or that nodes of a provider cannot have."""
    problems = []
    for key, settings in nodes.items():
        role = "control-plane" if key.startswith("control-plane") else "worker"
        for reason in _check_size(settings, role, KINDS.get(provider)):
            problems.append((key, f"{key}: {reason}"))
    return problems


def _check_size(settings: NodeSettings, role: str, kind: NodeKind | None) -> Iterator[str]:
    least_memory, least_cpus = MINIMUM_SIZES[role]
    memory = settings.memory
    cpus = settings.cpus
    has_size = cpus != 0 or memory != 0
    if kind and not kind.sizes and has_size:
        yield f"{kind.plural} take no cpus and memory; their host cluster decides"
    if 0 < memory < least_memory:
        yield f"memory: {memory}Mi is too little for a {role}; use {least_memory}Mi or more"
    if 0 < cpus < least_cpus:
        yield f"cpus: {cpus:g} is too little for a {role}; use {least_cpus:g} or more"
    elif kind and kind.is_vm and cpus % 1 != 0:
        yield f"cpus: {kind.plural} have whole cores, not {cpus:g}"


def skew_problems(nodes: Mapping[str, NodeSettings], cluster: str) -> list[str]:
    """Return an error for each kubelet that is too old or too new for the version `cluster`."""
    newest = _minor_number(cluster)
    oldest = max(newest - MAX_KUBELET_SKEW, _minor_number(versions.OLDEST_MINOR))
    problems = []
    for key, settings in nodes.items():
        if not settings.has_own_kubelet:
            continue
        kubelet = versions.of_worker(settings.kubernetes, cluster)
        if not oldest <= _minor_number(kubelet) <= newest:
            rule = f"Kubernetes 1.{newest} takes kubelets from 1.{oldest} to 1.{newest}"
            problems.append(f"{key}: kubernetes: {settings.kubernetes}; {rule}")
    return problems


def _minor_number(version: str) -> int:
    """Return 34 for '1.34.3'."""
    # FIXED resolves the version names 'default' and 'previous'.
    minor = versions.minor_of(versions.FIXED.get(version, version))
    return versions.number(minor)[1]


def provider_problems(nodes: Mapping[str, NodeSettings], provider: str) -> list[Problem]:
    """Return an error for each port or mount, if the provider's nodes are not containers."""
    if provider not in KINDS:  # the field `provider` reports that mistake
        return []
    are_containers = KINDS[provider].publishes_ports
    if are_containers:
        return []
    kind = KINDS[provider].plural
    problems = []
    for key, settings in nodes.items():
        if settings.ports:
            reason = f"{kind} publish none, because this machine reaches all their ports"
            problems.append((key, f"{key}: ports: {reason}"))
        if settings.mounts:
            reason = f"{kind} cannot mount directories of this machine"
            problems.append((key, f"{key}: mounts: {reason}"))
    return problems
