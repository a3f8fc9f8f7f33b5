"""Doubts and endings for tests of the judge."""

from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.results.doubts import CHECKS, EVERYTHING, Doubt, DoubtKind, Scope, Wait

BUSY = Doubt(DoubtKind.STARVED, "others took the cores", overload="others")
ASLEEP = Doubt(DoubtKind.ASLEEP, "your machine slept", scope=EVERYTHING)
UNANSWERED = Doubt(DoubtKind.UNANSWERED, "no request ever succeeded")


def distrust(text: str, *probes: str, wait: Wait | None = None) -> Doubt:
    """Return a doubt of some probes, or else of all measurements."""
    scope = (*probes, *CHECKS) if probes else EVERYTHING
    return Doubt(DoubtKind.BROKEN, text, scope=scope, wait=wait)


def prevent_pass(text: str, wait: Wait | None = None) -> Doubt:
    return Doubt(DoubtKind.BROKEN, text, wait=wait)


def break_off(text: str, scope: Scope = EVERYTHING) -> Ending:
    return Ending(text, Doubt(DoubtKind.BROKEN, text, scope=scope))
