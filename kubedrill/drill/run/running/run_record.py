"""Turn what a lab has collected into a `Run` that awaits its verdict, and save a judged one."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from kubedrill.cluster.host import cpu
from kubedrill.cluster.host.clock import RunClock
from kubedrill.cluster.operate.health import logs
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.results import history, observed, private_hosts, run_files
from kubedrill.drill.results.run import (
    DrillRecord,
    EndpointRecord,
    Run,
    RunSoftware,
    Sample,
)
from kubedrill.drill.run import Scenario, record_files
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.safeguards import probe_traces
from kubedrill.drill.run.sampling import docker_cores
from kubedrill.system import live_line, paths, version
from kubedrill.system.errors import TimedOut

COMMANDS_FILE = "commands.txt"
# The drills' own probes whose requests go to a Service.
_SERVICE_PROBES = ("service", "address", "pod-service", "pod-dns", "pod-api")


class PageWriter(Protocol):
    """Writes the pages of a run. `report/writer.py` is one."""

    def write(
        self, run: Run, samples: Mapping[str, Sequence[Sample]], folder: Path, /
    ) -> object: ...


def build(
    drill: Scenario,
    caretaker: Caretaker,
    lab: Lab,
    narrator: Narrator,
    clock: RunClock,
) -> Run:
    """Collect all that the report of a drill holds, apart from what the judge adds."""
    cluster = caretaker.cluster
    monitor = lab.monitor
    is_users = lab.internal.is_users_drill
    if _does_api_respond(lab):
        caretaker.register_secrets(lab)
    figures = tuple(map(lab.figures, monitor.samples()))
    return Run(
        drill=drill.name,
        title=drill.title,
        verdict="inconclusive",
        bare_reason="",
        started=datetime.fromtimestamp(clock.started, UTC).isoformat(timespec="seconds"),
        duration=round(lab.now(), 1),
        cluster=caretaker.settings(),
        kubernetes=cluster.spec.version(),
        machine=docker_cores.describe_machine(cluster),
        phases=tuple(narrator.phases),
        steps=tuple(narrator.steps),
        faults=tuple(lab.record.spans),
        events=monitor.recorder.list_events(),
        lanes=tuple(monitor.list_probes()) if monitor.names() else (),
        figures=figures,
        targets=lab.record.targets,
        facts=lab.record.facts,
        remarks=tuple(lab.record.notes),
        background=tuple(lab.record.background),
        software=RunSoftware(
            parts=cluster.parts, version=version.describe(), plugin=caretaker.plugin
        ),
        recorded=DrillRecord(
            summary=lab.summary,
            readings=tuple(lab.record.readings),
            tasks=tuple(lab.record.tasks),
            cuts=lab.record.cuts,
            expectations=tuple(lab.record.expectations) if is_users else (),
            is_users=is_users,
            placement=lab.services.watched.placement,
            omissions=omissions.rate(lab.record.omissions, lab.record.claims),
        ),
        endpoint=EndpointRecord(
            name=lab.endpoint.swapped.name if lab.endpoint.swapped else "",
            holders=tuple(lab.endpoint.holders),
            failovers=tuple(lab.endpoint.failovers),
        ),
    )


def save(
    caretaker: Caretaker,
    lab: Lab,
    pages: PageWriter,
    directory: Path,
    cpu_usage: cpu.TimeAndLoad,
    measured: Measurements,
    final_run: Run,
    record: RunRecord,
) -> None:
    """Save a run with its report and its line of history.

    If it has not passed, save the cluster's logs, too. Of a pass with failed requests, save only
    their warnings and errors.
    """
    monitor = lab.monitor
    if final_run.verdict != "passed":
        caretaker.keep_logs(directory / "logs")
        probe_traces.remove(directory / "logs")
    has_failed_requests = any(figures.has_failed_requests for figures in final_run.figures)
    if final_run.verdict != "passed" or has_failed_requests:
        observed.save_log(caretaker.read_warnings(lab.now, final_run.faults), directory)
    # More secrets are known by now.
    logs.mask_file(directory / COMMANDS_FILE)
    private_hosts.save(directory)
    record_files.save(record, measured.load, directory)
    observed.save(measured.history, directory)
    # After an error, the drill is inconclusive. So no file may have a verdict unless all have.
    with paths.staging(directory, {run_files.FILE: run_files.render(final_run)}):
        pages.write(final_run, monitor.samples(), directory)
    if final_run.invocation.is_cut_short:
        return
    try:
        caretaker.record(final_run, cpu_usage)
    except OSError as error:  # the verdict is saved, and stands
        caretaker.console.say(f"this run is missing from the trends: {history.file()}: {error}")


def note_limits_of_kube_proxy(lab: Lab, plugin: str) -> None:
    """Note that the limits on Services were chosen for kube-proxy, if a plugin may route them."""
    limited_probes = {requirement.rule.get("lane", "") for requirement in lab.requirements}
    if plugin and not limited_probes.isdisjoint(_SERVICE_PROBES):
        role = "may route" if lab.cluster.spec.has_kube_proxy else "routes"
        lab.note(
            f"the drill's limits on Services rest on kube-proxy's timing; here {plugin} {role} them"
        )


def _does_api_respond(lab: Lab) -> bool:
    try:
        # A kept connection may lead to a node that no longer holds the API's address.
        with live_line.waiting_for("the API"):
            lab.read(lab.api.readyz, within=0 if lab.is_judged_broken else 6)
    except TimedOut:
        return False
    return True
