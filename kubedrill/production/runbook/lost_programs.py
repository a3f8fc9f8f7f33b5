"""Find the programs that ran before a runbook, and that it has left stopped."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.production.runbook import manifests
from kubedrill.production.runbook.evidence import NodeHistory
from kubedrill.production.runbook.manifests import Manifests

_SERVICES = ("containerd", "kubelet")


class LostProgram(NamedTuple):
    """A program that a node no longer has."""

    program: str
    node: str
    is_manifest_gone: bool


def find(
    histories: Mapping[str, NodeHistory],
    before: Mapping[str, Manifests],
    after: Mapping[str, Manifests],
) -> list[LostProgram]:
    """Return the lost programs. All arguments are by node; `after` lacks the nodes that are down.

    A program without a manifest is lost even if it still runs: the kubelet is about to stop it.
    """
    lost = []
    for node, history in histories.items():
        old_manifests = before.get(node, {})
        for program in sorted(history.ran_before):
            is_gone = manifests.is_gone(program, old_manifests, after.get(node, old_manifests))
            if is_gone or program not in history.running:
                lost.append(LostProgram(program, node, is_gone))
    return lost


def describe(lost: Iterable[LostProgram]) -> list[Flaw]:
    """Return one flaw for each program, with all nodes that have lost it in the same way."""
    nodes_by_loss: dict[tuple[str, bool], list[str]] = {}
    for program, node, is_manifest_gone in lost:
        nodes_by_loss.setdefault((program, is_manifest_gone), []).append(node)
    flaws = []
    for (program, is_manifest_gone), nodes in nodes_by_loss.items():
        problem = f"{program} no longer runs on {', '.join(nodes)}"
        if is_manifest_gone:
            problem += ": its manifest is gone"
            cure = f"on every node, move each manifest back to {manifests.DIRECTORY}"
        elif program in _SERVICES:
            cure = f"let the runbook start it again: systemctl enable --now {program}"
        else:
            cure = f"let the runbook wait for {program}; if it cannot start, the report has its log"
        flaws.append(Flaw(problem, cure))
    return flaws
