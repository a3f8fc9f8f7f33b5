"""Translate a minikube configuration.

Two formats are accepted: a profile (~/.minikube/profiles/NAME/config.json, with keys like
`Memory`), and the file that `minikube config set` writes (with keys like `memory`).
"""

from kubedrill.cluster.config.foreign.mounts import VOLUME_DATA_WARNING
from kubedrill.cluster.config.foreign.translation import Part, Translation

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
_UNSUPPORTED_REASONS = {
    "Addons": "add-ons of minikube are not installed",
    "ContainerRuntime": "nodes run containerd",
    "container-runtime": "nodes run containerd",
    "CNI": (
        "flannel is installed; for another network plugin, use --cni=false and install it yourself"
    ),
    "InsecureRegistry": "set up registries with `kubedrill registry`",
    "insecure-registry": "set up registries with `kubedrill registry`",
    "RegistryMirror": "set up registries with `kubedrill registry`",
    "ExposedPorts": "write ports below nodes",
    "ContainerVolumeMounts": f"write mounts below nodes; {VOLUME_DATA_WARNING}",
    "MountString": f"write mounts below nodes; {VOLUME_DATA_WARNING}",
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
_MINIKUBE_DEFAULTS = {
    "ContainerRuntime": "containerd",
    "container-runtime": "containerd",
    "DNSDomain": "cluster.local",
    "APIServerName": "minikubeca",
    "Driver": "docker",
    "driver": "docker",
    "vm-driver": "docker",
}


def translate(translation: Translation) -> None:
    top = translation.top
    config = top.take_part("KubernetesConfig")
    top.require_value("Name")
    name_key = "Name" if "Name" in top.remaining else "profile"
    name = top.take_text(name_key)
    if name:
        translation.put(("name",), name, (name_key,))
    _translate_nodes(translation, top)
    if "ContainerVolumeMounts" in top.remaining:
        top.take("MountString")  # it names the same directory, so report only one of the keys
    _translate_version_and_gates(translation, config, "KubernetesVersion", "FeatureGates")
    _translate_version_and_gates(translation, top, "kubernetes-version", "feature-gates")
    _translate_network(translation, config)
    for option in config.take_parts("ExtraOptions"):
        _translate_extra_option(translation, option)
    _report_addons(translation, top)
    _report_unsupported_keys(translation, config)
    _report_unsupported_keys(translation, top)


def _translate_network(translation: Translation, config: Part) -> None:
    subnet = config.take_text("ServiceCIDR")
    if subnet:
        translation.put(("serviceSubnet",), subnet, (*config.path, "ServiceCIDR"))
    if config.remaining.get("CNI") == "false":
        translation.put(("network",), "none", (*config.path, "CNI"))


def _report_addons(translation: Translation, top: Part) -> None:
    addons = {
        addon for addon, is_enabled in top.take_pairs("Addons").items() if is_enabled == "true"
    }
    # kubedrill has its own equivalent of the two storage add-ons.
    if addons - {"default-storageclass", "storage-provisioner"}:
        translation.leave_out(("Addons",), _UNSUPPORTED_REASONS["Addons"])


def _report_unsupported_keys(translation: Translation, part: Part) -> None:
    """Report the untranslated keys that matter for the cluster, and drop all others silently."""
    part.remaining = {
        key: value for key, value in part.remaining.items() if key in _UNSUPPORTED_REASONS
    }
    translation.leave_out_rest(part, _UNSUPPORTED_REASONS, _MINIKUBE_DEFAULTS)


def _translate_nodes(translation: Translation, top: Part) -> None:
    """Set the numbers and the sizes of nodes."""
    nodes = top.take_parts("Nodes")
    # A single node is a control plane even if the profile does not say so.
    default = "true" if len(nodes) == 1 else "false"
    control_planes = sum(
        node.take_text("ControlPlane", default).lower() == "true" for node in nodes
    )
    translation.put(("controlPlanes",), control_planes or 1, ("Nodes",))
    translation.put(("workers",), max(len(nodes) - control_planes, 0), ("Nodes",))
    # minikube runs ordinary pods on control planes, so remove their taint.
    translation.untaint_control_planes(("Nodes",))
    for key in ("Memory", "memory", "CPUs", "cpus"):
        size = top.take_text(key)
        for role in ("control-plane", "worker"):
            translation.put_size(role, key.lower(), size, (key,))


def _translate_version_and_gates(
    translation: Translation, part: Part, version_key: str, gates_key: str
) -> None:
    version = part.take_text(version_key)
    if version:
        translation.put_version(version, (*part.path, version_key))
    gates = part.take_text(gates_key)
    if gates:
        translation.put(("featureGates",), gates, (*part.path, gates_key))


def _translate_extra_option(translation: Translation, option: Part) -> None:
    component = option.take_text("Component")
    flag = option.take_text("Key")
    if component in _COMPONENTS:
        translation.add_flag(_COMPONENTS[component], flag, option.take_text("Value"), option.path)
    elif component == "kubeadm" and flag == "pod-network-cidr":
        translation.put(("podSubnet",), option.take_text("Value"), option.path)
    else:
        translation.leave_out(option.path, f"{component}.{flag} has no counterpart")
