"""Find the objects that a release only renames. Pure."""

from __future__ import annotations

import difflib
import re
from collections import defaultdict

from kubedrill.application.workloads import CONTROLLERS, CUSTOM_CONTROLLERS, Inventory
from kubedrill.kube.objects import Object

# Names that are compared with an old one. A release mostly keeps the order of its objects.
_COMPARED = 20


def find_new_names(old: Inventory, new: Inventory) -> dict[tuple[str, ...], str]:
    """Return the new name of each renamed object, by its old kind, namespace and name."""
    added_names: dict[object, list[str]] = defaultdict(list)
    for key, item in new.by_key.items():
        if key not in old.by_key:
            added_names[_fingerprint(item)].append(item["metadata"]["name"])
    new_names = {}
    for key, item in old.by_key.items():
        if key in new.by_key:
            continue
        candidates = added_names[_fingerprint(item)]
        if candidates:
            old_name = item["metadata"]["name"]
            closest = difflib.get_close_matches(old_name, candidates[:_COMPARED], n=1, cutoff=0)[0]
            new_names[key] = closest
            candidates.remove(closest)
    return new_names


def _fingerprint(item: Object) -> tuple[object, ...]:
    """Return what a renamed object keeps: a workload its programs, and a Service its ports."""
    kind = item["kind"]
    spec = item["spec"]
    traits: set[object] = set()
    if kind == "Service":
        traits.update(port["port"] for port in spec.get("ports", ()))
    elif kind in (*CONTROLLERS, *CUSTOM_CONTROLLERS) and "template" in spec:
        for container in spec["template"]["spec"]["containers"]:
            image = re.split("[:@]", str(container.get("image")).rpartition("/")[2])[0]
            traits.add((image, *container.get("command", ())))
    return kind, item["metadata"]["namespace"], frozenset(traits)
