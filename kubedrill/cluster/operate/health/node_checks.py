"""Check nodes for what the API shows late or never: a `kubeadm reset`, or a stopped etcd."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.cluster.kubeadm.repair import reset_nodes
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.nodes.metadata import JOINED_MARKER_FILE
from kubedrill.system.errors import KubedrillError

# The words that SCRIPT prints for the two problems.
RESET = "reset"
NO_ETCD = "no-etcd"
# Shell script whose argument is 'member' if the node should run etcd. A node was reset if it has
# joined the cluster once, but has none of kubeadm's files.
# For etcd, only the process is checked, because a request could time out on a busy host. A stopped
# or zombie process does not count as running. pgrep's status 1 means that no process matched.
SCRIPT = f"""[ -e {JOINED_MARKER_FILE} ] || exit 0
for path in {" ".join(reset_nodes.KUBEADM_FILES)}; do [ ! -e $path ] || found=yes; done
[ -n "$found" ] || {{ echo {RESET}; exit 0; }}
[ "$1" = member ] || exit 0
pgrep --exact --runstates D,R,S etcd >/dev/null
[ $? != 1 ] || echo {NO_ETCD}"""


@dataclass(frozen=True)
class NodeProblems:
    """Names of the nodes that were reset, and of those whose member of etcd does not run."""

    reset: tuple[str, ...] = ()
    without_etcd: tuple[str, ...] = ()

    @classmethod
    def from_results(cls, nodes: Sequence[Node], results: Sequence[str]) -> NodeProblems:
        """Return the problems, given the result of `find_problem` for each node."""
        pairs = list(zip(nodes, results, strict=True))
        return cls(
            reset=tuple(node.name for node, result in pairs if result == RESET),
            without_etcd=tuple(node.name for node, result in pairs if result == NO_ETCD),
        )


def find_problem(node: Node, *, has_etcd_member: bool, timeout: float) -> str:
    """Return a node's problem: RESET, NO_ETCD, or '' if it has none or does not respond in time."""
    command = ["sh", "-c", SCRIPT, "sh", "member" if has_etcd_member else "other"]
    try:
        return node.run(command, check=False, show=False, timeout=timeout).stdout.strip()
    except KubedrillError:
        return ""
