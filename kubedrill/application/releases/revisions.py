"""Copy files as a git revision has them. The user's checkout and index stay as they are."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import tempfile
import weakref
from collections.abc import Sequence
from pathlib import Path

from kubedrill.application.sources import rendering
from kubedrill.errors import CommandFailed, InvalidSpec
from kubedrill.system import shell

_TIMEOUT = 120
_AS_FILES = "give the old version as files: --from DIRECTORY"
_LINK = "120000"
_SUBMODULE = "160000"
# With these settings, a temporary index would write into the repository, or lack files.
_OFF = ("core.splitIndex", "core.sparseCheckout", "core.fsmonitor")


class Revision:
    """A commit of the repository that some paths are in. Its copy lasts as long as this object.

    Raises:
        InvalidSpec: the first path is in no repository, or that lacks the commit or a submodule.
    """

    def __init__(self, name: str, paths: Sequence[str]) -> None:
        self.name = name
        directory = Path(tempfile.mkdtemp(prefix="kubedrill-"))
        weakref.finalize(self, shutil.rmtree, directory, ignore_errors=True)
        self._copy = directory / "files"
        self._index = directory / "index"
        neither = f"--from: '{name}' is no file, directory or git revision"
        if not shutil.which("git"):
            evidence = ["there is no command 'git' on this machine"]
            raise InvalidSpec(neither, evidence=evidence, todo=["install git", f"or {_AS_FILES}"])
        self._top = self._find_top(_resolve(paths[0]), neither)
        commit = self._git(
            self._top, "rev-parse", "--verify", "--end-of-options", f"{name}^{{commit}}"
        )
        if commit.status:
            todo = [f"if your clone is shallow, as in CI, fetch it first: {_advise_fetch(name)}"]
            raise InvalidSpec(neither, evidence=[f"repository: {self._top}"], todo=todo)
        self._commit = commit.stdout.strip()
        self.check_out(paths)

    def _find_top(self, path: Path, error: str) -> Path:
        """For a path in a submodule, a revision is one of the repository that the user is in."""
        inner = path if path.is_dir() else path.parent
        result = self._git(inner, "rev-parse", "--show-toplevel")
        if result.status:
            todo = ["for a revision, your files must be in a git repository", f"or {_AS_FILES}"]
            raise InvalidSpec(error, evidence=result.stderr.splitlines()[:3], todo=todo)
        top = Path(result.stdout.removesuffix("\n"))
        while not Path.cwd().is_relative_to(top):
            outer = self._git(top, "rev-parse", "--show-superproject-working-tree").stdout
            if not outer:
                break
            top = Path(outer.removesuffix("\n"))
        return top

    def find(self, path: str) -> str:
        """Return the copy of a path; '' if the revision lacks it."""
        inner = self._inside(path)
        exists = inner is not None and (self._copy / inner).exists()
        return str(self._copy / str(inner)) if exists else ""

    def is_tracked(self, path: str) -> bool:
        """Return whether git knows a path now. It does not know rendered files, or secrets."""
        if self._inside(path) is None:
            return False
        resolved = _resolve(path)  # asked from there, since it may be in a submodule
        start, name = (resolved, ".") if resolved.is_dir() else (resolved.parent, resolved.name)
        return bool(self._git(start, "ls-files", "--", name).stdout)

    def check_out(self, paths: Sequence[str]) -> None:
        """Copy further paths, with the submodules that they are in or have."""
        inner = [path for path in map(self._inside, paths) if path is not None]
        self._copy_tree(Path(), self._commit, inner)

    def _copy_tree(self, module: Path, commit: str, wanted: Sequence[Path]) -> None:
        """Copy files of the repository or one of its submodules. All paths start at the top."""
        repository = self._top / module
        starts = tuple(f"{path}/".removeprefix("./") for path in wanted)
        entries = []
        for line in self._require(repository, "ls-tree", "-r", "-z", commit).split("\0")[:-1]:
            about, _, name = line.partition("\t")
            entries.append((about.split(), name, f"{module}/{name}/".removeprefix("./")))
        chosen = [entry for entry in entries if entry[2].startswith(starts)]
        # Links and kustomizations lead to other files of the repository.
        has_links = any(about[0] == _LINK for about, _, _ in chosen)
        has_bases = any(Path(name).name in rendering.KUSTOMIZATIONS for _, name, _ in chosen)
        needs_all = has_links or has_bases
        names = [name for _, name, _ in (entries if needs_all else chosen)]
        self._require(repository, "read-tree", commit, own_index=True)
        flags = (f"--prefix={self._copy / module}/", "--force", "-z", "--stdin")
        stdin = "".join(f"{name}\0" for name in names)
        self._require(repository, "checkout-index", *flags, stdin=stdin, own_index=True)
        for (mode, _, recorded), name, path in entries:
            if mode != _SUBMODULE:
                continue
            is_wanted = path.startswith(starts) or any(start.startswith(path) for start in starts)
            if self._has_commit(module / name, recorded) and (is_wanted or needs_all):
                self._copy_tree(module / name, recorded, wanted if is_wanted else [module / name])
            elif is_wanted:
                raise self._lacks_submodule(module / name, recorded)

    def _has_commit(self, module: Path, commit: str) -> bool:
        is_there = (self._top / module / ".git").exists()
        return is_there and not self._git(self._top / module, "cat-file", "-e", commit).status

    def _lacks_submodule(self, module: Path, commit: str) -> InvalidSpec:
        command = ["git", "-C", str(self._top), "submodule", "update", "--init", "--recursive"]
        if (self._top / module / ".git").exists():
            command = ["git", "-C", str(self._top / module), "fetch", "origin", commit]
        what = f"--from: the submodule {module} of {self.name} is not available"
        return InvalidSpec(what, todo=[f"get it: {shlex.join(command)}", f"or {_AS_FILES}"])

    def _inside(self, path: str) -> Path | None:
        resolved = _resolve(path)
        is_inside = path != "-" and resolved.is_relative_to(self._top)
        return resolved.relative_to(self._top) if is_inside else None

    def _require(
        self, where: Path, *arguments: str, stdin: str = "", own_index: bool = False
    ) -> str:
        result = self._git(where, *arguments, stdin=stdin, own_index=own_index)
        if result.status:
            what = f"--from: git cannot read the files of {self.name}"
            raise InvalidSpec(what, evidence=result.stderr.splitlines()[-3:], todo=[_AS_FILES])
        return result.stdout

    def _git(
        self, where: Path, *arguments: str, stdin: str = "", own_index: bool = False
    ) -> shell.Result:
        settings = [word for key in _OFF for word in ("-c", f"{key}=false")]
        command = ["git", "--literal-pathspecs", *settings, "-C", str(where), *arguments]
        environment = {"GIT_INDEX_FILE": str(self._index)} if own_index else {}
        try:
            return shell.run(command, env=environment, stdin=stdin, check=False, timeout=_TIMEOUT)
        except CommandFailed as error:
            what = f"--from: git did not end within {_TIMEOUT} s"
            raise InvalidSpec(what, todo=[_AS_FILES]) from error


def _resolve(path: str) -> Path:
    return Path(os.path.realpath(Path(path).expanduser()))


def _advise_fetch(name: str) -> str:
    """Return a command that creates the name. A clone of one branch fetches no other by itself."""
    if re.fullmatch(r"[0-9a-f]{40}", name):
        return f"git fetch origin {name}"
    if re.search(r"[~^@]", name):
        return "git fetch --unshallow"
    branch = name.removeprefix("origin/")
    target = f"refs/remotes/{name}" if branch != name else name
    return shlex.join(["git", "fetch", "origin", f"{branch}:{target}"])
