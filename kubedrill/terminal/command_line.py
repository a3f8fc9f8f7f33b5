"""Remember which command this process serves, so that a report can say how to repeat it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class CommandLine:
    """A command with those of its flags that differ from their defaults. They may hold secrets."""

    task: str = ""
    flags: Mapping[str, object] = field(default_factory=dict, repr=False)


_current = CommandLine()


def remember(line: CommandLine) -> None:
    """Make this the command that is being served."""
    global _current
    _current = line


def recall() -> CommandLine:
    """Return the command that is being served. Its task is '' if a program uses kubedrill."""
    return _current
