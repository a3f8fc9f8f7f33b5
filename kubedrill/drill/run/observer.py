"""Protocols for the members of `Lab` that helpers need to read a cluster and wait for it.

`Lab` imports its helper modules, so they cannot import `Lab` in turn.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from kubedrill.cluster.kube.client import Kube, PodSnapshot
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.record import CheckedDemand, LimitDemand
from kubedrill.drill.results.run import Requirement, Window
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult


class RecordView(Protocol):
    """`LabRecord`, for the modules that it imports."""

    facts: dict[str, str]
    pause: Callable[[str], None] | None

    def notice_failure(self, failure: str, unrecorded: CheckedDemand | None = None) -> None: ...

    def windows(self) -> list[Window]: ...

    def host_load(self) -> HostLoad: ...

    def add_limit(self, demand: LimitDemand) -> Requirement: ...

    def add_requirement(
        self,
        requirement: Requirement,
        moments: Sequence[Window] = (),
        *,
        workloads: Sequence[str] = (),
    ) -> None: ...


class Observer(Protocol):
    """Reads the cluster of a drill, and waits for it."""

    api: Kube
    namespace: str
    shared: bool

    @property
    def record(self) -> RecordView: ...

    def poll[T](
        self, read: Callable[[], T], check: Callable[[T], CheckResult], *, within: float
    ) -> T:
        """As `Lab.poll`."""

    def kubectl(self, *arguments: str, check: bool = ...) -> Result:
        """As `Lab.kubectl`."""

    def pods(self, name: str) -> tuple[PodSnapshot, ...]:
        """As `Lab.pods`."""

    def read[T](self, read: Callable[[], T]) -> T:
        """As `Lab.read`."""

    def expect[T](
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
        predicted: float | None = ...,
        every: float = ...,
    ) -> T:
        """As `Lab.expect`."""
