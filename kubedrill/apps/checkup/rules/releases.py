"""Rules about the release from an old version of the manifests to the new one."""

import functools
import json
import re
from collections.abc import Iterator, Mapping

from kubedrill.apps.checkup import immutable
from kubedrill.apps.checkup.declaration import Problem, rule
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import references, routes
from kubedrill.cluster.manifests.api_server import schemas
from kubedrill.cluster.manifests.label_index import LabelIndex
from kubedrill.cluster.manifests.metadata import annotations_of, key_of, labels_of, namespaced_name
from kubedrill.cluster.manifests.objects import (
    FieldPath,
    Located,
    find_differences,
    format_field_path,
)
from kubedrill.cluster.manifests.ports import Port, name_port, protocol_of
from kubedrill.cluster.manifests.releases import exports
from kubedrill.cluster.manifests.workloads import Inventory, Workload, index_workloads
from kubedrill.drill.results.disruption import Disruption
from kubedrill.system.terminal.console import several

_MAX_QUOTED_LENGTH = 80
_STILL_CALLED = "old pods or other clients still call it"
_REPLICAS_PATH = ("spec", "replicas")


@functools.lru_cache(maxsize=3)  # the new version, the old one, and None
def _index_persistent(inventory: Inventory | None) -> Mapping[tuple[str, ...], Located]:
    """Return the objects that persist between releases, by key: no hooks or generated names."""
    if inventory is None:
        return {}
    persistent = {}
    for item in inventory.everything:
        if not isinstance(item, Located) or item.is_derived:
            continue
        is_hook = any(key.endswith("/hook") for key in annotations_of(item))
        if not is_hook and not item.has_generated_name:
            persistent[key_of(item)] = item
    return persistent


def _pair_objects(inventory: Inventory) -> Iterator[tuple[Located, Located]]:
    """Yield the old and the new version of each object that both versions have."""
    old = _index_persistent(inventory.previous)
    if not old:
        return
    for key, new in _index_persistent(inventory).items():
        if key in old:
            yield old[key], new


def _list_removed(inventory: Inventory) -> list[Located]:
    """Return the objects that a release deletes. Helm also deletes those that move to crds."""
    new = _index_persistent(inventory)
    removed = []
    for key, old in _index_persistent(inventory.previous).items():
        if key not in new or (new[key].is_never_upgraded and "/templates/" in old.template):
            removed.append(old)
    return removed


@functools.lru_cache(maxsize=1)
def _unknown_if_pruned(inventory: Inventory) -> str:
    """Return the `unknown_whether` of a problem that arises only if a removed object is deleted.

    Helm always deletes such objects, so nothing is unknown. kubectl does so only with --prune.
    """
    is_helm = any(item.template for item in _index_persistent(inventory).values())
    return "" if is_helm else "your tool deletes what the files no longer have"


def _pair_workloads(inventory: Inventory) -> Iterator[tuple[Workload, Workload]]:
    old = inventory.previous.workloads_by_key if inventory.previous else {}
    for new in inventory.workloads:
        if key_of(new.item) in old:
            yield old[key_of(new.item)], new


@rule(
    "immutable-field",
    rank=3,
    severity="error",
    about="A release changes a field that the API does not let change",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def immutable_field(inventory: Inventory) -> Iterator[Problem]:
    """Find changes of selectors, volume templates and other fields that must stay as they are."""
    for old, new in _pair_objects(inventory):
        if new.is_never_upgraded or immutable.is_recreated_by_gitops(new):
            continue
        for field in immutable.find_refused_changes(old, new):
            advice = "keep the old value, or create the object anew in a planned step"
            if new["kind"] == "Job":
                advice = "make the Job a hook, or give it a new name in each release"
            yield Problem(
                new,
                summary=_describe_change(old, new, field),
                impact="the API refuses that, so the release stops halfway",
                advice=advice,
                field=field,
                old_field=(old, field),
            )
        field = immutable.find_conflicting_strategy(old, new)
        if field:
            field_path = format_field_path(field)
            yield Problem(
                new,
                summary=f"the new {field_path} contradicts the rollingUpdate that the API added",
                impact="if that default stays, the API refuses the release",
                advice="take two releases: first write out all of rollingUpdate, then replace it",
                field=field,
                old_field=(old, field),
                unknown_whether="your tool removes it; server-side apply, as in Helm 4, does not",
            )


def _find_changed_parts(old: object, new: object) -> Iterator[FieldPath]:
    """Yield the paths that differ. Added or removed labels and annotations are yielded singly."""
    for part in find_differences(old, new):
        if part and part[-1] in ("labels", "annotations"):
            before = immutable.read_field(old, part) or {}
            after = immutable.read_field(new, part) or {}
            yield from find_differences(before, after, part)
        else:
            yield part


def _describe_change(old: Located, new: Located, field: FieldPath) -> str:
    """Name the first part of a field that differs, with both values unless they may be secret."""
    old_value = immutable.read_compared(old, field)
    new_value = immutable.read_compared(new, field)
    # Never quote the data of a ConfigMap or Secret.
    parts = [] if field == ("data",) else list(_find_changed_parts(old_value, new_value))
    # An object exported with `kubectl get` has defaults that the new manifest merely omits.
    if field == ("spec", "template") and exports.is_exported(old):
        parts = [part for part in parts if immutable.read_field(new_value, part) is not None]
    if not parts:
        return f"{format_field_path(field)} of this {new['kind']} changes"

    first_part, *other_parts = parts
    text = f"{format_field_path((*field, *first_part))} of this {new['kind']} changes"
    before = _quote(immutable.read_field(old_value, first_part))
    after = _quote(immutable.read_field(new_value, first_part))
    are_short = max(len(before), len(after)) <= _MAX_QUOTED_LENGTH
    if are_short and not _may_be_secret(first_part):
        text += f" from {before} to {after}"
    if other_parts:
        text += f", and {several(len(other_parts), 'other part')}"
    return text


def _quote(value: object) -> str:
    return "nothing" if value is None else json.dumps(value)


def _may_be_secret(path: FieldPath) -> bool:
    """Return whether a field is in, or holds, a container's variables or command line."""
    if path and path[-1] == "image":
        return False
    return any(key in ("env", "args", "command", "containers") for key in path[-3:])


@rule(
    "lost-data",
    rank=4,
    severity="error",
    about="A release deletes data, or leaves it behind",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def lost_data(inventory: Inventory) -> Iterator[Problem]:
    """Find claims, StatefulSets, CRDs and namespaces that the new version removes or renames."""
    old_keys = _index_persistent(inventory.previous).keys()
    # The added objects, by their kind and namespace.
    added: dict[tuple[str, ...], list[Located]] = {}
    for key, item in _index_persistent(inventory).items():
        if key not in old_keys:
            added.setdefault(key[:2], []).append(item)
    used: set[tuple[str, ...]] = set()
    for workload in inventory.workloads:
        used.update(references.list_required(workload.template, workload.namespace))
    for old in _list_removed(inventory):
        fate, is_deleted = _describe_fate(old)
        # Skip objects without data, and retained claims that the new version still mounts.
        if not fate or (not is_deleted and key_of(old) in used):
            continue
        unknown = _unknown_if_pruned(inventory) if is_deleted else "the data is still needed"
        moved = _index_persistent(inventory).get(key_of(old))
        if moved:
            summary = f"this {old['kind']} moves from templates to crds, so Helm deletes it"
            advice = "first release it with the annotation helm.sh/resource-policy: keep"
            yield Problem(moved, summary, fate, advice=advice, old_field=(old, ()))
            continue
        yield _report_removal(old, added.get(key_of(old)[:2], []), fate, unknown)


def _report_removal(old: Located, successors: list[Located], fate: str, unknown: str) -> Problem:
    """Return the problem that an object with data is renamed or removed.

    Args:
        successors: the added objects of its kind and namespace. A single one is probably a rename.
    """
    if len(successors) == 1 and old["kind"] != "CustomResourceDefinition":
        return Problem(
            successors[0],
            summary=f"this {old['kind']} replaces {old.name}, and starts without its data",
            impact=fate,
            advice="keep the old name, or move the data first",
            field=("metadata", "name"),
            old_field=(old, ("metadata", "name")),
            unknown_whether=unknown,
        )
    return Problem(
        old,
        summary=f"the new version lacks this {old['kind']}",
        impact=fate,
        advice="keep it, or accept this finding if its data is no longer needed",
        unknown_whether=unknown,
    )


def _describe_fate(old: Located) -> tuple[str, bool]:
    """Return what happens to a removed object's data ('' without any), and whether it is lost."""
    is_kept = annotations_of(old).get("helm.sh/resource-policy") == "keep"
    retention = ("spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
    match old["kind"]:
        case "PersistentVolumeClaim" if is_kept:
            return "the old claim stays behind with the data, and no pod uses it", False
        case "PersistentVolumeClaim":
            return "the old claim is deleted, and usually its volume with it", True
        case "StatefulSet" if old["spec"].get("volumeClaimTemplates"):
            if immutable.read_field(old, retention) == "Delete":
                return "the old claims are deleted with their StatefulSet", True
            return "the old claims stay behind with the data, and no pod uses them", False
        case "CustomResourceDefinition" if not is_kept and not old.is_never_upgraded:
            return "all objects of its kind are deleted with it, in the whole cluster", True
        case "Namespace" if not is_kept:
            return "everything in the old namespace is deleted with it", True
    return "", False


@rule(
    "early-switch",
    rank=5,
    severity="error",
    about="A release leaves a Service without endpoints",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def early_switch(inventory: Inventory) -> Iterator[Problem]:
    """Find Services, ports, selectors and routes that change before the new pods serve."""
    previous = inventory.previous
    if previous is None:
        return
    # The old versions of the workloads that the new version still has.
    staying = index_workloads(old for old, _ in _pair_workloads(inventory) if old.replicas)
    old_pods = index_workloads(previous.serving)
    for old, new in _pair_objects(inventory):
        serving = _list_serving(old, previous) if new["kind"] == "Service" else []
        if serving:
            yield from _find_service_changes(old, new, serving, staying, inventory)
        elif new["kind"] in routes.KINDS:
            yield from _find_route_changes(old, new, inventory, old_pods)
    for old in _list_removed(inventory):
        if old["kind"] == "Service" and _list_serving(old, previous):
            has_pods = bool(staying.selected_by(old))
            remark = ", but still has its pods" if has_pods else ""
            yield Problem(
                old,
                summary=f"the new version lacks this Service{remark}",
                impact="its name is gone at once",
                unknown_whether=_STILL_CALLED,
                advice="keep it for one release, until its clients have moved",
                case=[has_pods],
            )


def _list_serving(service: Object, inventory: Inventory) -> list[Workload]:
    """Return the workloads that serve the clients of a Service, over any protocol."""
    serving = []
    entries = service["spec"].get("ports", ())
    for workload in inventory.workload_index.selected_by(service):
        ports = [Port(service, entry, workload.template) for entry in entries]
        if workload.replicas and any(port.is_for_clients for port in ports):
            serving.append(workload)
    return serving


def _find_service_changes(
    old: Located,
    new: Located,
    serving: list[Workload],
    staying: LabelIndex[Workload],
    inventory: Inventory,
) -> Iterator[Problem]:
    """Yield the problems of a Service that both versions have.

    Args:
        serving: the old workloads behind the old Service.
        staying: the old versions of all workloads that the new version still has.
    """
    until_ready = "requests fail until the first new pod is ready"
    selector = ("spec", "selector")
    if not new["spec"].get("selector"):
        return
    still_selected = staying.selected_by(new)
    if not still_selected and not staying.selected_by(old):
        yield Problem(
            new,
            summary=f"its {serving[0].kind} {serving[0].name} is removed or renamed",
            impact=until_ready,
            advice="keep the old workload beside the new one for one release",
            field=selector,
            old_field=(serving[0].item, ("metadata", "name")),
            unknown_whether=_unknown_if_pruned(inventory),
        )
        return
    if not still_selected:
        old_labels = labels_of(serving[0].serving_pod)
        summary, advice = _describe_selector(new["spec"]["selector"], old_labels)
        yield Problem(
            new, summary, until_ready, advice=advice, field=selector, old_field=(old, selector)
        )
        return
    yield from _find_port_changes(old, new, still_selected[0].template)


def _find_port_changes(old: Located, new: Located, pod: Object) -> Iterator[Problem]:
    """Yield the ports of a Service that no longer reach the old pods, whose spec is `pod`."""
    entries = {_name_port(entry): entry for entry in new["spec"].get("ports", ())}
    for number, entry in enumerate(old["spec"]["ports"]):
        port = Port(old, entry, pod)
        name = _name_port(entry)
        # Skip ports for metrics, debugging or health checks.
        if port.is_for_operations:
            continue
        before = (old, ("spec", "ports", number))
        if name not in entries:
            yield Problem(
                new,
                summary=f"its {name} is removed or renumbered",
                impact="that port is gone at once",
                advice="keep it for one release, until its clients have moved",
                field=("spec", "ports"),
                old_field=before,
                unknown_whether=_STILL_CALLED,
            )
            continue
        changed = Port(new, entries[name], pod)
        # The targetPort has changed to one that no container of the old pods declares.
        if changed.target not in port.names and not changed.container:
            # A port name must be declared, but a program may listen on an undeclared number.
            is_named_port = isinstance(changed.target, str)
            yield Problem(
                new,
                summary=f"its {name} leads to {changed.target}, which the old pods lack",
                impact="requests to old pods fail until the last one has ended",
                advice="name the port alike in both versions, and use that name as targetPort",
                field=("spec", "ports", new["spec"]["ports"].index(changed.port)),
                unknown_whether="" if is_named_port else "they listen there anyway",
                old_field=before,
            )


def _name_port(entry: Object) -> str:
    return name_port(protocol_of(entry), entry["port"])


def _describe_selector(selector: Mapping[str, str], labels: Mapping[str, str]) -> tuple[str, str]:
    """Return why a new selector misses the labels of the old pods, and what to do."""
    keys = [key for key in selector if labels.get(key) != selector[key]]
    summary = f"this Service's new selector misses the old pods, by {', '.join(keys)}"
    if all(key not in labels for key in keys):
        return summary, "take two releases: first give the pods the new labels, then select them"
    # The labels that differ hold version numbers.
    if len(keys) < len(selector) and all(re.search(r"\d\.\d", selector[key]) for key in keys):
        return (
            summary,
            f"remove {', '.join(keys)} from the selector: each release has other versions",
        )
    return summary, "select labels that the old and the new pods share, and no other pod has"


def _find_route_changes(
    old: Located, new: Located, inventory: Inventory, old_pods: LabelIndex[Workload]
) -> Iterator[Problem]:
    """Yield a problem for each path that moves to a Service which has only new pods."""
    old_backends = {
        (route_rule.host, route_rule.path): route_rule.backend
        for route_rule in routes.find_rules(old)
    }
    reported = set()
    for route_rule in routes.find_rules(new):
        before = old_backends.get((route_rule.host, route_rule.path))
        backend = route_rule.backend
        service = inventory.by_key.get(("Service", backend.namespace, backend.name))
        if before is None or service is None or backend in reported:
            continue
        if (before.namespace, before.name) == (backend.namespace, backend.name):
            continue
        url = f"{route_rule.host}{route_rule.path}"
        if inventory.list_backends(service) and not old_pods.selected_by(service):
            reported.add(backend)
            yield Problem(
                new,
                summary=f"{url} moves to {namespaced_name(service)}, which has only new pods",
                impact="requests fail until the first new pod is ready",
                advice="take two releases: first the new pods and their Service, then the route",
                field=backend.field,
                old_field=(old, before.field),
            )


@rule(
    "fewer-pods",
    rank=6,
    severity="warning",
    about="A release lowers the number of pods by accident",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def fewer_pods(inventory: Inventory) -> Iterator[Problem]:
    """Find `replicas` that a release removes, or sets beside an autoscaler."""
    for old, new in _pair_workloads(inventory):
        old_count = old.item["spec"].get("replicas")
        new_count = new.item["spec"].get("replicas")
        if new_count is None and old_count and old_count > 1:
            summary = f"replicas: {old_count} is removed, so the API sets it to 1"
            advice = "keep the field"
            if new.autoscaler:
                advice = "first take it out of the last release: kubectl apply edit-last-applied"
        elif new_count is not None and _overrides_autoscaler(old, new_count):
            summary = f"replicas: {new_count} replaces the number that its autoscaler has chosen"
            advice = "leave the field out"
        else:
            continue
        impact = "pods end at once, and the others take all requests"
        before = (old.item, _REPLICAS_PATH)
        yield Problem(new, summary, impact, advice=advice, field=_REPLICAS_PATH, old_field=before)


def _overrides_autoscaler(old: Workload, new_count: int) -> bool:
    """Return whether a new value of `replicas` takes away pods that an autoscaler has added."""
    if not old.autoscaler:
        return False
    old_count = old.item["spec"].get("replicas")
    return old_count is None or new_count < min(old_count, old.min_replicas)


@rule(
    "lost-config",
    rank=6,
    severity="error",
    about="A release removes a ConfigMap or a Secret that pods still need",
    fix="",
    explains=(),
    provable=None,
)
def lost_config(inventory: Inventory) -> Iterator[Problem]:
    """Find what pods name in the new version, and only the old version has."""
    old = _index_persistent(inventory.previous)
    written = {key_of(item) for item in (*inventory.everything, *inventory.later_hooks)}
    for workload in inventory.workloads:
        for reference in references.list_required(workload.template, workload.namespace):
            kind, _, name = reference
            if reference not in old or reference in written or kind == "PersistentVolumeClaim":
                continue
            before = old[reference]
            if annotations_of(before).get("helm.sh/resource-policy") != "keep":
                yield Problem(
                    workload,
                    summary=f"the release removes the {kind} {name}, which its pods still need",
                    impact="no new pod can start without it",
                    unknown_whether="something else provides it",
                    advice="keep it until no pod names it",
                    is_note=_may_create(inventory, name),
                    old_field=(before, ()),
                )
                break


def _may_create(inventory: Inventory, name: str) -> bool:
    """Return whether a Job or a custom resource mentions `name`, and so may create that object."""
    names, specs = _describe_creators(inventory)
    return name in names or name in specs


@functools.lru_cache(maxsize=1)
def _describe_creators(inventory: Inventory) -> tuple[set[str], str]:
    """Return the names of all Jobs and custom resources, and their specs as one text."""
    creators = []
    for item in (*inventory.everything, *inventory.later_hooks):
        is_derived = isinstance(item, Located) and item.is_derived  # it has no apiVersion
        if not is_derived and (item["kind"] == "Job" or not schemas.is_built_in(item)):
            creators.append(item)
    names = {item["metadata"]["name"] for item in creators}
    return names, "\n".join(str(item.get("spec")) for item in creators)


@rule(
    "stale-config",
    rank=7,
    severity="warning",
    about="A release changes a ConfigMap or Secret, and restarts no pod",
    fix="",
    explains=(),
    provable=None,
)
def stale_config(inventory: Inventory) -> Iterator[Problem]:
    """Find changed settings that running pods do not get, since their template stays the same."""
    changed = {}
    for old, new in _pair_objects(inventory):
        is_config = new["kind"] in ("ConfigMap", "Secret")
        if is_config and immutable.read_data(old) != immutable.read_data(new):
            changed[key_of(new)] = old, new
    if not changed:
        return
    for before, workload in _pair_workloads(inventory):
        assert isinstance(before.item, Located), "both versions are from files"
        assert isinstance(workload.item, Located), "both versions are from files"
        restarts = immutable.differs(before.item, workload.item, ("spec", "template"))
        if restarts or _has_reloader(workload):
            continue
        for (kind, name), keys in references.list_uses(workload.template).items():
            config_key = (kind, workload.namespace, name)
            if config_key in changed:
                old, new = changed[config_key]
                yield from _report_stale_config(workload, old, new, keys)


def _report_stale_config(
    workload: Workload, old: Located, new: Located, uses: Mapping[str, bool]
) -> Iterator[Problem]:
    """Yield a problem if a workload uses a changed key of a ConfigMap or Secret.

    Args:
        uses: the object's entry in the result of `references.list_uses`.
    """
    before = immutable.read_data(old)
    after = immutable.read_data(new)
    keys = {key for key in (*before, *after) if before.get(key) != after.get(key)}
    used_changed_keys = [key for key in uses if key == "" or key in keys]
    if not used_changed_keys:
        return
    needs_restart = any(uses[key] for key in used_changed_keys)
    impact = "running pods keep the old values, and get the new ones at some later restart"
    if not needs_restart:
        impact = "the files in running pods change, but the program has to read them again"
    yield Problem(
        workload,
        summary=f"its {new['kind']} {new.name} changes, but its pods do not restart",
        impact=impact,
        advice="put a checksum of the content into an annotation of the pod template",
        # A chart's Secret may differ only because Helm, without a cluster, made up a password.
        is_note=not needs_restart or (new["kind"] == "Secret" and bool(new.template)),
        field=("spec", "template"),
        field_to_edit=(new, ("data",)),
        old_field=(old, ("data",)),
    )


def _has_reloader(workload: Workload) -> bool:
    return any("reloader.stakater.com" in key for key in annotations_of(workload.item))
