"""What the files alone show to end a rehearsal before its events. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kubedrill.application import pods, references
from kubedrill.application.api_server import schemas
from kubedrill.application.metadata import key_of, named
from kubedrill.application.objects import Located
from kubedrill.application.references import Reference
from kubedrill.application.workloads import Workload
from kubedrill.checkup import placement
from kubedrill.judge.verdict import Inconclusive
from kubedrill.rehearsal.install import guards
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan

_IN_EACH_NAMESPACE = "kube-root-ca.crt"
# Findings that no installation gets past.
_FATAL = ("early-hook", "deleted-by-helm")


def list_stops(plan: RehearsalPlan, left_out: Sequence[Located]) -> Iterator[str]:
    """Yield a line for each thing that cannot work in a rehearsal's cluster."""
    yield from plan.doors.broken
    inventory = plan.manifests.inventory
    for item in inventory.everything:
        if isinstance(item, Located):
            for _, why in item.refusals:
                yield f"the API would refuse the {item['kind']} {item.name}: {why}"
    yield from (advice.text for advice in plan.advice if advice.rule in _FATAL)
    for (kind, _, name), user, may_appear in _list_missing(plan):
        if not may_appear:
            yield f"your files have no {kind} {name}, which {user} needs; add it with --needs PATH"
    for workload in inventory.workloads:
        if workload.replicas and workload.kind != "DaemonSet":
            yield from _list_lacks(workload, plan)
    try:
        guards.require_no_pods(left_out)
    except Inconclusive as error:
        yield str(error)


def list_expected(plan: RehearsalPlan) -> Iterator[str]:
    """Yield a line for each object that the files lack, but that one of their pods may create."""
    for (kind, _, name), user, may_appear in _list_missing(plan):
        if may_appear:
            yield f"the {kind} {name}, which {user} needs; else add it with --needs PATH"


def _list_missing(plan: RehearsalPlan) -> Iterator[tuple[Reference, str, bool]]:
    """Yield each object that the files lack, who needs it, and whether it may appear."""
    everything = [*plan.needs.placed, *plan.manifests.placed]
    known = set(map(key_of, everything))
    for reference, user in _list_needed(plan):
        if reference not in known and reference[2] != _IN_EACH_NAMESPACE:
            known.add(reference)
            yield reference, user, any(_may_create(item, reference) for item in everything)


def _list_needed(plan: RehearsalPlan) -> Iterator[tuple[Reference, str]]:
    for item in (*plan.needs.placed, *plan.manifests.placed):
        spec = references.find_pod_spec(item)
        for reference in references.list_required(spec, item["metadata"]["namespace"]):
            yield reference, f"the {item['kind']} {named(item)}"
    for client in plan.settings.clients:
        if client.secret:
            namespace = client.service.partition("/")[0]
            yield ("Secret", namespace, client.secret), f"the client of {client.service}"


def _may_create(item: Located, reference: Reference) -> bool:
    """A role may allow that, or a Job or a custom object may name the object."""
    kind, _, name = reference
    if item["kind"] in ("Role", "ClusterRole"):
        for rule in filter(None, item.get("rules") or ()):
            creates = {"create", "*"}.intersection(rule.get("verbs") or ())
            if creates and {f"{kind.lower()}s", "*"}.intersection(rule.get("resources") or ()):
                return True
    if item["kind"] == "Job":
        containers = pods.all_containers(references.find_pod_spec(item))
        return any(name in f"{each.get('command')} {each.get('args')}" for each in containers)
    return not schemas.is_built_in(item) and name in str(item)


def _list_lacks(workload: Workload, plan: RehearsalPlan) -> Iterator[str]:
    """Yield what a workload needs, and a rehearsal's cluster does not have."""
    others = plan.manifests.inventory.others_by_key
    claims = list(workload.item["spec"].get("volumeClaimTemplates", ()))
    claims += filter(
        None, map(others.get, references.list_required(workload.template, workload.namespace))
    )
    has_volumes = any(item["kind"] == "PersistentVolume" for item in plan.manifests.objects)
    for claim in claims:
        modes = (claim.get("spec") or {}).get("accessModes") or ()
        for mode in modes if not has_volumes else ():
            if mode.endswith("Many"):
                yield f"{workload} needs a {mode} volume, and nodes have only their own directories"
    for container in pods.all_containers(workload.template):
        for amounts in container.get("resources", {}).values():
            for resource, amount in amounts.items() if isinstance(amounts, dict) else ():
                if "/" in resource and str(amount) != "0":
                    yield f"{workload} needs {resource}, which no node has"
    workers = int(plan.settings.workers)
    affinity = workload.template.get("affinity", {}).get("podAntiAffinity", {})
    for term in affinity.get("requiredDuringSchedulingIgnoredDuringExecution", ()):
        is_own = term.get("topologyKey") == placement.HOST and placement.selects_own_pods(
            term, workload
        )
        if is_own and workload.fewest > workers:
            yield (
                f"the anti-affinity of {workload} needs {workload.fewest} nodes, and there are "
                f"{workers} workers; to get more: --workers {workload.fewest}"
            )
