"""Work out which cluster a rehearsal needs, and refuse one on which its events prove nothing."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from kubedrill.apps.rehearsal.plan.rehearsal_plan import EVENTS_RUN_NAME, RehearsalPlan
from kubedrill.apps.rehearsal.play import places
from kubedrill.apps.rehearsal.play.events import Event
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube import scheduling
from kubedrill.cluster.twin.saved import twin_directory
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.run import COUNTS, Scenario
from kubedrill.drill.run import settings as cluster_settings
from kubedrill.drill.run.fitting import new_cluster, pod_nodes
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home

_WORKERS = 3
_MAX_ZONES = 3
# Settings that shorten a rehearsal's waits. A dead node is NotReady after 7 s. The kubelet renews
# its lease every second (a quarter of the duration), so it may still stall for 6 s without harm. By
# default, an autoscaler would need 15 s to scale a new workload to its minimum.
SHORT_TIMINGS = {
    "controllerManager": {
        "node-monitor-grace-period": "7s",
        "node-monitor-period": "500ms",
        "horizontal-pod-autoscaler-sync-period": "2s",
    },
    "kubeletConfig": {
        "nodeLeaseDurationSeconds": "4",
        "nodeStatusUpdateFrequency": "3s",
        # Restore the default, which setting the frequency above would override. Each status report
        # wakes the daemons of all nodes.
        "nodeStatusReportFrequency": "5m",
    },
}
# For a cluster that never gets a second control plane node. Leader election is useless there, and
# would write four leases a second.
_TUNED_WITHOUT_ELECTIONS = {
    **SHORT_TIMINGS,
    "controllerManager": {**SHORT_TIMINGS["controllerManager"], "leader-elect": "false"},
    "scheduler": {"leader-elect": "false"},
}
# The pool takes the needs of a cluster as a drill.
_ANY_CLUSTER = Scenario(
    EVENTS_RUN_NAME, "", "", lambda _: None, {"workers": 0}, pod_nodes=1, any_role=True
)
_HOW_TO_ENLARGE = "to test a larger cluster: --workers N, --control-planes N"


def merge(
    plan: RehearsalPlan,
    *,
    is_borrowed: bool,
    kept: bool,
    say: Callable[[str], None] = lambda _: None,
) -> Scenario:
    """Return what all events and drills need of their cluster.

    Args:
        say: prints how a twin differs from its source.

    Raises:
        InvalidSpec: a drill, or an event that the user has asked for, needs another new cluster.
    """
    if is_borrowed:  # it keeps its own settings
        requested = filter(plan.is_requested, plan.events)
        count = 2 if any(event.needs_second_node for event in requested) else 1
        return _add_drills(replace(_ANY_CLUSTER, pod_nodes=count), plan, keeps_timers=True)
    needs = _design_cluster(plan, kept=kept, say=say)
    spec = needs.spec("rehearsal")
    new_cluster.require_pod_network(spec)
    if not list_pod_nodes(spec):
        raise InvalidSpec("no node of the cluster would take pods", todo=[_HOW_TO_ENLARGE])
    for event in filter(plan.is_requested, plan.events):
        reason = explain_unplayable(event, spec)
        if reason:
            raise InvalidSpec(f"{event.kind.name} cannot be played: {reason}")
    for drill in plan.drills:
        _require_fit(drill.without_preferred_settings(), spec)
    return needs


def predict(plan: RehearsalPlan) -> ClusterSpec:
    """Return the settings that a new cluster would have."""
    return _design_cluster(plan, kept=False, say=lambda _: None).spec("rehearsal")


def list_pod_nodes(spec: ClusterSpec) -> list[str]:
    """Return the keys of the nodes of a new cluster that would take pods."""
    return [node.name for node in pod_nodes.predict_nodes(spec) if scheduling.takes_pods(node)]


def explain_unplayable(event: Event, spec: ClusterSpec) -> str:
    """Return why an event would prove nothing on a new cluster; '' if it would."""
    nodes = list_pod_nodes(spec)
    if event.kind.disruption is Disruption.ZONE_LOSS:
        zones = set(map(spec.zone_of, nodes)) - {""}
        return places.NO_ZONES if len(zones) < 2 else ""
    return places.explain_lone_node(nodes, spec.workers) if event.needs_second_node else ""


def _design_cluster(plan: RehearsalPlan, *, kept: bool, say: Callable[[str], None]) -> Scenario:
    pairs = plan.settings.chosen_cluster_settings
    is_twin = bool(plan.settings.twin)
    if is_twin:
        chosen = settings = _read_twin(plan, pairs, say)
    else:
        chosen = cluster_settings.parse(pairs)
        settings = _add_defaults(chosen, plan, kept=kept)
    reach = plan.settings.reach or chosen.get("reach") or ()
    needs = replace(_ANY_CLUSTER, needs={**settings, "reach": reach})
    needs = _add_drills(needs, plan, keeps_timers=is_twin)
    for drill in plan.drills:
        other_settings = {key: chosen[key] for key in chosen if key not in COUNTS}
        conflicts = drill.without_preferred_settings().conflicts(other_settings)
        if conflicts:
            raise InvalidSpec(f"{drill.name} {'; '.join(conflicts)}")
    # No drill enlarges a twin, or adds control planes to those that the user has chosen.
    fixed_keys = ("controlPlanes", "workers") if is_twin else ("controlPlanes",)
    counts = {key: chosen[key] for key in fixed_keys if key in chosen}
    return replace(needs, needs={**needs.needs, **counts})


def _read_twin(plan: RehearsalPlan, pairs: list[str], say: Callable[[str], None]) -> dict[str, Any]:
    """Return the settings of a saved twin, with the user's on top."""
    directory = expand_home(plan.settings.twin)
    if not (directory / twin_directory.TWIN_FILE).is_file():
        todo = ["save one: kubedrill up --like CONTEXT --save DIRECTORY"]
        raise InvalidSpec(f"{directory} is not the directory of a saved twin", todo=todo)
    # With the drills' needs, the twin says which of its hand edits they override.
    needs = _add_drills(_ANY_CLUSTER, plan, keeps_timers=True)
    return needs.read_settings(directory, pairs, say)


def _add_defaults(chosen: Mapping[str, Any], plan: RehearsalPlan, *, kept: bool) -> dict[str, Any]:
    """Return the settings of a cluster that is no twin."""
    workers = chosen.get("workers", _WORKERS)
    control_planes = chosen.get("controlPlanes", 1)
    may_need_elections = kept or plan.drills or control_planes > 1
    arguments = SHORT_TIMINGS if may_need_elections else _TUNED_WITHOUT_ELECTIONS
    # Keep the default timings if a fault may hit an API server. With the short ones, a node would
    # be NotReady before its kubelet has reconnected.
    if plan.tests_controllers or not workers:
        arguments = {}
    zones = min(_MAX_ZONES, workers or control_planes)
    defaults = {"workers": workers, "zones": zones, "extraArgs": arguments}
    return cluster_settings.merge(defaults, chosen)


def _add_drills(needs: Scenario, plan: RehearsalPlan, *, keeps_timers: bool) -> Scenario:
    """Return the needs with those of the drills; if `keeps_timers`, without what they prefer."""
    for drill in plan.drills:
        wanted = drill.without_preferred_settings() if keeps_timers or drill.controllers else drill
        needs = replace(
            needs,
            needs=wanted.within(needs.needs).needs,
            pod_nodes=max(needs.pod_nodes, wanted.pod_nodes),
            min_nodes=max(needs.min_nodes, wanted.min_nodes),
            any_role=needs.any_role and wanted.any_role,
        )
    return needs


def _require_fit(drill: Scenario, spec: ClusterSpec) -> None:
    shortage = drill.explain_too_few_nodes(pod_nodes.predict_nodes(spec))
    misfits = [*drill.misfits(spec), *filter(None, [shortage])]
    if misfits:
        problem = f"{drill.name} needs another cluster than the other events"
        raise InvalidSpec(problem, evidence=misfits, todo=[_HOW_TO_ENLARGE])
