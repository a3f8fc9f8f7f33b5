"""The parts of a run to which a limit can apply."""

from collections.abc import Callable

from kubedrill.drill.results.run import Window


class FaultPeriod:
    """When the faults of one `with lab.fault(...)` were in place.

    Attributes:
        start: when the first injection began.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._undone_at: float | None = None
        self.start = now()

    @property
    def end(self) -> float:
        """When the faults were undone. Inside the block, this is the present moment."""
        return self._now() if self._undone_at is None else self._undone_at

    def close(self, undone_at: float) -> None:
        self._undone_at = undone_at


# None stands for the whole run.
Between = FaultPeriod | Window | None


def as_window(between: Between) -> Window | None:
    return (between.start, between.end) if isinstance(between, FaultPeriod) else between
