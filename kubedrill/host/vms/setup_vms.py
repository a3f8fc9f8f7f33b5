"""Install what VMs need: `invoke setup --provider vagrant`."""

from __future__ import annotations

from collections.abc import Callable

from kubedrill.errors import MissingPrerequisite
from kubedrill.host import facts, prerequisites
from kubedrill.host.prerequisites import (
    APT,
    INSTALL,
    VAGRANT_HOME,
    Prerequisite,
    apt,
    path_exists,
    program_path,
)
from kubedrill.host.prerequisites import FOR_VMS as PREREQUISITES
from kubedrill.host.vms import libvirtd, vm_drivers
from kubedrill.host.vms.vm_drivers import VIRTUALBOX
from kubedrill.system import dry_run, shell

__all__ = [
    "OF_ITS_MAKER",
    "PREREQUISITES",
    "VAGRANT_HOME",
    "drivers",
    "lacking",
    "setup",
    "unavailable",
]

# Hints for distributions without packages of Vagrant. kubedrill works with any Vagrant that is
# installed.
OF_ITS_MAKER = (
    "install Vagrant from upstream: https://developer.hashicorp.com/vagrant/install",
    "then its plugin: apt-get install -y libvirt-dev build-essential && vagrant plugin install "
    "vagrant-libvirt",
    "or, in place of the plugin, install VirtualBox: vm.driver auto then takes it",
    "then run again: invoke setup --provider vagrant",
    "or use Debian 12, which has packages of both; "
    "or use containers, which need neither: invoke up",
)
_FOR_VIRTUALBOX_HINTS = (OF_ITS_MAKER[0], "then run again: invoke setup --provider vagrant")


def lacking(
    which: Callable[[str], object] = program_path,
    exists: Callable[[str], bool] = path_exists,
    driver: str = "auto",
) -> tuple[Prerequisite, ...]:
    """Return the packages that this host lacks for a driver. 'auto' means libvirt."""
    needed = prerequisites.FOR_VMS_IN_VIRTUALBOX if driver == VIRTUALBOX else PREREQUISITES
    return tuple(item for item in needed if not item.installed(which, exists))


def _driver_to_set_up() -> str:
    """Return the driver that `up` will choose once `setup` has started what is installed."""
    has_libvirt = vm_drivers.has_libvirt_plugin() and prerequisites.program_path("libvirtd")
    return "auto" if has_libvirt and facts.is_root() else vm_drivers.choose("auto")


def _lacking_here() -> tuple[Prerequisite, ...]:
    return lacking(driver=_driver_to_set_up())


def drivers() -> tuple[str, ...]:
    """Return a value of `vm.driver` for each usable hypervisor. Each needs its own box."""
    if not vm_drivers.has_virtualbox():
        return ("auto",)
    return (VIRTUALBOX, "auto") if vm_drivers.can_use_libvirt() else (VIRTUALBOX,)


def unavailable(
    *,
    missing: Callable[[], tuple[Prerequisite, ...]] = _lacking_here,
    run: Callable[..., shell.Result] = shell.run,
    has_apt: bool | None = None,
) -> str:
    """Return why this host can have no VMs: its distribution lacks a package,
    as Ubuntu 24.04 lacks Vagrant.

    Returns:
        The reason. Empty if nothing is missing, if apt can install everything, or if apt knows none
        of the packages: then its package lists were not fetched yet.
    """
    names = [item.package for item in missing()]
    if not names or not (facts.distribution().has_apt if has_apt is None else has_apt):
        return ""
    known = prerequisites.candidates(prerequisites.policy(names, run))
    gone = [name for name in names if name not in known]
    return f"this machine's distribution has no package {', '.join(gone)}" if gone and known else ""


def setup(
    *,
    missing: Callable[[], tuple[Prerequisite, ...]] = _lacking_here,
    run: Callable[..., shell.Result] = shell.run,
    start: Callable[[], str] = libvirtd.ensure,
    root: bool | None = None,
    has_apt: bool | None = None,
) -> list[str]:
    """Install and start what VMs need.

    Return a line for each thing that was done or was right already.
    """
    uses_virtualbox = _driver_to_set_up() == VIRTUALBOX
    wanted = missing()
    lines = ["packages for VMs: nothing is missing"]
    if wanted:
        names = [item.package for item in wanted]
        has_apt = facts.distribution().has_apt if has_apt is None else has_apt
        allowed = has_apt and (facts.is_root() if root is None else root)
        if allowed:
            dry_run.stop_before_change(f"install {', '.join(names)}")
            apt((*APT, "update"), run)
        if why := unavailable(missing=lambda: wanted, run=run, has_apt=has_apt):
            hints = _FOR_VIRTUALBOX_HINTS if uses_virtualbox else OF_ITS_MAKER
            raise MissingPrerequisite("this machine cannot run VMs", evidence=[why], todo=hints)
        if not allowed:
            command = f"apt-get install -y --no-remove --no-install-recommends {' '.join(names)}"
            raise MissingPrerequisite(
                "`invoke setup` may not add what is missing for VMs on this machine",
                evidence=[f"{item.package}: {item.why}" for item in wanted],
                todo=[
                    f"sudo {command}"
                    if has_apt
                    else f"install these packages (Debian's names): {' '.join(names)}"
                ],
            )
        apt((*INSTALL, *names), run)
        lines = [f"installed {', '.join(names)}"]
    if uses_virtualbox:
        return [*lines, "VirtualBox is installed: vm.driver auto takes it, and needs no libvirt"]
    return [*lines, start()]
