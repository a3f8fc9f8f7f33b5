"""One row of the table that `invoke doctor` prints."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Level = Literal["ok", "warn", "fail"]


@dataclass(frozen=True)
class DoctorFinding:
    """One row of the doctor's table.

    Args:
        name: the subject, such as 'memory'.
        found: what the doctor found.
        follows: the consequence, or what to do.
    """

    name: str
    found: str
    verdict: Level
    follows: str = ""


# Name of earlier releases.
Finding = DoctorFinding
