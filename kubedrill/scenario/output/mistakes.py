"""Show an exception in a user's drill without kubedrill's own stack frames."""

from __future__ import annotations

import itertools
import traceback
from pathlib import Path


def locate(error: BaseException) -> str:
    """Return the file and the line at which a drill called the part of kubedrill that raised."""
    package = Path(__file__).parents[2]
    stack = traceback.extract_tb(error.__traceback__)
    own = itertools.dropwhile(lambda frame: package in Path(frame.filename).parents, stack)
    calls = list(itertools.takewhile(lambda frame: package not in Path(frame.filename).parents, own))
    call = (calls or stack)[-1]
    return f"{call.filename}, line {call.lineno}"


def traced(error: BaseException, place: Path) -> list[str]:
    """Return the lines of a traceback from the first frame in the user's own code on.

    If no frame is in the user's code, return the whole traceback.

    Args:
        place: the user's file, or the directory that contains it.
    """

    def outside(frame: traceback.FrameSummary) -> bool:
        file = Path(frame.filename)
        return file != place and place not in file.parents

    stack = traceback.extract_tb(error.__traceback__)
    own = list(itertools.dropwhile(outside, stack))
    if not own and not isinstance(error, SyntaxError):  # a SyntaxError names the line itself
        own = list(stack)
    text = "".join([*traceback.format_list(own), *traceback.format_exception_only(error)])
    return text.rstrip().splitlines()
