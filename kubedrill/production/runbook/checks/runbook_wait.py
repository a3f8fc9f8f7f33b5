"""Wait for the end of a runbook, and show meanwhile what it does."""

import contextlib
import math
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.cluster.kube.client import ApiUnavailable, Kube
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.budgets import Budget
from kubedrill.cluster.operate.membership import drain
from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook import progress
from kubedrill.production.runbook.jump_host import JumpHost
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut
from kubedrill.system.terminal.terminal_text import printable

# The columns of the live line before a task: the time, the spinner and 'waiting for'.
_PREFIX_COLUMNS = 25
# Seconds between two reads. A read is one request, unless a node is cordoned.
_READ_EVERY = 5
# Seconds for which a drain may wait for a replacement pod before that is news.
_USUAL_WAIT = 20
# The share of the client's timeout that a request gets: the runbook's output waits meanwhile.
_PATIENCE = 0.5
# A drain leaves the pods of these owners alone. A Node owns its static pods.
_STAYING_OWNERS = ("DaemonSet", "Node")
# Gets a node, and the pods that budgets keep there.
_BlockHandler = Callable[[str, Mapping[str, Sequence[Budget]]], None]


def await_exit(
    lab: Lab,
    jump_host: JumpHost,
    show: Callable[[str], None],
    *,
    what: str,
    within: float,
    on_hopeless: _BlockHandler,
) -> int | None:
    """Return the exit status of what the jump host has started; None if the time runs out.

    Args:
        show: gets each line of the output.
        what: shown until the first task begins, such as 'the runbook'.
        on_hopeless: as for `DrainWatch`.
    """
    drains = DrainWatch(lab.api, lab.now, lab.say, on_hopeless)

    def follow() -> int | None:
        status = jump_host.follow(show)
        if status is None:
            tasks = progress.describe(jump_host.running_tasks, _count_free_columns())
            live_line.reword(f"waiting for {tasks or what}")
            drains.poll()
            live_line.show_observed_state(drains.describe())
        return status

    with contextlib.suppress(TimedOut), live_line.waiting_for(what):
        return lab.poll(follow, lambda status: status is not None, within=within, every=1)
    return None


def _count_free_columns() -> int | None:
    """Return the room for tasks in a terminal's live line; None for a log, which has no limit."""
    return shutil.get_terminal_size().columns - _PREFIX_COLUMNS if live_line.is_shown() else None


@dataclass
class _Block:
    """The pods that budgets keep on a node, and since when none of them has left."""

    pods: Mapping[str, Sequence[Budget]]
    since: float
    is_announced: bool = False


class DrainWatch:
    """Calls `say` once for each drain that stays blocked.

    The API does not show a refused eviction. It shows a cordoned node whose pods a budget keeps.
    `on_hopeless` is called at each read while a budget of an announced block allows no eviction.
    """

    def __init__(
        self,
        api: Kube,
        now: Callable[[], float],
        say: Callable[[str], None],
        on_hopeless: _BlockHandler = lambda *_: None,
    ) -> None:
        self._on_hopeless = on_hopeless
        self._api = api
        self._now = now
        self._say = say
        self._read_at = -math.inf
        self._blocks: dict[str, _Block] = {}

    def poll(self) -> None:
        """Read the cluster, unless the last read is recent."""
        if self._now() - self._read_at < _READ_EVERY:
            return
        with contextlib.suppress(ApiUnavailable):  # a runbook may stop the API
            self._update(self._read_kept_pods())
        self._read_at = self._now()

    def describe(self) -> str:
        """Return the announced blocks that still hold; '' if there is none."""
        blocks = self._blocks.items()
        return "; ".join(_describe(node, block) for node, block in blocks if block.is_announced)

    def _update(self, pods_by_node: Mapping[str, Mapping[str, Sequence[Budget]]]) -> None:
        earlier_blocks = self._blocks
        self._blocks = {}
        for node, pods in pods_by_node.items():
            block = earlier_blocks.get(node)
            if block is None or block.pods.keys() != pods.keys():
                block = _Block(pods, self._now())
            block.pods = pods
            self._blocks[node] = block
            patience = _READ_EVERY if _is_hopeless(block) else _USUAL_WAIT
            if not block.is_announced and self._now() - block.since >= patience:
                block.is_announced = True
                self._say(_describe(node, block))
            if block.is_announced and _is_hopeless(block):
                self._on_hopeless(node, pods)

    def _read_kept_pods(self) -> dict[str, dict[str, list[Budget]]]:
        """Return, by cordoned node, the pods that may not be evicted now, with their budgets."""
        nodes = self._list("/api/v1/nodes", "spec.unschedulable=true")
        if not nodes:
            return {}
        budgets = [Budget(item) for item in self._list("/apis/policy/v1/poddisruptionbudgets")]
        if not budgets:
            return {}
        pods_by_node = {}
        for node in nodes:
            name = node["metadata"]["name"]
            pods = filter(_is_evicted_by_drain, self._list("/api/v1/pods", f"spec.nodeName={name}"))
            kept_pods = drain.select_blocked_pods(pods, budgets, hopeless=False)
            if kept_pods:
                pods_by_node[name] = kept_pods
        return pods_by_node

    def _list(self, path: str, fields: str = "") -> Sequence[Object]:
        # With this version, the API server responds from its cache, and etcd has no work.
        return self._api.items(path, patience=_PATIENCE, fieldSelector=fields, resourceVersion="0")


def _is_evicted_by_drain(pod: Object) -> bool:
    owners = pod["metadata"].get("ownerReferences", [])
    return not any(owner["kind"] in _STAYING_OWNERS for owner in owners)


def _is_hopeless(block: _Block) -> bool:
    return any(len(budgets) > 1 or budgets[0].hopeless for budgets in block.pods.values())


def _describe(node: str, block: _Block) -> str:
    first, *others = drain.explain_blocks(block.pods)
    more = f"; and {len(others)} more" if others else ""
    return printable(
        f"{node} cannot be drained: {drain.describe_budgets(block.pods)} ({first}{more})"
    )
