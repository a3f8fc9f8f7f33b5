"""Install what applications expect: volumes, network policies and addresses for Services."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

import yaml

from kubedrill._renamed import moved_names, old_parameters
from kubedrill.clusters.add_ons import deferred_manifests, upstream
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.container_images import load
from kubedrill.config import parts
from kubedrill.host import cache, processor
from kubedrill.images import build
from kubedrill.images.compiled import components
from kubedrill.images.formats import oci
from kubedrill.images.nodes import essentials, metallb, store
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.components import storage
from kubedrill.kube.components.metallb import NAMESPACE, metallb_manifest, pool_manifest
from kubedrill.kube.components.policies import policies_manifest
from kubedrill.kube.components.storage import volumes_manifest
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.kube.network import Addresses
from kubedrill.providers.base import KUBERNETES, File, Node, names
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.metadata import has_file
from kubedrill.providers.nodes import of_role
from kubedrill.system import paths
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

# Directories on the control plane that applies their manifests.
ALWAYS = "/var/lib/kubedrill/applications"  # volumes and network policies, which each cluster gets
BALANCER = "/var/lib/kubedrill/load-balancer"  # MetalLB, only if the spec asks for it
# Marker file on a control plane: the pods of volumes and network policies have been ready once.
_HAVE_RUN = "/var/lib/kubedrill/applications-have-run"


@old_parameters(engine="docker")
def provide(cluster: Cluster, docker: Docker, new: Sequence[Node], console: Reporter) -> None:
    """Give a cluster volumes and network policies, unless it got them before.

    Their pods start later. If there is no flannel, network policies are left to the user's network
    plugin.

    Args:
        new: the nodes that have just joined. If these are all, their image store has the images.
    """
    nodes = of_role(cluster.nodes, *KUBERNETES)
    new_nodes = of_role(new, *KUBERNETES)
    control_plane = of_role(nodes, "control-plane")[0]
    volumes_image, *helper_images = essentials.volumes_images(cluster.parts)
    manifests = _render_manifests(cluster, volumes_image, helper_images)

    if len(new_nodes) == len(nodes):
        if manifests:
            # If the classes came first, the `up` after a killed one would take them for the user's.
            deferred_manifests.store(control_plane, ALWAYS, list(manifests.values()))
            _create_classes(cluster, manifests.get(volumes_image, ""))
            deferred_manifests.start(control_plane, ALWAYS)
        return

    _complete_metallb(cluster, new_nodes, console)
    if not manifests:
        return
    if holder := _find_control_plane_with(cluster, ALWAYS):
        _complete_essentials(docker, holder, nodes, new_nodes, manifests, console)
        return

    # The cluster exists, but has never got these manifests.
    compiled_images = _select_compiled(manifests)
    _send_essentials(docker, nodes, compiled_images, console)
    if _nodes_without([control_plane], *compiled_images):
        return
    classes = control_plane.run(["kubectl", "get", "storageclass", "-o", "name"]).stdout.split()
    if classes:
        console.say(f"volumes are left to {', '.join(classes)}")
        manifests.pop(volumes_image, None)
    deferred_manifests.apply(control_plane, ALWAYS, list(manifests.values()))


def _render_manifests(
    cluster: Cluster, volumes_image: str, helper_images: Sequence[str]
) -> dict[str, str]:
    """Return the manifests of network policies and volumes that a cluster gets, by their image."""
    policies_image = essentials.policies_image()
    manifests = {
        policies_image: policies_manifest(policies_image, ",".join(cluster.spec.pod_subnets())),
        volumes_image: volumes_manifest(volumes_image, *helper_images),
    }
    if not cluster.spec.has_flannel:  # the user's network plugin brings its own policies
        del manifests[policies_image]
    for part, image in ((parts.POLICIES, policies_image), (parts.VOLUMES, volumes_image)):
        if cluster.parts and not parts.find(cluster.parts, part):  # the build has reported that
            manifests.pop(image, None)
    return manifests


def _select_compiled(images: Iterable[str]) -> list[str]:
    """Return the images that kubedrill compiles. Nodes pull the others if they lack them."""
    compiled_images = (essentials.policies_image(), essentials.volumes_image())
    return [image for image in images if image in compiled_images]


def _complete_metallb(cluster: Cluster, new_nodes: Sequence[Node], console: Reporter) -> None:
    """If the cluster has MetalLB, give new nodes its image, and finish its installation."""
    holder = _find_control_plane_with(cluster, BALANCER)
    if not holder:
        return
    if not cluster.pulls or _uses_compiled_metallb(holder):
        _send_metallb(new_nodes, console)
    deferred_manifests.finish(holder, BALANCER, "MetalLB", console)


def _uses_compiled_metallb(holder: Node) -> bool:
    return metallb.image_name() in holder.run(["cat", f"{BALANCER}/0.yaml"], show=False).stdout


def _complete_essentials(
    docker: Docker,
    holder: Node,
    nodes: Sequence[Node],
    new_nodes: Sequence[Node],
    manifests: Mapping[str, str],
    console: Reporter,
) -> None:
    """Give new nodes the images of volumes and network policies, and finish their installation.

    Args:
        holder: the control plane that stores the manifests.
    """
    compiled_images = _select_compiled(manifests)
    first_image = next(iter(manifests))
    were_sent = _send_essentials(docker, new_nodes, compiled_images, console)
    if not were_sent or first_image in holder.run(["cat", f"{ALWAYS}/0.yaml"]).stdout:
        deferred_manifests.finish(holder, ALWAYS, "volumes and network policies", console)
        return
    # An older kubedrill equipped this cluster, with images that nobody can build any more. So all
    # nodes change to the current images.
    _send_essentials(docker, nodes, compiled_images, console)
    # If volumes were left to the user's storage class, their manifest is missing.
    installed_manifests = [
        text
        for number, text in enumerate(manifests.values())
        if has_file(holder, f"{ALWAYS}/{number}.yaml")
    ]
    deferred_manifests.apply(holder, ALWAYS, installed_manifests)


def await_running(cluster: Cluster, console: Reporter) -> None:
    """Wait for the pods of `provide`, which the user's settings may forbid.

    If they do, raise with the reason. Once the pods have run, they are the user's, who may remove
    them.
    """
    if cluster.spec.has_flannel and not _find_control_plane_with(cluster, _HAVE_RUN):
        _await_pods(cluster, console)
        of_role(cluster.nodes, "control-plane")[0].write([File(_HAVE_RUN, "")])


def _await_pods(cluster: Cluster, console: Reporter) -> None:
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
    node_names = names(of_role(cluster.nodes, *KUBERNETES))
    # For each part: its namespace, and the label whose value is the part's name.
    labels = {parts.VOLUMES: (storage.NAMESPACE, "app"), parts.POLICIES: ("kube-system", "k8s-app")}

    def is_ready(name: str, namespace: str, label: str) -> bool:
        return any(pod.ready for pod in api.pods(namespace, f"{label}={name}"))

    def list_missing() -> list[str]:
        return [
            name
            for name in labels
            if parts.find(cluster.parts, name) and not is_ready(name, *labels[name])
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
        )


def provide_addresses(cluster: Cluster, addresses: Addresses, console: Reporter) -> None:
    """Install MetalLB, unless the cluster has it.

    Then Services of type LoadBalancer get an address.
    """
    if _find_control_plane_with(cluster, BALANCER):
        return
    control_plane = of_role(cluster.nodes, "control-plane")[0]
    list_deployments = ["kubectl", "get", "deployments", "--namespace", NAMESPACE, "-o", "name"]
    deployments = control_plane.run(list_deployments).stdout.split()
    if deployments:
        console.say(
            f"addresses of Services are left to the MetalLB in {NAMESPACE}: "
            f"{', '.join(deployments)}"
        )
        return
    pool = pool_manifest(addresses.subnet, ipv6=cluster.spec.ip_family != "ipv4")
    deferred_manifests.apply(control_plane, BALANCER, [prepare_metallb(cluster, console), pool])


def prepare_metallb(cluster: Cluster, console: Reporter) -> str:
    """Return MetalLB's manifest. If the nodes cannot pull its images, load one into them."""
    if published := upstream.metallb_manifest(cluster, console.say):
        return metallb_manifest(published, "")
    _send_metallb(of_role(cluster.nodes, *KUBERNETES), console)
    return metallb_manifest(metallb.published_manifest(), metallb.image_name())


def _find_control_plane_with(cluster: Cluster, path: str) -> Node | None:
    for node in of_role(cluster.nodes, "control-plane"):
        if has_file(node, path):
            return node
    return None


def _create_classes(cluster: Cluster, manifest: str) -> None:
    """Create the storage classes of a manifest at once.

    A claim that is older than its class waits for the controller manager, which looks at all claims
    every 15 s.
    """
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
    with contextlib.suppress(ApiUnavailable):  # the manifest creates them, too
        for document in yaml.load_all(manifest, getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
            if document["kind"] == "StorageClass":
                api.make_class(document)


def _nodes_without(nodes: Sequence[Node], *images: str) -> list[Node]:
    """Return the nodes that lack any of these images."""
    if not images:
        return []
    command = ["sh", "-c", " && ".join(f"crictl inspecti --quiet {name}" for name in images)]
    return [node for node in nodes if node.run(command, check=False, show=False).status != 0]


def _send_metallb(nodes: Sequence[Node], console: Reporter) -> None:
    if lacking := _nodes_without(nodes, metallb.image_name()):
        with metallb.built(console.say) as archive, console.step("MetalLB's image on all nodes"):
            load.archive(archive, lacking)


def _send_essentials(
    docker: Docker, nodes: Sequence[Node], images: Sequence[str], console: Reporter
) -> bool:
    """Import the images into nodes whose image store is older.

    Return whether any node needed the images and got them.
    """
    lacking = _nodes_without(nodes, *images)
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
    base = build.ensure_base(docker, console.say)
    firewall = store.collect(docker, base, store.FIREWALL)
    with (
        console.step("images for volumes and network policies"),
        cache.workplace(paths.cache()) as directory,
    ):
        for image in essentials.images(volumes, policies, firewall):
            oci.archive(image, processor.of_nodes(), directory / "image.tar")
            load.archive(directory / "image.tar", lacking)
    return True


# A released name that has moved to another module.
_MOVED = {"without_address": "kubedrill.clusters.health.status"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
