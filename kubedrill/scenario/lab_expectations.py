"""The `lab.expect...()` and `lab.assume...()` methods: what a drill waits for."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import TypeVar

from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import CommandFailed, Hopeless, KubedrillError, NotFound, TimedOut
from kubedrill.faults.perform import NoControlPlane
from kubedrill.faults.targets import NoTarget
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.missing_pods import MissingPods
from kubedrill.providers import speed
from kubedrill.providers.base import KUBERNETES
from kubedrill.scenario import workload
from kubedrill.scenario.lab_requirements import Requirements
from kubedrill.scenario.monitor import Monitor
from kubedrill.scenario.narrator import Narrator
from kubedrill.scenario.run_verdict import Inconclusive, Unmet, busy
from kubedrill.wait import CheckResult, until

T = TypeVar("T")
# Errors that only mean "not yet" while a cluster is broken on purpose.
_TRANSIENT = (ApiUnavailable, CommandFailed, NotFound, NoControlPlane, NoTarget)
# Seconds after which a pod without a node begins to count as hopeless on another cluster. Together with the time for
# which `until` lets a reason stand, that is two rounds of the cluster autoscaler, which announces a new node.
_AUTOSCALER = 9


class Expectations(Requirements):
    """States of a cluster that a drill waits for.

    Attributes:
        namespace: holds what the drill creates.
        shared: whether others use the cluster, too. A drill must leave their pods alone then.
        patience: how many times less often slow nodes are polled. For time limits, use `cluster.limit`.
    """

    namespace, shared = workload.NAMESPACE, False
    api: Kube

    def __init__(self, cluster: Cluster, monitor: Monitor, narrator: Narrator, now: Callable[[], float]) -> None:
        super().__init__(cluster, monitor, narrator, now)
        self.patience = speed.patience(cluster.slow)
        self._reference = 0.0
        # When the newest wait of `expect` began.
        self._since = 0.0
        self._awaited: set[str] = set()

    def change(self, text: str) -> None:
        """Announce a change that the drill makes now. The next expectations are timed from this moment."""
        self._narrator.step(text)
        self.from_now()

    def from_now(self) -> float:
        """Time the next expectations from now instead of from the last fault or undo.

        Returns:
            Seconds since the start of the run.
        """
        self._reference = self.now()
        return self._reference

    def hold(self, seconds: float) -> None:
        """Let time pass while sampling goes on. Slow nodes are sampled less often, so they get more time."""
        seconds *= self.cluster.slow
        began = self.now()
        until(
            lambda: self.now() - began,
            lambda passed: (passed >= seconds, f"{passed:.0f} s"),
            within=seconds + 30,
            every=0.1,
            what="the end of a pause",
        )

    def expect(
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
        predicted: float | None = None,
        every: float = 0.2,
    ) -> T:
        """Wait until a check holds, and report how long that took since the last fault or undo.

        Args:
            what: the expected state, as the beginning of a sentence: 'the API answers'.
            read: returns the present state. An API that does not answer counts as "not yet".
            check: returns (True, why) once the state is as expected.
            within: seconds from now; more on slow nodes.
            predicted: seconds after the fault or undo at which the check should hold, calculated from settings.
            every: seconds between two reads.

        Raises:
            Unmet: the check did not hold in time.
            Inconclusive: the check did not hold in time, but that says nothing about the cluster: nothing was broken
                yet, the nodes are slow, or the host had taken this computer's cores. If the drill waits for pods that
                the API refuses before anything is broken, the wait ends early.
        """
        began, early = self.now(), self._narrator.phase in ("assumptions", "baseline")
        self._awaited.clear()
        told, reasons = [began], set[str]()
        self._since = began

        def waiting(seen: str) -> None:
            # One line every few seconds shows that the drill is alive. One line per change would be too many.
            if self.now() - told[0] > 5:
                told[0] = self.now()
                self._narrator.waiting(what, seen)

        def because() -> KubedrillError | None:
            found = self._missing(early)
            # Before any fault, Kubernetes' reason is news. The wait itself may go on for minutes.
            if early and found is not None and found.what.partition(":")[0] not in reasons:
                reasons.add(found.what.partition(":")[0])
                self._narrator.waiting(what, found.what)
            return found

        try:
            state = until(
                read,
                check,
                within=self.cluster.limit(within),
                every=every * self.patience,
                what=what,
                transient=_TRANSIENT,
                seen=waiting,
                because=because,
            )
        except Hopeless as error:
            self._narrator.step(f"{what}: {error.what}", "fail")
            raise Inconclusive("; ".join([error.what, *error.todo])) from error
        except TimedOut as error:
            self._narrator.step(f"{what}: not seen within {within:g} s; {'; '.join(error.evidence)}", "fail")
            reason = "; ".join([error.what, *error.evidence, *error.todo])
            excuse = self.too_slow() or busy(self.monitor.cores.taken([(began, self.now())]))
            raise (Inconclusive(reason, excuse) if early or excuse else Unmet(reason)) from error
        self._narrator.step(what, "wait", predicted, self.now() - self._reference)
        return state

    def _missing(self, early: bool) -> KubedrillError | None:
        """Return why the pods are missing that were read last. While something is broken, that may change any time."""
        nodes = [node.name for node in self.cluster.nodes if node.role in KUBERNETES]
        starting = math.inf if self.shared and self.now() - self._since < _AUTOSCALER else 0
        name, spaces = self.cluster.spec.name, [self.namespace]
        find = MissingPods(self.api, name, nodes, spaces, since=0, starting=starting, foreign=self.shared)
        found = find.why(self._awaited) if self._awaited else None
        return found if early or found is None else KubedrillError(found.what, todo=found.todo)

    def assume(self, what: str, read: Callable[[], T], check: Callable[[T], CheckResult], *, within: float = 60) -> T:
        """Wait for a precondition of the drill.

        Raises:
            Inconclusive: the check did not hold in time.
        """
        try:
            return self.expect(what, read, check, within=within)
        except Unmet as error:
            raise Inconclusive(str(error)) from error

    def assume_true(self, what: str, ok: bool, measured: object) -> None:
        """Report a precondition of the drill that is already known to hold or not.

        Raises:
            Inconclusive: the precondition does not hold.
        """
        self._narrator.step(f"{what}: {measured}", "say" if ok else "fail")
        if not ok:
            raise Inconclusive(f"{what}: {measured}")

    def require_seen(
        self, text: str, read: Callable[[], T], check: Callable[[T], CheckResult], *, within: float
    ) -> bool:
        """Require that a check holds in time. The drill goes on even if the check fails.

        Returns:
            Whether the check held.
        """
        try:
            self.expect_quietly(read, check, within=within)
        except TimedOut as error:
            self.require(text, False, "; ".join(error.evidence))
            return False
        self.require(text, True, f"after {self.now() - self._reference:.1f} s")
        return True

    def expect_quietly(
        self,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        within: float,
        what: str = "a settled cluster",
    ) -> T:
        """Wait until a check holds, without a line in the story.

        Raises:
            TimedOut: the check did not hold in time.
        """
        return until(
            read,
            check,
            within=self.cluster.limit(within),
            every=0.5 * self.patience,
            what=what,
            transient=_TRANSIENT,
        )

    def read(self, read: Callable[[], T], *, within: float = 30) -> T:
        """Read something now. Repeat the read while the API is slow to answer.

        Raises:
            TimedOut: no read succeeded in time.
        """
        return self.expect_quietly(read, lambda _: (True, "read"), within=within, what="an answer")
