"""Directories of the checkout, and of caches and state (XDG), and the one way to store a file."""

import contextlib
import errno
import functools
import os
import shlex
import shutil
import stat
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from kubedrill.system.errors import KubedrillError

_PACKAGE = Path(__file__).resolve().parents[1]
# The local time in the name of a directory from `new_folder`.
TIMESTAMP = "%Y%m%d-%H%M%S"


@functools.cache
def repository() -> Path:
    """Return the directory that holds images/, scenarios/, tasks.py and Vagrantfile.

    This is the checkout, or the copy of these files in an installed wheel.
    """
    return _PACKAGE / "shipped" if is_installed() else _PACKAGE.parent


def is_installed() -> bool:
    """Return whether this is an installed wheel, not a checkout.

    setup.py adds `shipped` only to wheels.
    """
    return (_PACKAGE / "shipped").is_dir()


def expand_home(path: str | Path) -> Path:
    """Expand a leading ~ as a shell does: that of an unknown user stays, and raises nothing."""
    return Path(os.path.expanduser(path))  # noqa: PTH111


def cache() -> Path:
    """Return the directory for build results, which all checkouts of this user share."""
    return _ensure_xdg_directory("XDG_CACHE_HOME", ".cache")


def state() -> Path:
    """Return the directory for locks, logs and other state of this user's clusters.

    Only its owner may enter it.
    """
    directory = _ensure_xdg_directory("XDG_STATE_HOME", ".local/state")
    # Tighten the mode, since earlier releases left the directory readable by others. This fails for
    # a directory of another user, or on a read-only disk.
    with contextlib.suppress(OSError):
        if directory.stat().st_mode & 0o077:
            directory.chmod(0o700)
    return directory


def known_home() -> Path | None:
    """Return this user's home directory.

    None if HOME is not set and this machine does not know the user.
    """
    try:
        return Path.home()
    except RuntimeError:
        return None


def home() -> Path:
    directory = known_home()
    if directory is None:
        raise KubedrillError(
            "this user has no home directory",
            evidence=[f"HOME is not set, and /etc/passwd lacks the user {os.getuid()}"],
            todo=["export HOME=DIRECTORY, a directory that you can write to"],
        )
    return directory


def folders() -> tuple[Path, Path]:
    """Return the paths of the cache and state directories, without creating them."""
    cache_directory = _xdg_directory("XDG_CACHE_HOME", ".cache")
    state_directory = _xdg_directory("XDG_STATE_HOME", ".local/state")
    return cache_directory, state_directory


def new_folder(parent: Path, before: str = "", after: str = "") -> Path:
    """Create a directory in `parent` that is named `before` + timestamp + `after`.

    If another process has just taken that name, the timestamp is advanced until the name is free.
    """
    moment = time.time()
    while True:
        timestamp = time.strftime(TIMESTAMP, time.localtime(moment))
        directory = parent / f"{before}{timestamp}{after}"
        try:
            directory.mkdir(parents=True)
        except FileExistsError:
            moment += 1
        else:
            return directory


@contextlib.contextmanager
def replacing(
    target: Path, *, mode: int | None = None, is_durable: bool = False, overwrite: bool = True
) -> Iterator[Path]:
    """Yield a hidden path for a new file or directory, and rename it to `target` after the block.

    So `target` is replaced whole or not at all. A file keeps its owner, and missing parents are
    created. A symbolic link is replaced, too: to write through it, pass the resolved path.

    Args:
        mode: of the file, from its first byte on. By default, a file keeps its mode.
        is_durable: the file must survive a power cut right after the block.
        overwrite: if False, raise FileExistsError instead of replacing a file.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    unfinished = target.with_name(temporary_prefix(target) + os.urandom(4).hex())
    try:
        old = target.stat() if target.is_file() else None
        if mode is None and old:
            mode = stat.S_IMODE(old.st_mode)
        if mode is not None:
            unfinished.touch(0o600, exist_ok=False)
        yield unfinished
        # Only root may give a file away, and some file systems have neither owners nor modes.
        if old:
            with contextlib.suppress(PermissionError):
                os.chown(unfinished, old.st_uid, old.st_gid)
        if mode is not None:
            with contextlib.suppress(PermissionError):
                unfinished.chmod(mode)
        if is_durable:
            sync(unfinished)
        if overwrite:
            unfinished.replace(target)
        else:
            _rename_unless_taken(unfinished, target)
        if is_durable:
            sync(target.parent)  # a directory stores the names of its files
    except OSError as error:
        # A failed write names no file, and the hidden name tells a user nothing.
        if error.errno and str(error.filename or unfinished).startswith(str(unfinished)):
            raise OSError(error.errno, error.strerror, str(target)) from error
        raise
    finally:
        if unfinished.is_dir():
            shutil.rmtree(unfinished)
        elif unfinished.exists():
            unfinished.unlink()


def _rename_unless_taken(unfinished: Path, target: Path) -> None:
    try:
        os.link(unfinished, target)  # unlike a rename, this fails if the name is taken
    except OSError:
        if os.path.lexists(target):
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(target)) from None
        unfinished.replace(target)  # a USB stick has no hard links


def temporary_prefix(target: Path) -> str:
    """Return how the hidden names of `replacing` begin. They fit into 255 bytes."""
    return f".{target.name[:50]}.kubedrill-"


def sync(path: Path) -> None:
    """Flush a file or a directory to disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_atomically(
    file: Path, content: str | bytes, *, mode: int | None = None, is_durable: bool = False
) -> None:
    with replacing(file, mode=mode, is_durable=is_durable) as unfinished:
        unfinished.write_bytes(_encode(content))


def copy_atomically(source: Path | str, target: Path | str, *, mode: int | None = None) -> None:
    with replacing(Path(target), mode=mode) as unfinished:
        shutil.copyfile(source, unfinished)


@contextlib.contextmanager
def staging(directory: Path, contents: Mapping[str, str | bytes]) -> Iterator[None]:
    """Write files that belong together, and give them their names after the block, the first last.

    If a write or the block fails, no file is replaced.
    """
    with contextlib.ExitStack() as stack:
        for name, content in contents.items():
            unfinished = stack.enter_context(replacing(directory / name))
            unfinished.write_bytes(_encode(content))
        yield


def write_directory(directory: Path, contents: Mapping[str, str | bytes]) -> None:
    """Write all files or none. A new directory appears only with all of them."""
    with contextlib.ExitStack() as stack:
        # An existing directory is not replaced: it may be a mount, or a shell's current directory.
        if not directory.exists():
            directory = stack.enter_context(replacing(directory))
            directory.mkdir()
        stack.enter_context(staging(directory, contents))


def _encode(content: str | bytes) -> bytes:
    # A lone surrogate, such as a broken character in a pod's message, must not cost the file.
    return content if isinstance(content, bytes) else content.encode("utf-8", "replace")


def as_root(command: str) -> str:
    """Return a shell line that runs `command` with sudo, but with this user's cache and state.

    sudo sets HOME to root's, so the command would otherwise build into root's cache.
    """
    parents = {"XDG_CACHE_HOME": cache().parent, "XDG_STATE_HOME": state().parent}
    settings = " ".join(
        f"{name}={shlex.quote(str(directory))}" for name, directory in parents.items()
    )
    return f'sudo env "PATH=$PATH" {settings} {command}; {build_chown_command()}'


def build_chown_command() -> str:
    """Return the command that gives this user the caches and state that root has created."""
    directories = shlex.join(str(directory) for directory in folders())
    return f'sudo chown -R "$(id -u)" {directories}'


def _xdg_directory(variable: str, fallback: str) -> Path:
    base = os.environ.get(variable, "")
    # The XDG specification says to ignore a relative path.
    if base.startswith("/"):
        return Path(base) / "kubedrill"
    return home() / fallback / "kubedrill"


def _ensure_xdg_directory(variable: str, fallback: str) -> Path:
    directory = _xdg_directory(variable, fallback)
    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise KubedrillError(
            f"cannot create the directory {directory}",
            evidence=[str(error)],
            todo=[f"set {variable} to a directory that you can write to"],
        ) from error
    return directory
