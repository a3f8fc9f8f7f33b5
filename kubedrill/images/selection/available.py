"""List the Kubernetes versions that this host can have: `invoke build --list`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor

from kubedrill._renamed import old_parameters
from kubedrill.config import versions
from kubedrill.images import build
from kubedrill.images.compiled import kubernetes_modules
from kubedrill.images.prebuilt import official_packages
from kubedrill.images.selection import releases
from kubedrill.providers.docker.docker_client import Docker

Row = tuple[str, str, str, str]


@old_parameters(engine="docker")
def rows(docker: Docker) -> list[Row]:
    """Return the rows of a table, the newest minor version first: minor version, source, versions,
    what they take.
    """
    found = [*_packages()]
    found += [(build.CONDA_FORGE, version) for version in releases.ready_made()]
    pinned = [
        versions.kubernetes_version(minor).removeprefix("v")
        for minor in versions.kubernetes_minors()
    ]
    compiled = {versions.FIXED[versions.DEFAULT], *pinned, *kubernetes_modules.releases()}
    found += [(build.MODULES, version) for version in compiled]
    groups: dict[tuple[str, str], list[str]] = {}
    for source, version in found:
        groups.setdefault((versions.minor_of(version), source), []).append(version)
    order = sorted(
        groups,
        key=lambda key: (versions.number(key[0]), -build.SOURCES.index(key[1])),
        reverse=True,
    )
    return [
        (
            minor,
            source,
            _listed(groups[minor, source]),
            _takes(docker, source, groups[minor, source]),
        )
        for minor, source in order
    ]


def _packages() -> Iterator[tuple[str, str]]:
    """Yield the newest patch version of each minor version at the official sites.

    They have the older ones, too.
    """
    if official_packages.reachable():
        minors = [versions.OLDEST_MINOR]
        while minors[-1] != versions.next_minor(versions.newest_minor()):
            minors.append(versions.next_minor(minors[-1]))
        with ThreadPoolExecutor() as pool:
            for patch in pool.map(official_packages.newest_patch, minors):
                if patch:
                    yield build.PACKAGES, patch.removeprefix("v")


def _listed(found: Iterable[str]) -> str:
    return ", ".join(sorted(found, key=versions.number, reverse=True))


def _takes(docker: Docker, source: str, found: Iterable[str]) -> str:
    built = [
        release for release in found if build.is_built(docker, versions.parse(release), source)
    ]
    if built:
        return f"{_listed(built)} is built already"
    return (
        f"about {build.compiling_minutes()} min: it is compiled"
        if source == build.MODULES
        else "a few minutes"
    )
