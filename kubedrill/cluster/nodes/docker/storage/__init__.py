"""Manage the data of nodes that are containers: volumes, host mounts and checkpoints."""
