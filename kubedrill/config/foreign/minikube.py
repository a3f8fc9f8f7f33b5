"""Translate a profile of minikube (~/.minikube/profiles/NAME/config.json),
or what `minikube config set` wrote.
"""

from __future__ import annotations

from kubedrill.config.foreign.mounts import KEEP_VOLUMES
from kubedrill.config.foreign.translation import Translation

# Components in minikube's ExtraOptions.
_COMPONENTS = {
    "apiserver": "apiserver",
    "controller-manager": "controllerManager",
    "scheduler": "scheduler",
    "etcd": "etcd",
    "kubelet": "kubelet",
}
# A profile has about a hundred keys, most of them about minikube's own machines. These would change
# the cluster.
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
_USUAL = {
    "ContainerRuntime": "containerd",
    "container-runtime": "containerd",
    "DNSDomain": "cluster.local",
    "APIServerName": "minikubeca",
    "Driver": "docker",
    "driver": "docker",
    "vm-driver": "docker",
}


def translate(to: Translation) -> None:
    """Translate the whole file."""
    top = to.top
    config = top.part("KubernetesConfig")
    name = "Name" if "Name" in top.left else "profile"
    if written := top.text(name):
        to.put(("name",), written, (name,))
    nodes = top.parts("Nodes")
    planes = sum(
        node.text("ControlPlane", "true" if len(nodes) == 1 else "false").lower() == "true"
        for node in nodes
    )
    to.put(("controlPlanes",), planes or 1, ("Nodes",))
    to.put(("workers",), max(len(nodes) - planes, 0), ("Nodes",))
    to.open_control_planes(("Nodes",))
    for key in ("Memory", "memory", "CPUs", "cpus"):
        written = top.text(key)
        for role in ("control-plane", "worker"):
            to.size(role, key.lower(), written, (key,))
    if "ContainerVolumeMounts" in top.left:
        top.take("MountString")  # the same directory
    for part, version, gates in (
        (config, "KubernetesVersion", "FeatureGates"),
        (top, "kubernetes-version", "feature-gates"),
    ):
        if written := part.text(version):
            to.kubernetes(written, (*part.path, version))
        if written := part.text(gates):
            to.put(("featureGates",), written, (*part.path, gates))
    if subnet := config.text("ServiceCIDR"):
        to.put(("serviceSubnet",), subnet, (*config.path, "ServiceCIDR"))
    if config.left.get("CNI") == "false":
        to.put(("network",), "none", (*config.path, "CNI"))
    for option in config.parts("ExtraOptions"):
        component, key = option.text("Component"), option.text("Key")
        if component in _COMPONENTS:
            to.add_flag(_COMPONENTS[component], key, option.text("Value"), option.path)
        elif (component, key) == ("kubeadm", "pod-network-cidr"):
            to.put(("podSubnet",), option.text("Value"), option.path)
        else:
            to.leave_out(option.path, f"{component}.{key} has no counterpart")
    addons = [addon for addon, on in top.pairs("Addons").items() if on == "true"]
    if set(addons) - {"default-storageclass", "storage-provisioner"}:
        to.leave_out(("Addons",), _REASONS["Addons"])
    for part in (config, top):
        part.left = {key: value for key, value in part.left.items() if key in _REASONS}
        to.leave_out_rest(part, _REASONS, _USUAL)
