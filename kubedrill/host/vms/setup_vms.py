"""Implement `invoke setup --provider vagrant`, which installs what VMs as nodes need.

That is Vagrant, a hypervisor, and tools for building the Vagrant box. A "driver" is a value of the
setting `vm.driver`: 'virtualbox', or 'auto', which stands for libvirt here. kubedrill installs and
starts libvirt, but never installs VirtualBox.

The parameters `root` and `has_apt` are detected if they are None. `missing` returns the missing
packages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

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

# Advice on installing Vagrant from upstream, for distributions that do not package it. kubedrill
# works with any installed Vagrant.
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
    return tuple(
        prerequisite for prerequisite in needed if not prerequisite.installed(which, exists)
    )


def _driver_to_set_up() -> str:
    """Return the driver that `up` will choose once `setup` has started what is installed."""
    # Root can start an installed libvirt, even if it does not respond yet.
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
    """Return why apt cannot install what VMs need. Ubuntu 24.04 lacks Vagrant, for example.

    Returns:
        The reason. Empty if nothing is missing, if the host has no apt, or if apt can install
        everything. Also empty if apt knows none of the packages, which only means that its package
        lists have not been fetched yet.
    """
    names = [prerequisite.package for prerequisite in missing()]
    if not names:
        return ""
    has_apt = facts.distribution().has_apt if has_apt is None else has_apt
    if not has_apt:
        return ""
    installable = prerequisites.candidates(prerequisites.policy(names, run))
    not_offered = [name for name in names if name not in installable]
    if not installable or not not_offered:
        return ""
    return f"this machine's distribution has no package {', '.join(not_offered)}"


def setup(
    *,
    missing: Callable[[], tuple[Prerequisite, ...]] = _lacking_here,
    run: Callable[..., shell.Result] = shell.run,
    start: Callable[[], str] = libvirtd.ensure,
    root: bool | None = None,
    has_apt: bool | None = None,
) -> list[str]:
    """Install and start what VMs need.

    Return one line of report for each step that was performed or was not needed.

    Args:
        start: starts libvirt, and returns its line of report.
    """
    uses_virtualbox = _driver_to_set_up() == VIRTUALBOX
    packages = missing()
    packages_line = "packages for VMs: nothing is missing"
    if packages:
        names = [prerequisite.package for prerequisite in packages]
        has_apt = facts.distribution().has_apt if has_apt is None else has_apt
        is_root = facts.is_root() if root is None else root
        may_install = has_apt and is_root
        if may_install:
            dry_run.stop_before_change(f"install {', '.join(names)}")
            apt((*APT, "update"), run)
        if why := unavailable(missing=lambda: packages, run=run, has_apt=has_apt):
            hints = _FOR_VIRTUALBOX_HINTS if uses_virtualbox else OF_ITS_MAKER
            raise MissingPrerequisite("this machine cannot run VMs", evidence=[why], todo=hints)
        if not may_install:
            raise _build_install_error(packages, has_apt=has_apt)
        apt((*INSTALL, *names), run)
        packages_line = f"installed {', '.join(names)}"
    if uses_virtualbox:
        return [
            packages_line,
            "VirtualBox is installed: vm.driver auto takes it, and needs no libvirt",
        ]
    return [packages_line, start()]


def _build_install_error(packages: Sequence[Prerequisite], *, has_apt: bool) -> MissingPrerequisite:
    """Return the error that asks the user to install packages by hand."""
    names = " ".join(prerequisite.package for prerequisite in packages)
    if has_apt:
        advice = f"sudo apt-get install -y --no-remove --no-install-recommends {names}"
    else:
        advice = f"install these packages (Debian's names): {names}"
    return MissingPrerequisite(
        "`invoke setup` may not add what is missing for VMs on this machine",
        evidence=[f"{prerequisite.package}: {prerequisite.why}" for prerequisite in packages],
        todo=[advice],
    )
