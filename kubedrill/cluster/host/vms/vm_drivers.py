"""Decide what runs VMs on this host: libvirt with KVM, libvirt with emulation, or VirtualBox."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from kubedrill.cluster.host import facts, prerequisites
from kubedrill.cluster.host.vms import kvm_probe, libvirtd, vagrant_version
from kubedrill.system import shell
from kubedrill.system.errors import CommandFailed, DaemonUnavailable, MissingPrerequisite

VIRTUALBOX = "virtualbox"
INSTALL_VIRTUALBOX = "install VirtualBox: https://www.virtualbox.org/wiki/Linux_Downloads"
_RUN_SETUP_HINT = "run: kubedrill setup --provider vagrant"
_JOIN_KVM_GROUP_HINT = "join the group kvm, and log in again: sudo usermod -aG kvm $USER"
_ENABLE_KVM_HINT = (
    "enable virtualization in the firmware, or nested virtualization if this host is a VM"
)
_ALLOW_QEMU_HINT = "let QEMU's user open /dev/kvm (see: ls -l /dev/kvm), then restart libvirtd"
# Timeout of `virsh domcapabilities`. At the first request, libvirt starts QEMU to probe it.
_CAPABILITIES_SECONDS = 60


def has_virtualbox() -> bool:
    return bool(prerequisites.program_path("VBoxManage"))


def has_libvirt_plugin() -> bool:
    """Return whether Vagrant's plugin for libvirt is installed."""
    return prerequisites.LIBVIRT_PLUGIN.installed()


def can_use_libvirt() -> bool:
    """Return whether Vagrant can create VMs with libvirt for this user."""
    return has_libvirt_plugin() and libvirtd.responds()


def resolve_driver(driver: str) -> str:
    """Resolve 'auto' to 'virtualbox' if only VirtualBox is usable; otherwise return `driver`.

    A result of 'auto' means libvirt, with KVM if that works.
    """
    if driver == "auto" and has_virtualbox() and not can_use_libvirt():
        return VIRTUALBOX
    return driver


def require(driver: str) -> None:
    """Raise if the hypervisor of a chosen driver is not available."""
    if driver == VIRTUALBOX:
        if not has_virtualbox():
            raise MissingPrerequisite(
                "vm.driver is virtualbox, but VirtualBox is not installed",
                evidence=["there is no command 'VBoxManage'"],
                todo=[INSTALL_VIRTUALBOX, f"or set vm.driver to auto, and {_RUN_SETUP_HINT}"],
            )
        if too_old := vagrant_version.why_too_old():
            raise MissingPrerequisite(too_old, todo=[vagrant_version.INSTALL_HINT])
    elif not libvirtd.responds():
        raise DaemonUnavailable(
            f"libvirt does not respond, and the cluster needs it (vm.driver: {driver})",
            evidence=[f"tried {libvirtd.URI}"],
            todo=_advise_on_hypervisors(),
        )


def _advise_on_hypervisors() -> list[str]:
    if not has_virtualbox():
        return [_RUN_SETUP_HINT, f"or, for vm.driver auto or virtualbox, {INSTALL_VIRTUALBOX}"]
    # If VirtualBox is installed, `kubedrill setup` does not install libvirt, so list its packages.
    missing = [needed.package for needed in prerequisites.FOR_LIBVIRT if not needed.installed()]
    advice = [f"install these packages (Debian's names): {' '.join(missing)}"] if missing else []
    return [
        *advice,
        _RUN_SETUP_HINT,
        "or create a cluster in VirtualBox: set vm.driver to virtualbox",
    ]


def kvm(
    *,
    device: Path = kvm_probe.DEVICE,
    cpuinfo: Path = facts.PROC / "cpuinfo",
    run: Callable[..., shell.Result] = shell.run,
) -> facts.Kvm:
    """Return whether libvirt's VMs can use KVM, and otherwise the reason and the remedy.

    Two things must hold. First, KVM must really work, which a test VM shows (kvm_probe.py); if this
    user may not open the device for that test, the CPU's flags are checked instead. Second, QEMU
    must be allowed to open the device. QEMU runs as its own user, so only libvirt can tell that.
    """
    # With a missing device, the test itself reports that the device is missing.
    may_test = not device.exists() or os.access(device, os.R_OK | os.W_OK)
    if not may_test:
        return _check_kvm_without_test_vm(device, cpuinfo, run)
    test_result = facts.kvm(device=device, run=run)
    if not test_result.works:
        return replace(test_result, remedy=_ENABLE_KVM_HINT)
    can_ask_libvirt = has_libvirt_plugin() and libvirtd.responds(run)
    if not can_ask_libvirt:
        return test_result
    return _ask_libvirt_for_kvm(run)


def _check_kvm_without_test_vm(
    device: Path, cpuinfo: Path, run: Callable[..., shell.Result]
) -> facts.Kvm:
    """Judge KVM by the CPU's flags and by libvirt, for a user who may not open the device."""
    if not _has_virtualization_flag(cpuinfo):
        reason = f"the processor has neither vmx nor svm, and this user may not test {device}"
        remedy = f"{_ENABLE_KVM_HINT}; or {_JOIN_KVM_GROUP_HINT}"
        return facts.Kvm(works=False, reason=reason, remedy=remedy)
    if not libvirtd.responds(run):
        reason = f"this user may not open {device}, and libvirt, which may, does not respond"
        return facts.Kvm(works=False, reason=reason, remedy=_RUN_SETUP_HINT)
    return _ask_libvirt_for_kvm(run)


def _has_virtualization_flag(cpuinfo: Path) -> bool:
    return bool(re.search(r"^flags\s*:.*\b(vmx|svm)\b", cpuinfo.read_text(), flags=re.MULTILINE))


def _ask_libvirt_for_kvm(run: Callable[..., shell.Result]) -> facts.Kvm:
    command = ["virsh", "--connect", libvirtd.URI, "domcapabilities", "--virttype", "kvm"]
    try:
        run(command, timeout=_CAPABILITIES_SECONDS)
    except CommandFailed as error:
        lines = error.output.strip().splitlines() or ["no response"]
        reason = f"libvirt's QEMU cannot use KVM: {lines[-1].removeprefix('error: ')}"
        return facts.Kvm(works=False, reason=reason, remedy=_ALLOW_QEMU_HINT)
    return facts.Kvm(works=True, reason="libvirt's QEMU can use KVM")
