"""Read images as docker, podman, buildah, skopeo and ko write them,
and write them as nodes and registries take them.

There are two formats, and some archives are in both. `docker save` names files in manifest.json.
OCI names blobs in index.json (https://github.com/opencontainers/image-spec, image-layout.md), and
may have several platforms.
"""

from __future__ import annotations

import contextlib
import errno
import hashlib
import io
import json
import lzma
import posixpath
import re
import shlex
import tarfile
import tempfile
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from kubedrill._renamed import moved_names
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.images.formats import oci
from kubedrill.images.formats.push import Reference
from kubedrill.images.saved import saved_build

SAVE = "create one with: docker save IMAGE:TAG --output FILE.tar"
_BROKEN = (
    tarfile.TarError,
    OSError,
    EOFError,
    zlib.error,
    lzma.LZMAError,
    ValueError,
    LookupError,
    TypeError,
    AttributeError,
)
_ZSTD = b"\x28\xb5\x2f\xfd"
_COMPRESSIONS = {b"\x1f\x8b": "+gzip", _ZSTD: "+zstd"}
_DIGEST = re.compile(r"sha(256|512):[0-9a-f]{64,128}")
# Opens a file of an archive by its name. Raises LookupError or OSError if the file is missing.
_Open = Callable[[str], IO[bytes]]


@dataclass(frozen=True)
class _Image:
    """Image in an archive.

    Args:
        names: as the archive has them; may be empty.
        kind: media type of the manifest.
        files: {digest: name in the archive} of the configuration and the layers.
        digests: those by which the archive refers to the image: of its index, and of its manifest.
    """

    names: tuple[str, ...]
    platform: str
    kind: str
    manifest: bytes
    files: Mapping[str, str]
    digests: tuple[str, ...] = ()


def convert_with_digests(
    source: Path, target: Path, platform: str, name: str = "", *, trusted: bool = False
) -> dict[str, tuple[str, ...]]:
    """Write the images of an archive or OCI layout to an OCI archive in which all have
    their full names.

    Args:
        source: an archive of `docker save` or OCI, perhaps compressed, or the directory of an OCI
            layout.
        platform: of several platforms, only this one is taken: 'linux/amd64'.
        name: replaces the name of the only image; '' keeps all names.
        trusted: whether Docker has just written the source, and so has checked its layers. They are
            not hashed again.

    Returns:
        The full names, each with the digests by which a pod may name that image.
    """
    wanted = _full_name(name) if name else ""
    try:
        with _opened(source, target.parent) as read:
            images = _images(source, read, platform, trusted=trusted)
            named = _named(source, images, wanted)
            with tarfile.TarFile(target, "w", copybufsize=1 << 20) as tar:
                oci.begin(
                    tar,
                    [
                        (full, oci.descriptor(image.kind, image.manifest))
                        for full, image in named.items()
                    ],
                )
                _copy(tar, read, images)
    except _BROKEN as error:
        if isinstance(error, OSError) and error.errno == errno.ENOSPC:
            raise KubedrillError(
                f"there is no space for a copy of {source}",
                evidence=[f"directory: {target.parent}"],
                todo=["free some, or set XDG_CACHE_HOME to a directory on another disk"],
            ) from error
        raise _no_archive(source, str(error) or type(error).__name__) from error
    return {full: (*image.digests, oci.digest(image.manifest)) for full, image in named.items()}


@contextlib.contextmanager
def _opened(source: Path, directory: Path) -> Iterator[_Open]:
    """Open a tar or a directory.

    A compressed tar is unpacked first, since its files are not read in their order.
    """
    if source.is_dir():
        yield lambda name: (source / name).open("rb")
        return
    with contextlib.ExitStack() as stack:
        tar = stack.enter_context(tarfile.open(source))
        if tar.fileobj and not isinstance(tar.fileobj, io.BufferedReader):
            plain = stack.enter_context(tempfile.TemporaryFile(dir=directory))
            tar.fileobj.seek(0)
            plain.writelines(iter(partial(tar.fileobj.read, 1 << 20), b""))
            plain.seek(0)
            tar = stack.enter_context(tarfile.open(fileobj=plain))
        members = {posixpath.normpath(member.name): member for member in tar}

        def read(name: str) -> IO[bytes]:
            member = members.get(posixpath.normpath(name))
            file = tar.extractfile(member) if member else None
            if file is None:
                raise LookupError(f"{name} is missing in the archive")
            return file

        yield read


def _images(source: Path, read: _Open, platform: str, *, trusted: bool) -> list[_Image]:
    """Return the images for a platform."""
    docker = None if source.is_dir() else _json(read, "manifest.json")
    index = _json(read, "index.json")
    if docker is None and index is None:
        raise _no_archive(source, "it contains neither index.json (OCI) nor manifest.json (Docker)")
    found = [_of_docker(read, entry, trusted=trusted) for entry in docker or ()]
    # Docker 25.0 writes both files, but to the OCI part neither all layers nor images without a
    # name.
    if not any(image.platform == platform for image in found):
        found += [
            image
            for entry in (index or {}).get("manifests") or ()
            for image in _of_oci(read, entry, platform)
        ]
        _verify(read, [image for image in found if image.platform == platform])
    else:
        found = [_with_digests(image, read, index, platform) for image in found]
    images = [image for image in found if image.platform == platform]
    if not images:
        platforms = ", ".join(sorted({image.platform for image in found})) or "none"
        raise InvalidSpec(
            f"{source} has no image for {platform}",
            evidence=[f"platforms: {platforms}"],
            todo=[f"build or save it for that platform: docker build --platform {platform}"],
        )
    return images


def _with_digests(image: _Image, read: _Open, index: Any, platform: str) -> _Image:
    """Return an image of manifest.json with the digests that index.json has for its
    configuration.
    """
    config = next(iter(image.files))
    with contextlib.suppress(*_BROKEN):  # the image is whole without that part
        for entry in (index or {}).get("manifests") or ():
            for other in _of_oci(read, entry, platform):
                if config in other.files:
                    return replace(image, digests=other.digests)
    return image


def _verify(read: _Open, images: Sequence[_Image]) -> None:
    """Raise ValueError if a blob differs from its digest.

    Nodes unpack layers without that check.
    """
    for digest, name in {
        digest: name for image in images for digest, name in image.files.items()
    }.items():
        algorithm, _, wanted = digest.partition(":")
        with read(name) as blob:
            if hashlib.file_digest(blob, algorithm).hexdigest() != wanted:  # type: ignore[call-overload]
                raise ValueError(f"{name} is damaged: its content has another digest")


def _of_docker(read: _Open, entry: Mapping[str, Any], *, trusted: bool) -> _Image:
    """Return an image that manifest.json lists.

    Its layers may be compressed, whatever they are called.
    """
    config = read(entry["Config"]).read()
    files, layers = {oci.digest(config): entry["Config"]}, []
    for number, name in enumerate(entry["Layers"]):
        with read(name) as layer:
            magic = layer.read(4)
            layer.seek(0)
            kind = next(
                (kind for begin, kind in _COMPRESSIONS.items() if magic.startswith(begin)), ""
            )
            if trusted and not kind:  # the configuration has the digests of the uncompressed layers
                digest = json.loads(config)["rootfs"]["diff_ids"][number]
            else:
                digest = f"sha256:{hashlib.file_digest(layer, 'sha256').hexdigest()}"  # type: ignore[call-overload]
            layers.append(
                {
                    "mediaType": oci.LAYER + kind,
                    "digest": digest,
                    "size": layer.seek(0, io.SEEK_END),
                }
            )
            files[digest] = name
    manifest = {
        "schemaVersion": 2,
        "mediaType": oci.MANIFEST,
        "config": oci.descriptor(oci.CONFIG, config),
        "layers": layers,
    }
    return _Image(
        tuple(entry.get("RepoTags") or ()),
        _platform(json.loads(config)),
        oci.MANIFEST,
        json.dumps(manifest).encode(),
        files,
    )


def _of_oci(read: _Open, entry: Mapping[str, Any], platform: str) -> list[_Image]:
    """Return the images behind an entry of an index: only the first one for the platform,
    if there is any.
    """
    notes = entry.get("annotations") or {}
    tag = notes.get(oci.REF_NAME) or ""
    # The specification allows a tag alone, such as `latest`.
    name = notes.get(oci.NAME) or (tag if re.search("[:/]", tag) else "")
    names = (name,) if name else ()
    try:
        blob = read(_path(entry["digest"])).read()
        manifest = json.loads(blob)
        if "manifests" in manifest:
            inner = [
                image for item in manifest["manifests"] for image in _of_oci(read, item, platform)
            ]
            fitting = [image for image in inner if image.platform == platform]
            if not fitting:
                return inner
            digests = (oci.digest(blob), *fitting[0].digests)
            return [replace(fitting[0], names=names or fitting[0].names, digests=digests)]
        config = json.loads(read(_path(manifest["config"]["digest"])).read())
    except (LookupError, OSError):
        # A Docker daemon that stores images in containerd saves the index of all platforms, but the
        # blobs of only one.
        return [
            _Image((), f"{_platform(entry.get('platform') or {})} without its files", "", b"", {})
        ]
    parts = [manifest["config"], *manifest.get("layers", ())]
    files = {part["digest"]: _path(part["digest"]) for part in parts}
    kind = entry.get("mediaType") or oci.MANIFEST
    return [_Image(names, _platform(config), kind, blob, files, (oci.digest(blob),))]


def _named(source: Path, images: Sequence[_Image], wanted: str) -> dict[str, _Image]:
    """Return the images by their full names."""
    different = len({image.manifest for image in images})
    if wanted:
        if different == 1:
            return {wanted: images[0]}
        raise InvalidSpec(
            f"{source} contains {different} images, and --as names one",
            todo=["save each image to a file of its own"],
        )
    named = {full: image for image in images for name in image.names if (full := full_name(name))}
    unnamed = {image.manifest for image in images} - {image.manifest for image in named.values()}
    if unnamed and different == 1:
        raise InvalidSpec(
            f"the image in {source} has no name", todo=[f"name it: invoke load {source} --as NAME"]
        )
    if unnamed:
        raise InvalidSpec(
            f"{len(unnamed)} of {different} images in {source} have no name",
            evidence=[f"names: {', '.join(named) or 'none'}"],
            todo=["save each image to a file of its own"],
        )
    return named


def full_name(name: str) -> str:
    """Return the full name of an image, as pods find it. '' if the text is no name,
    such as an ID.
    """
    try:
        return _full_name(name)
    except InvalidSpec:
        return ""


def pinned_name(name: str, digest: str) -> str:
    """Return a full name with a digest in place of its tag or its own digest."""
    reference = Reference.of(name.partition("@")[0])
    return f"{reference.host}/{reference.path}@{digest}"


def _full_name(name: str) -> str:
    """A digest replaces the tag, as it does for the container runtime."""
    tagged, is_pinned, digest = name.partition("@")
    if oci.is_sha256(name) or (is_pinned and not oci.is_sha256(digest)):
        todo = ["write NAME:TAG, or NAME@sha256: and 64 lower-case hex digits"]
        raise InvalidSpec(f"'{name}' is not the name of an image", todo=todo)
    return pinned_name(tagged, digest) if is_pinned else str(Reference.of(name))


def _copy(tar: tarfile.TarFile, read: _Open, images: Sequence[_Image]) -> None:
    """Write the blobs of images, each once."""
    for manifest in {image.manifest for image in images}:
        oci.add(tar, oci.blob_path(oci.digest(manifest)), manifest)
    for digest, name in {
        digest: name for image in images for digest, name in image.files.items()
    }.items():
        with read(name) as blob:
            entry = tarfile.TarInfo(oci.blob_path(digest))
            entry.size = blob.seek(0, io.SEEK_END)
            blob.seek(0)
            tar.addfile(entry, blob)


def _path(digest: str) -> str:
    if not _DIGEST.fullmatch(digest):
        raise ValueError(f"'{digest}' is not a digest")
    return oci.blob_path(digest)


def _platform(config: Mapping[str, Any]) -> str:
    return f"{config.get('os') or 'unknown'}/{config.get('architecture') or 'unknown'}"


def _json(read: _Open, name: str) -> Any:
    """Return the content of a JSON file. None if the file is missing."""
    try:
        file = read(name)
    except (LookupError, OSError):
        return None
    return json.load(file)


def _no_archive(source: Path, why: str) -> InvalidSpec:
    with contextlib.suppress(OSError), source.open("rb") as file:
        start = file.read(100)
        # A tar begins with the name of its first entry.
        if start.startswith(f"{saved_build.DIRECTORY}/".encode()):
            return InvalidSpec(
                f"{source} is a saved build, not an image",
                todo=[f"install it: invoke build --load {shlex.quote(str(source))}"],
            )
        if start.startswith(_ZSTD) and "zst" not in tarfile.TarFile.OPEN_METH:  # Python 3.14 has it
            return InvalidSpec(
                f"{source} is compressed with zstd, which this Python cannot read",
                todo=[f"unpack it first: zstd -d {source}"],
            )
    return InvalidSpec(f"{source} is not an image archive", evidence=[why], todo=[SAVE])


# A released name that has moved to another module.
_MOVED = {"convert": "kubedrill._compat.images"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
