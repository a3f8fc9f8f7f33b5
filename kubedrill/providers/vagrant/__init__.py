"""Create nodes as VMs.

Start with `provider.py`.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Released names that have moved to other modules.
_MOVED = {
    "DRIVER": "kubedrill.providers.vagrant.provider",
    "DRIVERS": "kubedrill.providers.vagrant.provider",
    "VagrantProvider": "kubedrill.providers.vagrant.provider",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
