"""The commands that prepare this machine: `doctor`, `setup`, `build` and `prune`.

Their imports take a tenth of a second, so `up` and other commands must not import this module.
"""

import shlex
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from kubedrill.bench.kind import image
from kubedrill.cli.commands.remote_doctor import show_findings
from kubedrill.cli.commands.up import convert_flags
from kubedrill.cluster.config import spec, value_types
from kubedrill.cluster.config.node_settings import CONTAINERS, PODS, VMS
from kubedrill.cluster.host import doctor as examination
from kubedrill.cluster.host import prerequisites
from kubedrill.cluster.host import setup as install
from kubedrill.cluster.host.vms import libvirtd, setup_vms
from kubedrill.cluster.images import build as building
from kubedrill.cluster.images import prune as pruning
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.formats import push
from kubedrill.cluster.images.nodes import pod_image as pods
from kubedrill.cluster.images.nodes import rootfs
from kubedrill.cluster.images.prebuilt import official_packages
from kubedrill.cluster.images.saved import loaded as loaded_builds
from kubedrill.cluster.images.saved import saving
from kubedrill.cluster.images.selection import available
from kubedrill.cluster.kubeadm import node_specs
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.vagrant.virsh import Virsh
from kubedrill.cluster.operate import cluster, surroundings
from kubedrill.cluster.operate.add_ons import hollow_nodes
from kubedrill.drill.results import porcupine
from kubedrill.system import dry_run, paths
from kubedrill.system.errors import (
    DaemonUnavailable,
    InvalidSpec,
    KubedrillError,
    MissingPrerequisite,
)
from kubedrill.system.terminal.console import Console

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
    """Print whether this machine can run a cluster of the given size; return 0 if `up` can work."""
    flags = {"control_planes": control_planes, "workers": workers, "kubernetes": kubernetes}
    wanted_spec = spec_loader.load(None, convert_flags(flags))
    dry_run.stop_before_change()
    platform = cluster.local_platform(console)
    is_built = _is_built(platform.docker, wanted_spec)
    try:
        # If Docker runs on another host, this builds the image that examines that host.
        surroundings.ensure_inspection_image(platform.docker, wanted_spec, console)
        docker_host = surroundings.read_docker_host(platform.docker, wanted_spec)
    except DaemonUnavailable:
        docker_host = None
    findings = examination.examine(
        wanted_spec,
        docker_info=platform.docker.info,
        built=is_built,
        unreachable=official_packages.unreachable,
        nodes=docker_host,
    )
    findings += surroundings.list_doctor_findings(
        platform.provider, platform.docker, wanted_spec, platform.missing
    )
    if docker_host is not None:
        # Add which drills the kernel supports. Imported late, since the imports are slow, and
        # `setup` and `build` do not need them.
        from kubedrill.cli.commands import playable
        from kubedrill.drill.run import support

        advice = support.advise(platform, wanted_spec)
        findings += playable.list_findings(
            docker_host.kernel_features(), examination.why_no_vms(), advice
        )
    return show_findings(console, findings, as_json)


def _is_built(docker: Docker, wanted_spec: spec.ClusterSpec) -> bool:
    """Return whether the images for a cluster exist; False if that cannot be checked."""
    try:
        return building.is_built(docker, wanted_spec.wanted_kubernetes())
    except DaemonUnavailable, MissingPrerequisite:
        return False  # `doctor` reports the missing prerequisite in its findings


def setup(console: Console, provider: str) -> None:
    """Install and start what this host lacks for a provider."""
    # VMs need Docker too, because their disks are built in Docker.
    setups: dict[str, Callable[[], list[str]]] = {
        CONTAINERS: set_up_containers,
        VMS: lambda: install.setup() + setup_vms.setup(),
    }
    if provider not in setups:
        raise InvalidSpec(
            f"there is no provider '{provider}'{value_types.did_you_mean(provider, [*setups])}"
        )
    for line in setups[provider]():
        console.say(line)


def set_up_containers() -> list[str]:
    """Install what nodes in containers need, and return lines that say what was done.

    If a loaded build exists, skip the packages that are only needed for building.
    """

    def inspect_without_build_packages(docker_responds: Callable[[], bool]) -> install.Machine:
        machine = install.inspect_machine(docker_responds)
        packages = tuple(name for name in machine.packages if name not in _BUILD_PACKAGES)
        return replace(machine, packages=packages)

    if loaded_builds.list_builds():
        return install.setup(look=inspect_without_build_packages)
    return install.setup()


def build(
    console: Console, kubernetes: str | None, source: str, *, box: bool, extras: bool = False
) -> None:
    """Build the node image and the image store, unless they exist.

    Args:
        source: the value of `--source`.
        box: also build the Vagrant box and the disk that VMs need.
        extras: also build the add-ons that are otherwise built at first use.
    """
    with dry_run.preparing():
        built = ensure_built(console, kubernetes, source, extras=extras)
    if not box:
        return
    for driver in setup_vms.list_usable_drivers():
        step = "box and disk for VirtualBox" if driver == "virtualbox" else "box and disk for VMs"
        with dry_run.preparing(), console.step(step):
            docker = cluster.local_platform(console).docker
            vm_images = node_specs.images_for_vms(docker, built, console, driver)
        console.say(f"box {vm_images.image}, disk {', '.join(vm_images.stores.values())}")


def ensure_built(
    console: Console, kubernetes: str | None, source: str, *, extras: bool
) -> building.Built:
    """Build the node image and the image store, and, if Go is installed, the binaries of drills.

    With `extras`, build all binaries that are otherwise built at first use, such as add-ons.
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
        binaries = saving.OPTIONAL_COMPONENTS if extras else drill_binaries
        with console.step("binaries that drills use"):
            for name in binaries:
                loaded_builds.ensure_binaries(name, console.say)
    return built


def list_versions(console: Console) -> list[dict[str, object]]:
    """Print the available Kubernetes versions, and which are built. Return them for JSON."""
    platform = cluster.local_platform(console)
    rows = available.rows(platform.docker)
    console.table(("kubernetes", "source", "versions", "what it takes"), rows)
    console.line("create a cluster with one of them: kubedrill up --kubernetes VERSION")
    return [row._asdict() for row in rows]


def pod_image(
    console: Console, kubernetes: str | None, source: str, target: str, *, overwrite: bool
) -> None:
    """Build the image for nodes that run as pods, and send it to `target`: a file or registry."""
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

    pushed_name = push.deliver(target, write_archive, console.say, overwrite=overwrite)
    if pushed_name:
        image = shlex.quote(str(pushed_name))
        command = f"kubedrill up --provider {PODS} --context CTX --image {image}"
        console.say(f"pushed {pushed_name}; use it with: {command}")
    else:
        console.say(f"{target} holds the image; load it into each host: docs/reference/builds.md")


def prune(console: Console, *, dry: bool, everything: bool = False) -> int:
    """Remove builds that nothing uses any more; return 1 if some could not be removed, else 0.

    Args:
        dry: only list what would be removed.
        everything: also remove the builds that the next `kubedrill up` would use.
    """
    docker = cluster.local_platform(console).docker
    needed = _find_needed_builds(docker, keep_current=not everything)
    locations = pruning.shelves(
        docker, vagrant=prerequisites.VAGRANT_HOME, disks=libvirtd.IMAGES, refresh=_refresh_libvirt
    )
    removed, failures = pruning.prune(locations, needed, dry=dry)
    if removed:
        rows = [(build.kind, build.name, str(build.mebibytes)) for build in removed]
        console.table(("what", "name", "MiB"), rows)
    for line in failures:
        console.say(f"not removed: {line}; when nothing uses it any more, run: kubedrill prune")
    if removed:
        size = sum(build.mebibytes for build in removed)
        console.say(f"{size} MiB {'would be' if dry else 'are'} free again")
    else:
        console.say("there are no unused builds")
    return 1 if failures else 0


def _find_needed_builds(docker: Docker, *, keep_current: bool) -> frozenset[str]:
    """Return the builds to keep, by content address: the hash of its inputs in a build's name.

    Args:
        keep_current: include the builds that the next `kubedrill up` would use.
    """
    needed = pruning.in_use(docker, paths.state() / "vagrant")
    # Keep the loaded builds of existing clusters. Without them, repairing a cluster or adding a
    # node would need a new build.
    needed |= pruning.addresses(" ".join(loaded_builds.list_directories_in_use(needed)))
    if keep_current:
        needed |= pruning.addresses(" ".join(_list_current_builds(docker)))
    return needed


def _refresh_libvirt() -> None:
    """Make libvirt notice a deleted disk. If libvirt is not running, it notices when it starts."""
    with suppress(KubedrillError):
        Virsh().refresh()


def _list_current_builds(docker: Docker) -> list[str]:
    """Return the names of all builds that this checkout would use."""
    compiler = building.compiler_or_none()
    names = [*building.wanted(docker, compiler), *loaded_builds.names()]
    if compiler is not None:
        # Add the images for benchmarks against kind, and the image for nodes that run as pods.
        names += [
            *image.list_image_names(names, rootfs.choose(), compiler),
            *pods.names(rootfs.choose(), compiler),
        ]
    return names
