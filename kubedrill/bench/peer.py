"""Measure kubedrill and another tool in turn, so that the same disturbances affect both."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from kubedrill.bench import application, compare, images, measure
from kubedrill.bench.figures import Figure, Used, figure, of_cluster, timed, together
from kubedrill.bench.user_commands import Fresh
from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.images import build
from kubedrill.terminal.console import Console

PEERS = ("kind",)
# Sizes that are measured if none is named.
USUAL = ("small", "large")
# Share of kind's time that a bring-up may take, for 1+2 and for 3+2.
GOAL = "at most 0.45"
# Goals for the ratio, by the beginning of the figure's name.
GOALS = {
    "up 1+2": GOAL,
    "up 3+2": GOAL,
    application.WHAT: "at most 0.55",
    application.EARLY: "at most 0.5",
    images.LOADING: "at most 0.4",
    images.TOTAL: "at most 0.5",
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
        """Load images of Docker's into all nodes."""
        ...

    def used(self) -> Used:
        """Return the memory and disk that the cluster's nodes use."""
        ...

    def down(self) -> None:
        """Remove the cluster."""
        ...


@dataclass(frozen=True)
class Ours:
    """kubedrill, run by its commands like the peer. Nodes have the same programs as the peer's."""

    fresh: Fresh

    @property
    def kubeconfig(self) -> Path:
        """The kubeconfig that `kubedrill up` writes."""
        return self.fresh.kubeconfig

    def create(self, control_planes: int, workers: int) -> None:
        """Create a cluster with `kubedrill up`, which returns when the cluster is ready."""
        self.up(control_planes, workers)

    def up(self, control_planes: int, workers: int) -> None:
        """Create a cluster with `kubedrill up`."""
        self.fresh.up(control_planes, workers, "--source", build.CONDA_FORGE)

    def with_application(self, control_planes: int, workers: int) -> None:
        """Create a cluster with `kubedrill up --apply`,
        and wait for the application's first answer.
        """
        file = self.kubeconfig.with_name("application.yaml")
        file.write_text(application.manifest())
        self.fresh.up(control_planes, workers, "--source", build.CONDA_FORGE, "--apply", str(file))
        application.start(self.kubeconfig, applied=True)

    def load(self, names: Sequence[str]) -> None:
        """Load images with `kubedrill load`."""
        self.fresh.load(names)

    def used(self) -> Used:
        """Return the memory and disk that the nodes use."""
        return measure.used(self.fresh.nodes())

    def down(self) -> None:
        """Remove the cluster with `kubedrill down`. If that fails, remove what is left."""
        try:
            self.fresh.down()
        except BaseException:
            self.fresh.remove()
            raise


def sizes(only: str) -> dict[str, tuple[int, int]]:
    """Return the control planes and workers of each size to measure, by group.

    Args:
        only: one group; '' for 1+2 and 3+2.
    """
    if only and only not in measure.SIZES:
        raise InvalidSpec(
            "peers are not measured with a cluster of size "
            f"'{only}'{nearest(only, tuple(measure.SIZES))}",
            evidence=[f"sizes: {', '.join(measure.SIZES)}"],
        )
    return {group: measure.SIZES[group][:2] for group in ([only] if only else USUAL)}


def in_turn(
    ours: Side, peer: Side, group: str, runs: int, console: Console
) -> tuple[list[Figure], list[Figure]]:
    """Create and remove clusters of one size, in turn ours and the peer's,
    and return the figures of both.
    """
    taken: tuple[list[list[Figure]], list[list[Figure]]] = ([], [])
    for number in range(runs):
        for name, side, into in zip(("kubedrill", "the peer"), (ours, peer), taken, strict=True):
            # The cluster before this one may have left data to write to the disk (kind's images are
            # gigabytes). Write them now, so that they do not slow this one.
            os.sync()
            take = {application.GROUP: _application, images.GROUP: _images}.get(group)
            into.append(take(side) if take else _cluster(side, group))
            times = ", ".join(
                f"{figure.what}: {figure.median:.1f} s" for figure in into[-1] if figure.unit == "s"
            )
            console.say(f"run {number + 1} of {runs}, {name}: {times}")
    mine, theirs = (list(map(together, zip(*side, strict=True))) for side in taken)
    return mine, theirs


def rows(ours: Sequence[Figure], peer: Sequence[Figure]) -> list[tuple[str, ...]]:
    """Return table rows that show both sides. The ratio is our median divided by the peer's."""
    compared = compare.compare(peer, ours)
    return [
        (
            comparison.what,
            *_words(comparison),
            *_words(other),
            "" if found.ratio is None else f"{found.ratio:.2f}",
            found.word,
            next((goal for name, goal in GOALS.items() if comparison.what.startswith(name)), ""),
            compare.disturbed(comparison, other, ("kubedrill", "the peer")),
        )
        for comparison, other, found in zip(ours, peer, compared, strict=True)
    ]


def named(peer: str, figures: Sequence[Figure]) -> list[Figure]:
    """Return the peer's figures under names of their own, to save them beside ours.

    Our goals do not apply to them.
    """
    return [replace(figure, what=f"{peer}: {figure.what}", goal="") for figure in figures]


def _cluster(side: Side, group: str) -> list[Figure]:
    """Create and remove one cluster."""
    control_planes, workers, goal = measure.SIZES[group]
    up = timed(lambda: side.up(control_planes, workers))
    try:
        held, idle = side.used(), measure.at_rest(group)
    finally:
        down = timed(side.down)
    return of_cluster(f"{control_planes}+{workers}", [up], [down], [held], goal, idle)


def _application(side: Side) -> list[Figure]:
    """Create one cluster, start an application there, and remove the cluster."""
    control_planes, workers, _ = measure.SIZES[application.GROUP]
    up = timed(lambda: side.create(control_planes, workers))
    try:
        started = timed(lambda: application.start(side.kubeconfig))
    finally:
        side.down()
    total, after = application.figures(f"{control_planes}+{workers}", [up], [started])
    # The peer has no such flag, so its one way is compared with both of ours.
    if not isinstance(side, Ours):
        return [total, after, replace(total, what=application.EARLY)]
    try:
        early = timed(lambda: side.with_application(control_planes, workers))
    finally:
        side.fresh.remove()
    return [total, after, figure(application.EARLY, "s", [early])]


def _images(side: Side) -> list[Figure]:
    """Create one cluster, load images, start their pods, and remove the cluster."""
    control_planes, workers, _ = measure.SIZES[images.GROUP]
    up = timed(lambda: side.create(control_planes, workers))
    try:
        return images.measure(up, side.load, side.kubeconfig)
    finally:
        side.down()


def _words(one: Figure) -> tuple[str, str]:
    return f"{one.median:.1f} {one.unit}", f"{one.low:.1f} to {one.high:.1f}"
