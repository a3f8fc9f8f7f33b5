"""Parse the log of a runbook's steps, and find the cuts that it offers."""

import json
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal

from kubedrill.production.runbook.cuts.cut import Cut

StepState = Literal["changed", "ok", "skipped", "failed"]

# Commands that change something, even if their task has `changed_when: false`.
_SURE_CHANGE = re.compile(
    r"\bkubectl\b.*\s(cordon|uncordon|drain|apply|delete|patch|label|taint|scale|restart)\b"
    r"|\b(systemctl|service)\b.*\s(start|stop|restart|reload|enable|disable|kill|reboot)\b"
    r"|\bkubeadm\b.*\s(renew|apply|node)\b|(^|[\s;&|'\"])(reboot|shutdown|mv|rm|cp|sed -i)(\s|$)"
)
# Commands that only read or wait, even if Ansible reports a change. Any other may change something.
_READER = re.compile(
    r"(sudo +)?(\S*/)?(kubectl\b.*\s(get|wait|describe|version|status)|systemctl +is-\S+"
    r"|awk|basename|break|case|cat|cd|command -v|continue|cut|date|declare|dirname|echo|exit|export"
    r"|false|for|grep|head|hostname|jq|local|pgrep|printf|read|readonly|return|seq|set|shift|sleep"
    r"|sort|source|tail|test|tr|trap|true|wc)(\s|$)|[.:\[](\s|$)|\[\[|\(\(|\w+\+?=(\S*$|[\"'$(])"
)
_WRITES_A_FILE = re.compile(r">(?!>|&| */dev/)")
_SEPARATOR = re.compile(r"&&|[;|\n]")


@dataclass(frozen=True)
class RunbookStep:
    """A task, or a line of a script, that has ended or was skipped.

    Args:
        place: its file and line, which tell tasks of the same name apart.
        nodes: the key of a task's host; for a line, those of the nodes that it mentions.
        command: its text, if it runs a command. It may hold secrets.
        notifies: the names under which it notifies handlers.
        handles: for a handler, the names under which it is notified.
        registers: the variables that get its result.
        conditions: those of `when`.
    """

    task: str
    place: str
    nodes: tuple[str, ...]
    state: StepState
    module: str = ""
    command: str = ""
    notifies: tuple[str, ...] = ()
    handles: tuple[str, ...] = ()
    registers: tuple[str, ...] = ()
    conditions: tuple[str, ...] = ()

    @property
    def has_ended_well(self) -> bool:
        return self.state in ("changed", "ok")

    @property
    def has_changing_command(self) -> bool:
        return bool(_SURE_CHANGE.search(self.command)) and not _only_reads(self.command)

    @property
    def has_changed_something(self) -> bool:
        if self.state == "changed":
            return not _only_reads(self.command)
        return self.state == "ok" and self.has_changing_command


def _only_reads(command: str) -> bool:
    if not command or _WRITES_A_FILE.search(command):
        return False
    parts = [part.strip() for part in _SEPARATOR.split(command)]
    return all(_READER.match(part) for part in parts if part)


def parse_tasks(log: str, prefix: str) -> list[RunbookStep]:
    """Parse the lines of JSON that assets/callback.py writes. Nodes' names begin with `prefix`."""
    steps = []
    for line in log.splitlines():
        fields = json.loads(line)
        node = fields.pop("host").removeprefix(prefix)
        for name, value in fields.items():
            if isinstance(value, list):
                fields[name] = tuple(value)
        steps.append(RunbookStep(nodes=(node,), **fields))
    return steps


def parse_lines(log: str) -> list[RunbookStep]:
    """Parse the log of assets/trace_steps.sh. A function changes what its lines change."""
    steps: list[RunbookStep] = []
    # The depth of each call that has not returned, and its index in `steps`.
    calls: list[tuple[int, int]] = []
    for place, depth, nodes, command in re.findall(r"(?m)^(.+)\t(\d+)\t(.*)\t(.*)$", log):
        calls = [call for call in calls if call[0] < int(depth)]
        is_change = bool(command) and not _only_reads(command)
        if is_change:
            for _, index in calls:
                steps[index] = replace(steps[index], state="changed")
        if not command:
            calls.append((int(depth), len(steps)))
        state: StepState = "changed" if is_change else "ok"
        steps.append(RunbookStep(place, place, tuple(nodes.split()), state, command=command))
    return steps


def list_cuts(steps: Sequence[RunbookStep], *, is_playbook: bool) -> list[Cut]:
    """Return a cut after each task that changed something, on the first such node of each role."""
    cuts = []
    covered: set[tuple[str, str]] = set()
    counts: Counter[tuple[str, tuple[str, ...]]] = Counter()
    for step in steps:
        counts[step.task, step.nodes] += step.has_ended_well
        if not step.has_changed_something:
            continue
        # A line may mention several nodes, such as the control plane on which it calls kubectl.
        nodes = step.nodes or ("",)
        new_nodes = [node for node in nodes if (step.place, _find_role(node)) not in covered]
        if new_nodes:
            covered.update((step.place, _find_role(node)) for node in new_nodes)
            number = counts[step.task, step.nodes] if is_playbook else 1
            cuts.append(Cut(step.task, new_nodes[-1], number))
    return cuts


def _find_role(node: str) -> str:
    return node.rpartition("-")[0] or node
