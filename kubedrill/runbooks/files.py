"""Collect the files of a runbook's directory, leaving out secrets.

Private keys, kubeconfigs, vault passwords and hidden files are not copied, so that the runbook
cannot get into production.
"""

from __future__ import annotations

import io
import os
import posixpath
import re
import tarfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from kubedrill.errors import InvalidSpec
from kubedrill.runbooks.runbook import SEE_THE_GUIDE, Runbook

# Limits on the size of the directory.
MAX_FILES = 20_000
MAX_MIB = 100
_USE_OWN_DIRECTORY = "copy the runbook and what it needs into a directory of their own"
# A reason in `RunbookFiles.left_out`. The test cluster's kubeconfig replaces such a file.
KUBECONFIG = "a kubeconfig"
_PRIVATE_KEY_FORMATS = (
    # PEM: the first line, followed by a header or by the key's data.
    rb"PRIVATE KEY( BLOCK)?-----(\s|\\n)+(Proc-Type|[A-Za-z0-9+/]{40})",
    rb"PuTTY-User-Key-File-\d:",
    rb"AGE-SECRET-KEY-1\w{40}",
    # PEM that is encoded in base64 once more: "-----BEGIN", and "PRIVATE" in its three alignments.
    rb"LS0tLS1CRUdJTi\w{0,16}(UFJJVkFURS|QUklWQVRF|BSSVZBVE)",
)
# Patterns for file contents, by the kind of secret.
_SECRETS = {
    "a private key": b"|".join(_PRIVATE_KEY_FORMATS),
    KUBECONFIG: rb"""(?m)^kind: *["']?Config["']?\s*$|"kind": *"Config"|^current-context:""",
}
_KEY_FILE_SUFFIXES = (".key", ".p12", ".pfx", ".jks")
# In DER, a private key is a sequence that begins with a small version number.
_BINARY_KEY = re.compile(rb"(?s)\x30(\x82..|\x81.|.)\x02\x01[\x00\x01\x03]")
# Modules of Ansible collections are not searched: their examples show keys and kubeconfigs.
_MODULE_SUFFIX = ".py"
_PASSWORD_FILE = re.compile(rb"(?m)^vault_password_file\s*[=:]\s*(\S+)")
_USER_NAME = re.compile(r"[a-z_][a-z0-9_.-]{0,31}")
# Matches a login name in an Ansible setting (group 1), or in `ssh USER@...` (group 2).
_LOGIN_USER = re.compile(
    rb"""(?:remote_user|ansible(?:_ssh)?_user)["']?\s*[:=]\s*["']?([a-z_][a-z0-9_-]{0,31})\b"""
    rb"""|\b(?:ssh|scp|rsync)\b.{0,200}?[\s"']([a-z_][a-z0-9_-]{0,31})@"""
)


@dataclass(frozen=True)
class RunbookFiles:
    """The directory of a runbook. Paths are relative to it.

    Args:
        main: the path of the playbook or script itself.
        links: the target of each symbolic link.
        left_out: for each path that is not copied, the reason.
    """

    directory: Path
    main: str
    contents: dict[str, bytes]
    links: dict[str, str]
    left_out: dict[str, str]

    def list_users(self, runbook: Runbook, also: Iterable[str] = ()) -> list[str]:
        """Return the accounts to create on the nodes, since the runbook may log in with them.

        These are some common names, the names in `also`, and those in the runbook's files and
        flags.
        """
        users = {"ubuntu", "debian", "admin", "ansible"}
        users.update(name for name in also if _USER_NAME.fullmatch(name))
        variables = [f"{name}={value}" for name, value in runbook.variables.items()]
        flags = " ".join([*runbook.arguments, *variables])
        texts = [flags.encode()]
        for path, content in self.contents.items():
            if "ansible_collections/" not in path:
                texts.append(content)
        for text in texts:
            for ansible_user, ssh_user in _LOGIN_USER.findall(text):
                users.add((ansible_user or ssh_user).decode())
        return sorted(users)

    def pack(self, below: str = "") -> bytes:
        """Return a tar archive of the files and links. `below` is a prefix for their paths."""
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            for path, content in self.contents.items():
                entry = tarfile.TarInfo(posixpath.join(below, path).lstrip("/"))
                is_executable = path == self.main or os.access(self.directory / path, os.X_OK)
                entry.size = len(content)
                entry.mode = 0o755 if is_executable else 0o644
                tar.addfile(entry, io.BytesIO(content))
            for path, target in self.links.items():
                entry = tarfile.TarInfo(posixpath.join(below, path).lstrip("/"))
                entry.type = tarfile.SYMTYPE
                entry.linkname = target
                tar.addfile(entry)
        return buffer.getvalue()


def collect(runbook: Runbook) -> RunbookFiles:
    try:
        file = runbook.file.resolve()
        if not file.is_file():
            problem = "is no regular file" if file.exists() else "does not exist"
            raise InvalidSpec(f"the runbook {runbook.file} {problem}", todo=[SEE_THE_GUIDE])
        directory = _find_directory(file, is_playbook=runbook.is_playbook)
        main = file.relative_to(directory).as_posix()
        files = RunbookFiles(directory, main, contents={}, links={}, left_out={})
        _read_directory(files)
        _leave_out_vault_password(files)
    except (OSError, RuntimeError) as error:
        # Path.resolve() raises RuntimeError for a loop of symbolic links.
        message = f"cannot read {runbook.file}"
        raise InvalidSpec(message, evidence=[str(error)], todo=[_USE_OWN_DIRECTORY]) from error
    if files.main not in files.contents:
        reason = files.left_out.get(files.main, "hidden")
        message = f"{files.main} must stay on your machine: it counts as {reason}"
        raise InvalidSpec(message, todo=["use a visible copy without keys and kubeconfigs"])
    return files


def _find_directory(file: Path, *, is_playbook: bool) -> Path:
    """Return the root directory of a runbook, which is the directory to copy.

    A playbook is often in playbooks/, next to ansible.cfg and roles/, so its parents are searched
    for these markers. The home directory is never copied as a whole.
    """
    # Look for either marker in the file's directory and its parent. One level further up, only
    # ansible.cfg counts.
    near_directories = file.parents[:2]
    far_directories = file.parents[2:3]  # empty if the file is close to the root
    candidates = [("ansible.cfg", directory) for directory in near_directories]
    candidates += [("roles", directory) for directory in near_directories]
    candidates += [("ansible.cfg", directory) for directory in far_directories]
    for marker, directory in candidates:
        if is_playbook and (directory / marker).exists() and not _contains_home(directory):
            return directory
    if _contains_home(file.parent):
        raise InvalidSpec(
            f"all of {file.parent} would go along with the runbook", todo=[_USE_OWN_DIRECTORY]
        )
    return file.parent


def _contains_home(directory: Path) -> bool:
    return Path.home().resolve().is_relative_to(directory)


def _read_directory(files: RunbookFiles) -> None:
    """Fill the `contents`, `links` and `left_out` of `files` from its directory."""
    size = 0
    for count, file in enumerate(_walk(files.directory), 1):
        size += file.lstat().st_size
        if count > MAX_FILES or size > MAX_MIB * 2**20:
            limits = f"{MAX_FILES} files or {MAX_MIB} MiB"
            raise InvalidSpec(
                f"{files.directory} has more than {limits}", todo=[_USE_OWN_DIRECTORY]
            )
        path = file.relative_to(files.directory).as_posix()
        reason = _find_reason_to_leave_out(file, files.directory)
        if reason:
            files.left_out[path] = reason
        elif file.is_symlink():
            files.links[path] = os.path.relpath(file.resolve(), file.parent)
        elif file.is_file():
            files.contents[path] = file.read_bytes()


def _leave_out_vault_password(files: RunbookFiles) -> None:
    """Remove the vault password file that ansible.cfg names: vaults hold production secrets."""
    for name in _PASSWORD_FILE.findall(files.contents.get("ansible.cfg", b"")):
        path = posixpath.normpath(name.decode(errors="replace"))
        if files.contents.pop(path, None) is not None:
            files.left_out[path] = "the password of a vault"


def _walk(directory: Path) -> Iterator[Path]:
    """Yield all entries recursively, without entering hidden or linked directories."""
    for entry in sorted(directory.iterdir()):
        # Skip these silently. Other hidden entries are reported to the user as left out.
        if not entry.name.startswith((".git", ".keep")):
            yield entry
        if entry.is_dir() and not entry.is_symlink() and not entry.name.startswith("."):
            yield from _walk(entry)


def _find_reason_to_leave_out(file: Path, directory: Path) -> str:
    """Return why a file must not be copied; '' if it may be."""
    if file.name.startswith("."):
        return "hidden"
    if file.is_symlink():
        return "" if file.resolve().is_relative_to(directory) else "a link to the outside"
    if file.suffix in _KEY_FILE_SUFFIXES:
        return "a private key"
    if not file.is_file():
        return ""
    content = file.read_bytes()
    if _BINARY_KEY.match(content):
        return "a private key"
    # Without the NUL bytes, the patterns also find secrets in UTF-16 text.
    content = content.replace(b"\0", b"")
    if file.suffix == _MODULE_SUFFIX and "ansible_collections" in file.parts:
        return ""
    secret_kinds = [kind for kind, pattern in _SECRETS.items() if re.search(pattern, content)]
    # A kubeconfig with an embedded key matches both patterns, and counts as a kubeconfig.
    if KUBECONFIG in secret_kinds:
        return KUBECONFIG
    return secret_kinds[0] if secret_kinds else ""
