"""A protocol for the members of `Lab` that helpers need to read a cluster and wait for it.

`Lab` is the object through which a drill (a failure test) uses its cluster. `Lab` imports its
helper modules, so they use this protocol instead of importing `Lab` in turn.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, TypeVar

from kubedrill.kube.client import Kube, PodSnapshot
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult

T = TypeVar("T")


class Observer(Protocol):
    """Reads the cluster of a drill, and waits for it.

    Attributes:
        namespace: the namespace of the drill's own objects.
        shared: whether other people use the cluster, too.
    """

    api: Kube
    namespace: str
    shared: bool

    def kubectl(self, *arguments: str, check: bool = ...) -> Result:
        """Run kubectl. With `check`, raise if it fails."""

    def pods(self, name: str) -> tuple[PodSnapshot, ...]:
        """Return the pods of one of the drill's workloads."""

    def read(self, read: Callable[[], T]) -> T:
        """Call `read`, and retry it while the API does not respond."""

    def expect(
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
        predicted: float | None = ...,
        every: float = ...,
    ) -> T:
        """Call `read` every `every` seconds until `check` accepts the result, and return it.

        Raise after `within` seconds. The event log gets the description `what`, with the measured
        and the `predicted` seconds.
        """

    def expect_quietly(
        self,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
    ) -> T:
        """Wait as `expect` does, but log nothing."""
