"""Translate a minikube configuration into kubedrill's settings, for `invoke up --config`.

Two formats are accepted: a profile (~/.minikube/profiles/NAME/config.json, with keys like
`Memory`), and the file that `minikube config set` writes (with keys like `memory`).

A `Part` is one mapping of the file. Reading a key (`take`, `text`, `part`) removes it from
`Part.remaining`. The `Translation` collects the result: `put(path, value, origin)` sets a kubedrill
setting, and `leave_out` reports an unsupported one. An origin is the key's path in minikube's file.
"""

from __future__ import annotations

from kubedrill._renamed import old_parameters
from kubedrill.config.foreign.mounts import KEEP_VOLUMES
from kubedrill.config.foreign.translation import Part, Translation

# {component in minikube's ExtraOptions: kubedrill's name for it}
_COMPONENTS = {
    "apiserver": "apiserver",
    "controller-manager": "controllerManager",
    "scheduler": "scheduler",
    "etcd": "etcd",
    "kubelet": "kubelet",
}
# Unsupported keys that matter for the cluster, each with its message. A profile has about a hundred
# keys; the others concern minikube's own machines, and are dropped silently.
_REASONS = {
    "Addons": "add-ons of minikube are not installed",
    "ContainerRuntime": "nodes run containerd",
    "container-runtime": "nodes run containerd",
    "CNI": (
        "flannel is installed; for another network plugin, use --cni=false and install it yourself"
    ),
    "InsecureRegistry": "set up registries with: invoke registry",
    "insecure-registry": "set up registries with: invoke registry",
    "RegistryMirror": "set up registries with: invoke registry",
    "ExposedPorts": "write ports below nodes",
    "ContainerVolumeMounts": f"write mounts below nodes; {KEEP_VOLUMES}",
    "MountString": f"write mounts below nodes; {KEEP_VOLUMES}",
    "DNSDomain": "names in the cluster end in cluster.local",
    "APIServerName": "kubedrill chooses the address of the API",
    "APIServerNames": "kubedrill chooses the address of the API",
    "APIServerIPs": "kubedrill chooses the address of the API",
    "ImageRepository": "choose the source of images with --source or KUBEDRILL_MIRROR",
    "Driver": "nodes are containers; for VMs: --provider vagrant",
    "driver": "nodes are containers; for VMs: --provider vagrant",
    "vm-driver": "nodes are containers; for VMs: --provider vagrant",
    "GPUs": "nodes get no GPUs",
}
# minikube's defaults, in lower case. A key with its default value is dropped without a message.
_USUAL = {
    "ContainerRuntime": "containerd",
    "container-runtime": "containerd",
    "DNSDomain": "cluster.local",
    "APIServerName": "minikubeca",
    "Driver": "docker",
    "driver": "docker",
    "vm-driver": "docker",
}


# `old_parameters` keeps the keyword name of earlier releases working.
@old_parameters(to="translation")
def translate(translation: Translation) -> None:
    """Translate the whole file."""
    top = translation.top
    config = top.part("KubernetesConfig")
    name_key = "Name" if "Name" in top.remaining else "profile"
    if name := top.text(name_key):
        translation.put(("name",), name, (name_key,))
    _translate_nodes(translation, top)
    if "ContainerVolumeMounts" in top.remaining:
        top.take("MountString")  # it names the same directory, so report only one of the keys
    _translate_version_and_gates(translation, config, "KubernetesVersion", "FeatureGates")
    _translate_version_and_gates(translation, top, "kubernetes-version", "feature-gates")
    if subnet := config.text("ServiceCIDR"):
        translation.put(("serviceSubnet",), subnet, (*config.path, "ServiceCIDR"))
    if config.remaining.get("CNI") == "false":
        translation.put(("network",), "none", (*config.path, "CNI"))
    for option in config.parts("ExtraOptions"):
        _translate_extra_option(translation, option)
    addons = {addon for addon, is_enabled in top.pairs("Addons").items() if is_enabled == "true"}
    # kubedrill has its own equivalent of the two storage add-ons.
    if addons - {"default-storageclass", "storage-provisioner"}:
        translation.leave_out(("Addons",), _REASONS["Addons"])
    for part in (config, top):
        part.remaining = {key: value for key, value in part.remaining.items() if key in _REASONS}
        translation.leave_out_rest(part, _REASONS, _USUAL)


def _translate_nodes(translation: Translation, top: Part) -> None:
    """Set the numbers and the sizes of nodes."""
    nodes = top.parts("Nodes")
    # A single node is a control plane even if the profile does not say so.
    default = "true" if len(nodes) == 1 else "false"
    control_planes = sum(node.text("ControlPlane", default).lower() == "true" for node in nodes)
    translation.put(("controlPlanes",), control_planes or 1, ("Nodes",))
    translation.put(("workers",), max(len(nodes) - control_planes, 0), ("Nodes",))
    # minikube runs ordinary pods on control planes, so remove their taint.
    translation.open_control_planes(("Nodes",))
    for key in ("Memory", "memory", "CPUs", "cpus"):
        size = top.text(key)
        for role in ("control-plane", "worker"):
            translation.put_size(role, key.lower(), size, (key,))


def _translate_version_and_gates(
    translation: Translation, part: Part, version_key: str, gates_key: str
) -> None:
    if version := part.text(version_key):
        translation.put_version(version, (*part.path, version_key))
    if gates := part.text(gates_key):
        translation.put(("featureGates",), gates, (*part.path, gates_key))


def _translate_extra_option(translation: Translation, option: Part) -> None:
    component = option.text("Component")
    flag = option.text("Key")
    if component in _COMPONENTS:
        translation.add_flag(_COMPONENTS[component], flag, option.text("Value"), option.path)
    elif component == "kubeadm" and flag == "pod-network-cidr":
        translation.put(("podSubnet",), option.text("Value"), option.path)
    else:
        translation.leave_out(option.path, f"{component}.{flag} has no counterpart")
