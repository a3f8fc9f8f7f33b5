"""Read what the nodes and the jump host have recorded of a runbook."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from kubedrill.cluster.nodes import node_clock
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.health import logs
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook import evidence, manifests, preparation
from kubedrill.production.runbook.checks import blocked
from kubedrill.production.runbook.evidence import NodeHistory
from kubedrill.production.runbook.manifests import Manifests
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import join_first
from kubedrill.system.terminal.terminal_text import printable

_SERVICES = ("containerd", "kubelet")


class NodeRecords:
    """The boots, processes, commands, manifests and blocked connections during one runbook.

    Attributes:
        start_timestamp: the start of the run on the nodes' clock.
        histories: by node, as of the last `read_histories`.
    """

    def __init__(self, lab: Lab, servers: Sequence[Node], jump_host: Node) -> None:
        self._lab = lab
        self._servers = servers
        self._jump_host = jump_host
        self.start_timestamp = 0.0
        self.histories: dict[str, NodeHistory] = {}
        self._began_at = 0.0
        self._manifests_before: dict[str, Manifests] = {}
        # By node, and for the jump host: the targets from which the firewall has kept the runbook.
        self._blocked: dict[str, list[str]] = {}
        # By node: the targets of all other traffic that the firewall has blocked.
        self._node_traffic: dict[str, list[str]] = {}
        # By node and kind of record: the last read failed, though the node was running.
        self._unread: set[tuple[str, str]] = set()

    def begin(self) -> None:
        """Read the nodes' clock and manifests. Call this just before the runbook starts."""
        self.start_timestamp = node_clock.measure_seconds_ahead(self._jump_host, self._lab.now)
        self._manifests_before = {node.name: manifests.read(node) for node in self._servers}
        self._began_at = self._lab.now()

    def read_histories(self) -> None:
        for node in self._servers:
            text = logs.text_of(node.read_tree(f"{preparation.HOME}/witness.log"))
            history = evidence.parse_history(text, self.start_timestamp, self._began_at)
            self.histories[node.name] = history

    def read_commands(self) -> str:
        """Return the nodes' logs of kubeadm, apt and etcd commands. They may hold secrets."""
        commands = self.read_each(self._servers, "commands", preparation.read_commands)
        return "\n".join(commands.values())

    def read_blocked(self, *, has_jump_host: bool) -> None:
        """Add to what is known: a runbook that flushes a firewall also empties its record."""
        nodes = [*self._servers, self._jump_host] if has_jump_host else self._servers
        targets_by_node = self.read_each(
            nodes,
            "blocked connections",
            lambda node: blocked.read(node, is_jump_host=node is self._jump_host),
        )
        for name, targets in targets_by_node.items():
            source = blocked.JUMP_HOST if name == self._jump_host.name else name
            known = self._blocked.get(source, ())
            self._blocked[source] = sorted({*known, *targets.of_runbook})
            self._node_traffic[source] = sorted(targets.of_node)

    def list_blocked_targets(self) -> list[str]:
        return sorted({target for targets in self._blocked.values() for target in targets})

    def find_lost_programs(self) -> list[LostProgram]:
        self.read_histories()
        return _find_lost(self.histories, self._manifests_before, self._read_manifests())

    def add_to_run(self, *, is_upgrade: bool) -> None:
        """Add what was blocked, which manifests have changed, and what could not be read."""
        self._lab.record.add_omissions(blocked.list_connections(self._blocked))
        self._note_node_traffic()
        self._note_changed_manifests(is_upgrade)
        self._lab.record.add_omissions(self._list_unread_records())

    def _read_manifests(self) -> dict[str, Manifests]:
        return self.read_each(self._servers, "manifests", manifests.read)

    def read_each[T](
        self, nodes: Sequence[Node], records: str, read: Callable[[Node], T]
    ) -> dict[str, T]:
        """Return `read` of each node that responds, and remember the running ones that do not.

        Args:
            records: what is read, in words.
        """
        results = {}
        for node in nodes:
            self._unread.discard((node.name, records))
            try:
                results[node.name] = read(node)
            except KubedrillError:
                if not _is_down(node):  # a node that stays down fails the run
                    self._unread.add((node.name, records))
        return results

    def _list_unread_records(self) -> list[Doubt]:
        prefix = f"{self._lab.cluster.spec.name}-"
        return [
            Doubt(
                "record",
                f"the {records} of {node} could not be read",
                f"unread:{node.removeprefix(prefix)}",
            )
            for node, records in sorted(self._unread)
        ]

    def _note_node_traffic(self) -> None:
        """Add one note for all sources that were kept from the same targets."""
        sources_by_targets: dict[str, list[str]] = {}
        for source, targets in self._node_traffic.items():
            if targets:
                sources_by_targets.setdefault(join_first(targets), []).append(source)
        for named_targets, sources in sources_by_targets.items():
            text = f"the firewall kept {', '.join(sources)} from: {named_targets}"
            self._lab.omit(text, kind="node-traffic")

    def _note_changed_manifests(self, is_upgrade: bool) -> None:
        """List the changes. A runbook may mean them, so none fails the run."""
        # The summary of an upgrade names its versions.
        expected = [manifests.IMAGE] if is_upgrade else []
        after = self._read_manifests()
        for line in manifests.describe_changes(self._manifests_before, after, expected):
            self._lab.note(printable(line))
            if is_upgrade:  # each new kubeadm writes dozens of fields differently
                self._lab.record.move_to_background(printable(line))


def list_jobs(node: Node) -> list[str]:
    """Return the programs that the runbook still runs on a node, or has scheduled there."""
    try:
        return preparation.list_leftovers(node)
    except KubedrillError:
        # A node between two boots has no jobs. A slow one may have any.
        return [] if _is_down(node) else ["jobs that could not be listed"]


def _is_down(node: Node) -> bool:
    """Return whether a node is known not to run."""
    try:
        return node.state() != "running"
    except KubedrillError:
        return False


class LostProgram(NamedTuple):
    """A program that a node no longer has."""

    program: str
    node: str
    is_manifest_gone: bool


def _find_lost(
    histories: Mapping[str, NodeHistory],
    before: Mapping[str, Manifests],
    after: Mapping[str, Manifests],
) -> list[LostProgram]:
    """Return the lost programs. All arguments are by node; `after` lacks the nodes that are down.

    A program without a manifest is lost even if it still runs: the kubelet is about to stop it.
    """
    lost = []
    for node, history in histories.items():
        old_manifests = before.get(node, {})
        for program in sorted(history.ran_before):
            is_gone = manifests.is_gone(program, old_manifests, after.get(node, old_manifests))
            if is_gone or program not in history.running:
                lost.append(LostProgram(program, node, is_gone))
    return lost


def describe_lost_programs(lost: Iterable[LostProgram]) -> list[Flaw]:
    """Return one flaw for each program, with all nodes that have lost it in the same way."""
    nodes_by_loss: dict[tuple[str, bool], list[str]] = {}
    for program, node, is_manifest_gone in lost:
        nodes_by_loss.setdefault((program, is_manifest_gone), []).append(node)
    flaws = []
    for (program, is_manifest_gone), nodes in nodes_by_loss.items():
        problem = f"{program} no longer runs on {', '.join(nodes)}"
        if is_manifest_gone:
            problem += ": its manifest is gone"
            cure = f"on every node, move each manifest back to {manifests.DIRECTORY}"
        elif program in _SERVICES:
            cure = f"let the runbook start it again: systemctl enable --now {program}"
        else:
            cure = f"let the runbook wait for {program}; if it cannot start, the report has its log"
        flaws.append(Flaw(problem, cure))
    return flaws
