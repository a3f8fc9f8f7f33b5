"""Find reasons why a patch that `checkup` would propose could harm a workload.

The `checkup` command inspects manifests or a live cluster for settings that cause downtime, and
reports each problem as a finding. Before a rule proposes a second replica or a change of the pod
template, it asks the functions here. Most return the reason as a phrase for the user, or '' if
there is none.

A hazard follows from the manifest, and rules the patch out. A "guess" is only a heuristic sign,
which the user can overrule with `--allow`. The functions of `state` return such phrases, too: signs
that the pods hold data. `workload.fewest` is the number of replicas, or the minimum of the
workload's autoscaler. This module does no I/O.
"""

from __future__ import annotations

import math
import re

from kubedrill.application import settings
from kubedrill.application.pods import resolve_percent
from kubedrill.application.workloads import AUTOSCALERS, Inventory, Workload
from kubedrill.checkup import capacity, placement, state

_NO_ELECTION = re.compile(r"leader.?elect\w*[= ]false", re.IGNORECASE)
_IN_MEMORY = re.compile(r"=(in[-_]?memory|memory|jdbc:h2:mem.*)$|in[-_]?memory\w*=true$", re.I)
_WRITE_VERBS = frozenset(("*", "create", "update", "patch", "delete"))
# Permission to create these resources does not make a program a controller: they change nothing.
_HARMLESS_RESOURCES = frozenset(("events", "tokenreviews", "subjectaccessreviews"))
_ZERO = (0, "0%")
_DATA_RISK = "a second pod might have other data, or write the same files"


def second_pod(workload: Workload, inventory: Inventory) -> str:
    """Return why a workload with one pod must not get a second one."""
    if sign := state.is_stateful(workload):
        return f"{sign}; {_DATA_RISK}"
    if never_two(workload):
        return f"{never_two(workload)}, so probably only one pod may run"
    if _has_no_election(workload, inventory):
        return f"{why_no_leader(workload, inventory)}, so probably only one pod may run"
    if AUTOSCALERS in inventory.unread:
        return "you may not read autoscalers, and one may own the number of pods"
    # `pinned` says why both pods would end up on the same node.
    pinned = placement.why_pinned(workload, inventory, placement.HOST)
    return capacity.why_no_room(workload, inventory) or pinned


def guess_against_second_pod(workload: Workload, inventory: Inventory) -> str:
    """Return a heuristic sign that a second pod might do harm."""
    if sign := state.holds(workload) or _find_memory_setting(workload, inventory):
        return f"{sign}; {_DATA_RISK}"
    if sign := why_no_leader(workload, inventory):
        return f"{sign}, so perhaps only one pod may run"
    return ""


def guess_against_restart(workload: Workload, inventory: Inventory) -> str:
    """Return a heuristic sign that restarting the pods might lose data."""
    if sign := state.volatile(workload) or _find_memory_setting(workload, inventory):
        return f"a change would restart its pods, and might lose data: {sign}"
    if sign := state.holds(workload):
        return f"a new pod template restarts its pods, and {sign}"
    return ""


def _has_no_election(workload: Workload, inventory: Inventory) -> bool:
    return bool(_NO_ELECTION.search(" ".join(settings.list_settings(workload, inventory))))


def _find_memory_setting(workload: Workload, inventory: Inventory) -> str:
    for setting in settings.list_settings(workload, inventory):
        if _IN_MEMORY.search(setting):
            return "its settings say that it keeps data in memory"
    return ""


def why_no_leader(workload: Workload, inventory: Inventory) -> str:
    """Return a sign that a workload is a controller without leader election."""
    if _has_no_election(workload, inventory):
        return "its leader election is switched off"
    written: set[str] = set()
    for permission in settings.list_permissions(workload, inventory):
        if not _WRITE_VERBS.isdisjoint(permission["verbs"]):
            written.update(permission.get("resources") or ())
    if written - _HARMLESS_RESOURCES and written.isdisjoint(("leases", "*")):
        return "it may change objects of the cluster, but take no Lease to elect a leader"
    return ""


def never_two(workload: Workload) -> str:
    """Return the setting that keeps an old and a new pod from running at the same time."""
    strategy = workload.item["spec"].get("strategy", {})
    if strategy.get("type") == "Recreate":
        return "its strategy is Recreate"
    if workload.fewest == 1 and strategy.get("rollingUpdate", {}).get("maxSurge") in _ZERO:
        return "its maxSurge is 0"
    return ""


def new_template(workload: Workload, inventory: Inventory, *, strategy_is_fixed: bool) -> str:
    """Return why a change of the pod template, which replaces all pods, might do harm.

    Args:
        strategy_is_fixed: whether the same patch also gives the workload a safe update strategy.
    """
    if sign := state.is_stateful(workload):
        return f"a new pod template restarts its pods, and {sign}"
    if workload.item["spec"].get("paused"):
        return "its rollout is paused, so a new pod template would not reach its pods"
    # Argo Rollouts or Flagger replaces the pods.
    if workload.has_custom_updates:
        return "a new pod template starts a release, which may need your promotion"
    if strategy_is_fixed:
        return ""
    if all_at_once(workload):
        return "with its update strategy, the fix would restart all of its pods at once"
    if workload.kind == "Deployment" and not count_unavailable(workload):
        crowded = capacity.why_no_room(workload, inventory)
        if crowded:
            return f"the rollout of a new pod template could hang: {crowded}"
    return ""


def all_at_once(workload: Workload) -> bool:
    """Return whether an update may end all pods before new ones serve."""
    return count_unavailable(workload) >= workload.fewest


def count_unavailable(workload: Workload) -> int:
    """Return how many pods an update may end before their successors are ready."""
    spec = workload.item["spec"]
    strategy = spec.get("strategy") or spec.get("updateStrategy") or {}
    if strategy.get("type") == "Recreate":
        return workload.fewest
    if strategy.get("type") == "OnDelete":
        return 0
    rolling = strategy.get("rollingUpdate", {})
    if workload.kind != "Deployment":
        return math.ceil(resolve_percent(rolling.get("maxUnavailable", 1), workload.fewest))
    unavailable = math.floor(resolve_percent(rolling.get("maxUnavailable", "25%"), workload.fewest))
    # Without a surge, Kubernetes allows one unavailable pod, or the update could never begin.
    if rolling.get("maxSurge") in _ZERO:
        return max(unavailable, 1)
    return unavailable
