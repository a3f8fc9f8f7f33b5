"""The command `rehearse`: check the flags, run a rehearsal, and print its result."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.apps.rehearsal import steps
from kubedrill.apps.rehearsal.plan import rehearsal_plan
from kubedrill.apps.rehearsal.plan.new_version import NothingToRelease
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play.events import EVENTS
from kubedrill.apps.rehearsal.report import result_screen
from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.cluster.config.value_types import suggest_similar
from kubedrill.cluster.loading import cluster_flags
from kubedrill.drill.results.outcomes import EXIT_STATUS, DrillOutcome
from kubedrill.drill.run import Scenario, discovery
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.production.survey import saving
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.terminal_text import printable


def rehearse(
    console: Console,
    settings: Settings,
    *,
    name: str,
    keep: bool,
    on_failure: OnFailure,
    out: str,
    ledger: Ledger,
) -> int:
    """Run a rehearsal, and return the exit status for the manifests without any suggested fixes.

    Args:
        name: an existing cluster to use; '' to create one.
        keep: keep the created cluster afterwards.
        out: a directory for the report; '' for the default location only.
    """
    on_failure.require_terminal()
    if keep and name:
        problem = "--keep is for a new cluster, and the one of --name stays anyway"
        raise InvalidSpec(problem, todo=["leave one out"])
    if name:
        _require_no_new_cluster(settings)
    extra_drills = _find_named_drills(settings.event)
    directory = Path(out) if out else None

    def show(result: RehearsalResult) -> None:
        original_directory = result.original or result.directory
        result_screen.show(result.run, original_directory, console, result.directory)
        ledger.add_run(result.run, result.directory)

    try:
        with _save_twin(settings, console) as with_twin:
            result = steps.rehearse(
                with_twin,
                extra_drills,
                console,
                name=name,
                keep=keep,
                on_failure=on_failure,
                out=directory,
                show=show,
            )
    except NothingToRelease as error:
        # The user asked to rehearse a release, but the files show that it cannot be measured.
        console.line(printable(f"INCONCLUSIVE: {error.what}"))
        ledger.outcomes.append(
            DrillOutcome(rehearsal_plan.EVENTS_RUN_NAME, "inconclusive", reason=error.what)
        )
        return EXIT_STATUS["inconclusive"]
    return EXIT_STATUS[result.run.verdict]


def _require_no_new_cluster(settings: Settings) -> None:
    """Raise if the settings ask for a cluster for which that of `--name` would only stand in."""
    # A rehearsal on the user's cluster has a firewall, too, and takes the workers that are there.
    for field in (*cluster_flags.FLAGS, "twin"):
        if field not in ("reach", "workers") and getattr(settings, field):
            flag = field.replace("_", "-")
            raise InvalidSpec(
                f"--{flag} describes a new cluster, and --name takes one that exists",
                todo=[f"leave out --name, or --{flag} and its key in the file"],
            )


@contextlib.contextmanager
def _save_twin(settings: Settings, console: Console) -> Iterator[Settings]:
    """Yield the settings, with a temporary saved twin in the place of `--like`."""
    if not settings.like:
        yield settings
        return
    with saving.save_temporarily(settings.like, console.say) as directory:
        yield replace(settings, like="", twin=str(directory))


def _describe_events() -> str:
    usual_events = [name for name, event in EVENTS.items() if not event.needs_old_version]
    release_events = [name for name in EVENTS if name not in usual_events]
    return f"events: {', '.join(usual_events)}; with --from, also {' and '.join(release_events)}"


def _find_named_drills(events: Sequence[str]) -> list[Scenario]:
    """Return the drills that `--event` names besides the events of a rehearsal."""
    drill_names = [name for name in dict.fromkeys(events) if name not in EVENTS]
    if not drill_names:
        return []
    drill_by_name = {drill.name: drill for drill in discovery.load_drills(discovery.folders())}
    for name in drill_names:
        if name not in drill_by_name:
            guess = suggest_similar(name, [*EVENTS, *drill_by_name])
            raise InvalidSpec(
                f"there is no event or drill '{name}'{guess}",
                todo=[_describe_events(), "see all drills: kubedrill scenario --list"],
            )
        if drill_by_name[name].runbook:  # it runs a user's script, whose changes are permanent
            command = f"kubedrill scenario {name} --name CLUSTER --service NAMESPACE/NAME"
            todo = [f"run it as a drill: {command}"]
            raise InvalidSpec(f"{name} has no undo, so it cannot be an event", todo=todo)
    return [drill_by_name[name] for name in drill_names]
