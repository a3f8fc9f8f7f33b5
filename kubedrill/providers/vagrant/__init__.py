"""Create nodes as VMs, with Vagrant and either libvirt or VirtualBox.

Start with `provider.py`. Vagrant only creates and removes the VMs; everything else goes directly to
the hypervisor or over ssh. Each cluster has a directory that is named after it, with the
Vagrantfile, the ssh keys, the checkpoints and cluster.json.

As in libvirt, a "domain" is a VM's name in the hypervisor. A VM's "own disk" is its writable root
disk, as opposed to the read-only disks with image stores that VMs share.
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
