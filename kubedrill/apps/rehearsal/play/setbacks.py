"""The errors that end an event of a rehearsal early."""

from collections.abc import Sequence

from kubedrill.drill.judge.services.events import EventFailure
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.results.doubts import OmissionKind, Wait


class NotRecovered(Unmet):
    """The application did not recover from an event. The verdict decides later who is to blame.

    The base class `Unmet` is the error for any expectation that is not met.

    Args:
        rows: the measured Services and routes whose requests went on failing.
        harms: each affected object with what happened to it, as in 'Secret a/b: key changed'.
    """

    def __init__(
        self,
        text: str,
        kind: EventFailure,
        rows: Sequence[str] = (),
        harms: Sequence[str] = (),
        wait: Wait | None = None,
    ) -> None:
        super().__init__(text, wait)
        self.kind = kind
        self.rows = tuple(rows)
        self.harms = tuple(harms)

    @property
    def wait(self) -> Wait | None:
        """Only its own wait. That of its cause may have ended in the application's own fault."""
        return self._wait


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
