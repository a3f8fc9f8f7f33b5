"""Print the event log of a run, and keep it for the report."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Callable, Iterator
from typing import Literal

from kubedrill._renamed import old_parameters
from kubedrill.results import stored_words
from kubedrill.results.run import PHASES, Phase, Requirement, Step
from kubedrill.system import live_line, wait_words
from kubedrill.terminal.console import Detail, Passing, Waiting

_STATES = {"met": "met", "not met": "NOT MET", "undecided": "UNDECIDED"}


def describe(requirement: Requirement) -> tuple[str, Literal["say", "fail"]]:
    """Return the line that tells of a requirement, and its kind."""
    details = "; ".join(filter(None, (requirement.measured, requirement.excuse)))
    text = f"{_STATES[requirement.state]}: {requirement.text} ({details})"
    return text, "fail" if requirement.state == "not met" else "say"


def labelled(requirement: Requirement) -> Detail:
    """Return a requirement's line for `--verbose`: its state, expectation and observation."""
    observation = "; ".join(filter(None, (requirement.measured, requirement.excuse)))
    expectation = requirement.text if requirement.ok else f"expected: {requirement.text}"
    return Detail(f"{_STATES[requirement.state]}: {expectation}; saw: {observation}")


def describe_target(node: str, role: str) -> str:
    """Return a sentence about a node. Its role is a noun ('etcd leader'), or begins with a verb."""
    if re.match(r"(is|has|runs|leads|holds|serves|announces|gets) ", role):
        return f"{node} {role}"
    return f"{node} is the {role.removeprefix('the ')}"


class Narrator:
    """The event log of a run: each line is printed at once, and kept with its time and phase.

    Phases, requirements and folded lines are a `Detail`, which only `--verbose` prints.

    Args:
        changed: called after each new line or phase. It may read `phase`, `steps` and `awaited`.
    """

    def __init__(
        self,
        now: Callable[[], float],
        tell: Callable[[str], None],
        changed: Callable[[], None] = lambda: None,
    ) -> None:
        self._now = now
        self._tell = tell
        self._on_change = changed
        self._lock = threading.Lock()
        self.phase = PHASES[0]
        self._phase_start = 0.0
        self._is_folded = False
        self.awaited = ""
        self.steps: list[Step] = []
        self.phases: list[Phase] = []

    def enter(self, phase: str) -> None:
        """Enter a phase, one of PHASES."""
        assert phase in PHASES, phase
        if phase == self.phase:
            return
        self.end()
        self.phase = phase
        self._phase_start = self._now()
        self.awaited = ""
        self._tell(Detail(f"-- {stored_words.current(phase)}"))
        self._on_change()

    def end(self) -> None:
        """End the current phase."""
        now = self._now()
        if now > self._phase_start:
            self.phases.append(Phase(self.phase, self._phase_start, now))

    @contextlib.contextmanager
    def folded(self, summary: str = "") -> Iterator[None]:
        """Print one line, or none, in place of the lines of this context. All are kept."""
        if summary:
            self._print(summary)
        was_folded = self._is_folded
        self._is_folded = True
        try:
            yield
        finally:
            self._is_folded = was_folded

    def step(
        self,
        text: str,
        kind: str = "say",
        expected: float | None = None,
        measured: float | None = None,
    ) -> None:
        """Add a line to the event log."""
        with self._lock:
            step = Step(self._now(), self.phase, text, kind, expected, measured)  # type: ignore[arg-type]
            self.steps.append(step)
        self.awaited = ""
        line = f"fault: {text}" if kind == "fault" else text
        if measured is not None:
            predicted = "" if expected is None else f"; predicted: {expected:.0f} s"
            line += f" (after {measured:.1f} s{predicted})"
        self._print(line)
        self._on_change()

    def detail(self, text: str, kind: str = "say", *, summary: str = "") -> None:
        """Add a line to the event log, and print its summary, or nothing, in its place."""
        with self.folded(summary):
            self.step(text, kind)

    def requirement(self, requirement: Requirement) -> None:
        """Add a judged requirement to the event log."""
        text, kind = describe(requirement)
        with self._lock:
            self.steps.append(Step(self._now(), self.phase, text, kind))
        self.awaited = ""
        self._tell(labelled(requirement))
        self._on_change()

    @old_parameters(what="state")
    def waiting(self, state: str, seen: str, *, is_news: bool = False) -> None:
        """Show which state the drill waits for, and what is so now. The report does not keep this.

        Args:
            is_news: print the line in a pipe even if another one was printed a moment ago.
        """
        self.awaited = wait_words.with_present(wait_words.for_state(state), seen)
        self._tell(Waiting(self.awaited) if is_news else Passing(self.awaited))
        self._on_change()

    def _print(self, line: str) -> None:
        self._tell(Detail(line) if self._is_folded else line)


class WaitProgress:
    """Tells how a long wait goes, without a line in the event log for each change."""

    def __init__(self, what: str, narrator: Narrator, now: Callable[[], float]) -> None:
        self._awaited_state = what
        self._narrator = narrator
        self._now = now
        self._logged_at = now()
        self._causes: set[str] = set()

    def tell_state(self, state: str) -> None:
        """Show the present state on the screen, and log it at most once in 5 s."""
        live_line.now(state)
        if self._now() - self._logged_at > 5:
            self._logged_at = self._now()
            self._narrator.waiting(self._awaited_state, state)

    def tell_cause(self, cause: str) -> None:
        """Print why the wait goes on, once for each cause."""
        if cause not in self._causes:
            self._causes.add(cause)
            self._narrator.waiting(self._awaited_state, cause, is_news=True)
