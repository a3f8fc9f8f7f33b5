"""Checks that drills share: of the control plane, DNS, disks and the API endpoint."""
