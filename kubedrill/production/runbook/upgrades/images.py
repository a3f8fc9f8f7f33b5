"""Make the container images of a Kubernetes upgrade available on nodes without internet access.

The images are loaded beforehand, under the names that kubeadm expects. A fake registry on the jump
host responds to pulls.
"""

import io
import json
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import PurePosixPath

import yaml

from kubedrill.cluster.host import cache, processor
from kubedrill.cluster.images.formats import oci
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES, File, Node
from kubedrill.cluster.nodes.docker.provider import STORES
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.container_images import load
from kubedrill.cluster.operate.container_images.load import CTR_IMAGES
from kubedrill.production.runbook.upgrades.offer import UpgradeOffer
from kubedrill.system import generated_yaml, parallel, paths

_REGISTRY = "registry.k8s.io"
_KUBECTL = ("kubectl", "--namespace=kube-system")
_PULL_TIMEOUT = 600


def fetch(cluster: Cluster, offer: UpgradeOffer) -> None:
    """Load the new version's images into all nodes. Call this before the firewall is set up."""
    nodes = filter_by_role(cluster.nodes, *KUBERNETES_ROLES)
    present = _list_digests(nodes[0])
    # `bundle.images` are built from local files. `bundle.pulled` come from a registry.
    missing = [
        image
        for name, image in offer.bundle.images.items()
        if name.startswith(f"{_REGISTRY}/") and name not in present
    ]
    parallel.each(partial(_load_image, nodes), missing)
    for name in offer.bundle.pulled:
        _run_on_each(nodes, ["crictl", "pull", name])


def _load_image(nodes: Sequence[Node], image: oci.Image) -> None:
    with cache.locked_temporary_directory(paths.cache()) as directory:
        archive = directory / "image.tar"
        base = image.base and with_directories(image.base)
        oci.archive(replace(image, base=base), processor.node_architecture(), archive)
        load.distribute(load.Archive(archive, (image.name,)), nodes)


def with_directories(layer: bytes) -> bytes:
    """Return a copy of an image layer (a tar archive) with an entry for each parent directory.

    Without these entries, the container runtime would unpack the layer more than once.
    """
    buffer = io.BytesIO()
    listed: set[str] = {"."}
    with (
        tarfile.open(fileobj=io.BytesIO(layer)) as old,
        tarfile.open(fileobj=buffer, mode="w") as new,
    ):
        for entry in old:
            outermost_first = reversed(PurePosixPath(entry.name).parents)
            for parent in map(str, outermost_first):
                if parent not in listed:
                    new.addfile(_build_directory_entry(parent))
                    listed.add(parent)
            content = old.extractfile(entry) if entry.isreg() else None
            new.addfile(entry, content)
            listed.add(entry.name)
    return buffer.getvalue()


def _build_directory_entry(path: str) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(path)
    entry.type = tarfile.DIRTYPE
    entry.mode = 0o755
    return entry


def offer_to_kubeadm(cluster: Cluster, jump_host: Node, offer: UpgradeOffer) -> list[str]:
    """Tag the images that `kubeadm upgrade` expects, and let its pulls succeed.

    Returns:
        The components that keep their real version, since the nodes lack the official images.
    """
    nodes = filter_by_role(cluster.nodes, *KUBERNETES_ROLES)
    control_plane = filter_by_role(nodes, "control-plane")[0]
    old_names = _list_kubeadm_images(jump_host, offer.old)
    new_names = _list_kubeadm_images(jump_host, offer.new)
    present_names = list(_list_digests(control_plane))
    aliases = choose_aliases([*old_names, *new_names], present_names)
    for name in sorted(set(aliases.values())):
        its_aliases = [alias for alias in aliases if aliases[alias] == name]
        _run_on_each(nodes, [*CTR_IMAGES, "tag", "--local", "--force", name, *its_aliases])
    _serve_manifests(control_plane, nodes, jump_host)

    # `etcd_tag` and `dns_tag` are set if the cluster runs these components from substitute images.
    unchanged_components = ["etcd"] if offer.old_store.etcd_tag else []
    if offer.old_store.dns_tag:
        coredns_image = next(name for name in old_names if "/coredns:" in name)
        _rename_coredns(cluster, control_plane, coredns_image)
        unchanged_components.append("CoreDNS")
    return unchanged_components


def choose_aliases(wanted: Sequence[str], present: Sequence[str]) -> dict[str, str]:
    """Map each wanted but missing image to a present image of the same repository."""
    by_repository = {name.rpartition(":")[0]: name for name in present}
    aliases = {}
    for name in wanted:
        repository = name.rpartition(":")[0]
        # Never alias kube-apiserver and the like: an old image under the new tag would fake the
        # upgrade.
        if name not in present and repository in by_repository and "/kube-" not in repository:
            aliases[name] = by_repository[repository]
    return aliases


def _list_kubeadm_images(jump_host: Node, version: str) -> list[str]:
    kubeadm = f"{STORES}/v{version}/bin/kubeadm"
    command = [kubeadm, "config", "images", "list", f"--kubernetes-version={version}"]
    return jump_host.run(command, timeout=60).stdout.split()


def _list_digests(node: Node) -> Mapping[str, str]:
    """Return {image name: digest} for the node's images from registry.k8s.io."""
    rows = node.run([*CTR_IMAGES, "list"], show=False, timeout=60).stdout.splitlines()
    digests = {}
    # The first columns are REF, TYPE and DIGEST.
    for name, _, digest, *_ in map(str.split, rows):
        if name.startswith(f"{_REGISTRY}/") and "@" not in name:
            digests[name] = digest
    return digests


def _serve_manifests(source: Node, nodes: Sequence[Node], jump_host: Node) -> None:
    """Copy the image manifests to the jump host, and make that the nodes' registry.

    Manifests are enough: the nodes already have the layers, and do not request them.
    """
    files = []
    digests = _list_digests(source)
    manifests = {digest: _read_blob(source, digest) for digest in set(digests.values())}
    for name, digest in digests.items():
        manifest = manifests[digest]
        repository, _, tag = name.removeprefix(f"{_REGISTRY}/").rpartition(":")
        for reference in (tag, digest):
            files.append(File(f"/srv/www/v2/{repository}/manifests/{reference}", manifest))
    jump_host.write(files)
    path = f"/etc/containerd/certs.d/{_REGISTRY}/hosts.toml"
    for node in nodes:
        node.write([File(path, f'server = "http://{jump_host.address}"\n')])


def _read_blob(node: Node, digest: str) -> str:
    command = ["ctr", "--namespace=k8s.io", "content", "get", digest]
    return node.run(command, show=False, timeout=60).stdout


def _rename_coredns(cluster: Cluster, node: Node, image: str) -> None:
    """Run CoreDNS under the image name that kubeadm expects: kubeadm refuses unknown versions."""
    # Remove the custom image tag from kubeadm's configuration, and then from the Deployment.
    get_command = [*_KUBECTL, "get", "configmap", "kubeadm-config", "--output=json"]
    data = json.loads(node.run(get_command, show=False).stdout)["data"]
    configuration = generated_yaml.load(data["ClusterConfiguration"])
    configuration.get("dns", {}).pop("imageTag", None)
    patch = json.dumps({"data": {"ClusterConfiguration": yaml.safe_dump(configuration)}})
    node.run([*_KUBECTL, "patch", "configmap", "kubeadm-config", "--patch", patch], show=False)

    seconds = round(cluster.limit(120))
    node.run([*_KUBECTL, "set", "image", "deployment/coredns", f"coredns={image}"])
    wait_command = [*_KUBECTL, "rollout", "status", "deployment/coredns", f"--timeout={seconds}s"]
    node.run(wait_command, timeout=2 * seconds)


def _run_on_each(nodes: Sequence[Node], command: Sequence[str]) -> None:
    parallel.each(lambda node: node.run(command, timeout=_PULL_TIMEOUT), nodes)
