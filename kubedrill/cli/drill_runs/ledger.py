"""The outcome of each drill that a command was asked for, kept up to date as JUnit."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill.results import outcomes
from kubedrill.results.outcomes import DrillOutcome
from kubedrill.system import dry_run, paths

if TYPE_CHECKING:
    from kubedrill.results.run import Run


class Ledger:
    """All outcomes of one command.

    A run with a report has its own junit.xml. All other drills are in one more such file, which is
    written before the first drill begins. So even `kill -9` leaves a case for each drill.

    Attributes:
        is_interrupted: whether a signal has ended the command, perhaps between two drills.
        comparison: the JSON file of `--repeat` or `--compare`.
    """

    def __init__(self) -> None:
        self.outcomes: list[DrillOutcome] = []
        self.is_interrupted = False
        self.comparison: Path | None = None
        self._unfinished_file: Path | None = None

    def expect(self, names: Sequence[str], *, runs: int = 0, job: str = "") -> range:
        """Enter drills as not run, and return their indexes in `outcomes`.

        Args:
            runs: how often each drill runs in a series; 0 if it runs once.
        """
        first = len(self.outcomes)
        run_numbers = range(1, runs + 1) if runs else [0]
        for name in dict.fromkeys(names):
            for number in run_numbers:
                outcome = DrillOutcome(name, outcomes.NOT_RUN, run_number=number, job=job)
                self.outcomes.append(outcome)
        self._save()
        return range(first, len(self.outcomes))

    def update(self, index: int, outcome: DrillOutcome) -> None:
        """Replace the outcome of an expected drill."""
        self.outcomes[index] = replace(outcome, job=self.outcomes[index].job)
        self._save()

    def add_run(self, run: Run, directory: Path) -> None:
        """Enter a run that has ended in this process."""
        from kubedrill.judge.words import sentences

        reason = sentences.verdict(run)
        page = directory / "index.html"
        outcome = DrillOutcome(run.drill, run.verdict, run.duration, reason, page, cause=run.cause)
        self.outcomes.append(outcome)

    def close_open(self, indexes: Sequence[int], verdict: str, reason: str) -> None:
        """Give a verdict to each drill at these indexes that has not ended."""
        for index in indexes:
            outcome = self.outcomes[index]
            if outcome.verdict in (outcomes.NOT_RUN, outcomes.INTERRUPTED):
                self.update(index, replace(outcome, verdict=verdict, reason=reason))

    @property
    def verdict(self) -> str:
        """The verdict of the whole command."""
        return outcomes.INTERRUPTED if self.is_interrupted else outcomes.combine(self.outcomes)

    def find_junit(self, outcome: DrillOutcome) -> Path | None:
        """Return the JUnit file that has the case of a drill."""
        if outcome.report:
            return outcome.report.with_name("junit.xml")
        return self._unfinished_file

    def _save(self) -> None:
        """Write the JUnit file of the drills without a report. If none is left, remove the file."""
        from kubedrill.report import junit

        unfinished = [outcome for outcome in self.outcomes if outcome.report is None]
        if dry_run.is_on() or not (unfinished or self._unfinished_file):
            return
        # If the directory cannot be written, each drill says so itself.
        with contextlib.suppress(OSError):
            if self._unfinished_file is None:
                directory = paths.new_folder(paths.state() / "runs", after="-unfinished")
                self._unfinished_file = directory / "junit.xml"
            if unfinished:
                paths.write_whole(self._unfinished_file, junit.of_unfinished(unfinished))
                return
            self._unfinished_file.unlink()
            self._unfinished_file.parent.rmdir()
            self._unfinished_file = None
