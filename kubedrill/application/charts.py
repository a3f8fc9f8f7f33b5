"""Turn `--chart` and `--values` into a chart that knows what the cluster's API serves."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.application import schemas
from kubedrill.application.rendering import Chart
from kubedrill.errors import InvalidSpec
from kubedrill.kube.objects import Object


def of_flags(
    path: str, values: Sequence[str] = (), installed: Sequence[Object] = ()
) -> list[Chart]:
    """Return the chart at a path; none if the path is ''.

    Without a cluster Helm knows no kinds, so charts would fall back to versions that are gone.

    Args:
        installed: objects that the cluster gets first. The chart sees the kinds of their CRDs.

    Raises:
        InvalidSpec: there are values without a chart.
    """
    if values and not path:
        raise InvalidSpec("--values needs a chart", todo=["add --chart PATH"])
    if not path:
        return []
    api_versions = schemas.list_stable_kinds()
    for item in installed:
        api_versions += _list_custom_versions(item)
    return [Chart(path, values, api_versions)]


def _list_custom_versions(item: Object) -> list[str]:
    api_versions = []
    match item:
        case {
            "kind": "CustomResourceDefinition",
            "spec": {"group": group, "names": {"kind": kind}, "versions": list(versions)},
        }:
            for version in versions:
                if isinstance(version, dict):
                    api_version = f"{group}/{version.get('name')}"
                    api_versions += [api_version, f"{api_version}/{kind}"]
    return api_versions
