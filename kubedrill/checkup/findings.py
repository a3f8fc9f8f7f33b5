"""A finding of a check-up, with the change that fixes it, or the reason why there is no patch. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kubedrill.checkup import hazards
from kubedrill.checkup.workloads import Workload
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object

# An annotation with the names of rules whose findings the user accepts for the object.
ACCEPT = "kubedrill.io/accept"
# From the worst on, with SARIF's names. An error is an outage, lost data or a blocked drain at an ordinary event.
SEVERITIES = ("error", "warning", "note")
# With these, some requests fail, or an outage takes bad luck.
_WARNINGS = ("no-budget", "one-node", "one-zone", "no-readiness", "abrupt-end", "no-target")


@dataclass(frozen=True)
class Finding:
    """What would hurt users of a workload.

    Args:
        rule: short name.
        workload: NAMESPACE/NAME; of the Service or PodDisruptionBudget if the finding has no workload.
        what: what is so.
        hurts: who feels it, and when.
        patch: the object that fixes it: a part of the one that exists, or a new one. Empty if no change is safe.
        proof: always ''. Released programs read it.
        more: parts of further objects that belong to the patch.
        no_patch: why there is no patch, and what to do instead.
        by_hand: changes that are not in the patch, and that a person may make after reading `no_patch`.
        note: whether it is only worth knowing, and does not count for the exit status.
        subject: the object that `workload` names.
    """

    rule: str
    workload: str
    what: str
    hurts: str
    patch: Mapping[str, Any]
    proof: str = ""
    more: tuple[Object, ...] = ()
    no_patch: str = ""
    by_hand: tuple[Object, ...] = ()
    note: bool = False
    subject: Object = field(default_factory=dict, repr=False, compare=False)

    @property
    def patches(self) -> list[Object]:
        """All changes that are safe to apply."""
        return [self.patch, *self.more] if self.patch else []

    @property
    def severity(self) -> str:
        """One of SEVERITIES."""
        return "note" if self.note else "warning" if self.rule in _WARNINGS else "error"

    @property
    def accepted(self) -> bool:
        """Whether the user has accepted the finding, by an annotation of its subject."""
        return self.rule in accepts(self.subject)

    def yaml(self) -> str:
        """Return the patch as text; '' if there is none."""
        return to_yaml([dict(one) for one in self.patches])


def accepts(item: Object) -> list[str]:
    """Return the names of the rules that an object's annotation accepts."""
    return re.findall(r"[^\s,]+", (item.get("metadata", {}).get("annotations") or {}).get(ACCEPT, ""))


def finding(
    rule: str,
    workload: Workload,
    what: str,
    hurts: str,
    *changes: Object,
    hazard: str = "",
    touches: Object | None = None,
) -> Finding:
    """Return a finding. Its changes become a patch only if they have no hazard, and no tool owns what they touch.

    Args:
        touches: an existing object, besides the workload, that the changes concern.
    """
    owner = hazards.owner(workload.item) or (hazards.owner(touches) if touches else "")
    why = "; also, ".join(dict.fromkeys(filter(None, (hazard, owner))))
    if why or not changes:
        return Finding(rule, str(workload), what, hurts, {}, no_patch=why, by_hand=changes, subject=workload.item)
    return Finding(rule, str(workload), what, hurts, changes[0], more=changes[1:], subject=workload.item)


def part(item: Object, spec: Object) -> dict[str, Any]:
    """Return a change of some fields in an object's spec."""
    about = {key: item["metadata"][key] for key in ("name", "namespace")}
    return {"apiVersion": item["apiVersion"], "kind": item["kind"], "metadata": about, "spec": dict(spec)}


def named(item: Object) -> str:
    """Return NAMESPACE/NAME of an object."""
    return f"{item['metadata']['namespace']}/{item['metadata']['name']}"
