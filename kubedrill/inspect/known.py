"""The components that `invoke components` looks for."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Literal

Placement = Literal["every node", "control planes", "etcd nodes", "some node"]
SYSTEM_NAMESPACES = ("kube-system", "kube-flannel")


@dataclass(frozen=True)
class ComponentKind:
    """A kind of component, and how to recognize it.

    Args:
        place: the nodes that must run the component: every node, control planes, nodes for etcd
            alone, or any node that the scheduler chooses.
        health: pages that answer 200 if the component is healthy.
        pages: pages that show the effective configuration.
    """

    name: str
    program: str
    place: Placement
    container: str = ""
    unit: str = ""
    health: tuple[str, ...] = ()
    pages: tuple[str, ...] = ()

    def expected_on(self, role: str) -> bool:
        """Return whether a node of that role must run the component."""
        if role == "etcd":  # not a Kubernetes node: only systemd units and etcd run there
            return self.place == "etcd nodes" or (self.place == "every node" and bool(self.unit))
        return self.place == "every node" or (
            self.place == "control planes" and role == "control-plane"
        )


def _pod(
    name: str, place: Placement, health: tuple[str, ...], pages: tuple[str, ...] = ()
) -> ComponentKind:
    """Return a component that runs in a pod, with its own name for program and container."""
    return ComponentKind(name, name, place, name, health=health, pages=pages)


KINDS = (
    ComponentKind(
        "kubelet",
        "kubelet",
        "every node",
        unit="kubelet",
        health=("healthz",),
        pages=("configz", "flagz", "statusz"),
    ),
    ComponentKind("containerd", "containerd", "every node", unit="containerd"),
    _pod("kube-apiserver", "control planes", ("livez", "readyz"), ("flagz", "statusz")),
    _pod(
        "kube-controller-manager", "control planes", ("healthz",), ("flagz", "configz", "statusz")
    ),
    _pod("kube-scheduler", "control planes", ("livez", "readyz"), ("flagz", "configz", "statusz")),
    _pod("etcd", "control planes", ("health", "readyz")),
    _pod("kube-proxy", "every node", ("healthz",), ("configz", "flagz", "statusz")),
    ComponentKind("flannel", "flanneld", "every node", "kube-flannel"),
    _pod("coredns", "some node", ("health", "ready")),
)


def kinds(*, external: bool) -> tuple[ComponentKind, ...]:
    """Return the components of a cluster. An external etcd runs on nodes of its own."""
    return tuple(
        replace(kind, place="etcd nodes") if external and kind.name == "etcd" else kind
        for kind in KINDS
    )


NAMES = tuple(kind.name for kind in KINDS)


# Names of earlier releases.
Kind = ComponentKind
Place = Placement
