"""The errors that end an event of a rehearsal early."""

from collections.abc import Sequence

from kubedrill.apps.rehearsal.evidence import EventFailure
from kubedrill.cluster.config.omission import OmissionKind
from kubedrill.drill.judge.verdict import Unmet


class NotRecovered(Unmet):
    """The application did not recover from an event. The verdict decides later who is to blame.

    The base class `Unmet` is the error for any expectation that is not met.

    Args:
        rows: the measured Services and routes whose requests went on failing.
        harms: each affected object with what happened to it, as in 'Secret a/b: key changed'.
    """

    def __init__(
        self, text: str, kind: EventFailure, rows: Sequence[str] = (), harms: Sequence[str] = ()
    ) -> None:
        super().__init__(text)
        self.kind = kind
        self.rows = tuple(rows)
        self.harms = tuple(harms)

    @property
    def wait(self) -> None:
        """None, since the cells of the event have their own excuses."""


class EventNotPlayable(Exception):
    """The event cannot run in this cluster. None of its faults is in place.

    Args:
        may_be_left_out: whether the event is a mere omission, of the kind `kind`. False if one of
            its faults was already injected, or if the obstacle may be temporary.
    """

    def __init__(
        self, reason: str, *, may_be_left_out: bool = True, kind: OmissionKind = "untested"
    ) -> None:
        super().__init__(reason)
        self.may_be_left_out = may_be_left_out
        self.kind = kind
