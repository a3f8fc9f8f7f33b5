"""Measure how long a drill takes that breaks nothing."""

from __future__ import annotations

import time
from collections.abc import Callable

from kubedrill.bench.figures import Figure, Reading, between, figure
from kubedrill.bench.user_commands import NAME, Fresh
from kubedrill.clusters import cluster
from kubedrill.errors import KubedrillError
from kubedrill.host import cpu
from kubedrill.kube import checks
from kubedrill.scenario import Scenario, runner, workload
from kubedrill.scenario.lab import Lab

# Seconds for which the drill only watches the cluster.
_LOOK = 5


def take(fresh: Fresh, runs: int, left_out: Callable[[str], None]) -> list[Figure]:
    """Run the idle drill several times, and return its figures."""
    takes, begins, ends = [], [], []
    with fresh.cluster(1, 1):
        there = cluster.attach(fresh.platform.provider, NAME)
        for _ in range(runs):
            at: list[float] = []
            drill = Scenario(
                "looking-on", "Observe a cluster, and break nothing.", "", _looking_on(at), {}
            )
            before, began = cpu.read(), time.monotonic()
            run, directory = runner.run(drill, there, fresh.console)
            ended, cores = time.monotonic(), between(before, cpu.read())
            if run.verdict != "passed":
                # The run failed, or has no verdict, as on a busy machine. It may have waited for
                # things that other runs need not wait for.
                left_out(
                    f"a drill that breaks nothing has the verdict {run.verdict}: "
                    f"{run.reason} (its report: "
                    f"{directory / 'index.html'})"
                )
                continue
            begins.append(Reading(at[0] - _LOOK - began, cores))
            ends.append(Reading(ended - at[0], cores))
            takes.append(Reading(ended - began - _LOOK, cores))
    if not takes:
        raise KubedrillError(
            f"none of {runs} drills that break nothing passed", todo=["read the reports above"]
        )
    return [
        figure("a drill's own time, without what it is about", "s", takes),
        figure("of it, until all is sampled", "s", begins),
        figure("of it, healing, clearing and the report", "s", ends),
    ]


def _looking_on(at: list[float]) -> Callable[[Lab], None]:
    def body(lab: Lab) -> None:
        lab.apply(workload.deployment("hello", 1), workload.service("hello", workload.NODE_PORT))
        lab.expect(
            "a pod of hello is ready",
            lambda: lab.pods("hello"),
            lambda pods: checks.pods_running(pods, 1),
            within=60,
        )
        lab.baseline(_LOOK)
        at.append(time.monotonic())
        lab.verify()
        lab.require_writes()

    return body
