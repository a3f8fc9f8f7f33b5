"""The fixes for manifests in files, as a kustomize component that has only the changed fields."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from kubedrill.application.metadata import api_group, key_of
from kubedrill.application.objects import Located
from kubedrill.application.sources.files import FIXES
from kubedrill.application.workloads import Inventory
from kubedrill.checkup.findings import Finding
from kubedrill.checkup.fixes import json_patch, patch_file
from kubedrill.errors import KubedrillError
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.system import dry_run, writable

_HEAD = f"""\
{FIXES}
# List this directory under `components` of a kustomization \
whose resources are the examined objects.
"""
_LONGEST_STEM = 200
# The `file` of an object that a fix adds.
FILE_OF_NEW = "the fixes"


def as_written(patch: Object, finding: Finding, inventory: Inventory) -> dict[str, Any]:
    """Return a copy of a patch, with a namespace only if the user's file names one."""
    # Unlike deepcopy, this shares no value, so that YAML has no aliases.
    copy: dict[str, Any] = json.loads(json.dumps(patch))
    target = inventory.by_key.get(key_of(patch), finding.subject)
    if isinstance(target, Located) and not target.names_namespace:
        del copy["metadata"]["namespace"]
    return copy


class _Fixes(NamedTuple):
    """New objects, and the JSON patch of each existing one, by kind, namespace and name."""

    new: dict[tuple[str, ...], Object]
    operations: dict[tuple[str, ...], list[Object]]


def _collect_fixes(findings: Sequence[Finding], inventory: Inventory) -> _Fixes:
    fixes = _Fixes({}, {})
    for finding in findings:
        for patch in finding.patches:
            if key_of(patch) not in inventory.by_key:
                fixes.new[key_of(patch)] = as_written(patch, finding, inventory)
    for key, patch in patch_file.by_object(findings).items():
        target = inventory.by_key.get(key)
        if isinstance(target, Located):
            fixes.operations[key] = json_patch.list_operations(target.written, patch)
    return fixes


def files(findings: Sequence[Finding], inventory: Inventory) -> dict[str, str]:
    """Return the names and texts of the component's files; none if no finding has a patch."""
    fixes = _collect_fixes(findings, inventory)
    contents = {**fixes.new, **fixes.operations}
    if not contents:
        return {}
    names = _name_files(contents)
    index = {
        "apiVersion": "kustomize.config.k8s.io/v1alpha1",
        "kind": "Component",
        "resources": [names[key] for key in fixes.new],
        "patches": [
            _build_patch_entry(names[key], inventory.by_key[key]) for key in fixes.operations
        ],
    }
    filled = {key: value for key, value in index.items() if value}
    texts = {names[key]: to_yaml([content]) for key, content in contents.items()}
    return {"kustomization.yaml": _HEAD + to_yaml([filled]), **texts}


def _build_patch_entry(file: str, item: Any) -> Object:
    """Return an entry of `patches`. kustomize reads the names in a target as patterns."""
    target = {
        "group": api_group(item),
        "kind": item["kind"],
        "name": item.name.replace(".", r"\."),
        # Without a namespace, the target would be the objects of that name in all namespaces.
        "namespace": item["metadata"]["namespace"] if item.names_namespace else "default",
    }
    return {"path": file, "target": target}


def apply(
    objects: Sequence[Located],
    findings: Sequence[Finding],
    inventory: Inventory,
) -> list[Located]:
    """Return the objects of an inventory as kustomize makes them with the component."""
    fixes = _collect_fixes(findings, inventory)
    by_origin = {}
    for key, operations in fixes.operations.items():
        target: Any = inventory.by_key[key]
        by_origin[id(target.written)] = operations
    fixed = []
    for item in objects:
        fixed.append(item.like(json_patch.apply(item, by_origin.get(id(item.written), ()))))
    for content in fixes.new.values():
        new = Located(content)
        new.file = FILE_OF_NEW
        new.names_namespace = "namespace" in content["metadata"]
        fixed.append(new)
    return fixed


def _name_files(keys: Iterable[tuple[str, ...]]) -> dict[tuple[str, ...], str]:
    """Return a file name for each object. Its own name is the user's text, and may be a path."""
    stems = {key: re.sub(r"[^\w-]", "_", "_".join(key).lower())[:_LONGEST_STEM] for key in keys}
    if len(set(stems.values())) < len(stems):
        stems = {key: f"{stem}_{number}" for number, (key, stem) in enumerate(stems.items())}
    return {key: f"{stem}.yaml" for key, stem in stems.items()}


def write(directory: Path, texts: Mapping[str, str]) -> None:
    """Write a component to a directory that is new or empty, or has this component already.

    Raises:
        KubedrillError: the directory has other content, which may be earlier fixes that are in use.
    """
    try:
        writable.require_directory(directory)
        existing_files = list(directory.iterdir()) if directory.exists() else []
        for file in existing_files:
            if file.name not in texts or file.read_bytes() != texts[file.name].encode():
                raise KubedrillError(
                    f"{directory} has other content; nothing was changed",
                    todo=["name a new directory, or delete this one if you do not use it"],
                )
        dry_run.stop_before_change()
        directory.mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (directory / name).write_bytes(text.encode())
    except OSError as error:
        message = f"{directory} cannot be written: {error.strerror}"
        raise KubedrillError(message, todo=["name another one"]) from error
