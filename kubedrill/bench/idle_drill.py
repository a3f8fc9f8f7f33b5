"""Measure how long a drill takes that breaks nothing."""

from __future__ import annotations

import time
from collections.abc import Callable

from kubedrill._renamed import old_parameters
from kubedrill.bench.figures import Figure, Reading, between, figure
from kubedrill.bench.user_commands import NAME, UserCommands
from kubedrill.clusters import cluster
from kubedrill.errors import KubedrillError
from kubedrill.host import cpu
from kubedrill.kube import checks
from kubedrill.scenario import Scenario, runner, workload
from kubedrill.scenario.lab import Lab

# Seconds for which the drill only watches the cluster.
_WATCH_SECONDS = 5


@old_parameters(fresh="commands")
def take(commands: UserCommands, runs: int, left_out: Callable[[str], None]) -> list[Figure]:
    """Run the idle drill several times, and return how long kubedrill itself took.

    Args:
        left_out: gets the reason for each run that does not count.
    """
    totals = []
    preparations = []
    cleanups = []
    with commands.cluster(1, 1):
        bench_cluster = cluster.attach(commands.platform.provider, NAME)
        for _ in range(runs):
            watch_ends: list[float] = []
            body = _build_drill_body(watch_ends)
            drill = Scenario("looking-on", "Observe a cluster, and break nothing.", "", body, {})
            cpu_before = cpu.read()
            began = time.monotonic()
            run, directory = runner.run(drill, bench_cluster, commands.console)
            ended = time.monotonic()
            cores = between(cpu_before, cpu.read())
            if run.verdict != "passed":
                # The run failed, or has no verdict, as on a busy machine. It may have waited for
                # things that other runs need not wait for.
                left_out(
                    f"a drill that breaks nothing has the verdict {run.verdict}: "
                    f"{run.reason} (its report: {directory / 'index.html'})"
                )
                continue
            watch_ended = watch_ends[0]
            preparations.append(Reading(watch_ended - _WATCH_SECONDS - began, cores))
            cleanups.append(Reading(ended - watch_ended, cores))
            totals.append(Reading(ended - began - _WATCH_SECONDS, cores))
    if not totals:
        raise KubedrillError(
            f"none of {runs} drills that break nothing passed", todo=["read the reports above"]
        )
    return [
        figure("a drill's own time, without what it is about", "s", totals),
        figure("of it, until all is sampled", "s", preparations),
        figure("of it, healing, clearing and the report", "s", cleanups),
    ]


def _build_drill_body(watch_ends: list[float]) -> Callable[[Lab], None]:
    """Return the idle drill. When it has watched the cluster, it appends the time to the list."""

    def body(lab: Lab) -> None:
        lab.apply(workload.deployment("hello", 1), workload.service("hello", workload.NODE_PORT))
        lab.expect(
            "a pod of hello is ready",
            lambda: lab.pods("hello"),
            lambda pods: checks.pods_running(pods, 1),
            within=60,
        )
        lab.baseline(_WATCH_SECONDS)
        watch_ends.append(time.monotonic())
        lab.verify()
        lab.require_writes()

    return body
