"""The data of nodes that are containers: disks, mounts and checkpoints."""
