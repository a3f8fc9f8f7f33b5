"""The outcome of each drill that a command was asked to run, even if it left no report."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

PASSED = "passed"
FAILED = "failed"
INCONCLUSIVE = "inconclusive"
# The drill, or the process that ran it, crashed.
ERROR = "error"
INTERRUPTED = "interrupted"
NOT_RUN = "not run"
SKIPPED = "skipped"
# A dry run has reached the drill's first change.
PLANNED = "planned"

# The exit statuses of all commands that give a verdict. If the command itself got a signal, it ends
# with 128 plus that signal's number instead. INTERRUPTED remains for a shard that is joined later.
EXIT_STATUS = {PASSED: 0, PLANNED: 0, FAILED: 1, ERROR: 2, INTERRUPTED: 2, INCONCLUSIVE: 3}
# The one ranking of outcomes. Those with the same exit status are neighbours, so a worse outcome
# never gives a milder status.
WORST_FIRST = (FAILED, ERROR, INTERRUPTED, NOT_RUN, INCONCLUSIVE, PLANNED, PASSED, SKIPPED)
# The verdict of a command whose worst outcome has no exit status of its own.
_COUNTS_AS = {NOT_RUN: ERROR, SKIPPED: INCONCLUSIVE}


@dataclass(frozen=True)
class DrillOutcome:
    """How one run of a drill ended.

    Args:
        verdict: one of the constants of this module.
        seconds: the drill's duration; None if the drill did not run.
        report: the HTML report of the run; None if the drill did not get that far.
        notes: printed below the drill's line in the summary, and never shortened.
        with_cluster: the duration in seconds, including cluster creation and clean-up.
        cause: why the run is inconclusive: 'busy' for an overloaded host, or 'other'.
        run_number: counts the runs of `--repeat` from 1; 0 for a drill that runs once.
        job: the job of the test matrix that ran the drill; '' in other commands.
        evidence: lines of detail from the error that kept the drill from starting.
        advice: the suggested remedies for that error.
        entry: the entry of the user's nightly file that ran the drill, or ''.
        cut: with `--interrupt each`, the value of that flag for this run; '' for the whole run.
    """

    drill: str
    verdict: str
    seconds: float | None = None
    reason: str = ""
    report: Path | None = None
    notes: tuple[str, ...] = ()
    with_cluster: float = 0.0
    cause: str = ""
    run_number: int = 0
    job: str = ""
    evidence: tuple[str, ...] = ()
    advice: tuple[str, ...] = ()
    entry: str = ""
    cut: str = ""

    @property
    def is_error(self) -> bool:
        """Whether the drill crashed, or could not begin: it got no cluster, for example."""
        if self.verdict == INCONCLUSIVE:
            return self.report is None and self.cause != "busy"
        return self.verdict == ERROR


def combine(outcomes: Sequence[DrillOutcome]) -> str:
    """Return the worst verdict of a command's drills; INCONCLUSIVE if all were skipped."""
    return find_worst({ERROR if outcome.is_error else outcome.verdict for outcome in outcomes})


def find_worst(verdicts: Iterable[str]) -> str:
    """Return the key of `EXIT_STATUS` for some outcomes; INCONCLUSIVE if there are none."""
    worst = max(verdicts, key=rank, default=SKIPPED)
    return _COUNTS_AS.get(worst, worst)


def rank(verdict: str) -> int:
    """Return a number that is higher for a worse outcome."""
    return -WORST_FIRST.index(verdict)
