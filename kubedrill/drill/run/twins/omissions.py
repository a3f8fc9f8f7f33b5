"""List what a cluster lacks of the source or the file from which its settings were imported."""

from kubedrill.cluster.config import edits, versions
from kubedrill.cluster.config.edits import Edit, SourcePart
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.drill.results.doubts import Doubt, OmissionKind
from kubedrill.drill.run.twins import shape

# The kind and the name of the omission for each unread part.
_UNREAD_PARTS: dict[SourcePart, tuple[OmissionKind, str]] = {
    "": ("setting", ""),
    "static-pods": ("unread", "unread:static-pods"),
    "kubelets": ("unread-kubelets", "unread:kubelets"),
    "nodes": ("unread", "unread:kubelets"),
    "kubeadm-config": ("unread", "unread:kubeadm-config"),
    "kubelet-config": ("unread", "unread:kubelet-config"),
}


def list_all(spec: ClusterSpec) -> list[Doubt]:
    imported = spec.imported
    omissions = [
        *shape.list_additions(spec),
        *_list_substitutes(spec),
        *list_edits(find_untested_edits(spec), spec),
    ]
    for item in imported.unread:
        kind, name = _UNREAD_PARTS[item.part]
        omissions.append(Doubt(kind, item.describe(), name))
    for line in edits.describe_all(_find_lacking(spec, survives=True), spec.node_keys()):
        omissions.append(Doubt("setting", f"left out {line}, which survives an upgrade"))
    for change in imported.changes:
        omissions.append(Doubt("setting", change))
    return omissions


def find_untested_edits(spec: ClusterSpec) -> dict[str, list[Edit]]:
    """Return, by node, the source's edits that an upgrade drops and no node of the twin has."""
    return _find_lacking(spec, survives=False)


def list_edits(edits_by_node: dict[str, list[Edit]], spec: ClusterSpec) -> list[Doubt]:
    """Return one omission for each setting, whatever its nodes and values."""
    by_name: dict[str, dict[str, list[Edit]]] = {}
    for node, node_edits in edits_by_node.items():
        for edit in node_edits:
            by_name.setdefault(edit.full_name, {}).setdefault(node, []).append(edit)
    omissions = []
    for name, same_setting in by_name.items():
        described = " and ".join(edits.describe_all(same_setting, spec.node_keys()))
        text = f"an upgrade drops your hand edit {described}, which the twin lacks"
        omissions.append(Doubt("edit", text, name))
    return omissions


def _list_substitutes(spec: ClusterSpec) -> list[Doubt]:
    imported = spec.imported
    substitutes = []
    wanted = imported.kubernetes
    if wanted and versions.minor_of(wanted) != versions.minor_of(spec.kubernetes):
        text = f"the cluster has Kubernetes {spec.kubernetes} instead of your {wanted}"
        substitutes.append(Doubt("version", text, "version"))
    if imported.missing_plugin:
        text = f"the twin has flannel instead of your {imported.missing_plugin}"
        substitutes.append(Doubt("plugin", text, "plugin"))
    return substitutes


def _find_lacking(spec: ClusterSpec, *, survives: bool) -> dict[str, list[Edit]]:
    lacking = {node: list(node_edits) for node, node_edits in spec.imported.lacking.items()}
    present = set()
    for node, node_edits in spec.imported.edits.items():
        if node in spec.node_keys():
            present |= {edit.describe() for edit in node_edits}
        else:  # the node was removed from a kept twin
            lacking.setdefault(node, []).extend(node_edits)

    wanted: dict[str, list[Edit]] = {}
    for node, lacking_edits in lacking.items():
        for edit in lacking_edits:
            if edit.survives == survives and not edit.is_default and edit.describe() not in present:
                wanted.setdefault(node, []).append(edit)
    return wanted
