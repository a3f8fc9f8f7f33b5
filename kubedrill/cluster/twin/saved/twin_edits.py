"""Decide which hand edits of a real cluster its twin gets, and describe them for the user."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kubedrill.cluster.config import edits
from kubedrill.cluster.config.adapting import dependencies, production
from kubedrill.cluster.config.adapting.file_collector import FileCollector
from kubedrill.cluster.config.component_settings import ExtraVolume, Imported
from kubedrill.cluster.config.edits import Edit
from kubedrill.cluster.config.spec import ClusterSpec

_HAND_EDIT_TITLE = "hand edit"
_NEEDS_LOGIN = "the kubelet's probes have no login; kubedrill allows for that only in kubeadm.yaml"


def select_usable_edits(spec: ClusterSpec, collector: FileCollector) -> Imported:
    """Return `spec.imported` with only the edits that the twin can have.

    Files that the edits refer to are added to `collector`.
    """
    kept: dict[str, tuple[Edit, ...]] = {}
    # {reason: {node key: rejected edits}}
    left_out: dict[str, dict[str, list[Edit]]] = {}
    lacking: dict[str, list[Edit]] = {}
    for node, node_edits in spec.imported.edits.items():
        for edit, adapted, reason in _adapt_all(node_edits, spec, collector):
            if not reason:
                kept[node] = (*kept.get(node, ()), adapted)
            elif not edit.is_default:  # the twin has the default anyway, which needs no report
                edits_by_node = left_out.setdefault(reason, {})
                edits_by_node.setdefault(node, []).append(edit)
            # A flag that has lost an item of its list is not the source's edit any more.
            if reason or adapted.describe() != edit.describe():
                lacking.setdefault(node, []).append(edit)

    imported = spec.imported.model_copy(update={"edits": kept})
    remarks = []
    for reason, edits_by_node in left_out.items():
        lines = edits.describe_left_out(edits_by_node, spec.node_keys(), reason)
        remarks += lines
        if reason in production.ROUTINE_REASONS:
            imported = imported.with_routine(lines)
    return imported.with_lacking_edits(lacking, remarks)


def remove_overridden_edits(
    imported: Imported, extra_args: Mapping[str, Mapping[str, Any]]
) -> Imported:
    """Remove the hand edits that would override flags or fields given in `extra_args`."""

    def is_overridden(edit: Edit) -> bool:
        names = extra_args.get(edits.EXTRA_ARGS_KEYS[edit.component], {})
        return edit.name in names or edit.top_level_name in names

    kept = {}
    overridden = {}
    descriptions = []
    for key, node_edits in imported.edits.items():
        kept[key] = tuple(edit for edit in node_edits if not is_overridden(edit))
        overridden[key] = [edit for edit in node_edits if is_overridden(edit)]
        descriptions += [edit.describe() for edit in overridden[key]]
    reason = "--setting or the drill gives it a value"
    remarks = [f"{edits.LEFT_OUT}{edit}: {reason}" for edit in dict.fromkeys(descriptions)]
    update = {"edits": {key: node_edits for key, node_edits in kept.items() if node_edits}}
    return imported.model_copy(update=update).with_lacking_edits(overridden, remarks)


def describe_edits(imported: Imported, nodes: Sequence[str]) -> list[str]:
    """Return lines that list the twin's hand edits, and how its control planes differ."""
    # {title: {node key: edits}}
    groups: dict[str, dict[str, list[Edit]]] = {}
    for key, node_edits in imported.edits.items():
        for edit in node_edits:
            group = groups.setdefault(_classify(edit), {})
            group.setdefault(key, []).append(edit)
    lines = []
    for title in sorted(groups):
        lines += [f"{title}: {edit}" for edit in edits.describe_all(groups[title], nodes)]
    differing = _list_differing_settings(imported, nodes)
    if differing:
        lines.append(f"the control planes differ in: {', '.join(differing)}")
    if _HAND_EDIT_TITLE in groups:
        lines.append(f"an upgrade drops hand edits; {edits.PATCH_CAVEAT}")
    return lines


def _classify(edit: Edit) -> str:
    if edit.survives:
        return "survives an upgrade"
    return "lags behind the ConfigMaps" if edit.is_default else _HAND_EDIT_TITLE


def _list_differing_settings(imported: Imported, nodes: Sequence[str]) -> list[str]:
    """Name the settings in which the control planes differ from each other."""
    values_by_node = []
    for node in nodes:
        if node.startswith("control-plane"):
            values_by_node.append({edit.key: edit.value for edit in imported.edits.get(node, ())})
    differing = []
    all_keys = set().union(*values_by_node)
    for key in sorted(all_keys):
        first_value = values_by_node[0].get(key)
        is_same_everywhere = all(
            key in values and values[key] == first_value for values in values_by_node
        )
        if not is_same_everywhere:
            differing.append(f"{key.name} of {key.component}")
    return differing


def _adapt_all(
    node_edits: Sequence[Edit], spec: ClusterSpec, collector: FileCollector
) -> Iterator[tuple[Edit, Edit, str]]:
    """Yield each edit of a node with its adapted form, and the reason to reject it, if any."""
    # Handle volumes last, because their type depends on the files that the flags have copied.
    ordered = sorted(node_edits, key=lambda edit: edit.type == "volume")
    results = [_adapt(edit, node_edits, spec, collector) for edit in ordered]

    original = dependencies.name_flags(spec.extra_args) | dependencies.name_edits(node_edits)
    kept = dependencies.name_flags(collector.flags)
    kept |= dependencies.name_edits(adapted for adapted, reason in results if not reason)
    orphans = dependencies.find_orphans(original | collector.expected, kept)
    for edit, (adapted, reason) in zip(ordered, results, strict=True):
        setting = dependencies.name_edit(edit)
        items = {
            orphan.item: why
            for orphan, why in orphans.items()
            if orphan.item and orphan._replace(item="") == setting
        }
        if items and not reason:
            (value,) = collector.drop_items(edit.name, [",".join(adapted.list_texts())], items)
            yield edit, adapted.model_copy(update={"value": value}), ""
        else:
            yield edit, adapted, reason or orphans.get(setting, "")


def _adapt(
    edit: Edit, node_edits: Sequence[Edit], spec: ClusterSpec, collector: FileCollector
) -> tuple[Edit, str]:
    """Return the edit adapted to the twin, and the reason to reject it; '' to accept it."""
    reason = edit.why_left_out()
    needs_no_adapting = edit.is_removal or edit.type in ("resource", "field")
    if reason or needs_no_adapting:
        return edit, reason
    siblings = _list_usable_edits(edit.component, node_edits)
    if edit.type == "volume":
        return _adapt_volume(edit, siblings, collector)
    return _adapt_flag(edit, siblings, spec, collector)


def _list_usable_edits(component: str, node_edits: Sequence[Edit]) -> list[Edit]:
    """Return a component's safe edits with a value. A flag and a volume may need each other."""
    return [
        edit
        for edit in node_edits
        if edit.component == component and not edit.is_removal and not edit.why_left_out()
    ]


def _adapt_volume(
    edit: Edit, siblings: Sequence[Edit], collector: FileCollector
) -> tuple[Edit, str]:
    """Give an edited volume a pathType that works in a new node, or reject it."""
    component = edits.EXTRA_ARGS_KEYS[edit.component]
    edited_flags = {sibling.name: sibling.value for sibling in siblings}
    flags = collector.flags.get(component, {}) | edited_flags
    volume = collector.adapt_volume(_as_volume(edit), flags)
    if volume is None:
        return edit, f"no flag of {component} reads it"
    return edit.model_copy(update={"value": {**edit.value, "pathType": volume.path_type}}), ""


def _adapt_flag(
    edit: Edit, siblings: Sequence[Edit], spec: ClusterSpec, collector: FileCollector
) -> tuple[Edit, str]:
    """Collect the file of an edited flag and remove its unsafe list items, or reject it."""
    component = edits.EXTRA_ARGS_KEYS[edit.component]
    texts = edit.list_texts()
    if edit.name == "anonymous-auth" and texts[-1].lower() in ("false", "f", "0"):
        return edit, _NEEDS_LOGIN
    volumes = [_as_volume(sibling) for sibling in siblings if sibling.type == "volume"]
    volumes += spec.extra_volumes.get(component, ())
    reason = collector.copy_flag_file(component, edit.name, texts, volumes)
    kept_texts = collector.drop_unwanted_items(component, edit.name, texts)
    value = kept_texts if len(kept_texts) > 1 else kept_texts[0]
    return edit.model_copy(update={"value": value}), reason


def _as_volume(edit: Edit) -> ExtraVolume:
    return ExtraVolume.model_validate({**edit.value, "name": edit.name, "mountPath": edit.name})
