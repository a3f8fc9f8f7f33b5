"""What belongs to a lab outside the namespace shop.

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
        listed: its standard input.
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
        named = [
            {key: item[key] for key in ("apiVersion", "kind")}
            | {
                "metadata": {
                    key: item["metadata"][key]
                    for key in ("name", "namespace")
                    if key in item["metadata"]
                }
            }
            for item in objects
        ]
        return cls(("--filename=-",), to_yaml(named), manifest)

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        names = f"--ignore-not-found {shlex.join(self.names)}"
        found = (
            f"found=$(kubectl --request-timeout=10s get --output name {names}) && echo $found && [ "
            '-z "$found" ]'
        )
        gone = Command.shell(ANY_CONTROL_PLANE, found, stdin=self.listed)
        create = Command.shell(
            ANY_CONTROL_PLANE, "kubectl create --filename=-", stdin=self.manifest, timeout=120
        )
        delete = Command.shell(
            ANY_CONTROL_PLANE, f"kubectl delete --wait=false {names}", stdin=self.listed
        )
        return (
            Plan(
                before=(gone,),
                inject=(create,) if self.manifest else (),
                undo=(delete,),
                healed=(gone,),
            ),
        )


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
        top = f"/root/{self.directory}"
        gone = Command(node, ("test", "!", "-e", top))
        write = 'mkdir -p "$(dirname "$1")" && cat >"$1"'
        files = [
            Command(node, ("sh", "-c", write, "sh", f"{top}/{path}"), text)
            for path, text in self.files
        ]
        return Plan(
            before=(gone,),
            inject=(Command(node, ("mkdir", top)), *files),
            undo=(Command(node, ("rm", "-rf", top)),),
            healed=(gone,),
        )
