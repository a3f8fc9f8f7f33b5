"""How a rule is declared: `@rule` on a function that yields a `Problem` for each case. Pure.

The function may stand in any module of the package `rules`. Nothing else lists it: the formats,
`--accept` and rehearsals all learn of a rule from its declaration.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from kubedrill.application.metadata import named
from kubedrill.application.objects import FieldPath
from kubedrill.application.workloads import Inventory, Workload
from kubedrill.checkup.findings import (
    ACCEPT,
    ALLOW,
    SEVERITIES,
    Culprit,
    Disruption,
    Finding,
    Severity,
    listed_rules,
)
from kubedrill.checkup.fixes import owners
from kubedrill.kube.objects import Object

# `checkup --prove` plays a drain, and `measure` watches a rollout that the user starts.
_PROVABLE = (Disruption.DRAIN, Disruption.ROLLOUT, None)
# The `safe_if` of a change that no program can be hurt by.
ANY_PROGRAM = ""
ASK_NAMESPACE = "if both are installed into one namespace, name it with --namespace"
POD_SPEC = ("spec", "template", "spec")


@dataclass(frozen=True)
class Problem:
    """One case that a rule has found.

    Args:
        subject: a workload, or else the object that has the problem.
        what: the problem.
        hurts: its impact on clients.
        changes: the fix. It is no patch if it has a hazard, or if a tool owns its objects.
        hazard: why the changes might hurt, or why there are none.
        guess: a sign that the changes might hurt. It withholds them until the user allows them.
        touches: an existing object, besides the subject, that the changes concern.
        note: whether this case is only worth knowing, whatever the rule's severity.
        harmless_if_patchable: disruptions that this case does not explain if it has no hazard.
        safe_if: what must be true of the program. Unless this is ANY_PROGRAM, the changes become a
            patch only if the user allows them.
        field: the field of the subject that has the problem, or should be there.
        culprit: the object and field to edit, if they are not the subject's.
        before: the object and field in the old version, if a release has the problem.
        unknown: what the files do not tell, as words after 'whether'. It makes an error a warning.
    """

    subject: Workload | Object
    what: str
    hurts: str
    changes: Sequence[Object] = ()
    hazard: str = ""
    touches: Object | None = None
    note: bool = False
    harmless_if_patchable: Collection[Disruption] = ()
    safe_if: str = "your program can bear it"
    field: FieldPath = ()
    culprit: Culprit | None = None
    before: Culprit | None = None
    guess: str = ""
    unknown: str = ""

    @property
    def item(self) -> Object:
        """The subject's object."""
        if isinstance(self.subject, Workload):
            return self.subject.item
        return self.subject

    def why_no_patch(self) -> str:
        """Return the hazard, and the tool that would undo a change; '' if there is neither."""
        may_be_changed = self.changes or isinstance(self.subject, Workload)
        owner = owners.first_owner([self.item, self.touches]) if may_be_changed else ""
        if self.hazard and owner and self.hazard != owner:
            return f"{self.hazard}; also, {owner}"
        return self.hazard or owner


Check = Callable[[Inventory], Iterable[Problem]]


@dataclass(frozen=True)
class CheckupRule:
    """A rule of a check-up. `rule` describes the fields."""

    name: str
    rank: int
    severity: Severity
    about: str
    fix: str
    explains: frozenset[Disruption]
    provable: Disruption | None
    check: Check

    def findings(self, inventory: Inventory) -> list[Finding]:
        """Return the rule's findings, with those that the user has accepted."""
        return [self._finding(problem) for problem in self.check(inventory)]

    def is_accepted_for(self, workload: Workload) -> bool:
        """Return whether the user accepts this rule's findings for a workload."""
        return self.name in listed_rules(workload.item, ACCEPT)

    def is_allowed_for(self, item: Object) -> bool:
        """Return whether the user vouches for the condition of this rule's change."""
        return self.name in listed_rules(item, ALLOW)

    def _finding(self, problem: Problem) -> Finding:
        allow_flag = shlex.join(["--allow", f"{self.name}:{named(problem.item)}"])
        if problem.guess and not problem.hazard and not self.is_allowed_for(problem.item):
            problem = replace(problem, hazard=f"{problem.guess}; if that is wrong: {allow_flag}")
        no_patch = problem.why_no_patch()
        needs_consent = problem.safe_if != ANY_PROGRAM and not self.is_allowed_for(problem.item)
        held_back = bool(problem.changes) and needs_consent and not no_patch
        if held_back:
            no_patch = (
                f"{self.fix}, but only if {problem.safe_if}. "
                f"kubedrill writes this fix for you only if you confirm that with {allow_flag}"
            )
        elif problem.changes and needs_consent and not problem.hazard:
            no_patch += f", but only if {problem.safe_if}"
        patches = () if no_patch else tuple(problem.changes)
        disruptions = self.explains
        if patches or held_back:
            disruptions = disruptions.difference(problem.harmless_if_patchable)
        severity = self.severity
        hurts = problem.hurts
        if problem.unknown:
            severity = "warning"
            hurts += f"; it is unknown whether {problem.unknown}"
        return Finding(
            rule=self.name,
            workload=named(problem.item),
            what=problem.what,
            hurts=hurts,
            patch=patches[0] if patches else {},
            more=patches[1:],
            no_patch=no_patch,
            by_hand=tuple(problem.changes) if no_patch else (),
            subject=problem.item,
            severity="note" if problem.note else severity,
            fix=self.fix,
            disruptions=disruptions,
            provable=self.provable,
            held_back=held_back,
            path=problem.field,
            culprit=problem.culprit,
            before=problem.before,
        )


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

    Args:
        name: lowercase words with hyphens. Users write it in `--accept` and in annotations.
        rank: the place among all rules; the lowest is the worst, and is listed first.
        about: what the rule finds, as a title.
        fix: a few words for what its patch does; '' if it never has a patch.
        explains: the disruptions during which a rehearsal cites its findings as a cause.
        provable: DRAIN or ROLLOUT if that shows the problem on a cluster; else None.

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


def by_name(rules: Iterable[CheckupRule]) -> dict[str, CheckupRule]:
    """Return rules by their names, worst first."""
    named_rules: dict[str, CheckupRule] = {}
    for declared in sorted(rules, key=lambda declared: (declared.rank, declared.name)):
        if named_rules.setdefault(declared.name, declared) is not declared:
            raise ValueError(f"two rules have the name '{declared.name}'")
    return named_rules
