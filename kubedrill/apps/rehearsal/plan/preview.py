"""Describe what a rehearsal would do, for `rehearse --dry`."""

import math
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence

from kubedrill.apps.rehearsal.install import fitting, guards
from kubedrill.apps.rehearsal.plan import cluster_needs, foresight, routing
from kubedrill.apps.rehearsal.plan.manifests import Manifests
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.cluster.config import reach
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import facts, processor
from kubedrill.cluster.manifests import omissions
from kubedrill.cluster.manifests.api_server import schemas
from kubedrill.cluster.manifests.metadata import api_group
from kubedrill.cluster.manifests.objects import Located, list_hooks
from kubedrill.drill.judge.findings.omissions import explain_exemption
from kubedrill.drill.judge.services import causes
from kubedrill.drill.judge.services.record import RowKind, TableRow
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run.fitting import pod_nodes

_BYTES_PER_MIB = 2.0**20


def describe(plan: RehearsalPlan) -> dict[str, list[str]]:
    """Return the lines to print, by heading. The description assumes a newly created cluster."""
    left_out = list_objects_without_crd(plan)
    objects = [item for item in plan.manifests.namespaced_objects if item not in left_out]
    spec = cluster_needs.predict(plan)
    fitted = fitting.fit(objects, plan.manifests.inventory, _predict_cluster_resources(spec))
    skipped = omissions.list_by_reason(plan.skipped)
    skipped += map(
        _describe_omission, [*plan.omissions, *plan.routes.omissions, *plan.rows.omissions]
    )
    skipped += _list_unplayable(plan, spec)
    if left_out:
        skipped.append(guards.explain_left_out(left_out))
    sections = {
        "images": plan.images(),
        "installation": _describe_installation_steps(plan, objects),
        "adaptations": fitted.lines,
        "what it reaches": [reach.describe(spec.reach or ())],
        "what is tested": _describe_rows(plan),
        "release": list(_describe_release(plan.release)),
        "events": _list_event_names(plan, spec),
        "left out": skipped,
        "expected from a Job or an operator": list(foresight.list_expected(plan)),
        "would stop it": list(dict.fromkeys(foresight.list_obstacles(plan, left_out, spec))),
    }
    return {heading: lines for heading, lines in sections.items() if lines}


def list_objects_without_crd(plan: RehearsalPlan) -> list[Located]:
    """Return the objects that a new cluster would not take: it serves only built-in API groups."""
    everything = [*plan.prerequisites.namespaced_objects, *plan.manifests.namespaced_objects]
    built_in = {api_group(item) for item in everything if schemas.is_built_in(item)}
    return guards.list_objects_without_crd(everything, built_in)


def _describe_omission(omission: Doubt) -> str:
    if explain_exemption(omission, claims=()):
        return omission.text
    return f"{omission.text} (a pass needs --accept {shlex.quote(omission.name)})"


def _describe_rows(plan: RehearsalPlan) -> list[str]:
    """Return a line for each thing that would be measured."""
    rows = routing.build_rows(plan.routes.all, plan.settings).followed_by(plan.rows)
    row_lines = [f"{row.name}: {_describe_request(row)}" for row in rows.all]
    if plan.operator_may_add_services:
        row_lines.append("and one for each Service that an operator creates")
    if plan.tests_controllers:
        row_lines.append("and for each workload: it watches or lists again, as before the fault")
        row_lines += [f"the reaction: {reaction.name}" for reaction in plan.settings.reactions]
    return row_lines


def _describe_installation_steps(plan: RehearsalPlan, objects: Sequence[Located]) -> list[str]:
    """Return the lines on installing the prerequisites, and then the application's `objects`."""
    needs = plan.prerequisites.namespaced_objects
    place = "on the control plane"
    if plan.tests_controllers:
        place = "on workers in drills of controllers"
    installation = [f"--needs, {place}: {_count_kinds(needs)}"] if needs else []
    installation += describe_installation(plan.manifests, objects)
    return installation


def _list_event_names(plan: RehearsalPlan, spec: ClusterSpec) -> list[str]:
    """Return the names of the events and drills, in the order in which they would run."""
    has_webhooks = bool(plan.manifests.inventory.webhooks)
    # The only optional event is the failure of admission webhooks.
    events = [event for event in plan.events if has_webhooks or not plan.is_optional(event)]
    events = [event for event in events if not cluster_needs.explain_unplayable(event, spec)]
    release_events = plan.release.events if plan.release else ()
    event_names = [event.kind.name for event in (*release_events, *events)]
    return event_names + [drill.name for drill in plan.drills]


def _describe_release(plan: RehearsalPlan | None) -> Iterator[str]:
    """Yield the lines on the upgrade from the old version; none without `--from`."""
    if plan and plan.upgrade:
        uses_helm = plan.manifests.uses_helm or plan.upgrade.manifests.uses_helm
        tool = "helm upgrade" if uses_helm else "kubectl apply --prune"
        yield f"from {_count_kinds(plan.manifests.namespaced_objects)}, by {tool}"
        yield from (item.text for item in causes.select_advice(plan.advice, Disruption.RELEASE))
        yield from plan.notes
        yield from map(_describe_omission, plan.omissions)


def _describe_request(row: TableRow) -> str:
    if row.kind is RowKind.CONNECTION:
        return "only a TCP connection, since no HTTP path is known"
    return row.request


def describe_installation(manifests: Manifests, objects: Sequence[Located]) -> Iterator[str]:
    hooks = [item for item in objects if list_hooks(item)]
    tool = "helm install" if manifests.uses_helm else "kubectl apply"
    yield f"{_count_kinds([item for item in objects if not list_hooks(item)])}, by {tool}"
    if hooks:
        yield f"hooks: {_count_kinds(hooks)}"


def _count_kinds(objects: Sequence[Located]) -> str:
    """Return the number of objects of each kind, as in '2 Deployment, 1 Service'."""
    kinds = Counter(item["kind"] for item in objects)
    return ", ".join(f"{number} {kind}" for kind, number in kinds.items())


def _list_unplayable(plan: RehearsalPlan, spec: ClusterSpec) -> Iterator[str]:
    for event in plan.events:
        reason = cluster_needs.explain_unplayable(event, spec)
        if reason:
            yield f"{event.kind.name}: {reason}"


def _predict_cluster_resources(spec: ClusterSpec) -> fitting.ClusterResources:
    """Return the node labels and capacity that a new cluster would have.

    Each node is a container, and reports the CPU and memory of the whole host.
    """
    labels = {}
    for node in pod_nodes.predict_nodes(spec):
        labels[node.name] = {
            "kubernetes.io/os": "linux",
            "kubernetes.io/arch": processor.node_architecture(),
            "kubernetes.io/hostname": node.name,
            **spec.settings(node.name).labels,
            **({fitting.CONTROL_PLANE: ""} if node.control_plane else {}),
        }
    capacity = {"cpu": float(facts.cores()), "memory": _read_memory_bytes()}
    capacities = dict.fromkeys(cluster_needs.list_pod_nodes(spec), capacity)
    return fitting.describe_nodes(labels, capacities)


def _read_memory_bytes() -> float:
    """Return the host's memory in bytes, or infinity if the host does not run Linux.

    There the nodes run in Docker's VM, whose size only Docker knows.
    """
    return facts.memory().total * _BYTES_PER_MIB if facts.is_linux() else math.inf
