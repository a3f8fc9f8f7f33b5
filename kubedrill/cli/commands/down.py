"""The command `down`. It has a module of its own, so that it imports nothing of a bring-up."""

from __future__ import annotations

from kubedrill.cli.commands.each import for_each
from kubedrill.clusters import cluster
from kubedrill.clusters.down import down as remove
from kubedrill.clusters.down import everything
from kubedrill.errors import NotFound
from kubedrill.system import dry_run
from kubedrill.terminal import program_name
from kubedrill.terminal.console import Console


def down(console: Console, name: str | None, *, ignore_not_found: bool = False) -> None:
    """Remove a cluster. Without a name, remove all clusters and whatever killed runs left."""
    platform = cluster.local_platform(console)
    platform.provider.check()
    if name is None:
        _remove_all(console, platform)
    elif remove(platform.provider, name, console):
        console.say(f"{name} is gone")
    elif ignore_not_found:
        console.say(f"there is no cluster '{name}'; nothing was removed")
    else:
        existing = platform.provider.clusters()
        advice = "see: invoke status"
        if len(existing) == 1 and name == program_name.DEFAULT_CLUSTER:
            advice = f"to delete it with all its data: invoke down --name {existing[0]}"
        raise NotFound(
            f"there is no cluster '{name}'",
            evidence=[f"clusters: {', '.join(existing) or 'none'}"],
            todo=[advice],
        )


def _remove_all(console: Console, platform: cluster.Platform) -> None:
    if dry_run.is_on():
        names = ", ".join(everything(platform.provider)) or "none"
        dry_run.stop_before_change(details=[f"clusters: {names}"])
    # Remove builders first. One that copied disks for a killed run still uses them, and Docker
    # would refuse to remove these disks.
    platform.docker.remove_builders()
    _remove_clusters(console, platform)
    console.say("all clusters are removed")


def _remove_clusters(console: Console, platform: cluster.Platform) -> None:
    for_each(
        everything(platform.provider),
        lambda name: remove(platform.provider, name, console),
        "some clusters could not be removed completely",
        lambda _: "when no other process uses them, run: invoke down --all",
    )
