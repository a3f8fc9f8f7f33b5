"""Look at directories of a node, running or not."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Sequence
from pathlib import PurePosixPath

from kubedrill.errors import NoAnswer, NotFound
from kubedrill.providers.base import Node

MISSING, EMPTY, FILES = "missing", "empty", "files"
_LOOK = (
    f'for path; do if [ ! -e "$path" ]; then echo {MISSING}; '
    # A device counts, too: a `local` volume may be one.
    f"""elif [ -n "$(find -H "$path" '(' -type f -o -type b ')' -print -quit)" ]; then echo {FILES}; """
    f"else echo {EMPTY}; fi; done"
)
_LIST = '[ ! -d "$1" ] || find "$1" -mindepth 1 -maxdepth 1'


def contents(node: Node, paths: Sequence[str], timeout: float = 60) -> dict[str, str]:
    """Return for each absolute path whether it is MISSING, EMPTY, or has FILES at any depth.

    If the node is not running, each directory is read completely.
    """
    if not paths:
        return {}
    if node.state() == "running":
        said = node.run(["sh", "-c", _LOOK, "sh", *paths], show=False, timeout=timeout).stdout
        return dict(zip(paths, said.split(), strict=True))
    found = {path: _members(node, path) for path in paths}
    return {
        path: FILES if any(one.isfile() for one in its) else EMPTY if its else MISSING for path, its in found.items()
    }


def filled(node: Node, directory: str) -> list[str]:
    """Return the paths of a directory's entries that have files."""
    if node.state() == "running":
        entries = node.run(["sh", "-c", _LIST, "sh", directory], show=False, timeout=60).stdout.splitlines()
        return sorted(path for path, content in contents(node, entries).items() if content == FILES)
    files = [PurePosixPath(one.name).parts for one in _members(node, directory) if one.isfile()]
    return sorted({f"{directory}/{parts[1]}" for parts in files if len(parts) > 1})


def _members(node: Node, path: str) -> list[tarfile.TarInfo]:
    try:
        tree = node.read_tree(path)
    except NoAnswer:
        raise
    except NotFound:
        return []
    with tarfile.open(fileobj=io.BytesIO(tree)) as tar:
        return tar.getmembers()
