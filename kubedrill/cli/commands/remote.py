"""The commands `measure` and `build --probe-image`, for clusters that kubedrill did not create."""

import shlex
import shutil
from pathlib import Path

from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.cluster.config import versions
from kubedrill.cluster.host import cache
from kubedrill.cluster.images import build
from kubedrill.cluster.images.formats import push
from kubedrill.cluster.images.nodes.store import HELLO
from kubedrill.cluster.kube.access.kubeconfig import PREFIX
from kubedrill.cluster.kube.access.login import Login
from kubedrill.cluster.operate import cluster
from kubedrill.drill.results.outcomes import EXIT_STATUS
from kubedrill.drill.run import measure as measuring
from kubedrill.drill.run import runner
from kubedrill.drill.run.output.result_screen import cluster_flags
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.production.shared import cluster as foreign
from kubedrill.production.shared import rights
from kubedrill.production.shared.drills import remote_lab
from kubedrill.system import endings, paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console


def export_probe_image(console: Console, target: str, *, overwrite: bool) -> None:
    """Export the image of the probe pods to `target`: an archive file, or a name in a registry."""

    def write_archive(file: Path) -> None:
        platform = cluster.local_platform(console)
        _, bundle = build.upgrade_bundle(
            platform.docker, versions.DEFAULT, platform.missing, console.say
        )
        with cache.locked_temporary_directory(paths.cache()) as directory:
            shutil.copyfile(bundle.archive(HELLO, directory), file)

    pushed_name = push.deliver(target, write_archive, console.say, overwrite=overwrite)
    if pushed_name:
        command = f"kubedrill measure --context NAME --image {shlex.quote(str(pushed_name))}"
        console.say(f"pushed {pushed_name}; use it with: {command}")
    else:
        console.say(f"{target} holds {HELLO}")


def require_one_cluster(name: str, context: str, kubeconfig: str) -> None:
    """Raise if the flags select both a kubedrill cluster (--name) and another one (--context)."""
    if name and (context or kubeconfig):
        raise InvalidSpec(
            "--name is a cluster of kubedrill's own, --context any other", todo=["use one of them"]
        )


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
    """Measure a cluster while somebody changes it by other means, and return the exit status.

    Args:
        seconds: the duration as the user typed it, such as '90s' or '10m'.
        image: the image of the probe pods; '' for `hello`.
        pull_secret: the name of the Secret with which nodes pull that image.
    """
    # A measurement runs as a drill that injects no fault.
    drill = measuring.measurement(measuring.duration(seconds))
    require_one_cluster(name, context, kubeconfig)
    if watching:
        watching.require_good()
    flags = cluster_flags(name, context, kubeconfig)
    if not (context or kubeconfig):
        # Treat a kubedrill cluster like any other, and use its context. Opening it by name would
        # lock it, and `kubedrill upgrade` could then not change it during the measurement.
        context = f"{PREFIX}{name or 'lab'}"
    login = Login.of(context, kubeconfig)
    remote_cluster = foreign.attach(login, image or HELLO, pull_secret)
    if watching:
        rights.require_probe_secret(login.kubectl, watching.services)
    run, directory = runner.run(
        drill,
        remote_cluster,
        console,
        parts=remote_lab.PARTS,
        watching=watching,
        cluster_flags=flags,
    )
    endings.accept_ctrl_c()
    if ledger:
        ledger.add_run(run, directory)
        ledger.is_interrupted = endings.has_signal()
    return EXIT_STATUS[run.verdict]
