"""Declare the rules of `checkup`, and turn the problems that they report into findings."""

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from kubedrill.apps.checkup.findings import (
    ACCEPT_ANNOTATION,
    ALLOW_ANNOTATION,
    SEVERITIES,
    Culprit,
    Finding,
    Severity,
    list_annotated_rules,
)
from kubedrill.apps.checkup.fixes import owners
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.objects import FieldPath
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.results.disruption import Disruption

# The disruptions with which a user can reproduce a finding: `checkup --prove` runs a drain, and
# `measure` watches a rollout that the user starts.
_PROVABLE = (Disruption.DRAIN, Disruption.ROLLOUT, None)
# The value of `Problem.safe_if` for a change that is safe for every program.
ALWAYS_SAFE = ""
# Advice for two objects that seem to belong together, but are in different namespaces.
NAMESPACE_ADVICE = "if both are installed into one namespace, name it with --namespace"
POD_SPEC_PATH = ("spec", "template", "spec")


@dataclass(frozen=True)
class Problem:
    """One case that a rule has found.

    Args:
        subject: the workload or other object that has the problem.
        summary: the problem, in words.
        impact: how it affects clients, in words.
        changes: the fix, as partial or new objects. It does not become a patch if there is
            `advice`, or if a tool such as Helm manages the objects.
        advice: why the changes might do harm; or, without changes, what the user should do.
        also_changes: another existing object that the changes concern.
        is_note: whether this case is merely informational, whatever the rule's severity.
        harmless_if_patchable: disruptions in which this case does no harm, provided that it has no
            advice.
        safe_if: what must be true of the program for the changes to be safe. Unless this is
            ALWAYS_SAFE, they become a patch only if the user allows them.
        field: the path of the subject's field that is wrong or missing.
        field_to_edit: the object and field to edit, if that is not the subject.
        old_field: the object and field in the old version, if the problem arises from an upgrade.
        suspected_risk: a weak sign that the changes might do harm. It withholds them until the user
            allows them.
        unknown_whether: a fact that the manifests do not show, as words after 'whether'. It lowers
            an error to a warning.
        case: the values that tell this problem from others of its rule, subject and field. If they
            differ in the old version, the problem is new. Name objects without their namespace.
    """

    subject: Workload | Object
    summary: str
    impact: str
    changes: Sequence[Object] = ()
    advice: str = ""
    also_changes: Object | None = None
    is_note: bool = False
    harmless_if_patchable: Collection[Disruption] = ()
    safe_if: str = "your program can bear it"
    field: FieldPath = ()
    field_to_edit: Culprit | None = None
    old_field: Culprit | None = None
    suspected_risk: str = ""
    unknown_whether: str = ""
    case: Sequence[object] = ()

    @property
    def item(self) -> Object:
        if isinstance(self.subject, Workload):
            return self.subject.item
        return self.subject

    def why_no_patch(self) -> str:
        """Return the advice, and which tool would undo a patch; '' if there is neither."""
        owner = ""
        if self.changes or isinstance(self.subject, Workload):
            owner = owners.describe_first_owner([self.item, self.also_changes])
        if self.advice and owner and self.advice != owner:
            return f"{self.advice}; also, {owner}"
        return self.advice or owner


Check = Callable[[Inventory], Iterable[Problem]]


@dataclass(frozen=True)
class CheckupRule:
    """A declared rule: its function `check`, and the arguments of `rule`, which explains them."""

    name: str
    rank: int
    severity: Severity
    about: str
    fix: str
    explains: frozenset[Disruption]
    provable: Disruption | None
    check: Check

    def list_findings(self, inventory: Inventory) -> list[Finding]:
        """Return the rule's findings, including those that the user has accepted."""
        return [self._build_finding(problem) for problem in self.check(inventory)]

    def is_accepted_for(self, workload: Workload) -> bool:
        """Return whether the user accepts this rule's findings for a workload."""
        return self.name in list_annotated_rules(workload.item, ACCEPT_ANNOTATION)

    def is_allowed_for(self, item: Object) -> bool:
        """Return whether the user has confirmed that this rule's patch is safe for an object."""
        return self.name in list_annotated_rules(item, ALLOW_ANNOTATION)

    def _build_finding(self, problem: Problem) -> Finding:
        """Return the finding for a problem, with a patch only if its changes are safe."""
        no_patch, held_back = self._decide_on_patch(problem)
        patches = () if no_patch else tuple(problem.changes)
        disruptions = self.explains
        if patches or held_back:
            disruptions = disruptions.difference(problem.harmless_if_patchable)
        severity = self.severity
        hurts = problem.impact
        if problem.unknown_whether:
            severity = "warning"
            hurts += f"; it is unknown whether {problem.unknown_whether}"
        return Finding(
            rule=self.name,
            workload=namespaced_name(problem.item),
            what=problem.summary,
            hurts=hurts,
            patch=patches[0] if patches else {},
            more=patches[1:],
            no_patch=no_patch,
            by_hand=tuple(problem.changes) if no_patch else (),
            subject=problem.item,
            severity="note" if problem.is_note else severity,
            fix=self.fix,
            disruptions=disruptions,
            provable=self.provable,
            held_back=held_back,
            path=problem.field,
            culprit=problem.field_to_edit,
            before=problem.old_field,
            case=tuple(map(str, problem.case)),
        )

    def _decide_on_patch(self, problem: Problem) -> tuple[str, bool]:
        """Return why a problem gets no patch ('' if it gets one), and whether it is held back."""
        allow_flag = shlex.join(["--allow", f"{self.name}:{namespaced_name(problem.item)}"])
        # A suspected risk withholds the patch, unless the user has overruled it.
        if problem.suspected_risk and not problem.advice and not self.is_allowed_for(problem.item):
            problem = replace(
                problem, advice=f"{problem.suspected_risk}; if that is wrong: {allow_flag}"
            )
        no_patch = problem.why_no_patch()
        needs_consent = problem.safe_if != ALWAYS_SAFE and not self.is_allowed_for(problem.item)
        held_back = bool(problem.changes) and needs_consent and not no_patch
        if held_back:
            no_patch = (
                f"{self.fix}, but only if {problem.safe_if}. "
                f"kubedrill writes this fix for you only if you confirm that with {allow_flag}"
            )
        elif problem.changes and needs_consent and not problem.advice:
            # `no_patch` tells the user to make the change in the tool that owns the object.
            no_patch += f", but only if {problem.safe_if}"
        return no_patch, held_back


def rule(
    name: str,
    *,
    rank: int,
    severity: Severity,
    about: str,
    fix: str,
    explains: Collection[Disruption],
    provable: Disruption | None,
) -> Callable[[Check], CheckupRule]:
    """Declare a rule. No argument has a default, so an omission fails at import.

    A rule may be in any module of the package `rules`, and needs no other registration.

    Args:
        name: lowercase words with hyphens. Users write it in `--accept` and in annotations.
        rank: the position in the list of findings. The most serious rule has the lowest rank.
        about: what the rule finds, as a title.
        fix: a few words for what its patch does; '' if it never has a patch.
        explains: the disruptions for whose downtime the `rehearse` command may cite this rule.
        provable: DRAIN or ROLLOUT if that disruption reproduces the problem; otherwise None.

    Raises:
        ValueError: an argument has a value that no rule may have.
    """
    if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", name):
        raise ValueError(f"rule '{name}': the name must be lowercase words with hyphens")
    if severity not in SEVERITIES:
        raise ValueError(f"rule '{name}': severity must be one of {SEVERITIES}")
    if not about:
        raise ValueError(f"rule '{name}': about must say what the rule finds")
    if not all(isinstance(disruption, Disruption) for disruption in explains):
        raise ValueError(f"rule '{name}': explains must hold members of Disruption")
    if provable not in _PROVABLE:
        raise ValueError(f"rule '{name}': provable must be DRAIN, ROLLOUT or None")

    def declare(check: Check) -> CheckupRule:
        return CheckupRule(name, rank, severity, about, fix, frozenset(explains), provable, check)

    return declare


def index_by_name(rules: Iterable[CheckupRule]) -> dict[str, CheckupRule]:
    """Return rules by their names, worst first."""
    named_rules: dict[str, CheckupRule] = {}
    for declared in sorted(rules, key=lambda declared: (declared.rank, declared.name)):
        if named_rules.setdefault(declared.name, declared) is not declared:
            raise ValueError(f"two rules have the name '{declared.name}'")
    return named_rules
