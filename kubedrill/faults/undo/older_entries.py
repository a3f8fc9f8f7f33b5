"""Bring the undo of a journal entry up to date, if an older version of kubedrill wrote it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TypeVar

from kubedrill.faults.control_plane import etcd
from kubedrill.faults.model import Action, Check, ClusterView, Command
from kubedrill.faults.undo.steps import KeepEdits, RunsAsWritten
from kubedrill.kube.components import static_manifest

# Read the flags of a manifest by its lines, and never holds if a flag has quotes.
_READS_LINES = re.compile(r"wanted=\$\(sed -n .*? /etc/kubernetes/manifests/([a-z-]+)\.yaml \|")
# Puts a saved manifest back, whatever has become of the manifest since.
_PUTS_BACK = re.compile(
    r"if test -e (\S+); then .*?mv \1 /etc/kubernetes/manifests/([a-z-]+)\.yaml"
)
_Item = TypeVar("_Item", Action, Check)


def renew_undo(cluster: ClusterView, undo: Sequence[Action], mark: str) -> list[Action]:
    """Return the actions of an undo as this version would run them."""
    actions: list[Action] = []
    is_older = not any(isinstance(action, KeepEdits) for action in undo)
    for action in etcd.renewed(cluster, undo):
        found = _PUTS_BACK.match(action.argv[-1]) if isinstance(action, Command) else None
        if found and is_older:
            # Nobody knows what the fault wrote, so any other version than the saved one is kept.
            path = static_manifest.path_of(found[2])
            actions.append(KeepEdits(action.node, path, found[1], "", mark, merges=False))
        actions.append(renew_check(action))
    return actions


def renew_check(item: _Item) -> _Item | RunsAsWritten:
    """Return a check, or an action that waits for one, as this version would run it."""
    found = _READS_LINES.match(item.argv[-1]) if isinstance(item, Command) else None
    return RunsAsWritten(item.node, found[1]) if found else item
