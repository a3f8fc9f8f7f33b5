"""Read and describe the tasks that a runbook runs at this moment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.system.terminal.console import join_first
from kubedrill.system.terminal.terminal_text import printable

# By the name of a task: the hosts that it runs on. A line of a script has none.
RunningTasks = Mapping[str, Sequence[str]]

# Prints one line, in which tasks and hosts alternate between tabs. assets/callback.py writes the
# file `running`. A script has no such file, and its last line in the task log is the running one.
SCRIPT = "{ cat running 2>/dev/null || tail -n 1 tasks | cut -f 3,4; } | paste --serial"
_MAX_NAMED_HOSTS = 3
# A shorter part of a task's name would tell nothing.
_SHORTEST_NAME = 20
_ELLIPSIS = "..."


def build_reset(*, is_playbook: bool) -> str:
    """Return a line of shell after which SCRIPT shows no task of an earlier playbook."""
    return ": >running" if is_playbook else "rm -f running"


def parse(line: str) -> RunningTasks:
    """Parse the output of SCRIPT."""
    fields = line.split("\t")
    tasks: dict[str, list[str]] = {}
    for task, host in zip(fields[::2], fields[1::2], strict=False):
        hosts = tasks.setdefault(task, [])
        if host:
            hosts.append(host)
    return tasks


def describe(tasks: RunningTasks, columns: int | None = None) -> str:
    """Return a phrase such as '"Reboot" on worker-1, worker-2'.

    Args:
        columns: if given, long names are cut, so that the hosts stay within this width.
    """
    phrases = []
    for task, hosts in tasks.items():
        place = f" on {join_first(hosts, _MAX_NAMED_HOSTS)}" if hosts else ""
        name = task
        if columns is not None:
            name = _shorten(task, columns // len(tasks) - len(f'""{place}'))
        phrases.append(printable(f'"{name}"{place}'))
    return "; ".join(phrases)


def _shorten(name: str, room: int) -> str:
    length = max(room, _SHORTEST_NAME)
    return name if len(name) <= length else name[: length - len(_ELLIPSIS)] + _ELLIPSIS
