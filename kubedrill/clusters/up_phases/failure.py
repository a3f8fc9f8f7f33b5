"""Clean up after a failed `up`, and say when a twin's failure is our fault."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from kubedrill.bootstrap.repair import losses
from kubedrill.clusters import publishing, unproven_builds
from kubedrill.clusters.cluster import log_folder
from kubedrill.clusters.health import logs
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.providers.base import Provider
from kubedrill.terminal.console import Reporter


def clean_up(
    provider: Provider, name: str, console: Reporter, error: BaseException, *, keep: bool
) -> None:
    """After a failure, save the logs, and remove the nodes unless they are to be kept.

    Problems during the cleanup are printed, not raised, so that the user sees the original error.
    """
    if isinstance(error, (KeyboardInterrupt, SystemExit)):
        console.say("interrupted")
    else:
        try:
            directory = log_folder(name)
            nodes = provider.nodes(name)
            logs.collect(nodes, directory)
            if nodes:
                console.say(f"the logs of all nodes are in {directory}")
        except (KubedrillError, OSError) as problem:
            console.say(f"could not save the logs: {problem}")
    try:
        if keep or losses.was_ready(provider.nodes(name)):
            console.say(f"the nodes were kept; remove them with: kubedrill down --name {name}")
            return
        provider.remove_cluster(name)
        publishing.remove(name, console.say)
        console.say(f"the nodes of {name} were removed (to keep them, use --keep)")
    except KubedrillError as problem:
        console.say(f"could not remove all of {name}: {problem}")


@contextlib.contextmanager
def own_failure_of_twin(spec: ClusterSpec, *, is_new: bool, has_manifests: bool) -> Iterator[None]:
    """If a new twin to which the user has added nothing fails, say that we are at fault."""
    try:
        yield
    except KubedrillError as error:
        from kubedrill.twin.saved import unchanged_twin

        is_ours = is_new and not unproven_builds.is_caused_by_host(error)
        if not is_ours or has_manifests or not unchanged_twin.is_unchanged(spec):
            raise
        raise unchanged_twin.explain_failure(spec, error) from error
