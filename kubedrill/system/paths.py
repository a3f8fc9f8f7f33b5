"""Directories of the checkout, and of caches and state (XDG Base Directory Specification)."""

from __future__ import annotations

import contextlib
import os
import shlex
import time
from pathlib import Path

from kubedrill.errors import KubedrillError

_PACKAGE = Path(__file__).resolve().parents[1]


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
        timestamp = time.strftime("%Y%m%d-%H%M%S", time.localtime(moment))
        directory = parent / f"{before}{timestamp}{after}"
        try:
            directory.mkdir(parents=True)
        except FileExistsError:
            moment += 1
        else:
            return directory


def write_atomically(file: Path, text: str | bytes) -> None:
    """Write a file atomically, and create missing directories.

    A full disk leaves the file as it was.
    """
    file.parent.mkdir(parents=True, exist_ok=True)
    unfinished = file.with_name(f".{file.name}-{os.urandom(4).hex()}")
    try:
        if isinstance(text, bytes):
            unfinished.write_bytes(text)
        else:
            unfinished.write_text(text)
        unfinished.replace(file)
    finally:
        unfinished.unlink(missing_ok=True)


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
