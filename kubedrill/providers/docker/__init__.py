"""Create nodes as containers.

Start with `provider.py`. All calls to Docker go through `docker_client.py`, which builds on `sdk/`.
`commands/` runs commands in containers, and `storage/` holds disks, mounts and checkpoints.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Names that earlier releases exported from this package, and the module that defines each. They are
# imported on first access.
_MOVED = {
    "DockerNode": "kubedrill.providers.docker.provider",
    "DockerProvider": "kubedrill.providers.docker.provider",
    "Observer": "kubedrill.providers.docker.provider",
    "STORES": "kubedrill.providers.docker.provider",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
