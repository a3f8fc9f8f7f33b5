"""Fault that fills the memory of a node."""

from __future__ import annotations

from dataclasses import dataclass

from kubedrill.faults.model import ClusterView, Command, OnNode, Plan, StateIs, Text, node_name

# MiB that stay available. The kubelet evicts below 100; with much less, the kernel would kill
# before the kubelet looks.
LEFT = 60
# MiB that the host must still have available when the node is full.
_HOST_KEEPS = 512
# The shell function `look` sets `available` as the kubelet computes it, in MiB: capacity less the
# working set of the root cgroup
# (https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/#memory-signals).
_DEFINE_LOOK = """\
look() {
    cd /sys/fs/cgroup
    if [ -e memory/memory.stat ]; then cd memory; fi
    used=$(cat memory.current memory.usage_in_bytes 2>/dev/null || true)
    available=$(awk -v used="$used" '{ of[$1] = $2 } END {
        if (used == "") used = of["anon"] + of["file"]
        idle = "total_inactive_file" in of ? of["total_inactive_file"] : of["inactive_file"]
        print int(of["MemTotal:"] / 1024 - (used - idle) / 1048576) }' memory.stat /proc/meminfo)
}
"""
# Each dd holds its buffer, since nobody reads more than the first byte, which shows that the buffer
# is full.
_FILL = f"""{_DEFINE_LOOK}\
trap : USR1
while sleep 0.5; do
    look
    more=$((available - {LEFT}))
    [ "$more" -le 512 ] || more=512
    if [ "$more" -ge 4 ]; then
        dd if=/dev/zero bs="$more"M count=1 iflag=fullblock |
            {{ head -c 1 >/dev/null; kill -USR1 $$; sleep infinity; }} &
        wait
    fi
done
"""
# A container's own /proc/meminfo shows its limit, and a new /proc the host's memory. The
# need 'memory_size' refuses a container without a limit.
_HOST_HAS_ROOM = f"""{_DEFINE_LOOK}\
[ -e /run/kubedrill-meminfo ] || exit 0
look
host=$(unshare --mount-proc awk '/^MemAvailable:/ {{ print int($2 / 1024) }}' /proc/meminfo)
echo "the node takes $available MiB more, and the host has $host MiB available; {_HOST_KEEPS} MiB must be left"
[ $((host - available)) -ge {_HOST_KEEPS} ]
"""  # noqa: E501


@dataclass(frozen=True)
class FillMemory(OnNode):
    """A process outside of Kubernetes that takes a node's memory, and whatever evictions free.

    The undo ends it.

    In the end the kubelet has evicted all pods but critical ones. The fault is refused if the node
    has no `memory`, or if the host could not spare what the node may take. If memory runs out all
    the same, the kernel kills this process first. The undo also restarts the kubelet, which would
    keep pods off the node for five more minutes.
    """

    name = "fill memory"
    sentence = Text("fill the memory of {self.node}")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        unit = f"kubedrill-fill-{mark}"
        script_file = f"/run/{unit}.sh"
        is_active = f"systemctl --quiet is-active {unit}"
        start = (
            f"cat >{script_file} && systemd-run --quiet --collect --unit {unit} -p "
            f"OOMScoreAdjust=1000 sh {script_file}"
        )
        stop = (
            f"! {is_active} || systemctl stop {unit} && systemctl try-restart kubelet && "
            f"rm -f {script_file}"
        )
        return (
            Plan(
                needs=((node, "memory_size"),),
                before=(StateIs(node, "running"), Command(node, ("sh",), _HOST_HAS_ROOM)),
                inject=(Command.shell(node, start, stdin=_FILL),),
                undo=(Command.shell(node, stop, until_boot=True),),
                healed=(Command.shell(node, f"! {is_active}", until_boot=True),),
                evicts=node,
            ),
        )
