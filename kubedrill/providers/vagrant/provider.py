"""Create and remove nodes that are VMs."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from ipaddress import IPv4Network
from pathlib import Path

from kubedrill.config.node_settings import SIZES
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError, NotFound
from kubedrill.host import facts
from kubedrill.host.vms import libvirtd, vm_drivers
from kubedrill.providers import speed
from kubedrill.providers.base import Checkpoint, NetworkSpec, Node, NodeSpec, Observer
from kubedrill.providers.metadata import require_no_unfinished_restore
from kubedrill.providers.nodes import in_order
from kubedrill.providers.record import RESTORING
from kubedrill.providers.vagrant import checkpoints, state
from kubedrill.providers.vagrant.hypervisor import Hypervisor
from kubedrill.providers.vagrant.node import VagrantNode
from kubedrill.providers.vagrant.serial_console import BootStopped, SerialConsole
from kubedrill.providers.vagrant.spec import FILE, Driver, Vm, VmCluster, network_xml
from kubedrill.providers.vagrant.vagrant_cli import Machines
from kubedrill.providers.vagrant.virsh import Virsh
from kubedrill.providers.vagrant.virtualbox import VBox
from kubedrill.system import paths, shell
from kubedrill.system.locks import file_lock
from kubedrill.system.wait import until

DRIVER = "vm-driver"
DRIVERS = ("auto", "kvm", "emulation", "virtualbox")
# Seconds that the import of a box into libvirt's pool may take. The import took 10 s when measured.
_IMPORT = 1800
# Seconds between two looks at the console of a booting VM.
_CONSOLE_EVERY = 2


class VagrantProvider:
    """Provider of clusters of VMs."""

    def __init__(
        self,
        observer: Observer = lambda *_: None,
        *,
        home: Path | None = None,
        virsh: Hypervisor | None = None,
        vbox: Hypervisor | None = None,
        kvm: Callable[[], facts.Kvm] = vm_drivers.kvm,
    ) -> None:
        self._observer, self._kvm = observer, kvm
        self._libvirt, self._vbox = virsh or Virsh(), vbox or VBox()
        self._home = home or paths.state() / "vagrant"

    def check(self) -> None:
        """Raise if libvirt does not answer."""
        libvirtd.check()

    def check_for(self, spec: ClusterSpec) -> None:
        """Raise if the hypervisor of a cluster is not available."""
        vm_drivers.require(driver_of(spec, self.network(spec.name)))

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return the driver for the VMs of a new cluster."""
        return {DRIVER: vm_drivers.choose(spec.vm.driver)}

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the disks with image stores that a cluster's VMs have."""
        return {
            key: disk
            for vm in state.load(self._home / cluster).vms
            for key, disk in vm.stores.items()
        }

    def clusters(self) -> Sequence[str]:
        """Return the names of all clusters of which any part exists."""
        return sorted(file.parent.name for file in self._home.glob(f"*/{FILE}"))

    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the cluster's directory, its ssh key and its network."""
        directory = self._home / cluster
        if state.exists(directory):
            raise KubedrillError(
                f"the network of {cluster} already exists", evidence=[str(directory)]
            )
        wanted = IPv4Network(network.subnet)
        taken = [subnet for subnet in self.used_subnets() if wanted.overlaps(IPv4Network(subnet))]
        if taken:
            raise KubedrillError(
                f"the network {network.subnet} overlaps {taken[0]}, which another cluster uses"
            )
        new = VmCluster(
            cluster,
            network.subnet,
            self._driver(network.metadata.get(DRIVER, "auto")),
            network.metadata,
        )
        shutil.rmtree(directory, ignore_errors=True)  # the remains of a killed run
        directory.mkdir(parents=True, mode=0o700)
        try:
            shutil.copy(paths.repository() / "Vagrantfile", directory / "Vagrantfile")
            key = [
                "ssh-keygen",
                "-q",
                "-t",
                "ed25519",
                "-N",
                "",
                "-C",
                f"kubedrill {cluster}",
                "-f",
            ]
            shell.run([*key, str(directory / "id_ed25519")])
            # The state is saved before the network is created, because `remove_cluster` finds the
            # network by it.
            state.save(directory, new)
            self._hypervisor(new).create_network(network_xml(new), new.network)
        except BaseException:
            shutil.rmtree(directory)
            raise

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing."""
        if not state.exists(self._home / cluster):
            return None
        kept = state.load(self._home / cluster)
        return NetworkSpec(kept.subnet, kept.metadata)

    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        """Replace all metadata of a cluster."""
        directory = self._home / cluster
        if not state.exists(directory):
            raise NotFound(f"there is no cluster {cluster}", todo=["see: invoke status"])
        with state.changing(directory) as kept:
            kept.remember(metadata)

    def slowness(self, cluster: str) -> float:
        """Return how many times slower than real hardware the nodes are,
        as measured on the first node.
        """
        file = self._home / cluster / "slowness"
        return float(file.read_text()) if file.exists() else 1.0

    def used_subnets(self) -> Sequence[str]:
        """Return the subnets of all clusters of VMs."""
        return [state.load(self._home / name).subnet for name in self.clusters()]

    def kept_open(self) -> contextlib.AbstractContextManager[None]:
        """Do nothing: the connection to a VM always stays open."""
        return contextlib.nullcontext()

    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        """Create a VM, start it, and turn it into the node."""
        directory = self._home / cluster
        vm = _vm(spec)
        try:
            _refuse(spec)
            with state.changing(directory) as kept:
                kept.add(vm)
            node = VagrantNode(directory, vm, self._hypervisor(kept.cluster), self._observer)
        except KubedrillError as error:
            raise _not_made(spec, error) from error
        try:
            self._boot(directory, vm, Path(spec.image))
            node.become(
                {
                    "KUBEDRILL_ROLE": spec.role,
                    "KUBEDRILL_STORE": next(iter(spec.stores), ""),
                    **spec.environment,
                }
            )
            self._time(directory, node)
        except KubedrillError as error:
            node.remove()
            raise _not_made(spec, error) from error
        return node

    def nodes(self, cluster: str) -> Sequence[Node]:
        """Return the nodes, running or not: load balancer, control planes, workers."""
        directory = self._home / cluster
        if not state.exists(directory):
            return []
        kept = state.load(directory)
        return in_order(
            VagrantNode(directory, vm, self._hypervisor(kept), self._observer) for vm in kept.vms
        )

    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove VMs, their disks, the network and the directory."""
        directory = self._home / cluster
        if not state.exists(directory):
            return []
        nodes = list(self.nodes(cluster))
        with ThreadPoolExecutor(max_workers=4) as pool:
            list(pool.map(lambda node: node.remove(), nodes))
        removed = [f"node {node.name}" for node in nodes]
        kept = state.load(directory)
        if self._hypervisor(kept).remove_network(kept.network) or kept.driver == "virtualbox":
            removed.append(f"network {kept.network}")
        self._hypervisor(kept).release_directory(directory)
        shutil.rmtree(directory)
        return removed

    def save(self, cluster: str, checkpoint: str) -> Checkpoint:
        """Save the disks of a stopped cluster."""
        kept = state.load(self._home / cluster)
        return checkpoints.Stored(self._home / cluster, checkpoint).save(
            kept, self._hypervisor(kept)
        )

    def put_back(self, cluster: str, checkpoint: str) -> None:
        """Replace all nodes of a cluster by those of a checkpoint."""
        directory = self._home / cluster
        stored = checkpoints.Stored(directory, checkpoint)
        stored.require_restorable()
        now, then = state.load(directory), stored.cluster()
        hypervisor = self._hypervisor(now)
        self.change(cluster, {**now.metadata, RESTORING: checkpoint})
        same = [vm for vm in now.vms if vm in then.vms and hypervisor.exists(vm.domain)]
        for vm in now.vms:
            node = VagrantNode(directory, vm, hypervisor, self._observer)
            if vm not in same:
                node.remove()
            elif node.state() != "stopped":
                node.kill()
        for vm in then.vms:
            if vm not in same:  # Vagrant cannot create a VM without booting it
                with state.changing(directory) as kept:
                    kept.add(vm)
                hypervisor.start_network(now.network)
                self._boot(directory, vm, (directory / f"{vm.box}.box").resolve())
            stored.restore_disk(vm, hypervisor)
        self.change(cluster, then.metadata)

    def saved(self, cluster: str) -> Sequence[Checkpoint]:
        """Return the checkpoints of a cluster, oldest first."""
        return checkpoints.all_of(self._home / cluster)

    def forget(self, cluster: str, checkpoint: str) -> bool:
        """Remove a checkpoint, or what is left of an incomplete one.

        Raises:
            KubedrillError: an interrupted restore needs the checkpoint, which then has the only
                copy of the cluster.
        """
        if (found := self.network(cluster)) and found.metadata.get(RESTORING) == checkpoint:
            require_no_unfinished_restore(cluster, checkpoint)
        return checkpoints.Stored(self._home / cluster, checkpoint).remove()

    def _hypervisor(self, cluster: VmCluster) -> Hypervisor:
        return self._vbox if cluster.driver == "virtualbox" else self._libvirt

    def _driver(self, asked: str) -> Driver:
        """Return the driver for the VMs. 'auto' takes KVM if that works, or emulation."""
        if asked not in DRIVERS:
            raise KubedrillError(
                f"there is no driver '{asked}' for VMs",
                todo=[f"choose one of: {', '.join(DRIVERS)}"],
            )
        if asked == "emulation":
            return "qemu"
        if asked == "virtualbox":
            return "virtualbox"
        found = self._kvm()
        if asked == "kvm" and not found.works:
            raise KubedrillError(
                "vm.driver is kvm, but KVM does not work on this machine",
                evidence=[found.reason],
                todo=[found.remedy, "or use the slower emulation: set vm.driver to emulation"],
            )
        return "kvm" if found.works else "qemu"

    def _boot(self, directory: Path, vm: Vm, box: Path) -> None:
        """Let Vagrant create and start the VM.

        The first VM of a box imports the box's disk into libvirt's pool. Until this VM exists, no
        other VM of the same box is created.
        """
        shutil.copy(box.with_suffix(".key"), directory / "box.key")
        (directory / "box.key").chmod(0o600)
        link = directory / box.name
        if not link.exists():
            with contextlib.suppress(FileExistsError):
                link.symlink_to(box)
        kept = state.load(directory)
        machines, hypervisor = Machines(directory, kept.vagrants_provider), self._hypervisor(kept)
        console = SerialConsole(directory, vm.name, hypervisor)
        console.clear()
        with contextlib.ExitStack() as stack:
            if kept.driver == "virtualbox":
                # Vagrant itself creates these one at a time. At once, each would get a host-only
                # network of its own.
                stack.enter_context(file_lock(paths.state() / "virtualbox.lock"))
            pool = stack.enter_context(ThreadPoolExecutor(max_workers=1))
            if kept.driver == "virtualbox" or hypervisor.has_volume(f"{vm.box}_vagrant_box_image"):
                up = pool.submit(machines.up, vm.name)
            else:
                with file_lock(paths.state() / f"box-{vm.box}.lock"):
                    up = pool.submit(machines.up, vm.name)
                    until(
                        lambda: up.done() or hypervisor.exists(vm.domain),
                        lambda there: (there, "not created yet"),
                        within=_IMPORT,
                        every=0.5,
                        what=f"the VM {vm.domain}",
                        transient=(KubedrillError,),
                    )
            try:
                _await_boot(up, console)
            except BootStopped:
                hypervisor.remove(vm.domain)  # Vagrant would wait for it for ten minutes
                raise

    def _time(self, directory: Path, node: Node) -> None:
        file = directory / "slowness"
        with file_lock(f"{file}.lock"):
            if not file.exists():
                file.write_text(f"{speed.measure_processor(node)}\n")


def driver_of(spec: ClusterSpec, network: NetworkSpec | None) -> str:
    """Return the driver that an existing cluster has, or that a new one gets. 'auto' means libvirt.

    Args:
        network: that of the cluster; None if the cluster is new.
    """
    if network is None:
        return vm_drivers.choose(spec.vm.driver)
    return network.metadata.get(DRIVER, spec.vm.driver)


def _await_boot(up: Future[None], console: SerialConsole) -> None:
    """Wait until Vagrant has started a VM. Every error has the last lines of the VM's console."""
    while not wait([up], timeout=_CONSOLE_EVERY).done:
        console.require_booting()
    try:
        up.result()
    except KubedrillError as error:
        error.evidence += tuple(console.last_lines())
        raise


def _vm(spec: NodeSpec) -> Vm:
    memory, cpus = SIZES[spec.role]
    box = Path(spec.image).stem
    return Vm(
        spec.name,
        spec.role,
        spec.address,
        box,
        spec.memory or memory,
        int(spec.cpus) or cpus,
        dict(spec.stores),
    )


def _refuse(spec: NodeSpec) -> None:
    reasons = []
    if spec.publish:
        ports = ", ".join(str(port) for port, _ in spec.publish)
        reasons.append(
            f"ports {ports}: a VM has an address of its own, {spec.address}, "
            "which this machine can reach"
        )
    if spec.mounts:
        reasons.append(
            "mounts: a VM has its own file system; send files into it, or use containers"
        )
    if reasons:
        raise KubedrillError("nodes in VMs have no published ports and no mounts", evidence=reasons)


def _not_made(spec: NodeSpec, error: KubedrillError) -> KubedrillError:
    return KubedrillError(
        f"the node {spec.name} could not be created",
        evidence=str(error).splitlines(),
        todo=["run: invoke doctor"],
    )
