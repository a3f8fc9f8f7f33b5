"""Work out which new cluster a drill gets with the user's flags, and whether it can run there."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kubedrill.cluster.config.network_plugin import HOW_TO_INSTALL
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.fitting import pod_nodes
from kubedrill.drill.run.request import DrillRequest
from kubedrill.production.endpoint import endpoint_swap
from kubedrill.production.runbook import preparation, runbook_drills
from kubedrill.production.runbook.upgrades import offer
from kubedrill.system.errors import InvalidSpec, MissingPrerequisite


def combine_settings(
    drill: Scenario, request: DrillRequest, pairs: Sequence[str], *, has_endpoint: bool
) -> tuple[Scenario, dict[str, Any]]:
    """Return the drill as adapted to the user's flags, and the user's cluster settings.

    Args:
        pairs: the values of `--setting`, which a series changes for each run.
    """
    settings = drill.read_settings(request.config, pairs)
    if request.config:
        drill = drill.for_config(request.config)
    drill = runbook_drills.choose_cluster(
        drill, request.runbook, settings, is_new=not request.cluster, has_endpoint=has_endpoint
    )
    return drill, settings


def require_room_for_pods(drill: Scenario, spec: ClusterSpec) -> None:
    """Raise if too few nodes of a new cluster would take the drill's pods."""
    shortage = drill.explain_too_few_nodes(pod_nodes.predict_nodes(spec))
    if shortage:
        raise MissingPrerequisite(
            f"a cluster with these settings cannot be used for {drill.name}: {shortage}",
            todo=["give it a further worker without taints: --setting workers=NUMBER"],
        )


def require_pod_network(spec: ClusterSpec) -> None:
    if spec.network == "none":
        raise MissingPrerequisite(
            "with `network: none`, a new cluster has no pod network",
            todo=[f"name your plugin in the file of --config: {HOW_TO_INSTALL}"],
        )


def predict(drill: Scenario, request: DrillRequest) -> ClusterSpec:
    """Return the cluster that a request would create, or raise if the drill cannot run on it."""
    if request.runbook:
        drill = runbook_drills.with_runbook(drill, request.runbook)
    if request.endpoint:
        drill = endpoint_swap.with_endpoint(drill, request.endpoint)
    has_endpoint = bool(request.endpoint)
    drill, settings = combine_settings(drill, request, request.settings, has_endpoint=has_endpoint)
    conflicts = drill.conflicts(settings)
    if conflicts:
        raise InvalidSpec(f"{drill.name} {'; '.join(conflicts)}")
    drill = drill.within(settings)
    spec = drill.spec("drill")
    require_room_for_pods(drill, spec)
    require_pod_network(spec)
    if drill.runbook:
        preparation.require_confinable(spec)
    target = request.runbook.upgrade_to if request.runbook else ""
    if target == spec.kubernetes:
        raise InvalidSpec(f"the cluster has {target}, so {target} is no upgrade")
    if target:
        offer.require_valid_step(spec.kubernetes, target)
    return spec
