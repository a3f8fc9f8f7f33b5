"""Check and set up what this host needs for VMs: KVM, libvirt, Vagrant or VirtualBox."""
