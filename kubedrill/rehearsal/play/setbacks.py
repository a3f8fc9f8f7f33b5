"""The errors that end an event of a rehearsal early.

A rehearsal (the `rehearse` command) installs the user's application in a test cluster, disrupts it
with events such as a rollout, a drain or a node failure, and measures the downtime. A row is one
line of the result table: a Service, route or workload that is measured.

`Unsettled` means that the application did not recover from an event. Its `setback` is the kind of
failure, and its `harms` name the affected objects, as in 'Secret a/b: key changed'. Its base class
`Unmet` is the error for any expectation that is not met. `Unplayable` means that the event cannot
run in this cluster; if it `may_be_left_out`, the rehearsal can still pass.
"""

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
