"""Speed up `kubedrill load`: unpack an image once, in a volume that all nodes of a cluster mount.

Normally containerd would copy, hash and unpack each layer on each node. Instead, one node extracts
the layers with tar, and each node gets snapshots that are symbolic links to these directories. This
works only for plain layers: those that tar extracts exactly as containerd would.

Links do not work for a pod with `hostUsers: false`. A node that gets such a pod first copies the
layers to its own disk: see images/files/usr/local/sbin/kubedrill-own-layers. And since
no node has the layers' archives, `ctr images export` does not work for such an image.
"""

import base64
import contextlib
import io
import json
import tarfile
import uuid
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from kubedrill.cluster.config.node_paths import LOADED_IMAGES
from kubedrill.cluster.images.formats import oci, plain_layers
from kubedrill.cluster.nodes.base import Node
from kubedrill.system.errors import CommandFailed, KubedrillError

_TIMEOUT_SECONDS = 600
_LAYERS = f"{LOADED_IMAGES}/layers"
# Script in a node that replaces links by copies, if the node needs that.
_COPY_LAYERS_SCRIPT = "/usr/local/sbin/kubedrill-own-layers"
_SNAPSHOTS = "/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots"
# Shell script that extracts layers into the shared volume. Arguments: the archive, then
# CHAIN_ID:READER:BLOB for each layer (see `Layer`).
# The script converts whiteouts: a layer marks a deleted file with a `.wh.` name, whereas overlayfs
# expects a character device or an extended attribute.
# https://github.com/opencontainers/image-spec/blob/main/layer.md#whiteouts
UNPACK = r"""
set -euo pipefail
archive=$1; shift
extract() {
    tar --extract --numeric-owner --same-permissions --delay-directory-restore \
        --xattrs --xattrs-include='*'
    cat >/dev/null
}
exec 9>"${archive%/*}/lock"; flock 9
for layer; do
    IFS=: read -r chain reader blob <<<"$layer"
    target=${archive%/*}/layers/$chain
    [ ! -e "$target" ] || continue
    rm -rf "$target.part"; mkdir -p -m 755 "$target.part"; cd "$target.part"
    tar --extract --to-stdout --file="$archive" "$blob" |
        if [ "$reader" = cat ]; then extract; else $reader | extract; fi
    find . -name '.wh.*' -prune -print0 | while IFS= read -r -d '' mark; do
        directory=${mark%/*} name=${mark##*/.wh.}
        modified=$(stat --format=%.9Y "$directory")
        rm "$mark"
        if [ "$name" = .wh..opq ]; then
            # Nodes have no setfattr.
            tar --create --no-recursion --no-unquote --numeric-owner --format=pax \
                --pax-option=SCHILY.xattr.trusted.overlay.opaque:=y "$directory" |
                tar --extract --numeric-owner --xattrs --xattrs-include='trusted.*'
        else
            mknod "$directory/$name" c 0 0
        fi
        touch --date="@$modified" "$directory"
    done
    # containerd ignores a layer's entry for the root. The time says when the layer came.
    chown "$(id -u):$(id -g)" .; chmod 00755 .; touch .
    cd /; mv -T "$target.part" "$target"
done
"""
# Shell script that creates a snapshot for each layer, replaces the snapshot's directory by a link
# into the shared volume, and imports the image. Arguments: the platform, the image's label, then
# the chain IDs. Standard input: the image's archive without layers, in base64.
_LINK = rf"""
set -euo pipefail
platform=$1 label=$2; shift 2
exec 9>/run/kubedrill-link.lock; flock 9
ctr() {{ command ctr --namespace k8s.io "$@"; }}
known=$(ctr snapshots list | awk '{{ print $1 }}')
has() {{ [[ $'\n'$known$'\n' == *$'\n'$1$'\n'* ]]; }}
made=() parent=
for chain; do
    if ! has "sha256:$chain"; then
        if has "load-$chain"; then ctr snapshots delete "load-$chain"; fi
        mounts=$(ctr snapshots prepare --mounts "load-$chain" $parent)
        # The first layer's directory is the source of a bind mount. jq would take longer than ctr.
        [[ $mounts =~ \"upperdir=([^\"]+) || $mounts =~ \"Source\":\ *\"(/[^\"]+) ]]
        directory=${{BASH_REMATCH[1]}}
        rmdir "$directory"
        ln -s "{_LAYERS}/$chain" "$directory"
        ctr snapshots commit "sha256:$chain" "load-$chain"
        made+=("sha256:$chain")
    fi
    parent=sha256:$chain
done
flock --unlock 9; {_COPY_LAYERS_SCRIPT}; flock 9
base64 --decode | ctr images import --local --platform "$platform" --label "$label" -
# ctr has exempted these from garbage collection. Now the image holds them.
for snapshot in "${{made[@]}}"; do ctr snapshots label "$snapshot" containerd.io/gc.root=; done
"""
# Shell script that prints the targets of the links in the snapshot directory $1. It avoids `find`,
# which fails if containerd removes a snapshot meanwhile, even with -ignore_readdir_race.
_LIST_LINKS = """
cd "$1"
for link in */fs; do
    if [ -L "$link" ]; then readlink "$link" || [ ! -L "$link" ]; fi
done
"""
# Shell script that deletes the layers that are younger than $1 seconds, except the chain IDs in the
# further arguments. It also deletes archives and half-unpacked layers. These must be the remains of
# a killed run, because the caller holds the cluster's lock.
_REMOVE_LAYERS = rf"""
set -euo pipefail
cd {LOADED_IMAGES}
exec 9>lock; flock 9
rm -rf load-*.tar layers/*.part
[ -d layers ] || exit 0
find layers -mindepth 1 -maxdepth 1 -newermt "$1 seconds ago" -printf '%f\n' | sort |
    comm -23 - <(printf '%s\n' "${{@:2}}" | sort) | while read -r chain; do
        mv -T "layers/$chain" "layers/$chain.part"; rm -rf "layers/$chain.part"
    done
"""
# The program that decompresses a layer, by the end of its media type.
_READERS = {".tar": "cat", "gzip": "zcat"}


class NotShared(KubedrillError):
    """The nodes cannot share the layers of an image, so the containerd of each unpacks them."""

    @classmethod
    def from_failure(cls, step: str, error: CommandFailed) -> NotShared:
        """Return the error for a step that failed, with the last line of its output."""
        last_line = error.output.strip().rpartition("\n")[2]
        return cls(f"{step} failed ({last_line or f'status {error.status}'})")


@dataclass(frozen=True)
class Layer:
    """A layer of an image. Its string form is an argument for the script UNPACK.

    Args:
        chain: the OCI chain ID without 'sha256:'. It names the layer's directory.
        diff_id: the digest of the uncompressed layer.
        digest: the digest of the layer's blob in the archive, which may be compressed.
        reader: the program that decompresses the blob: 'cat' or 'zcat'.
    """

    chain: str
    diff_id: str
    digest: str
    reader: str

    @property
    def is_compressed(self) -> bool:
        return self.reader != "cat"

    def __str__(self) -> str:
        return f"{self.chain}:{self.reader}:{oci.blob_path(self.digest)}"


@dataclass(frozen=True)
class LayeredImage:
    """An image whose layers tar can read.

    Args:
        descriptor: the OCI descriptor of the image's manifest.
        blobs: the image's manifest and its configuration.
    """

    names: tuple[str, ...]
    descriptor: dict[str, Any]
    blobs: tuple[bytes, bytes]
    layers: tuple[Layer, ...]


def have_shared_volume(nodes: Sequence[Node]) -> bool:
    """Return whether all nodes mount the shared volume. VMs and nodes of older releases do not."""
    command = ["sh", "-c", f"mountpoint --quiet {LOADED_IMAGES} && test -x {_COPY_LAYERS_SCRIPT}"]
    try:
        return all(node.run(command, check=False, show=False).status == 0 for node in nodes)
    except KubedrillError:
        # A node is down. The caller falls back to an ordinary import, which reports that error.
        return False


def unpack(archive: Path, node: Node) -> list[LayeredImage]:
    """Let a node unpack an OCI archive's layers into the shared volume, and return its images.

    Raises:
        NotShared: a layer is not plain, or tar failed. The caller must then let containerd import
            the archive, which also gives the better error message for a broken layer.
    """
    unpacked = _list_unpacked(node)
    images = read_images(archive, unpacked)
    if not images:
        raise NotShared("a layer is not in the form that Docker writes")
    arguments_by_chain: dict[str, str] = {}
    for image in images:
        arguments_by_chain |= {layer.chain: str(layer) for layer in image.layers}
    missing_arguments = [
        layer for chain, layer in arguments_by_chain.items() if chain not in unpacked
    ]
    if not missing_arguments:
        return images
    path_in_node = f"{LOADED_IMAGES}/load-{uuid.uuid4().hex}.tar"
    try:
        node.send(archive, path_in_node)
        command = ["bash", "-c", UNPACK, "bash", path_in_node, *missing_arguments]
        node.run(command, timeout=_TIMEOUT_SECONDS, show=False)
    except CommandFailed as error:
        raise NotShared.from_failure("unpacking it once for all nodes", error) from error
    finally:
        with contextlib.suppress(KubedrillError):  # the node may be gone
            node.run(["rm", "-f", path_in_node], check=False, show=False)
    return images


def find(node: Node, names: Sequence[str], digest: str) -> LayeredImage | None:
    """Return an image of a node's containerd, if the volume has all its layers."""

    def read_blob(blob_digest: str) -> bytes:
        script = 'set -o pipefail; ctr --namespace k8s.io content get "$1" | base64'
        result = node.run(["bash", "-c", script, "bash", blob_digest], show=False)
        return base64.b64decode(result.stdout)

    unpacked = _list_unpacked(node)
    if not unpacked:
        return None
    image = _read_image(names, digest, read_blob)
    if image and all(layer.chain in unpacked for layer in image.layers):
        return image
    return None


def link(node: Node, image: LayeredImage, platform: str, label: str) -> None:
    """Add an image whose layers are in the shared volume to a node's containerd.

    Args:
        platform: the nodes' platform, such as 'linux/amd64'.
        label: the containerd label for the image's names, as KEY=VALUE.
    """
    chains = [layer.chain for layer in image.layers]
    description = base64.b64encode(_pack_without_layers(image)).decode()
    command = ["bash", "-c", _LINK, "bash", platform, label, *chains]
    node.run(command, stdin=description, timeout=_TIMEOUT_SECONDS, show=False)


def list_linked(node: Node) -> set[str]:
    """Return the chain IDs of the layers to which a node has links."""
    targets = node.run(["sh", "-ec", _LIST_LINKS, "sh", _SNAPSHOTS], show=False).stdout
    return {target.rpartition("/")[2] for target in targets.split()}


def remove_layers(node: Node, *, keep: Collection[str], younger_than: float) -> None:
    """Remove the layers that are younger than some seconds, except the chain IDs in `keep`."""
    command = ["bash", "-c", _REMOVE_LAYERS, "bash", str(int(younger_than)), *keep]
    node.run(command, timeout=_TIMEOUT_SECONDS, show=False)


def read_images(archive: Path, unpacked: Collection[str] = ()) -> list[LayeredImage]:
    """Return the images of an OCI archive, or an empty list if any layer is not plain.

    Args:
        unpacked: chain IDs of layers that are in the shared volume already, and need no check.
    """
    with tarfile.open(archive) as tar:

        def open_member(name: str) -> IO[bytes]:
            file = tar.extractfile(name)
            assert file is not None, "the archive has only regular files"
            return file

        def read_blob(digest: str) -> bytes:
            return open_member(oci.blob_path(digest)).read()

        def is_plain(layer: Layer, image: LayeredImage) -> bool:
            return plain_layers.is_plain(
                open_member(oci.blob_path(layer.digest)),
                layer.diff_id,
                is_gzip=layer.is_compressed,
                is_lowest=layer == image.layers[0],
            )

        names_by_digest = _list_names_by_digest(json.load(open_member("index.json")))
        images = []
        examined = set(unpacked)
        for digest, names in names_by_digest.items():
            image = _read_image(names, digest, read_blob)
            if image is None:
                return []
            for layer in image.layers:
                if layer.chain not in examined and not is_plain(layer, image):
                    return []
                examined.add(layer.chain)
            images.append(image)
    return images


def _list_names_by_digest(index: dict[str, Any]) -> dict[str, list[str]]:
    """Return {digest of a manifest: the names of its image}, given a parsed index.json."""
    names_by_digest: dict[str, list[str]] = {}
    for descriptor in index["manifests"]:
        name = descriptor["annotations"][oci.NAME]
        names_by_digest.setdefault(descriptor["digest"], []).append(name)
    return names_by_digest


def _list_unpacked(node: Node) -> set[str]:
    return set(node.run(["ls", _LAYERS], check=False, show=False).stdout.split())


def _read_image(
    names: Sequence[str], digest: str, read_blob: Callable[[str], bytes]
) -> LayeredImage | None:
    """Return the image whose manifest has `digest`, or None if its layers cannot be shared."""
    manifest = read_blob(digest)
    fields = json.loads(manifest)
    if "config" not in fields:  # an index of platforms
        return None
    config = read_blob(fields["config"]["digest"])
    diff_ids = (json.loads(config).get("rootfs") or {}).get("diff_ids") or []
    layers = _list_layers(fields.get("layers") or [], diff_ids)
    descriptor = oci.descriptor(fields.get("mediaType") or oci.MANIFEST, manifest)
    return LayeredImage(tuple(names), descriptor, (manifest, config), layers) if layers else None


def _list_layers(
    descriptors: Sequence[dict[str, Any]], diff_ids: Sequence[str]
) -> tuple[Layer, ...]:
    """Return the layers of a manifest; none if tar cannot read one of them."""
    if len(descriptors) != len(diff_ids) or not all(map(oci.is_sha256, diff_ids)):
        return ()
    layers = []
    chain = ""
    for descriptor, diff_id in zip(descriptors, diff_ids, strict=True):
        media_type_ending = str(descriptor.get("mediaType"))[-4:]  # '.tar' or 'gzip'
        reader = _READERS.get(media_type_ending)
        # The digest of an uncompressed layer must equal its diff ID.
        if reader is None or (reader == "cat" and descriptor["digest"] != diff_id):
            return ()
        # This is the OCI definition of a chain ID.
        chain = oci.digest(f"{chain} {diff_id}".encode()) if chain else diff_id
        layers.append(Layer(chain.removeprefix("sha256:"), diff_id, descriptor["digest"], reader))
    return tuple(layers)


def _pack_without_layers(image: LayeredImage) -> bytes:
    """Return an image's archive without its layers."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        oci.begin(tar, [(name, image.descriptor) for name in image.names])
        for blob in image.blobs:
            oci.add(tar, oci.blob_path(oci.digest(blob)), blob)
    return archive.getvalue()
