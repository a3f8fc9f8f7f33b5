"""Give nodes that come later the images of `invoke load`.

Nothing is recorded. An image counts as loaded if a control plane has it without having pulled it, and another node
lacks it.
"""

from __future__ import annotations

import contextlib
import re
import shlex
import uuid
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from kubedrill.clusters import load, logs, shared_images
from kubedrill.errors import KubedrillError
from kubedrill.host import cache
from kubedrill.providers.base import KUBERNETES, Node, names
from kubedrill.providers.nodes import of_role
from kubedrill.system import paths
from kubedrill.terminal.console import Reporter

_CTR = ("ctr", "--namespace", "k8s.io", "images")
# Images of image stores. After an upgrade, nodes have different ones, and need no others.
_OF_STORES = re.compile(
    r"(registry\.k8s\.io/(kube-(apiserver|controller-manager|scheduler|proxy)|etcd|pause|coredns/coredns)"
    r"|ghcr\.io/flannel-io/[a-z-]+|kubedrill\.local/(hello|addon-manager|local-path-provisioner|network-policies)):"
)
# A node's file is read into memory, so a large archive travels in pieces.
_PIECE = "128M"


def spread(cluster: str, nodes: Sequence[Node], new: Sequence[Node], console: Reporter) -> None:
    """Copy loaded images to the nodes that lack them. If that fails, say how to load the image again.

    Args:
        new: the nodes that have just joined. Only these get an image whose name they have with other content.
    """
    members = of_role(nodes, *KUBERNETES)
    source = next((node for node in of_role(members, "control-plane") if node not in new), None)
    if source is None:
        return
    with ThreadPoolExecutor(max_workers=8) as pool:
        have = dict(zip(names(members), pool.map(_images, members), strict=True))
    for image, digest in _not_pulled(have[source.name]).items():
        if _OF_STORES.match(image):
            continue
        lacking = [node for node in members if image not in have[node.name]]
        lacking += [node for node in of_role(new, *KUBERNETES) if have[node.name].get(image, digest) != digest]
        if not lacking:
            continue
        where = ", ".join(names(lacking))
        try:
            with console.step(f"{where}: {image} copied from {source.name}"):
                if shared_images.has(source, image, digest):
                    load.link_into_each({image: digest}, lacking)
                else:
                    _copy(image, source, lacking)
        except (KubedrillError, OSError) as error:
            why = error.what if isinstance(error, KubedrillError) else error.strerror
            console.say(f"{image} could not be copied to {where}: {why}")
            console.say(f"to load it again: invoke load {shlex.quote(image)} --name {cluster}")


def _images(node: Node) -> dict[str, str]:
    """Return the digest of each reference that a node's containerd has."""
    listed = node.run([*_CTR, "list"], show=False, timeout=60).stdout
    return dict(re.findall(r"^(\S+) +\S+ +(sha256:\w+)", listed, re.MULTILINE))


def _not_pulled(images: Mapping[str, str]) -> dict[str, str]:
    """Return the tagged images that came from no registry. A pull also stores the reference REPOSITORY@DIGEST."""
    tagged = {name: digest for name, digest in images.items() if "@" not in name and not name.startswith("sha256:")}
    return {name: digest for name, digest in tagged.items() if f"{name.rpartition(':')[0]}@{digest}" not in images}


def _copy(image: str, source: Node, targets: Sequence[Node]) -> None:
    pieces = f"/var/lib/kubedrill/export-{uuid.uuid4().hex}"
    export = f'{" ".join(_CTR)} export --local --platform {load.platform()} - "$1"'
    script = f"set -eo pipefail; mkdir {pieces}; {export} | split --bytes={_PIECE} - {pieces}/; ls {pieces}"
    try:
        listed = source.run(["bash", "-c", script, "bash", image], show=False, timeout=600).stdout.split()
        with cache.workplace(paths.cache()) as folder:
            archive = folder / "image.tar"
            with archive.open("wb") as sink:
                for name in listed:
                    logs.unpack(source.read_tree(f"{pieces}/{name}"), folder)
                    sink.write((folder / name).read_bytes())
                    (folder / name).unlink()
            load.import_into_each(load.Archive(archive, (image,)), targets)
    finally:
        with contextlib.suppress(KubedrillError):  # the node may be gone
            source.run(["rm", "-rf", pieces], check=False, show=False)
