"""Find the builds that the user has installed with `kubedrill build --load`.

A loaded build lets a machine create clusters without Go, apt or a network. Docker holds its node
image and its image store. A directory in the cache holds its description and the binaries of
optional components. That directory is written last, so an interrupted load is never found.
"""

import contextlib
from collections.abc import Callable, Collection
from dataclasses import dataclass
from pathlib import Path

from kubedrill.cluster.config import versions
from kubedrill.cluster.host import processor
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import store
from kubedrill.cluster.images.nodes.store import Built
from kubedrill.cluster.images.saved import saved_build
from kubedrill.cluster.images.saved.saved_build import Description
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.system import dry_run, formats, paths

# The subdirectory of the cache that has a directory for each loaded build.
DIRECTORY = "loaded"


@dataclass(frozen=True)
class Loaded:
    """A loaded build: its directory in the cache, and its description."""

    directory: Path
    description: Description

    def built(self) -> Built:
        """Return the node image and the store."""
        return parse_build(self.description)


def parse_build(description: Description) -> Built:
    return formats.find_adapter(Built).validate_python(description.built)


def list_builds() -> list[Loaded]:
    """Return the loaded builds that fit this version of kubedrill and Docker's architecture.

    The newest Kubernetes version comes first. Of each version, only the last loaded build counts.
    """
    latest = {}
    for build in _read_all_builds():
        if _is_current(build):
            latest[build.description.kubernetes] = build
    return [latest[version] for version in sorted(latest, key=versions.number, reverse=True)]


def is_outdated(wanted: str) -> bool:
    """Return whether a Kubernetes version was loaded, but only for other versions of kubedrill."""
    candidates = [
        build for build in _read_all_builds() if is_wanted(wanted, build.description.kubernetes)
    ]
    return bool(candidates) and not any(map(_is_current, candidates))


def _read_all_builds() -> list[Loaded]:
    """Return the loaded builds for Docker's architecture, in the order of their loading."""
    timed_builds: list[tuple[float, Loaded]] = []
    for file in (paths.cache() / DIRECTORY).glob(f"v*/{saved_build.DESCRIPTION}"):
        # Skip a file that another version of kubedrill wrote, or that `prune` is removing.
        with contextlib.suppress(OSError, ValueError):
            loaded_at = file.stat().st_mtime
            description = Description.model_validate_json(file.read_text())
            timed_builds.append((loaded_at, Loaded(file.parent, description)))
    timed_builds.sort(key=lambda pair: pair[0])
    return [
        build
        for _, build in timed_builds
        if build.description.architecture == processor.node_architecture()
    ]


def _is_current(build: Loaded) -> bool:
    """Return whether a build was saved in this file format, and from the same images/ directory."""
    description = build.description
    return (
        description.format == saved_build.FORMAT
        and description.recipes == saved_build.hash_recipes()
    )


def find(docker: Docker, wanted: str, source: str = "auto") -> Built | None:
    """Return the loaded build of a Kubernetes version, if Docker still has it; otherwise None.

    Unless `source` is 'auto', the build must have been made from that source, such as 'packages'.
    """
    for build in list_builds():
        description = build.description
        if source in ("auto", description.source) and is_wanted(wanted, description.kubernetes):
            built = build.built()
            if store.is_finished(docker, built.store.volume, built.node_image):
                return built
    return None


def is_wanted(wanted: str, version: str) -> bool:
    """Return whether an exact version, such as 'v1.34.3', is the one that a user wants."""
    return versions.fits(wanted, version.removeprefix("v"))


def find_binaries(component: str) -> Path | None:
    """Return the directory with a component's programs for nodes.

    None if no loaded build brought them.
    """
    for build in list_builds():
        if component in build.description.programs:
            return build.directory / component
    return None


def ensure_binaries(
    component: str, say: Callable[[str], None], *, for_this_host: bool = False
) -> Path:
    """Return the directory with a component's binaries, from a loaded build or compiled.

    Args:
        for_this_host: the binaries are to run on this machine, not in nodes. A loaded build's
            binaries are then usable only if this machine has the nodes' platform.
    """
    loaded_directory = find_binaries(component)
    if loaded_directory and (not for_this_host or processor.can_run_node_binaries()):
        return loaded_directory
    if dry_run.is_on() and not is_available(component, for_this_host=for_this_host):
        dry_run.stop_before_change(f"compile {component}")
    compiler = components.go_version_here() if for_this_host else components.go_version()
    return components.build(component, compiler, say)


def is_available(component: str, *, for_this_host: bool = False) -> bool:
    """Return whether `ensure_binaries` would need no build and no download."""
    if find_binaries(component) and (not for_this_host or processor.can_run_node_binaries()):
        return True
    # Return early, because asking Go for its version may download a toolchain if Go has never
    # compiled anything here.
    if not components.was_ever_built(component) or not go_toolchain.is_at_hand():
        return False
    compiler = components.go_version_here() if for_this_host else components.go_version()
    return components.cached(component, compiler).exists()


def list_directories_in_use(in_use: Collection[str]) -> list[str]:
    """Return the directory names of the loaded builds whose image store is in use.

    Args:
        in_use: content addresses.
    """
    directory_names = []
    for build in list_builds():
        _, _, store_address = build.built().store.volume.rpartition("-")
        if store_address in in_use:
            directory_names.append(build.directory.name)
    return directory_names


def names() -> list[str]:
    """Return the names of the loaded builds' directories, images and volumes."""
    all_names = []
    for build in list_builds():
        built = build.built()
        all_names += [build.directory.name, built.node_image, built.store.volume]
    return all_names
