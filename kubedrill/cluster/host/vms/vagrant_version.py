"""Tell whether a Vagrant is new enough for the installed VirtualBox.

Vagrant refuses each release of VirtualBox that it does not know, and only when it creates a VM.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from kubedrill.cluster.host import prerequisites
from kubedrill.system import shell
from kubedrill.system.errors import CommandFailed, MissingPrerequisite

INSTALL_HINT = "install Vagrant from upstream: https://developer.hashicorp.com/vagrant/install"
# The first Vagrant for each VirtualBox (Vagrant's plugins/providers/virtualbox/driver/meta.rb).
_FIRST_VAGRANT = {(6, 1): (2, 2, 7), (7, 0): (2, 3, 2), (7, 1): (2, 4, 2), (7, 2): (2, 4, 9)}


def why_too_old(run: Callable[..., shell.Result] = shell.run) -> str:
    """Return why Vagrant will refuse VirtualBox; '' if that is not known.

    If Vagrant is not installed, judge the one that apt would install.
    """
    virtualbox = _parse_version(_ask_version("VBoxManage", run))
    if not virtualbox:
        return ""
    said = _ask_version("vagrant", run)
    if not said:
        policy = prerequisites.read_apt_policy(["vagrant"], run)
        said = prerequisites.parse_installable_versions(policy).get("vagrant", "")
    vagrant = _parse_version(said)
    # A VirtualBox that is newer than the table needs at least the table's newest Vagrant.
    minimums = [first for release, first in _FIRST_VAGRANT.items() if release <= virtualbox]
    needed = max(minimums, default=())
    if not vagrant or vagrant >= needed:
        return ""
    return (
        f"VirtualBox {_format(virtualbox)} needs Vagrant {_format(needed)} or newer, "
        f"but this machine or its distribution has {_format(vagrant)}"
    )


def _ask_version(program: str, run: Callable[..., shell.Result]) -> str:
    try:
        return run([program, "--version"], timeout=30).stdout
    except (CommandFailed, MissingPrerequisite):
        return ""


def _parse_version(text: str) -> tuple[int, ...]:
    """Return the version in '7.1.4r165100', 'Vagrant 2.3.4' or '2.3.4+dfsg-1'; () for none."""
    # VBoxManage may first print a warning, with the version of the kernel in mid-line.
    found = re.search(r"(?m)^(?:Vagrant |\d+:)?(\d+)\.(\d+)\.(\d+)", text)
    return tuple(map(int, found.groups())) if found else ()


def _format(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))
