"""Rules about PodDisruptionBudgets that are missing, duplicated, or block every drain.

A "stray" is a pod that belongs to no workload.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from kubedrill.apps.checkup import state
from kubedrill.apps.checkup.declaration import ALWAYS_SAFE, NAMESPACE_ADVICE, Problem, rule
from kubedrill.apps.checkup.fixes import owners
from kubedrill.apps.checkup.fixes.changes import change_spec
from kubedrill.apps.checkup.rules.pods import gets_second_pod
from kubedrill.apps.checkup.teams import (
    Team,
    find_team,
    list_workloads_with_clients,
    represents_team,
)
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.api_server import operators
from kubedrill.cluster.manifests.budgets import Budget
from kubedrill.cluster.manifests.label_index import selector_of
from kubedrill.cluster.manifests.metadata import labels_of, namespaced_name
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.results.disruption import Disruption
from kubedrill.system.terminal.console import join_first

_DRAIN_BLOCKS_IMPACT = (
    "each drain of its nodes waits for ever, and whoever forces it ends all pods at once"
)
_ALL_EVICTED_IMPACT = "a drain may evict all of the workload's pods at once"
# A replicated database needs this many members to keep its quorum when one is evicted.
_MIN_MEMBERS_FOR_QUORUM = 3
# A name may have 253 characters. This leaves room for a numeric suffix.
_MAX_STEM_LENGTH = 240
_POD_LABELS_PATH = ("spec", "template", "metadata", "labels")


@rule(
    "two-budgets",
    rank=60,
    severity="error",
    about="A pod has several PodDisruptionBudgets",
    fix="",
    explains={Disruption.BLOCKED_DRAIN},
    provable=Disruption.DRAIN,
)
def two_budgets(inventory: Inventory) -> Iterator[Problem]:
    """Find pods that several budgets select, which the API refuses to evict."""
    impact = "no drain of its nodes can end: the API refuses to evict a pod with more than one"
    advice = "only you know which one is meant; delete the others, or narrow their selectors"
    for workload in filter(_is_drained, inventory.workloads):
        if len(workload.budgets) > 1:
            names = join_first([str(budget) for budget in workload.budgets])
            summary = f"its pods have several PodDisruptionBudgets: {names}"
            yield Problem(
                workload,
                summary,
                impact,
                advice=advice,
                field=_POD_LABELS_PATH,
                case=_list_names(workload.budgets),
            )
    yield from _find_strays_with_several_budgets(inventory, impact, advice)


def _find_strays_with_several_budgets(
    inventory: Inventory, impact: str, advice: str
) -> Iterator[Problem]:
    """Yield a problem for each combination of budgets that selects a pod without a workload."""
    budgets_by_pod_id: dict[int, list[Budget]] = {}
    for budget in inventory.budgets:
        for pod in inventory.unowned_pod_index.selected_by(budget.item):
            budgets_by_pod_id.setdefault(id(pod), []).append(budget)
    reported = set()
    for pod in inventory.unowned_pods:
        budgets = budgets_by_pod_id.get(id(pod), [])
        names = join_first([str(budget) for budget in budgets])
        if len(budgets) > 1 and names not in reported:
            reported.add(names)
            summary = f"the pod {pod['metadata']['name']} has several PodDisruptionBudgets: {names}"
            yield Problem(
                budgets[0].item, summary, impact, advice=advice, case=_list_names(budgets)
            )


def _list_names(budgets: Sequence[Budget]) -> list[str]:
    return [budget.item["metadata"]["name"] for budget in budgets]


def _is_drained(workload: Workload) -> bool:
    """Return whether a drain evicts pods of a workload."""
    return workload.replicas > 0 and workload.kind != "DaemonSet"


@rule(
    "never-evicted",
    rank=70,
    severity="error",
    about="A PodDisruptionBudget allows no eviction",
    fix="a budget that allows one eviction",
    explains={Disruption.BLOCKED_DRAIN},
    provable=Disruption.DRAIN,
)
def never_evicted(inventory: Inventory) -> Iterator[Problem]:
    """Find budgets that allow no eviction even while all of their pods are healthy."""
    for budget in inventory.budgets:
        covered = list(filter(_is_drained, inventory.workload_index.selected_by(budget.item)))
        strays = inventory.unowned_pod_index.selected_by(budget.item)
        if covered:
            yield from _report_blocked_workloads(budget, covered, inventory)
        elif budget.hopeless and strays and all(map(operators.count_pods, strays)):
            yield Problem(
                budget.item,
                summary="this PodDisruptionBudget allows no eviction",
                impact=_DRAIN_BLOCKS_IMPACT,
                field=("spec",),
                advice=(
                    "its pods belong to no Deployment or StatefulSet, "
                    "so it is unknown whether they would come back"
                ),
            )


def _report_blocked_workloads(
    budget: Budget,
    covered: Sequence[Workload],
    inventory: Inventory,
) -> Iterator[Problem]:
    """Yield a problem if a budget blocks the eviction of the workloads that it covers."""
    if not budget.hopeless and not _blocks_when_scaled_down(budget, covered):
        return
    spec = budget.item["spec"]
    # Take into account that the patch of the rule `one-replica` may add a second pod.
    gets_two_pods = len(covered) == 1 and gets_second_pod(covered[0], inventory)
    if gets_two_pods and spec.get("minAvailable") == 1:
        return  # the second pod fixes this, too
    pod_count = 2 if gets_two_pods else _count_minimum_pods(budget, covered)
    summary = f"its PodDisruptionBudget {budget} allows no eviction"
    if not budget.hopeless:
        summary += f" with {pod_count} pods"
    fix = {"maxUnavailable": 1} if "maxUnavailable" in spec else {"minAvailable": pod_count - 1}
    has_fix_already = all(spec.get(key) == value for key, value in fix.items())
    if has_fix_already:  # so the cause is elsewhere
        changes = []
        hazard = "Kubernetes cannot count the pods that it selects; see its events"
    else:
        changes = [change_spec(budget.item, fix)]
        hazard = _find_reason_to_block_eviction(covered, pod_count)
    yield Problem(
        covered[0],
        summary,
        _DRAIN_BLOCKS_IMPACT,
        changes,
        hazard,
        also_changes=budget.item,
        safe_if="it works with one pod fewer",
        field=("spec", "replicas"),
        field_to_edit=(budget.item, ("spec", *fix)),
        case=[*_list_names([budget]), None if budget.hopeless else pod_count],
    )


def _blocks_when_scaled_down(budget: Budget, covered: Sequence[Workload]) -> bool:
    """Return whether minAvailable leaves no pod to evict at the autoscalers' minimum."""
    wanted = budget.item["spec"].get("minAvailable")
    return isinstance(wanted, int) and wanted >= _count_minimum_pods(budget, covered)


def _count_minimum_pods(budget: Budget, covered: Sequence[Workload]) -> int:
    """Return how many pods a budget selects when all autoscalers have scaled down."""
    fewest = sum(workload.min_replicas for workload in covered)
    if any(workload.autoscaler for workload in covered):
        return fewest
    # The budget may select pods of other controllers, too.
    expected: int = budget.item.get("status", {}).get("expectedPods", 0)
    return max(fewest, expected)


def _find_reason_to_block_eviction(covered: Sequence[Workload], pods: int) -> str:
    """Return why a budget may be meant to allow no eviction."""
    for workload in covered:
        sign = state.find_volatile_data(workload)
        if sign:
            return f"the PodDisruptionBudget may be what protects its data: {sign}"
    if pods == 1:
        return (
            "an eviction of its only pod means downtime, "
            "which the PodDisruptionBudget may be meant to prevent"
        )
    for workload in covered:
        sign = state.find_data_sign(workload)
        if sign and pods < _MIN_MEMBERS_FOR_QUORUM:
            return f"{sign}, and it may need both pods"
    return ""


@rule(
    "no-budget",
    rank=80,
    severity="warning",
    about="There is no PodDisruptionBudget",
    fix="a budget with maxUnavailable 1",
    explains={Disruption.DRAIN},
    provable=Disruption.DRAIN,
)
def no_budget(inventory: Inventory) -> Iterator[Problem]:
    """Find Services whose pods a drain may end all at once."""
    # Track the budgets that this rule proposes, too, so that no pod gets two, and no name repeats.
    taken_names = {str(budget) for budget in inventory.budgets}
    covered = {id(workload) for workload in inventory.workloads if workload.budgets}
    elsewhere = _find_budgets_elsewhere(inventory)
    for workload in list_workloads_with_clients(inventory):
        yield from _find_useless_budgets(workload)
        if not _needs_budget(workload, inventory, covered):
            continue
        member_ids = [id(member) for member in find_team(workload, inventory).members]
        problem = _report_missing_budget(workload, inventory, taken_names)
        other_budgets = [elsewhere[key] for key in member_ids if key in elsewhere]
        if other_budgets:
            other_budget = other_budgets[0]
            hazard = (
                f"the PodDisruptionBudget {other_budget} would select its pods; {NAMESPACE_ADVICE}"
            )
            problem = replace(problem, changes=(), advice=hazard, is_note=True)
        if problem.changes and not no_budget.is_accepted_for(workload):
            taken_names.update(map(namespaced_name, problem.changes))
            covered.update(member_ids)
        yield problem


def _find_useless_budgets(workload: Workload) -> Iterator[Problem]:
    for budget in workload.budgets:
        if budget.allows_evicting_all and _is_drained(workload):
            yield Problem(
                workload,
                summary=f"its PodDisruptionBudget {budget} lets all of its pods be evicted",
                impact=_ALL_EVICTED_IMPACT,
                advice="unless that is meant, give the budget maxUnavailable 1",
                field=("spec", "replicas"),
                field_to_edit=(budget.item, ("spec",)),
                case=_list_names([budget]),
            )


def _find_budgets_elsewhere(inventory: Inventory) -> dict[int, Budget]:
    """Return by `id(workload)` a budget that would cover it if both were in the same namespace."""
    budgets = {}
    for budget in inventory.budgets:
        for namespace in inventory.list_possible_namespaces(budget.item):
            for workload in inventory.workload_index.select(namespace, selector_of(budget.item)):
                budgets[id(workload)] = budget
    return budgets


def _needs_budget(workload: Workload, inventory: Inventory, covered: set[int]) -> bool:
    """Return whether to report a missing budget for this workload.

    Args:
        covered: the `id` of each workload that has a budget, or a proposed one.
    """
    # Report it only once for each team.
    if not represents_team(workload, inventory):
        return False
    team = find_team(workload, inventory)
    if any(id(member) in covered or not _is_drained(member) for member in team.members):
        return False
    return team.min_pods > 1 or gets_second_pod(workload, inventory)


def _report_missing_budget(
    workload: Workload, inventory: Inventory, taken_names: set[str]
) -> Problem:
    """Return the problem with a new budget as its patch, whose name is not in `taken_names`."""
    team = find_team(workload, inventory)
    summary = "it has no PodDisruptionBudget"
    named_after = workload.item
    selector = workload.selector
    if team.is_shared:
        summary = (
            f"the pods of the Service {namespaced_name(team.service)} have no PodDisruptionBudget"
        )
        named_after = team.service
        selector = {"matchLabels": team.service["spec"]["selector"]}
    elif workload.canary:
        summary = "the pods that Flagger runs for it have no PodDisruptionBudget"
        selector = _build_flagger_selector(workload, selector)
    problem = Problem(workload, summary, _ALL_EVICTED_IMPACT, field=("spec", "replicas"))
    namespaces = (workload.namespace, *inventory.list_possible_namespaces(workload.item))
    for namespace in namespaces:
        other_match = _find_other_match(namespace, selector, team, inventory)
        if other_match:
            advice = "give its pods a label of their own first"
            return replace(problem, advice=f"its selector also covers the {other_match}; {advice}")
    # If a tool such as Helm manages the workloads, or the autoscaler that would add the second pod,
    # then the budget belongs in that tool's source, too.
    sources: list[Object | None] = [member.item for member in team.members]
    if workload.min_replicas == 1:
        sources.append(workload.autoscaler)
    name = _find_free_name(named_after["metadata"]["name"], namespaces, taken_names)
    return replace(
        problem,
        changes=[_build_budget(name, workload.namespace, selector)],
        advice=owners.describe_first_owner(sources),
        safe_if=ALWAYS_SAFE,
    )


def _build_flagger_selector(workload: Workload, selector: Object) -> Object:
    """Return a selector with the same keys, and the values of the pods that Flagger runs."""
    labels = labels_of(workload.serving_pod)
    keys = labels.keys() & selector.get("matchLabels", labels)
    return {"matchLabels": {key: labels[key] for key in sorted(keys)}}


def _find_other_match(namespace: str, selector: Object, team: Team, inventory: Inventory) -> str:
    """Return the kind and name of something else whose pods a new budget would select; or ''.

    Such pods could get two budgets, or keep Kubernetes from counting the pods of the new one.
    """
    members = {id(member) for member in team.members}
    for workload in inventory.workload_index.select(namespace, selector):
        if id(workload) not in members:
            return f"{workload.kind} {workload.name}"
    for pod in inventory.unowned_pod_index.select(namespace, selector):
        return f"pod {pod['metadata']['name']}"
    for cron_job in inventory.cron_job_index.select(namespace, selector):
        return f"CronJob {cron_job['metadata']['name']}"
    return ""


def _find_free_name(name: str, namespaces: Sequence[str], taken_names: set[str]) -> str:
    """Return a name, with a number if a budget in one of the namespaces has it."""
    stem = name[:_MAX_STEM_LENGTH]
    number = 1
    while any(f"{namespace}/{name}" in taken_names for namespace in namespaces):
        number += 1
        name = f"{stem}-{number}"
    return name


def _build_budget(name: str, namespace: str, selector: Object) -> Object:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "maxUnavailable": 1,
            # By default, pods that crash would block a drain.
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
            "selector": selector,
        },
    }
