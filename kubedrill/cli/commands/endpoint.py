"""Check the value of `scenario --endpoint` before anything starts, and show it for `--dry`."""

from __future__ import annotations

import math
from collections.abc import Sequence

from kubedrill.config import spec_loader
from kubedrill.endpoints import causes, directory, install, layout, passwords
from kubedrill.endpoints.layout import Layout
from kubedrill.errors import InvalidSpec
from kubedrill.scenario import Scenario, endpoint_swap
from kubedrill.scenario import settings as cluster_settings
from kubedrill.terminal.terminal_text import printable

_DRILL = "endpoint-failover"


def check(
    name: str, drills: Sequence[Scenario], known: Sequence[Scenario], settings: Sequence[str]
) -> None:
    """Raise if the set-up cannot be mapped, or does not go with the drills or the settings."""
    endpoint_swap.require_takers(drills, known)
    layout.arrange(directory.read(name))
    if name != directory.DEFAULT:
        install.require_possible(spec_loader.load(None, cluster_settings.parse(settings)))


def check_fault(fault: str, drills: Sequence[str], setups: Sequence[str]) -> None:
    """Raise InvalidSpec unless the drills can play the fault of `--fault` on each set-up."""
    if set(drills) != {_DRILL}:
        raise InvalidSpec(f"--fault works only with {_DRILL}", todo=["name that drill alone"])
    for name in setups:
        arranged = layout.arrange(directory.read(name or directory.DEFAULT))
        if fault not in (faults := causes.list_faults(arranged)):
            what = f"the set-up {arranged.name} has no fault '{fault}'"
            raise InvalidSpec(what, todo=[f"name one of these: {', '.join(faults)}"])
        if faults[fault] is causes.Harm.PROXY_DIES and not arranged.floating:
            what = f"the proxy of {arranged.name} has no standby, so there is no failover to judge"
            raise InvalidSpec(what, todo=["name another fault, or leave out --fault"])


def describe(name: str) -> list[str]:
    """Return the files that nodes would get, without passwords, the mapping,
    and the predictions.
    """
    setup = directory.read(name)
    arranged = layout.arrange(setup)
    lines = [
        f"the files in {setup.directory}, "
        f"as they would be in a new cluster in {arranged.addresses.subnet}:"
    ]
    nodes: dict[tuple[str, str], list[str]] = {}
    for host in arranged.hosts:
        for source in host.files.values():
            nodes.setdefault((source.path, source.text), []).append(host.node)
    for (path, text), names in nodes.items():
        lines += ["", f"--- {path} on {', '.join(names)}"]
        lines += passwords.hide_in_file(text).expandtabs().splitlines()
    lines += ["", "the mapping:", *(f"  {line}" for line in arranged.mapping)]
    return [printable(line) for line in [*lines, "", *_describe_predictions(arranged)]]


def _describe_predictions(arranged: Layout) -> list[str]:
    """Return how long new connections would fail after each fault, and the advice."""
    lines = ["a prediction from the timers, not a measurement; new connections would fail:"]
    for fault, harm in causes.list_faults(arranged).items():
        times = causes.predict(arranged, harm)
        seconds = max(time.seconds or 0 for time in times)
        words = {0: "only if they are under way", math.inf: "until the fault ends"}
        duration = words.get(seconds, f"for up to {seconds:.1f} s")
        if any(time.seconds is None for time in times):
            duration = "unknown: that depends on what your script does"
        if arranged.floating and causes.explain_holders(arranged) != causes.UNKNOWN:
            duration = "unknown: several nodes would hold the address"
        lines.append(f"  {fault:12}{duration}")
    if not arranged.floating:
        lines.append(
            "  'power' means a control plane's. "
            "The proxy has no standby, so its own loss is not judged"
        )
    if advice := causes.list_causes(arranged):
        lines += ["", "causes, and what to change on each node:"]
    return lines + [f"  {cause}" for cause in advice]
