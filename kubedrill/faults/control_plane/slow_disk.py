"""A slow disk under etcd."""

from __future__ import annotations

from dataclasses import dataclass

from kubedrill.faults.model import Command, OnNode, Plan, StateIs, Text

_UNIT = "kubedrill-slow-disk"
_CALLS = "fsync,fdatasync"
_MAX_MILLISECONDS = 10_000
# Finds etcd by its pod, because a user's own etcd may run on the same node.
_FIND_ETCD = (
    "container=$(crictl ps --quiet --name '^etcd$' --label io.kubernetes.pod.namespace=kube-system)"
    " && pid=$(crictl inspect --output go-template --template '{{.info.pid}}' "
    "${container:?no etcd})"
)
_IS_UNTRACED = "grep -qs '^TracerPid:.0$' /proc/$pid/task/*/status"


@dataclass(frozen=True)
class SlowDisk(OnNode):
    """Each sync of the node's etcd takes longer. The fault lapses if etcd restarts.

    strace delays the system calls. The disk itself may be the host's, and stays as it is.

    Args:
        milliseconds: from 0 to 10000. With 0, etcd bears only the cost of strace.
    """

    name = Text("slow disk")
    sentence = Text("delay each sync of etcd on {self.node} by {self.milliseconds} ms")
    milliseconds: int

    def __post_init__(self) -> None:
        if (
            not isinstance(self.milliseconds, int)
            or not 0 <= self.milliseconds <= _MAX_MILLISECONDS
        ):
            raise ValueError(
                f"a delay is from 0 to {_MAX_MILLISECONDS} ms, not {self.milliseconds!r}"
            )

    def plan(self, node: str) -> Plan:
        delay_option = f"inject={_CALLS}:delay_enter={max(1, self.milliseconds * 1000)}"
        strace = f"strace -f -qq -o /dev/null -e trace={_CALLS} -e {delay_option} -p $pid"
        strace_runs = f"systemctl --quiet is-active {_UNIT}"
        start = (
            f"{_FIND_ETCD} && {_IS_UNTRACED} || {{ echo 'etcd is missing or traced'; exit 1; }}; "
            f"systemd-run --quiet --collect --unit={_UNIT} {strace}; "
            f"while {_IS_UNTRACED} && {strace_runs}; do sleep 0.05; done; "
            f"{strace_runs} || {{ journalctl --unit={_UNIT} --lines=5 --output=cat; exit 1; }}"
        )
        # 5 means: no such unit. The kernel lets etcd go on when its tracer ends.
        stop = f"systemctl stop {_UNIT} || [ $? = 5 ]"
        return Plan(
            before=(StateIs(node, "running"),),
            inject=(Command.shell(node, start),),
            undo=(Command.shell(node, stop, until_boot=True),),
            healed=(Command.shell(node, f"! {strace_runs}", until_boot=True),),
        )
