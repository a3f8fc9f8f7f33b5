"""The record of a night: its cells, and the results that each of its parts has found.

A *cell* is one drill on one variant of cluster. A *part* is one call of `matrix --run`. Each part
lists all cells of the night, so any part tells which others are missing.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Annotated, Literal

from pydantic import AwareDatetime, Field

from kubedrill.drill.results import outcomes, run_files
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.system import formats

SCHEMA = 1
# The names in a night's directory: PARTS/NAME/RECORD and PARTS/NAME/HISTORY.
PARTS = "parts"
RECORD = "part.json"
HISTORY = "history.jsonl"

# A cell's row, and its axes with their values. It is the same each night, unlike the cell's job.
CellKey = tuple[str, tuple[tuple[str, str], ...]]
CellVerdict = Literal["passed", "inconclusive", "error", "failed", "interrupted", "not run"]
# The verdicts of a drill that has come to its end.
FINAL_VERDICTS = (outcomes.PASSED, outcomes.INCONCLUSIVE, outcomes.ERROR, outcomes.FAILED)


def build_key(row: str, variant: Mapping[str, str]) -> CellKey:
    return row, tuple(sorted(variant.items()))


@dataclass(frozen=True)
class NightCell:
    """A drill on one variant of cluster, as it is planned.

    Args:
        row: the name of an entry in the user's file; in kubedrill's own matrix, the drill.
        variant: the value on each axis.
        job: '' if the cell cannot run.
        why_not: why the cell cannot run; '' if it can.
    """

    row: str
    variant: Mapping[str, str]
    job: str
    drill: str
    why_not: str = ""

    @property
    def key(self) -> CellKey:
        return build_key(self.row, self.variant)


@dataclass(frozen=True)
class NightPlan:
    """All cells of a night, in all its parts.

    Args:
        name: the name of the user's file, without directories; '' for kubedrill's own matrix. A
            night is compared with earlier nights of the same name and project.
        digest: of whatever else all parts must agree on, such as the content of that file.
        project: from `nightly.project.identify`; '' for kubedrill's own matrix, and in the records
            of versions that did not tell projects apart.
    """

    name: str
    cells: tuple[NightCell, ...]
    digest: str = ""
    project: str = ""

    def is_same_as(self, other: NightPlan) -> bool:
        """Return whether two plans have the same cells. Each host may pack them into other jobs."""
        has_same_cells = {cell.key for cell in self.cells} == {cell.key for cell in other.cells}
        return has_same_cells and (self.name, self.digest) == (other.name, other.digest)


@dataclass(frozen=True)
class CellResult:
    """How far a part has come with one of its cells.

    Args:
        verdict: from `judge_strictly`.
        sentence: the reason for the verdict.
        report: the run's directory, which is in that of the part; '' if there is none.
        details: the last notes of the report, or the last lines of an error's evidence.
    """

    row: str
    variant: Mapping[str, str]
    verdict: CellVerdict
    sentence: str = ""
    causes: tuple[str, ...] = ()
    report: Annotated[str, Field(pattern=r"^([^./][^/]*)?$")] = ""
    details: tuple[str, ...] = ()

    @property
    def key(self) -> CellKey:
        return build_key(self.row, self.variant)


@dataclass(frozen=True)
class NightPart:
    """What one call of `matrix --run` has found so far.

    Args:
        state: 'running' stays if the process is killed.
        night_id: the same in all parts of one night, such as CI's number of the run; '' if unknown.
        problems: why the night is no pass even if all cells pass.
    """

    plan: NightPlan
    started: AwareDatetime
    updated: AwareDatetime
    state: Literal["running", "interrupted", "finished"]
    results: tuple[CellResult, ...]
    night_id: str = ""
    problems: tuple[str, ...] = ()


@dataclass(frozen=True)
class FoundParts:
    """The parts in a night's directory by name, and why each of the others cannot be read."""

    readable: Mapping[str, NightPart] = field(default_factory=dict)
    unreadable: Mapping[str, str] = field(default_factory=dict)


def judge_strictly(outcome: DrillOutcome) -> DrillOutcome:
    """Return an outcome with the verdict that a night shows for it.

    A drill that could not begin is an error. A skipped drill counts as inconclusive. Otherwise
    nobody would notice a drill that never runs.
    """
    if outcome.is_error:
        return replace(outcome, verdict=outcomes.ERROR)
    if outcome.verdict == outcomes.SKIPPED:
        return replace(outcome, verdict=outcomes.INCONCLUSIVE)
    return outcome


def select_worst(results: Sequence[CellResult]) -> CellResult:
    """Return the result that counts for a cell with several runs: no pass makes up for another."""
    return max(results, key=lambda result: outcomes.rank(result.verdict))


def save_part(part: NightPart, directory: Path) -> None:
    content = formats.find_adapter(NightPart).dump_python(part)
    text = json.dumps({"schema": SCHEMA, **content}, indent=1, default=str)
    run_files.write_json(directory / RECORD, text)


def find_parts(night_directory: Path) -> FoundParts:
    readable = {}
    unreadable = {}
    for directory in sorted((night_directory / PARTS).glob("*")):
        if not directory.is_dir():
            continue
        try:
            readable[directory.name] = _load_part(directory / RECORD)
        except OSError as error:
            unreadable[directory.name] = f"{RECORD}: {error.strerror}"
        except _OtherSchema:
            unreadable[directory.name] = "another version of kubedrill wrote it"
        except ValueError:
            unreadable[directory.name] = f"{RECORD} is cut off or damaged"
    return FoundParts(readable, unreadable)


class _OtherSchema(Exception):
    """A record has a format that this version does not know."""


def _load_part(file: Path) -> NightPart:
    content = formats.read_json(file)
    if isinstance(content, dict) and formats.parse_number(content.get("schema"), RECORD) != SCHEMA:
        raise _OtherSchema
    return formats.find_adapter(NightPart).validate_python(content)
