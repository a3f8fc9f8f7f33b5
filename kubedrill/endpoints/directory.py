"""Read a set-up: a directory with the files of HAProxy, keepalived or nginx, and their scripts."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from kubedrill.config.spec import nearest
from kubedrill.endpoints.syntax import KEEPALIVED, MAIN_FILES, ConfigSource, Files, is_included
from kubedrill.errors import InvalidSpec

DEFAULT = "default"
NAMES = (DEFAULT, "kubeadm", "keepalived", "kubespray")
SHIPPED = Path(__file__).parent / "setups"
GUIDE = "see docs/test-your-load-balancer.md"
_MOST_ENTRIES, _MOST_KIB = 200, 256
_VRRP = MAIN_FILES[KEEPALIVED]
_OF_A_NODE = re.compile(r"keepalived[-_.].+\.conf|keepalived\d+\.conf|.+[-_.]keepalived\.conf")
_PLACEHOLDER = re.compile(r"^[^#!\"']*?(\{\{.*?\}\}|\{%|<[A-Za-z][\w -]*>)")


@dataclass(frozen=True)
class SetUp:
    """The files of an API endpoint.

    Args:
        of_nodes: all files of each node that has a keepalived.conf of its own.
        common: the files of any other node.
        unused: the paths that no file names. They are not read.
    """

    name: str
    directory: Path
    of_nodes: tuple[Files, ...]
    common: Files
    unused: tuple[str, ...]


def read(name: str) -> SetUp:
    """Return the set-up of `--endpoint`.

    Raises:
        InvalidSpec: the directory is missing, too large, or has no file of a known program.
    """
    if not name:
        raise InvalidSpec("--endpoint is empty", todo=[GUIDE])
    directory = SHIPPED / name if name in NAMES else Path(name).expanduser()
    try:
        if directory.is_dir():
            return _read(name, directory)
        if directory.exists():
            todo = [f"name its directory: --endpoint {directory.absolute().parent}"]
            raise InvalidSpec(f"--endpoint takes a directory, and {name} is a file", todo=todo)
    except OSError as error:
        raise InvalidSpec(f"cannot read the set-up {name}", evidence=[str(error)]) from error
    raise InvalidSpec(
        f"there is no set-up or directory '{name}'{nearest(name, NAMES)}",
        todo=[GUIDE],
    )


def _read(name: str, directory: Path) -> SetUp:
    paths = _list_paths(directory)
    mains = [path for path in paths if path.endswith(f"/{_VRRP}") or _OF_A_NODE.fullmatch(path)]
    # A copy of /etc has a directory for each program.
    shared = {path: path for path in paths if path not in mains}
    for path in paths:
        program, _, rest = path.partition("/")
        if program in MAIN_FILES and rest:
            shared.pop(path, None)
            shared.setdefault(rest, path)
    of_nodes = []
    for main in mains:
        if main == shared.get(_VRRP):
            continue
        prefix = f"{PurePosixPath(main).parent}/"
        own = {path.removeprefix(prefix): path for path in paths if path.startswith(prefix)}
        of_nodes.append(_read_used(directory, {**shared, **own, _VRRP: main}))
    common = _read_used(directory, shared)
    if not common and not of_nodes:
        names = ", ".join(MAIN_FILES.values())
        raise InvalidSpec(f"{name} has none of these files: {names}", todo=[GUIDE])
    used = {source.path for files in (common, *of_nodes) for source in files.values()}
    unused = tuple(path for path in paths if path not in used)
    return SetUp(name, directory, tuple(of_nodes), common, unused)


def _list_paths(directory: Path) -> list[str]:
    paths = []
    entries = 0
    for parent, directories, names in os.walk(directory):
        directories[:] = [name for name in directories if not name.startswith(".")]
        entries += len(directories) + len(names)
        if entries > _MOST_ENTRIES:
            raise InvalidSpec(
                f"{directory} has more than {_MOST_ENTRIES} files",
                todo=["copy the load balancer's files into a directory of their own"],
            )
        for name in names:
            file = Path(parent, name)
            if file.is_file() and not name.startswith("."):
                paths.append(file.relative_to(directory).as_posix())
    return sorted(paths)


def _read_used(directory: Path, paths: dict[str, str]) -> Files:
    """Read the main files, and each file that a read one names. A stray key stays on the host."""
    files: dict[str, ConfigSource] = {}
    waiting = [name for name in MAIN_FILES.values() if name in paths]
    for name in waiting:
        source = files[name] = _read_file(directory, paths[name])
        if name in MAIN_FILES.values():
            _refuse_template(source)
        text = re.sub(r"(?m)^[ \t]*[#!].*", "", source.text)
        named = set(re.findall(r"[\w.+@-]+", text)) - set(MAIN_FILES.values())
        patterns = re.findall(r"\binclude\s+[\"']?([^\s;\"']+)", text)
        for other in paths:
            is_named = PurePosixPath(other).name in named
            is_used = is_named or any(is_included(other, pattern) for pattern in patterns)
            if is_used and other not in waiting:
                waiting.append(other)
    return files


def _read_file(directory: Path, path: str) -> ConfigSource:
    file = directory / path
    if file.stat().st_size > _MOST_KIB * 1024:
        raise InvalidSpec(f"{file} is larger than {_MOST_KIB} KiB")
    text = file.read_text(encoding="utf-8-sig", errors="replace")
    if "\0" in text:
        raise InvalidSpec(f"{file} is no text in UTF-8", todo=["binaries cannot be used"])
    return ConfigSource(path, text.removesuffix("\n") + "\n")


def _refuse_template(source: ConfigSource) -> None:
    for number, line in enumerate(source.text.split("\n"), 1):
        if _PLACEHOLDER.match(line) and "log" not in line:
            raise InvalidSpec(
                f"{source.path}:{number} has a placeholder of a template",
                todo=["use the file as it is on your server"],
            )
