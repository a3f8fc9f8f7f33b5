"""Ask the container runtime of a node what runs there. The API need not answer."""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass

from kubedrill.errors import CommandFailed
from kubedrill.providers.base import Node


@dataclass(frozen=True)
class Container:
    """A container, as the runtime of its node reports it."""

    id: str
    pod_uid: str
    created: int


def containers(node: Node, pod: str) -> list[Container]:
    """Return the running containers of a pod, the newest last."""
    line = ["crictl", "ps", "--label", f"io.kubernetes.pod.name={pod}", "-o", "json"]
    told = node.run(line, show=False).stdout
    if not told.strip():  # seen once on a busy host: Docker did not pass the output on
        raise CommandFailed(shlex.join(line), 0, told, node.name)
    found = [
        Container(
            container["id"],
            container["labels"]["io.kubernetes.pod.uid"],
            int(container["createdAt"]),
        )
        for container in json.loads(told)["containers"] or []
    ]
    return sorted(found, key=lambda container: container.created)
