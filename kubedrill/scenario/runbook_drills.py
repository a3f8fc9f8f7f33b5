"""Give a drill the user's runbook, and the cluster that this runbook is for."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial, wraps
from typing import Any

from kubedrill.runbooks.runbook import Runbook
from kubedrill.runbooks.upgrades import offer
from kubedrill.scenario import Scenario

_TITLE_WITH_RUNBOOK = "Run the playbook or script of --runbook, and judge its work."


def takes_runbook(drill: Scenario) -> bool:
    """Return whether a drill can run a runbook. Some do so only if they get one."""
    return drill.runbook or "runbook" in inspect.signature(drill.body).parameters


def with_runbook(drill: Scenario, runbook: Runbook) -> Scenario:
    """Return the drill that runs this runbook, and so has no undo."""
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
    """Return the drill with the user's number of control planes, and the version to start at."""
    if not drill.runbook:
        return drill
    needs = dict(drill.needs)
    if "controlPlanes" in settings and not has_endpoint:
        needs["controlPlanes"] = settings["controlPlanes"]
    if runbook and runbook.upgrade_to and is_new and "kubernetes" not in settings:
        needs["kubernetes"] = offer.choose_start(runbook.upgrade_to)
    return replace(drill, needs=needs)
