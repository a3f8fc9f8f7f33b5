"""The data classes of a run's summary, which the terminal and the HTML report both show."""

from dataclasses import dataclass
from typing import Literal

from kubedrill.drill.judge.measurement import Measurement
from kubedrill.drill.report.explanation.incidents import Incident
from kubedrill.drill.report.explanation.words import ChangeLine
from kubedrill.drill.results.run import Verdict

# The result in a row. 'on purpose' marks an outage that the drill intends to cause.
Mark = Literal["FAIL", "undecided", "PASS", "no limit", "on purpose"]


@dataclass(frozen=True)
class LimitRow:
    """One row of the table of limits: a measured value, and the value that was allowed.

    Args:
        probe: the name of the probe that was measured; '' if there is none.
        is_user_service: whether that probe goes to one of the user's Services.
        label: a name for the figure that is stable across runs, without node numbers and times.
        figure: the measured seconds with their bounds; None for a count, or if they are unknown.
        share_used: the measured value as a share of the allowed one.
        before: the value of the previous run, with 'better' or 'worse' if the bounds prove that.
    """

    mark: Mark
    name: str
    measured: str = ""
    allowed: str = ""
    probe: str = ""
    is_user_service: bool = False
    label: str = ""
    figure: Measurement | None = None
    share_used: float = 0.0
    before: str = ""


@dataclass(frozen=True)
class LimitGroup:
    """The rows of one fault, or of another part of the run."""

    title: str
    rows: tuple[LimitRow, ...]


@dataclass(frozen=True)
class Grid:
    """Any table other than the table of limits, such as a rehearsal's Services by events.

    Args:
        title: '' for the first table of a rehearsal, and for those whose columns say enough.
        legend: lines that explain the words of the cells.
    """

    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]
    title: str = ""
    legend: tuple[str, ...] = ()


@dataclass(frozen=True)
class NextStep:
    """What to do about a result: advice, a command, or a command with its purpose."""

    advice: str
    command: str = ""


@dataclass(frozen=True)
class EarlierRun:
    """The previous run of the same command. `directory` is a name beside this run's directory."""

    verdict: Verdict
    started: str
    directory: str


@dataclass(frozen=True)
class RunSummary:
    """The summary of a run.

    Args:
        word: the verdict as the headline names it.
        sentence: the reason for the verdict.
        details: further lines of the verdict, such as evidence, and other missed requirements.
        more_outages: the number of outages that are not among the `incidents`.
        decisive: the lines of `incidents` that tell most about a run that has not passed.
        groups: the table of limits.
        others_met: the number of requirements that were met, and have no row.
        origin: the drill, its cluster, the date, and kubedrill's version.
        command: the command that repeats the run; '' if it is unknown.
    """

    verdict: Verdict
    word: str
    sentence: str
    details: tuple[str, ...]
    causes: tuple[str, ...]
    incidents: tuple[Incident, ...]
    more_outages: int
    decisive: tuple[ChangeLine, ...]
    next_steps: tuple[NextStep, ...]
    grids: tuple[Grid, ...]
    groups: tuple[LimitGroup, ...]
    others_met: int
    notes: tuple[str, ...]
    origin: str
    command: str
    earlier: EarlierRun | None

    @property
    def headline(self) -> str:
        """The verdict and its sentence."""
        return f"{self.word}: {self.sentence}"

    @property
    def rows(self) -> list[LimitRow]:
        return [row for group in self.groups for row in group.rows]

    @property
    def has_earlier_figures(self) -> bool:
        """Whether the table of limits needs a column for the previous run."""
        return any(row.before for row in self.rows)
