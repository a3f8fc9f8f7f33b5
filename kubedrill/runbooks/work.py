"""Recognize work that needs checks of its own: an upgrade, or a restore of etcd. Pure.

The same patterns read a runbook's files before the run, and the nodes' logs of commands after it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum


class Work(Enum):
    """What a runbook does. Each value completes 'the runbook ...'."""

    UPGRADE = "calls kubeadm upgrade"
    INSTALL = "installs Kubernetes' packages"
    RESTORE = "restores etcd"

    @property
    def advice(self) -> str:
        """How to have this work checked."""
        if self is Work.RESTORE:
            return "rehearse a restore with: invoke scenario etcd-disaster --runbook FILE"
        return "name the version to upgrade to: invoke scenario maintenance --upgrade-to VERSION"


# The work that `--upgrade-to` checks.
OF_UPGRADE = (Work.UPGRADE, Work.INSTALL)


@dataclass(frozen=True)
class PlannedWork:
    """Work that a runbook's files show. `place` is a task or a line."""

    work: Work
    place: str
    is_certain: bool


# Any text that does not end a command of the shell.
_WITHIN_COMMAND = r"[^;|&\n]*"
_PATTERNS = {
    Work.UPGRADE: re.compile(
        rf"\bkubeadm\b{_WITHIN_COMMAND}\bupgrade\W+(apply|node)\b(?!{_WITHIN_COMMAND}--dry-run)"
    ),
    Work.INSTALL: re.compile(
        rf"\b(apt|dnf|yum)\b{_WITHIN_COMMAND}\binstall\b{_WITHIN_COMMAND}\bkube(let|adm)\b"
    ),
    Work.RESTORE: re.compile(rf"(?i)etcd{_WITHIN_COMMAND}\bsnapshot\W+restore\b"),
}
# A line that is not indented, and calls the program itself.
_DIRECT_CALL = re.compile(r"(sudo +|\w+=\S* +)*(\S*/)?(kubeadm|etcdctl|etcdutl) ")
_COMMAND_MODULES = ("command", "shell", "raw", "expect")
_PACKAGE_MODULES = ("apt", "package", "dnf", "yum")


def find(commands: str) -> list[Work]:
    """Return the work that some lines of shell do."""
    text = "\n".join(line for _, line in _list_lines(commands))
    return [work for work, pattern in _PATTERNS.items() if pattern.search(text)]


def find_in_script(name: str, text: str) -> Iterator[PlannedWork]:
    """Yield the work in the lines of a script."""
    for number, line in _list_lines(text):
        for work in find(line):
            is_certain = bool(_DIRECT_CALL.match(line))
            yield PlannedWork(work, f"{name}:{number}", is_certain)


def find_in_task(module: str, arguments: Mapping[str, str], loop: str = "") -> list[Work]:
    """Return the work of a task of Ansible."""
    if module in _PACKAGE_MODULES and arguments.get("state") != "absent":
        return find(" ".join(["apt install", *arguments.values(), loop]))
    if module in _COMMAND_MODULES:
        return find("\n".join(arguments.values()))
    return []


def _list_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield each command line with the number of its first line, but no comment and no message."""
    number = 1
    for line in re.split(r"(?<!\\)\n", text):
        if not re.match(r"\s*(#|(echo|printf)\b[^;|&]*$)", line):
            yield number, line.replace("\\\n", " ")
        number += line.count("\n") + 1
