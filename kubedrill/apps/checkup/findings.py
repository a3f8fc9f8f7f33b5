"""The findings of `checkup`: each is a problem with its patch, or the reason why it has none."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import annotations_of
from kubedrill.cluster.manifests.objects import FieldPath, Located
from kubedrill.drill.results.disruption import Disruption

# An annotation that lists the rules whose findings the user accepts (silences) for the object.
ACCEPT_ANNOTATION = "kubedrill.io/accept"
# An annotation that lists the rules whose conditional patch the user has confirmed as safe.
ALLOW_ANNOTATION = "kubedrill.io/allow"

# The names are those of SARIF. An error means an outage, lost data or a blocked drain during
# routine operations. A warning means that some requests fail, or that an outage needs bad luck. A
# note is merely informational.
Severity = Literal["error", "warning", "note"]
# From the most severe to the mildest.
SEVERITIES: tuple[Severity, ...] = ("error", "warning", "note")
# An object, and the path of a field in it.
Culprit = tuple[Object, FieldPath]


@dataclass(frozen=True)
class Finding:
    """A problem that would hurt the clients of a workload.

    Args:
        rule: the name of the rule.
        workload: NAMESPACE/NAME of the subject.
        what: the problem.
        hurts: its impact on clients.
        patch: the fix: a part of an existing object, or a new object. Empty if no change is safe.
        more: the changes to other objects that belong to the same patch.
        no_patch: why there is no patch, and what to do instead.
        by_hand: changes that are too risky for the patch. The user may apply them after reading
            `no_patch`.
        subject: the workload's object, or else a Service, PodDisruptionBudget or the like.
        fix: a few words for what the rule's patch does.
        disruptions: the kinds of disruption in which this problem can cause failures.
        provable: the disruption that reproduces the problem on a live cluster; None if neither a
            drain nor a rollout does.
        held_back: whether there would be a patch if the user allowed it.
        path: the path of the subject's field that is wrong or missing.
        culprit: the object and field to edit, if they are not the subject's.
        before: the object and field in the old version, for a finding about a release.
        case: see `Problem.case`.
        known: whether the old version has the same finding.
    """

    rule: str
    workload: str
    what: str
    hurts: str
    patch: Mapping[str, Any]
    more: tuple[Object, ...] = ()
    no_patch: str = ""
    by_hand: tuple[Object, ...] = ()
    subject: Object = field(default_factory=dict, repr=False, compare=False)
    severity: Severity = "error"
    fix: str = ""
    disruptions: frozenset[Disruption] = frozenset()
    provable: Disruption | None = None
    held_back: bool = False
    path: FieldPath = ()
    culprit: Culprit | None = field(default=None, repr=False, compare=False)
    before: Culprit | None = field(default=None, repr=False, compare=False)
    case: tuple[str, ...] = ()
    known: bool = False

    @property
    def patches(self) -> list[Object]:
        """All changes that are safe to apply."""
        return [self.patch, *self.more] if self.patch else []

    @property
    def adds_pods(self) -> bool:
        """Whether the patch sets the number of pods, in the workload or in its autoscaler."""
        specs = [patch["spec"] for patch in self.patches]
        return any("replicas" in spec or "minReplicas" in spec for spec in specs)

    @property
    def is_note(self) -> bool:
        """Whether the finding is merely informational."""
        return self.severity == "note"

    @property
    def is_about_release(self) -> bool:
        """Whether the problem arises from the step from the old version to the new one."""
        return self.before is not None

    @property
    def field_to_edit(self) -> Culprit:
        """The object that the user should edit, and the path of the field in it."""
        return self.culprit or (self.subject, self.path)

    @property
    def accepted(self) -> bool:
        """Whether the user has accepted the finding, by an annotation of its subject."""
        return self.rule in list_annotated_rules(self.subject, ACCEPT_ANNOTATION)

    @property
    def remedy(self) -> str:
        """What the patch does, or why there is none."""
        if self.patch:
            return self.fix
        return f"{'fix' if self.held_back else 'no automatic fix'}: {self.no_patch}"

    @property
    def place(self) -> str:
        """FILE:LINE of the subject, or of the field that a release changes; '' on a cluster."""
        item, path = self.field_to_edit if self.is_about_release else (self.subject, ())
        return item.place(path) if isinstance(item, Located) else ""

    @property
    def old_place(self) -> str:
        """FILE:LINE of the field in the old version; '' if the finding is not about a release."""
        item, path = self.before or ({}, ())
        return item.place(path) if isinstance(item, Located) else ""

    def explains(self, disruption: Disruption) -> bool:
        """Return whether the finding may be the cause of a failure during a disruption."""
        return disruption in self.disruptions

    def yaml(self) -> str:
        """Return the patch as text; '' if there is none."""
        return to_yaml([dict(patch) for patch in self.patches])


def list_annotated_rules(item: Object, annotation: str) -> list[str]:
    """Return the names of the rules that an annotation lists, separated by commas or spaces."""
    return re.findall(r"[^\s,]+", annotations_of(item).get(annotation, ""))


def describe_held_back(findings: Sequence[Finding]) -> list[str]:
    """Return a line for each change that is not in the patch until the user allows it."""
    held_back = [finding for finding in findings if finding.held_back]
    return [
        f"a patch is held back for {finding.workload}: {finding.no_patch}" for finding in held_back
    ]
