"""A stand-in for the official sites: files with their names, built here, and a server of them.

Each site is a folder, as below KUBEDRILL_MIRROR. A registry that is only read is files, too: /v2/NAME/manifests/TAG and
/v2/NAME/blobs/DIGEST. The server is also an HTTP proxy, which finds all of this at any host.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import json
import os
import platform
import re
import tarfile
import tempfile
import threading
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from kubedrill import shell, versions
from kubedrill.clusters import upstream
from kubedrill.host import facts
from kubedrill.images import components, essentials, metallb, oci, pinned, rootfs, sources, store
from kubedrill.images.push import Reference
from kubedrill.images.ready_made import ReadyMade
from kubedrill.providers.docker.engine import Engine

_GITHUB = "github.com/{project}/releases/download/{version}"
# Platforms whose programs a processor runs besides its own.
_COMPATIBLE = {"amd64": {"architecture": "386"}, "arm64": {"architecture": "arm", "variant": "v7"}}


class _Handler(SimpleHTTPRequestHandler):
    def __init__(self, *arguments: Any, cut: set[str], **settings: Any) -> None:
        self._cut = cut
        super().__init__(*arguments, **settings)

    def translate_path(self, path: str) -> str:
        """The file at a path. A proxy is asked for whole URLs."""
        return super().translate_path(urlsplit(path).path)

    def guess_type(self, path: object) -> str:
        """The type by which containerd tells a manifest."""
        if not re.search("/v2/.+/manifests/", str(path)) or not Path(str(path)).exists():
            return "application/octet-stream"
        return str(json.loads(Path(str(path)).read_text())["mediaType"])

    def copyfile(self, source: Any, outputfile: Any) -> None:
        """Send a file, or half of it."""
        for part in [part for part in self._cut if part in self.path]:
            self._cut.discard(part)
            outputfile.write(source.read(os.fstat(source.fileno()).st_size // 2))
            return
        super().copyfile(source, outputfile)

    def log_message(self, *_: object) -> None:
        """Nothing: pytest shows what went wrong."""


@contextlib.contextmanager
def served(folder: Path, address: str, cut: set[str] | None = None) -> Iterator[str]:
    """Serve a folder on an address of this machine.

    Args:
        cut: parts of paths. For each of them, one connection breaks in the middle of a file; then it leaves the set.

    Returns:
        Its URL.
    """
    handler = partial(_Handler, directory=str(folder), cut=set() if cut is None else cut)
    with ThreadingHTTPServer((address, 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{address}:{server.server_port}"
        finally:
            server.shutdown()


def make(root: Path, engine: Engine, kubernetes: str) -> None:
    """Write all files that nodes of one Kubernetes version are made of, from the parts of the source 'conda-forge'.

    Args:
        root: the folder that gets a folder for each site.
        engine: Docker's engine; holds the rootfs, from which some images take their base.
        kubernetes: '1.33.4'. Its kubeadm must expect the minor version of etcd that this source has.
    """
    other = ReadyMade(engine, kubernetes, rootfs.choose(), None, frozenset(), print)
    recorded, images, binaries = other.contents()
    base, folders = other._gather()
    architecture = facts.architecture()
    listed = [str(binaries["kubeadm"]), "config", "images", "list", "--kubernetes-version", recorded.kubernetes]
    official = [Reference.of(name) for name in shell.run(listed).stdout.split()]

    for name, program in binaries.items():
        target = root / "dl.k8s.io/release" / recorded.kubernetes / "bin/linux" / architecture / name
        target.parent.mkdir(parents=True, exist_ok=True)
        target.symlink_to(program)
        Path(f"{target}.sha256").write_text(_sha256(target))
    (root / "dl.k8s.io/release" / f"stable-{versions.minor_of(kubernetes)}.txt").write_text(recorded.kubernetes)

    def release(project: str, version: str, name: str, files: Mapping[str, Path], checksums: str) -> None:
        folder = root / _GITHUB.format(project=project, version=version)
        folder.mkdir(parents=True)
        with tarfile.open(folder / name, "w:gz", compresslevel=1) as tar:
            for path, file in files.items():
                tar.add(file, path)
        # cri-tools publishes the checksum alone, the others what sha256sum prints.
        line = _sha256(folder / name) + ("" if project == "kubernetes-sigs/cri-tools" else f"  {name}\n")
        (folder / checksums).write_text(line)

    def built(component: str) -> dict[str, Path]:
        return {file.name: file for file in folders[component].iterdir()}

    version = versions.component_version("containerd", "github.com/containerd/containerd/v2")
    name = f"containerd-{version.removeprefix('v')}-linux-{architecture}.tar.gz"
    programs = {f"bin/{program}": file for program, file in built("containerd").items()}
    release("containerd/containerd", version, name, programs, f"{name}.sha256sum")

    version = versions.component_version("cri-tools", "sigs.k8s.io/cri-tools")
    name = f"crictl-{version}-linux-{architecture}.tar.gz"
    release("kubernetes-sigs/cri-tools", version, name, built("cri-tools"), f"{name}.sha256")

    version = versions.component_version("cni-plugins", "github.com/containernetworking/plugins")
    name = f"cni-plugins-linux-{architecture}-{version}.tgz"
    plugins = {f"./{plugin}": file for plugin, file in built("cni-plugins").items()}
    release("containernetworking/plugins", version, name, plugins, f"{name}.sha256")

    (tag,) = [image.tag for image in official if image.path == "etcd"]
    name = f"etcd-v{tag.rpartition('-')[0]}-linux-{architecture}"
    files = {f"{name}/{program}": file for program, file in built("etcd").items()}
    release("etcd-io/etcd", f"v{tag.rpartition('-')[0]}", f"{name}.tar.gz", files, "SHA256SUMS")

    # The official runc needs no newer library than nodes have. So it is with that of the base.
    runc = root / _GITHUB.format(project="opencontainers/runc", version=f"v{pinned.of('conda-forge')['runc'].version}")
    with tarfile.open(fileobj=io.BytesIO(store.collect(engine, base, ["runc"]))) as tar:
        (member,) = [one for one in tar if one.isfile() and one.name.endswith("/runc")]
        member.name = f"runc.{architecture}"
        tar.extract(member, runc, filter="data")
    (runc / "runc.sha256sum").write_text(f"{_sha256(runc / member.name)}  {member.name}\n")

    by_path = {Reference.of(image.name).path: image for image in images}
    for image in (*official, Reference.of(recorded.flannel_image)):
        publish(root, replace(by_path[image.path], name=str(image)))
    provisioner, helper = essentials.volumes_images(sources.usual(sources.PACKAGES, kubernetes, other.suite))
    name = essentials.VOLUMES
    publish(root, oci.Image(provisioner, {f"/usr/bin/{name}": folders[name] / name}))
    publish(root, oci.Image(helper, {}, base=store.collect(engine, base, ["sh", "mkdir", "chmod", "rm"])))


def make_optional(root: Path) -> None:
    """Write what nodes pull only if somebody asks for it: kwok, the registry, and MetalLB with its manifest."""
    compiler = components.go_version()
    for component in ("kwok", "registry"):
        name, path = upstream.image_of(component)
        publish(root, oci.Image(name, {f"/{path}": components.build(component, compiler, print) / component}))
    (path,) = pinned.of("official")["metallb"].files
    (root / path).parent.mkdir(parents=True)
    (root / path).write_text(metallb.published_manifest())
    for program in components.build("metallb", compiler, print).iterdir():
        name = f"quay.io/metallb/{program.name}:{components.load('metallb').version}"
        publish(root, oci.Image(name, {f"/{program.name}": program}))


def publish(root: Path, image: oci.Image) -> None:
    """Write an image as its registry serves it: with an index, which also lists a platform that is missing here."""
    name = Reference.of(image.name)
    folder = root / name.host / "v2" / name.path
    for kind in ("blobs", "manifests"):
        (folder / kind).mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=root) as layout:
        oci.archive(image, platform.machine(), Path(layout, "image.tar"))
        with tarfile.open(Path(layout, "image.tar")) as tar:
            tar.extractall(layout, filter="data")
        (manifest,) = json.loads(Path(layout, "index.json").read_text())["manifests"]
        for blob in Path(layout, "blobs/sha256").iterdir():
            blob.rename(folder / "blobs" / f"sha256:{blob.name}")
    del manifest["annotations"]
    architecture = facts.architecture()
    listed = [
        {**manifest, "platform": {"os": "linux", "architecture": architecture}},
        {**manifest, "digest": oci.digest(b"missing"), "platform": {"os": "linux", **_COMPATIBLE[architecture]}},
    ]
    index = {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": listed}
    text = json.dumps(index).encode()
    whole, one = oci.digest(text), manifest["digest"]
    (folder / "blobs" / whole).write_bytes(text)
    for reference, digest in {name.tag: whole, whole: whole, one: one}.items():
        (folder / "manifests" / reference).symlink_to(folder / "blobs" / digest)


def _sha256(file: Path) -> str:
    with file.open("rb") as opened:
        return hashlib.file_digest(opened, "sha256").hexdigest()
