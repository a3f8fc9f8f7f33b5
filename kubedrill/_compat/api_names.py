"""The aliases that `kubedrill.api` exports.

They are ordinary assignments, not dynamic lookups, so that type checkers know them.
"""

from kubedrill.faults.model import ClusterView, NotUndone
from kubedrill.faults.node.nodes import StopDocker
from kubedrill.providers.docker.docker_client import Docker

Engine = Docker
EngineOff = StopDocker
LeftOut = NotUndone
Map = ClusterView
