"""Run the `rehearse` command from start to finish.

Steps 2 to 5 are repeated for each run: one for the release (`--from`), one for the other events,
and one for each drill. All runs use the same cluster, and their results are merged into one table.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path

from kubedrill.apps.rehearsal.install import adjustments, installation
from kubedrill.apps.rehearsal.install.release import OldVersionCrashed
from kubedrill.apps.rehearsal.install.site import Site, prepare_site
from kubedrill.apps.rehearsal.plan import new_version, preview, rehearsal_plan
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play import drill_player, player
from kubedrill.apps.rehearsal.report import result_files
from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.cluster.firewall import blocked_targets
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.running import conclusion
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.system import dry_run
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.terminal_text import printable


def rehearse(
    settings: Settings,
    drills: Sequence[Scenario],
    console: Console,
    *,
    name: str,
    keep: bool,
    out: Path | None,
    on_failure: OnFailure | None = None,
    show: Callable[[RehearsalResult], None] = lambda _: None,
    prepare: Callable[..., AbstractContextManager[Site]] = prepare_site,
) -> RehearsalResult:
    """Run a rehearsal, and return its result.

    Args:
        name: an existing cluster to use; '' to create one.
        keep: whether to leave a new cluster running.
        out: a directory that gets a copy of the report.
        show: called with the result before the cluster is removed.
        prepare: provides the cluster, as `prepare_site` does.
    """
    plan = rehearsal_plan.read(settings, drills)  # 1. plan
    # Print the plan before anything needs Docker. `prepare` ends a dry run.
    if dry_run.is_on():
        _print_plan(plan, console)
    with (
        result_files.reserve_out_directory(out),
        prepare(plan, console, name=name, keep=keep) as prepared,
    ):
        site = replace(prepared, on_failure=on_failure or OnFailure())
        runs_twice = settings.with_fixes and plan.manifests.has_fixes
        result = _rehearse_once(plan, site, is_last=not runs_twice)
        fixed_result = None
        if runs_twice and result.run.has_cells:
            console.say("the same events again, with the fixes")
            fixed_result = _rehearse_once(plan.with_fixes(), site, is_last=True)
        result = replace(result, adaptations=frozenset(site.adaptations))
        result = result_files.finish_report(plan, result, fixed_result, out, site.pages)
        show(result)
        is_temporary = not (site.kept or site.is_borrowed)
        if site.on_failure.keeps and is_temporary and result.run.verdict != "passed":
            site.keep_failed()
    return result


def _print_plan(plan: RehearsalPlan, console: Console) -> None:
    for heading, lines in preview.describe(plan).items():
        console.line(f"{heading}:")
        for line in lines:
            console.line(f"  {printable(line)}")


def _rehearse_once(plan: RehearsalPlan, site: Site, *, is_last: bool) -> RehearsalResult:
    """Do all runs of a plan. Return the first run's result, with the cells of all runs.

    Args:
        is_last: False if the plan is run again afterwards, with the `checkup` fixes applied.
    """
    results = []
    unplayed = []
    kept_installation = None
    for number, (run_plan, drill) in enumerate(plan.runs):
        remaining_drills = [later for _, later in plan.runs[number:]]
        is_last_run = len(remaining_drills) == 1
        is_shared = _can_share_installation(site, remaining_drills)
        # Skip the removal of the application if the cluster is our own, and no later run reinstalls
        # it.
        leave_in_place = is_last and not site.is_borrowed and (is_shared or is_last_run)
        result, installed = _install_play_and_judge(
            run_plan,
            site,
            drill,
            kept_installation,
            leave_in_place=leave_in_place,
            is_last=is_last_run,
        )
        kept_installation = None
        if leave_in_place and installed:
            kept_installation = installation.keep_for_next_run(installed, result.run)
        has_no_result = result.run.verdict == "inconclusive" and not result.run.has_cells
        if run_plan.upgrade and has_no_result and not plan.settings.event:
            unplayed.append(_omit_release(result))
            continue
        results.append(result)
        is_main_run = run_plan is plan and drill is None
        main_run_has_no_results = is_main_run and not result.run.has_cells
        installation_failed = leave_in_place and not kept_installation
        if main_run_has_no_results or installation_failed:
            break  # the application does not even start
    return _merge_results(results, unplayed)


def _omit_release(result: RehearsalResult) -> Doubt:
    """Return the omission for a release that could not be played.

    It is exempt if the old version has crashed: the pull request that repairs it must pass.
    """
    name = new_version.RELEASE_OMISSION
    reason = result.run.bare_reason
    targets = result.record.blocked
    if targets:
        return Doubt("untested", f"{reason}; {blocked_targets.describe(targets)}", name)
    return Doubt("old-version" if result.old_version_crashed else "untested", reason, name)


def _can_share_installation(site: Site, drills: Sequence[Scenario | None]) -> bool:
    """Return whether these runs can share one installation: all test Kubernetes controllers.

    That needs an audit log that is on from the start: if the API server were restarted between the
    drills to enable it, a drill would miss the controllers' first watches.
    """
    return site.is_audited and all(drill and drill.controllers for drill in drills)


def _merge_results(
    results: Sequence[RehearsalResult], unplayed: Sequence[Doubt]
) -> RehearsalResult:
    """Return the first result, judged together with the later ones. It gets all omissions."""
    first, *later = results
    whole = conclusion.conclude([result.judged for result in results], unplayed)
    return result_files.link_later_runs(replace(first, run=whole.run, record=whole.record), later)


def _install_play_and_judge(
    plan: RehearsalPlan,
    site: Site,
    drill: Scenario | None,
    kept: installation.Installed | None,
    *,
    leave_in_place: bool,
    is_last: bool,
) -> tuple[RehearsalResult, installation.Installed | None]:
    """Install the application, play the events or one drill, and judge and save the result.

    Args:
        kept: the installation from the previous run, to use instead of a new one.
        leave_in_place: whether to leave the application installed.
        is_last: whether this is the plan's last run.

    Returns:
        The result, and the installation; None instead if the application did not start.
    """
    installed = None
    old_version_crashed = False

    def body(lab: Lab) -> object:
        nonlocal installed, old_version_crashed
        lab.record.accept(plan.accepted_omissions)
        try:
            with (
                drill_player.prepare_rehearsal(lab, drill, is_borrowed=site.is_borrowed),
                installation.install(
                    lab, plan, site, kept, leave_in_place=leave_in_place, moves_dns=drill is None
                ) as installed,  # 2. install
            ):
                player.declare_cluster(lab, installed)
                if drill:  # 3. play
                    return drill_player.play(lab, installed, drill, column=drill.name)
                player.play(lab, installed)
                if not leave_in_place:
                    adjustments.begin_clean_up(lab)
                return None
        except OldVersionCrashed:
            old_version_crashed = True
            raise

    scenario = player.wrap_as_scenario(body, drill)
    parts = player.choose_runner_parts(
        drill, deletes_cluster=leave_in_place and is_last and not site.kept
    )
    is_temporary = not (site.kept or site.is_borrowed)
    # `measure` calls `body`, which fills in the variables above, and judges the run (4).
    with site.measure(
        scenario,
        site.cluster,
        site.console,
        parts=parts,
        is_cluster_temporary=is_temporary,
        on_failure=site.on_failure,
        holder="a rehearsal",
    ) as measured:
        judged = measured.judged
        measured.keep(judged.run, judged.record)  # 5. report
        if measured.is_interrupted:
            site.console.line(f"report: {measured.directory / 'index.html'}")
    result = RehearsalResult(judged.run, judged.record, judged.measurements, measured.directory)
    return replace(result, old_version_crashed=old_version_crashed), installed
