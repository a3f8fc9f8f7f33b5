"""Validate `scenario --endpoint` and `--fault` in advance, and explain them for `--dry`."""

import math
from collections.abc import Sequence
from pathlib import Path

from kubedrill.drill.run import Scenario
from kubedrill.production.endpoint import causes, directory, endpoint_swap, install, layout, mapping
from kubedrill.production.endpoint.layout import Layout
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.terminal_text import printable

# The only drill that accepts `--fault`.
DRILL_WITH_FAULT_FLAG = "endpoint-failover"


def check(
    name: str,
    drills: Sequence[Scenario],
    all_drills: Sequence[Scenario],
    settings: Sequence[str],
    config: Path | None = None,
) -> None:
    """Raise if a set-up is invalid, or incompatible with the drills or the cluster's settings.

    Args:
        name: the value of `--endpoint`.
        drills: the drills that will run.
        settings: the values of `--setting`.
    """
    endpoint_swap.require_endpoint_support(drills, all_drills)
    layout.arrange(directory.read(name))  # raises if the set-up cannot be mapped to a cluster
    if name != directory.DEFAULT:
        for drill in drills:
            chosen = drill.read_settings(config, settings)
            install.require_supported_cluster(drill.within(chosen).spec("drill"))


def check_fault(fault: str, drills: Sequence[str], setups: Sequence[str]) -> None:
    """Raise InvalidSpec unless the drills can inject the fault of `--fault` into each set-up.

    Args:
        setups: the names of the set-ups; '' stands for the default one.
    """
    if set(drills) != {DRILL_WITH_FAULT_FLAG}:
        raise InvalidSpec(
            f"--fault works only with {DRILL_WITH_FAULT_FLAG}", todo=["name that drill alone"]
        )
    for name in setups:
        setup_layout = layout.arrange(directory.read(name or directory.DEFAULT))
        faults = causes.list_faults(setup_layout)
        if fault not in faults:
            problem = f"the set-up {setup_layout.name} has no fault '{fault}'"
            raise InvalidSpec(problem, todo=[f"name one of these: {', '.join(faults)}"])
        if faults[fault] is causes.Harm.PROXY_DIES and not setup_layout.floating:
            raise InvalidSpec(
                f"the proxy of {setup_layout.name} has no standby, "
                "so there is no failover to judge",
                todo=["name another fault, or leave out --fault"],
            )


def describe(name: str) -> list[str]:
    """Return lines with the changes to a set-up's files, its mapping, and predicted outages."""
    setup = directory.read(name)
    setup_layout = layout.arrange(setup)
    lines = [
        f"what would change in the files of {setup.directory}, "
        f"for a new cluster in {setup_layout.addresses.subnet}:",
        *_describe_changes(setup_layout),
    ]
    lines += ["", "the mapping:", *(f"  {line}" for line in setup_layout.mapping)]
    lines += ["", *_describe_predictions(setup_layout)]
    return [printable(line) for line in lines]


def _describe_changes(setup_layout: Layout) -> list[str]:
    """Return a line for each replaced word. Any other text of a file may be a token."""
    nodes_by_change: dict[mapping.ChangedWord, list[str]] = {}
    for host in setup_layout.hosts:
        for change in dict.fromkeys(host.changes):
            nodes_by_change.setdefault(change, []).append(host.node)
    lines = []
    for (path, line, old, new), nodes in sorted(nodes_by_change.items()):
        where = "" if len(nodes) == len(setup_layout.hosts) else f" (on {', '.join(nodes)})"
        lines.append(f"  {path}:{line}: {old} -> {new}{where}")
    return lines or ["  nothing"]


def _describe_predictions(setup_layout: Layout) -> list[str]:
    """Return lines that predict the outage after each fault, and advise how to shorten it."""
    lines = ["a prediction from the timers, not a measurement; new connections would fail:"]
    for fault, harm in causes.list_faults(setup_layout).items():
        lines.append(f"  {fault:12}{_describe_outage(setup_layout, harm)}")
    if not setup_layout.floating:
        lines.append(
            "  'power' means a control plane's. "
            "The proxy has no standby, so its own loss is not judged"
        )
    advice = causes.list_causes(setup_layout)
    if advice:
        lines += ["", "causes, and what to change on each node:"]
    return lines + [f"  {cause}" for cause in advice]


def _has_multiple_holders(setup_layout: Layout) -> bool:
    """Return whether some setting would make several nodes hold the virtual IP at once."""
    if not setup_layout.floating:
        return False
    return causes.explain_multiple_holders(setup_layout) != causes.UNKNOWN_CAUSE


def _describe_outage(setup_layout: Layout, harm: causes.Harm) -> str:
    """Return the predicted outage in words that complete 'new connections would fail ...'."""
    predictions = causes.predict(setup_layout, harm)
    if _has_multiple_holders(setup_layout):
        return "unknown: several nodes would hold the address"
    if any(prediction.seconds is None for prediction in predictions):
        return "unknown: that depends on what your script does"
    seconds = max(prediction.seconds or 0 for prediction in predictions)
    if seconds == 0:
        return "only if they are under way"
    if seconds == math.inf:
        return "until the fault ends"
    return f"for up to {seconds:.1f} s"
