"""The command `down`. It has a module of its own, so that it imports nothing of a bring-up."""

from __future__ import annotations

from kubedrill.cli.commands.each import for_each
from kubedrill.clusters import cluster
from kubedrill.clusters.down import down as remove
from kubedrill.clusters.down import everything
from kubedrill.errors import NotFound
from kubedrill.terminal import program_name
from kubedrill.terminal.console import Console


def down(console: Console, name: str | None) -> None:
    """Remove a cluster. Without a name, remove all clusters and whatever killed runs left."""
    place = cluster.lab(console)
    place.provider.check()
    if name is None:
        # Remove builders first. One that copied disks for a killed run still uses them, and Docker would refuse to
        # remove these disks.
        place.engine.remove_builders()
        _all_down(console, place)
        console.say("all clusters are removed")
    elif remove(place.provider, name, console):
        console.say(f"{name} is gone")
    else:
        others = place.provider.clusters()
        meant = len(others) == 1 and name == program_name.DEFAULT_CLUSTER
        raise NotFound(
            f"there is no cluster '{name}'",
            evidence=[f"clusters: {', '.join(others) or 'none'}"],
            todo=[f"to delete it with all its data: invoke down --name {others[0]}" if meant else "see: invoke status"],
        )


def _all_down(console: Console, place: cluster.Platform) -> None:
    for_each(
        everything(place.provider),
        lambda name: remove(place.provider, name, console),
        "some clusters could not be removed completely",
        lambda _: "when no other process uses them, run: invoke down --all",
    )
