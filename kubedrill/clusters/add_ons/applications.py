"""Give clusters what applications expect: volumes, network policies and, if asked for,
addresses for Services.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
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
ALWAYS, BALANCER = "/var/lib/kubedrill/applications", "/var/lib/kubedrill/load-balancer"
_HAVE_RUN = "/var/lib/kubedrill/applications-have-run"


@old_parameters(engine="docker")
def provide(cluster: Cluster, docker: Docker, new: Sequence[Node], console: Reporter) -> None:
    """Give a cluster volumes and network policies, unless it got them before.

    Their pods start later.

    Network policies are left to the user's network plugin if there is no flannel.

    Args:
        new: the nodes that have just joined. If these are all, their image store has the images.
    """
    nodes, joined = of_role(cluster.nodes, *KUBERNETES), of_role(new, *KUBERNETES)
    (first, *_) = of_role(nodes, "control-plane")
    (volumes, *helper), policies = (
        essentials.volumes_images(cluster.parts),
        essentials.policies_image(),
    )
    manifests = {
        policies: policies_manifest(policies, ",".join(cluster.spec.pod_subnets())),
        volumes: volumes_manifest(volumes, *helper),
    }
    if not cluster.spec.has_flannel:  # the user's network plugin brings its own policies
        del manifests[policies]
    for name, image in ((parts.POLICIES, policies), (parts.VOLUMES, volumes)):
        if cluster.parts and not parts.find(cluster.parts, name):  # the build has said so
            manifests.pop(image, None)
    if len(joined) == len(nodes):
        if manifests:
            # If the classes came first, the `up` after a killed one would take them for the user's.
            deferred_manifests.store(first, ALWAYS, [*manifests.values()])
            _create_classes(cluster, manifests.get(volumes, ""))
            deferred_manifests.start(first, ALWAYS)
        return
    if holder := _holder(cluster, BALANCER):
        if (
            not cluster.pulls
            or metallb.image_name() in holder.run(["cat", f"{BALANCER}/0.yaml"], show=False).stdout
        ):
            _send_metallb(joined, console)
        deferred_manifests.finish(holder, BALANCER, "MetalLB", console)
    if not manifests:
        return
    # Nodes pull upstream's images if their store lacks them.
    compiled = [image for image in manifests if image in (policies, essentials.volumes_image())]
    if holder := _holder(cluster, ALWAYS):
        # Nodes of a cluster that an older kubedrill equipped may run older images, which nobody can
        # build any more.
        image = next(iter(manifests))
        sent = _send_essentials(docker, joined, compiled, console)
        if sent and image not in holder.run(["cat", f"{ALWAYS}/0.yaml"]).stdout:
            _send_essentials(docker, nodes, compiled, console)
            # If volumes were left to the user's storage class, their manifest is missing.
            had = [
                text
                for number, text in enumerate(manifests.values())
                if has_file(holder, f"{ALWAYS}/{number}.yaml")
            ]
            deferred_manifests.apply(holder, ALWAYS, had)
        else:
            deferred_manifests.finish(holder, ALWAYS, "volumes and network policies", console)
        return
    _send_essentials(docker, nodes, compiled, console)
    if _lacking([first], *compiled):
        return
    if classes := first.run(["kubectl", "get", "storageclass", "-o", "name"]).stdout.split():
        console.say(f"volumes are left to {', '.join(classes)}")
        manifests.pop(volumes, None)
    deferred_manifests.apply(first, ALWAYS, [*manifests.values()])


def await_running(cluster: Cluster, console: Reporter) -> None:
    """Wait for the pods of `provide`, which the user's settings may forbid.

    Raise with the reason if they do.

    Once they have run, they are the user's, who may remove them.
    """
    if cluster.spec.has_flannel and not _holder(cluster, _HAVE_RUN):
        _await_pods(cluster, console)
        of_role(cluster.nodes, "control-plane")[0].write([File(_HAVE_RUN, "")])


def _await_pods(cluster: Cluster, console: Reporter) -> None:
    api, nodes = (
        Kube(cluster.admin_conf(), timeout=cluster.limit(5)),
        names(of_role(cluster.nodes, *KUBERNETES)),
    )
    labels = {parts.VOLUMES: (storage.NAMESPACE, "app"), parts.POLICIES: ("kube-system", "k8s-app")}

    def is_ready(name: str, namespace: str, label: str) -> bool:
        return any(pod.ready for pod in api.pods(namespace, f"{label}={name}"))

    def list_missing() -> list[str]:
        return [
            name
            for name in labels
            if parts.find(cluster.parts, name) and not is_ready(name, *labels[name])
        ]

    missing = MissingPods(
        api,
        cluster.spec.name,
        nodes,
        [storage.NAMESPACE, "kube-system"],
        starting=cluster.limit(120),
    )

    with console.step("volumes and network policies work"):
        until(
            list_missing,
            lambda names: (not names, f"no pod of {' and '.join(names)} is ready"),
            within=cluster.limit(120),
            every=0.3,
            what="volumes and network policies",
            transient=(ApiUnavailable,),
            because=missing.why,
        )


def provide_addresses(cluster: Cluster, addresses: Addresses, console: Reporter) -> None:
    """Install MetalLB, unless the cluster has it.

    Then Services of type LoadBalancer get an address.
    """
    if _holder(cluster, BALANCER):
        return
    (first, *_) = of_role(cluster.nodes, "control-plane")
    if found := first.run(
        ["kubectl", "get", "deployments", "--namespace", NAMESPACE, "-o", "name"]
    ).stdout.split():
        console.say(
            f"addresses of Services are left to the MetalLB in {NAMESPACE}: {', '.join(found)}"
        )
        return
    pool = pool_manifest(addresses.subnet, ipv6=cluster.spec.ip_family != "ipv4")
    deferred_manifests.apply(first, BALANCER, [prepare_metallb(cluster, console), pool])


def prepare_metallb(cluster: Cluster, console: Reporter) -> str:
    """Return MetalLB's manifest. If the nodes cannot pull its images, load one into them."""
    if published := upstream.metallb_manifest(cluster, console.say):
        return metallb_manifest(published, "")
    _send_metallb(of_role(cluster.nodes, *KUBERNETES), console)
    return metallb_manifest(metallb.published_manifest(), metallb.image_name())


def _holder(cluster: Cluster, directory: str) -> Node | None:
    return next(
        (plane for plane in of_role(cluster.nodes, "control-plane") if has_file(plane, directory)),
        None,
    )


def _create_classes(cluster: Cluster, manifest: str) -> None:
    """Create the storage classes of a manifest at once.

    A claim that is older than its class waits for the controller manager, which looks at all claims
    every 15 s.
    """
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
    with contextlib.suppress(ApiUnavailable):  # the manifest creates them, too
        for made in yaml.load_all(manifest, getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
            if made["kind"] == "StorageClass":
                api.make_class(made)


def _lacking(nodes: Sequence[Node], *images: str) -> list[Node]:
    look = " && ".join(f"crictl inspecti --quiet {name}" for name in images)
    return [
        node
        for node in nodes
        if look and node.run(["sh", "-c", look], check=False, show=False).status != 0
    ]


def _send_metallb(nodes: Sequence[Node], console: Reporter) -> None:
    if lacking := _lacking(nodes, metallb.image_name()):
        with metallb.built(console.say) as archive, console.step("MetalLB's image on all nodes"):
            load.archive(archive, lacking)


def _send_essentials(
    docker: Docker, nodes: Sequence[Node], images: Sequence[str], console: Reporter
) -> bool:
    """Import the images into nodes whose image store is older.

    Return whether some needed them and got them.
    """
    lacking = _lacking(nodes, *images)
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
