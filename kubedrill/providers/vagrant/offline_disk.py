"""Read files from the disk of a VM that is not running."""

from __future__ import annotations

import os
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path, PurePosixPath

from kubedrill.errors import KubedrillError, NotFound
from kubedrill.host import prerequisites
from kubedrill.providers.files import read_pieces
from kubedrill.system import shell

# Bytes before the only partition of a box (images/nodes/vagrant_box.py).
OFFSET = 2048 * 512
# What debugfs(8) prints if a file is missing.
_NO_FILE = "File not found by ext2_lookup"


class Offline:
    """Disk of a stopped VM.

    Args:
        disk: the file of the disk. Its suffix names the format; without a known suffix, the format
            is qcow2.
        folder: gets a copy of the file system, which is renewed only if the disk is newer.
        download: copies the disk to a file, if this user cannot open it. libvirt keeps disks for
            root alone.
    """

    def __init__(
        self,
        disk: Path,
        folder: Path,
        name: str,
        run: Callable[..., shell.Result] = shell.run,
        *,
        download: Callable[[Path], None] | None = None,
    ) -> None:
        self._disk, self._copy, self._name, self._download = (
            disk,
            folder / f"{name}.offline",
            name,
            download,
        )
        self._run = partial(run, env=prerequisites.with_system_path())

    def tree(self, path: str) -> bytes:
        """Return a tar of a file or directory, named after the last part of the path."""
        return b"".join(self.stream_tree(path))

    def stream_tree(self, path: str) -> Iterator[bytes]:
        """Yield the tar of `tree` in pieces."""
        name = PurePosixPath(path).name
        # Beside the copy of the disk, because /tmp may be in memory.
        with tempfile.TemporaryDirectory(prefix=".tree-", dir=self._copy.parent) as place:
            self._dump(path, Path(place))
            archive = Path(place, f"{name}.tar")
            with tarfile.open(archive, mode="w") as tar:
                tar.add(Path(place, name), name)
            yield from read_pieces(archive)

    def journal(self, options: list[str]) -> str:
        """Return the journal of the VM's services, as journalctl of this machine reads it."""
        with tempfile.TemporaryDirectory(prefix="kubedrill-") as place:
            self._dump("/var/log/journal", Path(place))
            return self._run(
                ["journalctl", f"--directory={place}/journal", *options], check=False, timeout=120
            ).stdout

    def forget(self) -> None:
        """Remove the copy of the file system."""
        self._copy.unlink(missing_ok=True)

    def _dump(self, path: str, place: Path) -> None:
        source = self._file_system()
        # debugfs accepts a path in quotes, but has no way to write a quote inside them.
        if '"' in path or "\n" in path:
            raise NotFound(f"{self._name} has no {path}")
        said = self._run(
            ["debugfs", "-R", f'rdump "{path}" "{place}"', str(source)], check=False, timeout=300
        )
        if not (place / PurePosixPath(path).name).exists():
            if _NO_FILE in said.stderr:
                raise NotFound(f"{self._name} has no {path}")
            raise KubedrillError(
                f"the disk of {self._name} cannot be read", evidence=said.output.splitlines()[-5:]
            )

    def _file_system(self) -> Path:
        """Return a copy of the file system with its journal replayed,
        as a booting host would find it.
        """
        if self._copy.exists() and self._copy.stat().st_mtime > self._disk.stat().st_mtime:
            return self._copy
        kind = self._disk.suffix.lstrip(".") if self._disk.suffix in (".vmdk", ".vdi") else "qcow2"
        with tempfile.TemporaryDirectory(prefix=".disk-", dir=self._copy.parent) as place:
            disk, unfinished = self._disk, Path(place, "file-system")
            if self._download and not os.access(disk, os.R_OK):
                disk = Path(place, "disk")
                self._download(disk)
            image = f"driver=raw,offset={OFFSET},file.driver={kind},file.file.driver=file,file.file.filename={disk}"  # noqa: E501
            self._run(
                ["qemu-img", "convert", "--image-opts", "-O", "raw", image, str(unfinished)],
                timeout=600,
            )
            self._run(
                ["e2fsck", "-p", "-E", "journal_only", str(unfinished)], check=False, timeout=300
            )
            unfinished.replace(self._copy)
        return self._copy
