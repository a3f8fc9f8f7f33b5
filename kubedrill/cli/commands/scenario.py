"""The command `scenario`. It checks all flags first, because creating a cluster takes time."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, fields, replace
from pathlib import Path
from typing import Any

from kubedrill.cli.commands import endpoint as endpoints
from kubedrill.cli.commands import operations
from kubedrill.cli.commands import runbook as runbooks
from kubedrill.cli.commands import series as series_flags
from kubedrill.cli.drill_runs import application_flags, launch, search_flags, source_workloads
from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cluster.config import value_types
from kubedrill.cluster.config.network_plugin import NetworkPlugin
from kubedrill.cluster.loading import cluster_flags
from kubedrill.drill.comparison import series
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run import Scenario, discovery, extension
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.production.runbook.runbook import from_flags
from kubedrill.production.shared.drills.elsewhere import Elsewhere, require_shared
from kubedrill.production.survey import saving
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home
from kubedrill.system.terminal.command_line import CommandLine
from kubedrill.system.terminal.console import Console, several

_HOW_TO_NAME_DRILLS = (
    "see all drills: kubedrill scenario --list",
    "or run all: kubedrill scenario --all",
)


def build_request(flags: Mapping[str, Any], line: CommandLine) -> DrillRequest:
    """Return the request for the arguments of the task `scenario`, which `flags` has by name."""
    other_cluster = Elsewhere(*(flags[part.name] for part in fields(Elsewhere)))
    config = flags["config"]
    opened = [f"reach={target}" for target in flags["reach"] or ()]
    request = DrillRequest(
        names=tuple(flags["drill"]),
        cluster=flags["name"],
        checkpoint=flags["from_checkpoint"],
        elsewhere=choose_other_cluster(other_cluster),
        settings=(*cluster_flags.list_settings(flags), *opened),
        config=expand_home(config).absolute() if config else None,
        endpoint=flags["endpoint"] or "",
        fault=flags["fault"] or "",
        runbook=from_flags(
            flags["runbook"],
            flags["arguments"],
            flags["variable"] or (),
            flags["group"] or (),
            flags["on_control_planes"],
            flags["report_output"],
            upgrade_to=flags["upgrade_to"],
            answer=flags["answer"],
            prepare=flags["prepare"],
            ansible=flags["ansible"],
            interrupt=flags["interrupt"],
        ),
        search=search_flags.parse(flags["seed"], flags["minutes"]),
        repeat=flags["repeat"],
        compare=flags["compare"],
        fresh=flags["fresh"],
        keep=flags["keep"],
        on_failure=OnFailure(flags["pause_on_failure"], flags["keep_on_failure"]),
        slow=flags["slow"],
        show_commands=flags["show_commands"],
        verbose=flags["verbose"],
        delete_emptydir_data=flags["delete_emptydir_data"],
        command_line=line,
    )
    return application_flags.add_to_request(request, flags)


def run(
    console: Console,
    request: DrillRequest,
    ledger: Ledger,
    *,
    everything: bool,
    like: str | None = None,
) -> int:
    """Run the drills of a request, and return the exit status.

    Args:
        everything: whether `--all` was given.
        like: the kubeconfig context of a cluster; the drills then run on a twin of that cluster.
    """
    request = replace(request, directories=tuple(discovery.folders()), is_dry=dry_run.is_on())
    all_drills = discovery.load_drills(request.directories)
    _check_names(request, [drill.name for drill in all_drills], everything=everything)
    if like is None:
        return _check_and_run(console, request, ledger, all_drills)
    if request.config or request.names_existing_cluster:
        todo = ["leave out --config, --name, --context and --kubeconfig"]
        raise InvalidSpec("--like describes a cluster that the drill creates", todo=todo)
    with saving.save_temporarily(like, console.say) as directory:
        return _check_and_run(console, replace(request, config=directory), ledger, all_drills, like)


def _check_and_run(
    console: Console,
    request: DrillRequest,
    ledger: Ledger,
    all_drills: Sequence[Scenario],
    like: str = "",
) -> int:
    """Check the flags against the named drills, run the drills, and return the exit status."""
    drills = _select_drills(request, all_drills)
    # The checks must see the cluster that the drills will get. If only some drills lack an undo,
    # the child process decides for each.
    if request.runbook or not any(drill.reuse for drill in drills):
        request = request.without_undo()
    check_flags(request, all_drills, console.say)
    check_plugin(request, drills[0])
    if request.checkpoint:
        operations.require_checkpoint(console, request.checkpoint, request.cluster)
    application_plan = application_flags.check(console, request, drills)
    request.watching.require_good()
    runbook_plan = []
    if request.runbook:
        runbook_plan = runbooks.check(console, request, drills)

    runs = 0  # the number of runs in a series; 0 without a series
    # A configuration file always needs a new cluster.
    request = replace(request, fresh=request.fresh or request.config is not None)
    if request.is_series:
        planned = _plan_series(request, drills, all_drills)
        request = replace(request, fresh=request.fresh or planned.changes_clusters)
        runs = len(planned.list_turns())
    indexes = ledger.expect([drill.name for drill in drills], runs=runs)
    faults = source_workloads.list_faults(drill.name for drill in drills)
    source = None
    if like and faults and not request.is_dry:
        source = source_workloads.read(like, faults, console)
    launch.run_drills(request, ledger, indexes, console)

    if ledger.verdict == outcomes.PLANNED:  # a dry run: the child process only made a plan
        change, details = _describe_plan(ledger.outcomes)
        details += [*application_plan, *runbook_plan, *_describe_endpoint(request)]
        if like and faults:
            details.append("it would also read your workloads, and end with a prediction for them")
        dry_run.stop_before_change(change, details)
    if all(outcome.verdict == outcomes.SKIPPED for outcome in ledger.outcomes):
        console.line("INCONCLUSIVE: all drills were skipped")
    last_lines = [] if ledger.is_interrupted else source_workloads.describe(ledger.outcomes, source)
    if last_lines:
        console.line("\n".join(["", *last_lines]))
    return outcomes.EXIT_STATUS[ledger.verdict]


def _select_drills(request: DrillRequest, all_drills: Sequence[Scenario]) -> Sequence[Scenario]:
    named_drills = [drill for drill in all_drills if drill.name in request.names]
    return named_drills or all_drills  # with --all, no drill is named


def check_flags(
    request: DrillRequest, all_drills: Sequence[Scenario], say: Callable[[str], None]
) -> None:
    """Raise if flags do not fit each other or the drills. These checks only read files.

    Args:
        say: prints remarks about the file of `--config`.
    """
    _check_search_flags(request, _select_drills(request, all_drills))
    _check_cluster_flags(request, _select_drills(request, all_drills), say)
    _check_drill_flags(request, all_drills)
    _check_failure_flags(request)


def _check_search_flags(request: DrillRequest, drills: Sequence[Scenario]) -> None:
    searches = [drill.name for drill in drills if drill.searches]
    if request.search.is_given and not searches:
        raise InvalidSpec("--seed and --minutes are for the drill explore", todo=["leave them out"])
    if not any(name in request.names for name in searches):
        return
    if request.has_typed_name or request.checkpoint or request.elsewhere:
        raise InvalidSpec(
            f"{searches[0]} runs only on clusters that it creates, and deletes them",
            todo=[
                "leave out --name, --from-checkpoint, --context and --kubeconfig",
                "to bring your settings and application, add: --like CONTEXT --apply PATH",
            ],
        )
    if request.is_series:
        raise InvalidSpec(
            f"{searches[0]} has no figures to repeat or compare",
            todo=["for a longer search, add --minutes"],
        )
    if request.watching.target:
        raise InvalidSpec(f"{searches[0]} aims at all nodes", todo=["leave out --target"])


def _check_failure_flags(request: DrillRequest) -> None:
    if request.on_failure.pauses and request.elsewhere:
        problem = "--pause-on-failure would leave a fault in a cluster that others use"
        raise InvalidSpec(problem, todo=["pause on a twin: write --like in place of --context"])
    if request.on_failure.keeps and (request.is_series or request.each_cut):
        raise InvalidSpec(
            "--keep-on-failure is for single runs, since a series goes on with its cluster",
            todo=["leave it out, and add it when you repeat the run that has failed"],
        )
    request.on_failure.require_terminal()


def choose_other_cluster(flags: Elsewhere) -> Elsewhere | None:
    """Return `flags` if they select a cluster by context or kubeconfig, else None.

    Raises:
        InvalidSpec: a flag that applies only to such a cluster is given without `--context`.
    """
    if flags.context or flags.kubeconfig:
        return flags
    for name, value in asdict(flags).items():
        if value:
            todo = ["name the context of that cluster, even the current one"]
            if name == "image":
                todo.append('if you meant -i for an inventory, write: --arguments="-i FILE"')
            raise InvalidSpec(f"--{name.replace('_', '-')} needs --context", todo=todo)
    return None


def require_known_drills(names: Sequence[str], known_names: list[str]) -> None:
    unknown_names = [name for name in names if name not in known_names]
    if unknown_names:
        evidence = [
            f"'{name}'{value_types.did_you_mean(name, known_names)}" for name in unknown_names
        ]
        raise InvalidSpec("there is no such drill", evidence=evidence, todo=_HOW_TO_NAME_DRILLS)


def _check_names(request: DrillRequest, known_names: list[str], *, everything: bool) -> None:
    """Raise InvalidSpec if a drill does not exist, or none was named."""
    if request.compare:
        series_flags.require_commas(request.compare, request.names, known_names)
    require_known_drills(request.names, known_names)
    if not request.names and not everything:
        problem = "name at least one drill"
        raise InvalidSpec(problem, evidence=["none was named"], todo=_HOW_TO_NAME_DRILLS)


def _check_cluster_flags(
    request: DrillRequest, drills: Sequence[Scenario], say: Callable[[str], None]
) -> None:
    """Raise if the flags that select or describe a cluster conflict with each other."""
    if request.config:
        _check_config(request, request.config)
    application_flags.check_flags(request, drills)
    drills[0].read_settings(request.config, request.settings, say)
    if request.elsewhere:
        _check_context_flags(request, request.elsewhere, drills)
    if request.cluster and request.fresh and not request.checkpoint:
        cluster = f"the existing cluster '{request.cluster}'"
        raise InvalidSpec(
            f"--fresh means a new cluster, but the drills would break {cluster}",
            todo=["leave out --name or --fresh"],
        )


def _check_context_flags(
    request: DrillRequest, other_cluster: Elsewhere, drills: Sequence[Scenario]
) -> None:
    """Raise if the flags or the drills do not fit a cluster that kubedrill did not create."""
    own_cluster_flags = (
        request.cluster,
        request.checkpoint,
        request.settings,
        request.endpoint,
        request.compare,
        request.fresh,
    )
    if any(own_cluster_flags):
        todo = ["leave out the flags for new clusters"]
        raise InvalidSpec("--context names a cluster that exists", todo=todo)
    if request.delete_emptydir_data:
        todo = ["leave out --delete-emptydir-data"]
        raise InvalidSpec("with --context, a drain evicts only the drill's own pods", todo=todo)
    require_shared(drills, other_cluster.allow)
    other_cluster.check(request.watching)


def _check_config(request: DrillRequest, path: Path) -> None:
    if request.names_existing_cluster:
        todo = ["leave out --name and --context"]
        raise InvalidSpec("--config is for a cluster that the drill creates", todo=todo)
    is_stream = path.exists() and not (path.is_file() or path.is_dir())
    if path.name == "-" or is_stream:
        todo = ["give --config a file"]
        raise InvalidSpec("drills read their configuration again for each cluster", todo=todo)


def check_plugin(request: DrillRequest, drill: Scenario) -> None:
    """Raise if the settings name a network plugin that cannot be installed in the cluster."""
    if request.cluster or request.elsewhere:
        return
    settings = drill.read_settings(request.config, request.settings)
    # A user-supplied plugin is a mapping; a built-in one is a string.
    if isinstance(settings.get("network"), Mapping):
        from kubedrill.cluster.operate.network_plugin.sources import PluginSource

        cluster_spec = drill.within(settings).spec("drill")
        assert isinstance(cluster_spec.network, NetworkPlugin)
        PluginSource(cluster_spec.network).check(cluster_spec)


def _check_drill_flags(request: DrillRequest, all_drills: Sequence[Scenario]) -> None:
    """Raise if --endpoint, --fault or --runbook cannot be used with the drills."""
    named_drills = [drill for drill in all_drills if drill.name in request.names]
    if request.endpoint:
        endpoints.check(
            request.endpoint, named_drills, all_drills, request.settings, request.config
        )
    if request.fault:
        planned = series.plan(request.repeat, request.compare, request.settings, request.endpoint)
        endpoints.check_fault(request.fault, request.names, planned.endpoints)
    if request.runbook:
        runbooks.check_flags(request.runbook, named_drills)
    if request.each_cut:
        runbooks.require_same_start(request)


def _plan_series(
    request: DrillRequest,
    drills: Sequence[Scenario],
    all_drills: Sequence[Scenario],
) -> series.RunSeries:
    """Return the runs of `--repeat` and `--compare`. Raise if one of them could not run."""
    planned = series.plan(request.repeat, request.compare, request.settings, request.endpoint)
    cluster_flags = {
        "--name": request.cluster,
        "--keep": request.keep,
        "--service": request.watches_services,
    }
    series_flags.check(planned, drills, all_drills, cluster_flags, request.config)
    drill = extension.adapt_drill(drills[0], request.extensions)
    series_flags.require_unchanged_clusters(planned, drill, request)
    return planned


def _describe_plan(planned: Sequence[DrillOutcome]) -> tuple[str, list[str]]:
    """Describe a dry run: the words that complete 'this would ...', and lines with details."""
    if len(planned) == 1:
        return planned[0].reason, list(planned[0].notes)
    lines = []
    for outcome in planned:
        name = f"run {outcome.run_number}" if outcome.run_number else outcome.drill
        is_skipped = outcome.verdict == outcomes.SKIPPED
        lines.append(f"{name}: {'skipped: ' if is_skipped else ''}{outcome.reason}")
        lines += [f"    {note}" for note in outcome.notes]
    count = sum(outcome.verdict == outcomes.PLANNED for outcome in planned)
    is_series = bool(planned[0].run_number)  # only the runs of a series are numbered
    if is_series:
        return f"run {planned[0].drill} {several(count, 'time')}", lines
    return f"run {several(count, 'drill')}", lines


def _describe_endpoint(request: DrillRequest) -> list[str]:
    """Return the lines of a dry run that describe the load balancer of `--endpoint`."""
    if request.endpoint or request.fault:
        return endpoints.describe(request.endpoint or "default")
    return []
