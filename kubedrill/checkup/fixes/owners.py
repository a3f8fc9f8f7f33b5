"""Find the tool that owns an object. It would undo a patch, or fail on it. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from kubedrill.application.metadata import annotations_of, labels_of
from kubedrill.application.objects import Located
from kubedrill.kube.objects import Object

_MANAGED_BY = "app.kubernetes.io/managed-by"
# Labels and annotations of such tools.
_MARKS = {
    "argocd.argoproj.io/tracking-id": "Argo CD",
    "argocd.argoproj.io/instance": "Argo CD",
    "kustomize.toolkit.fluxcd.io/name": "Flux",
    "config.k8s.io/owning-inventory": "Config Sync or kpt",
    "kapp.k14s.io/app": "kapp",
    "objectset.rio.cattle.io/hash": "k3s or Fleet",
}
# Field managers of tools that leave no label.
_MANAGERS = {"helm": "Helm", "argocd": "Argo CD", "terraform": "Terraform", "pulumi": "Pulumi"}


def first_owner(items: Iterable[Object | None]) -> str:
    """Say which tool owns one of some objects, and where changes belong; '' if none does."""
    owners = (_describe_owner(item) for item in items if item)
    return next(filter(None, owners), "")


def _describe_owner(item: Object) -> str:
    title = f"the {item['kind']} {item['metadata']['name']}"
    for owner in item["metadata"].get("ownerReferences") or ():
        return f"the operator of the {owner['kind']} {owner['name']} owns {title}: change it there"
    if isinstance(item, Located):  # a patch of a file changes the source, which these tools read
        if item.refusals or item.replaces:
            return f"correct the definition of {title} first"
        return ""
    marks = {**labels_of(item), **annotations_of(item)}
    release = marks.get("meta.helm.sh/release-name")
    if release:
        return f"Helm owns {title} (release {release}): change the chart or its values"
    if marks.get(_MANAGED_BY, "").lower() == "helm":
        return f"Helm owns {title}: change the chart or its values"
    tool = _find_tool(item, marks)
    return f"{tool} owns {title}: change it at its source" if tool else ""


def _find_tool(item: Object, marks: Mapping[str, str]) -> str:
    for mark, tool in _MARKS.items():
        if mark in marks:
            return tool
    for prefix, tool in _MANAGERS.items():
        for fields in item["metadata"].get("managedFields") or ():
            if str(fields.get("manager")).lower().startswith(prefix):
                return tool
    if marks.get("addonmanager.kubernetes.io/mode") == "Reconcile":
        return "the add-on manager"
    manager = marks.get(_MANAGED_BY, "")
    return "" if manager.startswith(("kustomize", "kubectl")) else manager
