"""Build or find everything that nodes of a Kubernetes version are made of: `invoke build`."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Protocol

from kubedrill._renamed import OldName, moved_names, old_parameters
from kubedrill.config import versions
from kubedrill.host.go import go_release, go_toolchain
from kubedrill.images import workshop
from kubedrill.images.compiled import components
from kubedrill.images.nodes import node_image, rootfs, store
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.images.nodes.store import Built as Built
from kubedrill.images.prebuilt import official_packages
from kubedrill.images.saved import loaded
from kubedrill.images.selection import bases, failures, first_clusters, releases, sources
from kubedrill.images.selection.attempts import Attempts
from kubedrill.images.selection.attempts import compiling_minutes as compiling_minutes
from kubedrill.images.selection.choices import AUTO as AUTO
from kubedrill.images.selection.choices import SOURCES as SOURCES
from kubedrill.images.selection.choices import AvailableSources
from kubedrill.images.selection.choices import SourceChoice as Choice
from kubedrill.images.selection.choices import require_known_source as require_known_source
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import dry_run

MODULES = sources.MODULES
PACKAGES = sources.PACKAGES
CONDA_FORGE = sources.CONDA_FORGE


class ImageSource(Protocol):
    """The interface of a `Builder`.

    A failed download or build raises BuildFailed, whose evidence is the end of the output.
    """

    def ready(self) -> bool:
        """Return whether the node image and the image store exist already. This check is cheap."""
        ...

    def node_image(self) -> str:
        """Return the name of the node image. Build the image if it is missing."""
        ...

    def image_store(self) -> store.Store:
        """Return the image store. Fill the store if it is missing."""
        ...

    def upgrade_bundle(self) -> Bundle:
        """Return the programs and images of this version for nodes that are running already."""
        ...

    def names(self) -> Sequence[str]:
        """Return the names of everything that this source makes or would make.

        Each name contains a content address.
        """
        ...

    # Name of earlier releases. Type checkers must not demand it of implementations.
    if not TYPE_CHECKING:
        cargo = OldName("upgrade_bundle")


@old_parameters(engine="docker")
def is_built(docker: Docker, kubernetes: str, source: str = AUTO) -> bool:
    """Return whether `ensure` would find everything already built."""
    if loaded.find(docker, kubernetes, source):
        return True
    return AvailableSources(docker).built(kubernetes, source) is not None


@old_parameters(engine="docker")
def ensure(
    docker: Docker,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str = AUTO,
    *,
    reachable: Callable[[], bool] = official_packages.reachable,
    prefer: str = "",
    settings: str = first_clusters.PLAIN,
) -> Built:
    """Build or fetch what is missing of the node image and the image store.

    Args:
        kubernetes: the version: '1.37', '1.34.3', DEFAULT or PREVIOUS.
        missing: Linux capabilities that Docker lacks.
        source: 'packages' (official binaries and images), 'conda-forge' (prebuilt binaries),
            'modules' (compiled from Go modules), or 'auto'. 'auto' takes what is built already,
            else the first of these that has the version. If a source fails, 'auto' takes the next
            one. If a base fails, every source takes the next one.
        reachable: returns whether the official sites answer. Called only if the choice depends on
            it.
        prefer: the source that 'auto' tries before all others: that of an existing cluster.
        settings: as for `first_clusters.suspects`.
    """
    for warning in versions.warn_if_untested(kubernetes):
        say(warning)
    suspects = first_clusters.Suspects() if prefer else first_clusters.suspects(settings)
    if source != AUTO:  # the user may want to try the same build again
        suspects = first_clusters.Suspects(bases=suspects.bases)
    available = AvailableSources(docker, missing, say, reachable, suspects)
    built = loaded.find(docker, kubernetes, source)
    if built and (prefer in ("", built.source) or not available.built(kubernetes, prefer)):
        say(
            "the nodes' software comes from a loaded build: "
            f"Kubernetes {built.store.kubernetes}, from {built.source}"
        )
    else:
        if loaded.is_outdated(kubernetes):
            say(
                "the loaded build is not used: images/ has changed since. "
                "Load a new one, or remove it: invoke prune"
            )
        built = Attempts(available).make(kubernetes, source, prefer, _build_nodes)
    version = built.store.kubernetes.removeprefix("v")
    if not prefer and (end_of_support := versions.support_ended(version)):
        advice = "for newer ones, see: invoke build --list"
        say(f"Kubernetes {version} has been out of support since {end_of_support}; {advice}")
    return built


def ensure_base(docker: Docker, say: Callable[[str], None]) -> str:
    """Return the name of an image that holds only a rootfs. If a base fails, build the next one.

    Raises:
        KubedrillError: all bases failed. This is the error of the last one.
    """
    dry_run.stop_before_change("build the base image of nodes")
    last_error: Exception | None = None
    for suite in bases.in_order():
        if last_error:
            reason = failures.log_failure(last_error)
            say(f"nodes are made on {bases.title(suite)} instead: {reason}")
        try:
            return node_image.ensure_rootfs(docker, suite, say)
        except failures.FAILURES as error:
            if failures.is_caused_by_host(error):
                raise
            last_error = error
    assert last_error is not None  # there is always a first base
    raise last_error


def next_source(built: Built, wanted: str) -> str | None:
    """Return the first source after the build's own that is known to have the wanted version."""
    later_sources = sources.NAMES[sources.NAMES.index(built.source) + 1 :]
    if CONDA_FORGE in later_sources and releases.of_conda_forge(wanted, ask=False):
        return CONDA_FORGE
    if MODULES in later_sources and releases.can_compile(wanted):
        return MODULES
    return None


@old_parameters(engine="docker")
def upgrade_bundle(
    docker: Docker,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str = AUTO,
    *,
    reachable: Callable[[], bool] = official_packages.reachable,
    prefer: str = "",
    version_only: bool = False,
) -> tuple[Built, Bundle]:
    """Build or fetch what is missing for an upgrade of running nodes to a Kubernetes version.

    Args:
        version_only: leave the bundle without binaries and images, which may need a download.

    Returns:
        What new nodes are made of, and what running nodes get.
    """

    def make(name: str, builder: ImageSource) -> tuple[Built, Bundle]:
        built = _build_nodes(name, builder)
        if version_only:
            return built, Bundle(built.store.kubernetes, {}, {}, ())
        return built, _collect_bundle(builder)

    attempts = Attempts(AvailableSources(docker, missing, say, reachable))
    return attempts.make(kubernetes, source, prefer, make)


def binaries(
    docker: Docker,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    *,
    prefer: str = "",
) -> Bundle:
    """Build or fetch the binaries of a Kubernetes version, without filling an image store.

    Errors as for `ensure`.
    """
    attempts = Attempts(AvailableSources(docker, missing, say), goal="get the binaries")
    return attempts.make(kubernetes, AUTO, prefer, lambda _, builder: _collect_bundle(builder))


def _collect_bundle(source: ImageSource) -> Bundle:
    dry_run.stop_before_change("collect the binaries for running nodes, and fetch missing ones")
    return source.upgrade_bundle()


def _build_nodes(name: str, source: ImageSource) -> Built:
    return Built(source.node_image(), source.image_store(), name)


@old_parameters(engine="docker")
def wanted(docker: Docker, compiler: str | None) -> list[str]:
    """Return the names of everything that this checkout makes or would make on this host.

    Each name contains a content address.

    Raises:
        MissingPrerequisite: nodes cannot be made here, because no distribution is available for
            them.
    """
    available = AvailableSources(docker)
    suites = bases.list_usual_and_built()
    names = [workshop.name(), *go_release.names()]
    built_versions = map(versions.parse, available.list_stored_versions())
    for kubernetes in {*versions.kubernetes_minors(), *built_versions}:
        for source, suite in itertools.product(sources.NAMES, suites):
            for builder in available.builders(Choice(source, "", kubernetes), suite):
                names += builder.names()
    if compiler is not None:
        from kubedrill.images.nodes import vagrant_box

        for directory in versions.components_dir().iterdir():
            component = components.load(directory.name)
            names.append(components.key(component, compiler))
        names += vagrant_box.names(rootfs.choose(), compiler)
    return names


def compiler_or_none() -> str | None:
    """Return the result of components.go_version.

    None if no Go toolchain is at hand: nothing is fetched.
    """
    try:
        return components.go_version() if go_toolchain.is_at_hand() else None
    except failures.FAILURES:
        return None


# Names of earlier releases.
Source = ImageSource
cargo = upgrade_bundle

# Released names that have moved to other modules.
_MOVED = {"Modules": "kubedrill._compat.images", "choose": "kubedrill.images.selection.choices"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
