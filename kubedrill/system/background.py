"""Run work in other threads, and end its commands and containers if the main thread gives up.

Ctrl-C raises KeyboardInterrupt only in the main thread. Without this module, that thread would
wait for the others, perhaps for minutes.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from typing import ParamSpec, TypeVar

_P = ParamSpec("_P")
_T = TypeVar("_T")
_thread = threading.local()


class Background:
    """The work that one `with` block of `workers` has started."""

    def __init__(self, threads: int) -> None:
        self._pool = ThreadPoolExecutor(threads, initializer=lambda: setattr(_thread, "of", self))
        self._lock = threading.Lock()
        self._stops: list[Callable[[], object]] = []
        self._is_stopped = False

    def start(self, work: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> Future[_T]:
        """Begin some work."""
        return self._pool.submit(work, *args, **kwargs)

    def stop(self) -> None:
        """End all that is `stoppable`, now and later."""
        with self._lock:
            self._is_stopped = True
            for stop in self._stops:
                stop()

    def wait(self) -> None:
        """Wait until all work has ended."""
        self._pool.shutdown()

    @contextlib.contextmanager
    def stopping_by(self, stop: Callable[[], object]) -> Iterator[None]:
        """See `stoppable`."""
        with self._lock:
            self._stops.append(stop)
            if self._is_stopped:
                stop()
        try:
            yield
        finally:
            with self._lock:
                self._stops.remove(stop)
        if self._is_stopped:
            raise CancelledError


@contextlib.contextmanager
def workers(threads: int) -> Iterator[Background]:
    """Yield threads, and wait for their work at the end. An exception stops that work first."""
    background = Background(threads)
    try:
        yield background
        background.wait()
    except BaseException:
        background.stop()
        background.wait()
        raise


def is_current() -> bool:
    """Return whether this thread is one of `workers`."""
    return hasattr(_thread, "of")


def stoppable(stop: Callable[[], object]) -> contextlib.AbstractContextManager[None]:
    """Surround a wait. In a thread of `workers`, `stop` may be called to end it.

    Raises:
        CancelledError: the work was stopped.
    """
    background: Background | None = getattr(_thread, "of", None)
    return background.stopping_by(stop) if background else contextlib.nullcontext()
