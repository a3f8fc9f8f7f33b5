"""Hold the failure of a build's first cluster against that build, and name the next source."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator

from kubedrill.config import versions
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import BrokenKubeconfig, KubedrillError, MissingPrerequisite
from kubedrill.images import build
from kubedrill.images.saved import loaded
from kubedrill.images.selection import failures, first_clusters
from kubedrill.providers.docker.refusals import Refused
from kubedrill.terminal.program_name import DEFAULT_CLUSTER

# Errors that any other build would get, too.
_OF_THE_HOST = (Refused, MissingPrerequisite, BrokenKubeconfig)


def settings(spec: ClusterSpec) -> str:
    """Return the user's own settings that may keep a cluster from coming up, as one line."""
    usual = ClusterSpec()
    harmless = {"name", "kubernetes", "pod_subnet", "service_subnet", "load_balancer"}
    if spec.workers < usual.workers:
        harmless.add("workers")
    defaults = usual.model_dump(mode="json")
    given = spec.model_dump(mode="json", exclude=harmless)
    own = {key: value for key, value in given.items() if value != defaults[key]}
    return json.dumps(own, sort_keys=True) if own else first_clusters.PLAIN


@contextlib.contextmanager
def on_trial(built: build.Built | None, asked: ClusterSpec, *, keep: bool) -> Iterator[None]:
    """Record whether the bring-up of a new cluster in the `with` block succeeds.

    Args:
        built: None if the nodes are not containers of a build.
        asked: the spec before its Kubernetes version was settled.
        keep: whether the nodes stay after a failure.
    """
    try:
        yield
    except KubedrillError as error:
        if built and _may_be_cause(built, error):
            error.todo += _noted(built, asked, keep)
        raise
    if built:
        first_clusters.note_success(built)


def _may_be_cause(built: build.Built, error: KubedrillError) -> bool:
    if built.store.volume in loaded.names():  # the user chose it, and may have no source
        return False
    cause: BaseException | None = error
    while isinstance(cause, Exception):
        if isinstance(cause, _OF_THE_HOST) or failures.ends_all(cause):
            return False
        cause = cause.__cause__
    return True


def _noted(built: build.Built, asked: ClusterSpec, keep: bool) -> tuple[str, ...]:
    """Record the failure of a build's first cluster, and return the advice for it."""
    wanted, own = asked.wanted_kubernetes(), settings(asked)
    source = build.next_source(built, wanted)
    if own and source != build.CONDA_FORGE:  # a typo in a flag must not lead to a long compilation
        return ()
    if not first_clusters.note_failure(built, own) or source is None:
        return ()
    command = f"invoke up --source {source}"
    if wanted != versions.DEFAULT:
        command += f" --kubernetes {wanted.removeprefix(versions.ABOUT)}"
    if asked.name != DEFAULT_CLUSTER:
        command += f" --name {asked.name}"
    if keep:
        command = f"invoke down --name {asked.name} && {command}"
    if own:
        return (
            "if your settings are not the cause, take the next source, "
            f"with your other flags: {command}",
        )
    return (
        f"no cluster has come up from this build of {built.source}; "
        f"take the next source: {command}",
    )
