"""Ask running nodes what the API does not tell, or tells late: a reset, and a dead etcd."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.bootstrap.repair import reset_nodes
from kubedrill.errors import KubedrillError
from kubedrill.providers.base import Node
from kubedrill.providers.metadata import JOINED

RESET = "reset"
NO_ETCD = "no-etcd"
# Only the process of etcd is looked at. A request to it could time out on a busy host. A process
# that was stopped by a signal, or is a zombie, does not count.
SCRIPT = f"""[ -e {JOINED} ] || exit 0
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
    def of(cls, nodes: Sequence[Node], answers: Sequence[str]) -> NodeProblems:
        """Return the problems, given the result of `ask` for each node."""
        pairs = list(zip(nodes, answers, strict=True))
        return cls(
            tuple(node.name for node, answer in pairs if answer == RESET),
            tuple(node.name for node, answer in pairs if answer == NO_ETCD),
        )


def ask(node: Node, *, is_member: bool, timeout: float) -> str:
    """Return RESET, NO_ETCD or ''. A node that does not respond in time proves neither."""
    command = ["sh", "-c", SCRIPT, "sh", "member" if is_member else "other"]
    try:
        return node.run(command, check=False, show=False, timeout=timeout).stdout.strip()
    except KubedrillError:
        return ""
