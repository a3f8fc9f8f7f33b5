"""Refuse keys without a value, which a template with an unset variable leaves.

The check reads files, and not the models: stored settings have null and '' for their defaults.
"""

from collections.abc import Iterable, Iterator, Mapping

from kubedrill.cluster.config.config_file import ConfigFile, normalize_key
from kubedrill.system.documents.limits import shorten_problems
from kubedrill.system.errors import InvalidSpec

_KeyPath = tuple[object, ...]


def require_values(file: ConfigFile) -> None:
    """Raise if a key or an item in a cluster's file of kubedrill has no value."""
    paths = [path for path, value in _walk(file.content) if not _may_stay(path, value)]
    if paths:
        raise build_error(file, paths)


def require_no_blanks(file: ConfigFile) -> None:
    """Raise if a key has nothing after its colon. kubedrill itself writes null or '' there."""
    paths = [path for path, _ in _walk(file.content) if file.is_blank(path)]
    if paths:
        raise build_error(file, paths)


def build_error(file: ConfigFile, paths: Iterable[_KeyPath]) -> InvalidSpec:
    problems = (file.at_line(path, f"{_name_key(path)} has no value") for path in paths)
    return InvalidSpec(
        f"invalid cluster configuration ({file.name})",
        evidence=shorten_problems(problems),
        todo=["nothing was created; give each such key a value, or leave it out"],
    )


def _walk(value: object, path: _KeyPath = ()) -> Iterator[tuple[_KeyPath, object]]:
    """Yield the path and the value of each null and each blank text, at any depth."""
    if isinstance(value, Mapping):
        for key, child in value.items():
            yield from _walk(child, (*path, key))
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from _walk(child, (*path, index))
    elif value is None or (isinstance(value, str) and not value.strip()):
        yield path, value


def _may_stay(path: _KeyPath, value: object) -> bool:
    """Return whether an empty value reaches Kubernetes as it is, and so becomes no default."""
    match [normalize_key(key) for key in path]:
        case ["nodes", _, "labels", _]:
            return True
        case ["extraargs", _, _, *_]:
            return value is not None
    return False


def _name_key(path: _KeyPath) -> str:
    # People count the items of a list from 1.
    return ".".join(str(key + 1 if isinstance(key, int) else key) for key in path)
