"""Shared state of one bring-up: time limits, waiting, and the flag that stops all steps."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TypeVar

from kubedrill.bootstrap import kubeadm_config
from kubedrill.bootstrap.kubeadm import run_kubeadm
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import Hopeless, KubedrillError, StepFailed
from kubedrill.kube import network
from kubedrill.providers import speed
from kubedrill.providers.base import File, Node, Provider
from kubedrill.system import live_line
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Reporter

T = TypeVar("T")

# Limits in seconds, not expectations: five times what a slow machine with two cores took.
KUBEADM = 600
API = 300


@dataclass
class BringUpContext:
    """Settings and secrets of one bring-up, shared by all its steps, with the means to run kubeadm and to wait.

    Args:
        real: facts about the nodes for kubeadm's configuration, without their slowness; `machine` adds it.
        reset: names of the nodes that exist, and join again after a `kubeadm reset`.
    """

    spec: ClusterSpec
    addresses: network.Addresses
    provider: Provider
    real: kubeadm_config.NodeFacts
    console: Reporter
    existing: Mapping[str, Node]
    keys: kubeadm_config.Secrets
    failed: threading.Event = field(default_factory=threading.Event)
    reset: Collection[str] = ()

    def run_kubeadm(
        self,
        node: Node,
        argv: list[str],
        name: str = "",
        part: str = "",
        done: Sequence[File] = (),
        kept: list[File] | None = None,
    ) -> None:
        """Run kubeadm in a node, and keep its output there in a log file.

        Args:
            kept: if given, the output of a successful run is added to this list instead of being written.
        """
        run_kubeadm(node, argv, self.console, timeout=self.limit(KUBEADM), name=name, part=part, done=done, kept=kept)

    def machine(self) -> kubeadm_config.NodeFacts:
        """Return the facts about the nodes for kubeadm's configuration, with their measured slowness."""
        return replace(self.real, slow=self.slow())

    def joined(self, node: Node) -> bool:
        """Return whether a node had joined before this bring-up."""
        return node.name in self.existing

    def wait(
        self,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
        every: float,
        what: str,
        transient: tuple[type[Exception], ...] = (),
        because: Callable[[], KubedrillError | None] = lambda: None,
    ) -> T:
        """Wait until a check passes. On slow nodes, wait longer and check less often. Stop if another step fails.

        Args:
            within: seconds to wait at most, if nodes are not slow.
            every: seconds between two reads, if nodes are not slow.

        Raises:
            Hopeless: `because` found a reason that does not go away by waiting.
            TimedOut: the check did not pass in time.
            KubedrillError: another step has failed.
        """

        def read_on() -> T:
            # The flag is read here, because `check` is not called when `read` raises a transient error.
            if self.failed.is_set():
                raise KubedrillError("given up, since another step failed")
            return read()

        return until(
            read_on,
            check,
            within=self.limit(within),
            every=every * self.slow(),
            what=what,
            transient=transient,
            seen=lambda missing: live_line.now(self.console.redacted(missing)),
            because=because,
        )

    def limit(self, seconds: float) -> float:
        """Return a time limit for the nodes, given that for real hardware."""
        return speed.limit(seconds, self.slow())

    def slow(self) -> float:
        """Return how many times slower than real hardware the nodes are."""
        return self.provider.slowness(self.spec.name)

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        """Time a step, and name the step in its errors."""
        try:
            with self.console.step(what):
                yield
        except Hopeless:
            raise
        except KubedrillError as error:
            raise StepFailed(
                f"step '{what}' failed", evidence=self.console.redacted(str(error)).splitlines()
            ) from error
