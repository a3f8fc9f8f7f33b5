"""Look at one node again and again: does it run, and does its member of etcd have a process?"""

from __future__ import annotations

import contextlib
import math
import threading
from collections.abc import Callable

from kubedrill.errors import KubedrillError
from kubedrill.judge import timelines
from kubedrill.judge.timelines import Look
from kubedrill.providers.base import Node
from kubedrill.results import observed
from kubedrill.results.observed import StateSpan

# Seconds between two looks at the node's state, at rest and while a fault changes it.
_AT_REST, _CLOSELY = 1.0, 0.2
# Seconds between two looks at etcd, which cost a process in the node. While etcd runs, rare looks
# are enough: the same process id shows that it has run in between.
_RUNNING_ETCD, _CHANGING_ETCD = 15.0, 1.0
# Looks at the state of all nodes may take this share of a core. Those at VMs are expensive.
_SHARE_OF_CORE = 0.02
_LOOKS_FOR_COST = 5
# The exit status of pidof if there is no such process.
_NO_PROCESS = 1


class NodeWatch:
    """The looks at one node. A look that fails is left out, so its time stays unknown.

    Args:
        node_count: of the whole cluster, whose watches share `_SHARE_OF_CORE`.
        slowness: how many times slower than real hardware the node is.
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
        self._node_looks: list[Look] = []
        self._etcd_looks: list[Look] = []
        self._etcd_asked = -math.inf
        self._quickest_look = math.inf
        self._is_changing = False
        self._is_stopped = False
        self._woken = threading.Event()

    def start(self) -> None:
        """Begin to look, in a thread."""
        threading.Thread(target=self._keep_looking, name="node-watch", daemon=True).start()

    def stop(self) -> None:
        """End the thread after one last look."""
        self._is_stopped = True
        self._woken.set()

    def begin_change(self) -> None:
        """Look now, and from now on more often, since a fault or its undo is about to begin."""
        self._look(is_etcd_due=True)
        self._is_changing = True
        self._woken.set()

    def end_change(self) -> None:
        """Look once more at once, and then at the usual pace."""
        self._is_changing = False
        self._etcd_asked = -math.inf
        self._woken.set()

    def read_node(self, until: float) -> tuple[StateSpan, ...]:
        """Return the node's stretches up to some moment."""
        return timelines.from_looks(list(self._node_looks), until, self._longest_pause())

    def read_etcd(self, until: float) -> tuple[StateSpan, ...]:
        """Return the stretches of the node's member. A paused node keeps its processes."""
        process = timelines.from_looks(list(self._etcd_looks), until, self._longest_pause())
        down = [*observed.select(process, "down"), *observed.select(self.read_node(until), "down")]
        return timelines.from_windows(up=observed.select(process, "up"), down=down, until=until)

    def _keep_looking(self) -> None:
        while not self._is_stopped:
            self._look(is_etcd_due=self._is_etcd_due())
            self._woken.wait(self._choose_pause(_CLOSELY if self._is_changing else _AT_REST))
            self._woken.clear()
        self._look(is_etcd_due=True)

    def _choose_pause(self, wanted: float) -> float:
        # The quickest look tells the cost. Slower ones, such as the first, have waited for a core.
        cost = self._quickest_look if len(self._node_looks) >= _LOOKS_FOR_COST else 0
        return wanted * max(1, self._node_count * cost / _SHARE_OF_CORE)

    def _longest_pause(self) -> float:
        return 5 * max(self._choose_pause(_AT_REST), _CHANGING_ETCD * self._slowness)

    def _is_etcd_due(self) -> bool:
        is_running = bool(self._etcd_looks) and self._etcd_looks[-1].is_up
        pause = _RUNNING_ETCD if is_running and not self._is_changing else _CHANGING_ETCD
        return self._now() - self._etcd_asked >= pause * self._slowness

    def _look(self, *, is_etcd_due: bool) -> None:
        with contextlib.suppress(KubedrillError, OSError):
            asked = self._now()
            is_running = self._node.state() == "running"
            look = Look(asked, self._now(), is_running)
            self._quickest_look = min(self._quickest_look, look.answered - asked)
            self._node_looks.append(look)
            if self.has_etcd and not is_running:
                self._etcd_looks.append(look)
                self._etcd_asked = -math.inf
            elif self.has_etcd and is_etcd_due:
                self._look_at_etcd()

    def _look_at_etcd(self) -> None:
        """A slow response of etcd would prove nothing on a busy host. A missing process does."""
        asked = self._etcd_asked = self._now()
        seconds = 5 * self._slowness
        result = self._node.run(["pidof", "etcd"], check=False, show=False, timeout=seconds)
        if result.status == 0:
            self._etcd_looks.append(Look(asked, self._now(), True, result.stdout.strip()))
        elif result.status == _NO_PROCESS and not result.output.strip():
            self._etcd_looks.append(Look(asked, self._now(), False))
