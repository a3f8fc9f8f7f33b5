"""Lock a kubeconfig in the way that kubectl does."""

from __future__ import annotations

import contextlib
import os
import shlex
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill.errors import Busy, TimedOut
from kubedrill.system.wait import until

if TYPE_CHECKING:
    import filelock

# Seconds to wait for another writer; kubectl holds its lock for a few milliseconds.
PATIENCE = 10.0


def temporary_prefix(path: Path) -> str:
    """Return the prefix of all temporary files that kubedrill creates beside `path`."""
    return f".{path.name}.kubedrill-"


def lock_of(path: Path) -> Path:
    """Return the path of a kubeconfig's lock: `<file>.lock` (client-go, tools/clientcmd/loader.go,
    lockFile).

    Links in the directory's path are resolved, so that two paths to the same lock are equal.
    """
    return Path(os.path.realpath(path.parent)) / f"{path.name}.lock"


@contextlib.contextmanager
def held(path: Path) -> Iterator[None]:
    """Hold the lock of a kubeconfig, so that no other program writes the file.

    Its directory must exist.

    A SoftFileLock is a file as kubectl's lock is, and names its process, so the lock of a killed
    process is taken over.

    Raises:
        Busy: another program still held the lock after PATIENCE seconds.
        OSError: a lock cannot be created in that directory.
    """
    import filelock

    # kubectl does not resolve links before it locks, so a linked file has two locks.
    wanted = sorted({lock_of(path), lock_of(Path(os.path.realpath(path)))})
    locks = [filelock.SoftFileLock(lock, is_singleton=False) for lock in wanted]

    def blocked() -> filelock.SoftFileLock | None:
        """Take the missing locks. Return the first one that somebody else holds, or None."""
        for lock in locks:
            try:
                if not lock.is_locked:
                    lock.acquire(blocking=False)
            except filelock.Timeout:
                return lock
            except PermissionError:
                # kubectl's lock has no permissions at all, so only root can read whose it is. It
                # may be gone by now.
                directory = Path(lock.lock_file).parent
                if not os.path.lexists(lock.lock_file) and not os.access(
                    directory, os.W_OK | os.X_OK
                ):
                    raise
                return lock
        return None

    try:
        try:
            until(
                blocked,
                lambda lock: (lock is None, f"{lock.lock_file} exists" if lock else "locked"),
                within=PATIENCE,
                what=f"the lock of {path}",
                every=0.02,
            )
        except TimedOut as error:
            raise _busy(path, next(lock for lock in locks if not lock.is_locked)) from error
        yield
    finally:
        for lock in locks:
            lock.release()


def _busy(path: Path, lock: filelock.SoftFileLock) -> Busy:
    try:
        age = f"it is {max(0.0, time.time() - Path(lock.lock_file).lstat().st_mtime):.0f} s old"
    except FileNotFoundError:
        age = "it was removed just now"
    owner = (
        f"process {lock.pid} holds it"
        if lock.pid
        else "it names no process, like all locks of kubectl"
    )
    remove = f"rm -f {shlex.quote(str(lock.lock_file))}"
    return Busy(
        f"{path} is locked by another process",
        evidence=[f"{lock.lock_file} exists, {age}", owner],
        todo=[f"if no process (kubectl, kubedrill) uses that file now, remove the lock: {remove}"],
    )
