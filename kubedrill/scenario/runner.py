"""Run one drill from start to end: call it, judge it, write the report, and clean up."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kubedrill import report
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.membership.drain import DrainFailed
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.faults import entering
from kubedrill.faults.errors import FaultRefused, HealFailed
from kubedrill.faults.injection import heal
from kubedrill.faults.undo import whole_cluster
from kubedrill.faults.undo.journal import Journal
from kubedrill.host import cpu
from kubedrill.host.clock import RunClock
from kubedrill.images.saved import loaded as saved_builds
from kubedrill.judge.findings import omissions
from kubedrill.judge.limits import DOWNTIME
from kubedrill.judge.requirements import missed_expectation
from kubedrill.judge.verdict import (
    Ending,
    Inconclusive,
    InterruptedWithResults,
    RunDoubt,
    Unmet,
    judge,
    void_doubted,
)
from kubedrill.judge.words import notes
from kubedrill.kube.components.static_manifest import SettingsClash
from kubedrill.results import live, observed
from kubedrill.results import run as run_files
from kubedrill.results.live import DrillProgress, Live
from kubedrill.results.run import ClusterEvent, Run, Sample
from kubedrill.scenario import Scenario, discovery, rejudge, timeouts
from kubedrill.scenario.caretaker import Caretaker, NoCleanUp
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.output import mistakes, removed_cluster, repeat_command, result_screen
from kubedrill.scenario.output.narrator import Narrator
from kubedrill.scenario.probe_limits import UserLimit
from kubedrill.scenario.safeguards import kept_secrets
from kubedrill.scenario.sampling import docker_cores, probe_pod
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.scenario.user_services.watching import Watching
from kubedrill.system import dry_run, live_line, paths, system_errors, version
from kubedrill.system.check_results import VacuousCheck
from kubedrill.system.locks import Owner, lock_cluster
from kubedrill.terminal.console import Console, several

# An overload of the host within this many seconds before an error may have caused that error. Most
# commands may take longer.
_OVERLOAD_LOOKBACK = 30
# The drills' own probes whose requests go to a Service.
_SERVICE_PROBES = ("service", "address", "pod-service", "pod-dns", "pod-api")


def runs() -> Path:
    """Return the directory that holds all runs."""
    return paths.state() / "runs"


def build(drill: Scenario, console: Console) -> None:
    """Build the programs that a drill uses, if they are missing.

    A build takes minutes, so it is done before the drill's own time begins. A dry run goes on
    without it.
    """
    if dry_run.is_on():
        return
    for name in drill.builds:
        saved_builds.ensure_binaries(name, console.say)


def describe_builds(drills: Sequence[Scenario]) -> list[str]:
    """Return the line of a dry run's plan that says what `build` would compile, if anything."""
    names = {name for drill in drills for name in drill.builds}
    missing = sorted(name for name in names if not saved_builds.is_available(name))
    return [f"first it would compile {', '.join(missing)}"] if missing else []


def describe_cluster(cluster: Cluster) -> str:
    """Name an existing cluster with its nodes and version, for a dry run's plan."""
    spec = cluster.spec
    nodes = f"{several(spec.control_planes, 'control plane')} and {several(spec.workers, 'worker')}"
    return f"the cluster {spec.name} ({nodes}, Kubernetes {spec.version()})"


class InterruptedAfterReport(KeyboardInterrupt):
    """An interruption of a run that has its verdict and its report already."""

    def __init__(self, run: Run, directory: Path) -> None:
        super().__init__()
        self.run = run
        self.directory = directory


class Parts(NamedTuple):
    """The classes that a run uses. remote_lab.py has those for shared clusters."""

    lab: Callable[..., Lab]
    monitor: type[Monitor]
    caretaker: type[Caretaker]


# For a new cluster that is deleted right after its only drill.
WITHOUT_CLEAN_UP = Parts(Lab, Monitor, NoCleanUp)


@dataclass(frozen=True)
class Measured:
    """A run whose faults are undone, and that is not saved yet.

    Args:
        run: judged by the drill's own requirements. Its reason lacks the notes.
        doubts: why the samples cannot be trusted.
        keep: saves the run with its final verdict, and the cluster's logs if it has not passed.
        pass_doubts: those of the `doubts` that only keep the run from passing.
    """

    run: Run
    directory: Path
    samples: Mapping[str, Sequence[Sample]]
    ending: Ending
    doubts: tuple[str, ...]
    keep: Callable[[Run], None]
    pass_doubts: tuple[str, ...] = ()


def run(
    drill: Scenario,
    cluster: Cluster,
    console: Console,
    *,
    slow: bool = False,
    parts: Parts | None = None,
    watching: Watching | None = None,
    summary: bool = True,
    cluster_flags: Sequence[str] = (),
    is_cluster_temporary: bool = False,
    entry: str = "",
) -> tuple[Run, Path]:
    """Run a drill whose programs `build` has built.

    Args:
        cluster: a healthy cluster that fits the drill.
        parts: None for a cluster that kubedrill created.
        summary: print the figures and the verdict at the end.
        cluster_flags: the flags that select this cluster in suggested commands, unless that is
            `--name`.
        is_cluster_temporary: the cluster is removed afterwards, so no advice may concern it.
        entry: as in `DrillRequest`.

    Returns:
        The run and its directory, which holds report.json, the samples, junit.xml, log.txt and
        index.html.

    Raises:
        MissingPrerequisite: the run could not be written: the disk is full or read-only.
        Busy: another process runs a drill on this cluster, or changes it. Each process would take
            the other's changes for its own.
        KeyboardInterrupt: the user stopped the drill. Its faults are undone.
    """
    kept_run = None
    try:
        measuring = measure(
            drill,
            cluster,
            console,
            slow=slow,
            parts=parts,
            watching=watching,
            is_cluster_temporary=is_cluster_temporary,
            entry=entry,
        )
        with measuring as measured:
            final_run = replace(
                notes.note_failed_requests(measured.run), cluster_flags=tuple(cluster_flags)
            )
            final_run = repeat_command.add_to_run(final_run, measured.directory)
            measured.keep(final_run)
            kept_run = final_run
            if summary:
                result_screen.show(final_run, measured.directory, console)
    except KeyboardInterrupt as interruption:
        if kept_run is None:
            raise
        raise InterruptedAfterReport(kept_run, measured.directory) from interruption
    return final_run, measured.directory


@contextlib.contextmanager
def measure(
    drill: Scenario,
    cluster: Cluster,
    console: Console,
    *,
    slow: bool = False,
    parts: Parts | None = None,
    watching: Watching | None = None,
    is_cluster_temporary: bool = False,
    entry: str = "",
) -> Iterator[Measured]:
    """Run a drill, and yield the unsaved result. Clean up the cluster after the block.

    The caller may adjust the verdict, and then saves the run with `Measured.keep`.
    """
    with (
        lock_cluster(cluster.spec.name, _describe_for_lock(drill)),
        contextlib.ExitStack() as stack,
    ):
        clock = RunClock()
        started = clock.started
        system_errors.require_writable(paths.state())
        dry_run.stop_before_change(f"run {drill.name} on {describe_cluster(cluster)}")
        directory = paths.new_folder(runs(), after=f"-{drill.name}")
        stack.enter_context(console.keeping_log(directory / result_screen.LOG_FILE))

        # These closures refer to `publish_progress` and `lab`, which are assigned further down.
        narrator = Narrator(clock.now, console.say, lambda: publish_progress())
        console.say(f"drill {drill.name}: {drill.title}")

        def kubectl(*arguments: str, stdin: str | None = None) -> object:
            return lab.kubectl_retrying(*arguments, stdin=stdin)

        journal = Journal.of(cluster.spec.name)
        classes = parts or Parts(Lab, Monitor, Caretaker)
        run_name = f"{drill.name}-{secrets.token_hex(4)}"
        monitor = classes.monitor(cluster, run_name, clock.now, started, directory, kubectl, clock)
        # Use a lambda, since `monitor.start` replaces the object `monitor.waits`.
        stack.callback(lambda: monitor.waits.stop())
        lab: Lab = classes.lab(cluster, monitor, journal, narrator, clock.now, slow=slow)
        # Publish the run's progress for the dashboard.
        live_run = Live(
            cluster.spec.name, drill.name, drill.title, started, Owner.me(), narrator.phase
        )
        read_state = partial(_read_live_state, narrator, monitor, clock)
        with live.publish_progress(directory, live_run, read_state) as publish_progress:
            publish_progress()
            caretaker = classes.caretaker(cluster, console)
            caretaker.entry = entry
            measured = _sample_and_judge(
                drill,
                caretaker,
                lab,
                narrator,
                directory,
                clock,
                watching or Watching(),
                is_cluster_temporary,
            )
            try:
                with live_line.waiting_for("the report, and the logs of a run that has not passed"):
                    yield measured
            finally:  # a full disk must not leave the drill's objects in the cluster
                with live_line.waiting_for("the removal of the drill's objects"):
                    caretaker.clear(lab)
    if measured.ending.is_interrupted:
        raise KeyboardInterrupt


def _describe_for_lock(drill: Scenario) -> str:
    """Name the run for the error that another command gets if it wants the same cluster."""
    return "a rehearsal" if drill.name == "rehearse" else f"the drill {drill.name}"


def _sample_and_judge(
    drill: Scenario,
    caretaker: Caretaker,
    lab: Lab,
    narrator: Narrator,
    directory: Path,
    clock: RunClock,
    watching: Watching,
    is_cluster_temporary: bool,
) -> Measured:
    """Call a drill, undo the faults that it has left, and judge the run."""
    stopwatch = cpu.Stopwatch(read=cpu.read)
    drill_ending = _prepare_and_call(drill, caretaker, lab, directory, watching)
    ending, doubts = _wind_down(drill_ending, caretaker, lab, watching)

    lab.require_trustworthy(clock.jumps())
    _note_limits_of_kube_proxy(lab, caretaker.plugin)
    narrator.end()
    cpu_usage = stopwatch.taken()
    if cpu_usage.words:
        lab.fact("the host's CPU was", cpu_usage.words)
    if is_cluster_temporary:
        ending, doubts = _drop_advice_on_cluster(lab, ending, doubts)
    judged_run = _build_run(drill, caretaker, lab, narrator, clock, ending, doubts)
    judged_run = replace(judged_run, is_cluster_temporary=is_cluster_temporary)
    keep = partial(_save_run, caretaker, lab, directory, cpu_usage)
    ending = replace(ending, is_interrupted=drill_ending.is_interrupted)
    reasons = tuple(doubt.reason for doubt in doubts)
    pass_doubts = tuple(doubt.reason for doubt in doubts if doubt.voids_nothing)
    samples = lab.monitor.samples()
    return Measured(judged_run, directory, samples, ending, reasons, keep, pass_doubts)


def _drop_advice_on_cluster(
    lab: Lab, ending: Ending, doubts: Sequence[RunDoubt]
) -> tuple[Ending, list[RunDoubt]]:
    """Take such advice out of the lab's results. Return the ending and the doubts without it."""
    drop = removed_cluster.drop_advice
    lab.requirements = list(map(removed_cluster.drop_from_requirement, lab.requirements))
    lab.notes = list(map(drop, lab.notes))
    lab.background = list(map(drop, lab.background))
    bare_doubts = [replace(doubt, reason=drop(doubt.reason)) for doubt in doubts]
    return replace(ending, error=drop(ending.error)), bare_doubts


def _prepare_and_call(
    drill: Scenario, caretaker: Caretaker, lab: Lab, directory: Path, watching: Watching
) -> Ending:
    """Remove what earlier runs left, call the drill, and return how it ended."""
    try:
        # Otherwise this run would mistake the objects of a killed run for its own, and could not
        # change their pods.
        with live_line.waiting_for("the removal of what earlier runs left"):
            caretaker.prepare(lab)
        with (
            caretaker.console.keeping_commands(directory / "commands.txt"),
            entering.recording() as calls,
        ):
            ending = _call_drill(drill, lab, watching)
        return _check_faults_began(drill, lab, calls, ending)
    except BaseException as error:
        # Ctrl-C, or a bug in the drill: write no report, but clean up the cluster.
        _abandon(error, caretaker, lab)
        raise


def _wind_down(
    ending: Ending, caretaker: Caretaker, lab: Lab, watching: Watching
) -> tuple[Ending, list[RunDoubt]]:
    """End the sampling, undo the faults that are left, and wait for a healthy cluster.

    Returns:
        The ending, with an excuse if a busy host explains a late recovery; and the reasons to doubt
        the run.
    """
    monitor = lab.monitor
    monitor.stop()
    stopped_at = lab.now()
    with live_line.waiting_for("the cluster to be healthy again"):
        undo_errors = _undo_leftovers(lab, caretaker.console)
        health_problems = [] if lab.is_judged_broken else caretaker.unhealthy(lab)
    for loss in lab.rollbacks.describe_losses():
        lab.note(loss)
    # Fetch the remaining samples. If the API was down when the drill ended, it is back by now.
    has_had_its_try = lab.is_judged_broken and lab.has_verified
    if not has_had_its_try:
        monitor.complete(tries_once=lab.is_judged_broken)

    # Missing samples are no further doubt if the drill ended inconclusively before sampling began.
    has_sampled = bool(monitor.names())
    expects_samples = (has_sampled or not ending.untrustworthy) and not lab.is_judged_broken
    doubts = _list_probe_doubts(lab, expects_samples=expects_samples)
    doubts += map(RunDoubt, lab.doubts)
    # These came after all measurements, so they cannot explain a failure.
    doubts += map(RunDoubt.of_pass, [*undo_errors, *health_problems])
    # Nothing was sampled, and the drill's error is the reason.
    if doubts and ending.error and not has_sampled:
        doubts.append(RunDoubt.of_pass(ending.error))
    has_undo_timed_out = ending.late
    if has_undo_timed_out and not undo_errors and not health_problems:
        ending = _excuse_late_undo(ending, lab, stopped_at)
    elif health_problems and not undo_errors and not ending.error:
        ending = _excuse_late_recovery(ending, lab, stopped_at, doubts)
    unused_flags = _check_user_flags(
        lab, watching, expects_samples=expects_samples, has_finished=not ending.error
    )
    doubts += map(RunDoubt.of_pass, unused_flags)
    return ending, doubts


def _excuse_late_undo(ending: Ending, lab: Lab, stopped_at: float) -> Ending:
    """Excuse an undo that timed out and worked at its retry, if the host was overloaded."""
    delays = []
    if lab.spans:
        fault_start, _ = lab.span()
        delays.append((fault_start, stopped_at))
    excuse = lab.excuse(delays)
    if not excuse:
        return ending
    late_undo = Inconclusive(f"{ending.error}; the second try worked", excuse)
    return replace(Ending.of(late_undo), spoils=ending.spoils)


def _excuse_late_recovery(
    ending: Ending, lab: Lab, stopped_at: float, doubts: Sequence[RunDoubt]
) -> Ending:
    """Excuse a cluster that is still unhealthy, if the host was overloaded: it may only be slow."""
    excuse = lab.excuse([(stopped_at, lab.now())])
    if not excuse:
        return ending
    late_recovery = Inconclusive("; ".join(doubt.reason for doubt in doubts), excuse)
    return replace(Ending.of(late_recovery), spoils="nothing")


def _build_run(
    drill: Scenario,
    caretaker: Caretaker,
    lab: Lab,
    narrator: Narrator,
    clock: RunClock,
    ending: Ending,
    doubts: Sequence[RunDoubt],
) -> Run:
    """Judge a drill that has ended, and collect all that its report holds."""
    cluster = caretaker.cluster
    monitor = lab.monitor
    judgement = judge(ending, lab.requirements, doubts)
    requirements = lab.requirements
    # Mark the failures that rest on a doubt as undecided, so the verdict names only certain ones.
    if judgement.verdict == "failed":
        requirements = void_doubted(ending, requirements, doubts)
        reasons = [ending.error] if ending.untrustworthy else [doubt.reason for doubt in doubts]
        for reason in reasons:
            lab.note(f"also: {reason}")
    return Run(
        drill=drill.name,
        title=drill.title,
        verdict=judgement.verdict,
        reason=judgement.reason,
        started=datetime.fromtimestamp(clock.started, UTC).isoformat(timespec="seconds"),
        duration=round(lab.now(), 1),
        cluster=caretaker.settings(),
        kubernetes=cluster.spec.version(),
        machine=docker_cores.describe_machine(cluster),
        parts=cluster.parts,
        phases=tuple(narrator.phases),
        steps=tuple(narrator.steps),
        faults=tuple(lab.spans),
        events=kept_secrets.remove_from_events(_read_events(lab, clock), monitor.own_services),
        lanes=tuple(monitor.list_probes()) if monitor.names() else (),
        figures=tuple(map(lab.figures, monitor.samples())),
        requirements=tuple(requirements),
        ended=ending.error,
        targets=lab.targets,
        facts=lab.facts,
        cause=judgement.cause,
        overload=judgement.overload,
        lanes_in_reason=judgement.probes,
        notes=tuple(lab.notes),
        by_requirements=judgement.by_requirements,
        summary=lab.summary,
        endpoint=lab.endpoint.swapped.name if lab.endpoint.swapped else "",
        holders=tuple(lab.endpoint.holders),
        failovers=tuple(lab.endpoint.failovers),
        readings=tuple(lab.readings),
        tasks=tuple(lab.tasks),
        placement=lab.services.watched.placement,
        background=tuple(lab.background),
        version=version.describe(),
        plugin=caretaker.plugin,
        omissions=tuple(dict.fromkeys(lab.omissions)),
    )


def _note_limits_of_kube_proxy(lab: Lab, plugin: str) -> None:
    """Note that the limits on Services were chosen for kube-proxy, if a plugin may route them."""
    limited_probes = {requirement.rule.get("lane", "") for requirement in lab.requirements}
    if plugin and not limited_probes.isdisjoint(_SERVICE_PROBES):
        role = "may route" if lab.cluster.spec.has_kube_proxy else "routes"
        lab.note(
            f"the drill's limits on Services rest on kube-proxy's timing; here {plugin} {role} them"
        )


def _list_probe_doubts(lab: Lab, *, expects_samples: bool) -> list[RunDoubt]:
    """Return why the samples of a run cannot be trusted."""
    if lab.is_judged_broken:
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


def _save_run(
    caretaker: Caretaker, lab: Lab, directory: Path, cpu_usage: cpu.TimeAndLoad, final_run: Run
) -> None:
    """Save a run with its report and its line of history.

    If it has not passed, save the cluster's logs, too.
    """
    monitor = lab.monitor
    if final_run.verdict != "passed":
        caretaker.keep_logs(directory / "logs")
        kept_secrets.remove_from_logs(directory / "logs", monitor.own_services, lab.secrets)
    run_files.save(final_run, directory)
    rejudge.save_load(lab.host_load(), directory)
    observed.save(monitor.recorder.read(), directory)
    report.write(final_run, monitor.samples(), directory)
    report.index(runs())
    caretaker.record(final_run, cpu_usage)


def _abandon(error: BaseException, caretaker: Caretaker, lab: Lab) -> None:
    """Undo the faults of a run that gets no report, and remove its objects."""
    console = caretaker.console
    if isinstance(error, KeyboardInterrupt):
        console.say("interrupted: undoing faults, and removing the drill's objects")
    lab.monitor.stop()
    _undo_leftovers(lab, console)
    for loss in lab.rollbacks.describe_losses():
        console.say(loss)
    caretaker.clear(lab)


def _check_user_flags(
    lab: Lab, watching: Watching, *, expects_samples: bool, has_finished: bool
) -> list[str]:
    """Check the user's limits from `--within`.

    Return a reason for each flag (`--within`, `--target`) that had no effect in this drill.
    """
    lab.services.add_final_notes()
    if has_finished:
        for note in omissions.describe_unused(watching.accepted, lab.requirements):
            lab.note(note)
    doubts = []
    if watching.target and has_finished and not lab.services.watched.was_asked_for_target:
        doubts.append(
            f"--target {watching.target} was not used: this drill does not choose a worker"
        )
    for probe, kind, at_most in lab.probe_limits.user_limits:
        if probe in lab.monitor.samples():
            lab.services.require_limit(probe, at_most, kind)
        elif expects_samples:
            doubts.append(f"--within {probe} was not checked: this drill has no probe pod")
    return doubts


def _read_live_state(narrator: Narrator, monitor: Monitor, clock: RunClock) -> DrillProgress:
    """Return what the dashboard shows of a run in progress."""
    probes = monitor.list_probes() if monitor.names() else ()
    return DrillProgress(narrator.phase, narrator.steps, narrator.awaited, probes, clock.zero())


def _check_faults_began(
    drill: Scenario, lab: Lab, calls: Sequence[entering.FaultCall], ending: Ending
) -> Ending:
    """Return the drill's ending; an inconclusive one if `lab.fault` was called without `with`."""
    unentered_calls = [call for call in calls if not call.entered]
    if unentered_calls and not ending.untrustworthy:
        first = unentered_calls[0]
        mistake = f"{first.function}(...) breaks nothing; put `with` before it"
        return Ending.of(Inconclusive(f"{first.file}, line {first.line}: {mistake}"))
    if not calls and not ending.error and discovery.is_users(drill):
        lab.note("this drill has injected no fault")
    return ending


def _call_drill(drill: Scenario, lab: Lab, watching: Watching) -> Ending:
    """Call a drill's function, and return how it ended."""
    lab.services.target = watching.target
    lab.accepted_omissions = watching.accepted
    lab.probe_limits.user_limits = [
        UserLimit(limit.probe_name, limit.kind or DOWNTIME, limit.seconds)
        for limit in watching.parse_limits()
    ]
    try:
        for service in watching.services:
            lab.add_service(service)
        _reject_false_result(drill.body(lab))
    except InterruptedWithResults:
        return Ending(is_interrupted=True)
    except (Unmet, DrainFailed) as error:
        return _end_with_failure(lab, error)
    except Inconclusive as error:
        return _end_inconclusively(lab, error) if error.cause == "busy" else Ending.of(error)
    except VacuousCheck as error:
        # A `VacuousCheck` is a mistake in the drill's code.
        return Ending.of(Inconclusive(f"{mistakes.locate(error)}: {error}"))
    except (FaultRefused, SettingsClash) as error:
        return _end_inconclusively(lab, Inconclusive(f"refused: {error}"))
    except HealFailed as error:
        # The undo failed while Ctrl-C was being handled. The interruption must still end the
        # program.
        if isinstance(error.during, KeyboardInterrupt):
            lab.say(f"the heal failed: {error}")
            raise error.during from error
        first_error = _find_error_before_undos(error)
        if isinstance(first_error, Unmet | DrainFailed):
            _end_with_failure(lab, first_error)
        ending = _end_inconclusively(lab, Inconclusive(f"the heal failed: {error}"))
        return replace(ending, late=error.late)
    except KubedrillError as error:
        excuse = lab.excuse([_recent_window(lab)]) if timeouts.ran_out_of_time(error) else None
        return _end_inconclusively(lab, Inconclusive(f"the drill broke off: {error}", excuse))
    return Ending()


def _end_with_failure(lab: Lab, error: Unmet | DrainFailed) -> Ending:
    """Record the error as a missed requirement, unless it is a drain that a busy host delayed."""
    if isinstance(error, DrainFailed) and not error.is_hopeless:
        excuse = lab.excuse([_recent_window(lab)])
        if excuse:
            return _end_inconclusively(lab, Inconclusive(error.what, excuse))
    # The event log has told the error already.
    lab.requirements.append(missed_expectation(str(error)))
    return Ending(str(error))


def _find_error_before_undos(error: BaseException | None) -> BaseException | None:
    """Return the error that ended a block, however many undos have failed after it."""
    while isinstance(error, HealFailed):
        error = error.during
    return error


def _end_inconclusively(lab: Lab, error: Inconclusive) -> Ending:
    """Return the ending of a drill that could not go on, for a reason outside its test.

    If sampling had already ended, all results stay valid. Otherwise those from samples do not.
    """
    return replace(Ending.of(error), spoils="nothing" if lab.has_verified else "samples")


def _recent_window(lab: Lab) -> tuple[float, float]:
    return max(0.0, lab.now() - _OVERLOAD_LOOKBACK), lab.now()


def _reject_false_result(result: object) -> None:
    """Raise if a drill returns False or (False, why), as if it were a check."""
    truth_value = result[0] if isinstance(result, tuple) and result else result
    if truth_value is False:
        raise Inconclusive(
            f"the drill returned {result}, which judges nothing; give that to lab.require"
        )


def _undo_leftovers(lab: Lab, console: Console) -> list[str]:
    """Undo the faults that are still in place. Return the error, if that fails.

    Their first undo has failed, or was left out on purpose.
    """
    name = lab.cluster.spec.name
    journal = Journal.of(name)
    try:
        if not journal.is_empty():
            undo_cluster = whole_cluster.cluster_undo(name, console)
            for line in heal(lab.cluster_nodes, journal, console.say, undo_cluster):
                console.say(line)
    except KubedrillError as error:
        return [f"not all faults could be undone: {error.what}"]
    return []


def _read_events(lab: Lab, clock: RunClock) -> tuple[ClusterEvent, ...]:
    """Return the cluster's events since the run began, oldest first; none without the API."""
    try:
        # A kept connection may lead to a node that no longer holds the API's address.
        with live_line.waiting_for("the cluster's events"):
            cluster_events = lab.read(lab.api.events, within=0 if lab.is_judged_broken else 6)
    except TimedOut:
        return ()
    events = []
    for event in cluster_events:
        run_time = clock.convert_wall_time(event.at)
        # Keep events from up to a second before the start: their timestamps are whole seconds.
        if run_time >= -1:
            events.append(
                ClusterEvent(round(run_time, 1), event.subject, event.reason, event.message)
            )
    return tuple(sorted(events, key=lambda event: event.time))
