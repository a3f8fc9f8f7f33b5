"""Create or start one node, and wait until its containerd or HAProxy runs."""

from __future__ import annotations

import shlex

from kubedrill.bootstrap import kubeadm_config, node_specs
from kubedrill.bootstrap.context import BringUpContext
from kubedrill.bootstrap.node_specs import BALANCER, NodeImages
from kubedrill.providers.base import Node

# A limit in seconds, not an expectation: five times what a slow machine with two cores took.
_BOOT = 60


def create_node(
    context: BringUpContext, key: str, images: NodeImages, published_port: int | None
) -> Node:
    """Create a node with the settings of its service, and with its own kubelet if it has one."""
    spec = context.spec
    addresses = context.addresses
    with context.step(f"{kubeadm_config.node_name(spec, key)}: started"):
        node_spec = node_specs.node_spec(spec, key, addresses, images, published_port)
        node = context.provider.create_node(spec.name, node_spec)
        if key == BALANCER:
            node.write([node_specs.haproxy(spec, addresses)])
            # The boot may have started HAProxy already, with the distribution's file, which opens
            # no port.
            _await_service(context, node, ["systemctl", "restart", "haproxy"])
        elif proxy_settings := node_specs.containerd_proxy(spec, addresses, images.proxy):
            node.write([proxy_settings])
            # systemd may have read its units and started containerd before the file existed.
            restart = "systemctl daemon-reload && systemctl restart containerd"
            _await_service(context, node, ["sh", "-c", restart])
        else:
            _await_service(context, node, ["systemctl", "start", "containerd"])

        if spec.ip_family != "ipv4" and key == "control-plane-1":
            node_specs.require_ipv6(node)
        if bundle := images.kubelets.get(key):
            bundle.install(node, "kubelet")
    return node


def start_node(context: BringUpContext, node: Node) -> Node:
    """Start or resume an existing node, unless it is running."""
    state = node.state()
    with context.step(f"{node.name}: {'already running' if state == 'running' else 'started'}"):
        if state == "stopped":
            node.start()
        elif state == "paused":
            node.resume()
        _await_service(context, node, ["systemctl", "start", _choose_service(node)])
    return node


def _await_service(context: BringUpContext, node: Node, command: list[str]) -> None:
    """Repeat the command that starts a node's service until it succeeds.

    It fails as long as systemd does not listen.

    `systemctl start` waits for the start that the boot has already begun. Polling would cost a
    process for each look.
    """
    if not context.spec.has_flannel and node.role != "load-balancer":
        command = ["sh", "-c", f"{node_specs.NO_CNI} && {shlex.join(command)}"]
    timeout = context.limit(_BOOT)
    context.wait(
        lambda: node.run(command, check=False, show=False, timeout=timeout),
        lambda result: (result.status == 0, f"{shlex.join(command)}: {result.output.strip()}"),
        within=_BOOT,
        every=0.1,
        what=f"{_choose_service(node)} on {node.name}",
    )


def _choose_service(node: Node) -> str:
    return "haproxy" if node.role == "load-balancer" else "containerd"
