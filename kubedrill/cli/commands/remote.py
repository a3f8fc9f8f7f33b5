"""The tasks that work on clusters that kubedrill did not create."""

from __future__ import annotations

import shutil
from pathlib import Path

from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.clusters import cluster
from kubedrill.config import versions
from kubedrill.errors import InvalidSpec
from kubedrill.host import cache
from kubedrill.images import build
from kubedrill.images.formats import push
from kubedrill.images.nodes.store import HELLO
from kubedrill.kube.access.kubeconfig import PREFIX
from kubedrill.remote import cluster as foreign
from kubedrill.remote.login import Login
from kubedrill.scenario import measure as measuring
from kubedrill.scenario import runner
from kubedrill.scenario.other_clusters import remote_lab
from kubedrill.scenario.output.result_screen import cluster_flags
from kubedrill.scenario.user_services.watching import Watching
from kubedrill.system import paths
from kubedrill.terminal.console import Console

STATUS = {"passed": 0, "failed": 1, "inconclusive": 3}


def image(console: Console, target: str) -> None:
    """Write the image of measurements to an archive, or push it to a registry."""

    def write(file: Path) -> None:
        platform = cluster.local_platform(console)
        _, bundle = build.upgrade_bundle(
            platform.docker, versions.DEFAULT, platform.missing, console.say
        )
        with cache.workplace(paths.cache()) as directory:
            shutil.copyfile(bundle.archive(HELLO, directory), file)

    if name := push.deliver(target, write, console.say):
        console.say(f"pushed {name}; use it with: invoke measure --context NAME --image {name}")
    else:
        console.say(f"{target} holds {HELLO}")


def measure(
    console: Console,
    *,
    name: str,
    context: str,
    kubeconfig: str,
    seconds: str,
    image: str,
    pull_secret: str,
    watching: Watching | None = None,
    ledger: Ledger | None = None,
) -> int:
    """Measure a cluster while somebody changes it by other means. Return the exit status."""
    drill = measuring.measurement(measuring.duration(seconds))
    if name and (context or kubeconfig):
        raise InvalidSpec(
            "--name is a cluster of kubedrill's own, --context any other", todo=["use one of them"]
        )
    if watching:
        watching.require_good()
    where = cluster_flags(name, context, kubeconfig)
    if not (context or kubeconfig):
        # By its kubeconfig as well: the lock of a cluster would keep `invoke upgrade` from changing
        # it meanwhile.
        context = f"{PREFIX}{name or 'lab'}"
    there = foreign.attach(Login.of(context, kubeconfig), image or HELLO, pull_secret)
    run, directory = runner.run(
        drill, there, console, parts=remote_lab.PARTS, watching=watching, cluster_flags=where
    )
    if ledger:
        ledger.add_run(run, directory)
    return STATUS[run.verdict]
