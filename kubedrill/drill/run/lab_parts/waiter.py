"""Wait for the states that a drill expects, and end the drill if one does not come."""

import math
import re
from collections.abc import Callable, Collection
from typing import Protocol

from kubedrill.cluster.kube import client
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.diagnosis.missing_pods import MissingPods
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.perform import NoControlPlane
from kubedrill.drill.faults.targets import NoTarget
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.run import timeouts
from kubedrill.drill.run.checks import baseline
from kubedrill.drill.run.output.narrator import Narrator, WaitProgress
from kubedrill.system import live_line
from kubedrill.system.errors import CommandFailed, Hopeless, KubedrillError, NotFound, TimedOut
from kubedrill.system.wait import until

# Errors that are expected while a cluster is broken on purpose.
_TRANSIENT = (client.ApiUnavailable, CommandFailed, NotFound, NoControlPlane, NoTarget)
# On a shared cluster, an unschedulable pod is not hopeless for this long, since the cluster
# autoscaler may add a node. The wait itself tolerates a hopeless cause for a while longer.
# Together, that is two rounds of the autoscaler, enough for it to announce a new node.
_AUTOSCALER_GRACE_SECONDS = 9
# How the scheduler and the API server say that a pod does not fit.
_NO_ROOM = re.compile(r"\d Insufficient |\d Too many pods|exceeded quota")


class _WaitingLab(Protocol):
    """The members of `Lab` that this module uses."""

    api: Kube
    cluster: Cluster
    namespace: str
    now: Callable[[], float]
    patience: float
    shared: bool


class Waiter:
    """The waits of one run. `Lab` describes their arguments.

    Args:
        adapt_cause: may change the advice of an error that says why pods are missing.

    Attributes:
        timed_from: the moment from which expectations are timed; 0 until something has happened.
        awaited_workloads: those whose pods the current wait has read. If the wait stalls, they are
            diagnosed.
    """

    def __init__(
        self,
        lab: _WaitingLab,
        narrator: Narrator,
        adapt_cause: Callable[[KubedrillError], KubedrillError],
    ) -> None:
        self._lab = lab
        self._narrator = narrator
        self._adapt_cause = adapt_cause
        self.timed_from = 0.0
        self.awaited_workloads: set[str] = set()

    def hold(self, seconds: float) -> None:
        seconds *= self._lab.cluster.slowdown
        began_at = self._lab.now()
        # A pause never gives up, so the line shows no deadline.
        with live_line.waiting_for(f"{seconds:g} s of samples"), live_line.polling("a pause"):
            until(
                lambda: self._lab.now() - began_at,
                lambda elapsed: (elapsed >= seconds, f"{elapsed:.0f} s"),
                within=seconds + 30,
                every=0.1,
                what="the end of a pause",
                clock=self._lab.cluster.clock,
            )

    def poll[T](
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], object],
        within: float,
        every: float,
    ) -> T:
        """Wait without a line in the event log. Raise TimedOut in the end."""
        limit = self._lab.cluster.limit(within)
        pause = every * self._lab.patience
        return until(
            read,
            check,
            within=limit,
            every=pause,
            what=what,
            transient=_TRANSIENT,
            clock=self._lab.cluster.clock,
        )

    def expect[T](
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], object],
        within: float,
        predicted: float | None,
        every: float,
    ) -> T:
        """Wait with a line in the event log. Raise Unmet or Inconclusive in the end."""
        began_at = self._lab.now()
        self.awaited_workloads.clear()
        is_before_faults = self._narrator.phase in ("assumptions", "baseline")
        if is_before_faults and not self._lab.cluster.spec.has_flannel:
            within += baseline.FIRST_POD_EXTRA_SECONDS
        progress = WaitProgress(what, self._narrator, self._lab.now)
        wait_text = live_line.describe_wait(what)

        def explain_delay() -> KubedrillError | None:
            cause = self._explain_missing_pods(began_at, is_before_faults)
            # Before any fault, tell the user the cause immediately: the wait may go on for minutes.
            if cause and is_before_faults:
                progress.tell_cause(cause.what)
            return cause

        try:
            with live_line.showing(wait_text):
                state = until(
                    read,
                    check,
                    within=self._lab.cluster.limit(within),
                    every=every * self._lab.patience,
                    what=what,
                    transient=_TRANSIENT,
                    seen=progress.tell_state,
                    because=explain_delay,
                    clock=self._lab.cluster.clock,
                )
        except Hopeless as error:
            self._narrator.detail(f"{what}: {error.what}", "fail", summary=f"gave up {wait_text}")
            raise Inconclusive("; ".join([error.what, *error.todo])) from error
        except TimedOut as error:
            line = f"{what}: not seen within {within:g} s; {'; '.join(error.evidence)}"
            self._narrator.detail(line, "fail", summary=f"gave up {wait_text}")
            raise self._build_stop(error, began_at, is_before_faults) from error
        timed_from = self.timed_from or began_at
        self._narrator.step(what, "wait", predicted, self._lab.now() - timed_from)
        return state

    def _build_stop(
        self, error: TimedOut, began_at: float, is_before_faults: bool
    ) -> Unmet | Inconclusive:
        """Return the exception that ends the drill after a wait of `expect` has timed out."""
        reason = "; ".join([error.what, *error.evidence, *error.todo])
        # An overloaded host explains only slowness, and not an error that kept recurring.
        may_be_slowness = timeouts.ran_out_of_time(error) or self._lab.cluster.slowdown > 1
        workloads = tuple(
            f"{self._lab.namespace}/{name}" for name in sorted(self.awaited_workloads)
        )
        wait = Wait(began_at, self._lab.now(), workloads=workloads) if may_be_slowness else None
        own_pods_lack_room = bool(self.awaited_workloads) and _lacks_room(reason)
        if is_before_faults or own_pods_lack_room:
            return Inconclusive(reason, wait)
        return Unmet(reason, wait)

    def _explain_missing_pods(
        self, began_at: float, is_before_faults: bool
    ) -> KubedrillError | None:
        """Return why pods of the awaited workloads are missing.

        Before any fault, the result may be a `Hopeless`, which ends the wait. Later it never is.
        """
        cause = _explain_missing_pods(
            self._lab.api,
            self._lab.cluster,
            self._lab.namespace,
            self.awaited_workloads,
            waited=self._lab.now() - began_at,
            is_shared=self._lab.shared,
        )
        if cause is None:
            return None
        if not is_before_faults:
            # A plain KubedrillError explains the delay, but does not end the wait.
            cause = KubedrillError(cause.what, todo=cause.todo)
        return self._adapt_cause(cause)


def _explain_missing_pods(
    api: Kube,
    cluster: Cluster,
    namespace: str,
    workloads: Collection[str],
    *,
    waited: float,
    is_shared: bool,
) -> KubedrillError | None:
    """Return an error that says why pods of some workloads are missing; None if unknown.

    An error of the class `Hopeless` ends the wait early.

    Args:
        waited: seconds for which the drill has waited so far.
    """
    if not workloads:
        return None
    nodes = [node.name for node in cluster.nodes if node.role in KUBERNETES_ROLES]
    may_get_new_node = is_shared and waited < _AUTOSCALER_GRACE_SECONDS
    # The seconds for which an unscheduled pod does not count as hopeless.
    scheduling_grace = math.inf if may_get_new_node else 0
    name = cluster.spec.name
    # With `since=0`, events of any age count.
    missing_pods = MissingPods(
        api, name, nodes, [namespace], since=0, starting=scheduling_grace, foreign=is_shared
    )
    return missing_pods.why(workloads)


def _lacks_room(explanation: str) -> bool:
    """Return whether Kubernetes has no room for a pod. That says nothing about a fault."""
    return bool(_NO_ROOM.search(explanation))
