"""Poll one node in a thread, to record when the node and its etcd member were up or down.

Polling shows what was really down, independently of the Kubernetes API and of what the fault was
meant to do.
"""

import contextlib
import math
import threading
from collections.abc import Callable

from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.results import observed
from kubedrill.drill.results.observed import StateSpan
from kubedrill.drill.run.recording import timelines
from kubedrill.drill.run.recording.timelines import Poll
from kubedrill.system.errors import KubedrillError

# Seconds between two polls of the node's state, at rest and while a fault changes it.
_IDLE_INTERVAL = 1.0
_FAULT_INTERVAL = 0.2
# Seconds between two polls of etcd, each of which starts a process in the node. While etcd runs,
# rare polls are enough: an unchanged PID shows that it kept running in between.
_STEADY_ETCD_INTERVAL = 15.0
_CHANGING_ETCD_INTERVAL = 1.0
# The polls of all nodes' states may take this share of a core. Polls of VMs are expensive.
_SHARE_OF_CORE = 0.02
# The number of polls after which their cost is considered known.
_POLLS_FOR_COST = 5
# The exit status of pidof if there is no such process.
_NO_PROCESS = 1


class NodeWatch:
    """Polls one node, and keeps each result as a `Poll`.

    A poll that fails is left out, so the state at its time stays unknown.

    Args:
        node_count: the number of nodes in the cluster. Their polls share `_SHARE_OF_CORE`.
        slowness: the node's slowdown.
    """

    def __init__(
        self,
        node: Node,
        now: Callable[[], float],
        *,
        has_etcd: bool,
        node_count: int,
        slowness: float,
    ) -> None:
        self.has_etcd = has_etcd
        self._node = node
        self._now = now
        self._node_count = node_count
        self._slowness = slowness
        self._node_polls: list[Poll] = []
        self._etcd_polls: list[Poll] = []
        self._etcd_polled_at = -math.inf
        self._quickest_poll = math.inf
        self._is_changing = False
        self._is_stopped = False
        self._wake_up = threading.Event()

    def start(self) -> None:
        """Begin to poll, in a thread."""
        threading.Thread(target=self._keep_polling, name="node-watch", daemon=True).start()

    def stop(self) -> None:
        """End the thread after one last poll."""
        self._is_stopped = True
        self._wake_up.set()

    def begin_change(self) -> None:
        """Poll now, and from now on more often, since a fault or its undo is about to begin."""
        self._poll(is_etcd_due=True)
        self._is_changing = True
        self._wake_up.set()

    def end_change(self) -> None:
        """Poll once more immediately, and then return to the usual interval."""
        self._is_changing = False
        self._make_etcd_due()
        self._wake_up.set()

    def read_node(self, until: float) -> tuple[StateSpan, ...]:
        """Return the periods in which the node was up or down, until some moment."""
        return timelines.build_spans_from_polls(
            list(self._node_polls), until, self._longest_pause()
        )

    def read_etcd(self, until: float) -> tuple[StateSpan, ...]:
        """Return the periods in which the node's member of etcd was up or down.

        The member is also down while its node is: a paused node keeps its processes.
        """
        process = timelines.build_spans_from_polls(
            list(self._etcd_polls), until, self._longest_pause()
        )
        node = self.read_node(until)
        up = observed.list_state_windows(process, "up")
        down = [
            *observed.list_state_windows(process, "down"),
            *observed.list_state_windows(node, "down"),
        ]
        return timelines.build_spans_from_windows(up=up, down=down, until=until)

    def _keep_polling(self) -> None:
        while not self._is_stopped:
            self._poll(is_etcd_due=self._is_etcd_due())
            interval = _FAULT_INTERVAL if self._is_changing else _IDLE_INTERVAL
            self._wake_up.wait(self._choose_pause(interval))
            self._wake_up.clear()
        self._poll(is_etcd_due=True)

    def _choose_pause(self, wanted: float) -> float:
        """Return the wanted pause, lengthened if polling would take too much CPU."""
        # The quickest poll shows the real cost. Slower ones, such as the first, have waited for a
        # core.
        cost = self._quickest_poll if len(self._node_polls) >= _POLLS_FOR_COST else 0
        stretch_factor = max(1, self._node_count * cost / _SHARE_OF_CORE)
        return wanted * stretch_factor

    def _longest_pause(self) -> float:
        """Return the longest gap between two polls that still counts as continuous observation."""
        return 5 * max(self._choose_pause(_IDLE_INTERVAL), _CHANGING_ETCD_INTERVAL * self._slowness)

    def _make_etcd_due(self) -> None:
        """Let the next poll of the node include etcd."""
        self._etcd_polled_at = -math.inf

    def _is_etcd_due(self) -> bool:
        is_running = bool(self._etcd_polls) and self._etcd_polls[-1].is_up
        is_steady = is_running and not self._is_changing
        pause = _STEADY_ETCD_INTERVAL if is_steady else _CHANGING_ETCD_INTERVAL
        return self._now() - self._etcd_polled_at >= pause * self._slowness

    def _poll(self, *, is_etcd_due: bool) -> None:
        with contextlib.suppress(KubedrillError, OSError):
            began_at = self._now()
            is_running = self._node.state() == "running"
            poll = Poll(began_at, self._now(), is_running)
            self._quickest_poll = min(self._quickest_poll, poll.answered - began_at)
            self._node_polls.append(poll)
            # A stopped node has no etcd. Poll etcd again as soon as the node runs.
            if self.has_etcd and not is_running:
                self._etcd_polls.append(poll)
                self._make_etcd_due()
            elif self.has_etcd and is_etcd_due:
                self._poll_etcd()

    def _poll_etcd(self) -> None:
        """Record whether etcd has a process. An error or a timeout records nothing."""
        began_at = self._now()
        self._etcd_polled_at = began_at
        seconds = 5 * self._slowness
        result = self._node.run(["pidof", "etcd"], check=False, show=False, timeout=seconds)
        if result.status == 0:
            self._etcd_polls.append(Poll(began_at, self._now(), True, result.stdout.strip()))
        elif result.status == _NO_PROCESS and not result.output.strip():
            # Only without output: with output, status 1 means that the command could not run.
            self._etcd_polls.append(Poll(began_at, self._now(), False))
