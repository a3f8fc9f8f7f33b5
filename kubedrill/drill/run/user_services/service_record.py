"""Complete the record of the user's Services at the end of a run. Nothing is judged here."""

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.cluster.config.node_grace import NODE_GRACE
from kubedrill.cluster.kube import timers
from kubedrill.drill.judge.limits import RequestLimit
from kubedrill.drill.judge.services.events import DrillCrash, EventKind, EventPart, PlayedEvent
from kubedrill.drill.judge.services.record import GivenLimit, ServicesRecord, TableRow
from kubedrill.drill.probes import own_service
from kubedrill.drill.run import Scenario, cluster_names
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.lab import Lab

_GRACE_FLAG = "node-monitor-grace-period"


def measure_saved_grace(drill: Scenario, lab: Lab) -> float | None:
    """Return by how much the grace period was shortened for a drill's sake; None if it was not."""
    spec = lab.cluster.spec
    if lab.shared:
        return None
    wanted = drill.needs.get("extraArgs", {}).get("controllerManager", {}).get(_GRACE_FLAG)
    actual = spec.extra_args.get("controllerManager", {}).get(_GRACE_FLAG)
    is_drills_choice = "extraArgs" in drill.prefers and cluster_names.is_for_drills(spec.name)
    has_users_timers = spec.imported.is_kubeadms and not drill.short_timers
    if not wanted or wanted != actual or not is_drills_choice or has_users_timers:
        return None
    return max(0, NODE_GRACE - timers.parse_seconds(wanted)) or None


def complete(lab: Lab) -> ServicesRecord:
    """Return what was declared, with what the lab has observed.

    Unless the caller has described the events, the whole drill becomes one.
    """
    services = lab.services
    record = services.declared if services.has_events else _add_drill(lab)
    probes = [probe for row in record.rows for probe in (row.probe_name, row.kept_lane)]
    sampled = lab.monitor.samples()
    conditions = {
        probe: lab.probe_limits.describe_conditions(probe) for probe in probes if probe in sampled
    }
    unknown_pods = services.watched.explain_unknown_hits()
    return replace(record, conditions=conditions, unknown_pods=unknown_pods)


def _add_drill(lab: Lab) -> ServicesRecord:
    services = lab.services
    if not lab.monitor.samples():
        return ServicesRecord()
    rows = [row for row in _list_rows(lab) if row.probe_name in lab.monitor.samples()]
    given = _hand_over_limits(lab, rows)
    declared = services.declared
    if not (rows or declared.other_limits):
        return ServicesRecord()
    (drill,) = declared.events or [PlayedEvent(EventKind.for_drill(""), ())]
    start, end = lab.monitor.find_sampled_window()
    known_hits = [row for part in drill.parts or () for row in part.hit]
    hit = dict.fromkeys([*known_hits, *_list_hit_rows(lab, rows)])
    whole = EventPart(drill.kind.name, start, tuple(hit), end=end)
    return replace(
        declared,
        rows=tuple(rows),
        events=(replace(drill, parts=(whole,)),),
        limits=replace(declared.limits, given=(*declared.limits.given, *given)),
        has_default_limits=lab.internal.has_verified and lab.has_default_limits,
        crashes=_add_predictions(lab, services.crashes),
        has_aimed=services.must_be_hit or services.watched.was_asked_for_target,
    )


def _list_rows(lab: Lab) -> list[TableRow]:
    """Return the declared rows, and one for each other service that the user has named."""
    rows = list(lab.services.declared.rows)
    declared_probes = {probe for row in rows for probe in (row.probe_name, row.kept_lane)}
    for service in lab.monitor.own_services:
        namespace, name = (
            own_service.read_namespace_and_name(service) if service.inside else ("", "")
        )
        if service.probe_name not in declared_probes and namespace != lab.namespace:
            full_name = f"{namespace}/{name}" if service.inside else ""
            rows.append(TableRow(service.name, full_name, service.probe_name))
    return rows


def _hand_over_limits(lab: Lab, rows: Sequence[TableRow]) -> list[GivenLimit]:
    """Return the user's limits on rows. Those on other probes, such as the API, become demands."""
    row_names = {row.probe_name: row.name for row in rows}
    given = []
    for probe, kind, at_most in lab.probe_limits.user_limits:
        if probe in row_names:
            given.append(GivenLimit("", row_names[probe], kind, at_most))
        elif probe in lab.monitor.samples():
            lab.services.require_limit(probe, at_most, kind)
            lab.services.add_other_limit(probe, RequestLimit(kind, at_most))
    # Of two limits of one kind on a row, the last counts.
    return sorted(given, key=lambda limit: -limit.value)


def _list_hit_rows(lab: Lab, rows: Sequence[TableRow]) -> list[str]:
    services = lab.services
    disturbed_probes = services.list_disturbed_probes()
    hit_services = {
        row.service
        for row in rows
        if row.probe_name in disturbed_probes or services.watched.was_hit(row.probe_name)
    }
    return [row.name for row in rows if row.service in hit_services]


def _add_predictions(lab: Lab, crashes: Sequence[DrillCrash]) -> tuple[DrillCrash, ...]:
    if not crashes:
        return ()
    cluster_timers = recovery.read_timers(lab)
    seconds = cluster_timers.node_grace + cluster_timers.node_monitor
    predicted = []
    for crash in crashes:
        failover = recovery.predict_failover(lab, cluster_timers, crash.nodes)
        predicted.append(replace(crash, until_not_ready=failover + seconds))
    return tuple(predicted)
