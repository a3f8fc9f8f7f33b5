"""Install the add-ons that applications expect: volumes, network policies and MetalLB.

Every cluster gets the "essentials": a provisioner of PersistentVolumes, and an enforcer of
NetworkPolicies. MetalLB is installed only on request.
"""

import contextlib
from collections.abc import Iterable, Mapping, Sequence

from kubedrill.cluster.config import parts
from kubedrill.cluster.host import cache, processor
from kubedrill.cluster.images import build
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.formats import oci
from kubedrill.cluster.images.nodes import base_layers, essentials, metallb
from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.cluster.kube.components import storage
from kubedrill.cluster.kube.components.metallb import NAMESPACE, metallb_manifest, pool_manifest
from kubedrill.cluster.kube.components.policies import policies_manifest
from kubedrill.cluster.kube.components.storage import volumes_manifest
from kubedrill.cluster.kube.diagnosis.missing_pods import MissingPods
from kubedrill.cluster.kube.network import Addresses
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES, File, Node, names
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.metadata import has_file
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.add_ons import deferred_manifests, upstream
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.container_images import load
from kubedrill.system import generated_yaml, paths
from kubedrill.system.terminal.console import Reporter
from kubedrill.system.wait import until

# Directory on a control plane with the manifests of the essentials.
ESSENTIALS_DIRECTORY = "/var/lib/kubedrill/applications"
# Directory on a control plane with the manifests of MetalLB.
METALLB_DIRECTORY = "/var/lib/kubedrill/load-balancer"
# Marker file on a control plane: the pods of volumes and network policies have been ready once.
_PODS_WERE_READY_MARKER = "/var/lib/kubedrill/applications-have-run"
# {add-on: (namespace, label selector) of its pods}.
_POD_SELECTORS = {
    parts.VOLUMES: (storage.NAMESPACE, f"app={parts.VOLUMES}"),
    parts.POLICIES: ("kube-system", f"k8s-app={parts.POLICIES}"),
}


def install_essentials(
    cluster: Cluster, docker: Docker, new: Sequence[Node], console: Reporter
) -> None:
    """Install the volume provisioner and the NetworkPolicy enforcer, unless the cluster has them.

    Do not wait for their pods. In a cluster without flannel, the user's network plugin is
    responsible for NetworkPolicies.

    Args:
        new: the nodes that have just joined. In a new cluster, these are all nodes.
    """
    nodes = filter_by_role(cluster.nodes, *KUBERNETES_ROLES)
    new_nodes = filter_by_role(new, *KUBERNETES_ROLES)
    control_plane = filter_by_role(nodes, "control-plane")[0]
    # Upstream's provisioner comes with a helper image. The one that kubedrill compiles has none.
    volumes_image, *helper_images = essentials.list_volume_image_names(cluster.parts)
    manifests = _render_manifests(cluster, volumes_image, helper_images)

    is_new_cluster = len(new_nodes) == len(nodes)
    if is_new_cluster:
        # No images need to be sent: the image store of a new cluster has them.
        if manifests:
            # Store the manifests before creating the StorageClasses. If `up` is interrupted in
            # between, the next `up` would otherwise mistake the StorageClasses for the user's own.
            deferred_manifests.store(control_plane, ESSENTIALS_DIRECTORY, list(manifests.values()))
            _create_storage_classes(cluster, manifests.get(volumes_image, ""))
            deferred_manifests.start(control_plane, ESSENTIALS_DIRECTORY)
        return

    _finish_metallb_install(cluster, new_nodes, console)
    if not manifests:
        return
    if manifest_node := _find_control_plane_with(cluster, ESSENTIALS_DIRECTORY):
        _finish_essentials_install(docker, manifest_node, nodes, new_nodes, manifests, console)
        return
    _install_in_existing_cluster(docker, nodes, manifests, volumes_image, console)


def _install_in_existing_cluster(
    docker: Docker,
    nodes: Sequence[Node],
    manifests: dict[str, str],
    volumes_image: str,
    console: Reporter,
) -> None:
    """Install the essentials in a cluster that has never had them.

    Args:
        manifests: {image name: manifest}.
        volumes_image: the key of the volume provisioner in `manifests`.
    """
    control_plane = filter_by_role(nodes, "control-plane")[0]
    compiled_images = _select_compiled(manifests)
    _send_essentials(docker, nodes, compiled_images, console)
    if _find_nodes_without([control_plane], *compiled_images):
        return  # the images could not be built, so their pods would not start
    list_classes = ["kubectl", "get", "storageclass", "-o", "name"]
    storage_classes = control_plane.run(list_classes).stdout.split()
    # Do not add a volume provisioner to a cluster that has StorageClasses of its own.
    if storage_classes:
        console.say(f"volumes are left to {', '.join(storage_classes)}")
        manifests.pop(volumes_image, None)
    deferred_manifests.apply(control_plane, ESSENTIALS_DIRECTORY, list(manifests.values()))


def _render_manifests(
    cluster: Cluster, volumes_image: str, helper_images: Sequence[str]
) -> dict[str, str]:
    """Return {image name: manifest} for each of the essentials that this cluster should get."""
    policies_image = essentials.policies_image()
    manifests = {
        policies_image: policies_manifest(policies_image, ",".join(cluster.spec.pod_subnets())),
        volumes_image: volumes_manifest(volumes_image, *helper_images),
    }
    if not cluster.spec.has_flannel:  # the user's network plugin brings its own policies
        del manifests[policies_image]
    for part, image in ((parts.POLICIES, policies_image), (parts.VOLUMES, volumes_image)):
        was_built_without = bool(cluster.parts) and not parts.find(cluster.parts, part)
        if was_built_without:  # the build has already warned the user
            manifests.pop(image, None)
    return manifests


def _select_compiled(images: Iterable[str]) -> list[str]:
    """Return the images that kubedrill compiles. Nodes pull the others if they lack them."""
    compiled_images = (essentials.policies_image(), essentials.volumes_image())
    return [image for image in images if image in compiled_images]


def _finish_metallb_install(cluster: Cluster, new_nodes: Sequence[Node], console: Reporter) -> None:
    """If the cluster has MetalLB, give new nodes its image, and finish its installation."""
    manifest_node = _find_control_plane_with(cluster, METALLB_DIRECTORY)
    if not manifest_node:
        return
    can_nodes_pull = cluster.pulls
    if not can_nodes_pull or _uses_compiled_metallb(manifest_node):
        _send_metallb(new_nodes, console)
    deferred_manifests.finish(manifest_node, METALLB_DIRECTORY, "MetalLB", console)


def _uses_compiled_metallb(manifest_node: Node) -> bool:
    image = metallb.image_name()
    stored_manifest = manifest_node.run(["cat", f"{METALLB_DIRECTORY}/0.yaml"], show=False).stdout
    return image in stored_manifest


def _finish_essentials_install(
    docker: Docker,
    manifest_node: Node,
    nodes: Sequence[Node],
    new_nodes: Sequence[Node],
    manifests: Mapping[str, str],
    console: Reporter,
) -> None:
    """Give new nodes the essentials' images, and finish an interrupted installation.

    Args:
        manifest_node: the control plane that stores the manifests.
        manifests: {image name: manifest}, as this release would install them.
    """
    compiled_images = _select_compiled(manifests)
    first_image = next(iter(manifests))
    were_sent = _send_essentials(docker, new_nodes, compiled_images, console)
    # If the new nodes lacked the images, the stored manifests may be those of an older release.
    are_manifests_outdated = were_sent and first_image not in _read_first_manifest(manifest_node)
    if not are_manifests_outdated:
        deferred_manifests.finish(
            manifest_node, ESSENTIALS_DIRECTORY, "volumes and network policies", console
        )
        return
    # An older kubedrill installed the essentials, with images that can no longer be built. Switch
    # all nodes to the current images.
    _send_essentials(docker, nodes, compiled_images, console)
    # Replace only stored manifests. A cluster with its own StorageClass has none for volumes.
    installed_manifests = [
        text
        for number, text in enumerate(manifests.values())
        if has_file(manifest_node, f"{ESSENTIALS_DIRECTORY}/{number}.yaml")
    ]
    deferred_manifests.apply(manifest_node, ESSENTIALS_DIRECTORY, installed_manifests)


def _read_first_manifest(manifest_node: Node) -> str:
    return manifest_node.run(["cat", f"{ESSENTIALS_DIRECTORY}/0.yaml"]).stdout


def await_running(cluster: Cluster, console: Reporter) -> None:
    """Wait until the pods of the essentials are ready, unless they have been ready before.

    The user's settings, such as admission plugins, may forbid these pods. In that case, raise an
    error with the reason. The check is made only once, because the user may remove the pods later.
    """
    if cluster.spec.has_flannel and not _find_control_plane_with(cluster, _PODS_WERE_READY_MARKER):
        _await_pods(cluster, console)
        filter_by_role(cluster.nodes, "control-plane")[0].write([File(_PODS_WERE_READY_MARKER, "")])


def _await_pods(cluster: Cluster, console: Reporter) -> None:
    api = cluster.open_api(5)
    node_names = names(filter_by_role(cluster.nodes, *KUBERNETES_ROLES))

    def has_ready_pod(add_on: str) -> bool:
        namespace, selector = _POD_SELECTORS[add_on]
        return any(pod.ready for pod in api.pods(namespace, selector))

    def list_missing() -> list[str]:
        """Return the add-ons that the cluster should have, but that have no ready pod."""
        return [
            name
            for name in _POD_SELECTORS
            if parts.find(cluster.parts, name) and not has_ready_pod(name)
        ]

    missing_pods = MissingPods(
        api,
        cluster.spec.name,
        node_names,
        [storage.NAMESPACE, "kube-system"],
        starting=cluster.limit(120),
    )

    with console.step("volumes and network policies work"):
        until(
            list_missing,
            lambda unready: (not unready, f"no pod of {' and '.join(unready)} is ready"),
            within=cluster.limit(120),
            every=0.3,
            what="volumes and network policies",
            transient=(ApiUnavailable,),
            because=missing_pods.why,
            clock=cluster.clock,
        )


def install_metallb(cluster: Cluster, addresses: Addresses, console: Reporter) -> None:
    """Install MetalLB, so that Services of type LoadBalancer get an address.

    Do nothing if kubedrill or the user has installed MetalLB already.
    """
    if _find_control_plane_with(cluster, METALLB_DIRECTORY):
        return
    control_plane = filter_by_role(cluster.nodes, "control-plane")[0]
    list_deployments = ["kubectl", "get", "deployments", "--namespace", NAMESPACE, "-o", "name"]
    deployments = control_plane.run(list_deployments).stdout.split()
    if deployments:
        console.say(
            f"addresses of Services are left to the MetalLB in {NAMESPACE}: "
            f"{', '.join(deployments)}"
        )
        return
    pool = pool_manifest(addresses.subnet, ipv6=cluster.spec.ip_family != "ipv4")
    deferred_manifests.apply(
        control_plane, METALLB_DIRECTORY, [prepare_metallb(cluster, console), pool]
    )


def prepare_metallb(cluster: Cluster, console: Reporter) -> str:
    """Return MetalLB's manifest, and make its images available to the nodes.

    Use upstream's images if the nodes can pull them. Otherwise compile an image, and load it.
    """
    if upstream_manifest := upstream.metallb_manifest(cluster, console.say):
        return metallb_manifest(upstream_manifest, "")  # '' keeps upstream's images
    _send_metallb(filter_by_role(cluster.nodes, *KUBERNETES_ROLES), console)
    return metallb_manifest(metallb.published_manifest(), metallb.image_name())


def _find_control_plane_with(cluster: Cluster, path: str) -> Node | None:
    for node in filter_by_role(cluster.nodes, "control-plane"):
        if has_file(node, path):
            return node
    return None


def _create_storage_classes(cluster: Cluster, manifest: str) -> None:
    """Create the StorageClasses of a manifest immediately, without waiting for the systemd unit.

    A PersistentVolumeClaim that is created before its StorageClass is delayed by up to 15 s, until
    the controller manager checks all claims again.
    """
    api = cluster.open_api(5)
    # A failure is harmless: the systemd unit applies the same StorageClasses later.
    with contextlib.suppress(ApiUnavailable):
        for document in generated_yaml.load_all(manifest):
            if document["kind"] == "StorageClass":
                api.make_class(document)


def _find_nodes_without(nodes: Sequence[Node], *images: str) -> list[Node]:
    """Return the nodes that lack any of these images."""
    if not images:
        return []
    command = ["sh", "-c", " && ".join(f"crictl inspecti --quiet {name}" for name in images)]
    return [node for node in nodes if node.run(command, check=False, show=False).status != 0]


def _send_metallb(nodes: Sequence[Node], console: Reporter) -> None:
    if lacking := _find_nodes_without(nodes, metallb.image_name()):
        with (
            metallb.build_archive(console.say) as archive,
            console.step("MetalLB's image on all nodes"),
        ):
            load.archive(archive, lacking)


def _send_essentials(
    docker: Docker, nodes: Sequence[Node], images: Sequence[str], console: Reporter
) -> bool:
    """Build the essentials' images, and load them into the nodes that lack any of `images`.

    Return whether any node needed the images and got them. Without Go, print a warning instead.
    """
    lacking = _find_nodes_without(nodes, *images)
    if not lacking:
        return False
    compiler = build.compiler_or_none()
    if compiler is None:
        console.say(
            f"{', '.join(names(lacking))} lack volumes and network policies: "
            "their binaries are compiled with Go"
        )
        return False
    volumes, policies = (components.build(part, compiler, console.say) for part in essentials.PARTS)
    rootfs_image = build.ensure_base(docker, console.say)
    # The NetworkPolicy enforcer needs a base layer with iptables.
    firewall_layer = base_layers.collect(docker, rootfs_image, base_layers.FIREWALL)
    with (
        console.step("images for volumes and network policies"),
        cache.locked_temporary_directory(paths.cache()) as directory,
    ):
        for image in essentials.images(volumes, policies, firewall_layer):
            oci.archive(image, processor.node_architecture(), directory / "image.tar")
            load.archive(directory / "image.tar", lacking)
    return True
