"""Read what a runbook did, from the logs of its tasks and of each node's witness. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise

from kubedrill.results.run import Phase, Window

REBOOT = "reboot"
_SHUTDOWN = 5


@dataclass(frozen=True)
class TaskFailure:
    """A task that failed on a node. `error` is output of the runbook, and so may hold a secret."""

    task: str
    node: str
    error: str
    is_ignored: bool


@dataclass
class TaskLog:
    """The tasks of a playbook, or the lines of a script. `plays` has each play's name and hosts."""

    tasks: list[Phase] = field(default_factory=list)
    failures: list[TaskFailure] = field(default_factory=list)
    plays: list[tuple[str, str]] = field(default_factory=list)
    plays_without_hosts: list[str] = field(default_factory=list)

    def describe_moment(self, window: Window) -> str:
        """Name the tasks that ran at some time of a window: 'during the task "Reboot"'."""
        running = [task for task in self.tasks if task.start <= window[1] and window[0] <= task.end]
        names = list(dict.fromkeys(f'"{task.name}"' for task in running))
        if names:
            return f"during the task {' or '.join(names[-3:])}"
        return "after the last task" if self.tasks and window[0] > self.tasks[-1].end else "early"


def parse_tasks(text: str, zero: float, end: float) -> TaskLog:
    """Return the log of assets/callback.py. `zero` is the start of the run on its clock."""
    log, starts = TaskLog(), list[tuple[float, str]]()
    for stamp, kind, first, second in re.findall(r"(?m)^(\d+[.,]\d+)\t(\w+)\t(.*?)\t(.*)", text):
        current = starts[-1][1] if starts else ""
        if kind == "task" and first != current:
            starts.append((float(stamp.replace(",", ".")) - zero, first))
        elif kind == "play":
            log.plays.append((first, second))
        elif kind == "no_hosts":
            log.plays_without_hosts.append(log.plays[-1][0])
        elif kind in ("failed", "ignored"):
            log.failures.append(TaskFailure(current, first, second, kind == "ignored"))
    for (start, name), (next_start, _) in pairwise([*starts, (end, "")]):
        log.tasks.append(Phase(name, start, max(start, next_start)))
    return log


@dataclass(frozen=True)
class ProgramRun:
    """A process of Kubernetes on a node. `server` is the address of a kubelet's API server."""

    program: str
    version: str
    start: float
    end: float = math.inf
    server: str = ""


@dataclass
class NodeHistory:
    """What happened on a node. A time that has not ended ends at infinity.

    Args:
        reboots: each from the end of the shutdown to the next boot.
        without_etcd: the times in which a member of etcd had no process, also during reboots.
        restarted: the programs that got a new process without a reboot.
    """

    reboots: list[Window] = field(default_factory=list)
    without_etcd: list[Window] = field(default_factory=list)
    restarted: set[str] = field(default_factory=set)
    runs: list[ProgramRun] = field(default_factory=list)

    def list_outages(self) -> Iterator[tuple[str, Window]]:
        """Yield each reboot, until its etcd is back, and each other stop of etcd."""
        stops = list(self.without_etcd)
        for start, end in self.reboots:
            around = [stop for stop in stops if stop[0] <= start and end <= stop[1]]
            stops = [stop for stop in stops if stop not in around]
            yield REBOOT, around[0] if around else (start, end)
        yield from (("stop etcd on", stop) for stop in stops)


def parse_history(text: str, zero: float) -> NodeHistory:
    """Return the log of assets/witness.py. Each time is one in which the state was certain."""
    history, states = NodeHistory(runs=_parse_runs(text, zero)), dict[str, str]()
    witness_end, etcd_end, has_run = None, None, set[str]()
    for stamp, subject, state in re.findall(r"(?m)^([\d.]+) (\S+) (\S+)$", text):
        time, before = float(stamp) - zero, states.get(subject, state)
        states[subject] = state
        if subject == "witness":
            witness_end = time
        elif subject == "boot":
            if state != before:  # without an orderly shutdown, its start is unknown
                history.reboots.append((time if witness_end is None else witness_end, time))
                if "etcd" in states and etcd_end is None:
                    etcd_end = history.reboots[-1][0]
                has_run.clear()
            witness_end = None
        elif state == "none":
            etcd_end = time if subject == "etcd" and etcd_end is None else etcd_end
        else:
            if subject in has_run and state != before:
                history.restarted.add(subject)
            has_run.add(subject)
            if subject == "etcd" and etcd_end is not None:
                history.without_etcd.append((etcd_end, max(etcd_end, time)))
                etcd_end = None
    if witness_end is not None:
        history.reboots.append((witness_end, math.inf))
        etcd_end = witness_end if "etcd" in states and etcd_end is None else etcd_end
    if etcd_end is not None:
        history.without_etcd.append((etcd_end, math.inf))
    return history


def _parse_runs(text: str, zero: float) -> list[ProgramRun]:
    """Return the processes whose version the witness has found out."""
    runs: list[ProgramRun] = []
    # By program: the ID and the start of its process, and that process's place in `runs`.
    processes: dict[str, tuple[str, float]] = {}
    places: dict[str, int] = {}
    for stamp, subject, state in re.findall(r"(?m)^([\d.]+) (\S+) (.+)$", text):
        time = float(stamp) - zero
        pid, *details = state.split()
        if not details:
            for program in list(places) if subject in ("boot", "witness") else [subject]:
                if (place := places.pop(program, None)) is not None:
                    runs[place] = replace(runs[place], end=time)
            processes[subject] = (pid, time)
        elif processes[subject][0] == pid:
            version, server = details
            places[subject] = len(runs)
            runs.append(ProgramRun(subject, version, processes[subject][1], server=server))
    return runs


def list_down_together(histories: Mapping[str, NodeHistory], window: Window) -> list[str]:
    """Return the most nodes and members of etcd that were down at once, in or after a window."""
    outages = []
    for node, history in histories.items():
        for kind, times in history.list_outages():
            outages.append((node if kind == REBOOT else f"etcd on {node}", *times))
    # A node stops serving a little before its shutdown has ended.
    last = max((end for _, start, end in outages if start <= window[1] + _SHUTDOWN), default=0)
    moments = [max(start, window[0]) for _, start, _ in outages if start < last]
    groups = [[name for name, start, end in outages if start <= time < end] for time in moments]
    return max(groups, key=len, default=[])
