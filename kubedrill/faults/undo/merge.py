"""Take a fault's change out of a text that somebody has edited since. Pure functions.

There are three versions: `before` the fault, as `written` by the fault, and the `current` one. The
result is the current version without the difference between the first two. If a value of the
fault's was replaced since, the fault's change is gone already, and the newer value stays.
"""

from __future__ import annotations

import contextlib
from difflib import SequenceMatcher
from typing import Any

import yaml

from kubedrill.kube import yaml_text

_MISSING: Any = object()
# A range of lines, and the lines that replace it.
_Hunk = tuple[int, int, tuple[str, ...]]


class Overlap(Exception):
    """The later edits cannot be told apart from the fault's change."""


def take_back(before: str, written: str, current: str) -> str:
    """Return the current text without the fault's change.

    YAML is compared by its data, so another tool may have rewritten it. Other text is compared by
    its lines.

    Raises:
        Overlap: that is impossible.
    """
    if current in (before, written):
        return before
    old, ours = _load(before), _load(written)
    if old is None or ours is None or old == ours:
        return _merge_lines(before, written, current)
    theirs = _load(current)
    if theirs is None:
        raise Overlap
    merged = _merge(old, ours, theirs)
    edited = yaml_text.edit(current, merged)
    if edited is None or (_has_sound_volumes(old) and not _has_sound_volumes(merged)):
        raise Overlap
    return edited


def _has_sound_volumes(pod: Any) -> bool:
    """Return whether a pod's volumes and mounts fit together, as a kubelet demands."""
    try:
        volumes = pod["spec"].get("volumes") or []
        names = [volume["name"] for volume in volumes]
        for container in [*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or [])]:
            mounts = container.get("volumeMounts") or []
            if len({mount["mountPath"] for mount in mounts if mount["name"] in names}) != len(
                mounts
            ):
                return False
        has_paths = all(volume["hostPath"]["path"] for volume in volumes if "hostPath" in volume)
        return (
            has_paths
            and len(set(names)) == len(names)
            and all(len(volume) <= 2 for volume in volumes)
        )
    except (KeyError, TypeError, AttributeError):
        return False


def _load(text: str) -> dict[Any, Any] | None:
    with contextlib.suppress(yaml.YAMLError, ValueError):
        data = yaml.safe_load(text)
        if isinstance(data, dict):
            return data
    return None


def _merge(before: Any, written: Any, current: Any) -> Any:
    if before == written:
        return current
    if current == written:
        return before
    versions = (before, written, current)
    kinds = {type(version) for version in versions if version is not _MISSING}
    if current is _MISSING:
        return current
    if kinds == {dict}:
        return _merge_mappings(*({} if version is _MISSING else version for version in versions))
    if kinds == {list}:
        return _merge_lists(*([] if version is _MISSING else version for version in versions))
    if all(isinstance(version, str) for version in versions) and "\n" in before:
        return take_back(before, written, current)
    return current


def _merge_mappings(before: Any, written: Any, current: Any) -> dict[Any, Any]:
    merged = {}
    for key in {**current, **before}:
        value = _merge(*(version.get(key, _MISSING) for version in (before, written, current)))
        if value is not _MISSING:
            merged[key] = value
    return merged


def _merge_lists(before: list[Any], written: list[Any], current: list[Any]) -> list[Any]:
    """Merge items with names, such as volumes, by their names. Merge others by their values."""
    by_name = [_index_by_name(version) for version in (before, written, current)]
    if None not in by_name:
        old, ours, theirs = (items or {} for items in by_name)
        # What is left of an item that the fault added would have no name.
        later = {name: item for name, item in theirs.items() if name in old or name not in ours}
        return list(_merge_mappings(old, ours, later).values())
    merged = [item for item in current if item in before or item not in written]
    set_anew = {_name_flag(item) for item in current if item not in written}
    for index, item in enumerate(before):
        if item not in written and _name_flag(item) not in set_anew:
            earlier = [merged.index(other) + 1 for other in before[:index] if other in merged]
            merged.insert(earlier[-1] if earlier else 0, item)
    return merged


def _index_by_name(items: list[Any]) -> dict[str, Any] | None:
    named = {str(item["name"]): item for item in items if isinstance(item, dict) and "name" in item}
    return named if len(named) == len(items) else None


def _name_flag(item: Any) -> str:
    """Return '--v' for '--v=2'. An item that is no flag is its own name."""
    is_flag = isinstance(item, str) and item.startswith("-")
    return item.partition("=")[0] if is_flag else repr(item)


def _merge_lines(before: str, written: str, current: str) -> str:
    lines = written.splitlines(keepends=True)
    hunks = sorted({*_find_hunks(lines, before), *_find_hunks(lines, current)})
    merged: list[str] = []
    previous = (-1, 0)
    for start, end, replacement in hunks:
        if start < previous[1] or (start, end) == previous:
            raise Overlap
        merged += [*lines[previous[1] : start], *replacement]
        previous = (start, end)
    merged += lines[previous[1] :]
    if any(not line.endswith("\n") for line in merged[:-1]):  # two lines would become one
        raise Overlap
    return "".join(merged)


def _find_hunks(lines: list[str], text: str) -> list[_Hunk]:
    other = text.splitlines(keepends=True)
    opcodes = SequenceMatcher(None, lines, other, autojunk=False).get_opcodes()
    return [
        (start, end, tuple(other[first:last]))
        for kind, start, end, first, last in opcodes
        if kind != "equal"
    ]
