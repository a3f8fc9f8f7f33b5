"""The tasks that prepare this host, build and prune.

These tasks have their own module because its imports take a tenth of a second, for which `up` and
other tasks would have to wait.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names
from kubedrill.bench.kind import image
from kubedrill.bootstrap import node_specs
from kubedrill.cli.commands.clusters import convert_flags
from kubedrill.cli.commands.remote_doctor import show_findings
from kubedrill.clusters import cluster, surroundings
from kubedrill.clusters.add_ons import hollow_nodes
from kubedrill.config import spec, spec_loader
from kubedrill.config.node_settings import CONTAINERS, PODS, VMS
from kubedrill.errors import DaemonUnavailable, InvalidSpec, KubedrillError, MissingPrerequisite
from kubedrill.host import doctor as examination
from kubedrill.host import setup as install
from kubedrill.host.vms import libvirtd, setup_vms
from kubedrill.images import build as building
from kubedrill.images import prune as pruning
from kubedrill.images.compiled import components
from kubedrill.images.formats import push
from kubedrill.images.nodes import pod_image as pods
from kubedrill.images.nodes import rootfs
from kubedrill.images.prebuilt import official_packages
from kubedrill.images.saved import loaded, saving
from kubedrill.images.selection import available
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.vagrant.virsh import Virsh
from kubedrill.results import porcupine
from kubedrill.system import dry_run, paths
from kubedrill.terminal.console import Console


def doctor(
    console: Console,
    control_planes: str | None,
    workers: str | None,
    kubernetes: str | None,
    *,
    as_json: bool,
) -> int:
    """Print what this host can do and what follows from that; return 0 if `up` can work."""
    asked = spec_loader.load(
        None,
        convert_flags(
            {"control_planes": control_planes, "workers": workers, "kubernetes": kubernetes}
        ),
    )
    dry_run.stop_before_change()
    platform = cluster.local_platform(console)
    try:
        built = building.is_built(platform.docker, asked.wanted_kubernetes())
    except (DaemonUnavailable, MissingPrerequisite):
        built = False  # the table says what is missing
    try:
        surroundings.require_image(platform.docker, asked, console)
        nodes = surroundings.read_docker_host(platform.docker, asked)
    except DaemonUnavailable:
        nodes = None
    findings = examination.examine(
        asked,
        engine_info=platform.docker.info,
        built=built,
        unreachable=official_packages.unreachable,
        nodes=nodes,
    )
    findings += surroundings.findings(platform.provider, platform.docker, asked, platform.missing)
    if nodes is not None:
        # Imported late: these need all of the rehearsal, which `setup` and `build` do not.
        from kubedrill.cli.commands import playable
        from kubedrill.scenario import support

        advice = support.advise(platform, asked)
        findings += playable.findings(nodes.kernel_features(), examination.why_no_vms(), advice)
    return show_findings(console, findings, as_json)


def setup(console: Console, provider: str) -> None:
    """Install and start what this host lacks for a provider."""
    # VMs need Docker too: it builds what nodes are made of.
    setups: dict[str, Callable[[], list[str]]] = {
        CONTAINERS: set_up_containers,
        VMS: lambda: install.setup() + setup_vms.setup(),
    }
    if provider not in setups:
        raise InvalidSpec(f"there is no provider '{provider}'{spec.nearest(provider, [*setups])}")
    for line in setups[provider]():
        console.say(line)


def set_up_containers() -> list[str]:
    """Install what containers need.

    With a loaded build, leave out the packages that only a build needs.
    """

    def look(answers: Callable[[], bool]) -> install.Machine:
        found = install.look(answers)
        return replace(
            found,
            packages=tuple(
                package for package in found.packages if package not in ("mmdebstrap", "uidmap")
            ),
        )

    return install.setup(look=look) if loaded.builds() else install.setup()


def build(
    console: Console, kubernetes: str | None, source: str, *, box: bool, extras: bool = False
) -> None:
    """Build what nodes are made of; skip what is already built."""
    with dry_run.preparing():
        built = ensure_built(console, kubernetes, source, extras=extras)
    for driver in setup_vms.drivers() if box else ():
        step = "box and disk for VirtualBox" if driver == "virtualbox" else "box and disk for VMs"
        with dry_run.preparing(), console.step(step):
            made = node_specs.of_vms(cluster.local_platform(console).docker, built, console, driver)
        console.say(f"box {made.image}, disk {', '.join(made.stores.values())}")


def ensure_built(
    console: Console, kubernetes: str | None, source: str, *, extras: bool
) -> building.Built:
    """Build the node image, the store, and the programs of drills.

    With `extras`, also those of add-ons.
    """
    asked = spec_loader.load(None, {"kubernetes": kubernetes})
    platform = cluster.local_platform(console)
    with console.step("node image and image store"):
        built = building.ensure(
            platform.docker, asked.wanted_kubernetes(), platform.missing, console.say, source=source
        )
    console.say(f"node image {built.node_image}, image store {built.store.volume}")
    if extras or building.compiler_or_none() is not None:
        with console.step("binaries that drills use"):
            for name in (
                saving.AT_FIRST_USE
                if extras
                else (porcupine.COMPONENT, push.COMPONENT, hollow_nodes.COMPONENT)
            ):
                loaded.program(name, console.say)
    return built


def list_versions(console: Console) -> None:
    """Print which Kubernetes versions this host can have, from where, and what is built already."""
    platform = cluster.local_platform(console)
    console.table(
        ("kubernetes", "source", "versions", "what it takes"), available.rows(platform.docker)
    )
    console.line("create a cluster with one of them: invoke up --kubernetes VERSION")


def pod_image(console: Console, kubernetes: str | None, source: str, target: str) -> None:
    """Build the image of nodes that are pods,
    and write it to an archive or push it to a registry.
    """
    asked = spec_loader.load(None, {"kubernetes": kubernetes})

    def write(file: Path) -> None:
        platform = cluster.local_platform(console)
        built = building.ensure(
            platform.docker, asked.wanted_kubernetes(), platform.missing, console.say, source=source
        )
        dry_run.stop_before_change()
        made = pods.ensure(platform.docker, built, components.go_version(), console.say)
        with file.open("wb") as sink:
            sink.writelines(platform.docker.export_image(made))

    if name := push.deliver(target, write, console.say):
        console.say(
            f"pushed {name}; use it with: invoke up --provider {PODS} --context CTX --image {name}"
        )
    else:
        console.say(f"{target} holds the image; load it into each host: docs/nodes-as-pods.md")


def prune(console: Console, *, dry: bool, everything: bool = False) -> int:
    """Remove builds that nothing uses any more; return 1 if some could not be removed, else 0.

    Args:
        everything: also remove what the next `invoke up` would use.
    """
    docker = cluster.local_platform(console).docker
    kept = pruning.in_use(docker, paths.state() / "vagrant")
    # Without its loaded build, a cluster could be repaired or grow only by building.
    kept |= pruning.addresses(" ".join(loaded.needed_by(kept)))
    if not everything:
        kept |= pruning.addresses(" ".join(_wanted(docker)))
    places = pruning.shelves(
        docker, vagrant=setup_vms.VAGRANT_HOME, disks=libvirtd.IMAGES, refresh=_refresh
    )
    gone, refused = pruning.prune(places, kept, dry=dry)
    if gone:
        console.table(
            ("what", "name", "MiB"),
            [(build.kind, build.name, str(build.mebibytes)) for build in gone],
        )
    for line in refused:
        console.say(f"not removed: {line}; when nothing uses it any more, run: invoke prune")
    size = sum(build.mebibytes for build in gone)
    console.say(
        f"{size} MiB {'would be' if dry else 'are'} free again"
        if gone
        else "there are no unused builds"
    )
    return 1 if refused else 0


def _refresh() -> None:
    """Let libvirt see that a disk is gone. If it does not run, it sees that at its next start."""
    with suppress(KubedrillError):
        Virsh().refresh()


def _wanted(docker: Docker) -> list[str]:
    """Return the names of all builds that this checkout would use."""
    compiler = building.compiler_or_none()
    wanted = [*building.wanted(docker, compiler), *loaded.names()]
    if compiler is not None:
        wanted += [
            *image.names(wanted, rootfs.choose(), compiler),
            *pods.names(rootfs.choose(), compiler),
        ]
    return wanted


# A released name that has moved to another module.
_MOVED = {"test": "kubedrill.cli.commands.testing"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
