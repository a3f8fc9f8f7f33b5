"""Implement the `Hypervisor` protocol for VirtualBox, by running VBoxManage.

This code follows VirtualBox's manual. This project's CI never runs it.
"""

import contextlib
import re
import shlex
import shutil
import uuid
from collections.abc import Callable
from ipaddress import IPv4Network
from pathlib import Path

from kubedrill.cluster.nodes.base import State
from kubedrill.cluster.nodes.vagrant.hypervisor import Verb
from kubedrill.system import shell
from kubedrill.system.errors import KubedrillError, MissingPrerequisite, NotFound

# Since VirtualBox 6.1.28, host-only networks must lie in the ranges that this file lists, or in the
# default range if the file is missing. https://www.virtualbox.org/manual/ch06.html#network_hostonly
RANGES = Path("/etc/vbox/networks.conf")
_DEFAULT_RANGE = IPv4Network("192.168.56.0/21")
_TIMEOUT_SECONDS = 60
# Seconds to copy a disk of up to 20 GiB.
_COPY_SECONDS = 1800
# Signs of a missing VM in an error. The message may be translated, but the name of the failed call
# appears in every language.
_NO_SUCH_VM = ("Could not find a registered machine", '"FindMachine(')
# VirtualBox's errors if KVM holds the processor's virtualization, each with KVM's module there.
# Since Linux 6.12, a loaded module holds it even while KVM runs no VM.
_KVM_MODULE_BY_ERROR = {"VERR_VMX_IN_VMX_ROOT_MODE": "kvm_intel", "VERR_SVM_IN_USE": "kvm_amd"}
_STATES: dict[str, State] = {
    "running": "running",
    "starting": "running",
    "stopping": "running",
    "paused": "paused",
    "poweroff": "stopped",
    "aborted": "stopped",
    "saved": "stopped",
    "gurumeditation": "stopped",
}
# Arguments of VBoxManage for each action. "{}" stands for the name of the VM.
_ARGUMENTS_BY_ACTION: dict[Verb, tuple[str, ...]] = {
    "start": ("startvm", "{}", "--type", "headless"),
    "destroy": ("controlvm", "{}", "poweroff"),
    "suspend": ("controlvm", "{}", "pause"),
    "resume": ("controlvm", "{}", "resume"),
}


def allowed_ranges() -> list[IPv4Network]:
    """Return the IPv4 ranges in which VirtualBox creates host-only networks."""
    try:
        lines = [line.strip() for line in RANGES.read_text(errors="replace").splitlines()]
    except FileNotFoundError:
        return [_DEFAULT_RANGE]
    except OSError as error:
        raise KubedrillError(
            "VirtualBox's address ranges cannot be read", evidence=[str(error)]
        ) from error
    ranges = []
    for line in lines:
        # Ranges are on lines such as "* 10.0.0.0/8 192.168.0.0/16".
        if not line.startswith("*"):
            continue
        for word in line.removeprefix("*").split():
            with contextlib.suppress(ValueError):  # a range of IPv6
                ranges.append(IPv4Network(word, strict=False))
    return ranges


def require_no_clash_with_kvm(output: str) -> None:
    """Raise if the output of a failed command shows that KVM has kept a VM from starting."""
    for error, module in _KVM_MODULE_BY_ERROR.items():
        if error in output:
            # Not kvm.enable_virt_at_load=0, which breaks newer VirtualBoxes (their issue 711).
            raise MissingPrerequisite(
                "VirtualBox cannot start a VM, since KVM holds the processor's virtualization",
                evidence=[f"VirtualBox reports {error}"],
                todo=[
                    f"stop your VMs in KVM, and unload it until the next boot: sudo rmmod {module}",
                    "or create the cluster in KVM, with libvirt: set vm.driver to kvm",
                ],
            )


class VBox:
    """VirtualBox on this machine."""

    def __init__(self, run: Callable[..., shell.Result] = shell.run) -> None:
        self._run = run

    def state(self, domain: str) -> State:
        state = self._read_vm_field(domain, "VMState")
        if state not in _STATES:
            raise KubedrillError(f"VirtualBox reports an unknown state of {domain}: '{state}'")
        return _STATES[state]

    def exists(self, domain: str) -> bool:
        return f'"{domain}"' in self._vboxmanage("list", "vms").stdout

    def act(self, what: Verb, domain: str) -> None:
        self._vboxmanage(*(word.format(domain) for word in _ARGUMENTS_BY_ACTION[what]))

    def disk(self, domain: str) -> Path:
        return Path(self._read_vm_field(domain, "SATA Controller-0-0"))

    def save_disk(self, domain: str, copy: Path) -> None:
        """Copy the own disk of a stopped VM.

        The copy is unregistered from VirtualBox, so that it can be deleted like any other file.
        """
        self._clone_disk(self.disk(domain), copy)
        self._vboxmanage("closemedium", "disk", str(copy))

    def copy_file(self, file: Path, copy: Path) -> None:
        """Copy a file directly: VirtualBox runs as this user, so it has no further permissions."""
        try:
            shutil.copyfile(file, copy)
        except OSError as error:
            raise KubedrillError(f"{file} cannot be read", evidence=[str(error)]) from error

    def release_directory(self, directory: Path) -> None:
        """Do nothing: `copy_file` leaves nothing in VirtualBox."""

    def restore_disk(self, domain: str, copy: Path) -> None:
        """Replace a stopped VM's own disk by a new clone of the copy."""
        old_disk = self.disk(domain)
        new_disk = old_disk.with_name(f"restored-{uuid.uuid4().hex[:8]}.vdi")
        self._clone_disk(copy, new_disk)
        self._vboxmanage("closemedium", "disk", str(copy))
        slot = ("--storagectl", "SATA Controller", "--port", "0", "--device", "0")
        self._vboxmanage("storageattach", domain, *slot, "--type", "hdd", "--medium", str(new_disk))
        self._vboxmanage("closemedium", "disk", str(old_disk), "--delete")

    def remove(self, domain: str) -> None:
        if not self.exists(domain):
            return
        if self.state(domain) != "stopped":
            self.act("destroy", domain)
        self._vboxmanage("unregistervm", domain, "--delete")

    def create_network(self, xml: str, name: str) -> None:
        """Do nothing: Vagrant creates the host-only network with the first VM."""

    def start_network(self, name: str) -> None:
        """Do nothing: host-only networks are always active."""

    def remove_network(self, name: str) -> bool:
        """Do nothing: Vagrant keeps host-only networks for the next VM with such an address."""
        return False

    def host_only_networks(self) -> dict[IPv4Network, bool]:
        """Return for each host-only subnet whether a VM is attached to it, running or not."""
        vm_listing = self._vboxmanage("list", "--long", "vms").stdout
        attached = set(re.findall(r"Host-only Interface '([^']+)'", vm_listing))
        is_used: dict[IPv4Network, bool] = {}
        for block in self._vboxmanage("list", "hostonlyifs").stdout.split("\n\n"):
            fields = dict(re.findall(r"^(\w+): +(\S+)", block, flags=re.MULTILINE))
            with contextlib.suppress(KeyError, ValueError):  # a network without IPv4
                subnet = IPv4Network(f"{fields['IPAddress']}/{fields['NetworkMask']}", strict=False)
                is_used[subnet] = is_used.get(subnet, False) or fields["Name"] in attached
        return is_used

    def has_volume(self, beginning: str) -> bool:
        """Return True: each VM gets its own copy of the box's disk, so nothing is imported."""
        return True

    def _clone_disk(self, source: Path, target: Path) -> None:
        arguments = ["clonemedium", "disk", str(source), str(target), "--format", "VDI"]
        self._vboxmanage(*arguments, timeout=_COPY_SECONDS)

    def _read_vm_field(self, domain: str, name: str) -> str:
        text = self._vboxmanage("showvminfo", domain, "--machinereadable").stdout
        # Lines look like NAME="VALUE", and the name may be in quotes too.
        match = re.search(rf'^"?{re.escape(name)}"?="(.*)"$', text, flags=re.MULTILINE)
        if not match:
            raise NotFound(f"{domain} has no '{name}'")
        return match.group(1)

    def _vboxmanage(self, *arguments: str, timeout: float = _TIMEOUT_SECONDS) -> shell.Result:
        result = self._run(["VBoxManage", "--nologo", *arguments], check=False, timeout=timeout)
        if result.status != 0:
            require_no_clash_with_kvm(result.stderr)
            messages = result.stderr.strip().splitlines()
            if any(sign in result.stderr for sign in _NO_SUCH_VM):
                raise NotFound("there is no such VM", evidence=messages)
            raise KubedrillError(
                f"VirtualBox refused: VBoxManage {shlex.join(arguments)}", evidence=messages
            )
        return result
