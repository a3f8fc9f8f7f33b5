"""Copy the image store to a disk that VMs can mount."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path

from filelock import FileLock

from kubedrill.errors import KubedrillError, MissingPrerequisite
from kubedrill.host import facts, prerequisites
from kubedrill.host.vms import libvirtd
from kubedrill.images.nodes.store import Store
from kubedrill.system import dry_run, paths, shell

# Extra space for the file system's own tables, and for blocks that files do not fill.
_MORE = 1.15
_ROOM_MIB = 64
_MIB = 2**20


def path(store: Store) -> Path:
    """Return the path of a store's disk in libvirt's pool.

    The name contains the store's content address.
    """
    return libvirtd.IMAGES / f"{store.volume}.img"


def _of_virtualbox(store: Store) -> Path:
    """Return the path of a store's disk for VirtualBox,
    which runs as the user and must be able to write to it.
    """
    earlier = path(store)  # where released versions put it
    is_usable = os.access(earlier.with_suffix(".vdi"), os.R_OK | os.W_OK)
    return earlier if is_usable else paths.cache() / "boxes" / earlier.name


def ensure(
    store: Store,
    volume: Callable[[str], Path],
    refresh: Callable[[], None],
    say: Callable[[str], None],
    virtualbox: bool = False,
) -> Path:
    """Return the path of a store's disk. Create the disk if it is missing.

    Args:
        refresh: lets libvirt see new files in its pool.
    """
    target = _of_virtualbox(store) if virtualbox else path(store)
    with FileLock(paths.cache() / f"{target.name}.lock"):
        if target.exists():
            return target
        if not facts.is_root():
            raise MissingPrerequisite(
                "only root can create the image store's disk",
                evidence=["it is copied out of Docker's volume"],
                todo=[
                    f"run: {paths.as_root(f'invoke build --box --kubernetes {store.kubernetes}')}"
                ],
            )
        source = volume(store.volume)
        if not source.is_dir():
            raise KubedrillError(
                f"the volume {store.volume} is not on this machine",
                evidence=[f"there is no {source}"],
                todo=["unset DOCKER_HOST, and build again"],
            )
        dry_run.stop_before_change(f"create the disk {target}")
        began = time.monotonic()
        used = facts.mebibytes(source)
        unfinished = target.with_suffix(".new")
        # The disk needs no journal, because nobody writes to it. By the label a VM knows where to
        # mount it.
        make = [
            "mke2fs",
            "-q",
            "-F",
            "-t",
            "ext4",
            "-L",
            store.kubernetes,
            "-O",
            "^has_journal",
            "-m",
            "0",
        ]
        target.parent.mkdir(parents=True, exist_ok=True)
        unfinished.unlink(missing_ok=True)
        size = f"{round(used * _MORE) + _ROOM_MIB}M"
        shell.run(
            [*make, "-d", str(source), str(unfinished), size], env=prerequisites.with_system_path()
        )
        # vagrant-libvirt attaches the disk without <readonly/>. So QEMU, which may run as a user of
        # its own, opens it for writing. VMs mount it read-only.
        unfinished.chmod(0o644)
        unfinished.rename(target)
        refresh()
        say(
            f"created the image store's disk ({target.stat().st_size // _MIB} MiB) in "
            f"{time.monotonic() - began:.0f} s"
        )
    return target


def for_virtualbox(disk: Path) -> None:
    """Write a copy of the disk in VirtualBox's format beside it, if missing.

    This project's CI never runs this.
    """
    target = disk.with_suffix(".vdi")
    if not target.exists():
        dry_run.stop_before_change(f"create the disk {target}")
        unfinished = disk.with_suffix(".new.vdi")
        unfinished.unlink(missing_ok=True)
        shell.run(["VBoxManage", "convertfromraw", str(disk), str(unfinished), "--format", "VDI"])
        unfinished.rename(target)
