"""Measure the groups of figures of `invoke bench`."""

from __future__ import annotations

import os
import statistics
import sys
import time
from collections.abc import Callable, Sequence

from kubedrill._renamed import old_parameters
from kubedrill.bench import application, idle_drill, images
from kubedrill.bench.figures import (
    Figure,
    Reading,
    Used,
    between,
    figure,
    of_cluster,
    timed,
    together,
    worst,
)
from kubedrill.bench.user_commands import NAME, Fresh
from kubedrill.clusters.cluster import Platform
from kubedrill.clusters.health import usage
from kubedrill.config import spec
from kubedrill.config.versions import DEFAULT
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.host import cpu
from kubedrill.images import build
from kubedrill.images.compiled import components
from kubedrill.providers.base import Node
from kubedrill.results import porcupine
from kubedrill.system import paths, shell, wait
from kubedrill.terminal.console import Console

# Cluster sizes: control planes, workers, and the goal for the time of bring-up.
SIZES = {
    "single": (1, 0, ""),
    "small": (1, 2, "at most 15 s"),
    "large": (3, 2, "at most 45 s"),
    "ten": (1, 10, ""),
    "many": (1, 20, ""),
    "idle": (3, 2, ""),
    application.GROUP: (1, 2, ""),
    images.GROUP: (1, 3, ""),
}
# These groups take long, and are measured only if they are named.
LONG = ("many", "hollow", "idle", images.GROUP)
USUAL = (
    "tasks",
    *(size for size in SIZES if size not in LONG),
    "scale",
    "nodes",
    "restart",
    "drill",
)
GROUPS = (*USUAL, *LONG)
# Numbers of hollow nodes, in a cluster that also has a control plane and a worker.
HOLLOW = (100, 1000)
# Seconds until a new cluster has finished the work that follows its bring-up, and for which it is
# measured then.
_SETTLED = 180
_SAMPLE = 60
# Number of workers over which the figure 'each further worker' is averaged.
_FURTHER = 4


def groups(only: str) -> tuple[str, ...]:
    """Return the groups of figures to measure."""
    if only and only not in GROUPS:
        raise InvalidSpec(f"there is no group of figures '{only}'{spec.nearest(only, GROUPS)}")
    return (only,) if only else USUAL


@old_parameters(place="platform")
def prepare(platform: Platform, console: Console, wanted: Sequence[str]) -> str:
    """Build everything that the groups need before the measurements.

    Return the exact Kubernetes version.
    """
    built = build.ensure(platform.docker, DEFAULT, platform.missing, console.say)
    if "tasks" in wanted and build.compiler_or_none() is not None:
        porcupine.ensure(console.say)
    if "hollow" in wanted:
        components.build("kwok", components.go_version(), console.say)
    return built.store.kubernetes


def take(group: str, fresh: Fresh, runs: int, left_out: Callable[[str], None]) -> list[Figure]:
    """Measure the figures of one group."""
    if group == application.GROUP:
        return _application(fresh, runs)
    if group == images.GROUP:
        return _images(fresh, runs)
    if group in SIZES:
        return _bring_up(fresh, runs, group)
    if group == "drill":
        return idle_drill.take(fresh, runs, left_out)
    others = {
        "tasks": _tasks,
        "scale": _further_workers,
        "nodes": _node_more_and_less,
        "restart": _off_and_on,
        "hollow": _hollow,
    }
    return others[group](fresh, runs)


def used(nodes: Sequence[Node]) -> Used:
    """Return the memory and disk that kubedrill's nodes use."""
    return Used(sum(map(usage.memory, nodes)), sum(map(usage.disk, nodes)))


def at_rest(group: str) -> list[Reading]:
    """Measure how much of a core an idle cluster takes, in percent, if that belongs to the group.

    Everything else that runs on this host counts, too.
    """
    if group != "idle":
        return []
    _pass(_SETTLED)
    before = cpu.read()
    _pass(_SAMPLE)
    cores = between(before, cpu.read())
    return [Reading(100 * cores.busy * (os.cpu_count() or 1), cores)] if cores else []


def _pass(seconds: float) -> None:
    began = time.monotonic()
    wait.until(
        lambda: time.monotonic() - began,
        lambda passed: (passed >= seconds, f"{passed:.0f} s have passed"),
        within=2 * seconds,
        what=f"{seconds:g} s",
        every=seconds,
    )


def _tasks(fresh: Fresh, runs: int) -> list[Figure]:
    return [
        figure("invoke --list", "s", [timed(_list_tasks) for _ in range(runs)], "at most 0.5 s"),
        figure(
            "build with nothing to do",
            "s",
            [timed(lambda: fresh.run("build")) for _ in range(runs)],
            "at most 5 s",
        ),
    ]


def _bring_up(fresh: Fresh, runs: int, group: str) -> list[Figure]:
    control_planes, workers, goal = SIZES[group]
    ups, downs, held, idle = [], [], [], []
    for _ in range(runs):
        with fresh.cluster(control_planes, workers) as up:
            ups.append(up)
            held.append(used(fresh.nodes()))
            idle += at_rest(group)
            downs.append(timed(fresh.down))
    return of_cluster(f"{control_planes}+{workers}", ups, downs, held, goal, idle)


def _application(fresh: Fresh, runs: int) -> list[Figure]:
    control_planes, workers, _ = SIZES[application.GROUP]
    ups, starts = [], []
    for _ in range(runs):
        with fresh.cluster(control_planes, workers) as up:
            ups.append(up)
            starts.append(timed(lambda: application.start(fresh.kubeconfig)))
    return application.figures(f"{control_planes}+{workers}", ups, starts)


def _images(fresh: Fresh, runs: int) -> list[Figure]:
    control_planes, workers, _ = SIZES[images.GROUP]
    taken = []
    for _ in range(runs):
        with fresh.cluster(control_planes, workers) as up:
            taken.append(images.measure(up, fresh.load, fresh.kubeconfig))
    return [together(of_runs) for of_runs in zip(*taken, strict=True)]


def _further_workers(fresh: Fresh, runs: int) -> list[Figure]:
    each, memory, disk = [], [], []
    for _ in range(runs):
        with fresh.cluster(1, 2) as short:
            pass
        with fresh.cluster(1, 2 + _FURTHER) as long:
            cores = worst([short, long])
            each.append(Reading((long.value - short.value) / _FURTHER, cores))
            workers = [node for node in fresh.nodes() if node.role == "worker"]
            memory.append(Reading(statistics.median(map(usage.memory, workers)), long.cores))
            disk.append(Reading(statistics.median(map(usage.disk, workers)), long.cores))
    return [
        figure("each further worker", "s", each, "at most 2.5 s"),
        figure("memory of a worker", "MiB", memory, "at most 120 MiB"),
        figure("disk of a worker", "MiB", disk, "at most 50 MiB"),
    ]


def _node_more_and_less(fresh: Fresh, runs: int) -> list[Figure]:
    """Add a worker and a second control plane, and remove both again:
    in each run on the same 1+1 cluster.
    """
    plane = "a second control plane, with a load balancer"
    steps = {
        "add a worker": ("add-node",),
        f"add {plane}": ("add-node", "--control-plane"),
        f"remove {plane}": ("remove-node", "control-plane-2"),
        "remove a worker": ("remove-node", "worker-2"),
    }
    with fresh.cluster(1, 1):
        taken = _in_order(fresh, runs, steps)
    return [figure(what, "s", readings) for what, readings in taken.items()]


def _off_and_on(fresh: Fresh, runs: int) -> list[Figure]:
    goals = {
        "checkpoint of 1+2, with stop and start": "at most 10 s",
        "restore of 1+2, with start": "at most 10 s",
    }
    steps = {
        "stop 1+2": ("stop",),
        "start 1+2, all Ready, CoreDNS available": ("start",),
        "checkpoint of 1+2, with stop and start": ("checkpoint", "RUN"),
        "restore of 1+2, with start": ("restore", "RUN"),
    }
    with fresh.cluster(1, 2):
        taken = _in_order(fresh, runs, steps)
    return [figure(what, "s", readings, goals.get(what, "")) for what, readings in taken.items()]


def _in_order(
    fresh: Fresh, runs: int, steps: dict[str, tuple[str, ...]]
) -> dict[str, list[Reading]]:
    """Run and time several commands in order, and repeat all of them for each run.

    The word RUN in a command becomes a name that is different in each run.
    """
    taken: dict[str, list[Reading]] = {what: [] for what in steps}
    for number in range(runs):
        for what, words in steps.items():
            exact = [f"run-{number}" if word == "RUN" else word for word in words]
            taken[what].append(timed(lambda exact=exact: fresh.run(*exact, "--name", NAME)))  # type: ignore[misc]
    return taken


def _hollow(fresh: Fresh, runs: int) -> list[Figure]:
    """Measure what hollow nodes cost: the time until all are Ready,
    and the sizes that grow with their number.
    """
    figures = []
    for count in HOLLOW:
        label = f"with {count} hollow nodes"
        ups, downs = [], []
        held: dict[str, list[Reading]] = {}
        for _ in range(runs):
            with fresh.cluster(1, 1, "--hollow", str(count)) as up:
                ups.append(up)
                leader = next(node for node in fresh.nodes() if node.role == "control-plane")
                for what, size in _sizes(leader).items():
                    held.setdefault(what, []).append(Reading(size, up.cores))
                downs.append(timed(fresh.down))
        figures.append(figure(f"up 1+1 {label}, all Ready", "s", ups))
        figures += [figure(f"{what} {label}", "MiB", readings) for what, readings in held.items()]
        figures.append(figure(f"down 1+1 {label}", "s", downs))
    return figures


def _sizes(leader: Node) -> dict[str, float]:
    """Return the sizes that grow with the number of nodes, in MiB."""
    found = {
        "memory of kube-apiserver": usage.program(leader, "kube-apiserver"),
        "memory of etcd": usage.program(leader, "etcd"),
        "etcd's data": usage.etcd_data(leader),
    }
    known = {what: size for what, size in found.items() if size is not None}
    if len(known) < len(found):
        raise KubedrillError(
            f"not all sizes could be measured on {leader.name}",
            evidence=[f"not found: {what}" for what in found if what not in known],
            todo=["check its control plane: invoke components"],
        )
    return known


def _list_tasks() -> None:
    shell.run([sys.executable, "-m", "invoke", "--list"], cwd=paths.repository())
