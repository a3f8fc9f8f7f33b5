"""Read the user's load balancer configuration from a directory."""

import os
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.production.endpoint.parts import SetUpParts, advise_rendered_file, list_node_words
from kubedrill.production.endpoint.syntax import MAIN_FILES, ConfigSource, Files
from kubedrill.system.documents import reading
from kubedrill.system.documents.limits import LOAD_BALANCER
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import user_data
from kubedrill.system.paths import expand_home

DEFAULT = "default"
# The set-ups that ship with kubedrill, as subdirectories of SHIPPED.
NAMES = (DEFAULT, "kubeadm", "keepalived", "kubespray")
SHIPPED = Path(__file__).parent / "setups"
# Advice for error messages.
SEE_THE_GUIDE = "see docs/guides/load-balancer.md"
_MAX_ENTRIES = 200
# Stands for the path of keepalived.conf in a set-up without one, which has a single set of files.
_NO_KEEPALIVED = ""
# Matches {{ x }}, {% or <name> in a line, unless a comment or a quote begins before it.
_PLACEHOLDER = re.compile(r"^[^#!\"']*?(\{\{.*?\}\}|\{%|<[A-Za-z][\w -]*>)")


@dataclass(frozen=True)
class SetUp:
    """The files of a load balancer configuration, grouped by node.

    Args:
        name: the value of `--endpoint`.
        files_of_nodes: one set of files for each node that has its own keepalived.conf.
        common: the files for all other nodes; may be empty.
        unused: the paths of files that no configuration refers to. They are not copied to nodes.
    """

    name: str
    directory: Path
    files_of_nodes: tuple[Files, ...]
    common: Files
    unused: tuple[str, ...]

    def __hash__(self) -> int:
        # Dictionaries have no hash. Equality still compares the content of all files.
        return hash(self.name)


def read(name: str) -> SetUp:
    """Return the set-up that `--endpoint` names: one of NAMES, or the path of a directory."""
    if not name:
        raise InvalidSpec("--endpoint is empty", todo=[SEE_THE_GUIDE])
    directory = SHIPPED / name if name in NAMES else expand_home(name)
    try:
        if directory.is_dir():
            return _read_directory(name, directory)
        if directory.exists():
            todo = [
                f"name its directory: --endpoint {shlex.quote(str(directory.absolute().parent))}"
            ]
            raise InvalidSpec(f"--endpoint takes a directory, and {name} is a file", todo=todo)
    except OSError as error:
        raise InvalidSpec(f"cannot read the set-up {name}", evidence=[str(error)]) from error
    raise InvalidSpec(
        f"there is no set-up or directory '{name}'{did_you_mean(name, NAMES)}",
        todo=[SEE_THE_GUIDE],
    )


def _read_directory(name: str, directory: Path) -> SetUp:
    paths = _list_paths(directory)
    parts = SetUpParts({path: _read_start(directory / path) for path in paths})
    keepalived_files = parts.list_keepalived_files()
    if not keepalived_files:
        keepalived_files = [_NO_KEEPALIVED]
    files_by_node = {
        keepalived: _read_files(directory, parts.collect_node_files(keepalived))
        for keepalived in keepalived_files
    }
    used_paths: set[str] = set()
    for files in files_by_node.values():
        used_paths.update(source.path for source in files.values())
    parts.require_used(used_paths)
    if not used_paths:
        names = ", ".join(MAIN_FILES.values())
        raise InvalidSpec(f"{name} has none of these files: {names}", todo=[SEE_THE_GUIDE])
    # A keepalived.conf is for all nodes if its path has no word that could name a node.
    for_all_nodes = [
        keepalived for keepalived in keepalived_files if not list_node_words(keepalived)
    ]
    common = files_by_node.pop(for_all_nodes[0]) if for_all_nodes else {}
    unused = tuple(path for path in paths if path not in used_paths)
    return SetUp(name, directory, tuple(files_by_node.values()), common, unused)


def _list_paths(directory: Path) -> list[str]:
    """Return the relative paths of all files below a directory, without hidden ones."""
    paths = []
    entries = 0
    for parent, directories, names in os.walk(directory):
        directories[:] = [name for name in directories if not name.startswith(".")]
        entries += len(directories) + len(names)
        if entries > _MAX_ENTRIES:
            raise InvalidSpec(
                f"{directory} has more than {_MAX_ENTRIES} files",
                todo=["copy the load balancer's files into a directory of their own"],
            )
        for name in names:
            file = Path(parent, name)
            if file.is_file() and not name.startswith("."):
                paths.append(file.relative_to(directory).as_posix())
    return sorted(paths)


def _read_start(file: Path) -> str:
    """Return the start of a file as text, to recognize its type; '' if it is unreadable."""
    if not os.access(file, os.R_OK):
        return ""
    return _unify_line_ends(reading.decode(reading.read_start(file, LOAD_BALANCER.max_bytes)))


def _unify_line_ends(text: str) -> str:
    return re.sub(r"\r\n?", "\n", text)


def _read_files(directory: Path, paths: dict[str, str]) -> Files:
    """Read one node's files. `paths` maps each name on the node to a path in the directory."""
    files = {name: _read_file(directory, path) for name, path in paths.items()}
    for program, name in MAIN_FILES.items():
        if name in files:
            _refuse_template(files[name], program)
    return files


def _read_file(directory: Path, path: str) -> ConfigSource:
    file = directory / path
    text = _unify_line_ends(reading.read_text(file, LOAD_BALANCER))
    if "\0" in text:
        raise InvalidSpec(f"{file} is no text in UTF-8", todo=["binaries cannot be used"])
    reading.require_unicode(text, str(file), comment_signs="#!")
    user_data.register(text)
    return ConfigSource(path, text.removesuffix("\n") + "\n")


def _refuse_template(source: ConfigSource, program: str) -> None:
    """Raise InvalidSpec if a file is an unrendered template."""
    for number, line in enumerate(source.text.split("\n"), 1):
        # Log formats and passwords may legitimately contain such characters.
        if _PLACEHOLDER.match(line) and not re.search("log|auth", line):
            raise InvalidSpec(
                f"{source.path}:{number} has a placeholder of a template",
                todo=[advise_rendered_file(program)],
            )
