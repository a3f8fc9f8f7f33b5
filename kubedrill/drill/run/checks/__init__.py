"""Checks that drills share: of the control plane, node agents, DNS, disks and the firewall."""
