"""Bring a cluster to rest after a drill, and complete the run's record."""

import contextlib
from dataclasses import replace

from kubedrill.cluster.twin.running import shape
from kubedrill.drill.faults.injection import describe_unhealed, heal
from kubedrill.drill.faults.undo import interruptions, whole_cluster
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.load import Wait
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.verdict import (
    INTERRUPTED,
    Ending,
    RunDoubt,
)
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.checks import firewall_check
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.sampling import probe_pod
from kubedrill.drill.run.user_services import default_limits, production_timers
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
    if lab.internal.was_stopped_at_pause:  # the failure was known before the signal
        return RunRecord(ending=replace(INTERRUPTED, spoils="nothing"))
    return RunRecord(ending=INTERRUPTED)


def _settle(ending: Ending, caretaker: Caretaker, lab: Lab, watching: Watching) -> RunRecord:
    monitor = lab.monitor
    monitor.stop()
    stopped_at = lab.now()
    with live_line.waiting_for("the cluster to be healthy again"):
        undo_errors = _undo_leftovers(lab, caretaker.console)
        health_problems = [] if lab.internal.is_judged_broken else caretaker.unhealthy(lab)
    health_wait = None if undo_errors else Wait(stopped_at, lab.now())
    for loss in lab.internal.rollbacks.describe_losses():
        lab.note(loss)
    # Fetch the remaining samples. If the API was down when the drill ended, it is back by now.
    has_had_its_try = lab.internal.is_judged_broken and lab.internal.has_verified
    if not has_had_its_try:
        monitor.complete(tries_once=lab.internal.is_judged_broken)

    # Missing samples are no further doubt if the drill ended inconclusively before sampling began.
    has_sampled = bool(monitor.names())
    expects_samples = (
        has_sampled or not ending.untrustworthy
    ) and not lab.internal.is_judged_broken
    doubts = _list_probe_doubts(lab, expects_samples=expects_samples)
    doubts += map(RunDoubt, lab.doubts)
    # These came after all measurements, so they cannot explain a failure.
    doubts += map(RunDoubt.of_pass, undo_errors)
    doubts += [RunDoubt.of_pass(problem, health_wait) for problem in health_problems]
    # Nothing was sampled, and the drill's error is the reason.
    if doubts and ending.error and not has_sampled:
        doubts.append(RunDoubt.of_pass(ending.error))
    if ending.late and lab.internal.spans and not undo_errors and not health_problems:
        fault_start, _ = lab.internal.span()
        error = f"{ending.error}; the second try worked"
        ending = replace(ending, error=error, wait=Wait(fault_start, stopped_at))
    unused_flags = _check_user_flags(
        lab, watching, expects_samples=expects_samples, has_finished=not ending.error
    )
    doubts += map(RunDoubt.of_pass, unused_flags)
    blocked = firewall_check.find_doubt(lab)
    _judge_omissions(lab, has_finished=not ending.error)
    survived = tuple(lab.internal.survived_waits)
    return RunRecord(ending=ending, doubts=tuple(doubts), blocked=blocked, survived=survived)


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
            for line in heal(lab.internal.cluster_nodes, journal, console.say, undo_cluster):
                console.say(line)
    except KubedrillError as error:
        return [f"not all faults could be undone: {error.what}"]
    return []


def _list_probe_doubts(lab: Lab, *, expects_samples: bool) -> list[RunDoubt]:
    """Return why the samples of a run cannot be trusted."""
    if lab.internal.is_judged_broken:
        return []
    with live_line.waiting_for("the API, to look at the probe's pod"):
        pod_problems = probe_pod.list_doubts(lab)
    doubts = [
        RunDoubt(reason, frozenset(lab.monitor.list_pod_probe_names())) for reason in pod_problems
    ]
    if expects_samples:
        for reason in lab.monitor.doubts():
            doubts.append(RunDoubt(reason, lab.monitor.doubted_probes.get(reason)))
    return doubts


def _judge_omissions(lab: Lab, *, has_finished: bool) -> None:
    for requirement in omissions.list_requirements(lab.internal.omissions, lab.internal.claims):
        lab.internal.add_requirement(requirement)
    if has_finished:
        # `--setting` implies the names of the twin's shape, whether they are needed or not.
        names = [name for name in lab.internal.accepted_omissions if name not in shape.NAMES]
        for note in omissions.describe_unused(names, lab.requirements):
            lab.note(note)


def _check_user_flags(
    lab: Lab, watching: Watching, *, expects_samples: bool, has_finished: bool
) -> list[str]:
    """Check the user's limits from `--within`, or else the default ones.

    Return a reason for each flag (`--within`, `--target`) that had no effect in this drill.
    """
    lab.internal.services.add_final_notes()
    doubts = []
    if watching.target and has_finished and not lab.internal.services.watched.was_asked_for_target:
        doubts.append(
            f"--target {watching.target} was not used: this drill does not choose a worker"
        )
    for probe, kind, at_most in lab.probe_limits.user_limits:
        if probe in lab.monitor.samples():
            lab.internal.services.require_limit(probe, at_most, kind)
        elif expects_samples:
            doubts.append(f"--within {probe} was not checked: this drill has no probe pod")
    checked = [
        limit for limit in lab.probe_limits.user_limits if limit.probe in lab.monitor.samples()
    ]
    if lab.probe_limits.short_grace and not lab.internal.services.has_table:
        for limit in checked:
            production_timers.check_limit(lab, limit, lab.probe_limits.short_grace)
    if lab.internal.has_verified and lab.internal.has_default_limits:
        default_limits.require(lab)
    return doubts
