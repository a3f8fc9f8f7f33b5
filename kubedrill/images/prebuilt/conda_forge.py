"""Get Kubernetes, runc and the tools of labs prebuilt from conda-forge,
the community's channel of conda packages.
"""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names
from kubedrill.config import parts, versions
from kubedrill.errors import BuildFailed, CommandFailed
from kubedrill.host import cache, processor
from kubedrill.images import digest
from kubedrill.images.prebuilt import pinned
from kubedrill.system import paths, shell

CHANNEL = "conda-forge"
# kube-apiserver and the other servers; kubeadm, kubelet and kube-proxy; kubectl.
PACKAGES = ("kubernetes-server", "kubernetes-node", "kubernetes-client")
# The library that comes with runc, as in images/pinned.toml.
_SECCOMP = {"libseccomp": "2.6.0"}
# Packages that are not called like their binary.
_NAMES = {"helm": "kubernetes-helm", "yq": "go-yq"}
# conda's names of architectures.
_PLATFORMS = {"amd64": "linux-64", "arm64": "linux-aarch64"}
# Seconds. The channel's index has 40 MB, and a release 130 MB.
_INDEX, _RELEASE = 120, 1800
# URL and SHA-256 of each package of a release.
Release = tuple[tuple[str, str], ...]


def known() -> Mapping[str, Release]:
    """Return the releases that the channel had when it was last asked, by version ('1.34.3').

    Empty before that.
    """
    try:
        found = json.loads(_record().read_text())
    except (OSError, ValueError):
        return {}
    return {
        version: tuple((url, sha256) for url, sha256 in release)
        for version, release in found.items()
    }


def releases() -> Mapping[str, Release]:
    """Ask the channel for the releases that kubedrill can run, by version.

    Empty if the channel does not answer.
    """
    # The recipe skips all others: conda-forge/kubernetes-feedstock, meta.yaml.
    if processor.of_nodes() != "amd64":
        return {}
    try:
        listed = _client("list", CHANNEL, _PLATFORMS["amd64"], *PACKAGES, timeout=_INDEX)
    except CommandFailed:
        return {}
    found: dict[str, dict[str, tuple[str, str]]] = {}
    for package in json.loads(listed):  # the newest build of a version comes last
        if versions.is_supported(package["version"]):
            found.setdefault(package["version"], {})[package["name"]] = (
                package["url"],
                package["sha256"],
            )
    complete = {
        version: tuple(each.values())
        for version, each in found.items()
        if len(each) == len(PACKAGES)
    }
    paths.write_whole(_record(), json.dumps(complete))
    return complete


def pinned_releases() -> list[str]:
    """Return the Kubernetes versions that images/pinned.toml has for the nodes' architecture."""
    return [
        pin.version
        for name, pin in pinned.of(CHANNEL).items()
        if name.startswith(versions.PREFIX) and pin.files
    ]


def pin(part: str, version: str) -> pinned.Pin:
    """Return the pinned packages of a part.

    There are none if only the channel's index knows them.
    """
    pins = pinned.of(CHANNEL)
    return pins.get(f"{part}-{version}") or pins.get(part) or pinned.Pin(version, {})


def binaries(part: str, version: str, say: Callable[[str], None]) -> Path:
    """Return the directory with the binaries of Kubernetes, runc or a tool.

    Fetch them if the cache lacks them.
    """
    what = f"{'Kubernetes' if part == parts.KUBERNETES else part} {version}"

    def fetch(target: Path) -> None:
        packages = [word for package in _packages(part, version) for word in package]
        if not packages:
            raise BuildFailed(
                f"{CHANNEL} has no {what}, or does not respond",
                todo=["see what is available: invoke build --list"],
            )
        _client("fetch", str(target.parent), *packages, timeout=_RELEASE)
        (target.parent / "bin").rename(target)
        if part == parts.RUNC:
            shutil.copy(target.parent / "lib" / "libseccomp.so.2", target)

    target = paths.cache() / "packages" / f"{CHANNEL}-{part}-{version}-{key(version, part)}"
    try:
        return cache.ensure(
            target, fetch, cache.timed(say, f"fetching {what} from {CHANNEL}", f"fetched {what}")
        )
    except CommandFailed as error:
        raise BuildFailed(
            f"{what} could not be fetched from {CHANNEL}",
            evidence=error.evidence,
            todo=["run the command again"],
        ) from error


def _packages(part: str, version: str) -> Release:
    """Return the packages of a part: the pinned ones,
    else the newest build of that version in the index.
    """
    if files := pin(part, version).files:
        return tuple((f"{CHANNEL}/{path}", sha256) for path, sha256 in files.items())
    if part == parts.KUBERNETES:
        return known().get(version) or releases().get(version, ())
    wanted = {_NAMES.get(part, part): version, **(_SECCOMP if part == parts.RUNC else {})}
    platform = _PLATFORMS.get(processor.of_nodes())
    listed = (
        json.loads(_client("list", CHANNEL, platform, *wanted, timeout=_INDEX)) if platform else []
    )
    found = {
        package["name"]: (package["url"], package["sha256"])
        for package in listed
        if package["version"] == wanted[package["name"]]
    }
    return tuple(found.values()) if len(found) == len(wanted) else ()


def key(version: str, part: str = parts.KUBERNETES) -> str:
    """Return the content address of the binaries of a part."""
    return digest.content_address(
        CHANNEL, part, version, pin(part, version).digest(), *processor.mark()
    )


def _record() -> Path:
    return paths.cache() / f"{'-'.join([CHANNEL, *processor.mark()])}.json"


def _client(*arguments: str, timeout: float) -> str:
    return shell.run(
        [sys.executable, "-m", "kubedrill.images.prebuilt.conda_client", *arguments],
        timeout=timeout,
    ).stdout


# A released name that has moved to another module.
_MOVED = {"programs": "kubedrill._compat.images:conda_programs"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
