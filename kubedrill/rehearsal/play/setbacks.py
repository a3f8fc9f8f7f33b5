"""The errors of events that did not complete, or could not begin."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.rehearsal.evidence import Setback
from kubedrill.scenario.run_verdict import Unmet


class Unsettled(Unmet):
    """The application did not get back to normal. The judge decides who is to blame.

    Args:
        rows: those whose requests went on failing.
    """

    def __init__(self, text: str, setback: Setback, rows: Sequence[str] = ()) -> None:
        super().__init__(text)
        self.setback = setback
        self.rows = tuple(rows)


class Unplayable(Exception):
    """The cluster is not fit for an event. Nothing was changed."""
