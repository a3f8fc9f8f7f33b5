"""Settings of single nodes: labels, taints, ports, mounts, sizes, versions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Annotated, Any, Literal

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

from kubedrill._renamed import moved_names
from kubedrill.config import node_paths, versions
from kubedrill.config.node_kinds import CONTAINERS as CONTAINERS
from kubedrill.config.node_kinds import KINDS
from kubedrill.config.node_kinds import PODS as PODS
from kubedrill.config.node_kinds import VMS as VMS
from kubedrill.config.value_types import Cores, Mebibytes, Number, OneOrMore, Text, Truth, Word

# Default memory (MiB) and virtual processors of VMs. kubeadm wants 2 GB and 2 processors for a
# control plane.
SIZES: Mapping[str, tuple[int, int]] = {
    "control-plane": (3072, 2),
    "worker": (1536, 1),
    "load-balancer": (512, 1),
}
# The least memory (MiB) and cores of a container: what its own pods use and request, and a little
# for others.
SMALLEST: Mapping[str, tuple[int, float]] = {"control-plane": (1024, 1), "worker": (384, 0.5)}
ZONE, REGION = "topology.kubernetes.io/zone", "topology.kubernetes.io/region"
# Upstream allows a kubelet to be this many minor versions older than the API server, and never
# newer.
SKEW = 3
TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
# The taint that control planes have if there are workers.
CONTROL_PLANE_TAINT = "node-role.kubernetes.io/control-plane:NoSchedule"


def _taint(text: str) -> str:
    effect = text.rpartition(":")[2].removesuffix("-")
    if not re.fullmatch(r"[A-Za-z0-9][-A-Za-z0-9_./]*(=[-A-Za-z0-9_.]*)?:[A-Za-z]+-?", text):
        raise ValueError(f"{text!r} is not a taint: write key=value:Effect")
    if effect not in TAINT_EFFECTS:
        raise ValueError(f"{text!r}: the effect must be one of {', '.join(TAINT_EFFECTS)}")
    return text


def unique_taints(taints: Iterable[str]) -> tuple[str, ...]:
    """Return one taint for each key and effect, the last given one.

    Kubernetes refuses nodes with two.

    Args:
        taints: KEY=VALUE:EFFECT, or with a minus sign at the end if earlier ones do not apply.
    """
    found = {}
    for text in taints:
        pair, _, effect = text.removesuffix("-").rpartition(":")
        found[pair.partition("=")[0], effect] = text
    return tuple(found.values())


# A kubelet may set only some of the labels in Kubernetes' own domains on its node. With any other,
# it exits at once.
# Source: k8s.io/kubelet/pkg/apis/well_known_labels.go, cmd/kubelet/app/options/options.go
_KUBERNETES = re.compile(r"(.*\.)?(kubernetes|k8s)\.io")
_OF_KUBELETS = re.compile(r"(.*\.)?(kubelet|node)\.kubernetes\.io")
_WELL_KNOWN = {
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
_ALWAYS_WRITTEN = ("labels", "taints", "ports", "mounts")
_LABEL = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_PREFIX = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")


def _empty_values(labels: object) -> object:
    """Return labels with '' for a label that has nothing after its colon."""
    return (
        {key: "" if value is None else value for key, value in labels.items()}
        if isinstance(labels, dict)
        else labels
    )


def may_set(label: str) -> bool:
    """Return whether a kubelet may set this label on its node."""
    prefix = label.rpartition("/")[0]
    return (
        not _KUBERNETES.fullmatch(prefix)
        or bool(_OF_KUBELETS.fullmatch(prefix))
        or label in _WELL_KNOWN
    )


def _labels(labels: dict[str, str]) -> dict[str, str]:
    for key, value in labels.items():
        prefix, slash, name = key.rpartition("/")
        if not _LABEL.fullmatch(name) or (slash and not _PREFIX.fullmatch(prefix)):
            raise ValueError(
                f"{key!r} is not a label: write name or example.org/name, of letters, digits, "
                "'-', '_' and '.'"
            )
        if value and not _LABEL.fullmatch(value):
            raise ValueError(
                f"{value!r} is not a label's value: use up to 63 letters, digits, '-', '_' and '.'"
            )
        if not may_set(key):
            raise ValueError(
                f"{key!r}: a kubelet may not set this label; set it on the running node: "
                "kubectl label node"
            )
    return labels


def _host_port(port: int) -> int:
    if not 1 <= port <= 65535:
        raise ValueError(f"{port} is not a port: use 1 to 65535")
    return port


def _kubelet(version: str) -> str:
    # How old it may be depends on the cluster: see `skew_problems`.
    return version and versions.parse_wanted(version, oldest="1.0")


class Frozen(BaseModel):
    """Immutable part of a configuration that rejects unknown keys."""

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
        """Ignore keys with nothing below them."""
        if isinstance(given, Mapping):
            return {key: value for key, value in given.items() if value is not None}
        return {} if given is None else given


class PortMapping(Frozen):
    """Port of a node that is published on Docker's host.

    Args:
        listen_address: 127.0.0.1 keeps the port there, even if this machine then cannot reach it.
            The provider stores this, because released versions refuse a cluster whose spec has an
            unknown key.
    """

    node_port: Annotated[Number, AfterValidator(_host_port)] = Field(alias="nodePort")
    host_port: Annotated[Number, AfterValidator(_host_port)] = Field(alias="hostPort")
    protocol: Annotated[Literal["tcp", "udp"], Word] = "tcp"
    listen_address: Literal["", "127.0.0.1"] = Field(
        default="", alias="listenAddress", exclude=True
    )


class Mount(Frozen):
    """Directory of the host that is mounted into a node."""

    host_path: str = Field(alias="hostPath")
    node_path: str = Field(alias="nodePath")
    read_only: Truth = Field(default=False, alias="readOnly")

    @model_validator(mode="after")
    def _absolute(self) -> Mount:
        for path in (self.host_path, self.node_path):
            if not path.startswith("/"):
                raise ValueError(f"'{path}': mounts need absolute paths")
            if "\0" in path:
                raise ValueError(f"{path!r}: a path cannot contain the character NUL")
        return self


class NodeSettings(Frozen):
    """Settings of one node, or of all nodes with the same role.

    Args:
        cpus: 0 for the host's cores, or the default of a VM.
        memory: MiB; 0 for the host's memory, or the default of a VM.
        kubernetes: the version of a worker's kubelet; '' for that of the cluster.
    """

    labels: Annotated[dict[str, Text], BeforeValidator(_empty_values), AfterValidator(_labels)] = (
        Field(default_factory=dict)
    )
    taints: Annotated[
        tuple[Annotated[str, AfterValidator(_taint)], ...], OneOrMore, AfterValidator(unique_taints)
    ] = Field(default=(), strict=False)
    ports: Annotated[tuple[PortMapping, ...], OneOrMore] = Field(default=(), strict=False)
    mounts: Annotated[tuple[Mount, ...], OneOrMore] = Field(default=(), strict=False)
    cpus: Cores = 0
    memory: Mebibytes = 0
    kubernetes: Annotated[str, AfterValidator(_kubelet)] = ""

    @model_serializer(mode="wrap")
    def _without_unused_keys(self, write: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Leave out newer keys that are not used.

        Earlier releases refuse them, and trends hash all keys.
        """
        return {key: value for key, value in write(self).items() if value or key in _ALWAYS_WRITTEN}

    def over(self, base: NodeSettings) -> NodeSettings:
        """Return these settings merged with those of the role: lists are joined,
        and other values override.
        """
        return NodeSettings(
            **{
                name: _merged(getattr(base, name), getattr(self, name))
                for name in NodeSettings.model_fields
            }
        )


_NO_SETTINGS = NodeSettings()


def _merged(base: Any, own: Any) -> Any:
    if isinstance(own, Mapping):
        return {**base, **own}
    return (*base, *own) if isinstance(own, tuple) else own or base


class HostSettings(Frozen):
    """Cluster that runs a lab's nodes as pods.

    Args:
        image: the image of nodes, as the cluster pulls it; '' for the name that `invoke build
            --pod-image` gives it.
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
        return (self.worker_memory, self.worker_cpus) if key.startswith("worker") else (0, 0)


def settings_of(nodes: Mapping[str, NodeSettings], key: str) -> NodeSettings:
    """Return the settings of the node control-plane-N or worker-N, including those of its role."""
    role = key.rpartition("-")[0]
    of_role = nodes.get(role, _NO_SETTINGS)
    return nodes[key].over(of_role) if key in nodes else of_role


def port_problems(
    nodes: Mapping[str, NodeSettings], keys: tuple[str, ...]
) -> list[tuple[str, str]]:
    """Return an error for each port of this machine that is published twice."""
    problems = []
    published: dict[tuple[int, str], str] = {}
    for key in keys:
        for port in settings_of(nodes, key).ports:
            taken = (port.host_port, port.protocol)
            if taken in published:
                who = (
                    "twice by " + key
                    if published[taken] == key
                    else f"by {published[taken]} and by {key}"
                )
                problems.append((key, f"host port {port.host_port} is published {who}"))
            published.setdefault(taken, key)
    return problems


def mount_problems(
    nodes: Mapping[str, NodeSettings], keys: tuple[str, ...], *, flannel: bool
) -> list[tuple[str, str]]:
    """Return an error for each mount that hides what a node needs,
    or has the same nodePath as another one.
    """
    problems = [
        (key, f"{key}: mounts: {why}; choose another nodePath, such as /mnt/data")
        for key, settings in nodes.items()
        for mount in settings.mounts
        if (why := node_paths.clash(mount.node_path, flannel=flannel))
    ]
    for key in keys:
        where = key if key in nodes and nodes[key].mounts else key.rpartition("-")[0]
        taken: dict[str, str] = {}
        for mount in settings_of(nodes, key).mounts:
            path = node_paths.normal(mount.node_path)
            if path in taken:
                problems.append(
                    (
                        where,
                        f"{where}: mounts: {taken[path]} and {mount.host_path} are both at {path}",
                    )
                )
            taken.setdefault(path, mount.host_path)
    return list(dict.fromkeys(problems))


def size_problems(nodes: Mapping[str, NodeSettings], provider: str) -> list[tuple[str, str]]:
    """Return an error for each size that is too small, or that nodes of a provider cannot have."""
    kind, problems = KINDS.get(provider), []
    for key, settings in nodes.items():
        role = next((role for role in SMALLEST if key.startswith(role)), "worker")
        memory, cpus = SMALLEST[role]
        if kind and not kind.sizes and (settings.cpus or settings.memory):
            problems.append(
                (key, f"{key}: {kind.plural} take no cpus and memory; their host cluster decides")
            )
        if 0 < settings.memory < memory:
            problems.append(
                (
                    key,
                    f"{key}: memory: {settings.memory}Mi is too little for a {role}; "
                    f"use {memory}Mi or more",
                )
            )
        if 0 < settings.cpus < cpus:
            problems.append(
                (
                    key,
                    f"{key}: cpus: {settings.cpus:g} is too little for a {role}; "
                    f"use {cpus:g} or more",
                )
            )
        elif kind and kind.virtual and settings.cpus % 1:
            problems.append(
                (key, f"{key}: cpus: {kind.plural} have whole cores, not {settings.cpus:g}")
            )
    return problems


def skew_problems(nodes: Mapping[str, NodeSettings], cluster: str) -> list[str]:
    """Return an error for each kubelet that a cluster of this version does not support."""

    def minor(version: str) -> int:
        return versions.number(versions.minor_of(versions.FIXED.get(version, version)))[1]

    newest = minor(cluster)
    oldest = max(newest - SKEW, minor(versions.OLDEST_MINOR))
    return [
        f"{key}: kubernetes: {settings.kubernetes}; "
        f"Kubernetes 1.{newest} takes kubelets from 1.{oldest} to 1.{newest}"
        for key, settings in nodes.items()
        if settings.kubernetes
        and not oldest <= minor(versions.of_worker(settings.kubernetes, cluster)) <= newest
    ]


def unsupported(nodes: Mapping[str, NodeSettings], provider: str) -> list[tuple[str, str]]:
    """Return an error for each setting that only containers support."""
    if provider not in KINDS or KINDS[provider].publishes_ports:
        return []
    kind = KINDS[provider].plural
    problems = []
    for key, settings in nodes.items():
        if settings.ports:
            problems.append(
                (
                    key,
                    f"{key}: ports: {kind} publish none, "
                    "because this machine reaches all their ports",
                )
            )
        if settings.mounts:
            problems.append(
                (key, f"{key}: mounts: {kind} cannot mount directories of this machine")
            )
    return problems


# A released name that has moved to another module.
_MOVED = {"NODES_ARE": "kubedrill._compat.clusters"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
