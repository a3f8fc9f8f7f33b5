"""The sources of nodes. A source is a table from each part to its origins."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Mapping
from dataclasses import replace

from kubedrill.config import parts, versions
from kubedrill.config.parts import COMPILED, DEBIAN, DISTRIBUTION, OFFICIAL, NodePart, Parts
from kubedrill.host import processor
from kubedrill.images import digest
from kubedrill.images.compiled import components, kubernetes_modules
from kubedrill.images.nodes import essentials, rootfs
from kubedrill.images.prebuilt import conda_forge, official_downloads, pinned

PACKAGES = "packages"
CONDA_FORGE = "conda-forge"
MODULES = "modules"
_CONDA = parts.CONDA_FORGE
# As an origin below, this means: compiled from the component of this name. Every kubeadm before
# 1.36 can start that etcd, as it can start Debian's.
_OLD_ETCD = "etcd-3.5"
# The order in which `auto` tries the sources, and that of the columns below.
NAMES = (PACKAGES, CONDA_FORGE, MODULES)
# If a part is not available from its first origin, the next one replaces it. Parts are compiled in
# this order.
_ORIGINS: Mapping[str, tuple[tuple[str, ...], ...]] = {
    parts.BASE: ((DISTRIBUTION,), (DISTRIBUTION,), (DISTRIBUTION,)),
    parts.KUBERNETES: ((OFFICIAL,), (_CONDA,), (COMPILED,)),
    parts.ETCD: ((OFFICIAL,), (DEBIAN, _OLD_ETCD, COMPILED), (COMPILED,)),
    parts.COREDNS: ((OFFICIAL,), (COMPILED,), (COMPILED,)),
    parts.FLANNEL: ((OFFICIAL,), (COMPILED,), (COMPILED,)),
    parts.VOLUMES: ((OFFICIAL, COMPILED), (COMPILED,), (COMPILED,)),
    parts.POLICIES: ((COMPILED,), (COMPILED,), (COMPILED,)),
    parts.OWN: ((COMPILED,), (COMPILED,), (COMPILED,)),
    parts.CONTAINERD: ((OFFICIAL,), (DEBIAN, COMPILED), (COMPILED,)),
    # Compiling runc needs a C compiler and libseccomp's headers for the nodes' architecture.
    parts.RUNC: ((OFFICIAL,), (_CONDA, DISTRIBUTION), (COMPILED, _CONDA, DISTRIBUTION)),
    parts.CRI_TOOLS: ((OFFICIAL,), (COMPILED,), (COMPILED,)),
    parts.CNI: ((OFFICIAL,), (DEBIAN, COMPILED), (COMPILED,)),
    parts.PROXY: ((COMPILED,), (COMPILED,), (COMPILED,)),
}
# What users lose if a part is missing, or is that of the distribution.
_LOSSES = {
    parts.VOLUMES: "PersistentVolumeClaims get no volume",
    parts.POLICIES: "NetworkPolicies have no effect",
    parts.OWN: "drills and add-ons do not run",
    parts.PROXY: "Docker must run on your machine, not in a VM",
    parts.RUNC: "pods with `hostUsers: false` may not start",
}


def lists(source: str, kubernetes: str, suite: rootfs.Suite) -> Iterator[Parts]:
    """Yield the lists of parts that a source can give, the best first.

    Needs neither Go nor the network.

    The official sites alone give a cluster, too: their last lists lack all that is compiled.
    """
    version = versions.kubernetes_version(kubernetes).removeprefix("v")
    column = NAMES.index(source)
    # For each part, its alternatives.
    options = []
    for name, row in _ORIGINS.items():
        options.append([_create_part(name, origin, version, suite) for origin in row[column]])
    for combination in itertools.product(*options):
        etcd = parts.find(combination, parts.ETCD)
        if etcd and (not etcd.version or versions.etcd_serves(etcd.version, version)):
            yield combination
    if source == PACKAGES:
        for combination in itertools.product(*options):
            yield tuple(part for part in combination if part.origin != COMPILED)


def usual(source: str, kubernetes: str, suite: rootfs.Suite) -> Parts:
    """Return the list that a source gives if all its origins respond."""
    return next(lists(source, kubernetes, suite))


def is_complete(listed: Parts) -> bool:
    """Return whether a list has all parts."""
    return len(listed) == len(_ORIGINS)


def losses(listed: Parts) -> list[str]:
    """Return a line for each thing that a cluster of these parts cannot do."""
    lines = []
    for name, loss in _LOSSES.items():
        origin = parts.origin(listed, name)
        if not origin:
            lines.append(f"nodes lack {name}: {loss}")
        elif origin == DISTRIBUTION:
            lines.append(f"nodes have the {name} of their distribution: {loss}")
    return lines


def in_box(listed: Parts, suite: rootfs.Suite) -> Parts:
    """Return the parts of VMs: the image store's, with the box's base and container runtime."""
    box_origins = {
        parts.BASE: DISTRIBUTION,
        parts.RUNC: DISTRIBUTION,
        parts.CONTAINERD: COMPILED,
        parts.CRI_TOOLS: COMPILED,
        parts.CNI: COMPILED,
    }
    vm_parts = []
    for part in listed:
        if part.name in box_origins:
            vm_parts.append(_create_part(part.name, box_origins[part.name], "", suite))
        elif part.name != parts.PROXY:
            vm_parts.append(part)
    return tuple(vm_parts)


def component(part: NodePart) -> str:
    """Return the name by which `components` compiles a part."""
    if part.name == parts.ETCD and part.version.startswith("3.5."):
        return _OLD_ETCD
    if part.name == parts.KUBERNETES:
        return f"{versions.PREFIX}{versions.parse(part.version)}"
    return part.name


def _create_part(name: str, origin: str, kubernetes: str, suite: rootfs.Suite) -> NodePart:
    if name == parts.BASE:
        return NodePart(name, f"{suite.distribution}-{suite.codename}", origin, rootfs.key(suite))
    if origin == DISTRIBUTION:
        return NodePart(name, "", origin)
    if origin == _OLD_ETCD:
        return replace(_compiled_part(origin, kubernetes), name=name)
    if origin == COMPILED:
        return _compiled_part(name, kubernetes)
    if origin == OFFICIAL:
        return _official_part(name, kubernetes)
    if name == parts.KUBERNETES:
        return NodePart(name, kubernetes, origin, conda_forge.pin(name, kubernetes).digest())
    pin = pinned.read_pins(origin)[name]
    return NodePart(name, pin.version, origin, pin.digest())


def _compiled_part(name: str, kubernetes: str) -> NodePart:
    """Return a compiled part.

    Its digest covers the sources and not Go's release, so a build is found without Go.
    """
    if name == parts.KUBERNETES:
        inputs = kubernetes_modules.key(versions.parse(kubernetes))
        address = digest.content_address(inputs, *processor.mark())
        return NodePart(name, kubernetes, COMPILED, address)
    go_component = components.load(name)
    address = digest.content_address(digest.of_tree(go_component.folder), *processor.mark())
    version = go_component.version.removeprefix("v")
    changed_modules = tuple(sorted(go_component.changed))
    return NodePart(name, version, COMPILED, address, changed_modules)


def _official_part(name: str, kubernetes: str) -> NodePart:
    """Return an official part, in the version that images/components has."""
    if name in (parts.ETCD, parts.COREDNS):  # kubeadm chooses them: the builder adds their versions
        return NodePart(name, "", OFFICIAL)
    version = kubernetes
    if name != parts.KUBERNETES:
        version = components.load(name).version.removeprefix("v")
    inputs = f"{version} {essentials.HELPER}" if name == parts.VOLUMES else version
    return NodePart(name, version, OFFICIAL, official_downloads.key(name, inputs))
