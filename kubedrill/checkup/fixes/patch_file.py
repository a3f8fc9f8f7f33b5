"""The file of `checkup --patch`: only the changed fields, in a form safe for `kubectl apply`.

A whole object would bring back the image and the replicas of the day on which the file was written.
A plain part of an object would not do either: `kubectl apply` deletes the fields that its last file
had, and records the part as that file. kubectl builds its request by merging the changes into those
deletions, and two directives of strategic merge patches steer this merge (k8s.io/apimachinery,
CreateThreeWayMergePatch):

    spec: {$patch: replace}       the changes replace the deletions
    metadata: {$patch: delete}    the request has no metadata, so the user's own record stays

Neither directive reaches the API server. If another tool sends them, the API server refuses the
object, since it then lacks a name.
"""

from __future__ import annotations

import itertools
import os
import shutil
import stat
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.application.metadata import APPLIED, annotations_of, key_of
from kubedrill.application.workloads import Inventory
from kubedrill.checkup.findings import Finding
from kubedrill.errors import KubedrillError
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.system import dry_run, writable

_HEAD = """\
# Written by kubedrill checkup.
# It has only the fields that change. The lines with $patch make `kubectl apply` \
leave all other fields alone.
# Copy the fields, but not these lines, into your own manifests.
"""
# The keys by which Kubernetes merges the lists that patches have.
_MERGE_KEYS = ("name", "topologyKey")


def text(findings: Sequence[Finding], inventory: Inventory) -> str:
    """Return the patches of findings as YAML, one document for each object; '' for none."""
    live = dict(inventory.by_key)
    for workload in inventory.workloads:
        if workload.autoscaler:
            live[key_of(workload.autoscaler)] = workload.autoscaler
    documents = []
    for key, patch in by_object(findings).items():
        documents.append(_for_apply(patch, live[key]) if key in live else patch)
    return _HEAD + to_yaml(documents) if documents else ""


def by_object(findings: Sequence[Finding]) -> dict[tuple[str, ...], Object]:
    """Return one patch for each object, by `key_of`."""
    patches: dict[tuple[str, ...], Object] = {}
    for finding in findings:
        for patch in finding.patches:
            patches[key_of(patch)] = merged(patches.get(key_of(patch)), patch)
    return patches


def write(file: Path, content: str) -> Path | None:
    """Write a file that only its owner may read. If it had other content, return its copy."""
    try:
        writable.require_file(file)
        dry_run.stop_before_change()
        backup = _back_up(file, content)
        with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT, 0o600), "w") as sink:
            if stat.S_ISREG(os.fstat(sink.fileno()).st_mode):
                os.fchmod(sink.fileno(), 0o600)
                sink.truncate()
            sink.write(content)
    except OSError as error:
        message = f"{file} cannot be written: {error.strerror}"
        raise KubedrillError(message, todo=["name another file"]) from error
    return backup


def _back_up(file: Path, content: str) -> Path | None:
    """Copy what would be lost: `--patch shop.yaml` may name a manifest, or an edited patch."""
    if not file.is_file() or file.read_bytes() in (b"", content.encode()):
        return None
    names = (file.with_name(f"{file.name}.orig{number or ''}") for number in itertools.count())
    free_name = next(name for name in names if not os.path.lexists(name))
    return Path(shutil.copy2(file, free_name))


def _for_apply(patch: Object, live: Object) -> Object:
    spec = dict(patch["spec"])
    if APPLIED in annotations_of(live):
        spec = {"$patch": "replace", **spec}
    # Without a record there are no deletions, and kubectl would drop a spec with the directive.
    # If a record comes before this file is applied, the API refuses a workload without its
    # selector, but would accept such a budget.
    elif patch["kind"] == "PodDisruptionBudget":
        spec["selector"] = live["spec"]["selector"]
    return {**patch, "metadata": {**patch["metadata"], "$patch": "delete"}, "spec": spec}


def merged(old: Any, new: Any) -> Any:
    """Merge two patches as Kubernetes would: objects by their keys, lists by their merge key."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return {**old, **{key: merged(old.get(key), value) for key, value in new.items()}}
    if isinstance(old, list) and isinstance(new, list):
        for key in _MERGE_KEYS:
            if all(isinstance(entry, Mapping) and key in entry for entry in (*old, *new)):
                old_entries = {entry[key]: entry for entry in old}
                new_entries = {entry[key]: entry for entry in new}
                return list(merged(old_entries, new_entries).values())
    return new
