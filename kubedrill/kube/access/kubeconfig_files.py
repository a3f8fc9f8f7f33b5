"""Find, read and replace the user's kubeconfigs, by the rules of kubectl."""

from __future__ import annotations

import codecs
import contextlib
import errno
import io
import os
import shlex
import stat
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from yaml.nodes import MappingNode

from kubedrill.errors import BrokenKubeconfig, KubedrillError
from kubedrill.kube.access import kubeconfig_yaml
from kubedrill.kube.access.kubeconfig_lock import held, temporary_prefix
from kubedrill.system import dry_run, paths, writable

# A temporary file older than this many seconds was left by a killed process: writing one takes
# milliseconds.
_LEFT_OVER = 60.0
_CHOOSE = "choose another file: export KUBECONFIG=/path/of/a/file"


def listed() -> list[Path]:
    """Return the files that $KUBECONFIG lists, or ~/.kube/config.

    Of two entries with one name, the first file's wins.

    Empty items of the list are ignored. A `~` that no shell expanded is the user's home. kubectl
    takes it as a directory of that name, so such a directory wins if the file exists there.
    """
    items = dict.fromkeys(
        item for item in os.environ.get("KUBECONFIG", "").split(os.pathsep) if item
    )
    return [
        paths.home() / item[2:] if item.startswith("~/") and not _exists(Path(item)) else Path(item)
        for item in items
    ] or [paths.home() / ".kube" / "config"]


def default() -> Path:
    """Return the file into which kubectl writes new entries and the current context.

    This is the first listed file that exists, or the last one if none exists (client-go,
    tools/clientcmd/config.go, PathOptions.GetDefaultFilename).
    """
    files = listed()
    return next((file for file in files if _exists(file)), files[-1])


def export() -> str:
    """Return the command that names the same files to kubectl, which expands no `~`;
    '' if $KUBECONFIG does already.
    """
    named = os.environ.get("KUBECONFIG", "")
    files = [str(file) for file in listed()]
    if "~" not in named or set(files) <= set(named.split(os.pathsep)):
        return ""
    return f"export KUBECONFIG={shlex.quote(os.pathsep.join(files))}"


def load(path: Path) -> MappingNode:
    """Return the content of a kubeconfig. A missing file, a device and a pipe have no entries.

    The file is not locked: kubedrill replaces it in one step, and a reader must not make kubectl
    fail.

    Raises:
        BrokenKubeconfig: the file cannot be read, or is no kubeconfig.
    """
    with _named(path):
        return kubeconfig_yaml.parse(_read(path))


def rewrite(path: Path, change: Callable[[str], str | None]) -> None:
    """Replace the text of a kubeconfig while no other program writes it.

    The file's mode becomes 0600.

    Args:
        path: is created if it is missing.
        change: receives the text, and returns the new one; None if the file is to stay as it is.

    Raises:
        BrokenKubeconfig: the file cannot be read, or is no kubeconfig.
        Busy: another program kept the file locked.
        KubedrillError: the file is read-only, belongs to another user, is no regular file, or
            cannot be written.
    """
    real = Path(os.path.realpath(path))  # a linked kubeconfig stays a link
    try:
        _require_changeable(path)
        if dry_run.is_on() and not real.parent.exists():
            writable.require_directory(real.parent)
            if change("") is None:
                return  # a check alone must not create the directory
            dry_run.require_real_run(f"the creation of {path}")
        for directory in (path.parent, real.parent):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        with held(path):
            with _named(path):
                after = change(_read(path))
            if after is not None:
                _replace(real, after)
            for file in {path, real}:
                _sweep(file)
    except OSError as error:
        raise KubedrillError(
            f"cannot write the kubeconfig {path}", evidence=[str(error)], todo=[_CHOOSE]
        ) from error


def _exists(path: Path) -> bool:
    # Path.exists raises an error if a directory of the path may not be searched.
    return os.access(path, os.F_OK)


def _require_changeable(path: Path) -> None:
    """Raise if kubectl could not write a file,
    or if a new file in its place would differ in more than its text.
    """
    try:
        found = path.stat()
    except FileNotFoundError:
        return
    if stat.S_ISDIR(found.st_mode):
        return  # `_read` refuses a directory
    if not stat.S_ISREG(found.st_mode):
        raise KubedrillError(
            f"the kubeconfig {path} is not a regular file; it was not changed", todo=[_CHOOSE]
        )
    if not os.access(path, os.W_OK):
        raise KubedrillError(
            f"the kubeconfig {path} is read-only; it was not changed", todo=[_CHOOSE, *_allow(path)]
        )
    # Only root can give a new file to the owner of the old one.
    if os.geteuid() not in (0, found.st_uid):
        raise KubedrillError(
            f"the kubeconfig {path} belongs to another user; it was not changed",
            todo=[_CHOOSE, *_allow(path)],
        )


def _allow(path: Path) -> list[str]:
    """Suggest the command that lets this user read and write a file."""
    try:
        mine = path.stat().st_uid == os.geteuid()
    except OSError:
        return []
    command = "chmod u+rw" if mine else 'sudo chown "$(id -u)"'
    return [f"or allow changes: {command} {shlex.quote(str(path))}"]


@dry_run.forbidden
def _replace(real: Path, text: str) -> None:
    """Replace a file in one step, or write into it if another name of the file would
    keep the old text.
    """
    if real.exists() and real.stat().st_nlink > 1:
        _overwrite(real, text)
        return
    # Its mode is 0600.
    descriptor, name = tempfile.mkstemp(prefix=temporary_prefix(real), dir=real.parent)
    try:
        with os.fdopen(descriptor, "w", encoding="utf-8", newline="") as sink:
            if real.exists():
                owner = real.stat()
                if owner.st_uid != os.geteuid():
                    os.fchown(descriptor, owner.st_uid, -1)
                # A user who left the file's group cannot keep it.
                with contextlib.suppress(PermissionError):
                    os.fchown(descriptor, -1, owner.st_gid)
            sink.write(text)
            sink.flush()
            os.fsync(descriptor)
        try:
            Path(name).replace(real)
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            _overwrite(real, text)  # a file that is mounted into a container cannot be replaced
    finally:
        Path(name).unlink(missing_ok=True)
    directory = os.open(real.parent, os.O_RDONLY)
    try:
        os.fsync(directory)  # a rename is on disk only when its directory is synced
    finally:
        os.close(directory)


def _overwrite(real: Path, text: str) -> None:
    data = text.encode()
    with real.open("r+b", buffering=0) as sink:
        os.fchmod(sink.fileno(), 0o600)
        size = sink.seek(0, os.SEEK_END)
        try:
            # If the disk is full, this fails before the old text is lost. macOS has no
            # posix_fallocate.
            _write_all(sink, b"\n" * (len(data) - size))
            os.fsync(sink.fileno())
        except OSError:
            sink.truncate(size)
            raise
        sink.seek(0)
        _write_all(sink, data)
        sink.truncate()
        os.fsync(sink.fileno())


def _write_all(sink: io.FileIO, data: bytes) -> None:
    while data:
        data = data[sink.write(data) :]


def _sweep(file: Path) -> None:
    """Remove temporary files that killed processes left beside a file, because they hold keys."""
    for left in file.parent.iterdir():
        if left.name.startswith(temporary_prefix(file)):
            with contextlib.suppress(FileNotFoundError, PermissionError):
                if time.time() - left.lstat().st_mtime > _LEFT_OVER:
                    left.unlink()


def _read(path: Path) -> str:
    try:
        kind = path.stat().st_mode
        if not stat.S_ISREG(kind) and not stat.S_ISDIR(kind):
            return ""  # to read a pipe would empty it, or wait for its writer
        data = path.read_bytes()
        # PowerShell writes UTF-16, and kubectl reads it.
        utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        return data.decode("utf-16" if utf16 else "utf-8-sig")
    except FileNotFoundError:
        return ""
    except UnicodeDecodeError as error:
        raise BrokenKubeconfig(
            "the kubeconfig is not a text file; it was not changed",
            evidence=[str(error)],
            todo=[_CHOOSE],
        ) from error
    except OSError as error:
        allow = _allow(path) if isinstance(error, PermissionError) else []
        raise BrokenKubeconfig(
            "the kubeconfig cannot be read; it was not changed",
            evidence=[str(error)],
            todo=[_CHOOSE, *allow],
        ) from error


@contextlib.contextmanager
def _named(path: Path) -> Iterator[None]:
    """Add the path of the file to a BrokenKubeconfig."""
    try:
        yield
    except BrokenKubeconfig as error:
        raise BrokenKubeconfig(
            f"{path}: {error.what}", evidence=error.evidence, todo=error.todo
        ) from error
