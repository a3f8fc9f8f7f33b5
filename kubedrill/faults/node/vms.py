"""Faults that only VMs can have: clock, disk, kernel, power."""

from __future__ import annotations

from dataclasses import dataclass, replace

from kubedrill.faults.model import (
    ClusterView,
    Command,
    OnNode,
    Plan,
    Power,
    StateIs,
    Text,
    node_name,
)
from kubedrill.faults.needs import OWN_MACHINE
from kubedrill.faults.node.nodes import outage

# The hardware clock. The hypervisor keeps it right, whatever the VM's own clock says.
_RTC = "/sys/class/rtc/rtc0/since_epoch"
# Succeeds if the VM's clock is within 5 s of the hardware clock.
RIGHT = (
    f'off=$(($(date +%s) - $(cat {_RTC}))); echo "off by $off s"; '
    '[ "$off" -ge -5 ] && [ "$off" -le 5 ]'
)
SET_RIGHT = f'date --utc --set "@$(cat {_RTC})"'
# Takes all free space, in ever smaller pieces. This includes the space that only root may use,
# because etcd runs as root.
_FILL = (
    "at=0; for step in 1073741824 67108864 1048576 4096; do "
    'while fallocate --offset "$at" --length "$step" {file} 2>/dev/null; do at=$((at + step)); '
    "done; done; "
    '[ "$at" -gt 0 ]'
)


@dataclass(frozen=True)
class SkewClock(OnNode):
    """A wrong clock: it jumps once, and then goes on.

    The undo sets it to the hardware clock, and so does a boot.

    Args:
        seconds: how far the clock jumps ahead; a negative number sets it back.
    """

    name = "skew clock"
    seconds: int

    def __str__(self) -> str:
        direction = "ahead" if self.seconds > 0 else "back"
        return f"set the clock of {self.node} {abs(self.seconds)} s {direction}"

    def plan(self, node: str) -> Plan:
        clock_is_correct = Command.shell(node, RIGHT, until_boot=True)
        jump = f'date --utc --set "@$(($(date +%s) + {self.seconds}))"'
        return Plan(
            needs=((node, OWN_MACHINE),),
            before=(StateIs(node, "running"), clock_is_correct),
            inject=(Command.shell(node, jump),),
            undo=(Command.shell(node, SET_RIGHT, until_boot=True),),
            healed=(clock_is_correct,),
        )


@dataclass(frozen=True)
class FillDisk(OnNode):
    """A disk without a free byte, even for root. The undo removes the file that fills the disk.

    Args:
        folder: where that file is. The fault fills the file system of this directory.
    """

    name = "fill disk"
    sentence = Text("fill the disk of {self.node} ({self.folder})")
    folder: str = "/var/lib"

    def __post_init__(self) -> None:
        is_plain_path = self.folder.replace("/", "").replace("-", "").isalnum()
        if not self.folder.startswith("/") or not is_plain_path:
            raise ValueError(f"{self.folder!r} is not a directory whose disk can be filled")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        file = f"{self.folder}/kubedrill-filled-{mark}"
        count_free_blocks = f"stat --file-system --format %f {self.folder}"
        has_free_space = Command.shell(node, f'[ "$({count_free_blocks})" -gt 1000 ]')
        return (
            Plan(
                needs=((node, OWN_MACHINE),),
                before=(StateIs(node, "running"), has_free_space),
                inject=(Command.shell(node, _FILL.format(file=file), timeout=120),),
                undo=(Command(node, ("rm", "-f", file)),),
                healed=(Command(node, ("test", "!", "-e", file)), has_free_space),
            ),
        )


@dataclass(frozen=True)
class PowerCut(OnNode):
    """A power cut at a VM. The undo starts the VM.

    Data that was not synced to the disk is lost. In a container it is not.
    """

    name = "cut power"
    sentence = Text("cut the power of {self.node}")

    def plan(self, node: str) -> Plan:
        plan = outage([node], [Power(node, "kill")], [Power(node, "start")])
        return replace(plan, needs=((node, OWN_MACHINE),))


@dataclass(frozen=True)
class KernelPanic(OnNode):
    """A kernel that panics and hangs: the VM is on, but does nothing any more.

    The undo resets the VM.
    """

    name = "kernel panic"
    sentence = Text("let the kernel of {self.node} panic")

    def plan(self, node: str) -> Plan:
        is_running = StateIs(node, "running")
        panic_in_a_second = "setsid sh -c 'sleep 1; echo c >/proc/sysrq-trigger' >/dev/null 2>&1 &"
        crash = f"echo 0 >/proc/sys/kernel/panic; {panic_in_a_second}"
        return Plan(
            needs=((node, OWN_MACHINE),),
            before=(is_running, Command(node, ("true",))),
            inject=(Command.shell(node, crash),),
            undo=(Power(node, "kill"), Power(node, "start")),
            healed=(is_running, Command(node, ("true",))),
        )


# Name of earlier releases.
OWN = OWN_MACHINE
