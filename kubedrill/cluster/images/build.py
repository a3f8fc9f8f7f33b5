"""Build or find everything that the nodes of a Kubernetes version are made of: `build`."""

import itertools
from collections.abc import Callable, Sequence
from typing import Protocol

from kubedrill.cluster.config import versions
from kubedrill.cluster.host.go import go_release, go_toolchain
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import node_image, rootfs, store
from kubedrill.cluster.images.nodes.bundle import Bundle
from kubedrill.cluster.images.nodes.store import Built as Built
from kubedrill.cluster.images.prebuilt import official_packages
from kubedrill.cluster.images.saved import loaded
from kubedrill.cluster.images.selection import bases, failures, first_clusters, releases, sources
from kubedrill.cluster.images.selection.attempts import Attempts
from kubedrill.cluster.images.selection.attempts import compiling_minutes as compiling_minutes
from kubedrill.cluster.images.selection.choices import AUTO as AUTO
from kubedrill.cluster.images.selection.choices import SOURCES as SOURCES
from kubedrill.cluster.images.selection.choices import AvailableSources
from kubedrill.cluster.images.selection.choices import SourceChoice as Choice
from kubedrill.cluster.images.selection.choices import require_known_source as require_known_source
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.system import dry_run

MODULES = sources.MODULES
PACKAGES = sources.PACKAGES
CONDA_FORGE = sources.CONDA_FORGE


class ImageSource(Protocol):
    """The interface of a `Builder`, which makes the node image and the image store.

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


def is_built(docker: Docker, kubernetes: str, source: str = AUTO) -> bool:
    """Return whether `ensure` would find everything already built."""
    if loaded.find(docker, kubernetes, source):
        return True
    return AvailableSources(docker).built(kubernetes, source) is not None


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
        kubernetes: the version: '1.37', '1.34.3', 'default' or 'previous'.
        source: the name of a source, or 'auto'. 'auto' takes what is built already, or else the
            first source that has the version, and moves on to the next source if one fails. If a
            base fails, the next base is tried with any value of `source`.
        reachable: returns whether the official download sites respond. Called only if the choice
            depends on it.
        prefer: the source of an existing cluster, which 'auto' tries before all others.
        settings: the new cluster's non-default settings, as JSON. An earlier failure counts against
            a build only if it happened with the same settings, or with none.
    """
    for warning in versions.warn_if_untested(kubernetes):
        say(warning)
    suspects = _find_suspects(source, prefer, settings)
    available = AvailableSources(docker, missing, say, reachable, suspects)
    built = loaded.find(docker, kubernetes, source)
    is_for_new_cluster = not prefer
    if built and not is_for_new_cluster and built.source != prefer:
        # An existing cluster keeps its own source if that is built, too.
        own_build = available.built(kubernetes, prefer)
        if own_build:
            built = None

    if built:
        say(
            "the nodes' software comes from a loaded build: "
            f"Kubernetes {built.store.kubernetes}, from {built.source}"
        )
    else:
        if loaded.is_outdated(kubernetes):
            say(
                "the loaded build is not used: images/ has changed since. "
                "Load a new one, or remove it: kubedrill prune"
            )
        built = Attempts(available).try_builders(kubernetes, source, prefer, _build_nodes)

    # A file or a twin has the version of the user's own cluster.
    if is_for_new_cluster and not kubernetes.startswith(versions.ABOUT):
        _warn_if_unsupported(built.store.kubernetes.removeprefix("v"), say)
    return built


def _find_suspects(source: str, prefer: str, settings: str) -> first_clusters.Suspects:
    """Return the builds, sources and bases to try last, because their first cluster failed."""
    if prefer:  # an existing cluster keeps its source
        return first_clusters.Suspects()
    suspects = first_clusters.find_suspects(settings)
    # A user who names a source may want to retry its build, so only bases remain suspect.
    if source != AUTO:
        return first_clusters.Suspects(bases=suspects.bases)
    return suspects


def _warn_if_unsupported(version: str, say: Callable[[str], None]) -> None:
    end_of_support = versions.support_ended(version)
    if end_of_support:
        advice = "for newer ones, see: kubedrill build --list"
        say(f"Kubernetes {version} has been out of support since {end_of_support}; {advice}")


def ensure_base(docker: Docker, say: Callable[[str], None]) -> str:
    """Build an image that has only the nodes' operating system, if needed, and return its name.

    If a base fails, try the next base.

    Raises:
        KubedrillError: all bases failed. This is the error of the last base.
    """
    dry_run.stop_before_change("build the base image of nodes")
    last_error: Exception | None = None
    for suite in bases.list_best_first():
        if last_error:
            reason = failures.log_failure(last_error)
            say(f"nodes are made on {bases.describe(suite)} instead: {reason}")
        try:
            return node_image.ensure_rootfs(docker, suite, say)
        except failures.FAILURES as error:
            if failures.is_caused_by_host(error):
                raise
            last_error = error
    assert last_error is not None  # there is always a first base
    raise last_error


def next_source(built: Built, wanted: str) -> str | None:
    """Return the next source to suggest after the source of `built`, or None.

    Only sources that are known to have the Kubernetes version `wanted` count. No request is sent.
    """
    position = sources.NAMES.index(built.source)
    later_sources = sources.NAMES[position + 1 :]
    if CONDA_FORGE in later_sources and releases.find_conda_forge_version(wanted, ask=False):
        return CONDA_FORGE
    if MODULES in later_sources and releases.can_compile(wanted):
        return MODULES
    return None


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

    The other arguments are as for `ensure`.

    Args:
        version_only: return a bundle that has only its version, to avoid downloads in a dry run.

    Returns:
        The build for nodes that are added later, and the bundle for the running nodes.
    """

    def build_with_bundle(source_name: str, builder: ImageSource) -> tuple[Built, Bundle]:
        built = _build_nodes(source_name, builder)
        if version_only:
            return built, Bundle(built.store.kubernetes, programs={}, images={})
        return built, _collect_bundle(builder)

    attempts = Attempts(AvailableSources(docker, missing, say, reachable))
    return attempts.try_builders(kubernetes, source, prefer, build_with_bundle)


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
    return attempts.try_builders(
        kubernetes, AUTO, prefer, lambda _, builder: _collect_bundle(builder)
    )


def _collect_bundle(builder: ImageSource) -> Bundle:
    dry_run.stop_before_change("collect the binaries for running nodes, and fetch missing ones")
    return builder.upgrade_bundle()


def _build_nodes(source_name: str, builder: ImageSource) -> Built:
    return Built(builder.node_image(), builder.image_store(), source_name)


def wanted(docker: Docker, compiler: str | None) -> list[str]:
    """Return the names of all builds that this version of kubedrill would make on this host.

    `kubedrill prune` keeps whatever has the content address of one of these names.

    Args:
        compiler: the result of `compiler_or_none`. Without Go, compiled programs and Vagrant boxes
            are left out.

    Raises:
        MissingPrerequisite: nodes cannot be made here, because no distribution is available for
            them.
    """
    available = AvailableSources(docker)
    suites = bases.list_usual_and_built()
    names = list(go_release.names())
    built_versions = map(versions.parse, available.list_stored_versions())
    for kubernetes in {*versions.kubernetes_minors(), *built_versions}:
        for source, suite in itertools.product(sources.NAMES, suites):
            for builder in available.builders(Choice(source, why="", kubernetes=kubernetes), suite):
                names += builder.names()
    if compiler is not None:
        from kubedrill.cluster.images.nodes import vagrant_box

        for directory in versions.components_dir().iterdir():
            component = components.load(directory.name)
            names.append(components.key(component, compiler))
        names += vagrant_box.names(rootfs.choose(), compiler)
    return names


def compiler_or_none() -> str | None:
    """Return the Go toolchain's version string, or None if Go would have to be downloaded."""
    try:
        return components.go_version() if go_toolchain.is_at_hand() else None
    except failures.FAILURES:
        return None
