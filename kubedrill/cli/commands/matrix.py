"""The task `invoke matrix`: show the jobs of the nightly run, or run them."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.config import node_settings, versions
from kubedrill.config.spec import nearest
from kubedrill.errors import CommandFailed, InvalidSpec, MissingPrerequisite, NotFound
from kubedrill.host import facts, setup_vms
from kubedrill.images import components, digest
from kubedrill.matrix import config, durations
from kubedrill.matrix import plan as planning
from kubedrill.matrix import run as running
from kubedrill.matrix.plan import SCHEMA, Job, Plan, Skipped
from kubedrill.results import history
from kubedrill.scenario import discovery
from kubedrill.system import paths
from kubedrill.terminal.console import Console, raw


def show(console: Console, *, shard: str, job: str, as_json: bool) -> int:
    """Print the jobs, and which drills do not run and why; return 0."""
    planned, further = _plan()
    jobs = _chosen(planned.jobs, shard, job)
    if as_json:
        raw(json.dumps(as_data(jobs, planned.skipped, _compiler(), further), indent=1) + "\n")
        return 0
    console.table(
        ("job", "minutes", "drills"), [(one.name, f"{one.minutes:.0f}", ", ".join(one.drills)) for one in jobs]
    )
    console.line(f"{len(jobs)} jobs, {sum(one.minutes for one in jobs) / 60:.1f} hours one after another")
    if not shard and not job:
        console.line("\nWhat does not run, and why:")
        console.table(("drill", "where", "why"), skipped_rows(planned.skipped))
    return 0


def run(console: Console, *, shard: str, job: str, plan: str = "") -> int:
    """Run jobs on this computer, and print a table of their results.

    Args:
        shard: 'K/N', a part of the jobs; '' for all.
        plan: a file that `invoke matrix --json` printed, perhaps on another computer; '' to make the plan here.

    Returns:
        The exit status: 0, 1 (a drill failed) or 3 (none failed, one is inconclusive).

    Raises:
        InvalidSpec: the file is not a plan, or there is no job to run.
    """
    jobs = _read(Path(plan)) if plan else _plan()[0].jobs
    chosen = _chosen(jobs, shard, job)
    if not chosen:
        # If a run without jobs passed, CI would stay green for ever.
        raise InvalidSpec(
            f"there is nothing to run{f' in part {shard}' if shard else ''}",
            evidence=[f"jobs: {1 if job else len(jobs)}"],
            todo=["use fewer parts, or see the jobs: invoke matrix"],
        )
    results = running.run(chosen, console.say)
    console.line()
    rows = [(one.job, one.drill, one.outcome, f"{one.seconds:.0f} s", one.reason) for one in results]
    console.table(("job", "drill", "verdict", "took", "why"), rows)
    counts = {kind: sum(one.outcome == kind for one in results) for kind in ("passed", "failed", "inconclusive")}
    console.line(", ".join(f"{count} {kind}" for kind, count in counts.items()))
    return running.exit_status(results)


def as_data(
    jobs: Sequence[Job], skipped: Sequence[Skipped], compiler: str, further: Mapping[str, str]
) -> dict[str, Any]:
    """Return the plan as data for CI: jobs as rows of a matrix, builds with their cache keys, and what does not run.

    Args:
        further: the Kubernetes minor that a drill needs built besides its cluster's, by the drill's name.
    """
    also = {one.name: _also(one, further) for one in jobs}
    needed = {str(one.cell["kubernetes"]) for one in jobs} | {minor for minor in also.values() if minor}
    keys = {minor: build_key(minor, compiler) for minor in sorted(needed, key=versions.number)}
    newest = versions.newest_minor()
    builds = [{"kubernetes": minor, "cache": key, "newest": minor == newest} for minor, key in keys.items()]
    return {
        "schema": SCHEMA,
        "jobs": [
            {
                "name": one.name,
                **{key: str(value) for key, value in one.cell.items()},
                "drills": " ".join(one.drills),
                "minutes": one.minutes,
                "cache": keys[str(one.cell["kubernetes"])],
                "also": also[one.name],
                "also_cache": keys.get(also[one.name], ""),
                "groups": [{"settings": dict(each.settings), "drills": list(each.drills)} for each in one.groups],
            }
            for one in jobs
        ],
        "builds": builds,
        "skipped": [{"drill": one.drill, "cluster": dict(one.cell), "why": one.why} for one in skipped],
    }


def build_key(minor: str, compiler: str) -> str:
    """Return the content address of all inputs of a Kubernetes minor's builds, including the Go version."""
    images = paths.repository() / "images"
    others = {f"kubernetes-{other}" for other in versions.kubernetes_minors() if other != minor}
    folders = sorted(path for path in (images / "components").iterdir() if path.is_dir() and path.name not in others)
    recipes = sorted(path for path in images.iterdir() if path.is_file())
    parts = [digest.content_address(path.name, digest.of_tree(path)) for path in [*folders, images / "files"]]
    return digest.content_address(
        minor, compiler, *parts, *(part for path in recipes for part in (path.name, path.read_bytes()))
    )


def skipped_rows(skipped: Sequence[Skipped]) -> list[tuple[str, str, str]]:
    """Return table rows that say which drills do not run, where, and why.

    Drills that do not run on the same clusters for the same reason share a row.
    """
    cells: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    for one in skipped:
        cells.setdefault((one.drill, one.why), []).append(one.cell)
    drills: dict[tuple[str, str], list[str]] = {}
    for (drill, why), where in cells.items():
        drills.setdefault((_common(where), why), []).append(drill)
    return [(", ".join(names), where, why) for (where, why), names in drills.items()]


def _common(cells: Sequence[Mapping[str, Any]]) -> str:
    """Return the settings that all these clusters share, such as 'controlPlanes 1'; 'everywhere' if there are none."""
    common = [f"{key} {value}" for key, value in cells[0].items() if all(cell[key] == value for cell in cells)]
    return ", ".join(common) or "everywhere"


def _compiler() -> str:
    """Return the version of the Go that builds here; '' if Go is missing, which `invoke setup` installs."""
    try:
        return components.go_version()
    except (MissingPrerequisite, CommandFailed):
        return ""


def _also(job: Job, further: Mapping[str, str]) -> str:
    """Return the Kubernetes minor that a job needs built besides its own; '' if there is none."""
    needed = {further[drill] for drill in job.drills if drill in further} - {str(job.cell["kubernetes"])}
    return max(needed, default="")


def _read(file: Path) -> Sequence[Job]:
    try:
        return planning.from_data(json.loads(file.read_text()))
    except (OSError, ValueError) as error:
        raise InvalidSpec(
            f"{file} is no plan", evidence=[str(error)], todo=["create one: invoke matrix --json >FILE"]
        ) from error


def _plan() -> tuple[Plan, Mapping[str, str]]:
    """Return the plan, and the further Kubernetes minors that some drills need built."""
    drills = discovery.drills(paths.repository() / "scenarios")
    measured = durations.measured(history.read(), history.kind_of_machine(facts.machine()))
    asked = config.load(drills=[drill.name for drill in drills])
    cannot = setup_vms.unavailable()
    return planning.plan(asked, drills, measured, {node_settings.VMS: cannot} if cannot else {}), asked.builds


def _chosen(jobs: Sequence[Job], shard: str, job: str) -> Sequence[Job]:
    """Return the jobs of a shard, or the job of a name; without either, all jobs.

    Raises:
        InvalidSpec: the shard is not K/N.
        NotFound: the job does not exist.
    """
    if job:
        found = [one for one in jobs if one.name == job]
        if not found:
            raise NotFound(f"there is no job '{job}'{nearest(job, [one.name for one in jobs])}", todo=["invoke matrix"])
        jobs = found
    if not shard:
        return jobs
    parts = re.fullmatch(r"([1-9][0-9]*)/([1-9][0-9]*)", shard)
    if not parts or int(parts[1]) > int(parts[2]):
        raise InvalidSpec(f"'{shard}' is not a part of the matrix", todo=["write K/N, such as 1/4 to 4/4"])
    return planning.shard(jobs, int(parts[1]), int(parts[2]))
