"""Make each build once, however many processes need it,
and leave no unfinished one under its name.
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
_LOCKED = ".work"


@contextlib.contextmanager
def workplace(parent: Path) -> Iterator[Path]:
    """Create a temporary directory.

    It is locked, so that `is_abandoned` knows at once if this process is killed.
    """
    place = Path(tempfile.mkdtemp(dir=parent, prefix=".new-"))
    opened = os.open(place, os.O_RDONLY)
    try:
        with contextlib.suppress(OSError):  # a file system without locks
            fcntl.flock(opened, fcntl.LOCK_SH)
            place = place.rename(parent / f"{_LOCKED}{place.name}")
        yield place
    finally:
        shutil.rmtree(place, ignore_errors=True)
        os.close(opened)


def is_abandoned(place: Path) -> bool:
    """Return whether a directory is a `workplace` whose process has ended."""
    if not place.name.startswith(_LOCKED):
        return False
    try:
        opened = os.open(place, os.O_RDONLY)
        try:
            fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
        finally:
            os.close(opened)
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
        with workplace(target.parent) as place:
            unfinished = place / target.name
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
