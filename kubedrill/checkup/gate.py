"""Decide which findings count: `--accept` and `--fail-on`. Pure, but `accept` annotates the objects."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.checkup.findings import ACCEPT, SEVERITIES, Finding, accepts, named
from kubedrill.checkup.rules import RULES
from kubedrill.checkup.workloads import Inventory
from kubedrill.errors import InvalidSpec
from kubedrill.spec import nearest

NEVER = "never"


@dataclass(frozen=True)
class Gate:
    """What fails a check-up.

    Args:
        accepted: each RULE:NAMESPACE/NAME, RULE:NAME, or RULE for all workloads.
        fail_on: the mildest severity that fails, or NEVER.

    Raises:
        InvalidSpec: there is no such rule or severity.
    """

    accepted: Sequence[str] = ()
    fail_on: str = "warning"

    def __post_init__(self) -> None:
        if self.fail_on not in (known := [*SEVERITIES, NEVER]):
            raise InvalidSpec(f"--fail-on: there is no severity '{self.fail_on}'", todo=[f"write {', '.join(known)}"])
        for rule in (text.partition(":")[0] for text in self.accepted):
            if rule not in RULES:
                raise InvalidSpec(
                    f"--accept: there is no rule '{rule}'{nearest(rule, [*RULES])}",
                    todo=["write RULE:NAMESPACE/NAME, such as one-replica:shop/cart"],
                )

    def accept(self, there: Inventory) -> list[str]:
        """Annotate what the user accepts, since other findings depend on that. Return a line for each unknown name."""
        unknown = []
        for text in self.accepted:
            rule, colon, name = text.partition(":")
            meant = [one for one in there.items if not colon or name in ("*", named(one), one["metadata"]["name"])]
            for item in meant:
                listed = ",".join([*accepts(item), rule])
                item["metadata"]["annotations"] = {**(item["metadata"].get("annotations") or {}), ACCEPT: listed}
            if not meant and there.items:
                unknown.append(f"--accept: there is no workload '{name}'{nearest(name, [*map(named, there.items)])}")
        return [line[:200] for line in unknown]

    def status(self, findings: Sequence[Finding]) -> int:
        """Return the exit status for findings that are not accepted."""
        failing = () if self.fail_on == NEVER else SEVERITIES[: SEVERITIES.index(self.fail_on) + 1]
        return int(any(one.severity in failing for one in findings))
