"""The tasks that run drills, show reports, and undo what killed drills left."""

from __future__ import annotations

import sys
import webbrowser
from collections.abc import Mapping, Sequence
from pathlib import Path

from kubedrill import report as reports
from kubedrill.cli.commands import dropping, operations
from kubedrill.cli.commands import endpoint as endpoints
from kubedrill.cli.commands import runbook as runbooks
from kubedrill.cli.commands import series as series_flags
from kubedrill.cli.commands.each import for_each
from kubedrill.clusters import cluster, fault_journals
from kubedrill.comparison import series
from kubedrill.config import spec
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
from kubedrill.runbooks.runbook import Runbook
from kubedrill.scenario import Scenario, caretaker, discovery
from kubedrill.scenario import settings as cluster_settings
from kubedrill.scenario.judging.rejudge import rejudge
from kubedrill.scenario.other_clusters.elsewhere import Elsewhere, require_shared
from kubedrill.scenario.output.mistakes import traced
from kubedrill.scenario.user_services.watching import Watching
from kubedrill.system import live_line, locks, paths, shell
from kubedrill.terminal.console import Console


def heal(console: Console, name: str) -> None:
    """Undo the faults that killed runs left, in one cluster or, without a name, in all.

    Raises:
        KubedrillError: some faults could not be undone. All others were, in each cluster that can be reached.
    """
    names = [name] if name else fault_journals.clusters()
    if len(names) == 1:
        _heal(console, names[0])
        return
    for_each(
        names,
        lambda cluster_name: _heal(console, cluster_name),
        "some clusters could not be healed",
        lambda cluster_name: f"when {cluster_name} can be reached, run: invoke heal --name {cluster_name}",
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
            nodes = RemoteNodes.of(remote_cluster, {})
            for line in injection.heal(nodes, SelfHealing(journal, nodes)) or [f"nothing to undo in {name}"]:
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
            fault_journals.forget(name)
            console.say(f"{name} no longer exists: nothing to undo")
            return
        broken_cluster = cluster.attach(platform.provider, name)
        _require_control_plane(broken_cluster, journal)
        for line in injection.heal(broken_cluster, journal, whole=whole_cluster.cluster_undo(name, console)):
            console.say(line)
        fault_journals.lab_file(name).unlink(missing_ok=True)
        caretaker.tell_of_probes(cluster.attach(platform.provider, name), console)  # a restore replaces the nodes


def _require_control_plane(broken_cluster: cluster.Cluster, journal: Journal) -> None:
    """Raise if an undo needs the API, but no control plane runs and no undo starts one. It would wait for minutes."""
    entries, _ = journal.read()
    undos = [action for entry in entries for action in entry.undo]
    control_plane_nodes = {node.name for node in broken_cluster.nodes if node.role in ("control-plane", "etcd")}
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


def list_drills(console: Console) -> int:
    """Print all drills and the clusters that they need."""
    rows = [(drill.name, discovery.needs(drill), drill.title) for drill in load_drills(discovery.folders())]
    console.table(("drill", "needs", "what it does"), rows)
    return 0


def load_drills(directories: Sequence[Path]) -> list[Scenario]:
    """Return the drills of some directories. A drill of the user replaces kubedrill's own of the same name."""
    drills = []
    for directory in directories:
        try:
            drills += discovery.drills(directory)
        except Exception as error:
            cause = error.__cause__ or error
            what = error.what if isinstance(error, KubedrillError) else f"a file in {directory} cannot be imported"
            import_advice = ["import a module beside a drill by its plain name: from helpers import LIMIT"]
            todo = import_advice if isinstance(cause, ImportError) else []
            raise KubedrillError(what, evidence=traced(cause, directory), todo=todo) from error
    return discovery.without_replaced(drills, lambda drill: drill)


def scenario(
    console: Console,
    names: Sequence[str],
    *,
    everything: bool,
    name: str,
    flags: Mapping[str, bool],
    settings: Sequence[str] = (),
    checkpoint: str = "",
    elsewhere: Elsewhere | None = None,
    watching: Watching | None = None,
    endpoint: str | None = None,
    repeat: str | None = None,
    compare: str | None = None,
    config: str = "",
    fault: str | None = None,
    runbook: Runbook | None = None,
) -> int:
    """Run drills through pytest, and print a summary.

    Returns:
        The exit status: 0, 1 (a drill failed) or 3 (none failed, one is inconclusive). Negative if a signal ended
        pytest.
    """
    cluster_settings.parse(settings)
    directories = discovery.folders()
    all_drills = load_drills(directories)
    _require_known(names, [drill.name for drill in all_drills], compare, everything=everything)
    named_drills = [drill for drill in all_drills if drill.name in names]
    chosen_drills = all_drills if everything else named_drills
    if elsewhere:
        if name or checkpoint or settings or endpoint or compare or flags.get("fresh"):
            raise InvalidSpec("--context names a cluster that exists", todo=["leave out the flags for new clusters"])
        require_shared(chosen_drills, elsewhere.allow)
        elsewhere.check(watching or Watching())
    if name and flags.get("fresh") and not checkpoint:
        raise InvalidSpec(
            f"--fresh means a new cluster, but the drills would break the existing cluster '{name}'",
            todo=["leave out --name or --fresh"],
        )

    arguments = [f"--drill={name}" for name in names] + [f"--drill-{flag}" for flag, is_on in flags.items() if is_on]
    if config:
        arguments += _use_config(console, config, chosen_drills, is_existing=bool(name or checkpoint or elsewhere))
    if endpoint is not None:
        endpoints.check(endpoint, named_drills, all_drills, settings)
        arguments.append(f"--drill-endpoint={endpoint}")
    if fault is not None:
        variants = series.plan(repeat, compare, settings, endpoint or "").variants if compare else ()
        endpoints.check_fault(fault, names, [variant.endpoint for variant in variants] or [endpoint or ""])
        arguments.append(f"--drill-fault={fault}")
    if runbook:
        runbooks.check(runbook, named_drills, settings, config)
        arguments.append(f"--drill-runbook={runbook.dumps()}")
    if checkpoint:
        operations.require_checkpoint(console, checkpoint, name)
        arguments.append(f"--drill-from-checkpoint={checkpoint}")
    arguments += [f"--drill-cluster={name}"] if name else []
    arguments += [f"--drill-with={setting}" for setting in settings]
    arguments += elsewhere.options() if elsewhere else []
    if watching and watching != Watching():
        watching.require_good()
        arguments.append(f"--drill-watching={watching.dumps()}")
    if repeat is None and compare is None:
        return run_pytest(console, "drill_summary", directories, arguments)

    series_plan = series.plan(repeat, compare, settings, endpoint or "")
    has_services = watching and any(service.inside for service in watching.services)
    cluster_flags = {"--name": name, "--keep": flags.get("keep"), "--service": has_services}
    series_flags.check(series_plan, chosen_drills, all_drills, cluster_flags)
    arguments.append(f"--drill-repeat={series_plan.repeat}")
    arguments += [f"--drill-compare={compare}"] if compare else []
    arguments += ["--drill-fresh"] if series_plan.changes_clusters else []
    return run_pytest(console, "drill_series", directories, arguments)


def _require_known(names: Sequence[str], known: list[str], compare: str | None, *, everything: bool) -> None:
    """Raise InvalidSpec if a drill does not exist, or none was named."""
    if compare:
        series_flags.require_commas(compare, names, known)
    todo = ["see all drills: invoke scenario --list", "or run all: invoke scenario --all"]
    if unknown := [f"'{name}'{spec.nearest(name, known)}" for name in names if name not in known]:
        raise InvalidSpec("there is no such drill", evidence=unknown, todo=todo)
    if not names and not everything:
        raise InvalidSpec("name at least one drill", evidence=["none was named"], todo=todo)


def _use_config(console: Console, config: str, drills: Sequence[Scenario], *, is_existing: bool) -> list[str]:
    """Check the file of `--config`, say what is left out of it, and return pytest's options for it."""
    if is_existing:
        raise InvalidSpec("--config is for a cluster that the drill creates", todo=["leave out --name and --context"])
    file = Path(config).expanduser().absolute()
    if config == "-" or (file.exists() and not file.is_file()):
        raise InvalidSpec("drills read their configuration again for each cluster", todo=["give --config a file"])
    cluster_settings.read_file(file, drills[0].needs, console.say)
    return [f"--drill-config={file}", "--drill-fresh"]


def run_pytest(console: Console, plugin: str, directories: Sequence[Path], arguments: Sequence[str]) -> int:
    """Run drills in a process of their own, whose output a plugin of `kubedrill.cli` prints."""
    status = shell.interactive(
        [
            *(sys.executable, "-m", "pytest", "--capture=no", "-p", f"kubedrill.cli.{plugin}"),
            # A file of drills may be named like a module that is imported already.
            "--import-mode=importlib",
            # pytest would write its cache into the root directory. If kubedrill is installed, that directory may belong
            # to another user.
            *(["-p", "no:cacheprovider"] if paths.is_installed() else []),
            f"--rootdir={paths.repository()}",
            *map(str, directories),
            *arguments,
        ]
    )
    if status < 0:
        console.line(f"signal {-status} ended the drills; undo the faults that they left: invoke heal")
    return status


def report(console: Console, drill: str, *, index: bool, again: bool) -> None:
    """Print the path of the newest report or of the index, and open the page in a browser.

    If `again` is set, judge the newest run again first.
    """
    runs = paths.state() / "runs"
    # CI collects the runs of several machines, each in its own directory.
    pages = runs.rglob(f"*-[0-9][0-9][0-9][0-9][0-9][0-9]-{drill or '*'}/index.html")
    directories = sorted(
        (page.parent for page in pages if (page.parent / "report.json").exists()), key=lambda run: run.name
    )
    if not directories:
        raise NotFound(
            f"there is no report{f' of {drill}' if drill else ''}", todo=["run a drill first: invoke scenario NAME"]
        )
    if again:
        old_run, new_run = _judge_again(directories[-1])
        change = f"was {old_run.verdict}, is {new_run.verdict}"
        console.line(f"{new_run.drill} of {new_run.started}: {change}: {sentences.verdict(new_run)}")
    page = reports.index(runs) if index else directories[-1] / "index.html"
    console.line(str(page))
    with live_line.suspended():  # a text browser takes the terminal
        webbrowser.open(page.as_uri())


def _judge_again(directory: Path) -> tuple[Run, Run]:
    """Judge a saved rehearsal or drill with today's judge. Return the run as it was, and as it is now."""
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
    runs.mkdir(parents=True, exist_ok=True)
    console.say(f"{reports.share(runs)} pages now share one copy of the timeline's code")
    console.say(f"when each combination last ran: {matrix.write_combinations(runs)}")
    reports.index(runs)


def show_trends(console: Console) -> None:
    """Write the page of trends, print its path and each change beyond the noise, and open the page in a browser."""
    records, skipped_count = history.kept()
    if not records:
        raise _build_no_history_error(skipped_count)
    if skipped_count:
        console.line(f"skipped: {formatting.count(skipped_count, 'line')} of {history.file()} that cannot be read")
    file = paths.state() / "runs" / "trends.html"
    for change in trends.write(records, file):
        console.line(f"beyond the noise: {change}")
    count = changes.counted(records)
    if count.short:
        console.line(
            f"not judged: {count.short} of {count.series} series, since they have fewer than {changes.FEWEST} earlier "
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
    """Return the error for a missing page of trends: the history is empty, or none of its lines can be read."""
    if not skipped_count:
        return NotFound(
            "nothing is recorded yet",
            evidence=[f"there is no line in {history.file()}"],
            todo=["each new cluster and each drill adds one: invoke up, invoke scenario hello"],
        )
    return NotFound(
        "the recorded figures cannot be read",
        evidence=[
            f"{formatting.count(skipped_count, 'line')} of {history.file()} skipped: cut off, of another schema, or "
            "with a field that is missing or of the wrong type"
        ],
        todo=[
            f"if a newer kubedrill wrote them, use that version; else start a new file: mv {history.file()}{{,.broken}}"
        ],
    )
