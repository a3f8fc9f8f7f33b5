"""Say in which times the record of changes is incomplete."""

from collections.abc import Iterator
from typing import NamedTuple

from kubedrill.drill.judge import windows
from kubedrill.drill.report.formatting import moment
from kubedrill.drill.results.observed import ClusterHistory, StateChange
from kubedrill.drill.results.run import Window

# A watch needs this long for its first list. A shorter gap is told only if it hits an outage.
_SHORTEST_GAP_SECONDS = 2
# The watches notice a dead API, and its return, up to this many seconds apart.
_WATCH_LAG_SECONDS = 15
# The watch of pods stands for the API. A gap of another kind alone names that kind.
_API_RESOURCE = "pods"


class _RecordGap(NamedTuple):
    resource: str
    start: float
    end: float

    def touches(self, window: Window) -> bool:
        start, end = window
        return self.start <= end and self.end > start

    def describe(self, since: float) -> StateChange:
        """Return the gap as a change, in a list of changes that begins at `since`."""
        is_api = self.resource == _API_RESOURCE
        what = "the API could not be watched" if is_api else f"no {self.resource}"
        detail = f"{what} until {moment(self.end)}"
        return StateChange(max(self.start, since), "gap", "", detail=detail)


def list_within(history: ClusterHistory, window: Window) -> list[StateChange]:
    """Return the long gaps in a window, also those that began before it."""
    start, _ = window
    return [gap.describe(start) for gap in _list_long(history) if gap.touches(window)]


def explain_silence(history: ClusterHistory, period: Window, time: float) -> StateChange:
    """Say at `time` why nothing is listed for a period. Even the least gap may hide a change."""
    if not history.gaps and not history.changes:
        return StateChange(time, "gap", "", detail="the run has no record of changes")
    for resource, gaps in history.gaps.items():
        for start, end in gaps:
            gap = _RecordGap(resource, start, end)
            if gap.touches(period):
                return gap.describe(since=period[0])
    return StateChange(time, "no-change", "")


def _list_long(history: ClusterHistory) -> Iterator[_RecordGap]:
    """Leave out the gaps that only repeat one of the API."""
    api_gaps = [gap for gap in history.gaps.get(_API_RESOURCE, ()) if _is_long(gap)]
    for start, end in api_gaps:
        yield _RecordGap(_API_RESOURCE, start, end)
    nearby = [(start - _WATCH_LAG_SECONDS, end + _WATCH_LAG_SECONDS) for start, end in api_gaps]
    for resource, gaps in history.gaps.items():
        for start, end in filter(_is_long, windows.subtract(gaps, nearby)):
            yield _RecordGap(resource, start, end)


def _is_long(gap: Window) -> bool:
    start, end = gap
    return end - start >= _SHORTEST_GAP_SECONDS
