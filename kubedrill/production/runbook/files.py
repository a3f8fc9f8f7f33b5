"""Collect a runbook's directory and the files that it names elsewhere, leaving out secrets.

Private keys, kubeconfigs, password files and hidden files are not copied, so that the runbook
cannot get into production.
"""

import io
import os
import posixpath
import re
import tarfile
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.production.runbook import ansible_call
from kubedrill.production.runbook.layouts import password_files, roles, script_syntax, sourced_files
from kubedrill.production.runbook.layouts.password_files import LOGIN, VAULT
from kubedrill.production.runbook.runbook import SEE_THE_GUIDE, Runbook
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home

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
# The content that replaces a password for ssh or sudo, so that a command which reads the file still
# works. The nodes ask for no password.
_DUMMY_PASSWORD = b"unused\n"
# A shorter password may be a common word, so it is not searched for within other files.
_MIN_SEARCHED_PASSWORD = 12
# Directories that are marked by one of these entries stay behind.
_ENVIRONMENT_MARKERS = ("pyvenv.cfg", "conda-meta")
# Files that scripts source, and that the runbook's container and the nodes have.
_SYSTEM_FILES = ("/etc/os-release", "/etc/profile", "/etc/environment")
_USER_NAME = re.compile(r"[a-z_][a-z0-9_.-]{0,31}")
# Matches a login name in an Ansible setting (group 1), or in `ssh USER@...` (group 2).
_LOGIN_USER = re.compile(
    rb"""(?:remote_user|ansible(?:_ssh)?_user)["']?\s*[:=]\s*["']?([a-z_][a-z0-9_-]{0,31})\b"""
    rb"""|\b(?:ssh|scp|rsync)\b.{0,200}?[\s"']([a-z_][a-z0-9_-]{0,31})@"""
)


@dataclass(frozen=True)
class RunbookFiles:
    """The files of a runbook. Paths are relative to `directory`, and may begin with `../`.

    Args:
        directory: where the runbook starts.
        main: the path of the playbook or script itself.
        links: the target of each symbolic link.
        left_out: for each path that is not copied, the reason.
        named: for each path in a playbook's arguments, as the user wrote it, the path here.
        sourced: the copied files that a script sources.
        missing: a sentence for each file that a script sources, and may not get.
        missing_paths: the paths of those files, as far as they are known.
        unknown_sources: those of them for which only a run can tell.
    """

    directory: Path
    main: str
    contents: dict[str, bytes]
    links: dict[str, str]
    left_out: dict[str, str]
    named: dict[str, str] = field(default_factory=dict)
    sourced: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    missing_paths: list[str] = field(default_factory=list)
    unknown_sources: list[str] = field(default_factory=list)

    def locate(self, path: str = ".", below: str = ansible_call.FILES_DIR) -> str:
        """Return where a path lies once `pack(below)` is unpacked.

        All files keep their relative positions, so `directory` lies as deep as `../` requires.
        """
        paths = [*self.contents, *self.links, *self.left_out]
        depth = max((other.split("/").count("..") for other in paths), default=0)
        parents = self.directory.parts[len(self.directory.parts) - depth :]
        return posixpath.normpath(posixpath.join(below, *parents, path))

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
        start = self.locate(below=below)
        logins = [path for path, reason in self.left_out.items() if reason == LOGIN.description]
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            for path, content in (self.contents | dict.fromkeys(logins, _DUMMY_PASSWORD)).items():
                entry = tarfile.TarInfo(posixpath.normpath(f"{start}/{path}").lstrip("/"))
                is_executable = path == self.main or os.access(self.directory / path, os.X_OK)
                entry.size = len(content)
                entry.mode = 0o755 if is_executable and path not in logins else 0o644
                tar.addfile(entry, io.BytesIO(content))
            for path, target in self.links.items():
                entry = tarfile.TarInfo(posixpath.normpath(f"{start}/{path}").lstrip("/"))
                entry.type = tarfile.SYMTYPE
                entry.linkname = target
                tar.addfile(entry)
        return buffer.getvalue()


def collect(runbook: Runbook, beside: tuple[Runbook, RunbookFiles] | None = None) -> RunbookFiles:
    """Return the files to copy. The password files that `beside` names stay behind, too."""
    try:
        file = runbook.file.resolve()
        roles.require_no_role(file)
        if not file.is_file():
            problem = "is no regular file" if file.exists() else "does not exist"
            raise InvalidSpec(f"the runbook {runbook.file} {problem}", todo=[SEE_THE_GUIDE])
        directory = _find_directory(file, is_playbook=runbook.is_playbook)
        if runbook.is_playbook:
            files = _collect_for_playbook(runbook, file, directory)
        else:
            files = _collect_for_script(runbook, file)
        passwords = _read_passwords(runbook, files, directory)
        if beside:
            other, other_files = beside
            passwords |= _read_passwords(other, other_files, other_files.directory)
        _keep_back(passwords, files)
        for path, content in files.contents.items():
            if path.endswith(".cfg"):
                files.contents[path] = password_files.drop_login_settings(content)
    except (OSError, RuntimeError) as error:
        # Path.resolve() raises RuntimeError for a loop of symbolic links.
        message = f"cannot read {runbook.file}"
        raise InvalidSpec(message, evidence=[str(error)], todo=[_USE_OWN_DIRECTORY]) from error
    if files.main not in files.contents:
        reason = files.left_out.get(files.main, "hidden")
        message = f"{files.main} must stay on your machine: it counts as {reason}"
        raise InvalidSpec(message, todo=["use a visible copy without keys and kubeconfigs"])
    for written, path in files.named.items():
        if path in files.left_out:
            message = f"{written} must stay on your machine: it counts as {files.left_out[path]}"
            raise InvalidSpec(message, todo=["in --arguments, name a copy without secrets"])
    return files


def _read_passwords(runbook: Runbook, files: RunbookFiles, directory: Path) -> dict[bytes, str]:
    """Return each password that a runbook names, with the description of its kind."""
    texts = {files.directory / path: content for path, content in files.contents.items()}
    passwords: dict[bytes, str] = {}
    for kind in (VAULT, LOGIN):
        found = password_files.read(kind, runbook.arguments, runbook.variables, directory, texts)
        passwords |= dict.fromkeys(found, kind.description)
    return passwords


def _collect_for_playbook(runbook: Runbook, file: Path, directory: Path) -> RunbookFiles:
    reader = _FileReader(directory, file, project=directory)
    for written in ansible_call.list_inventory_paths(runbook.arguments):
        inventory = reader.add_argument(written)
        if not inventory.is_dir():
            for name in ("group_vars", "host_vars"):
                reader.add(inventory.parent / name, follows_links=True)
    for written in ansible_call.list_value_files(runbook.arguments):
        reader.add_argument(written)
    reader.add_entries(directory)
    return reader.files


def _collect_for_script(runbook: Runbook, file: Path) -> RunbookFiles:
    """Start a script in its own directory, unless it finds more of its files from the user's."""
    readers = []
    for directory in (file.parent, Path.cwd()):
        reader = _FileReader(directory, file, project=file.parent)
        reader.add(file)
        text = reader.files.contents.get(reader.files.main, b"").decode(errors="replace")
        if script_syntax.is_shell(script_syntax.find_interpreter(text)):
            reader.add_sourced(file, text, dict(runbook.variables))
        readers.append(reader)
    reader = max(readers, key=lambda reader: len(reader.files.sourced))
    reader.add_entries(file.parent)
    return reader.files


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


class _FileReader:
    """Fills a RunbookFiles, within the limits on its size. All of `project` will be added."""

    def __init__(self, directory: Path, main: Path, project: Path) -> None:
        self._project = project
        self._main = main
        self.files = RunbookFiles(directory, os.path.relpath(main, directory), {}, {}, {})
        # The bytes of each entry that was read.
        self._sizes: dict[str, int] = {}
        self._total_size = 0

    def add_argument(self, written: str) -> Path:
        """Add a path of the arguments, also a hidden one. Return it as an absolute path."""
        expanded = expand_home(written)
        candidates = [base / expanded for base in (Path.cwd(), self.files.directory)]
        found = next((path for path in candidates if written and path.exists()), None)
        if found is None:
            todo = [f"correct its path; a relative one starts from {Path.cwd()}"]
            raise InvalidSpec(f"--arguments names '{written}', which does not exist", todo=todo)
        # Ansible looks for group_vars beside a link, not beside its target.
        file = found.resolve() if found.is_dir() else found.parent.resolve() / found.name
        if _contains_home(file):
            todo = ["in --arguments, name the file itself"]
            raise InvalidSpec(f"all of {file} would go along with the runbook", todo=todo)
        self.files.named[written] = self._to_path(file)
        if file.is_dir():
            self.add_entries(file, follows_links=True)
        else:
            self._add_content(file)
        return file

    def add_sourced(self, file: Path, text: str, variables: dict[str, str]) -> None:
        """Add the files that a file of shell sources, and those that these source."""
        files = self.files
        for source in sourced_files.find(file, text, variables, self._main):
            command = f"{self._to_path(file)}:{source.line} sources"
            if source.path is None:
                sentence = (
                    f"{command} {source.written}, a path that only a run can tell; "
                    f"the script gets that file if it is in {self._main.parent}"
                )
                files.missing.append(sentence)
                files.unknown_sources.append(sentence)
                continue
            if not source.is_portable:
                if str(source.path) not in _SYSTEM_FILES:
                    advice = "name it relative to the script"
                    files.missing.append(f"{command} {source.path}, which is not copied; {advice}")
                    files.missing_paths.append(str(source.path))
                continue
            sourced = Path(os.path.normpath(files.directory / source.path))
            path = self._to_path(sourced)
            if path in files.sourced:
                continue
            reason = self._add_sourced_file(sourced)
            if reason:
                files.missing.append(f"{command} {path}, which {reason}")
                files.missing_paths.append(path)
            else:
                files.sourced.append(path)
                content = files.contents[self._to_path(sourced.resolve())]
                self.add_sourced(sourced, content.decode(errors="replace"), variables)

    def _add_sourced_file(self, file: Path) -> str:
        """Return why a file could not be added, as a clause; '' if it was."""
        if not file.is_file():
            return "does not exist"
        reason = "hidden"
        if not self._is_hidden(file) and not self._is_hidden(file.resolve()):
            reason = "in a virtual environment" if _is_environment(file.parent.parent) else ""
        if not reason:
            for link in (*file.parents, file):
                if link.is_symlink():
                    self._add_link(link.parent.resolve() / link.name)
            self.add(file.resolve())
            reason = self.files.left_out.get(self._to_path(file.resolve()), "")
        return reason and f"stays behind ({reason}); give the values it sets with --variable"

    def add_entries(self, directory: Path, *, follows_links: bool = False) -> None:
        for entry in sorted(directory.iterdir()):
            # Skip these silently. Other hidden entries are reported to the user as left out.
            if not entry.name.startswith((".git", ".keep")):
                self.add(entry, follows_links=follows_links)

    def add(self, file: Path, *, follows_links: bool = False) -> None:
        """Add a file, a link or a directory, or record why it stays behind."""
        path = self._to_path(file)
        if path in self._sizes or not os.path.lexists(file):
            return
        if file.name.startswith("."):
            self.files.left_out[path] = "hidden"
        elif file.is_symlink():
            target = file.resolve()
            may_follow = follows_links and not _contains_home(target)
            if may_follow and not self._is_hidden(target):
                self._add_link(file)
                self.add(target, follows_links=True)
            elif target.is_relative_to(self._project):
                self._add_link(file)
            else:
                self.files.left_out[path] = "a link to the outside"
        elif not file.is_dir():
            self._add_content(file)
        elif _is_environment(file):
            self.files.left_out[path] = "a virtual environment"
        else:
            self._count(path, 0)
            self.add_entries(file, follows_links=follows_links)

    def _add_link(self, link: Path) -> None:
        path = self._to_path(link)
        self._count(path, 0)
        self.files.links[path] = os.path.relpath(link.resolve(), link.parent)

    def _add_content(self, file: Path) -> None:
        path = self._to_path(file)
        if path in self._sizes or not file.is_file():
            return
        self._count(path, file.stat().st_size)
        reason = _find_secret(file.resolve())
        if reason:
            self.files.left_out[path] = reason
        else:
            self.files.contents[path] = file.read_bytes()

    def _count(self, path: str, size: int) -> None:
        """Raise if one more entry exceeds a limit, and name where most of the excess lies."""
        self._sizes[path] = size
        self._total_size += size
        if len(self._sizes) > MAX_FILES:
            largest = _find_largest(dict.fromkeys(self._sizes, 1))
        elif self._total_size > MAX_MIB * 2**20:
            largest = _find_largest(self._sizes)
        else:
            return
        place = os.path.normpath(self.files.directory / largest)
        raise InvalidSpec(
            f"the runbook would get more than {MAX_FILES} files or {MAX_MIB} MiB; "
            f"the largest part is {place}",
            todo=[_USE_OWN_DIRECTORY],
        )

    def _to_path(self, file: Path) -> str:
        return os.path.relpath(file, self.files.directory)

    def _is_hidden(self, file: Path) -> bool:
        parts = Path(os.path.relpath(file, self._main.parent)).parts
        return any(part.startswith(".") and part != ".." for part in parts)


def _is_environment(directory: Path) -> bool:
    return any((directory / marker).exists() for marker in _ENVIRONMENT_MARKERS)


def _find_largest(weights: dict[str, int]) -> str:
    """Return the deepest path that has more than half of the weight, or else the heaviest one."""
    totals: Counter[Path] = Counter()
    for path, weight in weights.items():
        for part in (Path(path), *Path(path).parents):
            if part.name not in ("", ".."):
                totals[part] += weight
    half = sum(weights.values()) / 2
    heavy = [part for part, total in totals.items() if total > half]
    return str(max(heavy, key=lambda part: len(part.parts), default=totals.most_common(1)[0][0]))


def _keep_back(passwords: dict[bytes, str], files: RunbookFiles) -> None:
    """Remove each file that is a password, and raise if another file contains one.

    This is the last step, and it compares contents. So neither the way by which a file came in, nor
    a link or a second copy, can get a password past it.
    """
    searched = [password for password in passwords if len(password) >= _MIN_SEARCHED_PASSWORD]
    for path, content in list(files.contents.items()):
        if content.strip() in passwords:
            del files.contents[path]
            files.left_out[path] = passwords[content.strip()]
            continue
        contained = [password for password in searched if password in content]
        if contained:
            todo = ["use a copy of the runbook's directory in which that file lacks the password"]
            raise InvalidSpec(f"{path} contains {passwords[contained[0]]}", todo=todo)


def _find_secret(file: Path) -> str:
    """Return the kind of secret that a file holds; '' for none."""
    if file.suffix in _KEY_FILE_SUFFIXES:
        return "a private key"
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
