"""A pytest plugin that collects and runs drills as test items.

pytest always loads this plugin, so slow modules are imported inside the functions that need them.
"""

import argparse
import contextlib
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from kubedrill.cluster.config.node_kinds import CONTAINERS, KINDS
from kubedrill.drill.run import NO_CLUSTER, NOT_BUILT, Scenario, discovery
from kubedrill.system import dry_run
from kubedrill.system.errors import Busy, KubedrillError
from kubedrill.system.masking.controls import for_display
from kubedrill.system.system_errors import explain_error

if TYPE_CHECKING:
    from kubedrill.cli.drill_runs.request import DrillRequest
    from kubedrill.cluster.operate.cluster import Cluster
    from kubedrill.drill.results.run import Run
    from kubedrill.drill.run.pool import Pool
    from kubedrill.drill.run.runner import Parts
    from kubedrill.drill.run.running.pause import OnFailure

REQUEST = pytest.StashKey["DrillRequest"]()
FOLDER = "scenarios"
# Exit status of pytest if no drill failed, but at least one was inconclusive.
INCONCLUSIVE = 3


# The docstrings of the next two classes are printed as the first line of a failure, and other
# programs compare them.
class DrillFailed(Exception):
    """The drill ran, and the cluster did not do what it requires."""


class DrillInconclusive(Exception):
    """The drill says nothing about the cluster."""

    # `cause` is stored in the JUnit file: 'busy' for an overloaded host, and 'other' for a problem
    # that somebody has to fix.
    def __init__(self, reason: str, cause: str = "") -> None:
        super().__init__(reason)
        self.cause = cause


@contextlib.contextmanager
def _inconclusive_if_host_fails() -> Iterator[None]:
    """Make the drill inconclusive if the disk is full, or a directory cannot be written."""
    try:
        yield
    except (OSError, RuntimeError) as error:
        host_error = explain_error(error)
        if host_error is None:
            raise
        raise DrillInconclusive(str(host_error), "other") from error


@contextlib.contextmanager
def _inconclusive_without_cluster() -> Iterator[None]:
    try:
        yield
    except Busy as error:
        raise DrillInconclusive(f"the drill did not begin: {error}") from error
    except KubedrillError as error:
        # This error is not from the drill itself: `runner.run` turns those into a verdict.
        raise DrillInconclusive(f"{NO_CLUSTER}: {error}", "other") from error


def get_request(config: pytest.Config) -> DrillRequest:
    """Return the request of the command that started pytest, or else that of pytest's options."""
    if REQUEST not in config.stash:
        from kubedrill.cli.drill_runs import request

        config.stash[REQUEST] = request.from_options(config.getoption)
    return config.stash[REQUEST]


class OwnDrills(pytest.Module):
    """Collects a file of built-in drills, importing it under a unique module name.

    Users copy built-in drills to change them, and pytest would import two files of the same name as
    one module.
    """

    def collect(self) -> Iterable[pytest.Item | pytest.Collector]:
        self.obj = discovery.load(self.path)
        return super().collect()


class DrillItem(pytest.Item):
    """A drill as a pytest item.

    Attributes:
        declared_drill: the drill as its file declares it.
        drill: that drill, adapted by the request's extensions.
    """

    def __init__(self, *, drill: Scenario, request: DrillRequest, **arguments: Any) -> None:
        from kubedrill.drill.run import extension

        super().__init__(**arguments)
        self.request = request
        self.declared_drill = drill
        self.drill = extension.adapt_drill(drill, request.extensions)
        # The run and its directory, once there is one.
        self.ended: tuple[Run, Path] | None = None
        # Is called with a result that must count even if this process is killed before the end.
        self.on_early_result: Callable[[Run, Path], None] = lambda _run, _directory: None
        # What the drill would do, after a dry run.
        self.plan: dry_run.Stopped | None = None
        # `--repeat` and `--compare` set these for each of their runs (cli/drill_series.py).
        self.shows_result = True
        self.run_number = 0
        # `--interrupt each` sets this for each of its cuts (each_cut.py).
        self.cut = ""

    @property
    def pool(self) -> Pool:
        """The clusters of the session that this drill may use."""
        return self.session.stash[_POOLS][self.request.cluster]

    @property
    def _on_failure(self) -> OnFailure:
        """Only one cluster is kept: each would take cores from the drills that follow."""
        on_failure = self.request.on_failure
        return replace(on_failure, keeps=on_failure.keeps and not self.pool.has_kept_failed)

    @_inconclusive_if_host_fails()
    def runtest(self) -> None:
        """Run the drill on a cluster that fits."""
        from kubedrill.drill.run import runner

        self._skip_unless_named()
        if self.request.endpoint and not self.drill.endpoint:
            pytest.skip("cannot run behind another API endpoint")
        self._apply_consent()
        try:
            # In a dry run, the first step that would change something raises `Stopped`, with the
            # plan.
            with dry_run.explained_by(lambda: runner.describe_builds([self.drill])):
                cluster, run, directory = self._search() if self.drill.searches else self._run()
        except dry_run.Stopped as plan:
            self.plan = plan
            return
        except runner.InterruptedAfterReport as interruption:
            self.ended = interruption.run, interruption.directory
            raise
        if run.verdict != "passed" and self._on_failure.keeps and self.pool.will_remove(cluster):
            self.pool.keep_failed(cluster)
        self._raise_unless_passed(run, directory)

    def _run(self) -> tuple[Cluster, Run, Path]:
        cluster = self._get_cluster()
        return cluster, *self._run_on(self.drill, cluster)

    def _search(self) -> tuple[Cluster, Run, Path]:
        from kubedrill.cli.drill_runs.search_runs import ClusterSearch

        if self.request.names_existing_cluster:
            pytest.skip("runs only on clusters that it creates")

        def get_prepared_cluster() -> Cluster:
            cluster = self._get_cluster()
            with _inconclusive_without_cluster():
                self.pool.prepare(cluster, self.request.extensions)
            return cluster

        def keep_failure(run: Run, directory: Path) -> None:
            self.ended = run, directory
            self.on_early_result(run, directory)

        self.shows_result = False
        search = ClusterSearch(
            self.drill, self.request, self.pool, get_prepared_cluster, self._run_on
        )
        run, directory = search.run(keep_failure)
        return search.cluster, run, directory

    def _skip_unless_named(self) -> None:
        """Skip a drill that is slow, has no undo or needs VMs, unless the user has asked for it."""
        request = self.request
        name = self.drill.name
        if name in request.names:
            return
        if self.drill.slow and not request.slow:
            pytest.skip(f"slow; to run it: kubedrill scenario {name}")
        # A runbook changes its cluster permanently.
        if self.drill.runbook:
            pytest.skip(f"has no undo; to run it: kubedrill scenario {name}")
        provider = self.drill.needs.get("provider", CONTAINERS)
        # A cluster that the user has named may consist of VMs.
        may_have_vms = request.cluster or f"provider={provider}" in request.settings
        if KINDS[provider].is_vm and not may_have_vms:
            pytest.skip(f"needs VMs; to run it: kubedrill scenario {name}")

    def _get_cluster(self) -> Cluster:
        """Return the cluster of `--context`, or build the drill's binaries and ask the pool."""
        from kubedrill.drill.faults.errors import Unsupported
        from kubedrill.drill.run import extension, runner

        request = self.request
        if request.elsewhere:
            try:
                return request.elsewhere.attach(self.drill, request.watching)
            except KubedrillError as error:
                raise DrillInconclusive(f"{NO_CLUSTER}: {error}", "other") from error

        drill, settings = extension.combine_settings(
            self.drill, request.extensions, request.config, request.settings
        )
        conflicts = drill.conflicts(settings)
        if conflicts:
            raise DrillInconclusive(f"no cluster to run it on: it {'; '.join(conflicts)}")
        try:
            runner.build(self.drill, self.pool.console)
        except KubedrillError as error:
            raise DrillInconclusive(f"{NOT_BUILT}: {error}", "other") from error

        # An existing cluster does not have to have the settings that the drill only prefers.
        needs_existing_cluster = bool(request.cluster) or request.watches_services
        if needs_existing_cluster:
            drill = drill.without_preferred_settings()
        try:
            return self.pool.cluster(drill.within(settings))
        except Unsupported as error:
            if self.drill.name not in request.names:
                pytest.skip(f"cannot run on this host: {'; '.join(error.evidence)}")
            raise DrillInconclusive(str(error)) from error
        except KubedrillError as error:
            raise DrillInconclusive(f"{NO_CLUSTER}: {error}", "other") from error

    def _run_on(
        self, drill: Scenario, cluster: Cluster, parts: Parts | None = None
    ) -> tuple[Run, Path]:
        """Run a drill, and return the run and its directory."""
        from kubedrill.drill.faults import user_data
        from kubedrill.drill.run import extension, runner, settings
        from kubedrill.drill.run.safeguards import consent
        from kubedrill.drill.run.twins import shape

        request = self.request
        # Skip the cleanup if the cluster is deleted or restored right after this drill anyway.
        is_last_use = len(self.session.items) == 1 or bool(request.each_cut or self.cut)
        is_only_use = is_last_use and self.pool.will_remove(cluster)
        is_named = request.has_typed_name or request.elsewhere
        is_new = self.pool.has_created(cluster)
        drill = drill if is_named or is_new else consent.with_consent_check(drill)
        # Who sets a twin's nodes asks about another cluster than its source.
        keys = [settings.split_key(pair)[0] for pair in request.settings]
        accepted = (*request.watching.accepted, *shape.list_requested(keys, has_endpoint=False))
        options = extension.RunOptions(
            replace(request.watching, accepted=accepted),
            parts or (runner.WITHOUT_CLEAN_UP if is_only_use else None),
        )
        with (
            user_data.applying(replace(request.data_policy, is_cluster_new=is_new)),
            _inconclusive_without_cluster(),
        ):
            prepared = self.pool.prepare(cluster, request.extensions)
            options = extension.adapt_run(options, [*request.extensions, *prepared])
            return runner.run(
                extension.adapt_drill(drill, prepared),
                cluster,
                self.pool.console,
                parts=options.parts,
                watching=options.watching,
                cluster_flags=options.cluster_flags,
                entry=request.entry,
                on_failure=self._on_failure,
                summary=self.shows_result,
                is_cluster_temporary=self.pool.will_remove(cluster),
            )

    def _apply_consent(self) -> None:
        """Keep a drill without a full undo off the cluster of $KUBEDRILL_NAME."""
        from kubedrill.system.terminal import command_line

        if not self.drill.reuse:
            try:
                self.request = self.request.without_undo()
            except KubedrillError as error:
                raise DrillInconclusive(f"{NO_CLUSTER}: {error}", "other") from error
        # The report's command to repeat the drill must name no cluster that the drill has spared.
        command_line.remember(self.request.command_line)

    def _raise_unless_passed(self, run: Run, directory: Path) -> None:
        """Keep the run for the summary, and turn its verdict into the outcome of this item."""
        self.ended = run, directory
        if run.verdict == "failed":
            raise DrillFailed(f"{run.reason}\nreport: {directory / 'index.html'}")
        if run.verdict == "inconclusive":
            raise DrillInconclusive(f"{run.reason}\nreport: {directory / 'index.html'}", run.cause)

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Return only the reason of a failed drill: a traceback says nothing about a cluster."""
        if isinstance(excinfo.value, DrillFailed | DrillInconclusive):
            text = f"{type(excinfo.value).__doc__}\n{excinfo.value}"
        elif isinstance(excinfo.value, KubedrillError):
            text = str(excinfo.value)
        else:
            text = str(super().repr_failure(excinfo, style))
        return for_display(text)

    def reportinfo(self) -> tuple[Path, None, str]:
        return self.path, None, f"drill {self.drill.name}"


# Options for a shared cluster: the fields of `Elsewhere`.
_OTHER_CLUSTER_OPTIONS = {
    "context": "context of a cluster that kubedrill did not create",
    "kubeconfig": "file with that context",
    "image": "name of the drill's image",
    "pull-secret": "Secret with which nodes pull the image",
    "stop-when": "undo faults when a probe is silent: 'service 10s'",
    "allow": "api, or nodes for drills that break nodes, too",
}
# The pools by the name of their cluster. Drills that ignore $KUBEDRILL_NAME use the pool ''.
_POOLS = pytest.StashKey[dict[str, "Pool"]]()
_HOLDS_DRILLS = pytest.StashKey[dict[Path, bool]]()


class _StoreUnlessEmpty(argparse.Action):
    """Stores an option's value. An empty one would silently choose another cluster or test."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: Any, value: Any, option: str | None = None
    ) -> None:
        if not value.strip():
            parser.error(f"{option} is empty; give it a value, or leave it out")
        setattr(namespace, self.dest, value)


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("kubedrill", "drills on real clusters")
    add_text = partial(group.addoption, action=_StoreUnlessEmpty, default="")
    add_text("--drill-cluster", help="run on the cluster of this name")
    add_text(
        "--drill-from-checkpoint",
        help="restore --drill-cluster to this checkpoint before each drill",
    )
    group.addoption(
        "--drill-fresh",
        action="store_true",
        help="create a new cluster, even if an existing one fits",
    )
    group.addoption(
        "--drill-keep", action="store_true", help="keep the clusters that were created for drills"
    )
    group.addoption("--drill-slow", action="store_true", help="run slow drills, too")
    group.addoption(
        "--drill-show-commands", action="store_true", help="print every command that runs in a node"
    )
    group.addoption(
        "--drill-verbose",
        action="store_true",
        help="also print phases, requirements and all figures",
    )
    group.addoption(
        "--drill-with",
        action="append",
        default=[],
        help="KEY=VALUE: run on clusters with this setting; repeatable",
    )
    group.addoption(
        "--drill-delete-emptydir-data",
        action="store_true",
        help="let drills evict pods that have files in an emptyDir",
    )
    for name, help_text in _OTHER_CLUSTER_OPTIONS.items():
        add_text(f"--drill-{name}", help=help_text)
    add_text("--drill-config", help="file with the settings of new clusters")
    add_text("--drill-endpoint", help="name or directory of the API's load balancer")
    add_text("--drill-fault", help="the only fault that endpoint-failover plays")
    add_text("--drill-runbook", help="the user's runbook, as JSON of `Runbook`")
    add_text("--drill-watching", help="services of the user's, as JSON of `Watching`")
    group.addoption("--drill", action="append", default=[], help="run only this drill; repeatable")


@pytest.hookimpl(wrapper=True)
def pytest_collect_file(
    file_path: Path, parent: pytest.Collector
) -> Generator[None, list[pytest.Collector], list[pytest.Collector]]:
    """Collect the files of directories named scenarios, if these hold drills.

    pytest itself collects the files that are named on its command line.
    """
    collectors = yield
    if not _is_drill_file(file_path) or not _holds_drills(parent.config, file_path.parent):
        return collectors
    discovery.allow_imports(file_path.parent)
    if file_path.parent == discovery.built_in_directory():
        return [OwnDrills.from_parent(parent, path=file_path)]
    if not any(type(collector) is pytest.Module for collector in collectors):
        return [*collectors, pytest.Module.from_parent(parent, path=file_path)]
    return collectors


def pytest_pycollect_makeitem(
    collector: pytest.Module, name: str, obj: object
) -> list[pytest.Item] | None:
    """Make an item of each drill that a module declares."""
    if not isinstance(obj, Scenario):
        return None
    # Collect an imported drill only in its own module, and no drill that a test module defines.
    if obj.body.__module__ != collector.obj.__name__ or not _is_drill_file(collector.path):
        return []
    request = get_request(collector.config)
    if request.names and obj.name not in request.names:
        return []
    return [DrillItem.from_parent(collector, name=obj.name, drill=obj, request=request)]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out built-in drills that the user has replaced, and sort the drills.

    Drills that need hollow nodes come late, because their large cluster keeps running until pytest
    ends. Drills with a runbook come last, because no other drill can use their cluster afterwards.
    """
    drills = [item for item in items if isinstance(item, DrillItem)]
    kept_drills = discovery.without_replaced(drills, lambda item: item.declared_drill)
    replaced_drills = [item for item in drills if item not in kept_drills]
    if replaced_drills:
        config.hook.pytest_deselected(items=replaced_drills)
        items[:] = [item for item in items if item not in replaced_drills]
    items.sort(
        key=lambda item: isinstance(item, DrillItem) and bool(item.drill.needs.get("hollow"))
    )
    items.sort(key=lambda item: isinstance(item, DrillItem) and item.drill.runbook)


def pytest_collection_finish(session: pytest.Session) -> None:
    """If there are drills to run, prepare the pool of clusters, and the clean-up after signals."""
    if not _has_drills(session):
        return
    from kubedrill.drill.run.controllers import audit_log
    from kubedrill.drill.run.pool import Pool
    from kubedrill.system import endings, live_line

    stack = contextlib.ExitStack()
    # Handle termination signals so that faults are still undone and clusters removed.
    stack.enter_context(endings.raising_interrupts())
    session.config.add_cleanup(stack.close)
    request = get_request(session.config)
    # Create clusters with an audit log only if all drills test controllers. Other drills, and the
    # user of a kept cluster, may want to configure their own audit log.
    drills = [item for item in session.items if isinstance(item, DrillItem)]
    all_test_controllers = all(
        item.drill.controllers and not item.request.endpoint for item in drills
    )
    gets_audit_log = all_test_controllers and not (request.keep or request.config)
    # The pool's default advice is a whole command, which would lack these flags.
    has_own_files = request.endpoint or request.runbook
    create_pool = partial(
        Pool,
        plane_files=audit_log.build_cluster_files if gets_audit_log else None,
        fresh=request.fresh,
        keep=request.keep,
        rewinds=bool(request.each_cut),
        show_commands=request.show_commands,
        verbose=request.verbose,
        needs_services=request.needs_users_services,
        has_consent=request.watches_services,
        measures_urls=request.watches_urls,
        instead="use a new cluster: write --fresh in place of --name" if has_own_files else "",
    )
    pool = create_pool(name=request.cluster, checkpoint=request.checkpoint)
    session.stash[_POOLS] = {request.cluster: pool}
    if request.cluster and not request.has_typed_name:
        session.stash[_POOLS][""] = create_pool()
    stack.enter_context(live_line.breaking_silence(pool.console.say))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Report a failed drill or a crash as a failure, and an inconclusive drill as an error.

    The JUnit file gets the same outcomes.
    """
    error = call.excinfo.value if call.excinfo is not None else None
    if isinstance(item, DrillItem) and isinstance(error, DrillFailed | DrillInconclusive):
        # Other programs read these properties from the JUnit file, because texts may change.
        verdict = "failed" if isinstance(error, DrillFailed) else "inconclusive"
        cause = "" if isinstance(error, DrillFailed) else error.cause
        item.user_properties += [
            ("verdict", verdict),
            ("cause", cause),
            ("reason", str(error)),
        ]
    report = yield
    # pytest shows a failure in the setup phase as an error, which sets it apart from a failed
    # drill.
    if isinstance(error, DrillInconclusive) and report.when == "call":
        report.when = "setup"
    return report


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> Iterator[None]:
    """Remove the created clusters, and set an exit status that tells failed from inconclusive."""
    result = yield
    for pool in session.stash.get(_POOLS, {}).values():
        pool.close()
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    is_drill_session = _has_drills(session) or session.config.getoption("--drill")
    if is_drill_session and session.exitstatus == pytest.ExitCode.INTERNAL_ERROR:
        # pytest's status for an internal error is 3, too. A crash of pytest must not look like an
        # inconclusive drill.
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
    elif session.exitstatus == pytest.ExitCode.TESTS_FAILED and _has_drills(session):
        reports_by_outcome = reporter.stats if reporter is not None else {}
        if _is_only_inconclusive(reports_by_outcome):
            session.exitstatus = INCONCLUSIVE
    return result


def _is_only_inconclusive(reports_by_outcome: Mapping[str, Sequence[Any]]) -> bool:
    """Return whether nothing has failed, and all errors are inconclusive drills."""
    errors = reports_by_outcome.get("error", [])
    if not errors or reports_by_outcome.get("failed"):
        return False
    return all(("verdict", "inconclusive") in error.user_properties for error in errors)


def _has_drills(session: pytest.Session) -> bool:
    return any(isinstance(item, DrillItem) for item in getattr(session, "items", []))


def _holds_drills(config: pytest.Config, directory: Path) -> bool:
    """Read a directory once in a session, not once for each of its files."""
    answers = config.stash.setdefault(_HOLDS_DRILLS, {})
    if directory not in answers:
        answers[directory] = discovery.holds_drills(directory)
    return answers[directory]


def _is_drill_file(file: Path) -> bool:
    return (
        file.suffix == ".py"
        and file.parent.name == FOLDER
        and file.name not in ("conftest.py", "__init__.py")
    )
