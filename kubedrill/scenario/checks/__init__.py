"""What drills check of the control plane, DNS, disks and the API endpoint."""
