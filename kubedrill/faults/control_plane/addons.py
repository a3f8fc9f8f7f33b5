"""Fault that puts add-ons under the add-on manager for the time of a drill."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from kubedrill._renamed import OldName
from kubedrill.clusters.add_ons import addon_manifests as manifests
from kubedrill.clusters.add_ons import metrics_server
from kubedrill.clusters.add_ons.addon_manager import CREDENTIALS, KUBECTL, script_to_write
from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    NodeRef,
    Plan,
    StateIs,
    join_names,
    node_name,
)
from kubedrill.faults.undo.steps import KeepObjects
from kubedrill.kube.network import to_yaml

# Kinds of objects that may have the manager's label.
_KINDS = (
    "apiservices,deployments,daemonsets,services,configmaps,serviceaccounts,roles,rolebindings,clusterroles,"
    "clusterrolebindings"
)


@dataclass(frozen=True)
class ManageAddOns:
    """The add-on manager on all control planes, with its directory of manifests.

    The undo stops the manager everywhere, and removes what the manager created. Then the undo
    restores every object that the manager took over, and keeps a copy of those that were edited.
    Missing objects are created again.

    Args:
        control_planes: all control planes.
        files: pairs of a file's name and its text, for the manager's directory.
        found: YAML of the objects that the manager takes over, as they were before.
        managed: False applies the manifests once and starts no manager: for a negative control.
    """

    needs_consent = True
    control_planes: tuple[NodeRef, ...]
    files: tuple[tuple[str, str], ...]
    found: str
    managed: bool = True

    @property
    def name(self) -> str:
        """Short name of the fault."""
        return "add-on manager" if self.managed else "add-ons"

    @property
    def subject(self) -> str:
        """Names of the affected nodes."""
        return join_names(*self.control_planes)

    def __str__(self) -> str:
        how = (
            "run the add-on manager on"
            if self.managed
            else "apply add-ons once, without a manager, from"
        )
        return f"{how} {self.subject}"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        nodes = [node_name(cluster, node) for node in self.control_planes]
        free = (
            f"test ! -e {manifests.DIRECTORY} && found=$({KUBECTL} get deployment --namespace "
            "kube-system "
            f'{metrics_server.NAME} --ignore-not-found --output name) && test -z "$found"'
        )
        files = [
            _write(node, f"{manifests.DIRECTORY}/{name}", text)
            for node in nodes
            for name, text in self.files
        ]
        if self.managed:
            start = [_write(node, manifests.STATIC_POD, manifests.static_pod()) for node in nodes]
        else:
            start = [_kubectl("apply -f -", text) for _, text in self.files]
        delete = "delete --ignore-not-found --timeout=40s"
        return (
            Plan(
                before=(*(StateIs(node, "running") for node in nodes), *_each(nodes, free)),
                inject=(
                    *files,
                    *_each(nodes, CREDENTIALS),
                    _kubectl("apply -f -", to_yaml([manifests.binding()])),
                    *start,
                ),
                undo=(
                    *_each(nodes, f"rm -f {manifests.STATIC_POD}"),
                    # A manager that still runs could create again what the next actions remove.
                    *_each(nodes, f"! pgrep -x {manifests.NAME}"),
                    # The APIService goes first: without its Service, it blocks the deletion of
                    # namespaces.
                    _kubectl(f"{delete} apiservice {metrics_server.API_SERVICE}"),
                    _kubectl(
                        f"{delete} -f -", to_yaml([*metrics_server.objects(), manifests.binding()])
                    ),
                    KeepObjects(ANY_CONTROL_PLANE, self.found),
                    Command.shell(ANY_CONTROL_PLANE, _RESTORE, stdin=self.found),
                    *_each(nodes, f"rm -rf {manifests.DIRECTORY} {manifests.KUBECONFIG}"),
                ),
                healed=(
                    *_each(
                        nodes,
                        f"test ! -e {manifests.STATIC_POD} && test ! -e {manifests.DIRECTORY}",
                    ),
                    Command.shell(ANY_CONTROL_PLANE, _NO_LABEL),
                    Command.shell(ANY_CONTROL_PLANE, _SERVES, timeout=100),
                ),
            ),
        )

    # Name of earlier releases.
    ways = OldName("plans")


# Creates missing objects and replaces existing ones. Both are in one action, because an undo
# repeats whole actions.
_RESTORE = (
    f"found=$(cat); printf '%s\\n' \"$found\" | {KUBECTL} create -f - >/dev/null 2>&1; "
    f"printf '%s\\n' \"$found\" | {KUBECTL} replace -f -"
)
_NO_LABEL = (
    f'left=$({KUBECTL} get {_KINDS} -A -l {manifests.MODE} --output name) && echo "$left" && '
    'test -z "$left"'
)
_SERVES = (
    "kubectl --namespace kube-system rollout status --timeout=90s deployment/coredns && "
    "kubectl --namespace kube-system rollout status --timeout=90s daemonset/kube-proxy"
)


def _each(nodes: Iterable[str], script: str) -> tuple[Command, ...]:
    return tuple(Command.shell(node, script) for node in nodes)


def _kubectl(arguments: str, stdin: str = "") -> Command:
    return Command.shell(ANY_CONTROL_PLANE, f"{KUBECTL} {arguments}", stdin=stdin)


def _write(node: str, path: str, text: str) -> Command:
    return Command.shell(node, script_to_write(path), stdin=text)
