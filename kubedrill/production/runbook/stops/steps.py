"""Find the task or line at which a runbook ended, with the error of that step alone."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import PurePath

from kubedrill.production.runbook.evidence import TaskFailure, TaskLog
from kubedrill.production.runbook.stops.model import FailedStep

# A script's output does not tell which line wrote it. kubectl's errors take up to so many lines.
_ERROR_LINES = 8
# Only apt ends with this status, which ssh and `set -e` pass on.
_APT_STATUS = 100
# The status of ansible-playbook if tasks have failed.
_FAILED_HOSTS_STATUS = 2


def list_final_failures(log: TaskLog) -> list[TaskFailure]:
    """Return the failure that ended the playbook for each host, the earliest first."""
    by_node: dict[str, TaskFailure] = {}
    for failure in log.failures:
        if not failure.is_ignored and failure.node not in log.survivors:
            by_node.pop(failure.node, None)
            by_node[failure.node] = failure
    return list(by_node.values())


def find(log: TaskLog, status: int, output: str, files: Mapping[str, bytes]) -> FailedStep:
    """Return the step at which a runbook ended with this exit status."""
    failures = list_final_failures(log)
    if failures:
        # With another status, something else may have ended the run after these failures.
        return replace(_merge(failures), command=None if status == _FAILED_HOSTS_STATUS else "")
    task = log.tasks[-1].name if log.tasks else ""
    where = f' in the task "{task}"' if task else ""
    last_lines = [line for line in output.splitlines() if line.strip()][-_ERROR_LINES:]
    command = "apt" if status == _APT_STATUS else _read_line(task, files)
    return FailedStep(
        f"it ended with status {status}{where}", "\n".join(last_lines), command=command
    )


def _merge(failures: list[TaskFailure]) -> FailedStep:
    """Name all failures, but keep only the first task's error: the others may follow from it."""
    by_task: dict[str, list[TaskFailure]] = {}
    for failure in failures:
        by_task.setdefault(failure.task, []).append(failure)
    places = []
    for task, group in by_task.items():
        nodes = ", ".join(sorted(failure.node for failure in group))
        places.append(f'the task "{task}" failed on {nodes}')
    first_group = by_task[failures[0].task]
    later = f" (later, {'; '.join(places[1:])})" if places[1:] else ""
    return FailedStep(
        places[0] + later,
        "\n".join(map(_read_error, first_group)),
        sorted(failure.node for failure in first_group),
        first_group[0].module,
        first_group[0].has_retried,
    )


def _read_error(failure: TaskFailure) -> str:
    """Return an error without the lines of the playbook that Ansible quotes."""
    return (failure.full_error or failure.error).partition("The error appears to be in")[0]


def _read_line(task: str, files: Mapping[str, bytes]) -> str:
    """Return the command of a task such as 'patch.sh:12', with its continuation lines."""
    name, _, number = task.rpartition(":")
    texts = [text for path, text in files.items() if PurePath(path).name == name]
    if len(texts) != 1 or not number.isdecimal():
        return ""
    lines_read = 0
    for command in re.split(r"(?<!\\)\n", texts[0].decode(errors="replace")):
        lines_read += command.count("\n") + 1
        if lines_read >= int(number):
            return command
    return ""
