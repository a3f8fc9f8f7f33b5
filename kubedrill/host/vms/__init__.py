"""What VMs need of this host: KVM, libvirt, Vagrant or VirtualBox."""
