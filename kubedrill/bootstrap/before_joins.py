"""Steps before any node joins: start an external etcd, and prepare an existing cluster for new nodes."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from kubedrill.bootstrap import external_etcd, kubeadm_config, losses, reset_nodes
from kubedrill.bootstrap.context import API, BringUpContext
from kubedrill.bootstrap.first_control_plane import FirstControlPlane
from kubedrill.kube.components.etcd import forget_member
from kubedrill.providers.base import Node
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult


def start_external_etcd(up: BringUpContext, nodes: Mapping[str, Node], leader: Node) -> None:
    """Start external etcd before a control plane needs it, if the spec has one. Replace lost members."""
    missing = [key for key, node in nodes.items() if not up.joined(node)]
    if not nodes or (up.joined(leader) and not missing):
        return
    members = external_etcd.Members(up.spec, up.addresses, up.machine(), nodes)

    def wait(read: Callable[[], Result], check: Callable[[Result], CheckResult]) -> None:
        up.wait(read, check, within=API, every=0.3, what="etcd")

    if up.joined(leader):
        for key in missing:
            with up.step(f"{nodes[key].name}: etcd member added"):
                if nodes[key].name in up.reset:
                    reset_nodes.mark_unfinished(nodes[key])
                members.replace(key, wait)
        return
    if missing:
        with up.step(f"{', '.join(node.name for node in nodes.values())}: etcd cluster formed"):
            members.start(wait)
    members.introduce(leader)


def readmit(up: BringUpContext, first: FirstControlPlane, leader: Node) -> None:
    """Prepare an existing cluster for new nodes: remove missing nodes, and renew token and certificate key."""
    names = {key: kubeadm_config.node_name(up.spec, key) for key in up.spec.node_keys()}
    missing = {key: name for key, name in names.items() if name not in up.existing}
    if not missing:
        return
    first.api_answers(leader, "/etc/kubernetes/admin.conf")
    with up.step(f"{', '.join(missing.values())}: cleared any earlier registration"):
        for key, name in missing.items():
            if key.startswith("control-plane") and up.spec.etcd == "stacked":
                forget_member(leader, up.addresses.node(key))
            if name in up.reset:
                reset_nodes.report_not_ready(leader, name)
                losses.delete_pods(leader, name)
            else:
                losses.forget_node(leader, name)
    with up.step("token and certificate key renewed"):
        leader.run(["kubeadm", "token", "create", up.keys.token, "--ttl", kubeadm_config.TOKEN_TTL])
        if up.spec.control_planes > 1:
            # Without a configuration, kubeadm would spend 10 s asking the internet for the newest version.
            key = leader.name.removeprefix(f"{up.spec.name}-")
            config = kubeadm_config.init_config(up.spec, up.addresses, up.machine(), up.keys, key)
            leader.run(
                ["kubeadm", "init", "phase", "upload-certs", "--upload-certs", "--config", "/dev/stdin"],
                stdin=config,
                timeout=60,
            )
