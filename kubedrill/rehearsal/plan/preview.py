"""Describe a rehearsal without a cluster: `rehearse --dry`."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from kubedrill.application import schemas
from kubedrill.application.metadata import api_group, key_of, named
from kubedrill.application.objects import Located
from kubedrill.config.node_settings import ZONE
from kubedrill.config.spec import ZONES
from kubedrill.host import facts, processor
from kubedrill.rehearsal.evidence import RowKind, TableRow
from kubedrill.rehearsal.install import fitting, guards, hindrances, stages
from kubedrill.rehearsal.install.site import MAX_ZONES
from kubedrill.rehearsal.judge import causes
from kubedrill.rehearsal.plan import routing
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.scenario.run_verdict import Inconclusive

_WITH_TEMPLATE = ("Deployment", "StatefulSet", "DaemonSet", "Job")
_IN_EACH_NAMESPACE = "kube-root-ca.crt"


def describe(plan: RehearsalPlan) -> dict[str, list[str]]:
    """Return the lines of a plan by their headings. Adaptations are those of a new cluster."""
    needs = plan.needs.placed
    everything = [*needs, *plan.manifests.placed]
    built_in = {api_group(item) for item in everything if schemas.is_built_in(item)}
    left_out = guards.lacking_crds(everything, built_in)
    objects = [item for item in plan.manifests.placed if item not in left_out]
    fitted = fitting.fit(objects, plan.manifests.inventory, _predict_offer(plan))
    omissions = [*plan.omissions, *plan.doors.notes, *plan.rows.notes]
    if left_out:
        omissions.append(guards.describe_left_out(left_out))
    rows = routing.rows_of(plan.doors.all, plan.settings).followed_by(plan.rows)
    row_lines = [f"{row.name}: {_describe_request(row)}" for row in rows.all]
    if plan.may_get_services:
        row_lines.append("and one for each Service that an operator creates")
    if plan.tests_controllers:
        row_lines.append("and one for each controller that watches the API")
        row_lines += [f"the reaction: {reaction.name}" for reaction in plan.settings.reactions]
    place = (
        "on workers in drills of controllers" if plan.tests_controllers else "on the control plane"
    )
    installation = [f"--needs, {place}: {_count(needs)}"] if needs else []
    installation += _describe_stages(objects)
    sections = {
        "images": plan.images(),
        "installation": installation,
        "adaptations": fitted.lines,
        "what is tested": row_lines,
        "release": list(_describe_release(plan.release)),
        "events": [
            *(event.kind.name for event in (plan.release.events if plan.release else ())),
            *(event.kind.name for event in plan.events),
            *(drill.name for drill in plan.drills),
        ],
        "left out": [line.removeprefix("left out, ") for line in omissions],
        "would stop it": list(_foresee_stops(plan, left_out)),
    }
    return {heading: lines for heading, lines in sections.items() if lines}


def _describe_release(plan: RehearsalPlan | None) -> Iterator[str]:
    if plan and plan.upgrade:
        tool = "helm upgrade" if plan.upgrade.uses_helm(plan.manifests) else "kubectl apply --prune"
        yield f"from {_count(plan.manifests.placed)}, by {tool}"
        yield from (item.text for item in causes.list_release_advice(plan.advice))
        yield from plan.omissions


def _foresee_stops(plan: RehearsalPlan, left_out: Sequence[Located]) -> Iterator[str]:
    """Yield what the files alone show to end a rehearsal before its events."""
    yield from plan.doors.broken
    for item in plan.manifests.inventory.everything:
        if isinstance(item, Located):
            for _, why in item.refusals:
                yield f"the API would refuse the {item['kind']} {item.name}: {why}"
    yield from _foresee_missing_objects(plan)
    try:
        guards.require_no_pods(left_out)
    except Inconclusive as error:
        yield str(error)


def _foresee_missing_objects(plan: RehearsalPlan) -> Iterator[str]:
    """Yield a line for each Secret and ConfigMap that a pod needs, and the files lack."""
    known = {key_of(item) for item in (*plan.needs.placed, *plan.manifests.placed)}
    for (kind, namespace, name), user in _list_needed_objects(plan):
        if (kind, namespace, name) not in known and name != _IN_EACH_NAMESPACE:
            known.add((kind, namespace, name))
            yield (
                f"your files have no {kind} {name}, which {user} needs. "
                "Unless a Job or an operator creates it, add it with --needs PATH"
            )


def _list_needed_objects(plan: RehearsalPlan) -> Iterator[tuple[hindrances.Reference, str]]:
    """Yield each Secret and ConfigMap with the workload or client that needs it."""
    for item in (*plan.needs.placed, *plan.manifests.placed):
        if item["kind"] not in _WITH_TEMPLATE:
            continue
        template = (item.get("spec") or {}).get("template") or {}
        pod = {"metadata": item["metadata"], "spec": template.get("spec") or {}}
        for reference in hindrances.list_references(pod):
            yield reference, f"the {item['kind']} {named(item)}"
    for client in plan.settings.clients:
        if client.secret:
            namespace = client.service.partition("/")[0]
            yield ("Secret", namespace, client.secret), f"the client of {client.service}"


def _describe_request(row: TableRow) -> str:
    if row.kind is RowKind.CONNECTION:
        return "only a TCP connection, since no HTTP path is known"
    return row.request


def _describe_stages(objects: Sequence[Located]) -> Iterator[str]:
    for stage in stages.arrange(objects):
        if stage.hook:
            yield f"{_count(stage.objects)}, until the hook {named(stage.hook)} has ended"
        else:
            yield _count(stage.objects)


def _count(objects: Sequence[Located]) -> str:
    kinds = [item["kind"] for item in objects]
    return ", ".join(f"{kinds.count(kind)} {kind}" for kind in dict.fromkeys(kinds))


def _predict_offer(plan: RehearsalPlan) -> fitting.Offer:
    """Each node of a new cluster offers the whole machine."""
    count = int(plan.settings.workers)
    usual = {"kubernetes.io/os": "linux", "kubernetes.io/arch": processor.of_nodes()}
    workers = []
    for number in range(count):
        zone = ZONES[number % min(count, MAX_ZONES)]
        workers.append({**usual, ZONE: zone, "kubernetes.io/hostname": f"worker-{number + 1}"})
    room = {"cpu": float(facts.cores()), "memory": _find_memory()}
    return fitting.Offer(workers, [{fitting.CONTROL_PLANE: ""}], room)


def _find_memory() -> float:
    """Return this machine's bytes. Elsewhere than on Linux, only Docker knows those of its VM."""
    return facts.memory().total * 2.0**20 if facts.is_linux() else math.inf
