"""`NodeBuilds`: the way from a platform to the software of its nodes.

`cluster/images/build.py` is imported late, because `status` and `down` have a platform and build
nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from kubedrill.cluster.nodes.docker.docker_client import Docker

if TYPE_CHECKING:
    from kubedrill.cluster.images.build import Built


class NodeBuilds:
    """The builds in Docker. `cluster/images/build.py` explains the arguments."""

    def is_built(self, docker: Docker, kubernetes: str) -> bool:
        from kubedrill.cluster.images import build

        return build.is_built(docker, kubernetes)

    def ensure(
        self,
        docker: Docker,
        kubernetes: str,
        missing: frozenset[str],
        say: Callable[[str], None],
        *,
        source: str,
        prefer: str,
        settings: str,
    ) -> Built:
        from kubedrill.cluster.images import build

        return build.ensure(
            docker, kubernetes, missing, say, source=source, prefer=prefer, settings=settings
        )
