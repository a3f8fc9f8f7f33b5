"""Say which nodes the `--limit` of a playbook leaves out, and whether a pass depends on them.

A limit to whole roles is like a play for these roles. A limit to some nodes of a role can hide the
commonest mistake, which is to take down several of them at once.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence

from kubedrill.cluster.config.omission import RunOmission
from kubedrill.production.runbook.inventory import InventoryNode, UserInventory
from kubedrill.system.errors import InvalidSpec

# The value of `--accept`.
_NAME = "limit"


def list_omissions(
    nodes: Sequence[InventoryNode], within_limit: Collection[str] | None, inventory: UserInventory
) -> list[RunOmission]:
    """Return the nodes that are not `within_limit`, as one omission. Raise if that is all."""
    if within_limit is None:
        return []
    left_out = [node for node in nodes if node.name not in within_limit]
    if len(left_out) == len(nodes):
        raise _refuse_empty_limit(inventory)
    if not left_out:
        return []
    text = f"--limit leaves out {', '.join(node.key for node in left_out)}"
    selected_roles = {node.role for node in nodes if node.name in within_limit}
    if any(node.role in selected_roles for node in left_out):
        return [RunOmission("limit", _NAME, f"{text}, so a run on all nodes is not tested")]
    return [RunOmission("roles", "", f"{text}; the verdict is for a run on the other nodes")]


def describe(omission: RunOmission) -> str:
    """Return the warning that precedes a run."""
    if not omission.name:
        return omission.text
    return f"{omission.text}; to pass, widen the limit or add --accept {shlex.quote(omission.name)}"


def _refuse_empty_limit(inventory: UserInventory) -> InvalidSpec:
    if inventory.within_limit:
        host = inventory.within_limit[0]
        todo = [
            f"say what its hosts are, as in --group {shlex.quote(host)}=control-planes or =workers"
        ]
        return InvalidSpec("no node stands for a host that --limit selects", todo=todo)
    todo = ["correct --limit, name its inventory with -i, or define its group with --group"]
    return InvalidSpec("--limit selects no host and no node", todo=todo)
