"""Rules about PodDisruptionBudgets: missing ones, and ones with which no drain can end. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence

from kubedrill.checkup import hazards, state
from kubedrill.checkup.findings import Finding, finding, named, part
from kubedrill.checkup.rules_of_pods import gets_second_pod, service_of, speaks_for_team
from kubedrill.checkup.workloads import Inventory, Workload, selecting
from kubedrill.clusters.drain import Budget
from kubedrill.kube.objects import Object

_WAITS = "each drain of its nodes waits for ever, and whoever forces it ends all pods at once"
# Fewer members of a store have no quorum without one of them.
_QUORUM = 3


def two_budgets(there: Inventory) -> Iterator[Finding]:
    """The API refuses to evict a pod that several budgets select."""
    hurts = "no drain of its nodes can end: the API refuses to evict a pod with more than one"
    advice = "only you know which one is meant; delete the others, or narrow their selectors"
    for workload in _drained(there):
        if len(workload.budgets) > 1:
            what = f"its pods have several PodDisruptionBudgets: {', '.join(map(str, workload.budgets))}"
            yield finding("two-budgets", workload, what, hurts, hazard=advice)
    told = set()
    for pod in there.strays:
        budgets = [one for one in there.budgets if one.selects(pod)]
        if len(budgets) > 1 and (names := ", ".join(map(str, budgets))) not in told:
            told.add(names)
            what = f"the pod {pod['metadata']['name']} has several PodDisruptionBudgets: {names}"
            yield Finding("two-budgets", str(budgets[0]), what, hurts, {}, no_patch=advice, subject=budgets[0].item)


def never_evicted(there: Inventory) -> Iterator[Finding]:
    """A budget allows no eviction even while all pods are healthy."""
    for budget in there.budgets:
        covered = [one for one in _drained(there) if budget in one.budgets]
        if covered and _blocks(budget, covered):
            yield from _loosened(budget, covered, there)
        elif not covered and budget.hopeless and any(map(budget.selects, there.strays)):
            what = "this PodDisruptionBudget allows no eviction"
            why = "its pods belong to no Deployment or StatefulSet, so it is unknown whether they would come back"
            yield Finding("never-evicted", str(budget), what, _WAITS, {}, no_patch=why, subject=budget.item)


def _blocks(budget: Budget, covered: Sequence[Workload]) -> bool:
    """Return whether a budget blocks now, or will when autoscalers have scaled down."""
    least = budget.item["spec"].get("minAvailable")
    return budget.hopeless or (isinstance(least, int) and least >= sum(one.fewest for one in covered))


def _loosened(budget: Budget, covered: Sequence[Workload], there: Inventory) -> Iterator[Finding]:
    spec, workload = budget.item["spec"], covered[0]
    doubled = len(covered) == 1 and gets_second_pod(workload, there)
    if doubled and spec.get("minAvailable") == 1:
        return  # the second pod fixes this, too
    pods = 2 if doubled else sum(one.fewest for one in covered)
    if not doubled and not any(one.autoscaler for one in covered):
        pods = max(pods, budget.item.get("status", {}).get("expectedPods", 0))
    change = {"maxUnavailable": 1} if "maxUnavailable" in spec else {"minAvailable": pods - 1}
    volatile, holds = (next(filter(None, map(sign, covered)), "") for sign in (state.volatile, state.holds))
    hazard = ""
    if change.items() <= spec.items():
        hazard, change = "Kubernetes cannot count the pods that it selects; see its events", {}
    elif volatile:
        hazard = f"the PodDisruptionBudget may be what protects its data: {volatile}"
    elif pods == 1:
        hazard = "an eviction of its only pod means downtime, which the PodDisruptionBudget may be meant to prevent"
    elif holds and pods < _QUORUM:
        hazard = f"{holds}, and it may need both pods"
    yield finding(
        "never-evicted",
        workload,
        f"its PodDisruptionBudget {budget} allows no eviction{'' if budget.hopeless else f' with {pods} pods'}",
        _WAITS,
        *([part(budget.item, change)] if change else []),
        hazard=hazard,
        touches=budget.item,
    )


def no_budget(there: Inventory) -> Iterator[Finding]:
    """Nothing keeps a drain from ending all pods of a Service at once."""
    budgets = list(there.budgets)
    for workload in there.serving:
        if workload.ports[0].for_metrics or not speaks_for_team(workload, there):
            continue
        service, team = service_of(workload, there)
        several = sum(one.fewest for one in team) > 1 or gets_second_pod(workload, there)
        # A drain leaves the pods of a DaemonSet alone.
        if not several or any(one.kind == "DaemonSet" or _has(one, budgets) for one in team):
            continue
        alone = len(team) == 1
        selector = workload.selector if alone else {"matchLabels": service["spec"]["selector"]}
        new = _budget((workload.item if alone else service)["metadata"], selector, budgets)
        # The budget belongs to whoever owns the pods, or adds the second one.
        owned = [*(one.item for one in team), *([workload.autoscaler or {}] if workload.fewest == 1 else [])]
        owner = next(filter(None, (hazards.owner(one) for one in owned if one)), "")
        foreign = _foreign(selector, team, there)
        found = finding(
            "no-budget",
            workload,
            f"{'it has' if alone else f'the pods of the Service {named(service)} have'} no PodDisruptionBudget",
            "a drain may end all of its pods at once: those on one node, or on several that are drained together",
            *([] if foreign else [new]),
            hazard=foreign or owner,
        )
        if not foreign and not found.accepted:
            budgets.append(Budget(new))
        yield found


def _has(workload: Workload, budgets: Sequence[Budget]) -> bool:
    return any(one.selects(workload.new_pod) for one in budgets)


def _foreign(selector: Object, team: Sequence[Workload], there: Inventory) -> str:
    """Name pods that a new budget would cover by mistake. They could get two budgets, or keep it from counting."""
    covers = selecting(team[0].namespace, selector).selects
    others = [f"{one.kind} {one.name}" for one in there.workloads if covers(one.new_pod) and one not in team]
    others += [f"pod {pod['metadata']['name']}" for pod in there.strays if covers(pod)]
    others += [f"CronJob {one['metadata']['name']}" for one in there.cron_jobs if covers(_job_pod(one))]
    return f"its selector also covers the {others[0]}; give its pods a label of their own first" if others else ""


def _job_pod(cron_job: Object) -> Object:
    labels = cron_job["spec"]["jobTemplate"]["spec"]["template"].get("metadata", {}).get("labels")
    return {"metadata": {"namespace": cron_job["metadata"]["namespace"], "labels": labels}}


def _budget(about: Object, selector: Object, budgets: Sequence[Budget]) -> Object:
    """Return a new budget under a name that none has."""
    taken = set(map(str, budgets))
    names = itertools.chain([about["name"]], (f"{about['name'][:240]}-{number}" for number in itertools.count(2)))
    name = next(one for one in names if f"{about['namespace']}/{one}" not in taken)
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": about["namespace"]},
        # By default, pods that crash would block a drain.
        "spec": {"maxUnavailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow", "selector": selector},
    }


def _drained(there: Inventory) -> list[Workload]:
    """Return the workloads whose pods a drain evicts."""
    return [one for one in there.workloads if one.kind != "DaemonSet" and one.replicas]
