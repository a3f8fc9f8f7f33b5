"""The commands that list drills, show reports, and undo what killed drills left."""

from __future__ import annotations

import re
import webbrowser
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill import report as reports
from kubedrill._renamed import moved_names
from kubedrill.cli.commands import drill_list, dropping
from kubedrill.cli.commands.each import for_each
from kubedrill.clusters import cluster, fault_journals
from kubedrill.config.value_types import nearest
from kubedrill.errors import InvalidSpec, KubedrillError, NotFound
from kubedrill.faults import injection
from kubedrill.faults.model import ANY_CONTROL_PLANE, ANY_MEMBER, CONTROL_PLANES, Power
from kubedrill.faults.perform import NoControlPlane, running_control_planes, running_members
from kubedrill.faults.undo import whole_cluster
from kubedrill.faults.undo.journal import Journal
from kubedrill.host.cpu import DISTURBED
from kubedrill.judge.words import sentences
from kubedrill.remote import cluster as foreign
from kubedrill.remote import hand
from kubedrill.remote.node import RemoteNodes
from kubedrill.remote.switch import SelfHealing
from kubedrill.report import changes, formatting, trends
from kubedrill.results import history
from kubedrill.results.run import Run
from kubedrill.scenario import Scenario, caretaker, discovery
from kubedrill.scenario.output.mistakes import traced
from kubedrill.scenario.rejudge import rejudge
from kubedrill.system import dry_run, live_line, locks, paths
from kubedrill.terminal.console import Console
from kubedrill.terminal.terminal_text import printable

# How the name of a run's directory begins.
_MOMENT = "*-[0-9][0-9][0-9][0-9][0-9][0-9]-"


def heal(console: Console, name: str) -> None:
    """Undo the faults that killed runs left, in one cluster or, without a name, in all.

    Raises:
        KubedrillError: some faults could not be undone. All others were, in each cluster that can
            be reached.
    """
    names = [name] if name else fault_journals.clusters()
    if len(names) > 1:
        dry_run.stop_before_change(f"undo the faults that are left in {', '.join(names)}")
    if len(names) == 1:
        _heal(console, names[0])
        return
    for_each(
        names,
        lambda cluster_name: _heal(console, cluster_name),
        "some clusters could not be healed",
        lambda cluster_name: (
            f"when {cluster_name} can be reached, run: invoke heal --name {cluster_name}"
        ),
    )
    if not names:
        console.say("nothing to undo in any cluster")


def _heal(console: Console, name: str) -> None:
    try:
        journal = Journal.of(name)
    except ValueError as error:
        raise InvalidSpec(str(error)) from None
    if remote_login := foreign.recall(name):
        with locks.only_one(name), dropping.naming_entries(name):
            remote_cluster = foreign.attach(*remote_login)
            _stop_dry_run(name, journal)
            nodes = RemoteNodes.of(remote_cluster, {})
            for line in injection.heal(nodes, SelfHealing(journal, nodes)) or [
                f"nothing to undo in {name}"
            ]:
                console.say(line)
            hand.remove(remote_cluster.login.kubectl)
        return
    platform = cluster.local_platform(console)
    if journal.is_empty():
        # Raise if the cluster does not exist: a mistyped name must not look like a healthy cluster.
        healthy_cluster = cluster.attach(platform.provider, name)
        console.say(f"nothing to undo in {name}")
        caretaker.tell_of_probes(healthy_cluster, console)
        return
    platform.provider.check()
    with locks.only_one(name), dropping.naming_entries(name):
        if name not in platform.provider.clusters():
            dry_run.stop_before_change(f"forget the faults of {name}, which no longer exists")
            fault_journals.forget(name)
            console.say(f"{name} no longer exists: nothing to undo")
            return
        broken_cluster = cluster.attach(platform.provider, name)
        _require_control_plane(broken_cluster, journal)
        _stop_dry_run(name, journal)
        for line in injection.heal(
            broken_cluster, journal, whole=whole_cluster.cluster_undo(name, console)
        ):
            console.say(line)
        fault_journals.lab_file(name).unlink(missing_ok=True)
        # A restore replaces the nodes.
        caretaker.tell_of_probes(cluster.attach(platform.provider, name), console)


def _stop_dry_run(name: str, journal: Journal) -> None:
    faults = [f"  {printable(entry.fault)}" for entry in journal.read()[0]]
    dry_run.stop_before_change(f"undo the faults that are left in {name}", faults)


def _require_control_plane(broken_cluster: cluster.Cluster, journal: Journal) -> None:
    """Raise if an undo needs the API, but no control plane runs and no undo starts one.

    It would wait for minutes.
    """
    entries, _ = journal.read()
    undos = [action for entry in entries for action in entry.undo]
    control_plane_nodes = {
        node.name for node in broken_cluster.nodes if node.role in ("control-plane", "etcd")
    }
    if any(entry.whole for entry in entries) or any(
        isinstance(undo, Power) and undo.node in control_plane_nodes for undo in undos
    ):
        return
    undo_nodes = {undo.node for undo in undos}
    try:
        if undo_nodes & {ANY_CONTROL_PLANE, CONTROL_PLANES}:
            running_control_planes(broken_cluster)
        if ANY_MEMBER in undo_nodes:
            running_members(broken_cluster)
    except NoControlPlane as error:
        name = broken_cluster.spec.name
        raise KubedrillError(
            f"{error.what}, and some faults of {name} can only be undone while one does",
            evidence=[entry.fault for entry in entries],
            todo=[f"invoke start --name {name}", f"then: invoke heal --name {name}"],
        ) from None


def list_drills(console: Console, *, as_json: bool = False) -> int:
    """Print all drills and the clusters that they need."""
    return drill_list.list_drills(console, load_drills(discovery.folders()), as_json=as_json)


def load_drills(directories: Sequence[Path]) -> list[Scenario]:
    """Return the drills of some directories.

    A drill of the user replaces kubedrill's own of the same name.
    """
    drills = []
    for directory in directories:
        try:
            drills += discovery.drills(directory)
        except Exception as error:
            cause = error.__cause__ or error
            what = (
                error.what
                if isinstance(error, KubedrillError)
                else f"a file in {directory} cannot be imported"
            )
            import_advice = [
                "import a module beside a drill by its plain name: from helpers import LIMIT"
            ]
            todo = import_advice if isinstance(cause, ImportError) else []
            raise KubedrillError(what, evidence=traced(cause, directory), todo=todo) from error
    return discovery.without_replaced(drills, lambda drill: drill)


def report(console: Console, drill: str, *, index: bool, again: bool) -> None:
    """Print the path of the newest report or of the index, and open the page in a browser.

    If `again` is set, judge the newest run again first.
    """
    runs = paths.state() / "runs"
    # CI collects the runs of several machines, each in its own directory.
    logs = runs.rglob(f"{_MOMENT}{drill or '*'}/log.txt")
    pages = runs.rglob(f"{_MOMENT}{drill or '*'}/index.html")
    directories = sorted(
        (page.parent for page in pages if (page.parent / "report.json").exists()),
        key=lambda run: run.name,
    )
    newest = max((log.parent for log in logs), key=lambda run: run.name, default=None)
    if newest and newest not in directories and all(newest.name > run.name for run in directories):
        console.line(
            f"the newest run has no report, since it was interrupted or still goes on: {newest}"
        )
    if not directories:
        raise _build_no_report_error(runs, drill)
    if again:
        dry_run.stop_before_change(f"judge {directories[-1]} again, and replace its report")
        old_run, new_run = _judge_again(directories[-1])
        change = f"was {old_run.verdict}, is {new_run.verdict}"
        console.line(
            f"{new_run.drill} of {new_run.started}: {change}: {sentences.verdict(new_run)}"
        )
    dry_run.stop_before_change(
        "write the index of all runs" if index else f"open the report in {directories[-1]}"
    )
    page = reports.index(runs) if index else directories[-1] / "index.html"
    console.line(str(page))
    with live_line.suspended():  # a text browser takes the terminal
        webbrowser.open(page.as_uri())


def _build_no_report_error(runs: Path, drill: str) -> NotFound:
    reports_of_all = runs.rglob(f"{_MOMENT}*/report.json")
    known = sorted({re.sub(r".*-\d{6}-(\d+-)?", "", file.parent.name) for file in reports_of_all})
    guess = nearest(drill, known) if drill and known else ""
    what = f"there is no report{f' of {drill}' if drill else ''}{guess}"
    return NotFound(what, todo=["run a drill first: invoke scenario NAME"])


def _judge_again(directory: Path) -> tuple[Run, Run]:
    """Judge a saved rehearsal or drill with today's judge.

    Return the run as it was, and as it is now.
    """
    # Imported late, since rehearsals import all rules of `checkup`.
    from kubedrill.rehearsal.report import again

    if again.has_evidence(directory):
        return again.judge_again(directory)
    return rejudge(directory)


def publish(console: Console) -> None:
    """Prepare the pages of all runs for a web server, and add that of the matrix's combinations."""
    # Imported late: it needs the code that builds nodes.
    from kubedrill.cli.commands import matrix

    runs = paths.state() / "runs"
    dry_run.stop_before_change(f"rewrite the pages in {runs} for a web server")
    runs.mkdir(parents=True, exist_ok=True)
    console.say(f"{reports.share(runs)} pages now share one copy of the timeline's code")
    console.say(f"when each combination last ran: {matrix.write_combinations(runs)}")
    reports.index(runs)


def show_trends(console: Console) -> None:
    """Write the page of trends, print its path and each change beyond the noise,
    and open the page in a browser.
    """
    records, skipped_count = history.kept()
    if not records:
        raise _build_no_history_error(skipped_count)
    if skipped_count:
        console.line(
            f"skipped: {formatting.count(skipped_count, 'line')} of {history.file()} that "
            "cannot be read"
        )
    file = paths.state() / "runs" / "trends.html"
    dry_run.stop_before_change(f"write and open {file}")
    for change in trends.write(records, file):
        console.line(f"beyond the noise: {change}")
    count = changes.counted(records)
    if count.short:
        console.line(
            f"not judged: {count.short} of {count.series} series, "
            f"since they have fewer than {changes.FEWEST} earlier "
            "runs that count"
        )
    if count.disturbed:
        console.line(
            f"not judged: {count.disturbed} newest values, since the hypervisor took more than "
            f"{DISTURBED:.0%} of the cores"
        )
    console.line(str(file))
    with live_line.suspended():  # a text browser takes the terminal
        webbrowser.open(file.as_uri())


def _build_no_history_error(skipped_count: int) -> NotFound:
    """Return the error for a missing page of trends: the history is empty,
    or none of its lines can be read.
    """
    if not skipped_count:
        return NotFound(
            "nothing is recorded yet",
            evidence=[f"there is no line in {history.file()}"],
            todo=["each new cluster and each drill adds one: invoke up, invoke scenario hello"],
        )
    return NotFound(
        "the recorded figures cannot be read",
        evidence=[
            f"{formatting.count(skipped_count, 'line')} of {history.file()} skipped: "
            "cut off, of another schema, or "
            "with a field that is missing or of the wrong type"
        ],
        todo=[
            "if a newer kubedrill wrote them, use that version; else start a new file: "
            f"mv {history.file()}{{,.broken}}"
        ],
    )


# Name of earlier releases.
show = show_trends

# A released name that has moved to another module.
_MOVED = {"scenario": "kubedrill._compat.scenario_command"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
