"""Apply all rules of a check-up, which the modules of this package declare. Pure.

A rule first asks why a workload is as it is (hazards.py, state.py). If a change might hurt, the
finding has no patch. Each rule with a patch has a test in which a workload fails the drill, gets
the patch, and passes (tests/cluster/checkup/test_checkup.py).
"""

from __future__ import annotations

import importlib
import pkgutil
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names
from kubedrill.application.metadata import key_of
from kubedrill.application.workloads import Inventory
from kubedrill.checkup import renames
from kubedrill.checkup.declaration import CheckupRule, by_name
from kubedrill.checkup.findings import SEVERITIES, Finding


def _declared_rules() -> Iterator[CheckupRule]:
    for entry in pkgutil.iter_modules(__path__):
        module = importlib.import_module(f"{__name__}.{entry.name}")
        yield from (value for value in vars(module).values() if isinstance(value, CheckupRule))


RULES: Mapping[str, CheckupRule] = by_name(_declared_rules())


def findings_of(inventory: Inventory) -> list[Finding]:
    """Return all findings, worst first and notes last, with those that the user has accepted."""
    findings = []
    for rule in RULES.values():
        findings += rule.findings(inventory)
    if inventory.previous:
        findings = list(_mark_known(findings, inventory.previous, inventory))
    return sorted(findings, key=lambda finding: finding.note)


def _mark_known(findings: Sequence[Finding], old: Inventory, new: Inventory) -> Iterator[Finding]:
    """Mark the findings that the old version has, too, and that have not got worse."""
    new_names = renames.find_new_names(old, new)
    renamed = {*new_names.values(), *(name for _, _, name in new_names)}

    def identify(finding: Finding) -> tuple[str, ...]:
        """Return what stays the same when a finding moves to another file, line or name."""
        message = re.sub(r"( differs from the one) at .*| at .*:\d+$", r"\1", finding.what)
        words = [word for word in re.findall(r"[\w.-]+", message) if word not in renamed]
        key = key_of(finding.subject)
        kind, namespace, name = key
        return finding.rule, kind, namespace, new_names.get(key, name), *words

    old_findings = {(identify(finding), finding.severity) for finding in findings_of(old)}
    for finding in findings:
        at_least_as_bad = SEVERITIES[: SEVERITIES.index(finding.severity) + 1]
        is_known = any(
            (identify(finding), severity) in old_findings for severity in at_least_as_bad
        )
        # A finding about the step between both versions is new, even if each step has it.
        yield replace(finding, known=is_known and not finding.before)


# Released names that have moved to other modules.
_MOVED = {
    "changed": "kubedrill._compat.drills",
    "examine": "kubedrill._compat.drills",
    "takes_pods": "kubedrill.checkup.placement",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
