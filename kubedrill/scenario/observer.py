"""`Observer`, the part of `Lab` that its helpers use to read the cluster and to wait for it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, TypeVar

from kubedrill.kube.client import Kube, PodSnapshot
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult

T = TypeVar("T")


class Observer(Protocol):
    """Reads the cluster of a drill, and waits for it. `Lab` documents the members."""

    api: Kube
    namespace: str
    shared: bool

    def kubectl(self, *arguments: str, check: bool = ...) -> Result: ...

    def pods(self, name: str) -> tuple[PodSnapshot, ...]: ...

    def read(self, read: Callable[[], T]) -> T: ...

    def expect(
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
        predicted: float | None = ...,
        every: float = ...,
    ) -> T: ...

    def expect_quietly(
        self,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
    ) -> T: ...
