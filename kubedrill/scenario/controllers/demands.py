"""What a drill demands of controllers. A rehearsal fills this in from its file."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kubedrill.system.wait import CheckResult

# Seconds. After an outage, client-go pauses for up to 60 s, learns that its revision is too old,
# and pauses once more before it lists. It gives up a silent connection after 45 s.
WITHIN = 150.0
# Seconds that a drill waits beyond a limit, to tell what is late from what never comes.
OVERTIME = 30.0


@dataclass(frozen=True)
class Reaction:
    """A change, and a check for its effect. Both get a word that is new for each try.

    Either may raise KubedrillError, and is then called again.

    Args:
        within: seconds, if the reaction has a limit of its own.
    """

    name: str
    change: Callable[[str], object]
    check: Callable[[str], CheckResult]
    within: float | None = None


@dataclass
class ControllerDemands:
    """The limits of controllers, and the reactions that the user has added.

    Args:
        within: seconds in which each watch must be open again, and each reaction must come.
        restarts: of the containers of each of the user's controllers; None for any number.
        is_audited: whether the API servers log watches already.
    """

    within: float = WITHIN
    restarts: int | None = None
    reactions: Sequence[Reaction] = ()
    is_audited: bool = False
