"""Create nodes as containers.

Start with `provider.py`. All calls to Docker go through `docker_client.py`, which builds on `sdk/`.
`commands/` runs commands in containers, and `storage/` holds disks, mounts and checkpoints.
"""
