"""One row of the table that `invoke doctor` prints."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Level = Literal["ok", "warn", "fail"]


@dataclass(frozen=True)
class DoctorFinding:
    """One row of the doctor's table: the subject, the finding, the verdict, and its consequence."""

    name: str
    found: str
    verdict: Level
    follows: str = ""


# Name of earlier releases.
Finding = DoctorFinding
