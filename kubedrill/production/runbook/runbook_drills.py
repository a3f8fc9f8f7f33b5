"""Adapt a drill to the user's runbook: pass the runbook in, and adjust the cluster's settings."""

import annotationlib
import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.extension import Extension
from kubedrill.production.runbook import preparation
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.upgrades import offer
from kubedrill.system.errors import InvalidSpec

_TITLE_WITH_RUNBOOK = "Run the playbook or script of --runbook, and judge its work."


def takes_runbook(drill: Scenario) -> bool:
    """Return whether a drill can run a runbook, either always or through an optional parameter."""
    # A drill may import the names in its annotations only for the type checker.
    signature = inspect.signature(drill.body, annotation_format=annotationlib.Format.STRING)
    return drill.runbook or "runbook" in signature.parameters


def with_runbook(drill: Scenario, runbook: Runbook) -> Scenario:
    """Return a copy of a drill that runs this runbook.

    A runbook cannot be undone, so the copy takes a running cluster only with `--name`.
    """
    body: Callable[..., object] = drill.body
    body_with_runbook = partial(body, runbook=runbook)
    # If the runbook is optional, the drill's title names faults that do not happen with one.
    title = drill.title if drill.runbook else _TITLE_WITH_RUNBOOK
    prefers = (*drill.prefers, "controlPlanes")  # a runbook suits its own cluster, of any size
    return replace(
        drill, title=title, body=body_with_runbook, prefers=prefers, runbook=True, reuse=False
    )


@dataclass(frozen=True)
class RunbookExtension(Extension):
    """The extension of drills that run a runbook.

    Args:
        runbook: that of `--runbook`; None if the drill runs its own example.
        is_cluster_new: whether the user has named no existing cluster.
    """

    runbook: Runbook | None
    is_cluster_new: bool = True

    def adapt_drill(self, drill: Scenario) -> Scenario:
        if self.runbook and takes_runbook(drill):
            return with_runbook(drill, self.runbook)
        return drill

    def adapt_needs(self, drill: Scenario, settings: Mapping[str, Any]) -> Scenario:
        """Let the user's number of control planes replace the drill's minimum.

        For `--upgrade-to`, a new cluster starts one minor version below the target, unless the user
        has set a version.
        """
        if not drill.runbook:
            return drill
        needs = dict(drill.needs)
        if self._target and self.is_cluster_new and "kubernetes" not in settings:
            needs["kubernetes"] = offer.choose_start_version(self._target)
        return replace(drill, needs=needs)

    def require_supported(self, drill: Scenario, spec: ClusterSpec) -> None:
        if drill.runbook:
            preparation.require_confinable(spec)
        target = self._target
        if self.is_cluster_new and target == spec.kubernetes:
            raise InvalidSpec(f"the cluster has {target}, so {target} is no upgrade")
        if target:
            offer.require_valid_step(spec.kubernetes, target)

    @property
    def _target(self) -> str:
        return self.runbook.upgrade_to if self.runbook else ""
