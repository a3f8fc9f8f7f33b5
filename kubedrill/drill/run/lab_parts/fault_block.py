"""Keep faults in place during a block, and record when they were."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol

from kubedrill.cluster.nodes.base import ClusterNodes
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.membership.drain import DrainFailed
from kubedrill.drill.faults.injection import inject
from kubedrill.drill.faults.model import Fault
from kubedrill.drill.faults.undo.journal import Entry, Journal
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.limits import DOWNTIME
from kubedrill.drill.judge.services.events import DrillCrash
from kubedrill.drill.judge.services.record import ProbeLimit
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.results.run import (
    FaultSpan,
)
from kubedrill.drill.run.lab_parts import fault_effects
from kubedrill.drill.run.lab_parts.internals import LabInternals
from kubedrill.drill.run.lab_parts.lab_record import LabRecord
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.probe_limits import ProbeLimits
from kubedrill.drill.run.recording.periods import FaultPeriod
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.user_services.lab_services import Services
from kubedrill.system import live_line


class _BreakingLab(Protocol):
    """The members of `Lab` that this module uses."""

    cluster: Cluster
    fault_nodes: ClusterNodes
    internal: LabInternals
    record: LabRecord
    services: Services
    monitor: Monitor
    now: Callable[[], float]
    probe_limits: ProbeLimits

    @property
    def has_default_limits(self) -> bool: ...

    def from_now(self) -> float: ...

    def note(self, text: str) -> None: ...


class _Injection(NamedTuple):
    """A fault that was injected, with its entry in the journal, and when its injection began."""

    fault: Fault
    entry: Entry
    start: float


@contextlib.contextmanager
def in_place(
    lab: _BreakingLab, faults: Sequence[Fault], role: str, journal: Journal, narrator: Narrator
) -> Iterator[FaultPeriod]:
    """Inject faults in order, and undo them after the block, as `Lab.fault` describes."""
    narrator.enter("fault")
    claims = fault_effects.list_claims(faults, lab.cluster)
    lab.record.claims.update(claims)
    period = FaultPeriod(lab.now)
    injections: list[_Injection] = []
    stopped_nodes = fault_effects.list_stopped_nodes(faults, lab.cluster)
    polling_often = partial(lab.monitor.recorder.polling_often, stopped_nodes)
    try:
        # `undos` unwinds first and undoes the faults. Contexts entered on `during_undo` last
        # until then.
        with contextlib.ExitStack() as during_undo, contextlib.ExitStack() as undos:
            lab.services.warn_if_all_pods_hit(fault_effects.list_emptied_nodes(faults, lab.cluster))
            with polling_often():
                for fault in faults:
                    injections.append(_inject(lab, fault, undos, journal, narrator))
            injected_at = lab.from_now()
            if injections:
                period.start = injections[0].start
            try:
                yield period
                lab.services.require_emptied(fault_effects.list_drained_nodes(faults, lab.cluster))
            finally:
                if not fault_effects.are_planned(faults):
                    crash = DrillCrash(
                        period.start,
                        injected_at,
                        lab.now(),
                        _list_target_nodes(faults, lab.cluster),
                        hits_control_plane=DrillClaim.CONTROL_PLANE in claims,
                        is_aimed_at_service=fault_effects.aim_at_service(faults),
                    )
                    lab.services.crashes.append(crash)
                during_undo.enter_context(polling_often())
                narrator.enter("heal")
                during_undo.enter_context(live_line.waiting_for("the fault to be undone"))
    finally:  # also if a later fault could not be injected
        ended_at = lab.from_now()
        undone_names = _record(lab, injections, role, journal, ended_at)
        if undone_names:
            narrator.step("undone: " + ", ".join(undone_names), "heal")
        period.close(ended_at)
    narrator.enter("converge")


def _list_target_nodes(faults: Sequence[Fault], cluster: Cluster) -> tuple[str, ...]:
    nodes = [node for fault in faults for node in fault_effects.list_target_nodes(fault, cluster)]
    return tuple(dict.fromkeys(nodes))


def _inject(
    lab: _BreakingLab,
    fault: Fault,
    undos: contextlib.ExitStack,
    journal: Journal,
    narrator: Narrator,
) -> _Injection:
    """Inject a fault, and add its undo to `undos`."""
    fault_effects.require_effect(fault, lab.cluster)
    lab.internal.rollbacks.prepare(fault)
    start = lab.now()
    with live_line.waiting_for(f"the fault to take effect: {fault.name} {fault.subject}"):
        look = partial(_notice_failures, lab, fault, start)
        nodes = lab.fault_nodes
        injection = inject(fault, nodes, journal, note=lab.note, before_undo=look)
        entry = undos.enter_context(injection)
    means = f" (by {entry.means})" if entry.means else ""
    narrator.step(f"{entry.fault}{means}", "fault")
    return _Injection(fault, entry, start)


def _notice_failures(
    lab: _BreakingLab, fault: Fault, start: float, error: Exception | None
) -> None:
    """Give `--pause-on-failure` its last chance before the fault is undone."""
    if not lab.record.pause:
        return
    if isinstance(error, Unmet | DrainFailed):
        lab.record.notice_failure(str(error), lab.record.describe_failure(error))
    elif isinstance(error, Inconclusive):
        lab.record.notice_failure(str(error))
    if error:
        return
    foreseen = [*lab.probe_limits.user_limits, *lab.probe_limits.event_limits]
    if lab.has_default_limits and fault_effects.are_planned([fault]):
        # As the judge will: planned work may cost the user's Services no request.
        probes = {service.probe_name for service in lab.monitor.own_services}
        probes -= {limit.probe for limit in foreseen}
        foreseen += [ProbeLimit(probe, DOWNTIME, 0) for probe in sorted(probes)]
    lab.probe_limits.notice_missed(foreseen, start)


def _record(
    lab: _BreakingLab,
    injections: Sequence[_Injection],
    role: str,
    journal: Journal,
    ended_at: float,
) -> list[str]:
    """Record when each fault was in place, and return the names of those undone.

    A fault that is still in the journal has not been undone, and so has no end.
    """
    undone_names = []
    for fault, entry, start in injections:
        is_undone = not journal.has(entry)
        healed_at = ended_at if is_undone else None
        fault_effects.record_hits(fault, lab.cluster, lab.services.watched)
        nodes = fault_effects.list_target_nodes(fault, lab.cluster)
        span = FaultSpan(fault.name, fault.subject, role, start, healed_at, nodes)
        lab.record.spans.append(span)
        if is_undone:
            undone_names.append(fault.name)
    return undone_names
