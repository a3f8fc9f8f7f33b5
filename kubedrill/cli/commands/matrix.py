"""The task `invoke matrix`: show the jobs of the nightly run, or run them."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.config import node_settings, versions
from kubedrill.config.spec import nearest
from kubedrill.errors import CommandFailed, InvalidSpec, MissingPrerequisite, NotFound
from kubedrill.host import facts
from kubedrill.host.vms import setup_vms
from kubedrill.images import digest
from kubedrill.images.compiled import components
from kubedrill.matrix import config, durations, last_runs
from kubedrill.matrix import plan as planning
from kubedrill.matrix.config import Table
from kubedrill.matrix.night import Night, Rota
from kubedrill.matrix.plan import SCHEMA, Job, MatrixPlan, Measured, Skipped
from kubedrill.report import combinations
from kubedrill.results import history
from kubedrill.scenario import Scenario, discovery
from kubedrill.system import paths
from kubedrill.terminal.console import Console, raw

# The value of --night for everything at once.
_ALL = "all"


def check_flags(*, plan: str, night: str | None, runs: bool) -> None:
    """Raise InvalidSpec unless the flags that choose jobs go together."""
    if plan and not runs:
        todo = ["invoke matrix --json >FILE, and: invoke matrix --run --plan FILE"]
        raise InvalidSpec("--plan needs --run", todo=todo)
    if night == "":  # an unset variable must not start every job
        raise InvalidSpec(
            "'' is not a night", todo=["write a number, such as --night 1, or --night all"]
        )
    if plan and night:
        todo = ["invoke matrix --night N --json >FILE, and: invoke matrix --run --plan FILE"]
        raise InvalidSpec("--night and --plan cannot be combined", todo=todo)


def show(console: Console, *, shard: str, job: str, as_json: bool, night: str = "") -> int:
    """Print the jobs, their hours, and which drills do not run and why; return 0."""
    if night:
        _show_night(console, night, shard=shard, job=job, as_json=as_json)
        return 0
    table, drills = _load()
    planned = _plan(table, drills)
    jobs = _chosen(planned.jobs, shard, job)
    if as_json:
        raw(json.dumps(as_data(jobs, planned.skipped, _compiler(), table.builds), indent=1) + "\n")
        return 0
    _print_jobs(console, jobs)
    if not shard and not job:
        console.line(_describe_cycle(Rota(table, drills)))
        console.line("\nWhat does not run, and why:")
        console.table(("drill", "where", "why"), skipped_rows(planned.skipped))
    return 0


def _show_night(console: Console, which: str, *, shard: str, job: str, as_json: bool) -> None:
    table, drills = _load()
    night = _night(Rota(table, drills), which)
    jobs = _chosen(night.jobs, shard, job)
    if as_json:
        data = as_data(jobs, planning.plan(table, drills).skipped, _compiler(), table.builds)
        data |= {"slices": night.slices, "hours": round(night.hours, 2)}
        raw(json.dumps(data, indent=1) + "\n")
        return
    _print_jobs(console, jobs)
    if shard or job:
        return
    console.line(f"slices of slow tests: {', '.join(map(str, night.slices)) or 'none'}")
    for turn in night.postponed:
        console.line(f"postponed, because drills take longer than estimated: {turn}")
    console.line()
    console.table(("for", "minutes"), [(what, str(spent)) for what, spent in night.minutes.items()])
    console.line(f"{night.hours:.1f} runner hours in all, if no build is cached")


def _print_jobs(console: Console, jobs: Sequence[Job]) -> None:
    rows = [(job.name, f"{job.minutes:.0f}", ", ".join(job.drills)) for job in jobs]
    console.table(("job", "minutes", "drills"), rows)
    hours = sum(job.minutes for job in jobs) / 60
    console.line(f"{len(jobs)} jobs, {hours:.1f} hours one after another")


def _describe_cycle(rota: Rota) -> str:
    longest = max(rota.night(number).hours for number in range(rota.nights))
    return (
        f"With builds and slow tests: {rota.everything().hours:.1f} runner hours at once, "
        f"or {rota.nights} nights of up to {longest:.1f}"
    )


def run(
    console: Console,
    *,
    shard: str,
    job: str,
    plan: str = "",
    night: str = "",
    ledger: Ledger | None = None,
) -> int:
    """Run jobs on this host, and print a table of their results.

    Args:
        shard: 'K/N', a part of the jobs; '' for all.
        plan: a file that `invoke matrix --json` printed, perhaps on another host; '' to make the
            plan here.
        night: a number or 'all', to run the jobs of that night; '' for all that this host can run.

    Returns:
        The exit status: 0, 1 (a drill failed), 2 (interrupted) or 3 (none failed, one is
        inconclusive).
    """
    from kubedrill.cli.commands import matrix_jobs  # slow to import, and `show` needs none of it

    if plan:
        jobs = _read(Path(plan))
    elif night:
        jobs = _night(Rota(*_load()), night).jobs
    else:
        jobs = _plan(*_load()).jobs
    chosen = _chosen(jobs, shard, job)
    if not any(item.drills for item in chosen):
        # If a run without jobs passed, CI would stay green for ever.
        raise InvalidSpec(
            f"there is nothing to run{f' in part {shard}' if shard else ''}",
            evidence=[f"jobs: {1 if job else len(jobs)}"],
            todo=["use fewer parts, or see the jobs: invoke matrix"],
        )
    return matrix_jobs.run_jobs(console, chosen, ledger or Ledger())


def as_data(
    jobs: Sequence[Job], skipped: Sequence[Skipped], compiler: str, further: Mapping[str, str]
) -> dict[str, Any]:
    """Return the plan as data for CI: jobs as rows of a matrix, builds with their cache keys,
    and what does not run.

    Args:
        further: the Kubernetes minor that a drill needs built besides its cluster's, by the drill's
            name.
    """
    also = {job.name: _also(job, further) for job in jobs}
    needed = {str(job.cell["kubernetes"]) for job in jobs} | {
        minor for minor in also.values() if minor
    }
    keys = {minor: build_key(minor, compiler) for minor in sorted(needed, key=versions.number)}
    newest = versions.newest_minor()
    builds = [
        {"kubernetes": minor, "cache": key, "newest": minor == newest}
        for minor, key in keys.items()
    ]
    return {
        "schema": SCHEMA,
        "jobs": [
            {
                "name": job.name,
                **{key: str(value) for key, value in job.cell.items()},
                "drills": " ".join(job.drills),
                "minutes": job.minutes,
                "cache": keys[str(job.cell["kubernetes"])],
                "also": also[job.name],
                "also_cache": keys.get(also[job.name], ""),
                "groups": [
                    {"settings": dict(group.settings), "drills": list(group.drills)}
                    for group in job.groups
                ],
            }
            for job in jobs
        ],
        "builds": builds,
        "skipped": [
            {"drill": skip.drill, "cluster": dict(skip.cell), "why": skip.why} for skip in skipped
        ],
    }


def build_key(minor: str, compiler: str) -> str:
    """Return the content address of all inputs of a Kubernetes minor's builds,
    including the Go version.
    """
    images = paths.repository() / "images"
    others = {f"kubernetes-{other}" for other in versions.kubernetes_minors() if other != minor}
    directories = sorted(
        path
        for path in (images / "components").iterdir()
        if path.is_dir() and path.name not in others
    )
    recipes = sorted(path for path in images.iterdir() if path.is_file())
    parts = [
        digest.content_address(path.name, digest.of_tree(path))
        for path in [*directories, images / "files"]
    ]
    return digest.content_address(
        minor,
        compiler,
        *parts,
        *(part for path in recipes for part in (path.name, path.read_bytes())),
    )


def skipped_rows(skipped: Sequence[Skipped]) -> list[tuple[str, str, str]]:
    """Return table rows that say which drills do not run, where, and why.

    Drills that do not run on the same clusters for the same reason share a row.
    """
    cells: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    for skip in skipped:
        cells.setdefault((skip.drill, skip.why), []).append(skip.cell)
    drills: dict[tuple[str, str], list[str]] = {}
    for (drill, why), where in cells.items():
        drills.setdefault((_common(where), why), []).append(drill)
    return [(", ".join(names), where, why) for (where, why), names in drills.items()]


def _common(cells: Sequence[Mapping[str, Any]]) -> str:
    """Return the settings that all these clusters share, such as 'controlPlanes 1';
    'everywhere' if there are none.
    """
    common = [
        f"{key} {value}"
        for key, value in cells[0].items()
        if all(cell[key] == value for cell in cells)
    ]
    return ", ".join(common) or "everywhere"


def _compiler() -> str:
    """Return the version of the Go that builds here; '' if Go is missing,
    which `invoke setup` installs.
    """
    try:
        return components.go_version()
    except (MissingPrerequisite, CommandFailed):
        return ""


def _also(job: Job, further: Mapping[str, str]) -> str:
    """Return the Kubernetes minor that a job needs built besides its own; '' if there is none."""
    needed = {further[drill] for drill in job.drills if drill in further} - {
        str(job.cell["kubernetes"])
    }
    return max(needed, default="")


def _read(file: Path) -> Sequence[Job]:
    try:
        return planning.from_data(json.loads(file.read_text()))
    except (OSError, ValueError) as error:
        raise InvalidSpec(
            f"{file} is no plan",
            evidence=[str(error)],
            todo=["create one: invoke matrix --json >FILE"],
        ) from error


def write_combinations(runs: Path) -> Path:
    """Write the page that shows when each combination last ran, and return its path."""
    jobs = planning.plan(*_load()).jobs
    return combinations.write(last_runs.find(jobs, history.read()), runs)


def _load() -> tuple[Table, Sequence[Scenario]]:
    drills = discovery.drills(paths.repository() / "scenarios")
    return config.load(drills=[drill.name for drill in drills]), drills


def _measured() -> Measured:
    return durations.measured(history.read(), history.kind_of_machine(facts.machine()))


def _plan(table: Table, drills: Sequence[Scenario]) -> MatrixPlan:
    """Return the plan of all jobs that this host can run."""
    cannot = setup_vms.unavailable()
    return planning.plan(table, drills, _measured(), {node_settings.VMS: cannot} if cannot else {})


def _night(rota: Rota, which: str) -> Night:
    """Return a night. It has its jobs in VMs also if this host has none: another one runs them."""
    if which == _ALL:
        return rota.everything(_measured())
    if not re.fullmatch(r"[0-9]{1,18}", which):
        todo = [f"write a number, such as --night 1, or --night {_ALL}"]
        raise InvalidSpec(f"'{which}' is not a night", todo=todo)
    return rota.night(int(which), _measured())


def _chosen(jobs: Sequence[Job], shard: str, job: str) -> Sequence[Job]:
    """Return the jobs of a shard, or the job of a name; without either, all jobs."""
    if job:
        found = [item for item in jobs if item.name == job]
        if not found:
            todo = ["invoke matrix", "each night has jobs of its own: invoke matrix --night N"]
            raise NotFound(
                f"there is no job '{job}'{nearest(job, [job.name for job in jobs])}", todo=todo
            )
        jobs = found
    if not shard:
        return jobs
    parts = re.fullmatch(r"([1-9][0-9]*)/([1-9][0-9]*)", shard)
    if not parts or int(parts[1]) > int(parts[2]):
        raise InvalidSpec(
            f"'{shard}' is not a part of the matrix", todo=["write K/N, such as 1/4 to 4/4"]
        )
    return planning.shard(jobs, int(parts[1]), int(parts[2]))
