"""Read the user's Kubernetes manifests from files, directories and standard input."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from kubedrill import config_file
from kubedrill.errors import InvalidSpec

MAX_MIB, MAX_FILES = 16, 1000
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
    found, left = list[Manifest](), MAX_MIB << 20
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
            shown = "standard input" if name == _STDIN else name
            manifest = Manifest(shown, _without_json_tabs(config_file.decoded(data, shown)))
            found += [manifest] if _count_objects(manifest) else []
        if len(found) == before:
            raise InvalidSpec(
                f"there is no Kubernetes object in {'standard input' if path == _STDIN else path}",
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
        if wanted and not one.name.startswith("."):
            yield from _files(str(one))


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


def _count_objects(manifest: Manifest) -> int:
    """Return the number of objects in a file. Raise if it holds anything else."""
    try:
        _require_shallow(manifest)
        documents = list(yaml.compose_all(manifest.text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)))
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        why = f"not YAML: {getattr(error, 'problem', None) or error}"
        raise _invalid(manifest, mark.line if mark else 0, why) from None
    objects = [one for one in documents if one.tag != "tag:yaml.org,2002:null"]
    for one in objects:
        pairs = one.value if isinstance(one, yaml.MappingNode) else ()
        keys = {key.value: value.value for key, value in pairs if isinstance(key, yaml.ScalarNode)}
        if keys.get("kind") == "Kustomization" or Path(manifest.name).stem == "kustomization":
            raise _invalid(manifest, one.start_mark.line, "a kustomization is no manifest", _KUSTOMIZE)
        if not (keys.get("apiVersion") and keys.get("kind")):
            raise _invalid(manifest, one.start_mark.line, "no Kubernetes object: it needs apiVersion and kind")
    return len(objects)


def _require_shallow(manifest: Manifest) -> None:
    depth = 0
    for event in yaml.parse(manifest.text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > _DEPTH:
            raise _invalid(
                manifest, event.start_mark.line if event.start_mark else 0, f"nested more than {_DEPTH} levels deep"
            )


def _invalid(manifest: Manifest, line: int, why: str, todo: str = "") -> InvalidSpec:
    """Return the error for a place in a file. `line` counts from 0."""
    chart = "{{" in manifest.text or Path(manifest.name).name in ("Chart.yaml", "values.yaml")
    return InvalidSpec(
        f"{manifest.name}, line {line + 1}: {why}",
        todo=[todo or (_HELM if chart else "correct the file, or leave it out")],
    )
