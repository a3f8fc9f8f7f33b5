"""Convert a change to a JSON patch (RFC 6902) for the object in the user's file.

With a strategic merge patch, kustomize would move the patched container to the front, and merge
ports that have the same number (kubernetes-sigs/kustomize, issues 5904 and 3426).
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any

from kubedrill.cluster.kube.objects import Object


def list_operations(written: Object, change: Object) -> list[Object]:
    """Return the operations that apply a change's spec to `written`, the object in the file.

    A `test` of the old value precedes each operation that sets a field. If the user edits that
    field later, kustomize fails instead of overwriting it.
    """
    return list(_list_merge_operations(written["spec"], change["spec"], "/spec"))


def _list_merge_operations(old: Any, new: Any, path: str) -> Iterator[Object]:
    """Yield the operations that merge `new` into `old`, which is at the JSON pointer `path`."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in new.items():
            yield from _list_merge_operations(old.get(key), value, f"{path}/{key}")
    elif path.endswith("/containers"):
        names = [container["name"] for container in old]
        for container in new:
            index = names.index(container["name"])
            yield {"op": "test", "path": f"{path}/{index}/name", "value": container["name"]}
            yield from _list_merge_operations(old[index], container, f"{path}/{index}")
    # A change's list starts with the existing entries, so append only the rest.
    elif isinstance(old, list):
        for entry in new[len(old) :]:
            yield {"op": "add", "path": f"{path}/-", "value": entry}
    elif old != new:
        # For kustomize, a missing field equals null.
        yield {"op": "test", "path": path, "value": old}
        yield {"op": "add", "path": path, "value": new}


def apply(item: Object, operations: Sequence[Object]) -> Object:
    """Return a patched copy of an object. Supports only what `list_operations` produces."""
    patched: Object = json.loads(json.dumps(item))
    for operation in operations:
        if operation["op"] == "test":
            continue
        # The path is a JSON pointer, such as /spec/replicas. A last step of '-' appends to a list.
        *steps, last = operation["path"].removeprefix("/").split("/")
        parent: Any = patched
        for step in steps:
            parent = parent[int(step) if isinstance(parent, list) else step]
        if last == "-":
            parent.append(operation["value"])
        else:
            parent[last] = operation["value"]
    return patched
