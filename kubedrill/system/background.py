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
    """The threads of one `with workers(...)` block, and the means to stop their work."""

    def __init__(self, threads: int) -> None:
        self._pool = ThreadPoolExecutor(threads, initializer=self._adopt_current_thread)
        self._lock = threading.Lock()
        self._stops: list[Callable[[], object]] = []
        self._is_stopped = False

    def _adopt_current_thread(self) -> None:
        _thread.background = self

    def start(self, work: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> Future[_T]:
        """Call a function in one of the threads."""
        return self._pool.submit(work, *args, **kwargs)

    def stop(self) -> None:
        """End each wait that is marked `stoppable`, including those that begin later."""
        with self._lock:
            self._is_stopped = True
            for stop in self._stops:
                stop()

    def wait(self) -> None:
        """Wait until all work has ended."""
        self._pool.shutdown()

    @contextlib.contextmanager
    def stopping_by(self, stop: Callable[[], object]) -> Iterator[None]:
        """Call `stop` if the work is stopped before or during this context. See `stoppable`."""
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
    return hasattr(_thread, "background")


def stoppable(stop: Callable[[], object]) -> contextlib.AbstractContextManager[None]:
    """Mark a wait that `stop` can end. This has an effect only in a thread of `workers`.

    Raises:
        CancelledError: the work was stopped.
    """
    background: Background | None = getattr(_thread, "background", None)
    return background.stopping_by(stop) if background else contextlib.nullcontext()
