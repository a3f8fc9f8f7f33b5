"""Adapt a drill to the user's runbook: pass the runbook in, and adjust the cluster's settings."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial, wraps
from typing import Any

from kubedrill.drill.run import Scenario
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.upgrades import offer

_TITLE_WITH_RUNBOOK = "Run the playbook or script of --runbook, and judge its work."


def takes_runbook(drill: Scenario) -> bool:
    """Return whether a drill can run a runbook, either always or through an optional parameter."""
    return drill.runbook or "runbook" in inspect.signature(drill.body).parameters


def with_runbook(drill: Scenario, runbook: Runbook) -> Scenario:
    """Return a copy of a drill that runs this runbook.

    A runbook cannot be undone, so the copy takes a running cluster only with `--name`.
    """
    body: Callable[..., object] = drill.body
    body_with_runbook = wraps(body)(partial(body, runbook=runbook))
    # If the runbook is optional, the drill's title names faults that do not happen with one.
    title = drill.title if drill.runbook else _TITLE_WITH_RUNBOOK
    return replace(drill, title=title, body=body_with_runbook, runbook=True, reuse=False)


def choose_cluster(
    drill: Scenario,
    runbook: Runbook | None,
    settings: Mapping[str, Any],
    *,
    is_new: bool,
    has_endpoint: bool,
) -> Scenario:
    """Return a copy of a drill whose cluster settings suit its runbook.

    The user's number of control planes replaces the drill's minimum. For `--upgrade-to`, a new
    cluster starts one minor version below the target, unless the user has set a version.

    Args:
        settings: the cluster settings that the user has given.
        is_new: whether the user has named no existing cluster.
        has_endpoint: whether `--endpoint` is used. Its load balancer decides the number of nodes.
    """
    if not drill.runbook:
        return drill
    needs = dict(drill.needs)
    if "controlPlanes" in settings and not has_endpoint:
        needs["controlPlanes"] = settings["controlPlanes"]
    if runbook and runbook.upgrade_to and is_new and "kubernetes" not in settings:
        needs["kubernetes"] = offer.choose_start_version(runbook.upgrade_to)
    return replace(drill, needs=needs)
