"""Layers are unpacked once, in the form that overlayfs wants."""

import gzip
import itertools
import json
import os
import shutil
import stat
import tarfile
from pathlib import Path

import pytest
import saved_images as saved
from random_layers import directory, entry
from saved_images import Built
from tars import tar_bytes

from kubedrill.cluster.images.formats import archives, oci
from kubedrill.cluster.operate.container_images import shared_images
from kubedrill.system import parallel, shell
from kubedrill.system.errors import CommandFailed, InvalidSpec


def archive_of(place: Path, *layers: bytes, kind: str = "", diff_ids: object = None) -> Path:
    """Return an archive as `load` has it. With the kind '+gzip', its layers are compressed."""
    rootfs = {"diff_ids": diff_ids or [oci.digest(layer) for layer in layers]}
    config = json.dumps({"rootfs": rootfs}).encode()
    blobs = [gzip.compress(layer) if kind else layer for layer in layers]
    parts = [oci.descriptor(oci.LAYER + kind, blob) for blob in blobs]
    manifest = json.dumps({"config": oci.descriptor(oci.CONFIG, config), "layers": parts}).encode()
    with tarfile.open(place / "image.tar", "w") as tar:
        oci.begin(tar, [("docker.io/me/app:1", oci.descriptor(oci.MANIFEST, manifest))])
        for blob in (config, manifest, *blobs):
            oci.add(tar, oci.blob_path(oci.digest(blob)), blob)
    return place / "image.tar"


def layer(*names: str) -> bytes:
    return tar_bytes(directory(name) if name.endswith("/") else entry(name) for name in names)


def unpack(archive: Path) -> list[Path]:
    """Run the script on this machine, and return the directory of each layer."""
    (image,) = shared_images.read_images(archive)
    shell.run(["bash", "-c", shared_images.UNPACK, "bash", str(archive), *map(str, image.layers)])
    return [archive.parent / "layers" / layer.chain for layer in image.layers]


needs_gnu_tar = pytest.mark.skipif(
    os.uname().sysname != "Linux", reason="the script needs Linux and GNU tar, as nodes have"
)


@needs_gnu_tar
@pytest.mark.parametrize("kind", ["", "+gzip"])
def test_a_repeated_layer_gets_a_directory_of_its_own(tmp_path: Path, kind: str) -> None:
    """Overlayfs refuses the same directory twice."""
    first, second = unpack(archive_of(tmp_path, layer("a"), layer("a"), kind=kind))
    diff_id = oci.digest(layer("a"))
    assert f"sha256:{first.name}" == diff_id
    assert f"sha256:{second.name}" == oci.digest(f"{diff_id} {diff_id}".encode())
    assert [path.name for path in (*first.iterdir(), *second.iterdir())] == ["a", "a"]


@needs_gnu_tar
@pytest.mark.root
def test_deleted_files_are_marked(tmp_path: Path) -> None:
    marks = layer("etc/", "etc/.wh.old file", "a\\b/", "a\\b/.wh..wh..opq", "a\\b/new")
    _, top = unpack(archive_of(tmp_path, layer("a"), marks))
    deleted = (top / "etc" / "old file").stat()
    assert (stat.S_ISCHR(deleted.st_mode), deleted.st_rdev) == (True, 0)
    assert os.getxattr(top / "a\\b", "trusted.overlay.opaque") == b"y"
    assert not list(top.rglob(".wh.*"))


@pytest.mark.parametrize(
    "flaw",
    [
        {"kind": "+zstd"},
        {"diff_ids": [oci.digest(b"other")]},
        {"diff_ids": ["../x"]},
        {"diff_ids": [1, 2]},
    ],
)
def test_unusual_images_are_left_to_containerd(tmp_path: Path, flaw: dict[str, object]) -> None:
    assert shared_images.read_images(archive_of(tmp_path, layer("a"), **flaw)) == []


def test_a_damaged_blob_is_refused(tmp_path: Path) -> None:
    files, descriptor = saved.oci(Built())
    name = next(name for name, data in files.items() if data.startswith(b"\x1f\x8b"))
    files[name] = gzip.compress(layer("other"))
    source = saved.folder(
        {**files, **saved.layout([saved.called(descriptor, "me/app:1")])}, tmp_path / "app"
    )
    with pytest.raises(InvalidSpec) as caught:
        archives.convert_with_digests(source, tmp_path / "image.tar", "linux/amd64")
    assert "is damaged" in str(caught.value)


class LocalNode:
    def run(self, argv: list[str], **_: object) -> shell.Result:
        return shell.run(argv)


def make_snapshot(place: Path, chain: str) -> None:
    place.mkdir()
    (place / "fs").symlink_to(f"/layers/{chain}")


@needs_gnu_tar
@pytest.mark.thorough
def test_links_are_listed_while_snapshots_are_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shared_images, "_SNAPSHOTS", str(tmp_path))
    assert shared_images.list_linked(LocalNode()) == set()
    (tmp_path / "own" / "fs").mkdir(parents=True)
    make_snapshot(tmp_path / "kept", "kept")
    numbers = itertools.count()
    with parallel.ThreadPool(1) as pool:
        listed = pool.start(lambda: [shared_images.list_linked(LocalNode()) for _ in range(100)])
        while not listed.done():
            # containerd never uses a number twice.
            snapshots = [tmp_path / str(next(numbers)) for _ in range(10)]
            for snapshot in snapshots:
                make_snapshot(snapshot, "removed")
            for snapshot in snapshots:
                shutil.rmtree(snapshot)
    assert [chains - {"removed"} for chains in listed.result()] == 100 * [{"kept"}]


def test_missing_snapshots_are_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An empty list would let the sweep remove layers that are in use."""
    monkeypatch.setattr(shared_images, "_SNAPSHOTS", str(tmp_path / "missing"))
    with pytest.raises(CommandFailed):
        shared_images.list_linked(LocalNode())
