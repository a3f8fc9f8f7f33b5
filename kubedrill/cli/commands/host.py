"""The commands that prepare this host, build and prune.

They have their own module because its imports take a tenth of a second, for which `up` and other
commands would have to wait.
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

# The Debian packages that only a build needs.
_BUILD_PACKAGES = ("mmdebstrap", "uidmap")


def doctor(
    console: Console,
    control_planes: str | None,
    workers: str | None,
    kubernetes: str | None,
    *,
    as_json: bool,
) -> int:
    """Print what this host can do and what follows from that; return 0 if `up` can work."""
    flags = {"control_planes": control_planes, "workers": workers, "kubernetes": kubernetes}
    wanted_spec = spec_loader.load(None, convert_flags(flags))
    dry_run.stop_before_change()
    platform = cluster.local_platform(console)
    try:
        is_built = building.is_built(platform.docker, wanted_spec.wanted_kubernetes())
    except (DaemonUnavailable, MissingPrerequisite):
        is_built = False  # the table says what is missing
    try:
        surroundings.require_image(platform.docker, wanted_spec, console)
        docker_host = surroundings.read_docker_host(platform.docker, wanted_spec)
    except DaemonUnavailable:
        docker_host = None
    findings = examination.examine(
        wanted_spec,
        engine_info=platform.docker.info,
        built=is_built,
        unreachable=official_packages.unreachable,
        nodes=docker_host,
    )
    findings += surroundings.findings(
        platform.provider, platform.docker, wanted_spec, platform.missing
    )
    if docker_host is not None:
        # Imported late: these need all of the rehearsal, which `setup` and `build` do not.
        from kubedrill.cli.commands import playable
        from kubedrill.scenario import support

        advice = support.advise(platform, wanted_spec)
        findings += playable.findings(
            docker_host.kernel_features(), examination.why_no_vms(), advice
        )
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

    def inspect_without_build_packages(docker_responds: Callable[[], bool]) -> install.Machine:
        machine = install.look(docker_responds)
        packages = tuple(name for name in machine.packages if name not in _BUILD_PACKAGES)
        return replace(machine, packages=packages)

    if loaded.builds():
        return install.setup(look=inspect_without_build_packages)
    return install.setup()


def build(
    console: Console, kubernetes: str | None, source: str, *, box: bool, extras: bool = False
) -> None:
    """Build what nodes are made of; skip what is already built."""
    with dry_run.preparing():
        built = ensure_built(console, kubernetes, source, extras=extras)
    if not box:
        return
    for driver in setup_vms.drivers():
        step = "box and disk for VirtualBox" if driver == "virtualbox" else "box and disk for VMs"
        with dry_run.preparing(), console.step(step):
            docker = cluster.local_platform(console).docker
            vm_images = node_specs.of_vms(docker, built, console, driver)
        console.say(f"box {vm_images.image}, disk {', '.join(vm_images.stores.values())}")


def ensure_built(
    console: Console, kubernetes: str | None, source: str, *, extras: bool
) -> building.Built:
    """Build the node image, the store, and the programs of drills.

    With `extras`, also those of add-ons.
    """
    wanted_spec = spec_loader.load(None, {"kubernetes": kubernetes})
    platform = cluster.local_platform(console)
    with console.step("node image and image store"):
        built = building.ensure(
            platform.docker,
            wanted_spec.wanted_kubernetes(),
            platform.missing,
            console.say,
            source=source,
        )
    console.say(f"node image {built.node_image}, image store {built.store.volume}")
    if extras or building.compiler_or_none() is not None:
        drill_binaries = (porcupine.COMPONENT, push.COMPONENT, hollow_nodes.COMPONENT)
        binaries = saving.AT_FIRST_USE if extras else drill_binaries
        with console.step("binaries that drills use"):
            for name in binaries:
                loaded.program(name, console.say)
    return built


def list_versions(console: Console) -> None:
    """Print which Kubernetes versions this host can have, from where, and what is built already."""
    platform = cluster.local_platform(console)
    rows = available.rows(platform.docker)
    console.table(("kubernetes", "source", "versions", "what it takes"), rows)
    console.line("create a cluster with one of them: invoke up --kubernetes VERSION")


def pod_image(console: Console, kubernetes: str | None, source: str, target: str) -> None:
    """Build the image of nodes that are pods; write it to an archive or push it to a registry."""
    wanted_spec = spec_loader.load(None, {"kubernetes": kubernetes})

    def write_archive(file: Path) -> None:
        platform = cluster.local_platform(console)
        built = building.ensure(
            platform.docker,
            wanted_spec.wanted_kubernetes(),
            platform.missing,
            console.say,
            source=source,
        )
        dry_run.stop_before_change()
        image_name = pods.ensure(platform.docker, built, components.go_version(), console.say)
        with file.open("wb") as sink:
            sink.writelines(platform.docker.export_image(image_name))

    pushed_name = push.deliver(target, write_archive, console.say)
    if pushed_name:
        command = f"invoke up --provider {PODS} --context CTX --image {pushed_name}"
        console.say(f"pushed {pushed_name}; use it with: {command}")
    else:
        console.say(f"{target} holds the image; load it into each host: docs/nodes-as-pods.md")


def prune(console: Console, *, dry: bool, everything: bool = False) -> int:
    """Remove builds that nothing uses any more; return 1 if some could not be removed, else 0.

    Args:
        everything: also remove what the next `invoke up` would use.
    """
    docker = cluster.local_platform(console).docker
    needed = pruning.in_use(docker, paths.state() / "vagrant")
    # Without its loaded build, a cluster could be repaired or grow only by building.
    needed |= pruning.addresses(" ".join(loaded.needed_by(needed)))
    if not everything:
        needed |= pruning.addresses(" ".join(_list_current_builds(docker)))
    locations = pruning.shelves(
        docker, vagrant=setup_vms.VAGRANT_HOME, disks=libvirtd.IMAGES, refresh=_refresh_libvirt
    )
    removed, failures = pruning.prune(locations, needed, dry=dry)
    if removed:
        rows = [(build.kind, build.name, str(build.mebibytes)) for build in removed]
        console.table(("what", "name", "MiB"), rows)
    for line in failures:
        console.say(f"not removed: {line}; when nothing uses it any more, run: invoke prune")
    if removed:
        size = sum(build.mebibytes for build in removed)
        console.say(f"{size} MiB {'would be' if dry else 'are'} free again")
    else:
        console.say("there are no unused builds")
    return 1 if failures else 0


def _refresh_libvirt() -> None:
    """Let libvirt see that a disk is gone. If it does not run, it sees that at its next start."""
    with suppress(KubedrillError):
        Virsh().refresh()


def _list_current_builds(docker: Docker) -> list[str]:
    """Return the names of all builds that this checkout would use."""
    compiler = building.compiler_or_none()
    names = [*building.wanted(docker, compiler), *loaded.names()]
    if compiler is not None:
        names += [
            *image.names(names, rootfs.choose(), compiler),
            *pods.names(rootfs.choose(), compiler),
        ]
    return names


# A released name that has moved to another module.
_MOVED = {"test": "kubedrill.cli.commands.testing"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
