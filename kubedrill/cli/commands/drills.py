"""The commands `heal`, `scenario --list` and `report`."""

from __future__ import annotations

import re
import webbrowser
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from kubedrill import report as reports
from kubedrill.cli.commands import drill_list, dropping
from kubedrill.cli.commands.each import for_each
from kubedrill.clusters import cluster, fault_journals
from kubedrill.config.value_types import did_you_mean
from kubedrill.errors import InvalidSpec, KubedrillError, NotFound
from kubedrill.faults import injection
from kubedrill.faults.model import ANY_CONTROL_PLANE, ANY_MEMBER, CONTROL_PLANES, Power
from kubedrill.faults.perform import NoControlPlane, running_control_planes, running_members
from kubedrill.faults.undo import whole_cluster
from kubedrill.faults.undo.journal import Journal
from kubedrill.host.cpu import DISTURBED_SHARE
from kubedrill.judge.words import sentences
from kubedrill.remote import cluster as foreign
from kubedrill.remote import hand
from kubedrill.remote.node import RemoteNodes
from kubedrill.remote.switch import SelfHealing
from kubedrill.report import changes, formatting, trends
from kubedrill.results import history, run_directories
from kubedrill.results.run import Run
from kubedrill.scenario import Scenario, caretaker, discovery
from kubedrill.scenario.output.mistakes import traced
from kubedrill.scenario.rejudge import rejudge
from kubedrill.system import dry_run, live_line, locks, paths
from kubedrill.terminal.console import Console
from kubedrill.terminal.hints import name_flag
from kubedrill.terminal.terminal_text import printable

# A glob for the date and time with which the name of a run's directory begins.
_TIMESTAMP_GLOB = "*-[0-9][0-9][0-9][0-9][0-9][0-9]-"
# Matches all of a run directory's name but the drill: the date, the time, and perhaps a counter.
_RUN_NAME_PREFIX = re.compile(r".*-\d{6}-(\d+-)?")


def heal(console: Console, name: str) -> None:
    """Undo the faults that killed runs left in the cluster `name`, or in all clusters if it is ''.

    Raises:
        KubedrillError: some faults could not be undone. The other faults are still undone, in every
            cluster that can be reached.
    """
    names = [name] if name else fault_journals.list_clusters()
    if not names:
        console.say("nothing to undo in any cluster")
    elif len(names) == 1:
        _heal_cluster(console, names[0])
    else:
        dry_run.stop_before_change(f"undo the faults that are left in {', '.join(names)}")
        for_each(
            names,
            act=lambda cluster_name: _heal_cluster(console, cluster_name),
            what="some clusters could not be healed",
            todo=lambda cluster_name: (
                f"when {cluster_name} can be reached, run: kubedrill heal --name {cluster_name}"
            ),
        )


def _heal_cluster(console: Console, name: str) -> None:
    """Undo the faults in one cluster's journal, whether or not kubedrill created the cluster."""
    try:
        journal = Journal.of(name)
    except ValueError as error:  # the name is not a valid cluster name
        raise InvalidSpec(str(error)) from None
    # For a cluster that kubedrill did not create, the drill has stored how to log in.
    remote_login = foreign.recall(name)
    if not remote_login:
        _heal_own_cluster(console, name, journal)
        return
    with locks.lock_cluster(name), dropping.advising_drop_commands(name):
        remote_cluster = foreign.attach(*remote_login)
        _stop_dry_run(name, journal)
        nodes = RemoteNodes.of(remote_cluster, {})
        lines = injection.heal(nodes, SelfHealing(journal, nodes))
        for line in lines or [f"nothing to undo in {name}"]:
            console.say(line)
        # Delete the privileged pods through which faults and undos reach the nodes.
        hand.remove(remote_cluster.login.kubectl)


def _heal_own_cluster(console: Console, name: str, journal: Journal) -> None:
    """Undo the faults in a cluster that kubedrill created, and report leftover probe pods."""
    platform = cluster.local_platform(console)
    if journal.is_empty():
        # Raise if the cluster does not exist: a mistyped name must not look like a healthy cluster.
        healthy_cluster = platform.attach(name)
        console.say(f"nothing to undo in {name}")
        caretaker.warn_of_running_probe_pods(healthy_cluster, console)
        return
    platform.provider.check()
    with locks.lock_cluster(name), dropping.advising_drop_commands(name):
        if name not in platform.provider.clusters():
            dry_run.stop_before_change(f"forget the faults of {name}, which no longer exists")
            fault_journals.forget(name)
            console.say(f"{name} no longer exists: nothing to undo")
            return
        broken_cluster = platform.attach(name)
        _require_control_plane(broken_cluster, journal)
        _stop_dry_run(name, journal)
        cluster_undo = whole_cluster.cluster_undo(name, console)
        for line in injection.heal(broken_cluster, journal, whole=cluster_undo):
            console.say(line)
        # If the faults belonged to a lab, the lab is over.
        fault_journals.lab_file(name).unlink(missing_ok=True)
        # Attach again, since the undo may have restored a checkpoint, which replaces the nodes.
        caretaker.warn_of_running_probe_pods(platform.attach(name), console)


def _stop_dry_run(name: str, journal: Journal) -> None:
    """In a dry run, list the faults that would be undone, and stop. Otherwise do nothing."""
    entries, _ = journal.read()
    faults = [f"  {printable(entry.fault)}" for entry in entries]
    dry_run.stop_before_change(f"undo the faults that are left in {name}", faults)


def _require_control_plane(broken_cluster: cluster.Cluster, journal: Journal) -> None:
    """Raise if an undo needs a control plane, but none is running and no undo would start one.

    Without this check, such an undo would wait for minutes.
    """
    entries, _ = journal.read()
    undos = [action for entry in entries for action in entry.undo]
    control_plane_nodes = {
        node.name for node in broken_cluster.nodes if node.role in ("control-plane", "etcd")
    }
    undoes_whole_cluster = any(entry.whole for entry in entries)
    starts_control_plane = any(
        isinstance(undo, Power) and undo.node in control_plane_nodes for undo in undos
    )
    if undoes_whole_cluster or starts_control_plane:
        return
    # Instead of naming a node, an undo may ask for any control plane, all control planes, or any
    # etcd member. The calls below raise NoControlPlane if no such node is running.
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
            todo=[f"kubedrill start{name_flag(name)}", f"then: kubedrill heal --name {name}"],
        ) from None


def list_drills(console: Console, *, as_json: bool = False) -> int:
    """Print all drills and the clusters that they need."""
    return drill_list.list_drills(console, load_drills(discovery.folders()), as_json=as_json)


def load_drills(directories: Sequence[Path]) -> list[Scenario]:
    """Import and return the drills in some directories.

    A user's drill replaces the built-in drill of the same name.
    """
    drills = []
    for directory in directories:
        try:
            drills += discovery.drills(directory)
        except Exception as error:
            raise _build_import_error(directory, error) from error
    return discovery.without_replaced(drills, lambda drill: drill)


def _build_import_error(directory: Path, error: Exception) -> KubedrillError:
    problem = f"a file in {directory} cannot be imported"
    if isinstance(error, KubedrillError):
        problem = error.what
    cause = error.__cause__ or error
    todo = []
    if isinstance(cause, ImportError):
        todo.append("import a module beside a drill by its plain name: from helpers import LIMIT")
    return KubedrillError(problem, evidence=traced(cause, directory), todo=todo)


def report(console: Console, drill: str, *, index: bool, again: bool) -> None:
    """Print the path of the newest report, and open it in a browser.

    Args:
        drill: consider only runs of this drill; '' for all runs.
        index: open the index of all runs instead.
        again: first judge the newest run again, and replace its report.
    """
    runs = paths.state() / "runs"
    directory = _find_newest_report(console, runs, drill)
    if again:
        dry_run.stop_before_change(f"judge {directory} again, and replace its report")
        old_run, new_run = _judge_again(directory)
        change = f"was {old_run.verdict}, is {new_run.verdict}"
        reason = sentences.describe_verdict(new_run)
        console.line(f"{new_run.drill} of {new_run.started}: {change}: {reason}")
    if index:
        dry_run.stop_before_change("write the index of all runs")
        _open_page(console, reports.index(runs))
    else:
        dry_run.stop_before_change(f"open the report in {directory}")
        _open_page(console, directory / "index.html")


def _find_newest_report(console: Console, runs: Path, drill: str) -> Path:
    """Return the directory of the newest run with a report. Mention a newer run without one."""
    pattern = f"{_TIMESTAMP_GLOB}{drill or '*'}"
    begun_runs = []
    reported_runs = []
    for directory, names in run_directories.walk(runs):
        if not fnmatchcase(directory.name, pattern):
            continue
        if "log.txt" in names:
            begun_runs.append(directory)
        if "index.html" in names and "report.json" in names:
            reported_runs.append(directory)
    reported_runs.sort(key=lambda run: run.name)
    newest = max(begun_runs, key=lambda run: run.name, default=None)
    # The name of a run begins with its date and time, so a greater name is a newer run.
    if newest and all(newest.name > run.name for run in reported_runs):
        console.line(
            f"the newest run has no report, since it was interrupted or still goes on: {newest}"
        )
    if not reported_runs:
        raise _build_no_report_error(runs, drill)
    return reported_runs[-1]


def _open_page(console: Console, page: Path) -> None:
    console.line(str(page))
    with live_line.suspended():  # a text browser takes the terminal
        webbrowser.open(page.as_uri())


def _build_no_report_error(runs: Path, drill: str) -> NotFound:
    directories = [file.parent for file in runs.rglob(f"{_TIMESTAMP_GLOB}*/report.json")]
    drill_names = {_RUN_NAME_PREFIX.sub("", directory.name) for directory in directories}
    problem = f"there is no report of {drill}" if drill else "there is no report"
    if drill and drill_names:
        problem += did_you_mean(drill, sorted(drill_names))
    return NotFound(problem, todo=["run a drill first: kubedrill scenario NAME"])


def _judge_again(directory: Path) -> tuple[Run, Run]:
    """Judge a saved run again with this version's rules, and return the old and the new run.

    The run is either a drill, or a rehearsal, which saves other evidence.
    """
    # Imported late, since rehearsals import all rules of `checkup`.
    from kubedrill.rehearsal.report import again

    if again.has_evidence(directory):
        return again.judge_again(directory)
    return rejudge(directory)


def publish(console: Console) -> None:
    """Prepare the reports of all runs for a web server: `report --publish`.

    Also write the page that shows when each drill last ran on each cluster of the nightly matrix.
    """
    # Imported late, because it imports the slow code that builds node images.
    from kubedrill.cli.commands import matrix, matrix_night
    from kubedrill.results import nights

    runs = paths.state() / "runs"
    dry_run.stop_before_change(f"rewrite the pages in {runs} for a web server")
    runs.mkdir(parents=True, exist_ok=True)
    page_count = reports.share(runs)
    console.say(f"{page_count} pages now share one copy of the timeline's code")
    combinations_page = matrix.write_combinations(runs)
    console.say(f"when each combination last ran: {combinations_page}")
    if (runs / nights.PARTS).is_dir():  # a night was joined here, and its page stays the first
        matrix_night.join(console, runs)
    else:
        reports.index(runs)


def show_trends(console: Console) -> None:
    """Write and open the page of trends, and print each figure that changed more than noise."""
    records, skipped_count = history.parse_history()
    if not records:
        raise _build_no_history_error(skipped_count)
    if skipped_count:
        skipped_lines = formatting.count(skipped_count, "line")
        console.line(f"skipped: {skipped_lines} of {history.file()} that cannot be read")
    file = paths.state() / "runs" / "trends.html"
    dry_run.stop_before_change(f"write and open {file}")
    for change in trends.write(records, file):
        console.line(f"beyond the noise: {change}")
    _print_unjudged_series(console, records)
    _open_page(console, file)


def _print_unjudged_series(console: Console, records: Sequence[history.Record]) -> None:
    """Say how many series could not be judged. A series is the values of one figure over time."""
    count = changes.count_series(records)
    if count.short:
        console.line(
            f"not judged: {count.short} of {count.series} series, "
            f"since they have fewer than {changes.MIN_EARLIER_VALUES} earlier runs that count"
        )
    if count.disturbed:
        console.line(
            f"not judged: {count.disturbed} newest values, since the hypervisor took more than "
            f"{DISTURBED_SHARE:.0%} of the cores"
        )


def _build_no_history_error(skipped_count: int) -> NotFound:
    """Return the error for a history that is empty, or has no readable line."""
    if not skipped_count:
        return NotFound(
            "nothing is recorded yet",
            evidence=[f"there is no line in {history.file()}"],
            todo=[
                "each new cluster and each drill adds one: kubedrill up, kubedrill scenario hello"
            ],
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
