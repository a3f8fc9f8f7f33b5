"""Read what a firewall has blocked."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.cluster.firewall.rules import HOME, Purpose
from kubedrill.cluster.nodes.base import Node
from kubedrill.system import parallel

# keep.sh notices an attempt at most so many seconds after it.
_POLL_SECONDS = 2
_ATTEMPT = re.compile(r"^([\d.]+) (\S+) \. (\S+) \. (tcp|udp) \. (\d+)$", re.MULTILINE)
# A response as tcpdump prints it: `A? db.example. 1/0/0 db.example. [5m] A 192.0.2.7 (44)`.
_LOOKUP = re.compile(r"^A+\? ([\w.-]+)\. (.*)", re.MULTILINE)
_ANSWER = re.compile(r" A(?:AAA)? ([\da-f.:]+)")
# A line of /etc/hosts, by which a node knows host.kubedrill.internal.
_HOSTS_ENTRY = re.compile(r"^([\da-f.:]+)\s+([\w.-]+)$", re.MULTILINE)


@dataclass(frozen=True)
class BlockedConnection:
    """A blocked packet. `age` is the longest time in seconds since the first of its kind."""

    source: str
    address: str
    protocol: str
    port: int
    age: float


@dataclass(frozen=True)
class NodeRecord:
    """What a node's firewall has blocked, and the host names that the node knows, by address."""

    attempts: Sequence[BlockedConnection]
    names: Mapping[str, str]


def read(node: Node, purpose: Purpose) -> NodeRecord:
    """Return the record of a node. It is empty if the node has no such firewall."""
    script = (
        f"date +%s.%N; cd {HOME}/{purpose} || exit 0; sh ../list.sh {purpose} || exit; "
        "touch lookups; sort -u lookups /etc/hosts"
    )
    return parse(node.run(["sh", "-c", script], show=False, timeout=30).stdout)


def parse(output: str) -> NodeRecord:
    now, _, text = output.partition("\n")
    attempts = []
    for seen, source, address, protocol, port in _ATTEMPT.findall(text):
        age = float(now) - float(seen) + _POLL_SECONDS
        attempts.append(BlockedConnection(source, address, protocol, int(port), age))
    names = dict(_HOSTS_ENTRY.findall(text))
    for name, answers in _LOOKUP.findall(text):
        names |= dict.fromkeys(_ANSWER.findall(answers), name.lower())
    return NodeRecord(attempts, names)


def list_targets(
    nodes: Sequence[Node], purpose: Purpose, now: Callable[[], float]
) -> list[BlockedTarget]:
    """Return what the running nodes have blocked, the first attempt first.

    Args:
        now: the clock of the run.
    """
    read_at = now()
    running_nodes = [node for node in nodes if node.state() == "running"]
    records = parallel.each(lambda node: read(node, purpose), running_nodes)
    # A name is looked up on the node of CoreDNS, and its address is blocked on that of the pod.
    names: dict[str, str] = {}
    attempts: list[BlockedConnection] = []
    for record in records:
        names |= record.names
        attempts += record.attempts
    targets: dict[tuple[str, int], BlockedTarget] = {}
    for attempt in sorted(attempts, key=lambda attempt: -attempt.age):
        host = names.get(attempt.address, attempt.address)
        target = BlockedTarget(host, attempt.port, round(read_at - attempt.age, 1))
        targets.setdefault((host, attempt.port), target)
    return list(targets.values())
