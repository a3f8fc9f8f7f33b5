"""Tell other processes about a running drill, in the file live.json.

The file names the process that runs the drill. So if that process was killed, nobody takes the drill for a running one.
"""

from __future__ import annotations

import contextlib
import json
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import NamedTuple

from kubedrill.results.run import Lane, Step
from kubedrill.system.locks import Owner

FILE = "live.json"
# live.json has this many of the newest lines of the story. The report has all of them.
_STEPS = 12


@dataclass(frozen=True)
class Live:
    """A running drill.

    Args:
        started: when the drill began, in seconds since 1970.
        owner: the process that runs the drill.
        phase: one of run.PHASES.
        steps: the newest lines of the story, oldest first.
        waiting: what the drill waits for, and what it saw last; empty if it does not wait.
        lanes: probes that are sampled. Their samples are in samples/, beside live.json.
    """

    cluster: str
    drill: str
    title: str
    started: float
    owner: Owner
    phase: str
    steps: tuple[Step, ...] = ()
    waiting: str = ""
    lanes: tuple[Lane, ...] = ()


class Present(NamedTuple):
    """The part of `Live` that changes while a drill runs, but with all steps.

    Args:
        started: when the drill began, by the present wall clock; None if nobody has set that clock.
    """

    phase: str
    steps: Sequence[Step]
    waiting: str
    lanes: Sequence[Lane]
    started: float | None = None


@contextlib.contextmanager
def going_on(folder: Path, about: Live, present: Callable[[], Present]) -> Iterator[Callable[[], None]]:
    """Write live.json while the block runs, and remove the file afterwards.

    Yields:
        A function that updates the file. Call it after each change.
    """
    turn = threading.Lock()
    file = folder / FILE

    def tell() -> None:
        # A drill must not fail because this file, which is only for observers, cannot be written.
        with turn, contextlib.suppress(OSError):
            now = present()
            content = replace(
                about,
                phase=now.phase,
                steps=tuple(now.steps[-_STEPS:]),
                waiting=now.waiting,
                lanes=tuple(now.lanes),
                started=about.started if now.started is None else now.started,
            )
            unfinished = folder / f".{FILE}-{os.getpid()}"
            unfinished.write_text(json.dumps(asdict(content)) + "\n")
            unfinished.replace(file)

    try:
        yield tell
    finally:
        with turn, contextlib.suppress(OSError):
            file.unlink(missing_ok=True)


def read(folder: Path) -> Live | None:
    """Return the running drill of a directory; None if the drill has ended, or if another version wrote the file."""
    try:
        content = json.loads((folder / FILE).read_text())
        content["owner"] = Owner(**content["owner"])
        content["steps"] = tuple(Step(**step) for step in content["steps"])
        content["lanes"] = tuple(Lane(**probe) for probe in content["lanes"])
        return Live(**content)
    except (OSError, ValueError, TypeError, KeyError):
        return None
