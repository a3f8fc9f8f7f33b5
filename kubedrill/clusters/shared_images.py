"""Unpack a loaded image once, in a volume that all nodes of a cluster mount.

containerd would copy, hash and unpack each layer on each node. Instead, one node unpacks the
layers as overlayfs wants them. Each node then gets snapshots that are links to these directories,
and imports only the manifest and the configuration. The image store works the same way.
"""

from __future__ import annotations

import base64
import contextlib
import io
import json
import tarfile
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubedrill.config.node_paths import LOADED_IMAGES
from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.images import oci
from kubedrill.providers.base import Node

_TIMEOUT = 600
# Arguments: the archive, the prefix of the image's files, then CHAIN_ID:COMPRESSION:BLOB for each
# layer. The input is the archive without layers, in base64.
# A layer marks deleted files by their names, overlayfs by devices and attributes:
# https://github.com/opencontainers/image-spec/blob/main/layer.md#whiteouts
UNPACK = r"""
set -euo pipefail
archive=$1 image=$2; shift 2
base64 --decode >"$image.tar"
exec 9>"${archive%/*}/lock"; flock 9
for layer; do
    IFS=: read -r chain compression blob <<<"$layer"
    target=${archive%/*}/layers/$chain
    [ ! -e "$target" ] || continue
    rm -rf "$target.part"; mkdir -p -m 755 "$target.part"; cd "$target.part"
    tar --extract --to-stdout --file="$archive" "$blob" | tar --extract $compression \
        --numeric-owner --same-permissions --ignore-zeros --delay-directory-restore \
        --xattrs --xattrs-include='*' --xattrs-exclude='trusted.*'
    find . -name '.wh.*' -prune -print0 | while IFS= read -r -d '' mark; do
        directory=${mark%/*} name=${mark##*/.wh.}
        rm -rf "$mark"
        if [ "$name" = .wh..opq ]; then
            # Nodes have no setfattr.
            tar --create --no-recursion --no-unquote --numeric-owner --format=pax \
                --pax-option=SCHILY.xattr.trusted.overlay.opaque:=y "$directory" |
                tar --extract --numeric-owner --xattrs --xattrs-include='trusted.*'
        elif [ "${name#.wh.}" = "$name" ]; then
            mknod "$directory/$name" c 0 0
        fi
    done
    cd /; mv -T "$target.part" "$target"
done
printf '%s\n' "$@" | cut -d : -f 1 >"$image.layers"
"""
# Arguments: the prefix of the image's files, and the platform.
_LINK = r"""
set -euo pipefail
image=$1
ctr() { command ctr --namespace k8s.io "$@"; }
known=$(ctr snapshots list | awk '{ print $1 }')
parent=
for chain in $(cat "$image.layers"); do
    if ! grep -qx "sha256:$chain" <<<"$known"; then
        grep -qx "load-$chain" <<<"$known" && ctr snapshots delete "load-$chain"
        mounts=$(ctr snapshots prepare --mounts "load-$chain" $parent)
        # The first layer's directory is the source of a bind mount. jq would take longer than ctr.
        [[ $mounts =~ \"upperdir=([^\"]+) || $mounts =~ \"Source\":\ *\"(/[^\"]+) ]]
        directory=${BASH_REMATCH[1]}
        rmdir "$directory"
        ln -s "${image%/*}/layers/$chain" "$directory"
        ctr snapshots commit "sha256:$chain" "load-$chain"
    fi
    parent=sha256:$chain
done
ctr images import --local --platform "$2" "$image.tar"
"""
_COMPRESSIONS = {".tar": "", "gzip": "--gzip"}


@dataclass(frozen=True)
class Image:
    """An image of an archive.

    Args:
        descriptor: that of its manifest.
        blobs: its manifest and its configuration.
        layers: as arguments of UNPACK.
    """

    name: str
    descriptor: dict[str, Any]
    blobs: tuple[bytes, bytes]
    layers: tuple[str, ...]

    @property
    def digest(self) -> str:
        """The digest of its manifest."""
        return str(self.descriptor["digest"])


def are_sharing(nodes: Sequence[Node]) -> bool:
    """Return whether all nodes mount the volume. VMs and nodes of older releases do not."""
    look = ["mountpoint", "--quiet", LOADED_IMAGES]
    try:
        return all(node.run(look, check=False, show=False).status == 0 for node in nodes)
    except KubedrillError:  # the import tells of a node that is down
        return False


def unpack(archive: Path, node: Node) -> dict[str, str]:
    """Unpack the images of an OCI archive, and return their digests by name.

    The result is empty if that needs containerd, which also has the better words for a broken layer.
    """
    images = read_images(archive)
    if not images:
        return {}
    sent = f"{LOADED_IMAGES}/load-{uuid.uuid4().hex}.tar"
    try:
        node.send(archive, sent)
        for image in images:
            prefix = _prefix(image.name, image.digest)
            description = base64.b64encode(_describe(image)).decode()
            command = ["bash", "-c", UNPACK, "bash", sent, prefix, *image.layers]
            node.run(command, stdin=description, timeout=_TIMEOUT, show=False)
    except CommandFailed:
        return {}
    finally:
        with contextlib.suppress(KubedrillError):  # the node may be gone
            node.run(["rm", "-f", sent], check=False, show=False)
    return {image.name: image.digest for image in images}


def has(node: Node, name: str, digest: str) -> bool:
    """Return whether a node's volume has an image unpacked."""
    look = ["test", "-e", f"{_prefix(name, digest)}.layers"]
    return node.run(look, check=False, show=False).status == 0


def link(node: Node, name: str, digest: str, platform: str) -> None:
    """Give a node's containerd an image that is unpacked."""
    command = ["bash", "-c", _LINK, "bash", _prefix(name, digest), platform]
    node.run(command, timeout=_TIMEOUT, show=False)


def read_images(archive: Path) -> list[Image]:
    """Return the images of an archive of `archives.convert`; none if tar cannot unpack a layer."""
    with tarfile.open(archive) as tar:

        def read(name: str) -> bytes:
            file = tar.extractfile(name)
            assert file is not None, "the archive has only regular files"
            return file.read()

        images = []
        for descriptor in json.loads(read("index.json"))["manifests"]:
            manifest = read(oci.blob_path(descriptor["digest"]))
            parts = json.loads(manifest)
            config = read(oci.blob_path(parts["config"]["digest"]))
            diff_ids = (json.loads(config).get("rootfs") or {}).get("diff_ids") or []
            layers = _list_layers(parts.get("layers") or [], diff_ids)
            if not layers:
                return []
            name = descriptor["annotations"][oci.NAME]
            images.append(Image(name, descriptor, (manifest, config), layers))
    return images


def _list_layers(layers: Sequence[dict[str, Any]], diff_ids: Sequence[str]) -> tuple[str, ...]:
    """Return the arguments of UNPACK. A chain ID names a layer together with all below it."""
    if len(layers) != len(diff_ids) or not all(map(oci.is_sha256, diff_ids)):
        return ()
    arguments = []
    chain = ""
    for layer, diff_id in zip(layers, diff_ids, strict=True):
        compression = _COMPRESSIONS.get(str(layer.get("mediaType"))[-4:])
        if compression is None or (not compression and layer["digest"] != diff_id):
            return ()
        chain = oci.digest(f"{chain} {diff_id}".encode()) if chain else diff_id
        blob = oci.blob_path(layer["digest"])
        arguments.append(f"{chain.removeprefix('sha256:')}:{compression}:{blob}")
    return tuple(arguments)


def _describe(image: Image) -> bytes:
    """Return an image's archive without its layers."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        oci.begin(tar, [(image.name, image.descriptor)])
        for blob in image.blobs:
            oci.add(tar, oci.blob_path(oci.digest(blob)), blob)
    return archive.getvalue()


def _prefix(name: str, digest: str) -> str:
    return f"{LOADED_IMAGES}/{oci.digest(f'{name}@{digest}'.encode()).removeprefix('sha256:')}"
