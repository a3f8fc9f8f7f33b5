"""The user's objects as a rehearsal applies them, and what a check-up finds in them. Pure."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from kubedrill.checkup import of_files, patch_file, rules
from kubedrill.checkup.findings import Finding
from kubedrill.checkup.workloads import Inventory
from kubedrill.images import archives
from kubedrill.kube.objects import Object
from kubedrill.manifest_objects import Located


@dataclass(frozen=True)
class Manifests:
    """The objects of an application. `namespace` is that of objects without one."""

    objects: Sequence[Located]
    namespace: str = ""

    @cached_property
    def placed(self) -> list[Located]:
        """The objects, each with a name and a namespace. kubectl ignores the namespace of a cluster-wide object."""
        found = []
        for one in self.objects:
            about = {**one["metadata"], "namespace": one["metadata"].get("namespace") or self.namespace or "default"}
            about["name"] = about.get("name") or f"{about.pop('generateName')}rehearsal"
            found.append(one.like({**copy.deepcopy(dict(one)), "metadata": about}))
        return found

    @cached_property
    def inventory(self) -> Inventory:
        """What the rules of a check-up read."""
        return of_files.inventory(self.placed)

    @cached_property
    def findings(self) -> list[Finding]:
        """The findings that the user has not accepted."""
        return [one for one in rules.findings_of(self.inventory) if not one.accepted]

    @property
    def has_custom_kinds(self) -> bool:
        """Whether the files define kinds, from whose objects an operator may create Services."""
        return any(one["kind"] == "CustomResourceDefinition" for one in self.objects)

    @property
    def may_use_control_planes(self) -> bool:
        """Whether a pod could get past the taint of a control plane."""
        text = repr([*map(dict, self.objects)])
        return self.has_custom_kinds or "'tolerations'" in text or "'nodeName'" in text

    def images(self) -> list[str]:
        """Return the images of all containers."""
        return list(dict.fromkeys(container["image"] for one in self.objects for container in _containers(one)))

    def fixed(self) -> Manifests:
        """Return the objects as kustomize makes them with the component of the check-up."""
        patches = patch_file.by_object(self.findings)
        keys = [patch_file.key_of(one) for one in self.placed]
        # Of a kind such as Service, another API group may have an object of the same name.
        changed = [
            one.like(patch_file.merged(one, patches[key]))
            if key in patches and patches[key]["apiVersion"] == one["apiVersion"]
            else one
            for key, one in zip(keys, self.placed, strict=True)
        ]
        new = Located()
        new.file = "the fixes"
        return Manifests([*changed, *(new.like(dict(patch)) for key, patch in patches.items() if key not in keys)])

    def to_apply(self, loaded: Collection[str]) -> list[Located]:
        """Return the objects for a cluster that has these images. Kubernetes would pull `latest` all the same."""
        made = [one.like(copy.deepcopy(dict(one))) for one in self.placed]
        for container in (container for one in made for container in _containers(one)):
            if archives.full_name(container["image"]) in loaded:
                container["imagePullPolicy"] = "IfNotPresent"
        return made

    def claims(self) -> list[Object]:
        """Return the PersistentVolumeClaims that StatefulSets will create, by their names alone."""
        return [
            stub("v1", "PersistentVolumeClaim", f"{claim['metadata']['name']}-{one.name}-{number}", one.namespace)
            for one in self.inventory.workloads
            for claim in one.item["spec"].get("volumeClaimTemplates", ())
            for number in range(max(one.replicas, one.fewest))
        ]


def stub(api_version: str, kind: str, name: str, namespace: str = "") -> Object:
    """Return as much of an object as kubectl needs to find it."""
    about = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": about}


def _containers(value: object) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        for key, inner in value.items():
            if key in ("containers", "initContainers") and isinstance(inner, list):
                yield from (one for one in inner if isinstance(one, dict) and isinstance(one.get("image"), str))
            else:
                yield from _containers(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _containers(inner)
