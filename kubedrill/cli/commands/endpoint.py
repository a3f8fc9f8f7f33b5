"""Check the value of `scenario --endpoint` before anything starts, and show it for `--dry`."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.config import spec
from kubedrill.endpoints import directory, install, layout, passwords
from kubedrill.scenario import Scenario, endpoint_swap
from kubedrill.scenario import settings as cluster_settings
from kubedrill.terminal.console import Console
from kubedrill.terminal.terminal_text import printable


def check(name: str, drills: Sequence[Scenario], known: Sequence[Scenario], settings: Sequence[str]) -> None:
    """Raise if the set-up cannot be mapped, or does not go with the drills or the settings."""
    endpoint_swap.require_takers(drills, known)
    layout.arrange(directory.read(name))
    if name != directory.DEFAULT:
        install.require_possible(spec.load(None, cluster_settings.parse(settings)))


def show(console: Console, name: str) -> None:
    """Print the mapping of a set-up, and the files that nodes would get, without passwords."""
    setup = directory.read(name)
    arranged = layout.arrange(setup)
    lines = [f"the files in {setup.directory}, as they would be in a new cluster in {arranged.addresses.subnet}:"]
    lines += [f"  {line}" for line in arranged.mapping]
    nodes: dict[tuple[str, str], list[str]] = {}
    for host in arranged.hosts:
        for source in host.files.values():
            nodes.setdefault((source.path, source.text), []).append(host.node)
    for (path, text), names in nodes.items():
        lines += ["", f"--- {path} on {', '.join(names)}"]
        lines += passwords.hide_in_file(text).expandtabs().splitlines()
    for line in lines:
        console.line(printable(line))
