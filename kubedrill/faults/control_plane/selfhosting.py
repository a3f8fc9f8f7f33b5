"""Fault that lets a drill run the control plane on itself, and restores the static pods."""

from __future__ import annotations

from dataclasses import dataclass

from kubedrill._renamed import OldName, old_parameters
from kubedrill.bootstrap.kubeadm_config import KUBELET_KUBECONFIG
from kubedrill.faults.control_plane.config import at_balancer
from kubedrill.faults.control_plane.selfhosting_manifests import (
    COMPONENTS,
    HOME,
    LABEL,
    MANIFESTS,
    SHARE,
    TIMER,
    flags,
    node_label,
    replace_static,
    require_movable,
)
from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    Action,
    ClusterView,
    Command,
    OnNodes,
    Plan,
    Text,
    node_name,
)
from kubedrill.faults.undo.steps import KeepEdits
from kubedrill.kube.components import loadbalancer, static_manifest
from kubedrill.providers import text_files

_AGENT = "/usr/local/sbin/kubedrill-selfhosted"
_ALL = " ".join(COMPONENTS)
_CHECKPOINT = "kubedrill.local/checkpoint"
_KUBELET_WRITTEN = f"{HOME}/as-found/kubelet.written"
# Saves the manifests as they are. Beside each lies a copy with the flags that let a second process
# share the port.
_SAVE = f"""set -e
cp -p {KUBELET_KUBECONFIG} {HOME}/.new/
cp -p {KUBELET_KUBECONFIG} {HOME}/.new/kubelet.written
for c in {_ALL}; do
    cp -p {MANIFESTS}/$c.yaml {HOME}/.new/$c.yaml
done
mv {HOME}/.new {HOME}/as-found"""
_STOP_AGENT = f"""set -e
[ -d {HOME}/as-found ] || exit 0
systemctl disable --quiet --now {TIMER}
systemctl stop kubedrill-selfhosted.service"""
# Starts the static pods again, beside those of the DaemonSets. An unchanged manifest is left alone.
_STATIC_AGAIN = f"""set -e
[ -d {HOME}/as-found ] || exit 0
for c in {_ALL}; do
    cmp -s {HOME}/as-found/$c.yaml {MANIFESTS}/$c.yaml && continue
    cmp -s {HOME}/as-found/$c.shared {MANIFESTS}/$c.yaml && continue
    cp {HOME}/as-found/$c.shared {HOME}/.put && mv {HOME}/.put {MANIFESTS}/$c.yaml
done"""
# Checks the API server first, because it is the last to serve. Each check starts a dozen processes,
# and the API server needs the CPU time.
_LATEST_FIRST = " ".join(reversed(COMPONENTS))
_SERVES = f"""[ -d {HOME}/as-found ] || exit 0
for c in {_LATEST_FIRST}; do {_AGENT} static-serves $c || exit 1; done"""
_DELETE = f"""kubectl --namespace kube-system delete daemonset --selector {LABEL} --timeout=60s || exit 1
for _ in 1 2 3 4 5 6 7 8 9 10; do
    kubectl --namespace kube-system wait --for=delete pod --selector {LABEL} --timeout=5s && gone=yes && break
done
[ "$gone" ] && kubectl label nodes --all {" ".join(f"{node_label(component)}-" for component in COMPONENTS)}"""  # noqa: E501
# Restores the manifests without the flags, on one control plane after the other: its API server is
# unavailable until the new one serves. The kubelet's kubeconfig comes last, because until then the
# kubelet needs the one in use.
_AS_FOUND = f"""set -e
[ -d {HOME}/as-found ] || {{ rm -rf {HOME}; exit 0; }}
{replace_static(COMPONENTS, "yaml")}
for c in {_LATEST_FIRST}; do
    pid=$(pgrep -o -f "^$c ") && ! tr '\\0' ' ' <"/proc/$pid/cmdline" | grep -q -e '{SHARE}'
    {_AGENT} static-serves $c
done
if ! cmp -s {HOME}/as-found/kubelet.conf {KUBELET_KUBECONFIG}; then
    cp -p {HOME}/as-found/kubelet.conf /etc/kubernetes/.kubelet.conf
    mv /etc/kubernetes/.kubelet.conf {KUBELET_KUBECONFIG}
    systemctl restart kubelet
fi
rm -rf {HOME}"""


@old_parameters(entrance="load_balancer")
@dataclass(frozen=True)
class SelfHosted(OnNodes):
    """A control plane that a drill may move from static pods to DaemonSets.

    The fault only saves the manifests before the move; the drill itself does the move. The undo
    restores the static pods, wherever the drill ended.

    Args:
        nodes: all control planes.
        load_balancer: the node through which kubelets reach the API meanwhile, or '' for each
            node's own API server. A kubelet that must first start its own API server has to reach
            another one.
    """

    needs_consent = True
    name = "selfhosting"
    sentence = Text("move the control plane of {self.subject} to DaemonSets")
    load_balancer: str = ""

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        names = [node_name(cluster, node) for node in self.nodes]
        inject = _save(cluster, names)
        if self.load_balancer:
            server = f"https://{cluster.node(self.load_balancer).address}:6443"
            script = (
                f"sed -i 's#server: .*#server: {server}#' {KUBELET_KUBECONFIG} && "
                f"cp -p {KUBELET_KUBECONFIG} {_KUBELET_WRITTEN} && systemctl restart kubelet"
            )
            inject += [Command.shell(name, script) for name in names]

        def unbalanced(name: str, *scripts: str) -> tuple[Command, ...]:
            """Run scripts while the load balancer sends a node no new connections:
            its API server answers badly.
            """
            return (
                *at_balancer(cluster, self.load_balancer, loadbalancer.set_state(name, "drain")),
                *(Command.shell(name, script) for script in scripts),
                # The service that told the load balancer this node's weight ended with the timer.
                # So the weight must be set, too.
                *at_balancer(cluster, self.load_balancer, loadbalancer.take_in(name)),
            )

        undo: tuple[Action, ...] = (
            *(Command.shell(name, _STOP_AGENT) for name in names),
            *(step for name in names for step in _keep_edits(name, mark)),
            # One node at a time: three API servers that start at once leave each other no CPU time.
            *(action for name in names for action in unbalanced(name, _STATIC_AGAIN, _SERVES)),
            Command.shell(ANY_CONTROL_PLANE, _DELETE, timeout=130),
            *(action for name in names for action in unbalanced(name, _AS_FOUND)),
        )
        static = (
            f"set -e; test -x {_AGENT}; test ! -e {HOME}; for c in {_ALL}; "
            f"do test -e {MANIFESTS}/$c.yaml; done"
        )
        there = tuple(Command.shell(name, static) for name in names)
        left = [f"kubectl --namespace kube-system get daemonset --selector {LABEL} -o name"]
        left += [
            f"kubectl get nodes --selector {node_label(component)} -o name"
            for component in COMPONENTS
        ]
        none = "set -e; " + "; ".join(f'found=$({pod}); test -z "$found"' for pod in left)
        return (
            Plan(
                before=there,
                inject=tuple(inject),
                undo=undo,
                healed=(*there, Command.shell(ANY_CONTROL_PLANE, none)),
            ),
        )

    # Name of earlier releases.
    entrance = OldName("load_balancer")


def _save(cluster: ClusterView, names: list[str]) -> list[Command]:
    """Return the commands that save the manifests of all control planes."""
    commands = []
    for component in COMPONENTS:
        manifests = [static_manifest.read(cluster.node(name), component) for name in names]
        require_movable(manifests)
        for manifest in manifests:
            shared = manifest.with_flags(flags(component)).text
            write = text_files.write_script(f"{HOME}/.new/{component}.shared", shared)
            script = f"mkdir -p -m 700 {HOME}/.new && {write}"
            commands.append(Command.shell(manifest.node, script, stdin=shared))
    return [*commands, *(Command.shell(name, _SAVE) for name in names)]


def _keep_edits(node: str, mark: str) -> list[KeepEdits]:
    """Return the steps that carry later edits over into the saved files of a control plane."""
    found = f"{HOME}/as-found"
    steps = [KeepEdits(node, KUBELET_KUBECONFIG, f"{found}/kubelet.conf", _KUBELET_WRITTEN, mark)]
    for component in COMPONENTS:
        path, saved = static_manifest.path_of(component), f"{found}/{component}"
        steps.append(
            KeepEdits(node, path, f"{saved}.yaml", f"{saved}.shared", mark, own_mark=_CHECKPOINT)
        )
    return steps
