"""Errors that providers raise for callers to catch."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.system.errors import KubedrillError


class DisksInUse(KubedrillError):
    """Removal of a cluster that left volumes, because containers of the user mount them.

    Args:
        removed: descriptions of the parts that were removed, so that callers can still list them.
        used: the names of these containers, by volume.
    """

    def __init__(
        self, cluster: str, removed: Sequence[str], used: Mapping[str, Sequence[str]]
    ) -> None:
        evidence = [f"{volume}: mounted by {', '.join(users)}" for volume, users in used.items()]
        super().__init__(
            f"{cluster} is removed, except for volumes that your own containers mount",
            evidence=evidence,
            todo=[f"when you have removed these containers: kubedrill down --name {cluster}"],
        )
        self.removed = removed
