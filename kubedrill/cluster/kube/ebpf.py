"""Recognize a network plugin that forwards the packets of pods with eBPF, past netfilter."""

from collections.abc import Collection, Sequence

from kubedrill.cluster.kube import plugins
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES, Node

# Each of them creates a network device on every node.
_PLUGIN_BY_DEVICE = {"cilium_host": plugins.CILIUM, "bpfin.cali": plugins.CALICO}
# Calico's own parser of settings takes each of these words for "true".
_TRUE_WORDS = ("true", "1", "yes", "y", "t")


def predict_plugin(objects: Sequence[Object]) -> str:
    """Return the plugin that will forward with eBPF, given its objects; '' if there is none."""
    daemon_sets = [item for item in objects if item["kind"] == "DaemonSet"]
    agents = [item["metadata"].get("name", "") for item in filter(plugins.is_agent, daemon_sets)]
    if plugins.identify_plugin(agents) == plugins.CILIUM:
        return plugins.CILIUM
    return plugins.CALICO if any(map(_enables_calicos_ebpf, objects)) else ""


def _enables_calicos_ebpf(item: Object) -> bool:
    match item:
        case {"kind": "Installation", "spec": {"calicoNetwork": {"linuxDataplane": "BPF"}}}:
            return True
        case {"kind": "FelixConfiguration", "spec": {"bpfEnabled": True}}:
            return True
        case {"kind": "DaemonSet", "spec": {"template": {"spec": {"containers": [*containers]}}}}:
            return any(map(_has_ebpf_variable, containers))
    return False


def _has_ebpf_variable(container: Object) -> bool:
    for variable in container.get("env") or ():
        if str(variable.get("name")).upper() == "FELIX_BPFENABLED":
            return str(variable.get("value")).lower() in _TRUE_WORDS
    return False


def detect_plugin(devices: Collection[str]) -> str:
    """Return the plugin that forwards with eBPF, given the nodes' devices; '' if there is none."""
    for device, plugin in _PLUGIN_BY_DEVICE.items():
        if device in devices:
            return plugin
    return ""


def list_devices(nodes: Sequence[Node]) -> set[str]:
    """Return the names of the network devices of all running nodes."""
    devices: set[str] = set()
    for node in nodes:
        # Load balancers and external etcd nodes run no network plugin.
        if node.role in KUBERNETES_ROLES and node.state() == "running":
            listing = node.run(["ls", "/sys/class/net"], show=False).stdout
            devices.update(listing.split())
    return devices
