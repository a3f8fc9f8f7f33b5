"""Turn `--chart` and `--values` into a chart that knows what the cluster's API serves."""

from __future__ import annotations

import re
from collections.abc import Sequence

from kubedrill.application.api_server import schemas
from kubedrill.application.sources.rendering import HelmChart
from kubedrill.errors import InvalidSpec
from kubedrill.kube.objects import Object

_API_VERSION = re.compile(r"([a-z0-9][a-z0-9.-]*/v|v)\d+\w*(/[A-Z]\w*)?", re.ASCII)
_RELEASE = re.compile(r"[a-z0-9]([a-z0-9.-]{0,51}[a-z0-9])?")
_KUBERNETES = re.compile(r"v?(1\.\d{1,3})(\.\d{1,3})?")


def of_flags(
    path: str,
    values: Sequence[str] = (),
    installed: Sequence[Object] = (),
    *,
    settings: Sequence[str] = (),
    api_versions: Sequence[str] = (),
    kubernetes: str = "",
    release: str = "",
) -> list[HelmChart]:
    """Return the chart at a path; none if the path is ''.

    Args:
        installed: objects that the cluster gets first. The chart sees the kinds of their CRDs.
        api_versions: further ones, as Helm's flag of that name takes them.
    """
    chart_flags = {
        "values": values,
        "set": settings,
        "api-versions": api_versions,
        "kubernetes": kubernetes,
        "release-name": release,
    }
    for flag, value in chart_flags.items():
        if value and not path:
            raise InvalidSpec(f"--{flag} needs a chart", todo=["add --chart PATH"])
    if not path:
        return []
    if release and not _RELEASE.fullmatch(release):
        todo = ["write up to 53 lowercase letters, digits, hyphens and dots"]
        raise InvalidSpec(f"--release-name: Helm takes no name '{release}'", todo=todo)
    extra_versions = []
    for flag_value in api_versions:
        extra_versions += [text.strip() for text in flag_value.split(",")]
    for text in extra_versions:
        if not _API_VERSION.fullmatch(text):
            todo = ["write GROUP/VERSION, or GROUP/VERSION/KIND"]
            raise InvalidSpec(f"--api-versions: '{text}' is no version of an API", todo=todo)
    version = _KUBERNETES.fullmatch(kubernetes)
    if kubernetes and not version:
        raise InvalidSpec(
            f"--kubernetes: '{kubernetes}' is no version", todo=["write it like 1.34"]
        )
    served = [*schemas.list_stable_kinds(), *list_custom_versions(installed), *extra_versions]
    exact_version = f"{version[1]}{version[2] or '.0'}" if version else ""
    return [HelmChart(path, values, served, release, settings=settings, kubernetes=exact_version)]


def list_custom_versions(items: Sequence[Object]) -> list[str]:
    """Return GROUP/VERSION/KIND of each version of the CRDs among some objects."""
    api_versions = []
    for item in items:
        match item:
            case {
                "kind": "CustomResourceDefinition",
                "spec": {"group": group, "names": {"kind": kind}, "versions": list(versions)},
            }:
                names = [version.get("name") for version in versions if isinstance(version, dict)]
                api_versions += [f"{group}/{name}/{kind}" for name in names]
    return [text for text in api_versions if _API_VERSION.fullmatch(text)]
