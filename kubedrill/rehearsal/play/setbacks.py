"""The errors of events that did not complete, or could not begin."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.judge.verdict import Unmet
from kubedrill.rehearsal.evidence import EventFailure


class Unsettled(Unmet):
    """The application did not get back to normal. The judge decides who is to blame.

    Args:
        rows: those whose requests went on failing.
        harms: as in `PlayedEvent`.
    """

    def __init__(
        self, text: str, setback: EventFailure, rows: Sequence[str] = (), harms: Sequence[str] = ()
    ) -> None:
        super().__init__(text)
        self.setback = setback
        self.rows = tuple(rows)
        self.harms = tuple(harms)


class Unplayable(Exception):
    """The cluster is not fit for an event. None of its faults is in place.

    Args:
        may_be_left_out: False if one of its faults has been played, or if the reason may pass.
    """

    def __init__(self, reason: str, *, may_be_left_out: bool = True) -> None:
        super().__init__(reason)
        self.may_be_left_out = may_be_left_out
