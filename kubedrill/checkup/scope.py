"""Say what a check-up has examined, and what it has left out. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.checkup.findings import ACCEPT, Finding, accepts, named
from kubedrill.checkup.rules import RULES
from kubedrill.checkup.workloads import Inventory, sends_to
from kubedrill.console import several
from kubedrill.spec import nearest

_NAMED = 8
_OF_FILES = "where pods run, whether they get ready, "
_NEVER = "backups, what a node's loss does to its volumes, the control plane, and what the workloads depend on"


def examined(there: Inventory) -> str:
    """Return a line that names what all rules have seen."""
    what = f"{several(len(there.serving), 'workload')} behind a Service ({_some([*map(str, there.serving)]) or 'none'})"
    return f"examined: {what}, and {several(len(there.budgets), 'PodDisruptionBudget')}"


def left_out(there: Inventory, accepted: Sequence[Finding] = ()) -> list[str]:
    """Return a line for each kind of thing that was not examined, or only in part."""
    strangers = [
        one
        for one in there.services
        if named(one) != "default/kubernetes"
        and (not one["spec"].get("selector") or any(sends_to(one, pod) for pod in there.strays))
    ]
    groups = {
        "no TCP Service, so only their PodDisruptionBudgets were examined": [
            str(one) for one in there.workloads if one.replicas and not one.services
        ],
        "Services only for metrics, so rules about clients were not applied": [
            str(one) for one in there.serving if one.ports[0].for_metrics
        ],
        "a rollout is under way, so run this again after it": [str(one) for one in there.serving if one.rolling],
        "scaled to zero": [str(one) for one in there.workloads if not one.replicas],
        "Services that lead to something else than a Deployment, StatefulSet or DaemonSet": [*map(named, strangers)],
        "namespaces of the system, but for DNS (name one with --namespace)": there.skipped,
        "you may not read": there.unread,
        "accepted": [f"{one.rule} of {one.workload}" for one in accepted],
    }
    lines = [f"left out, {why}: {_some(names)}" for why, names in groups.items() if names]
    for item in there.items:
        for name in (name for name in accepts(item) if name not in RULES):
            lines.append(f"{ACCEPT} of {named(item)}: there is no rule '{name}'{nearest(name, [*RULES])}")
    return [*lines, f"never examined: {_OF_FILES if there.of_files else ''}{_NEVER}"]


def _some(names: Sequence[str]) -> str:
    more = len(names) - _NAMED
    return ", ".join(names[:_NAMED]) + (f", and {more} more" if more > 0 else "")
