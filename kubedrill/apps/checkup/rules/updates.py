"""Rules about how pods are replaced: the update strategy, and how a pod starts and stops."""

import re
from collections.abc import Iterator
from dataclasses import replace

from kubedrill.apps.checkup import capacity, placement, state
from kubedrill.apps.checkup.declaration import ALWAYS_SAFE, POD_SPEC_PATH, Problem, rule
from kubedrill.apps.checkup.fixes import hazards
from kubedrill.apps.checkup.fixes.changes import change_pods, change_spec
from kubedrill.apps.checkup.teams import (
    find_team,
    is_only_pod_of_service,
    list_workloads_with_clients,
)
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import pods, ports, settings
from kubedrill.cluster.manifests.objects import FieldPath
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.results.disruption import Disruption

# Seconds for which a terminating pod should go on serving. By then, every node has removed it from
# the Service's endpoints.
_PRE_STOP_SECONDS = 5
_LOOPBACK = re.compile(r"(127\.0\.0\.1|localhost):(?P<port>\d+)")
# The settings with which CoreDNS, Traefik and Kubernetes API servers delay their own shutdown.
_SHUTDOWN_DELAY = re.compile(
    r"(lameduck|requestAcceptGraceTimeout|shutdown-delay-duration)[ =:]+[1-9]",
    re.IGNORECASE,
)


@rule(
    "shared-volume",
    rank=50,
    severity="error",
    about="Several pods use a volume that is for one",
    fix="",
    explains={Disruption.ROLLOUT},
    provable=None,
)
def shared_volume(inventory: Inventory) -> Iterator[Problem]:
    """Find pods that share a claim for one node, and updates that start a second writer."""
    for workload in inventory.workloads:
        claim = state.find_claim_for_one_node(workload, inventory)
        if claim and workload.min_replicas > 1 and not _stays_on_one_node(workload):
            yield Problem(
                workload,
                summary=f"its {workload.min_replicas} pods share {claim}",
                impact="a pod on another node than the first one waits for the volume for ever",
                advice="give each pod its own claim in a StatefulSet, or use ReadWriteMany",
                field=("spec", "replicas"),
                case=[workload.min_replicas],
            )
        yield from _find_second_writer(workload, claim)


def _find_second_writer(workload: Workload, claim: str) -> Iterator[Problem]:
    """Yield a problem if a rolling update of a single pod runs two pods on the same volume."""
    recreate = {"strategy": {"type": "Recreate", "rollingUpdate": None}}
    if (
        workload.kind != "Deployment"
        or workload.min_replicas != 1
        or hazards.find_single_pod_setting(workload)
    ):
        return
    sign = state.find_persistent_data(workload)
    if sign and workload.replicas and (workload.services or claim):
        yield Problem(
            workload,
            summary=f"an update starts a second pod on the same volume: {sign}",
            impact=("both pods write the same files, or the new one waits for the volume for ever"),
            changes=[change_spec(workload.item, recreate)],
            field=("spec", "strategy"),
            advice=(
                "with Recreate, the Service is down during an update; "
                "only you know whether two pods may write"
            ),
        )


def _stays_on_one_node(workload: Workload) -> bool:
    affinity = workload.template.get("affinity", {}).get("podAffinity", {})
    terms = affinity.get("requiredDuringSchedulingIgnoredDuringExecution", ())
    has_host_affinity = any(term.get("topologyKey") == placement.HOST_LABEL for term in terms)
    return has_host_affinity or placement.is_confined(workload, placement.HOST_LABEL)


@rule(
    "all-at-once",
    rank=90,
    severity="error",
    about="An update may end all pods at once",
    fix="a rolling update",
    explains={Disruption.ROLLOUT},
    provable=Disruption.ROLLOUT,
)
def all_at_once(inventory: Inventory) -> Iterator[Problem]:
    """Find workloads whose update may end all pods before new ones serve."""
    for workload in list_workloads_with_clients(inventory):
        problem = _find_strategy_problem(workload, inventory)
        if problem:
            yield problem


def _find_strategy_problem(workload: Workload, inventory: Inventory) -> Problem | None:
    """Return the problem if an update may stop all pods together; otherwise None."""
    # Argo Rollouts and Flagger have strategies of their own.
    if workload.kind == "StatefulSet" or workload.has_custom_updates:
        return None
    if not hazards.may_end_all_pods(workload):
        return None
    # The Service's other workloads go on serving.
    if find_team(workload, inventory).is_shared:
        return None
    if workload.kind == "DaemonSet":
        # A DaemonSet with one pod is down during an update only because there is one node. A
        # percentage is reported, since it may affect all pods on a larger cluster, too.
        has_percentage = "%" in str(workload.item["spec"].get("updateStrategy"))
        if workload.min_replicas == 1 and not has_percentage:
            return None
        return _report_all_pods_ending(
            workload, {"updateStrategy": _build_rolling_strategy(unavailable=1, surge=0)}
        )
    sign = hazards.find_single_pod_setting(workload) or state.find_declared_state(workload)
    no_room_reason = capacity.why_no_room(workload, inventory)
    if workload.min_replicas == 1 and (sign or no_room_reason):
        return None  # the rule `one-replica` reports this
    # Start the new pod first, unless the cluster has no room for it.
    strategy = _build_rolling_strategy(unavailable=0, surge=1)
    if no_room_reason:
        strategy = _build_rolling_strategy(unavailable=1, surge=0)
    conclusion = "so perhaps an old and a new pod must never run together"
    hazard = f"{sign}, {conclusion}" if sign else ""
    problem = _report_all_pods_ending(workload, {"strategy": strategy}, hazard)
    data_sign = state.find_data_sign(workload)
    suspected_risk = f"{data_sign}, {conclusion}" if data_sign else ""
    return replace(problem, suspected_risk=suspected_risk)


def _report_all_pods_ending(workload: Workload, fix: Object, hazard: str = "") -> Problem:
    return Problem(
        workload,
        summary="an update may end all of its pods before new ones serve",
        impact="the Service is down during each update, until the first new pod is ready",
        changes=[change_spec(workload.item, fix)],
        advice=hazard,
        safe_if="a new pod gets ready while an old one runs, and both may serve",
        field=("spec", *fix),
    )


def _build_rolling_strategy(*, unavailable: int, surge: int) -> Object:
    limits = {"maxUnavailable": unavailable, "maxSurge": surge}
    return {"type": "RollingUpdate", "rollingUpdate": limits}


def find_template_hazard(workload: Workload, inventory: Inventory) -> str:
    """Return why a new pod template might do harm, allowing for the patch of `all-at-once`."""
    problem = _find_strategy_problem(workload, inventory)
    is_allowed = all_at_once.is_allowed_for(workload.item)
    is_fix_wanted = is_allowed and not all_at_once.is_accepted_for(workload)
    is_fixed = is_fix_wanted and problem is not None and not problem.advice
    return hazards.find_new_template_hazard(workload, inventory, strategy_is_fixed=is_fixed)


@rule(
    "no-readiness",
    rank=120,
    severity="warning",
    about="There is no readiness probe",
    fix="a readiness probe on the container's port",
    explains={Disruption.ROLLOUT, Disruption.DRAIN, Disruption.OTHER},
    provable=Disruption.DRAIN,
)
def no_readiness(inventory: Inventory) -> Iterator[Problem]:
    """Find workloads in which nothing tells Kubernetes when the serving container listens."""
    for workload in list_workloads_with_clients(inventory):
        specs = [service["spec"] for service in workload.services]
        ignores_readiness = all(spec.get("publishNotReadyAddresses") for spec in specs)
        if not ignores_readiness and not _is_probed(workload):
            yield _report_missing_probe(workload, inventory)


def _is_probed(workload: Workload) -> bool:
    """Return whether a readiness or startup probe covers the container that serves clients."""
    port = workload.ports[0]
    # No container is ready before its startup probe has passed.
    if port.probes("readinessProbe", "startupProbe"):
        return True
    if port.server:
        return "readinessProbe" in port.server or "startupProbe" in port.server
    # If the serving container is unknown, an exec probe in any container may be checking it.
    containers = workload.template["containers"]
    return any("exec" in container.get("readinessProbe", {}) for container in containers)


def _report_missing_probe(workload: Workload, inventory: Inventory) -> Problem:
    """Return the problem of a missing readiness probe, with a TCP probe as patch if possible."""
    port = workload.ports[0]
    containers = [*workload.template["containers"], port.container]
    if any("readinessProbe" in container for container in containers):
        summary = "its serving container has no readiness probe"
    else:
        summary = "its pods have no readiness probe"
    impact = (
        "a new pod gets requests before it listens, so some fail at each update, drain or crash"
    )
    field = _path_in_container(workload, port.server, "readinessProbe")
    doubt = ports.explain_unsafe_probe(workload.ports)
    is_undeclared = not port.container and isinstance(port.target, int)
    # Offer no patch if the serving container is unknown, or if another container has the port.
    if not port.server or not (is_undeclared or port.container == port.server):
        hazard = f"{doubt}; a wrong probe would hang the rollout"
        return Problem(workload, summary, impact, advice=hazard, field=field)
    probe = {"tcpSocket": {"port": port.target}, "periodSeconds": 1}
    server = {"name": port.server["name"], "readinessProbe": probe}
    change = change_pods(workload, {"containers": [server]})
    safe_if = _find_probe_condition(workload, inventory, doubt)
    problem = Problem(workload, summary, impact, [change], safe_if=safe_if, field=field)
    return add_template_hazards(problem, inventory)


def _find_probe_condition(workload: Workload, inventory: Inventory, doubt: str) -> str:
    """Return what must be true of the program for a TCP readiness probe to be safe."""
    port = workload.ports[0]
    safe_if = f"it listens on port {port.target} as soon as it has started"
    # The patch needs no confirmation if a probe already uses the port, or if it is declared. But
    # pods behind a headless Service may open it only once they have found each other.
    has_peers = any(map(ports.is_headless, workload.services))
    if not port.is_probed:
        doubt = doubt or _find_loopback(workload, inventory)
    if doubt:
        safe_if += f" ({doubt})"
    elif port.is_probed or (port.container and not has_peers):
        safe_if = ALWAYS_SAFE
    return safe_if


def add_template_hazards(problem: Problem, inventory: Inventory) -> Problem:
    """Return the problem with the certain and the suspected risks of restarting its pods."""
    workload = problem.subject
    assert isinstance(workload, Workload), "only a workload has a pod template"
    suspected_risk = hazards.guess_restart_risk(workload, inventory)
    return replace(
        problem, advice=find_template_hazard(workload, inventory), suspected_risk=suspected_risk
    )


def _find_loopback(workload: Workload, inventory: Inventory) -> str:
    """Return a warning if the server seems to listen only on localhost; otherwise ''."""
    names = [str(name) for name in workload.ports[0].names]
    for setting in settings.list_settings(workload, inventory):
        address = _LOOPBACK.search(setting)
        if address and address["port"] in names:
            return f"no probe reaches {address[0]}"
    return ""


def _path_in_container(workload: Workload, container: Object, key: str) -> FieldPath:
    """Return the path of a container's field; of all containers if that one is unknown."""
    if not container:
        return (*POD_SPEC_PATH, "containers")
    return (*POD_SPEC_PATH, "containers", workload.template["containers"].index(container), key)


@rule(
    "abrupt-end",
    rank=130,
    severity="warning",
    about="Pods stop serving too early",
    fix="a preStop sleep of 5 s, and a longer grace period",
    explains={Disruption.ROLLOUT, Disruption.DRAIN, Disruption.OTHER},
    provable=Disruption.DRAIN,
)
def abrupt_end(inventory: Inventory) -> Iterator[Problem]:
    """Find pods that stop serving before all nodes have removed them from Services."""
    for workload in list_workloads_with_clients(inventory):
        if _delays_own_shutdown(workload, inventory) or _is_always_single(workload, inventory):
            continue
        if not _has_pre_stop(workload) or pods.grace_period(workload.template) <= _PRE_STOP_SECONDS:
            yield _report_early_end(workload, inventory)


def _delays_own_shutdown(workload: Workload, inventory: Inventory) -> bool:
    """Return whether the program is set up to go on serving after SIGTERM."""
    texts = list(settings.list_settings_and_files(workload, inventory))
    has_time = pods.grace_period(workload.template) > _PRE_STOP_SECONDS
    return workload.is_dns or (has_time and any(_SHUTDOWN_DELAY.search(text) for text in texts))


def _is_always_single(workload: Workload, inventory: Inventory) -> bool:
    """Return whether no second pod will ever take over the requests of one that ends."""
    reason = hazards.find_single_pod_setting(workload) or state.find_declared_state(workload)
    must_be_single = bool(reason)
    return must_be_single and is_only_pod_of_service(workload, inventory)


def _has_pre_stop(workload: Workload) -> bool:
    server = workload.ports[0].server
    containers = [server] if server else workload.template["containers"]
    return any("preStop" in container.get("lifecycle", {}) for container in containers)


def _report_early_end(workload: Workload, inventory: Inventory) -> Problem:
    """Return the problem of pods that stop too early, with a preStop sleep as its patch."""
    grace = pods.grace_period(workload.template)
    summary = "its pods have no preStop hook"
    server = workload.ports[0].server
    if server and len(workload.template["containers"]) > 1:
        summary = f"its container {server['name']} has no preStop hook"
    field = _path_in_container(workload, server, "lifecycle")
    short_grace = None
    if grace <= _PRE_STOP_SECONDS:
        short_grace = grace
        field = (*POD_SPEC_PATH, "terminationGracePeriodSeconds")
        summary = f"its pods have {grace} s to end"
    impact = (
        "requests still arrive for a moment after SIGTERM; "
        "they fail unless the server keeps accepting them"
    )
    # The sleep counts toward the grace period. Extend that, so the server keeps its time to stop.
    fields: dict[str, object] = {"terminationGracePeriodSeconds": max(grace, 1) + _PRE_STOP_SECONDS}
    if not _has_pre_stop(workload):
        if not server:
            hazard = ports.explain_unsafe_probe(workload.ports)
            return Problem(
                workload, summary, impact, advice=hazard, field=field, case=[short_grace]
            )
        hook = {"preStop": {"sleep": {"seconds": _PRE_STOP_SECONDS}}}
        fields["containers"] = [{"name": server["name"], "lifecycle": hook}]
    change = change_pods(workload, fields)
    safe_if = ALWAYS_SAFE
    if workload.min_replicas == 1 and hazards.find_missing_leader_election(workload, inventory):
        safe_if = "an old pod may act beside a new one for 5 s longer"
    problem = Problem(
        workload, summary, impact, [change], safe_if=safe_if, field=field, case=[short_grace]
    )
    return add_template_hazards(problem, inventory)


@rule(
    "same-probes",
    rank=160,
    severity="note",
    about="Liveness and readiness probes are the same",
    fix="",
    explains=(),
    provable=None,
)
def same_probes(inventory: Inventory) -> Iterator[Problem]:
    """Find containers that are restarted when they should only get no requests."""
    for workload in list_workloads_with_clients(inventory):
        container = next(filter(_has_same_probes, workload.template["containers"]), None)
        if container:
            yield Problem(
                workload,
                summary="its liveness and readiness probes are the same",
                field=_path_in_container(workload, container, "livenessProbe"),
                impact=(
                    "if the check fails under load or with a dependency, "
                    "all pods are restarted at once"
                ),
                advice=(
                    "only you know what the check does; "
                    "the liveness probe should test the process alone"
                ),
            )


def _has_same_probes(container: Object) -> bool:
    readiness = _read_probe_action(container.get("readinessProbe", {}))
    liveness = _read_probe_action(container.get("livenessProbe", {}))
    return bool(readiness) and readiness == liveness


def _read_probe_action(probe: Object) -> Object:
    """Return what a probe checks, without its timing and headers."""
    for handler in ("httpGet", "tcpSocket", "grpc", "exec"):
        if handler in probe:
            fields = dict(probe[handler])
            fields.pop("httpHeaders", None)
            return {handler: fields}
    return {}
