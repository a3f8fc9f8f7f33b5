"""Bring the undo of a journal entry up to date, if an older version of kubedrill wrote it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TypeVar

from kubedrill.faults.control_plane import etcd
from kubedrill.faults.model import Action, Check, ClusterView, Command
from kubedrill.faults.undo.steps import KeepEdits, RunsAsWritten
from kubedrill.kube.components import static_manifest

# This old check read the flags of a manifest line by line, and never held if a flag had quotes.
_OLD_FLAG_CHECK = re.compile(r"wanted=\$\(sed -n .*? /etc/kubernetes/manifests/([a-z-]+)\.yaml \|")
# This old action restored a saved manifest, and overwrote all later edits.
_OLD_RESTORE = re.compile(
    r"if test -e (\S+); then .*?mv \1 /etc/kubernetes/manifests/([a-z-]+)\.yaml"
)
_Item = TypeVar("_Item", Action, Check)


def renew_undo(cluster: ClusterView, undo: Sequence[Action], mark: str) -> list[Action]:
    """Return the actions of an undo as this version would run them."""
    actions: list[Action] = []
    is_older = not any(isinstance(action, KeepEdits) for action in undo)
    for action in etcd.renewed(cluster, undo):
        old_restore = _OLD_RESTORE.match(action.argv[-1]) if isinstance(action, Command) else None
        if old_restore and is_older:
            # Nobody knows what the fault wrote, so any other version than the saved one is kept.
            saved_copy, component = old_restore.groups()
            path = static_manifest.path_of(component)
            actions.append(KeepEdits(action.node, path, saved_copy, "", mark, merges=False))
        actions.append(renew_check(action))
    return actions


def renew_check(item: _Item) -> _Item | RunsAsWritten:
    """Return a check, or an action that waits for one, as this version would run it."""
    old_check = _OLD_FLAG_CHECK.match(item.argv[-1]) if isinstance(item, Command) else None
    if old_check:
        return RunsAsWritten(item.node, component=old_check[1])
    return item
