"""Create nodes as VMs, with Vagrant and either libvirt or VirtualBox.

Start with `provider.py`.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Names that earlier releases exported from this package, and the module that defines each. They are
# imported on first access.
_MOVED = {
    "DRIVER": "kubedrill.providers.vagrant.provider",
    "DRIVERS": "kubedrill.providers.vagrant.provider",
    "VagrantProvider": "kubedrill.providers.vagrant.provider",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
