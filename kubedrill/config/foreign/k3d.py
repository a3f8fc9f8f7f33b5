"""Translate a configuration of k3d: https://k3d.io/stable/usage/configfile/."""

from __future__ import annotations

import re
from collections.abc import Sequence

from kubedrill.config.foreign import mounts
from kubedrill.config.foreign.translation import Part, Translation
from kubedrill.config.node_settings import may_set

_REASONS = {
    "env": "nodes get no environment variables",
    "kubeAPI": "kubedrill chooses the address and port of the API",
    "registries": "set up registries with: invoke registry",
}
# Flags of k3s that hold a flag of a component.
_COMPONENTS = {
    "kubelet-arg": "kubelet",
    "kube-apiserver-arg": "apiserver",
    "kube-controller-manager-arg": "controllerManager",
    "kube-scheduler-arg": "scheduler",
    "etcd-arg": "etcd",
}
_SETTINGS = {"cluster-cidr": "podSubnet", "service-cidr": "serviceSubnet"}
# The subnets that k3s chooses. Manifests may have fixed addresses of Services.
_SUBNETS = {"podSubnet": "10.42.0.0/16", "serviceSubnet": "10.43.0.0/16"}
# Options of k3d that say how it works, not what the cluster is like.
_PROCEDURE = ("k3d", "kubeconfig")
# Nodes that a setting is for: all, server:*, agent:0,2, agent:1-3, and agent[0:2] in old files.
_FILTER = re.compile(
    r"(?P<group>all|server|agent)s?(?:[:\[](?:\*|(?P<first>[0-9]*)[-:](?P<last>[0-9]*)|(?P<list>[0-9,]+))\]?)?(?::.*)?"
)
_PORT = re.compile(
    r"(?:(?P<address>[0-9.]+):)?(?P<host>[0-9]+):(?P<node>[0-9]+)(?:/(?P<protocol>\w+))?"
)


def translate(to: Translation) -> None:
    """Translate the whole file."""
    top = to.top
    top.take("kind"), top.take("apiVersion"), top.take("token"), top.take("network")
    metadata = top.part("metadata")
    if name := metadata.text("name") or top.text("name"):
        to.put(
            ("name",), name, ("metadata", "name") if "metadata" in to.file.content else ("name",)
        )
    servers, agents = top.text("servers", "1"), top.text("agents", "0")
    to.put(("controlPlanes",), servers, ("servers",))
    to.put(("workers",), agents, ("agents",))
    to.open_control_planes(("servers",))
    nodes = [
        f"{role}-{number + 1}"
        for role, count in (("control-plane", servers), ("worker", agents))
        for number in range(int(count) if count.isdecimal() else 0)
    ]
    if image := top.text("image"):
        to.kubernetes(image, ("image",))
    options = top.part("options")
    for key in _PROCEDURE:
        options.take(key)
    runtime = options.part("runtime")
    for role, key in (("control-plane", "serversMemory"), ("worker", "agentsMemory")):
        to.size(role, "memory", runtime.text(key), (*runtime.path, key))
    k3s = options.part("k3s")
    for label in k3s.parts("nodeLabels"):
        _label(to, label.text("label"), label, _selected(to, label, nodes))
    arguments = k3s.parts("extraArgs")
    if any("flannel-backend=none" in str(argument.left.get("arg")) for argument in arguments):
        # Without flannel, kubedrill leaves network policies to the user's network plugin, too.
        arguments = [
            argument
            for argument in arguments
            if "disable-network-policy" not in str(argument.left.get("arg"))
        ]
    written = [str(argument.left.get("arg")).lstrip("-").partition("=") for argument in arguments]
    storage = [value for name, _, value in written if name == "default-local-storage-path"]
    storage += [f"{value}/storage" for name, _, value in written if name == "data-dir"]
    for argument in arguments:
        _argument(to, argument, nodes)
    for setting, subnet in _SUBNETS.items():
        to.put_default(setting, subnet, ("apiVersion",))
    for port in top.parts("ports"):
        _port(to, port, nodes)
    for volume in top.parts("volumes"):
        _volume(to, volume, nodes, storage)
    for part in (k3s, runtime, options, top):
        to.leave_out_rest(part, _REASONS, {})


def _selected(to: Translation, part: Part, nodes: Sequence[str]) -> list[str]:
    """Return the nodes that the filters choose; all without a filter."""
    filters = part.take("nodeFilters", ["all"])
    chosen = [
        _FILTER.fullmatch(str(node_filter))
        for node_filter in (filters if isinstance(filters, list) else [filters])
    ]
    found = [key for key in nodes if any(item and _chooses(item, key) for item in chosen)]
    if not found:
        to.leave_out(part.path, "its nodeFilters choose no node")
    return found


def _chooses(chosen: re.Match[str], key: str) -> bool:
    role, _, number = key.rpartition("-")
    index = int(number) - 1
    if (
        chosen["group"] != "all"
        and role != {"server": "control-plane", "agent": "worker"}[chosen["group"]]
    ):
        return False
    if chosen["list"]:
        return str(index) in chosen["list"].split(",")
    return int(chosen["first"] or 0) <= index <= int(chosen["last"] or index)


def _volume(to: Translation, part: Part, nodes: Sequence[str], storage: Sequence[str]) -> None:
    host, _, rest = part.text("volume").partition(":")
    target, _, mode = rest.partition(":")
    target = mounts.of_k3d(target)
    if not target or not host.startswith(("/", ".")):
        why = (
            f"{host} is not a path, and Docker's volumes cannot be mounted"
            if target
            else "write HOSTPATH:NODEPATH"
        )
        kept = mounts.holds_volumes(target or host, storage)
        to.leave_out(part.path, f"{why}; {mounts.KEEP_VOLUMES}" if kept else why)
        return
    for key in _selected(to, part, nodes):
        mounts.translate(
            to, key, host, target, part.path, read_only="ro" in mode.split(","), storage=storage
        )


def _port(to: Translation, part: Part, nodes: Sequence[str]) -> None:
    found = _PORT.fullmatch(part.text("port"))
    if not found:
        to.leave_out(part.path, "write one pair of ports, such as 8080:80")
        return
    if "loadbalancer" in str(part.left.get("nodeFilters", "loadbalancer")):
        # k3d's load balancer forwards to all nodes, and a Service has its NodePort on each of them.
        keys = ["control-plane-1"]
        to.tell(
            part.path,
            f"control-plane-1 publishes port {found['host']}, since Services have no load balancer",
        )
    else:
        # k3d's load balancer publishes the port once, and forwards it to all of them.
        keys = _selected(to, part, nodes)
        if len(keys) > 1:
            to.tell(
                part.path,
                f"{keys[0]} alone publishes port {found['host']}, since there is no load balancer",
            )
    for key in keys[:1]:
        mapping = {
            "nodePort": found["node"],
            "hostPort": found["host"],
            "protocol": found["protocol"] or "tcp",
        }
        to.port(key, mapping, found["address"] or "", part.path)


def _label(to: Translation, text: str, part: Part, nodes: Sequence[str]) -> None:
    name, _, value = text.partition("=")
    if not may_set(name):
        to.leave_out(
            part.path,
            f"a kubelet may not set {name}; set it on the running node: kubectl label node",
        )
        return
    for key in nodes:
        to.put(("nodes", key, "labels", name), value, part.path)


def _argument(to: Translation, part: Part, nodes: Sequence[str]) -> None:
    written = part.text("arg")
    name, _, value = written.lstrip("-").partition("=")
    selected = _selected(to, part, nodes)
    if name in _COMPONENTS:
        flag, equals, setting = value.lstrip("-").partition("=")
        to.add_flag(_COMPONENTS[name], flag, setting if equals else "true", part.path)
        if any(
            key not in selected
            for key in nodes
            if name == "kubelet-arg" or key.startswith("control-plane")
        ):
            to.tell(part.path, f"{name} {flag} is for all nodes, whatever the nodeFilters say")
    elif name == "flannel-backend" and value == "none":
        to.put(("network",), value, part.path)
    elif name == "flannel-backend" and value not in ("vxlan", "host-gw"):
        to.leave_out(part.path, "the backend of flannel is vxlan or host-gw")
    elif name == "flannel-backend":
        to.put(("flannelBackend",), value, part.path)
    elif name == "kube-proxy-arg" and value in ("proxy-mode=iptables", "proxy-mode=nftables"):
        to.put(("proxyMode",), value.partition("=")[2], part.path)
    elif name in _SETTINGS:
        to.subnets(_SETTINGS[name], value, part.path)
    elif name == "node-label":
        _label(to, value, part, selected)
    elif name == "node-taint":
        for key in selected:
            to.add(("nodes", key, "taints"), value, part.path)
    elif name not in ("disable", "no-deploy"):  # kubedrill installs none of k3s's add-ons
        to.leave_out(part.path, f"{written} is a flag of k3s")
