"""The text of a table's cell that states a result, so that a page need not read it to colour it."""

from kubedrill.drill.judge.measurement import State

# The results that the bad states of a `Cell` stand for.
BAD_CELLS: dict[str, State] = {"failed": "not met", "undecided": "undecided"}


class RatedText(str):
    """A text, with the result that it states."""

    __slots__ = ("state",)
    state: State


def rate(text: str, state: State | None) -> str:
    """Return a text that knows its result; a plain one if it has none."""
    if state is None:
        return text
    rated = RatedText(text)
    rated.state = state
    return rated
