"""Control VMs through VBoxManage. Written from its manual, never run by this project's CI."""

from __future__ import annotations

import contextlib
import re
import shutil
import uuid
from collections.abc import Callable
from ipaddress import IPv4Network
from pathlib import Path

from kubedrill.errors import KubedrillError, NotFound
from kubedrill.providers.base import State
from kubedrill.providers.vagrant.hypervisor import Verb
from kubedrill.system import shell

# Since 6.1.28, host-only networks must lie in the ranges of this file, or without it in the default
# range.
# https://www.virtualbox.org/manual/ch06.html#network_hostonly
RANGES = Path("/etc/vbox/networks.conf")
_DEFAULT_RANGE = IPv4Network("192.168.56.0/21")
_SECONDS = 60
# Seconds to copy a disk of up to 20 GiB.
_COPY = 1800
# VirtualBox's service words the message, in its own language. The call that failed is named in any.
_NO_SUCH_VM = ("Could not find a registered machine", '"FindMachine(')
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
_VERBS: dict[Verb, tuple[str, ...]] = {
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
    found = []
    for word in (word for line in lines if line.startswith("*") for word in line[1:].split()):
        with contextlib.suppress(ValueError):  # a range of IPv6
            found.append(IPv4Network(word, strict=False))
    return found


class VBox:
    """VirtualBox on this machine."""

    def __init__(self, run: Callable[..., shell.Result] = shell.run) -> None:
        self._run = run

    def state(self, domain: str) -> State:
        """Return whether a VM is running, paused or stopped."""
        said = self._field(domain, "VMState")
        if said not in _STATES:
            raise KubedrillError(f"VirtualBox reports an unknown state of {domain}: '{said}'")
        return _STATES[said]

    def exists(self, domain: str) -> bool:
        """Return whether there is a VM with this name."""
        return f'"{domain}"' in self._ask("list", "vms").stdout

    def act(self, what: Verb, domain: str) -> None:
        """Start, switch off, suspend or resume a VM."""
        self._ask(*(word.format(domain) for word in _VERBS[what]))

    def disk(self, domain: str) -> Path:
        """Return the file of a VM's own disk."""
        return Path(self._field(domain, "SATA Controller-0-0"))

    def save_disk(self, domain: str, copy: Path) -> None:
        """Copy the own disk of a stopped VM.

        VirtualBox forgets the copy, so that it can be deleted like any file.
        """
        self._ask(
            "clonemedium",
            "disk",
            str(self.disk(domain)),
            str(copy),
            "--format",
            "VDI",
            timeout=_COPY,
        )
        self._ask("closemedium", "disk", str(copy))

    def copy_file(self, file: Path, copy: Path) -> None:
        """Copy a file of a VM. VirtualBox runs as the user, and can read no more than the user."""
        try:
            shutil.copyfile(file, copy)
        except OSError as error:
            raise KubedrillError(f"{file} cannot be read", evidence=[str(error)]) from error

    def release_directory(self, directory: Path) -> None:
        """Do nothing: `copy_file` leaves nothing in VirtualBox."""

    def restore_disk(self, domain: str, copy: Path) -> None:
        """Attach a new clone of the copy instead of a stopped VM's own disk,
        and delete that disk.
        """
        old = self.disk(domain)
        new = old.with_name(f"restored-{uuid.uuid4().hex[:8]}.vdi")
        self._ask("clonemedium", "disk", str(copy), str(new), "--format", "VDI", timeout=_COPY)
        self._ask("closemedium", "disk", str(copy))
        place = ("--storagectl", "SATA Controller", "--port", "0", "--device", "0")
        self._ask("storageattach", domain, *place, "--type", "hdd", "--medium", str(new))
        self._ask("closemedium", "disk", str(old), "--delete")

    def remove(self, domain: str) -> None:
        """Remove a VM and its own disk, whatever the VM's state. A missing VM is no error."""
        if not self.exists(domain):
            return
        if self.state(domain) != "stopped":
            self.act("destroy", domain)
        self._ask("unregistervm", domain, "--delete")

    def create_network(self, xml: str, name: str) -> None:
        """Do nothing: Vagrant creates the host-only network with the first VM."""

    def start_network(self, name: str) -> None:
        """Do nothing: host-only networks are always active."""

    def remove_network(self, name: str) -> bool:
        """Do nothing: Vagrant keeps host-only networks for the next VM with such an address."""
        return False

    def host_only_networks(self) -> dict[IPv4Network, bool]:
        """Return the subnet of each host-only network, and whether a VM is attached to it,
        running or not.
        """
        attached = set(
            re.findall(r"Host-only Interface '([^']+)'", self._ask("list", "--long", "vms").stdout)
        )
        found: dict[IPv4Network, bool] = {}
        for block in self._ask("list", "hostonlyifs").stdout.split("\n\n"):
            fields = dict(re.findall(r"^(\w+): +(\S+)", block, flags=re.MULTILINE))
            with contextlib.suppress(KeyError, ValueError):  # a network without IPv4
                subnet = IPv4Network(f"{fields['IPAddress']}/{fields['NetworkMask']}", strict=False)
                found[subnet] = found.get(subnet, False) or fields["Name"] in attached
        return found

    def has_volume(self, beginning: str) -> bool:
        """Return True: each VM has its own copy of the box's disk,
        so there is no import to wait for.
        """
        return True

    def _field(self, domain: str, name: str) -> str:
        text = self._ask("showvminfo", domain, "--machinereadable").stdout
        found = re.search(rf'^"?{re.escape(name)}"?="(.*)"$', text, flags=re.MULTILINE)
        if not found:
            raise NotFound(f"{domain} has no '{name}'")
        return found.group(1)

    def _ask(self, *words: str, timeout: float = _SECONDS) -> shell.Result:
        result = self._run(["VBoxManage", "--nologo", *words], check=False, timeout=timeout)
        if result.status != 0:
            said = result.stderr.strip().splitlines()
            if any(sign in result.stderr for sign in _NO_SUCH_VM):
                raise NotFound("there is no such VM", evidence=said)
            raise KubedrillError(f"VirtualBox refused: VBoxManage {' '.join(words)}", evidence=said)
        return result
