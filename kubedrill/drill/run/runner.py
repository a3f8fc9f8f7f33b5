"""Run one drill from start to end: call it, judge it, write the report, and clean up."""

import contextlib
import secrets
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kubedrill.cluster.host import cpu
from kubedrill.cluster.host.clock import RunClock
from kubedrill.cluster.images.saved import loaded as saved_builds
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.undo import interruptions
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge import run_judge
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.report import writer
from kubedrill.drill.results import live, run_directories
from kubedrill.drill.results.live import DrillProgress, Live
from kubedrill.drill.results.run import Run, RunInvocation
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.caretaker import Caretaker, NoCleanUp
from kubedrill.drill.run.checks import trust
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.output import repeat_command, result_screen
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.running import conclusion, drill_call, pause, run_record, wind_down
from kubedrill.drill.run.running.conclusion import JudgedRun
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system import dry_run, live_line, paths, system_errors
from kubedrill.system.errors import omitting_cluster_hints
from kubedrill.system.locks import Owner, lock_cluster
from kubedrill.system.terminal import command_log
from kubedrill.system.terminal.console import Console, several

_GO_ON = OnFailure()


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
    """What a run uses besides its cluster. remote_lab.py has the parts for shared clusters."""

    lab: Callable[..., Lab]
    monitor: Callable[..., Monitor]
    caretaker: Callable[..., Caretaker]
    start_clock: Callable[[], RunClock] = RunClock
    read_cpu: Callable[[], cpu.CpuTime | None] = cpu.read
    pages: run_record.PageWriter = writer


# For a new cluster that is deleted right after its only drill.
WITHOUT_CLEAN_UP = Parts(Lab, Monitor, NoCleanUp)


@dataclass(frozen=True)
class Measured:
    """A run whose faults are undone, and that is judged, but not saved yet.

    Args:
        keep: saves the run with its record, and the cluster's logs if it has not passed.
    """

    judged: JudgedRun
    directory: Path
    is_interrupted: bool
    keep: Callable[[Run, RunRecord], None]


def run(
    drill: Scenario,
    cluster: Cluster,
    console: Console,
    *,
    parts: Parts | None = None,
    watching: Watching | None = None,
    summary: bool = True,
    cluster_flags: Sequence[str] = (),
    is_cluster_temporary: bool = False,
    entry: str = "",
    on_failure: OnFailure = _GO_ON,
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
        on_failure: with `keeps`, a run that has not passed leaves its objects in the cluster.

    Returns:
        The run and its directory, which holds report.json, the samples, junit.xml, log.txt and
        index.html.

    Raises:
        MissingPrerequisite: the run could not be written: the disk is full or read-only.
        Busy: another process runs a drill on this cluster, or changes it. Each process would take
            the other's changes for its own.
        KeyboardInterrupt: the user stopped the drill. It has a report if the drill had begun.
    """
    kept_run = None
    try:
        measuring = measure(
            drill,
            cluster,
            console,
            parts=parts,
            watching=watching,
            is_cluster_temporary=is_cluster_temporary,
            entry=entry,
            on_failure=on_failure,
        )
        with measuring as measured:
            whole = conclusion.conclude([measured.judged])
            invocation = replace(whole.run.invocation, cluster_flags=tuple(cluster_flags))
            final_run = replace(whole.run, invocation=invocation)
            final_run = repeat_command.add_to_run(final_run, measured.directory)
            measured.keep(final_run, whole.record)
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
    parts: Parts | None = None,
    watching: Watching | None = None,
    is_cluster_temporary: bool = False,
    entry: str = "",
    on_failure: OnFailure = _GO_ON,
    holder: str = "",
) -> Iterator[Measured]:
    """Run a drill, and yield the unsaved result. Clean up the cluster after the block.

    The caller saves the run with `Measured.keep`.

    Args:
        holder: names the run to another command that wants the same cluster; '' for the drill.
    """
    with (
        lock_cluster(cluster.spec.name, holder or f"the drill {drill.name}"),
        contextlib.ExitStack() as stack,
    ):
        parts = parts or Parts(Lab, Monitor, Caretaker)
        clock = parts.start_clock()
        started = clock.started
        system_errors.require_room_for_run()
        dry_run.stop_before_change(f"run {drill.name} on {describe_cluster(cluster)}")
        directory = run_directories.create(runs(), drill.name)
        stack.enter_context(console.keeping_log(directory / result_screen.LOG_FILE, clock.now))
        # The logs of nodes have the time of day.
        console.log(f"0.0 s is {datetime.fromtimestamp(started, UTC):%Y-%m-%d %H:%M:%S.%f} UTC")

        # These closures refer to `publish_progress` and `lab`, which are assigned further down.
        narrator = Narrator(clock.now, console.say, lambda: publish_progress())
        console.say(f"drill {drill.name}: {drill.title}")

        def kubectl(*arguments: str, stdin: str | None = None) -> object:
            return lab.kubectl_retrying(*arguments, stdin=stdin)

        journal = Journal.of(cluster.spec.name)
        run_name = f"{drill.name}-{secrets.token_hex(4)}"
        monitor = parts.monitor(cluster, run_name, clock.now, started, directory, kubectl, clock)
        # Use a lambda, since `monitor.start` replaces the object `monitor.waits`.
        stack.callback(lambda: monitor.waits.stop())
        lab: Lab = parts.lab(cluster, monitor, journal, narrator, clock.now)
        # Publish the run's progress for the dashboard.
        live_run = Live(
            cluster.spec.name, drill.name, drill.title, started, Owner.me(), narrator.phase
        )
        read_state = partial(_read_live_state, narrator, monitor, clock)
        with live.publish_progress(directory, live_run, read_state) as publish_progress:
            publish_progress()
            caretaker = parts.caretaker(cluster, console)
            caretaker.entry = entry
            if on_failure.pauses:
                lab.record.pause = partial(pause.await_enter, lab, console)
            with (
                interruptions.during_drill(is_cluster_temporary=is_cluster_temporary),
                monitor.recorder.watching_api(clock.convert_wall_time),
                command_log.keeping(directory / run_record.COMMANDS_FILE, clock.now),
            ):
                measured = _sample_and_judge(
                    drill,
                    parts,
                    caretaker,
                    lab,
                    narrator,
                    directory,
                    clock,
                    watching or Watching(),
                    is_cluster_temporary,
                )
            keeps_objects = is_cluster_temporary and measured.is_interrupted

            def keep(final_run: Run, record: RunRecord) -> None:
                nonlocal keeps_objects
                measured.keep(final_run, record)
                if final_run.verdict == "failed":  # perhaps by a limit that only the judge has seen
                    lab.record.notice_failure(final_run.bare_reason)
                if final_run.verdict != "passed" and on_failure.keeps and is_cluster_temporary:
                    keeps_objects = True

            try:
                with live_line.waiting_for("the report, and the logs of a run that has not passed"):
                    yield replace(measured, keep=keep)
            finally:  # a full disk must not leave the drill's objects in the cluster
                if not keeps_objects:
                    with live_line.waiting_for("the removal of the drill's objects"):
                        caretaker.clear(lab)
    if measured.is_interrupted:
        raise KeyboardInterrupt


@contextlib.contextmanager
def setting_up(cluster: Cluster, console: Console) -> Iterator[Lab]:
    """Yield a lab for work before any drill. It must sample nothing, and it leaves no report."""
    with lock_cluster(cluster.spec.name), tempfile.TemporaryDirectory() as directory:
        clock = RunClock()

        def kubectl(*arguments: str, stdin: str | None = None) -> object:
            return lab.kubectl_retrying(*arguments, stdin=stdin)

        monitor = Monitor(cluster, "", clock.now, clock.started, Path(directory), kubectl, clock)
        narrator = Narrator(clock.now, console.say)
        lab = Lab(cluster, monitor, Journal.of(cluster.spec.name), narrator, clock.now)
        yield lab


def _sample_and_judge(
    drill: Scenario,
    parts: Parts,
    caretaker: Caretaker,
    lab: Lab,
    narrator: Narrator,
    directory: Path,
    clock: RunClock,
    watching: Watching,
    is_cluster_temporary: bool,
) -> Measured:
    """Call a drill, undo the faults that it has left, and judge the run."""
    stopwatch = cpu.Stopwatch(read=parts.read_cpu)
    with omitting_cluster_hints(is_cluster_temporary):
        drill_ending = _prepare_and_call(drill, caretaker, lab, watching)
        record = wind_down.finish(drill_ending, caretaker, lab, watching)

    clock_doubts = trust.list_doubts(lab, clock.jumps())
    run_record.note_limits_of_kube_proxy(lab, caretaker.plugin)
    narrator.end()
    cpu_usage = stopwatch.taken()
    if cpu_usage.words:
        lab.fact("the host's CPU was", cpu_usage.words)
    is_cut_short = record.ending.is_interrupted and record.ending.doubt is not None
    invocation = RunInvocation(is_cluster_temporary=is_cluster_temporary, is_cut_short=is_cut_short)
    unjudged_run = run_record.build(drill, caretaker, lab, narrator, clock)
    record = replace(
        record,
        demands=tuple(lab.record.demands),
        doubts=(*record.doubts, *clock_doubts),
        accepted=tuple(lab.record.accepted_omissions),
    )
    # The judge gets just what is saved for `report --again`.
    measured = replace(lab.record.read_measurements(), events=unjudged_run.events)
    judged_run = run_judge.judge_run(replace(unjudged_run, invocation=invocation), record, measured)
    for requirement in judged_run.requirements[len(record.demands) :]:
        narrator.requirement(requirement)
    judged = JudgedRun(replace(judged_run, steps=tuple(narrator.steps)), record, measured)
    keep = partial(run_record.save, caretaker, lab, parts.pages, directory, cpu_usage, measured)
    is_interrupted = drill_ending.is_interrupted or record.ending.is_interrupted
    return Measured(judged, directory, is_interrupted, keep)


def _prepare_and_call(
    drill: Scenario, caretaker: Caretaker, lab: Lab, watching: Watching
) -> Ending:
    """Remove what earlier runs left, call the drill, and return how it ended."""
    try:
        # Otherwise this run would mistake the objects of a killed run for its own, and could not
        # change their pods.
        with live_line.waiting_for("the removal of what earlier runs left"):
            caretaker.prepare(lab)
        # At the end, the API may be down.
        caretaker.register_secrets(lab)
        return drill_call.call(drill, lab, watching)
    except BaseException as error:
        # Ctrl-C before the drill, or a bug in it: write no report, but clean up the cluster.
        wind_down.abandon(error, caretaker, lab)
        raise


def _read_live_state(narrator: Narrator, monitor: Monitor, clock: RunClock) -> DrillProgress:
    """Return what the dashboard shows of a run in progress."""
    probes = monitor.list_probes() if monitor.names() else ()
    return DrillProgress(narrator.phase, narrator.steps, narrator.awaited, probes, clock.zero())
