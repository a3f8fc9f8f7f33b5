"""Faults that claim a lab's objects and files outside the namespace shop.

A lab does not begin if the user has something of the same name.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from kubedrill.faults.model import ANY_CONTROL_PLANE, ClusterView, Command, Described, OnNode, Plan
from kubedrill.kube.network import to_yaml


@dataclass(frozen=True)
class Reserved(Described):
    """Objects that a lab or its learner creates, and that the undo deletes.

    Args:
        names: arguments of kubectl that name the objects, such as storageclass/keep.
        listed: kubectl's standard input, if `names` has --filename=-.
        manifest: creates the objects at once; '' leaves that to the learner.
    """

    name = sentence = "reserve objects"
    subject = "the cluster"
    names: tuple[str, ...]
    listed: str = ""
    manifest: str = ""

    @classmethod
    def of(cls, objects: Iterable[Mapping[str, Any]], manifest: str = "") -> Reserved:
        """Return the fault for whole objects. The journal gets only their names."""
        references = []
        for item in objects:
            metadata = item["metadata"]
            identity = {key: metadata[key] for key in ("name", "namespace") if key in metadata}
            references.append(
                {"apiVersion": item["apiVersion"], "kind": item["kind"], "metadata": identity}
            )
        return cls(("--filename=-",), to_yaml(references), manifest)

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        selection = f"--ignore-not-found {shlex.join(self.names)}"
        absence_script = (
            f"found=$(kubectl --request-timeout=10s get --output name {selection}) "
            '&& echo $found && [ -z "$found" ]'
        )
        are_absent = Command.shell(ANY_CONTROL_PLANE, absence_script, stdin=self.listed)
        create = Command.shell(
            ANY_CONTROL_PLANE, "kubectl create --filename=-", stdin=self.manifest, timeout=120
        )
        delete = Command.shell(
            ANY_CONTROL_PLANE, f"kubectl delete --wait=false {selection}", stdin=self.listed
        )
        plan = Plan(
            before=(are_absent,),
            inject=(create,) if self.manifest else (),
            undo=(delete,),
            healed=(are_absent,),
        )
        return (plan,)


@dataclass(frozen=True)
class Directory(OnNode):
    """A directory below /root for the files of a lab and its learner. The undo removes it.

    Args:
        files: pairs of a path in the directory and a text.
    """

    name = "create a directory"
    safe_fields = ("directory",)
    directory: str
    files: tuple[tuple[str, str], ...] = ()

    def plan(self, node: str) -> Plan:
        directory = f"/root/{self.directory}"
        is_absent = Command(node, ("test", "!", "-e", directory))
        write_script = 'mkdir -p "$(dirname "$1")" && cat >"$1"'
        write_files = [
            Command(node, ("sh", "-c", write_script, "sh", f"{directory}/{path}"), text)
            for path, text in self.files
        ]
        return Plan(
            before=(is_absent,),
            inject=(Command(node, ("mkdir", directory)), *write_files),
            undo=(Command(node, ("rm", "-rf", directory)),),
            healed=(is_absent,),
        )
