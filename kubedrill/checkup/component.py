"""The fixes for manifests in files, as a kustomize component that has only the changed fields."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.checkup import patch_file
from kubedrill.checkup.findings import Finding
from kubedrill.checkup.workloads import Inventory
from kubedrill.errors import KubedrillError
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.manifest_files import FIXES
from kubedrill.manifest_objects import Located

_HEAD = (
    f"{FIXES}\n# List this directory under `components` of a kustomization whose resources are the examined objects.\n"
)


def as_written(patch: Object, found: Finding, there: Inventory) -> dict[str, Any]:
    """Return a patch without its namespace if the file names none. kustomize would not find its object otherwise."""
    target = there.by_key.get(patch_file.key_of(patch), found.subject)
    named = not isinstance(target, Located) or target.names_namespace
    about = {key: value for key, value in patch["metadata"].items() if key != "namespace" or named}
    # A copy, so that YAML has no aliases.
    copied: dict[str, Any] = json.loads(json.dumps({**patch, "metadata": about}))
    return copied


def files(findings: Sequence[Finding], there: Inventory) -> dict[str, str]:
    """Return the names and texts of the component's files; none if no finding has a patch."""
    origins = {patch_file.key_of(patch): one for one in findings for patch in one.patches}
    made = {key: as_written(patch, origins[key], there) for key, patch in patch_file.by_object(findings).items()}
    # Names of objects are the user's text, so they do not become paths unchecked.
    names = {key: "".join(c if c.isalnum() or c == "-" else "_" for c in "_".join(key).lower())[:200] for key in made}
    if len(set(names.values())) < len(names):
        names = {key: f"{name}_{number}" for number, (key, name) in enumerate(names.items())}
    lists = {
        "resources": [f"{names[key]}.yaml" for key in made if key not in there.by_key],
        "patches": [{"path": f"{names[key]}.yaml"} for key in made if key in there.by_key],
    }
    index = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component"}
    index_text = _HEAD + to_yaml([{**index, **{key: value for key, value in lists.items() if value}}])
    texts = {f"{names[key]}.yaml": to_yaml([patch]) for key, patch in made.items()}
    return {"kustomization.yaml": index_text, **texts} if made else {}


def write(folder: Path, texts: Mapping[str, str]) -> None:
    """Write a component to a directory that is new or empty, or has this component already.

    Raises:
        KubedrillError: the directory has other content, which may be earlier fixes that are in use.
    """
    try:
        there = {one.name: one for one in folder.iterdir()} if folder.exists() else {}
        if any(name not in texts or one.read_bytes() != texts[name].encode() for name, one in there.items()):
            raise KubedrillError(
                f"{folder} has other content; nothing was changed",
                todo=["name a new directory, or delete this one if you do not use it"],
            )
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (folder / name).write_bytes(text.encode())
    except OSError as error:
        raise KubedrillError(f"{folder} cannot be written: {error.strerror}", todo=["name another one"]) from error
