"""What judging needs to know of an event. The events are declared in `play/events.py`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from kubedrill.checkup.findings import Disruption


class EventCategory(StrEnum):
    """How an event is judged."""

    # Pods get time to end, so a single failed request counts.
    PLANNED = "planned"
    # Requests go to dead pods until their node is NotReady, whatever the manifests say.
    CRASH = "crash"
    # A Service fails on purpose. Each fault is judged alone, by its effect on the other Services.
    DEPENDENCY = "dependency"
    # All pods of a Service are killed on purpose. They must come back.
    OUTAGE = "outage"
    # A drill that `--event` names. It has requirements of its own.
    DRILL = "drill"


@dataclass(frozen=True)
class EventKind:
    """An event without the function that plays it.

    Args:
        default_limit: the longest outage that passes, in seconds. With 0, no request may fail.
        disruption: selects the findings of a check-up that may explain a failed cell.
    """

    name: str
    nature: EventCategory
    default_limit: float | None
    disruption: Disruption

    def __post_init__(self) -> None:
        if self.default_limit is None and self.nature in (
            EventCategory.PLANNED,
            EventCategory.CRASH,
        ):
            raise ValueError(f"the event {self.name} needs a default_limit")

    @classmethod
    def of_drill(cls, name: str) -> EventKind:
        """Return the event that a whole drill counts as."""
        return cls(name, EventCategory.DRILL, None, Disruption.OTHER)
