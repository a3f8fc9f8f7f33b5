"""Print the story of a run, and keep it for the report."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Literal

from kubedrill.results.run import PHASES, Phase, Requirement, Step
from kubedrill.terminal.console import Waiting

_STATES = {"met": "met", "not met": "NOT MET", "undecided": "UNDECIDED"}


def describe(requirement: Requirement) -> tuple[str, Literal["say", "fail"]]:
    """Return the line that tells of a requirement, and its kind."""
    details = "; ".join(filter(None, (requirement.measured, requirement.excuse)))
    text = f"{_STATES[requirement.state]}: {requirement.text} ({details})"
    return text, "fail" if requirement.state == "not met" else "say"


class Narrator:
    """The story of a run: each line is printed at once, and kept with its time and phase.

    Args:
        changed: called after each new line or phase. It may read `phase`, `steps` and `awaited`.
    """

    def __init__(
        self, now: Callable[[], float], tell: Callable[[str], None], changed: Callable[[], None] = lambda: None
    ) -> None:
        self._now, self._tell, self._changed = now, tell, changed
        self._lock = threading.Lock()
        self._phase, self._phase_start = PHASES[0], 0.0
        self.awaited = ""
        self.steps: list[Step] = []
        self.phases: list[Phase] = []

    @property
    def phase(self) -> str:
        """The current phase of the run."""
        return self._phase

    def enter(self, phase: str) -> None:
        """Enter a phase, one of PHASES."""
        assert phase in PHASES, phase
        if phase == self._phase:
            return
        self._close()
        self._phase, self._phase_start = phase, self._now()
        self.awaited = ""
        self._tell(f"-- {phase}")
        self._changed()

    def end(self) -> None:
        """End the last phase."""
        self._close()

    def step(self, text: str, kind: str = "say", expected: float | None = None, measured: float | None = None) -> None:
        """Add a line to the story."""
        with self._lock:
            self.steps.append(Step(self._now(), self._phase, text, kind, expected, measured))  # type: ignore[arg-type]
        self.awaited = ""
        timing = ""
        if measured is not None:
            timing = f": seen after {measured:.1f} s"
            if expected is not None:
                timing = f": expected after about {expected:.0f} s, seen after {measured:.1f} s"
        self._tell(f"{text}{timing}")
        self._changed()

    def waiting(self, what: str, seen: str) -> None:
        """Print what the drill waits for, and what it saw last. The report does not keep this line."""
        self.awaited = f"{what}: {seen}"
        self._tell(Waiting(f"   ... {self.awaited}"))
        self._changed()

    def _close(self) -> None:
        now = self._now()
        if now > self._phase_start:
            self.phases.append(Phase(self._phase, self._phase_start, now))
