"""The tasks that explain a running cluster, and `addons`, which changes it."""

from __future__ import annotations

import json
from dataclasses import asdict
from typing import TYPE_CHECKING

from kubedrill import dashboard as board
from kubedrill import inspect
from kubedrill._renamed import moved_names
from kubedrill.clusters import cluster, lifecycle
from kubedrill.clusters.health import outage
from kubedrill.config import spec
from kubedrill.config.parts import fingerprint
from kubedrill.errors import InvalidSpec
from kubedrill.results import stored_words
from kubedrill.system import live_line
from kubedrill.terminal.console import Console, raw


def dashboard(console: Console, name: str, port: str, *, browser: bool) -> None:
    """Serve the live page of a cluster until Ctrl-C."""
    if not port.isdecimal() or int(port) > 65535:
        raise InvalidSpec(
            f"'{port}' is not a port", todo=["use a number up to 65535; 0 takes any free port"]
        )
    platform = cluster.local_platform(console)
    platform.provider.check()
    with live_line.suspended():
        board.show(platform.provider, name, int(port), console.line, browser=browser)


def components(
    console: Console, name: str, node: str | None, component: str, *, as_json: bool, explained: bool
) -> int:
    """Print the components of a cluster; return 1 if one of them is unhealthy, else 0."""
    if component and component not in inspect.NAMES:
        raise InvalidSpec(
            f"there is no component '{component}'{spec.nearest(component, inspect.NAMES)}",
            todo=["see all components: invoke components"],
        )
    platform = cluster.local_platform(console)
    there = cluster.attach(platform.provider, name)
    found = inspect.components_of(there, node)
    shown = [item for item in found if component in ("", item.name)]
    if as_json:
        data = [inspect.as_data(component, explained=explained) for component in shown]
        listed = [asdict(part) for part in there.parts]
        raw(json.dumps({"cluster": name, "components": data, "parts": listed}, indent=1) + "\n")
    else:
        for block in inspect.blocks(
            shown, detailed=bool(node or component or explained), explained=explained
        ):
            if block.heading or block.rows:
                console.line(block.heading)
            if block.rows:
                console.table(block.columns, block.rows)
            for line in block.lines:
                console.line(line)
        if there.parts and not (node or component):
            console.line(f"\nParts of the nodes (in trends: parts={fingerprint(there.parts)})")
            rows = [
                (
                    stored_words.current(part.name),
                    part.version or "-",
                    part.how(),
                    part.digest[:19] or "-",
                )
                for part in there.parts
            ]
            console.table(("part", "version", "origin", "digest"), rows)
    return 0 if all(component.healthy is not False for component in shown) else 1


def addons(console: Console, name: str, *, remove: bool) -> None:
    """Put the add-ons of a cluster under an add-on manager, or remove the manager."""
    from kubedrill.addons import foreign, manager
    from kubedrill.cli.commands.operations import alone, require_healed

    with alone(console, name) as (_, there):
        lifecycle.require_running(there)
        outage.require_api(there)
        require_healed(name)
        foreign.require_no_other_metrics_server(there, removing=remove)
        if remove:
            manager.remove(there, console.say)
        else:
            manager.install(there, console.say)


# A released name that has moved to another module.
_MOVED = {"course": "kubedrill.cli.commands.course"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
