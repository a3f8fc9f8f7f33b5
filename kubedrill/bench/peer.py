"""Benchmark kubedrill against another tool, the "peer": `kubedrill bench --peer kind`.

The two tools are measured alternately, so that disturbances of the machine affect both alike.
"""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from kubedrill.bench import application, compare, images, measure
from kubedrill.bench.figures import (
    Figure,
    ResourceUsage,
    build_cluster_figures,
    build_figure,
    merge_by_figure,
    time_call,
)
from kubedrill.bench.user_commands import UserCommands
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.images import build
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console

PEERS = ("kind",)
DEFAULT_GROUPS = ("small", "large")
# The target for kubedrill's time to create a 1+2 or 3+2 cluster, as a share of kind's time.
BRING_UP_GOAL = "at most 0.4"
# Targets for the ratio of kubedrill's value to the peer's, by the prefix of the figure's name.
GOALS = {
    "up 1+2": BRING_UP_GOAL,
    "up 3+2": BRING_UP_GOAL,
    application.TOTAL_FIGURE_NAME: "at most 0.55",
    application.WITH_APPLY_FIGURE_NAME: "at most 0.5",
    images.LOADING_FIGURE_NAME: "at most 0.4",
    images.TOTAL_FIGURE_NAME: "at most 0.5",
    "down": "at most 1",
}


class Side(Protocol):
    """One of the two tools that are compared."""

    @property
    def kubeconfig(self) -> Path:
        """The kubeconfig that the tool writes."""
        ...

    def create(self, control_planes: int, workers: int) -> None:
        """Create a cluster, and return when the tool's own command does."""
        ...

    def up(self, control_planes: int, workers: int) -> None:
        """Create a cluster, and wait until all nodes are Ready and CoreDNS is available."""
        ...

    def load(self, names: Sequence[str]) -> None:
        """Load images from Docker into all nodes."""
        ...

    def used(self) -> ResourceUsage:
        """Return the memory and disk that the cluster's nodes use."""
        ...

    def down(self) -> None:
        """Remove the cluster."""
        ...


@dataclass(frozen=True)
class KubedrillSide:
    """kubedrill as a `Side`. Its nodes get the same binaries, from conda-forge, as the peer's."""

    commands: UserCommands

    @property
    def kubeconfig(self) -> Path:
        return self.commands.kubeconfig

    def create(self, control_planes: int, workers: int) -> None:
        """Create a cluster with `kubedrill up`, which returns when the cluster is ready."""
        self.up(control_planes, workers)

    def up(self, control_planes: int, workers: int) -> None:
        self.commands.up(control_planes, workers, "--source", build.CONDA_FORGE)

    def create_with_application(self, control_planes: int, workers: int) -> None:
        """Create a cluster with `kubedrill up --apply`, and wait until the application responds."""
        file = self.kubeconfig.with_name("application.yaml")
        file.write_text(application.build_manifest())
        self.commands.up(
            control_planes, workers, "--source", build.CONDA_FORGE, "--apply", str(file)
        )
        application.start(self.kubeconfig, applied=True)

    def load(self, names: Sequence[str]) -> None:
        self.commands.load(names)

    def used(self) -> ResourceUsage:
        return measure.measure_usage(self.commands.nodes())

    def down(self) -> None:
        """Remove the cluster with `kubedrill down`. If that fails, remove what is left."""
        try:
            self.commands.down()
        except BaseException:
            self.commands.remove()
            raise


def choose_groups(only: str) -> dict[str, tuple[int, int]]:
    """Return the groups to measure, each with its numbers of control planes and workers.

    Args:
        only: the name of one group; '' for the default groups.
    """
    if only and only not in measure.SIZES:
        raise InvalidSpec(
            "peers are not measured with a cluster of size "
            f"'{only}'{did_you_mean(only, tuple(measure.SIZES))}",
            evidence=[f"sizes: {', '.join(measure.SIZES)}"],
        )
    groups = [only] if only else DEFAULT_GROUPS
    sizes = {group: measure.SIZES[group] for group in groups}
    return {group: (size.control_planes, size.workers) for group, size in sizes.items()}


def measure_alternately(
    ours: Side, peer: Side, group: str, runs: int, console: Console
) -> tuple[list[Figure], list[Figure]]:
    """Measure one group with both tools alternately, and return our figures and the peer's."""
    our_runs = []
    peer_runs = []
    for number in range(1, runs + 1):
        title = f"run {number} of {runs}"
        our_runs.append(_measure_once(ours, group, console, f"{title}, kubedrill"))
        peer_runs.append(_measure_once(peer, group, console, f"{title}, the peer"))
    return merge_by_figure(our_runs), merge_by_figure(peer_runs)


def _measure_once(side: Side, group: str, console: Console, title: str) -> list[Figure]:
    # Flush the disk first. The previous cluster may have left gigabytes of unwritten data (kind's
    # images), which would slow down this measurement.
    os.sync()
    if group == application.GROUP:
        figures = _measure_application(side)
    elif group == images.GROUP:
        figures = _measure_images(side)
    else:
        figures = _measure_cluster(side, group)
    times = [f"{figure.what}: {figure.median:.1f} s" for figure in figures if figure.unit == "s"]
    console.say(f"{title}: {', '.join(times)}")
    return figures


def list_rows(ours: Sequence[Figure], peer: Sequence[Figure]) -> list[tuple[str, ...]]:
    """Return table rows that show both sides. The ratio is our median divided by the peer's."""
    comparisons = compare.compare(peer, ours)
    table: list[tuple[str, ...]] = []
    for our_figure, peer_figure, comparison in zip(ours, peer, comparisons, strict=True):
        row = (
            our_figure.what,
            *_format_median_and_spread(our_figure),
            *_format_median_and_spread(peer_figure),
            "" if comparison.ratio is None else f"{comparison.ratio:.2f}",
            comparison.word,
            _find_goal(our_figure.what),
            compare.describe_steal_time(our_figure, peer_figure, ("kubedrill", "the peer")),
        )
        table.append(row)
    return table


def _find_goal(figure_name: str) -> str:
    for prefix, goal in GOALS.items():
        if figure_name.startswith(prefix):
            return goal
    return ""


def prefix_names(peer: str, figures: Sequence[Figure]) -> list[Figure]:
    """Prefix the peer's figures with its name, so that they can be saved beside kubedrill's.

    Their goals are cleared, since those apply only to kubedrill.
    """
    return [replace(figure, what=f"{peer}: {figure.what}", goal="") for figure in figures]


def _measure_cluster(side: Side, group: str) -> list[Figure]:
    """Create and remove one cluster."""
    control_planes, workers, goal = measure.SIZES[group]
    up = time_call(lambda: side.up(control_planes, workers))
    try:
        usage = side.used()
        idle = measure.measure_idle_cpu(group)
    finally:
        down = time_call(side.down)
    return build_cluster_figures(f"{control_planes}+{workers}", [up], [down], [usage], goal, idle)


def _measure_application(side: Side) -> list[Figure]:
    """Create one cluster, start an application there, and remove the cluster."""
    control_planes, workers, _ = measure.SIZES[application.GROUP]
    up = time_call(lambda: side.create(control_planes, workers))
    try:
        started = time_call(lambda: application.start(side.kubeconfig))
    finally:
        side.down()
    total, after_creation = application.build_figures(
        f"{control_planes}+{workers}", [up], [started]
    )
    # The third figure measures `up --apply`, which applies the application during the creation. The
    # peer has no such option, so its ordinary total is used for that figure, too.
    if not isinstance(side, KubedrillSide):
        return [total, after_creation, replace(total, what=application.WITH_APPLY_FIGURE_NAME)]
    try:
        with_apply = time_call(lambda: side.create_with_application(control_planes, workers))
    finally:
        side.commands.remove()
    return [
        total,
        after_creation,
        build_figure(application.WITH_APPLY_FIGURE_NAME, "s", [with_apply]),
    ]


def _measure_images(side: Side) -> list[Figure]:
    """Create one cluster, load images, start their pods, and remove the cluster."""
    control_planes, workers, _ = measure.SIZES[images.GROUP]
    up = time_call(lambda: side.create(control_planes, workers))
    try:
        return images.measure(up, side.load, side.kubeconfig)
    finally:
        side.down()


def _format_median_and_spread(figure: Figure) -> tuple[str, str]:
    return f"{figure.median:.1f} {figure.unit}", f"{figure.low:.1f} to {figure.high:.1f}"
