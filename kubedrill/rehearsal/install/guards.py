"""Decide what a rehearsal applies and later deletes, and which clusters it refuses. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from kubedrill.application.metadata import api_group
from kubedrill.application.objects import Located, of_kubedrill
from kubedrill.application.pods import find_containers
from kubedrill.application.sources.dry_api import name_resource
from kubedrill.judge.verdict import Inconclusive
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.plan.manifests import stub, stub_of

_NEW_CLUSTER = "without --name, a rehearsal has a cluster of its own"
_NAMED_AT_MOST = 5
_OPERATORS_FIRST = "to install their operators first: --needs PATH"
# Endings of custom kinds that watch pods or lead requests to them. No pod needs them to start.
_NEVER_NEEDED = ("Monitor", "PrometheusRule", "Dashboard", "Route", "Autoscaler")


class ObjectKey(NamedTuple):
    """What identifies an object. The API returns cluster-wide objects without a namespace."""

    kind: str
    name: str
    namespace: str = ""

    @classmethod
    def of(cls, item: Object) -> ObjectKey:
        """Return the key of an object."""
        metadata = item["metadata"]
        return cls(item["kind"], metadata["name"], metadata.get("namespace", ""))


def lacking_crds(objects: Sequence[Located], served_groups: Collection[str]) -> list[Located]:
    """Return the custom objects whose CRD neither the cluster nor the files have."""
    groups = set(served_groups)
    for item in objects:
        if item["kind"] == "CustomResourceDefinition":
            groups.add(str(item.get("spec", {}).get("group")))
    # A group without a dot is one of Kubernetes. If it is wrong, the API has to refuse it.
    return [item for item in objects if "." in api_group(item) and api_group(item) not in groups]


def describe_left_out(left_out: Sequence[Located]) -> str:
    """Return the note on the objects of `lacking_crds`."""
    kinds = sorted({item["kind"] for item in left_out})
    note = f"left out, since the cluster lacks their CRDs: {', '.join(kinds)}"
    return f"{note}; the rules of an HTTPRoute are still measured" if "HTTPRoute" in kinds else note


def require_no_pods(left_out: Sequence[Located]) -> None:
    """Raise Inconclusive if an object that is left out has pods: a part would be missing."""
    with_pods = [item for item in left_out if any(find_containers(item))]
    if with_pods:
        names = ", ".join(f"{item['kind']} {item.name}" for item in with_pods[:_NAMED_AT_MOST])
        raise Inconclusive(f"these objects have pods, but no CRD: {names}; {_OPERATORS_FIRST}")


def find_excuse(left_out: Sequence[Located]) -> str:
    """Return why the other objects are not to blame if they fail without these; '' if they are."""
    if all(item["kind"].endswith(_NEVER_NEEDED) for item in left_out):
        return ""
    return f"it may need the objects that were left out; {_OPERATORS_FIRST}"


def list_fake_crds(left_out: Sequence[Located]) -> list[Located]:
    """Return CRDs that accept any object of some kinds. Helm installs a chart whole, or not."""
    versions: dict[tuple[str, str], dict[str, None]] = {}
    for item in left_out:
        group, _, version = item["apiVersion"].partition("/")
        versions.setdefault((group, item["kind"]), {})[version] = None
    crds = []
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for (group, kind), names in versions.items():
        plural = name_resource(kind)
        served_versions = [
            {"name": name, "served": True, "storage": number == 0, "schema": schema}
            for number, name in enumerate(names)
        ]
        scope = "Cluster" if kind.startswith("Cluster") or kind.endswith("Class") else "Namespaced"
        spec = {"group": group, "scope": scope, "names": {"kind": kind, "plural": plural}}
        # The groups of k8s.io need this annotation.
        annotations = {"api-approved.kubernetes.io": "unapproved, a fake of kubedrill's"}
        metadata = {"name": f"{plural}.{group}", "namespace": "default", "annotations": annotations}
        header = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        content = {**header, "metadata": metadata, "spec": {**spec, "versions": served_versions}}
        crds.append(left_out[0].like(content))
    return crds


def list_foundations(
    candidates: Iterable[Located], of_charts: Sequence[Located], first: Sequence[Located]
) -> list[Located]:
    """Return the namespaces and classes to apply, each once, without those that Helm will create.

    Args:
        first: the objects of the first version. The deployer decides on their namespaces.
    """
    created_by_helm = {(item["kind"], item.name) for item in of_charts}
    created_by_helm -= {("Namespace", item.name) for item in first if item["kind"] == "Namespace"}
    foundations = {(item["kind"], item.name): item for item in candidates}
    return [item for key, item in foundations.items() if key not in created_by_helm]


def with_namespaces(objects: Sequence[Located], *further: str) -> list[Located]:
    """Return objects after the Namespaces that they need and do not include, and further ones."""
    included = {item["metadata"]["name"] for item in objects if item["kind"] == "Namespace"}
    missing = {}
    for name in (*(item["metadata"]["namespace"] for item in objects), *further):
        if name not in included:
            missing[name] = of_kubedrill(stub("v1", "Namespace", name))
    return [*missing.values(), *objects]


def stubs_of(objects: Sequence[Located], served_groups: Collection[str]) -> list[Object]:
    """Return the names of the objects that the cluster may have already.

    The others are of the application's own CRDs, and are deleted with them.
    """
    return [stub_of(item) for item in objects if api_group(item) in served_groups]


def exists(item: Object, existing: Collection[ObjectKey]) -> bool:
    """Return whether the cluster had an object before the rehearsal, which must not delete it."""
    key = ObjectKey.of(item)
    return key in existing or ObjectKey(key.kind, key.name) in existing


def require_no_conflict(existing: Collection[ObjectKey], of_charts: Sequence[Located] = ()) -> None:
    """Refuse a user's cluster that has objects of the application.

    A namespace may be shared, unless a chart has it: Helm would delete it with the release.

    Raises:
        Inconclusive: a rehearsal would replace one of the user's objects.
    """
    chart_namespaces = [item.name for item in of_charts if item["kind"] == "Namespace"]
    conflicts = sorted(
        key for key in existing if key.kind != "Namespace" or key.name in chart_namespaces
    )
    if conflicts:
        names = ", ".join(f"{key.kind} {key.name}" for key in conflicts[:_NAMED_AT_MOST])
        raise Inconclusive(
            f"the cluster has {names} already, which a rehearsal would replace and delete; "
            f"{_NEW_CLUSTER}"
        )


def require_no_data_loss(lost_in_a_drain: Sequence[str]) -> None:
    """Refuse a user's cluster in which the events would delete data.

    Raises:
        Inconclusive: other pods have data that a drain deletes.
    """
    if lost_in_a_drain:
        data = "; ".join(lost_in_a_drain)
        raise Inconclusive(f"a drain would delete data of other pods: {data}; {_NEW_CLUSTER}")
