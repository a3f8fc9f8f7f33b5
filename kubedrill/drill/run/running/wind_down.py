"""Bring a cluster to rest after a drill, and complete the run's record."""

import contextlib
from dataclasses import replace

from kubedrill.drill.faults.injection import describe_unhealed, heal
from kubedrill.drill.faults.undo import interruptions, whole_cluster
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.dns_outages import DNS_OUTAGE_SECONDS, DNS_PROBE
from kubedrill.drill.judge.limits import DOWNTIME, RequestLimit
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.verdict import INTERRUPTED, INTERRUPTED_AT_PAUSE, Ending
from kubedrill.drill.results.doubts import CHECKS, EVERYTHING, NOTHING, Doubt, DoubtKind, Wait
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.checks import firewall_check
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.sampling import probe_pod
from kubedrill.drill.run.user_services import service_record
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system import endings, live_line
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console


def finish(ending: Ending, caretaker: Caretaker, lab: Lab, watching: Watching) -> RunRecord:
    """End the sampling, undo the faults that are left, and wait for a healthy cluster.

    Returns:
        The record, without its demands.
    """
    if ending is not INTERRUPTED:
        with contextlib.suppress(KeyboardInterrupt):
            return _settle(ending, caretaker, lab, watching)
    caretaker.console.say("interrupted: writing the report")
    lab.monitor.stop()
    lab.internal.is_abandoned = True
    with contextlib.suppress(KeyboardInterrupt):  # a second Ctrl-C ends only the undo
        for error in _undo_leftovers(lab, caretaker.console):
            lab.note(error)
    for loss in lab.internal.rollbacks.describe_losses():
        lab.note(loss)
    lab.monitor.complete(tries_once=True)
    journal = Journal.of(lab.cluster.spec.name)
    lab.internal.is_abandoned = endings.is_urgent() or not journal.is_empty()
    if not interruptions.is_undo_needless():
        for line in describe_unhealed(journal):
            lab.note(line)
    return RunRecord(
        ending=INTERRUPTED_AT_PAUSE if lab.record.was_stopped_at_pause else INTERRUPTED
    )


def _settle(ending: Ending, caretaker: Caretaker, lab: Lab, watching: Watching) -> RunRecord:
    monitor = lab.monitor
    monitor.stop()
    stopped_at = lab.now()
    with live_line.waiting_for("the cluster to be healthy again"):
        undo_errors = _undo_leftovers(lab, caretaker.console)
        health_problems = [] if lab.is_judged_broken else caretaker.unhealthy(lab)
    health_wait = None if undo_errors else Wait(stopped_at, lab.now())
    for loss in lab.internal.rollbacks.describe_losses():
        lab.note(loss)
    # Fetch the remaining samples. If the API was down when the drill ended, it is back by now.
    has_had_its_try = lab.is_judged_broken and lab.internal.has_verified
    if not has_had_its_try:
        monitor.complete(tries_once=lab.is_judged_broken)

    # Missing samples are no further doubt if the drill ended inconclusively before sampling began.
    has_sampled = bool(monitor.names())
    expects_samples = (has_sampled or not ending.doubt) and not lab.is_judged_broken
    doubts = _list_probe_doubts(lab, expects_samples=expects_samples)
    doubts += [Doubt(DoubtKind.BROKEN, text, scope=EVERYTHING) for text in lab.doubts]
    # These came after all measurements, so they cannot explain a failure.
    doubts += [Doubt(DoubtKind.BROKEN, error) for error in undo_errors]
    doubts += [Doubt(DoubtKind.BROKEN, problem, wait=health_wait) for problem in health_problems]
    # Nothing was sampled, and the drill's error is the reason.
    if doubts and ending.error and not has_sampled:
        doubts.append(Doubt(DoubtKind.BROKEN, ending.error))

    if ending.late and lab.record.spans and not undo_errors and not health_problems:
        fault_start, _ = lab.record.span()
        ending = ending.with_remark(f"{ending.error}; the second try worked")
        ending = replace(ending, wait=Wait(fault_start, stopped_at))

    unused_flags = _list_unused_flags(
        lab, watching, expects_samples=expects_samples, has_finished=not ending.error
    )
    doubts += [Doubt(DoubtKind.INCOMPLETE, text) for text in unused_flags]
    lab.services.add_final_notes()
    services = service_record.complete(lab)
    _require_lookups(lab)
    return RunRecord(
        ending=ending,
        doubts=tuple(doubts),
        blocked=firewall_check.list_blocked(lab),
        survived=tuple(lab.record.survived_waits),
        services=services,
    )


def abandon(error: BaseException, caretaker: Caretaker, lab: Lab) -> None:
    """Undo the faults of a run that gets no report, and remove its objects."""
    console = caretaker.console
    if isinstance(error, KeyboardInterrupt):
        console.say("interrupted: undoing faults, and removing the drill's objects")
    lab.monitor.stop()
    _undo_leftovers(lab, console)
    for loss in lab.internal.rollbacks.describe_losses():
        console.say(loss)
    caretaker.clear(lab)


def _undo_leftovers(lab: Lab, console: Console) -> list[str]:
    """Undo the faults that are still in place. Return the error, if that fails.

    Their first undo has failed, or was left out on purpose.
    """
    name = lab.cluster.spec.name
    journal = Journal.of(name)
    try:
        if not journal.is_empty() and not endings.are_waits_ended():
            undo_cluster = whole_cluster.cluster_undo(name, console)
            for line in heal(lab.fault_nodes, journal, console.say, undo_cluster):
                console.say(line)
    except KubedrillError as error:
        return [f"not all faults could be undone: {error.what}"]
    return []


def _list_probe_doubts(lab: Lab, *, expects_samples: bool) -> list[Doubt]:
    """Return why the samples of a run cannot be trusted."""
    if lab.is_judged_broken:
        return []
    with live_line.waiting_for("the API, to look at the probe's pod"):
        pod_problems = probe_pod.list_doubts(lab)
    # A requirement that names no probe may have used any of them.
    pod_scope = (*lab.monitor.list_pod_probe_names(), *CHECKS)
    doubts = [Doubt(DoubtKind.BROKEN, problem, scope=pod_scope) for problem in pod_problems]
    for reason in lab.monitor.doubts() if expects_samples else ():
        probes = lab.monitor.doubted_probes.get(reason)
        scope = (*sorted(probes), *CHECKS) if probes else NOTHING
        doubts.append(
            Doubt(DoubtKind.BROKEN, reason, scope=EVERYTHING if probes is None else scope)
        )
    return doubts


def _list_unused_flags(
    lab: Lab, watching: Watching, *, expects_samples: bool, has_finished: bool
) -> list[str]:
    """Return a reason for each flag (`--within`, `--target`) that had no effect in this drill."""
    reasons = []
    if watching.target and has_finished and not lab.services.watched.was_asked_for_target:
        reasons.append(
            f"--target {watching.target} was not used: this drill does not choose a worker"
        )
    for probe, _, _ in lab.probe_limits.user_limits if expects_samples else ():
        if probe not in lab.monitor.samples():
            reasons.append(f"--within {probe} was not checked: this drill has no probe pod")
    return reasons


def _require_lookups(lab: Lab) -> None:
    """Limit the outages of DNS, if nothing else shows that a drill's pods can resolve names."""
    limited_probes = {requirement.subject for requirement in lab.requirements}
    is_unlimited = DNS_PROBE in lab.monitor.samples().keys() - limited_probes
    has_limits = lab.internal.has_verified and lab.has_default_limits
    if has_limits and is_unlimited and lab.monitor.hello_address:
        lab.probe_limits.require(DNS_PROBE, RequestLimit(DOWNTIME, DNS_OUTAGE_SECONDS))
