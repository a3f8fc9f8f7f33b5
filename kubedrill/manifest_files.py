"""Read the user's Kubernetes manifests from files, directories and standard input."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from kubedrill import config_file
from kubedrill.errors import InvalidSpec

MAX_MIB, MAX_FILES = 16, 1000
# Keys and values in all files, counting each use of an alias. Argo CD with its CRDs has a tenth of that.
MAX_VALUES = 1_000_000
STDIN = "standard input"
# Files of kubedrill's that may stand among manifests: the settings of a rehearsal, and a component with fixes.
SETTINGS, FIXES = "rehearse.yaml", "# Written by kubedrill checkup."
_SUFFIXES = (".yaml", ".yml", ".json")
_STDIN = "-"
# Deeper than any object of Kubernetes, and far from what overflows the parser's stack.
_DEPTH = 200
_KUSTOMIZE = "render it first, and pass the result as '-': kubectl kustomize DIRECTORY"
_HELM = "render a chart first, and pass the result as '-': helm template NAME CHART"


@dataclass(frozen=True)
class Manifest:
    """The text of one file with Kubernetes objects. `name` is its path as the user wrote it."""

    name: str
    text: str


def read(paths: Sequence[str]) -> list[Manifest]:
    """Return the manifests at some paths, in order. Directories are searched at any depth; '-' is standard input.

    Raises:
        InvalidSpec: a path has no manifest, a file holds something else, or all together exceed the limits.
    """
    if list(paths).count(_STDIN) > 1:
        raise InvalidSpec("standard input can be read only once", todo=["write '-' once"])
    found, left, values = list[Manifest](), MAX_MIB << 20, [MAX_VALUES]
    for path in paths:
        before = len(found)
        for name in _files(path):
            data = _bytes(name, left + 1)
            left -= len(data)
            if left < 0 or len(found) == MAX_FILES:
                raise InvalidSpec(
                    f"manifests may have {MAX_MIB} MiB and {MAX_FILES} files in all; {name} is beyond that",
                    todo=["name fewer files, and apply the others with kubectl"],
                )
            shown = STDIN if name == _STDIN else name
            manifest = Manifest(shown, _without_json_tabs(config_file.decoded(data, shown)))
            found += [manifest] if _count_objects(manifest, values) else []
        if len(found) == before:
            raise InvalidSpec(
                f"there is no Kubernetes object in {STDIN if path == _STDIN else path}",
                todo=[f"name a file, or a directory with files that end with {', '.join(_SUFFIXES)}"],
            )
    return found


def _files(path: str) -> Iterator[str]:
    folder = Path(path).expanduser()
    if path in (_STDIN, "") or not folder.is_dir():
        yield path
        return
    for one in sorted(folder.iterdir()):
        # Links to directories may form a circle.
        wanted = not one.is_symlink() if one.is_dir() else one.suffix.lower() in _SUFFIXES
        if wanted and not one.name.startswith(".") and one.name != SETTINGS and not _has_fixes(one):
            yield from _files(str(one))


def _has_fixes(folder: Path) -> bool:
    file = folder / "kustomization.yaml"
    return file.is_file() and _bytes(str(file), len(FIXES)) == FIXES.encode()


def _bytes(name: str, most: int) -> bytes:
    try:
        if name == _STDIN:
            return sys.stdin.buffer.read(most)
        with Path(name).expanduser().open("rb") as file:
            return file.read(most)
    except OSError as error:
        todo = ["download it first"] if "://" in name else []
        raise InvalidSpec(f"cannot read the manifest '{name}'", evidence=[str(error)], todo=todo) from error


def _without_json_tabs(text: str) -> str:
    """Return JSON with spaces for its tabs, which YAML parsers refuse. Other text stays as it is."""
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return text
    return text.replace("\t", " ")


def _count_objects(manifest: Manifest, values: list[int]) -> int:
    """Return the number of objects in a file. Raise if it holds anything else."""
    try:
        values[0] -= _count_values(manifest, values[0])
        documents = list(yaml.compose_all(manifest.text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)))
    except yaml.YAMLError as error:
        raise not_yaml(manifest, error) from None
    objects = [one for one in documents if one.tag != "tag:yaml.org,2002:null"]
    for one in objects:
        pairs = one.value if isinstance(one, yaml.MappingNode) else ()
        keys = {key.value: value.value for key, value in pairs if isinstance(key, yaml.ScalarNode)}
        if keys.get("kind") == "Kustomization" or Path(manifest.name).stem == "kustomization":
            raise _invalid(manifest, one.start_mark.line, "a kustomization is no manifest", _KUSTOMIZE)
        if not (keys.get("apiVersion") and keys.get("kind")):
            raise _invalid(manifest, one.start_mark.line, "no Kubernetes object: it needs apiVersion and kind")
    return len(objects)


def _count_values(manifest: Manifest, most: int) -> int:
    """Return the number of keys and values with all aliases expanded. Raise at a limit, or at a template's braces."""
    count, anchors, before = 0, dict[str, tuple[int, int]](), (-1, -1)
    # For each collection that is open: its anchor, the count at its start, and the deepest level in it.
    stack: list[list[Any]] = [[None, 0, 0]]
    for event in yaml.parse(manifest.text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
        line, depth = event.start_mark.line if event.start_mark else 0, len(stack) - 1
        if isinstance(event, yaml.ScalarEvent):
            count += 1
            if event.anchor:
                anchors[event.anchor] = (1, 0)
        elif isinstance(event, yaml.CollectionStartEvent):
            if isinstance(event, yaml.MappingStartEvent) and event.flow_style and event.start_mark:
                if before == (line, event.start_mark.column - 1):
                    raise _invalid(manifest, line, "a template that was not rendered")
                before = (line, event.start_mark.column)
            anchors.pop(event.anchor or "", None)
            stack.append([event.anchor, count, depth := depth + 1])
            count += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, start, deepest = stack.pop()
            anchors[anchor], depth = (count - start, deepest - depth + 1), deepest
        elif isinstance(event, yaml.AliasEvent):
            if event.anchor not in anchors:
                raise _invalid(manifest, line, f"the alias *{event.anchor} has no complete anchor before it")
            count, depth = count + anchors[event.anchor][0], depth + anchors[event.anchor][1]
        stack[-1][2] = max(stack[-1][2], depth)
        if depth > _DEPTH:
            raise _invalid(manifest, line, f"nested more than {_DEPTH} levels deep")
        if count > most:
            raise _invalid(manifest, line, f"manifests may have {MAX_VALUES} values in all, with aliases expanded")
    return count


def not_yaml(manifest: Manifest, error: yaml.YAMLError) -> InvalidSpec:
    """Return the error for a text that the parser refuses."""
    mark = getattr(error, "problem_mark", None)
    line = mark.line if mark else manifest.text.count("\n", 0, getattr(error, "position", 0))
    # The parser may notice a template's braces only some lines later.
    lines = manifest.text.splitlines()[: line + 1]
    for number in range(max(0, len(lines) - 4), len(lines)):
        if re.match(r"[\s-]*([^\s#'\"]+:\s+[^#'\"]*)?\{\{", lines[number]):
            return _invalid(manifest, number, "a template that was not rendered")
    return _invalid(manifest, line, f"not YAML: {getattr(error, 'problem', None) or str(error).splitlines()[0]}")


def _invalid(manifest: Manifest, line: int, why: str, todo: str = "") -> InvalidSpec:
    """Return the error for a place in a file. `line` counts from 0."""
    chart = "{{" in manifest.text or Path(manifest.name).name in ("Chart.yaml", "values.yaml")
    return InvalidSpec(
        f"{manifest.name}, line {line + 1}: {why}",
        todo=[todo or (_HELM if chart else "correct the file, or leave it out")],
    )
