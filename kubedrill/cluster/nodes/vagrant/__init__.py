"""Create nodes as VMs, with Vagrant and either libvirt or VirtualBox.

Start with `provider.py`. Vagrant only creates and removes the VMs; everything else goes directly to
the hypervisor or over ssh. Each cluster has a directory that is named after it, with the
Vagrantfile, the ssh keys, the checkpoints and cluster.json.

As in libvirt, a "domain" is a VM's name in the hypervisor. A VM's "own disk" is its writable root
disk, as opposed to the read-only disks with image stores that VMs share.
"""
