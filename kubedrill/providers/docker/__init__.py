"""Create nodes as containers.

A cluster consists of a bridge network, a privileged container for each node, and a volume for each
node's /var (its "disk"). Start with `provider.py`. All calls to Docker go through
`docker_client.py`.

A "guest" is a container of the user that uses a cluster's network or one of its volumes. A
parameter named `host` holds the keyword arguments of Docker's HostConfig, not a host name.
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
