"""Fetch files of Debian 13 through apt, without installing them on this machine."""

from __future__ import annotations

import os
import platform
import re
import shutil
import tarfile
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from kubedrill.host import prerequisites
from kubedrill.host.prerequisites import Prerequisite
from kubedrill.system import paths, shell
from kubedrill.system.wait import until

RELEASE = "trixie"
_KEYRING = "/usr/share/keyrings/debian-archive*"
_TOOLS = (
    Prerequisite("mmdebstrap", "fetches Debian 13", programs=("mmdebstrap",)),
    Prerequisite("debian-archive-keyring", "verifies its packages", files=(_KEYRING,)),
)
# mmdebstrap does not read this machine's configuration of apt, which says how to reach the archive.
_APT_SETTINGS = ("Acquire::Check-Valid-Until", "Acquire::http::Proxy")


def cache_directory() -> Path:
    """Return the directory that keeps these files between runs. `invoke prune` leaves it alone."""
    return paths.cache().with_name("kubedrill-tests")


def require_tools(*tools: Prerequisite) -> None:
    """Install missing tools if this is root. Skip the test if this machine cannot run it."""
    if platform.machine() != "x86_64" or not prerequisites.program_path("apt-get"):
        pytest.skip("this test needs Debian or Ubuntu on x86-64")
    missing = [tool.package for tool in (*_TOOLS, *tools) if not tool.installed()]
    if not missing:
        return
    if os.geteuid() != 0:
        pytest.skip(f"packages are missing: sudo apt-get install {' '.join(missing)}")
    # Unlike `install`, `update` does not wait for a lock that another apt holds.
    until(
        lambda: shell.run(["apt-get", "update"], env={"LC_ALL": "C"}, check=False, timeout=600),
        lambda result: ("Could not get lock" not in result.output, result.output),
        within=600,
        what="apt's lock is free",
        every=5,
    )
    prerequisites.apt([*prerequisites.INSTALL, *missing])


def bootstrap(variant: str, packages: Sequence[str], tar: Path, *options: str) -> None:
    """Write a tar with packages and their dependencies.

    Args:
        variant: 'apt' installs them in a minimal system, 'extract' only unpacks them.
    """
    settings = shell.run(["apt-config", "dump", *_APT_SETTINGS]).stdout.splitlines()
    command = [
        "mmdebstrap",
        f"--variant={variant}",
        f"--include={','.join(packages)}",
        "--aptopt=Acquire::Languages none",
        *(f"--aptopt={line}" for line in settings),
        *options,
        RELEASE,
        str(tar),
    ]
    shell.run(command, timeout=1200)


def unpack(packages: Sequence[str], wanted: str, target: Path) -> list[Path]:
    """Copy some files of packages into a new directory, side by side, and return them.

    Args:
        wanted: a regular expression for their paths, without the first slash.
    """
    tar = target.with_name(f"{target.name}.tar")
    bootstrap("extract", packages, tar)
    target.mkdir()
    files = list(_copy_files(tar, wanted, target))
    tar.unlink()
    return files


def _copy_files(tar: Path, wanted: str, target: Path) -> Iterator[Path]:
    with tarfile.open(tar) as archive:
        for member in archive:
            if not member.isfile() or not re.fullmatch(wanted, member.name.removeprefix("./")):
                continue
            file = target / Path(member.name).name
            with file.open("wb") as sink:
                shutil.copyfileobj(archive.extractfile(member), sink)
            file.chmod(member.mode & 0o755)
            yield file
