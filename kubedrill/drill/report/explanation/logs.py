"""Choose the warnings and errors that components logged during an incident."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import Window

_MOST_MESSAGES = 60
# One noisy component must not crowd out the others.
_MOST_OF_A_SOURCE = 10
_SHAPE_CHARACTERS = 90


@dataclass(frozen=True)
class LogMessage:
    """The first of `count` lines that differ only in their numbers, on any of `nodes`.

    Args:
        is_new: whether no such line came before the incident.
    """

    first: LogLine
    nodes: tuple[str, ...]
    count: int
    is_new: bool


def find_shape(text: str) -> str:
    """Return the start of a message without its numbers, addresses and IDs."""
    return re.sub(r"[\w-]*\d[\w.:-]*", "#", text)[:_SHAPE_CHARACTERS]


def select(lines: Sequence[LogLine], window: Window) -> tuple[list[LogMessage], int]:
    """Return the messages of a period, the new ones first; and the number of those left out.

    The marks of the cuts that reach into the period come last.
    """
    start, end = window
    earlier = set()
    lines_by_shape: dict[tuple[str, str], list[LogLine]] = {}
    cuts = []
    for line in lines:
        if line.omitted:
            if line.time <= end and line.until >= start:
                cuts.append(LogMessage(line, (line.node,), line.omitted, is_new=False))
        elif line.source and line.time <= end:
            key = line.source, find_shape(line.text)
            if line.time < start:
                earlier.add(key)
            else:
                lines_by_shape.setdefault(key, []).append(line)

    messages_by_source: dict[str, list[LogMessage]] = {}
    for key, alike in lines_by_shape.items():
        nodes = tuple(sorted({line.node for line in alike}))
        message = LogMessage(alike[0], nodes, len(alike), is_new=key not in earlier)
        messages_by_source.setdefault(alike[0].source, []).append(message)
    # The sources take turns, so that each has its first message before any has a second.
    ranked = [sorted(messages, key=_rank) for messages in messages_by_source.values()]
    chosen: list[LogMessage] = []
    for turn in range(_MOST_OF_A_SOURCE):
        chosen += sorted((messages[turn] for messages in ranked if turn < len(messages)), key=_rank)
    chosen = sorted(chosen[:_MOST_MESSAGES], key=_rank)
    return [*chosen, *cuts], len(lines_by_shape) - len(chosen)


def _rank(message: LogMessage) -> tuple[bool, float]:
    return not message.is_new, message.first.time
