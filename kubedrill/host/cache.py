"""Build each file of the cache once, however many processes need it.

An unfinished build never appears under its final name.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from kubedrill.system import dry_run
from kubedrill.system.locks import file_lock

# Prefix of a locked working directory. `invoke prune` looks for leftovers among names that begin
# with a dot.
_LOCKED_PREFIX = ".work"


@contextlib.contextmanager
def workplace(parent: Path) -> Iterator[Path]:
    """Create a temporary directory.

    It is locked, so that `is_abandoned` knows at once if this process is killed.
    """
    directory = Path(tempfile.mkdtemp(dir=parent, prefix=".new-"))
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        with contextlib.suppress(OSError):  # a file system without locks
            fcntl.flock(descriptor, fcntl.LOCK_SH)
            directory = directory.rename(parent / f"{_LOCKED_PREFIX}{directory.name}")
        yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)
        os.close(descriptor)


def is_abandoned(directory: Path) -> bool:
    """Return whether a directory is a `workplace` whose process has ended."""
    if not directory.name.startswith(_LOCKED_PREFIX):
        return False
    try:
        descriptor = os.open(directory, os.O_RDONLY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        finally:
            os.close(descriptor)
    except OSError:
        return False
    return True


def ensure(
    target: Path,
    make: Callable[[Path], object],
    report: contextlib.AbstractContextManager[None] | None = None,
) -> Path:
    """Return a file or directory of the cache. Make it if it is missing.

    Args:
        make: creates the file or directory at the given path. Whatever else it writes beside that
            path is removed.
        report: surrounds the work, such as `timed`.
    """
    if target.exists():
        return target
    dry_run.stop_before_change(details=[f"first it would build or download {target}"])
    target.parent.mkdir(parents=True, exist_ok=True)
    with file_lock(f"{target}.lock"):
        if target.exists():
            return target
        with workplace(target.parent) as directory:
            unfinished = directory / target.name
            with report or contextlib.nullcontext():
                make(unfinished)
            if unfinished.is_dir():
                unfinished.chmod(0o755)
            unfinished.rename(target)
    return target


@contextlib.contextmanager
def timed(say: Callable[[str], None], begins: str, ends: str) -> Iterator[None]:
    """Say that some work begins and, once it has succeeded, how long it took."""
    say(begins)
    started = time.monotonic()
    yield
    say(f"{ends} in {time.monotonic() - started:.0f} s")
