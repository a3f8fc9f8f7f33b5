"""Get a Go toolchain from conda-forge, for hosts without one.

It fetches the release that builds need itself.
"""

from __future__ import annotations

import hashlib
import json
import platform
import re
import sys
from collections.abc import Callable
from pathlib import Path

from kubedrill.errors import BuildFailed, CommandFailed, MissingPrerequisite
from kubedrill.host import cache, facts
from kubedrill.system import paths, shell

_CHANNEL = "conda-forge"
# conda's names of systems and processors.
_PLATFORMS = {
    ("Linux", "amd64"): "linux-64",
    ("Linux", "arm64"): "linux-aarch64",
    ("Darwin", "amd64"): "osx-64",
    ("Darwin", "arm64"): "osx-arm64",
}
# Seconds for the channel's index, and for the toolchain.
_INDEX, _PACKAGE = 120, 1800


def ensure(say: Callable[[str], None]) -> Path:
    """Return the path of a go command. Fetch its toolchain if the cache lacks it."""
    if (name := _platform()) is None:
        todo = ["install Go 1.21 or newer: https://go.dev/doc/install"]
        raise MissingPrerequisite("there is no Go toolchain for your machine", todo=todo)
    report = cache.timed(
        say, f"fetching Go from {_CHANNEL}: it compiles the nodes' binaries", "fetched Go"
    )
    return (
        cache.ensure(_directory(name), lambda directory: _fetch(name, directory), report)
        / "bin"
        / "go"
    )


def is_cached() -> bool:
    """Return whether `ensure` fetches nothing."""
    name = _platform()
    return name is not None and _directory(name).exists()


def names() -> list[str]:
    """Return the names of what `ensure` leaves in the cache. Each contains a content address."""
    return [_directory(name).name for name in _PLATFORMS.values()]


def _platform() -> str | None:
    return _PLATFORMS.get((platform.system(), facts.architecture()))


def _directory(name: str) -> Path:
    return (
        paths.cache()
        / "go"
        / f"{name}-{hashlib.sha256(f'{_CHANNEL} {name}'.encode()).hexdigest()[:16]}"
    )


def _fetch(name: str, target: Path) -> None:
    client = [sys.executable, "-m", "kubedrill.images.prebuilt.conda_client"]
    try:
        listed = json.loads(
            shell.run([*client, "list", _CHANNEL, name, "go"], timeout=_INDEX).stdout
        )
        newest = max(
            listed, key=lambda item: [int(number) for number in re.findall(r"\d+", item["version"])]
        )
        package = [newest["url"], newest["sha256"]]
        shell.run([*client, "fetch", str(target.parent), *package], timeout=_PACKAGE)
    except (CommandFailed, ValueError) as error:  # ValueError: the channel has no such package
        raise BuildFailed(
            f"Go could not be fetched from {_CHANNEL}",
            evidence=str(error).splitlines()[-3:],
            todo=[
                "run the command again",
                "or install Go 1.21 or newer: https://go.dev/doc/install",
            ],
        ) from error
    # Packages that were cross-compiled have the commands in a directory such as bin/darwin_arm64.
    for command in list(target.parent.glob("go/bin/*_*/go*")):
        if not (usual := command.parent.with_name(command.name)).exists():
            command.rename(usual)
    (target.parent / "go").rename(target)
