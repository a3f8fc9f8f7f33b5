"""Notice a fault that a drill makes but never enters: without `with`, it breaks nothing."""

from __future__ import annotations

import contextlib
import functools
import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


@dataclass
class FaultCall:
    """One call of a function that returns a fault's context manager."""

    function: str
    file: str
    line: int
    entered: bool = False


# Not a context variable: a drill may start threads, and a process runs one drill at a time.
_records: list[list[FaultCall]] = []


@contextlib.contextmanager
def recording() -> Iterator[list[FaultCall]]:
    """Yield a list that gets the calls made in the block."""
    _records.append([])
    try:
        yield _records[-1]
    finally:
        _records.pop()


def must_be_entered(generator: Callable[P, Iterator[T]]) -> Callable[P, AbstractContextManager[T]]:
    """Do what `contextlib.contextmanager` does, and let `recording` see each call."""

    @contextlib.contextmanager
    def enter(call: FaultCall, steps: Iterator[T]) -> Iterator[T]:
        call.entered = True
        yield from steps

    @functools.wraps(generator)
    def record_call(*args: P.args, **kwargs: P.kwargs) -> AbstractContextManager[T]:
        caller = traceback.extract_stack(limit=2)[0]
        call = FaultCall(generator.__name__, caller.filename, caller.lineno or 0)
        for record in _records:
            record.append(call)
        return enter(call, generator(*args, **kwargs))

    return record_call
