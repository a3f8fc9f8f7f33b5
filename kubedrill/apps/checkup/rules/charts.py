"""Rules about Helm's pitfalls: hooks, the crds/ directory, random passwords, version labels.

An "ordinary" object is neither a hook nor from crds/.
"""

import base64
import functools
import re
from collections.abc import Iterator, Mapping

from kubedrill.apps.checkup import immutable, state
from kubedrill.apps.checkup.declaration import Problem, rule
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import pods, references
from kubedrill.cluster.manifests.metadata import (
    annotations_of,
    api_group,
    key_of,
    labels_of,
    namespaced_name,
)
from kubedrill.cluster.manifests.objects import FieldPath, Located, format_field_path, list_hooks
from kubedrill.cluster.manifests.workloads import CONTROLLERS, Inventory, Workload
from kubedrill.drill.results.disruption import Disruption

_SERVING_KINDS = (*CONTROLLERS, "Service", "Ingress")
_CERTIFICATE_KEY = re.compile(r"(^|\.)(crt|key|pem|jks|p12)$|^(ca|tls)\b|cert", re.IGNORECASE)
# The output of Helm's functions bcrypt and htpasswd. It differs in each call even for the same
# password.
_SALTED_HASH = re.compile(rb"\$2[abxy]\$\d\d\$[./A-Za-z0-9]{53}")
_CHART_LABELS = ("helm.sh/chart", "chart")
# The version in a chart label such as shop-1.2.3.
_CHART_VERSION = re.compile(r"-(v?\d+\.\d+\.\d+.*)")
_OLD_VALUE_NEEDED = "anything still needs the old value"
_HOOK_ANNOTATION = ("metadata", "annotations", "helm.sh/hook")
# The objects of each key. A hook and an ordinary object may have the same one.
_Definitions = dict[tuple[str, ...], list[Located]]


def _list_objects_in_files(inventory: Inventory | None) -> list[Located]:
    """Return the objects that stand in the files, without those that a controller would add."""
    items = inventory.everything if inventory else ()
    return [item for item in items if isinstance(item, Located) and not item.is_derived]


def _list_dependencies(item: Located) -> list[references.Reference]:
    """Return the Secrets, ConfigMaps, claims and ServiceAccount that an object's pods need."""
    spec = {} if item.refusals else references.find_pod_spec(item)
    return references.list_with_account(spec, item["metadata"]["namespace"])


@functools.lru_cache(maxsize=3)  # the new version, the old one, and None
def _index_objects_in_files(inventory: Inventory | None) -> Mapping[tuple[str, ...], Located]:
    return {key_of(item): item for item in _list_objects_in_files(inventory)}


def _index_dependent_workloads(inventory: Inventory) -> Mapping[tuple[str, ...], Workload]:
    """Return the first workload that needs an object, by the object's key. Hooks do not count."""
    dependents: dict[tuple[str, ...], Workload] = {}
    for workload in inventory.workloads:
        if isinstance(workload.item, Located) and not list_hooks(workload.item):
            for key in _list_dependencies(workload.item):
                dependents.setdefault(key, workload)
    return dependents


@rule(
    "deleted-by-helm",
    rank=8,
    severity="error",
    about="Helm deletes an object that the files still have",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def deleted_by_helm(inventory: Inventory) -> Iterator[Problem]:
    """Find objects that become a hook in a release, and hooks that pods need after their end."""
    written = _list_objects_in_files(inventory)
    ordinary = {key_of(item) for item in written if not list_hooks(item)}
    old = {
        key_of(item): item
        for item in _list_objects_in_files(inventory.previous)
        if not list_hooks(item)
    }
    hooks = [item for item in (*written, *inventory.later_hooks) if list_hooks(item)]
    dependents = _index_dependent_workloads(inventory) if hooks else {}
    for hook in hooks:
        dependent = dependents.get(key_of(hook))
        impact = "its clients lose it"
        if dependent:
            impact = f"the pods of {dependent} cannot start without it"
        advice = "keep it an ordinary object, and give the hook a copy under another name"
        policy = annotations_of(hook).get("helm.sh/hook-delete-policy", "")
        old_item = old.get(key_of(hook))
        is_needed = dependent or hook["kind"] in _SERVING_KINDS
        # The hook is only a copy of an ordinary object, which stays.
        if key_of(hook) in ordinary:
            continue
        if dependent and "hook-succeeded" in policy:
            summary = f"Helm deletes this {hook['kind']} once the hooks have succeeded"
            yield Problem(hook, summary, impact, advice=advice, field=_HOOK_ANNOTATION)
        elif old_item and is_needed and _is_deleted_in_upgrade(old_item, hook):
            summary = f"this {hook['kind']} becomes a hook, so the upgrade deletes it"
            yield Problem(
                hook,
                summary,
                impact,
                advice=advice,
                field=_HOOK_ANNOTATION,
                old_field=(old_item, ()),
            )


def _is_deleted_in_upgrade(old: Located, hook: Located) -> bool:
    is_kept = annotations_of(old).get("helm.sh/resource-policy") == "keep"
    return not is_kept and "post-upgrade" not in list_hooks(hook)


@rule(
    "not-owned",
    rank=8,
    severity="error",
    about="An object enters a release that does not own it",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def not_owned(inventory: Inventory) -> Iterator[Problem]:
    """Find ordinary objects that the old version has created as hooks, or from crds."""
    previous = inventory.previous
    old = [*_list_objects_in_files(previous), *(previous.later_hooks if previous else ())]
    # Helm also adopts an object whose manifest has the annotation with the release's name.
    owned = {key_of(item) for item in old if _is_ordinary(item) or _names_its_release(item)}
    new = {key_of(item): item for item in _list_objects_in_files(inventory) if _is_ordinary(item)}
    for old_item in old:
        item = new.get(key_of(old_item))
        policy = annotations_of(old_item).get("helm.sh/hook-delete-policy", "")
        expires = immutable.read_field(old_item, ("spec", "ttlSecondsAfterFinished")) is not None
        is_crd = old_item["kind"] == "CustomResourceDefinition"
        # A hook that was deleted after its run is no obstacle.
        is_gone = ("hook-succeeded" in policy or expires) and not is_crd
        if item is None or not item.template or key_of(item) in owned or is_gone:
            continue
        hooks = list_hooks(old_item)
        origin = "a hook" if hooks else "in crds"
        yield Problem(
            item,
            summary=f"this {item['kind']} was {origin}, so no release owns it",
            impact="Helm refuses the upgrade: invalid ownership metadata",
            advice=(
                "leave it as it was, or upgrade with --take-ownership, "
                "after which `helm uninstall` deletes it"
            ),
            old_field=(old_item, ()),
            unknown_whether="that hook has ever run" if hooks and "install" not in hooks else "",
        )


def _is_ordinary(item: Located) -> bool:
    return not list_hooks(item) and not item.is_never_upgraded


def _names_its_release(item: Located) -> bool:
    return "meta.helm.sh/release-name" in annotations_of(item.written)


@rule(
    "early-hook",
    rank=9,
    severity="error",
    about="A hook needs an object that Helm creates after it",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def early_hook(inventory: Inventory) -> Iterator[Problem]:
    """Find hooks whose pod names a Secret, ConfigMap, claim or account that comes later."""
    written = [*_list_objects_in_files(inventory), *inventory.later_hooks]
    # For each hook event, the objects that already exist when it runs.
    existing: dict[str, set[tuple[str, ...]]] = {"pre-install": set()}
    if inventory.previous:
        existing["pre-upgrade"] = {
            key_of(item) for item in _list_objects_in_files(inventory.previous)
        }
    by_key: _Definitions = {}
    for item in written:
        by_key.setdefault(key_of(item), []).append(item)
    for hook in written:
        if not list_hooks(hook):
            continue
        yield from _find_late_objects(hook, by_key, existing)
        if "pre-upgrade" in list_hooks(hook) and not hook.refusals:
            yield from _find_new_keys(hook, by_key, inventory)


def _find_late_objects(
    hook: Located, written: _Definitions, existing: dict[str, set[tuple[str, ...]]]
) -> Iterator[Problem]:
    """Yield a problem for each object that a hook needs, and that Helm creates after it."""
    for key in dict.fromkeys(_list_dependencies(hook)):
        kind, _, name = key
        sources = written.get(key, [])
        for event, existing_keys in existing.items():
            is_lacking = sources and key not in existing_keys and event in list_hooks(hook)
            if is_lacking and all(_comes_later(item, hook, event) for item in sources):
                yield Problem(
                    hook,
                    summary=f"this {event} hook needs the {kind} {name}, which comes later",
                    impact=f"its pod cannot start, so helm {event.removeprefix('pre-')} fails",
                    advice=f"give it a {kind} that is a hook with a lower weight",
                    field=_HOOK_ANNOTATION,
                    case=[event, kind, name],
                )


def _find_new_keys(hook: Located, written: _Definitions, inventory: Inventory) -> Iterator[Problem]:
    """Yield a problem if a pre-upgrade hook needs a key that only the new version has.

    Such a hook still sees the ConfigMaps and Secrets of the old version.
    """
    old = _index_objects_in_files(inventory.previous)
    spec = references.find_pod_spec(hook)
    for reference, keys in references.list_required_keys(spec, hook["metadata"]["namespace"]):
        sources = written.get(reference, [])
        if reference not in old:
            continue
        if not all(_comes_later(item, hook, "pre-upgrade") for item in sources):
            continue
        added = {key for item in sources for key in immutable.read_data(item)}
        added -= immutable.read_data(old[reference]).keys()
        for key in sorted(added.intersection(keys)):
            kind, _, name = reference
            yield Problem(
                hook,
                summary=f"this pre-upgrade hook needs the new key {key} of the {kind} {name}",
                impact="its pod cannot start, so helm upgrade fails",
                advice=f"give it a {kind} that is a hook with a lower weight",
                field=_HOOK_ANNOTATION,
                case=[key, kind, name],
            )
            return


def _comes_later(item: Located, hook: Located, event: str) -> bool:
    """Return whether Helm creates `item` only after it has run `hook` for an event."""
    if event not in list_hooks(item):
        # A plain manifest beside a chart is applied before Helm begins.
        return item.is_from_chart or not hook.is_from_chart
    # Helm sorts hooks by their weight, and then by their name.
    return (_read_weight(item), item.name) > (_read_weight(hook), hook.name)


def _read_weight(hook: Located) -> int:
    try:
        return int(annotations_of(hook).get("helm.sh/hook-weight", "0"))
    except ValueError:  # Helm takes it for 0, too
        return 0


@rule(
    "stale-crd",
    rank=10,
    severity="warning",
    about="A release needs a CRD that Helm does not install",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def stale_crd(inventory: Inventory) -> Iterator[Problem]:
    """Find what is new or changed in a chart's directory crds, which no upgrade reads."""
    if not inventory.previous:
        return
    old = _index_objects_in_files(inventory.previous)
    for crd in _list_objects_in_files(inventory):
        before = old.get(key_of(crd))
        if not crd.is_never_upgraded or (before and not immutable.differs(before, crd, ("spec",))):
            continue
        kind = immutable.read_field(crd, ("spec", "names", "kind"))
        group = immutable.read_field(crd, ("spec", "group"))
        of_kind = inventory.unexamined_by_kind.get(str(kind), ())
        instances = [item for item in of_kind if api_group(item) == group]
        change = "changed" if before else "new"
        fails_upgrade = bool(instances) and before is None
        impact = "the program runs without it"
        if fails_upgrade:
            instance_name = namespaced_name(instances[0])
            impact = f"the API does not know the {kind} {instance_name}, so the upgrade fails"
        yield Problem(
            crd,
            summary=f"this CRD is {change} in crds, which no upgrade installs",
            impact=impact,
            advice="apply it with kubectl before the upgrade",
            is_note=not fails_upgrade,
            unknown_whether="somebody has applied it already" if fails_upgrade else "",
            old_field=(before, ()) if before else None,
        )


@rule(
    "new-password",
    rank=11,
    severity="error",
    about="Each upgrade replaces a password",
    fix="",
    explains=(Disruption.RELEASE,),
    provable=None,
)
def new_password(inventory: Inventory) -> Iterator[Problem]:
    """Find values of Secrets that a chart makes up in each upgrade, and that pods need."""
    old = _index_objects_in_files(inventory.previous)
    for secret in _list_objects_in_files(inventory):
        keys = list(secret.random_keys)
        # New certificates and newly salted hashes are harmless, unless the Secret is immutable.
        if keys and not secret.get("immutable"):
            data = immutable.read_data(secret)
            keys = [key for key in keys if not _CERTIFICATE_KEY.search(key)]
            keys = [key for key in keys if not _is_salted(data.get(key, ""))]
        if not keys:
            continue
        harm = _describe_password_harm(secret, keys, inventory)
        before = old.get(key_of(secret))
        yield Problem(
            secret,
            summary=f"each upgrade makes up a new {', '.join(keys[:3])} for this Secret",
            impact=harm or "whoever has the old value loses access",
            advice="keep the old value with `lookup`, or give it as a value",
            is_note=not harm,
            unknown_whether=_OLD_VALUE_NEEDED if harm and not secret.get("immutable") else "",
            field=("data",),
            old_field=(before, ("data",)) if before else None,
        )
    yield from _find_moved_passwords(inventory)


def _is_salted(encoded: str) -> bool:
    try:
        return bool(_SALTED_HASH.search(base64.b64decode(encoded)))
    except ValueError:
        return False


def _find_moved_passwords(inventory: Inventory) -> Iterator[Problem]:
    """Yield a problem if a workload with persistent data gets its password from a renamed Secret.

    Under the new name, Helm's `lookup` finds no Secret, so the chart generates another password.
    """
    previous = inventory.previous
    old = previous.workloads_by_key if previous else {}
    for workload in inventory.workloads:
        if (
            previous is None
            or key_of(workload.item) not in old
            or not state.find_persistent_data(workload)
        ):
            continue
        before = _read_passwords(old[key_of(workload.item)], previous)
        for variable, (secret, value) in _read_passwords(workload, inventory).items():
            old_secret, old_value = before.get(variable, (secret, value))
            if secret.name != old_secret.name and value != old_value and not _is_salted(value):
                yield Problem(
                    secret,
                    summary=f"this Secret replaces {old_secret.name}, with another {variable}",
                    impact=f"the data of {workload} outlasts the old value",
                    unknown_whether=_OLD_VALUE_NEEDED,
                    advice="keep the old name, or take the value from the old Secret",
                    field=("data",),
                    old_field=(old_secret, ("data",)),
                )
                break


def _read_passwords(workload: Workload, inventory: Inventory) -> dict[str, tuple[Located, str]]:
    """Return by name the environment variables that hold a password, with Secret and value."""
    secrets = _index_objects_in_files(inventory)
    passwords = {}
    for container in pods.all_containers(workload.template):
        # Pairs of a variable's name and its Secret reference. With envFrom, the name is '', because
        # each key becomes a variable.
        sources = [("", entry.get("secretRef")) for entry in container.get("envFrom") or ()]
        for entry in container.get("env") or ():
            sources.append((entry["name"], (entry.get("valueFrom") or {}).get("secretKeyRef")))
        for variable, source in sources:
            secret = secrets.get(("Secret", workload.namespace, (source or {}).get("name", "")))
            if not secret:
                continue
            for key, value in immutable.read_data(secret).items():
                name = variable or key
                if key == source.get("key", key) and references.is_password(name):
                    passwords[name] = secret, value
    return passwords


def _describe_password_harm(secret: Located, keys: list[str], inventory: Inventory) -> str:
    """Return how new values for these keys would do harm; '' if no harm is evident."""
    if secret.get("immutable"):
        return "the Secret is immutable, so the API refuses the upgrade"
    for workload in _index_config_users(inventory).get(key_of(secret), ()):
        if not _uses_password(workload.template, secret, keys):
            continue
        if state.find_persistent_data(workload):
            return f"the data of {workload} outlasts the old value"
        if not _restarts_each_time(workload):
            return f"the pods of {workload} keep the old value, and later ones get the new one"
    for hook in _index_install_hooks(inventory).get(key_of(secret), ()):
        if _uses_password(references.find_pod_spec(hook), secret, keys):
            return f"the hook {hook.name} has set up the old value, and runs in no upgrade"
    return ""


@functools.lru_cache(maxsize=1)
def _index_config_users(inventory: Inventory) -> Mapping[tuple[str, ...], list[Workload]]:
    """Return the workloads that use a ConfigMap or Secret, by its key."""
    users: dict[tuple[str, ...], list[Workload]] = {}
    for workload in inventory.workloads:
        for kind, name in references.list_uses(workload.template):
            users.setdefault((kind, workload.namespace, name), []).append(workload)
    return users


@functools.lru_cache(maxsize=1)
def _index_install_hooks(inventory: Inventory) -> Mapping[tuple[str, ...], list[Located]]:
    """Return the hooks of both versions that run only once, by the key of each object they need."""
    hooks: dict[tuple[str, ...], list[Located]] = {}
    for hook in (*_list_objects_in_files(inventory), *_list_objects_in_files(inventory.previous)):
        if "install" in list_hooks(hook) and "upgrade" not in list_hooks(hook):
            for key in _list_dependencies(hook):
                hooks.setdefault(key, []).append(hook)
    return hooks


def _uses_password(spec: Object, secret: Located, keys: list[str]) -> bool:
    uses = references.list_uses(spec).get(("Secret", secret.name), {})
    return any(references.is_password(key) for key in keys if key in uses or "" in uses)


def _restarts_each_time(workload: Workload) -> bool:
    """Return whether each upgrade changes the workload's pod template, and so restarts its pods."""
    return isinstance(workload.item, Located) and workload.item.has_random_pods


@rule(
    "versioned-field",
    rank=12,
    severity="warning",
    about="A field that cannot change holds the chart's version",
    fix="",
    explains=(),
    provable=None,
)
def versioned_field(inventory: Inventory) -> Iterator[Problem]:
    """Find selectors and claim templates with a label that the next release will change."""
    for service in (item for item in inventory.services if isinstance(item, Located)):
        selector = service["spec"].get("selector", {})
        version_keys = [key for key, value in selector.items() if _is_version(value, service)]
        for key in version_keys:
            yield Problem(
                service,
                summary=f"this Service selects a version, by {key}",
                impact="each release that changes it cuts off the old pods before new ones serve",
                advice=f"remove {key} from the selector",
                field=("spec", "selector", key),
            )
    for workload in inventory.workloads:
        item = workload.item
        if (
            not isinstance(item, Located)
            or list_hooks(item)
            or immutable.is_recreated_by_gitops(item)
        ):
            continue
        for field, value in _list_immutable_labels(workload):
            if _is_version(value, item):
                yield Problem(
                    workload,
                    summary=f"{format_field_path(field)} holds a version, and cannot change",
                    impact="the API will refuse the release that changes the version",
                    advice="leave the label out there; after a release, that takes a new workload",
                    field=field,
                )
                break


def _is_version(value: str, item: Located) -> bool:
    """Return whether a label's value ends with the version of the object's chart or program."""
    versions = _list_versions(item)
    if any(version.replace(".", "-") in item.name.replace(".", "-") for version in versions):
        return False  # the name has the version, too, so each release creates a new object
    return any(re.search(rf"(^|-)v?{re.escape(version)}$", value) for version in versions)


def _list_versions(item: Located) -> list[str]:
    """Return the versions of an object's chart, which may be a subchart, and of its program."""
    labels = labels_of(item)
    versions = [*item.chart_versions]
    for key in _CHART_LABELS:
        versions += _CHART_VERSION.findall(labels.get(key, ""))
    if item.template:
        versions.append(labels.get("app.kubernetes.io/version", ""))
    return [version.removeprefix("v") for version in versions if re.search(r"\d\.\d", version)]


def _list_immutable_labels(workload: Workload) -> Iterator[tuple[FieldPath, str]]:
    """Yield the path and value of each immutable label: in the selector and the claim templates."""
    for key, value in workload.selector.get("matchLabels", {}).items():
        yield ("spec", "selector", "matchLabels", key), value
    for number, template in enumerate(workload.item["spec"].get("volumeClaimTemplates", ())):
        for key, value in labels_of(template).items():
            yield ("spec", "volumeClaimTemplates", number, "metadata", "labels", key), str(value)
