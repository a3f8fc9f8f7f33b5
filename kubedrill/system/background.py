"""Run work in a thread pool that can be cancelled, together with its commands and containers.

Ctrl-C raises KeyboardInterrupt only in the main thread, which would then wait for the workers,
perhaps for minutes. So code that blocks on a subprocess or container must use `stoppable`.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from typing import ParamSpec, TypeVar

_P = ParamSpec("_P")
_T = TypeVar("_T")
# In a worker thread, the attribute `background` is the `Background` that owns the thread.
_thread_local = threading.local()


class Background:
    """Thread pool of one `with workers(...)` block, and the callbacks that stop its work."""

    def __init__(self, threads: int) -> None:
        self._pool = ThreadPoolExecutor(threads, initializer=self._adopt_current_thread)
        self._lock = threading.Lock()
        self._stop_callbacks: list[Callable[[], object]] = []
        self._is_stopped = False

    def _adopt_current_thread(self) -> None:
        _thread_local.background = self

    def start(self, work: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> Future[_T]:
        """Call a function in one of the threads."""
        return self._pool.submit(work, *args, **kwargs)

    def stop(self) -> None:
        """End each wait that is marked `stoppable`, including those that begin later."""
        with self._lock:
            self._is_stopped = True
            for stop in self._stop_callbacks:
                stop()

    def wait(self) -> None:
        """Wait until all work has ended."""
        self._pool.shutdown()

    @contextlib.contextmanager
    def registering_stop(self, stop: Callable[[], object]) -> Iterator[None]:
        """Register `stop` in this context, and raise CancelledError at its end if stopped.

        If the pool has already been stopped, `stop` is called immediately.
        """
        with self._lock:
            self._stop_callbacks.append(stop)
            if self._is_stopped:
                stop()
        try:
            yield
        finally:
            with self._lock:
                self._stop_callbacks.remove(stop)
        if self._is_stopped:
            raise CancelledError


@contextlib.contextmanager
def workers(threads: int) -> Iterator[Background]:
    """Yield a thread pool, and wait for its work at the end. An exception stops the work first."""
    background = Background(threads)
    try:
        yield background
        background.wait()
    except BaseException:
        background.stop()
        background.wait()
        raise


def is_worker_thread() -> bool:
    """Return whether the calling thread belongs to a pool of `workers`."""
    return hasattr(_thread_local, "background")


def stoppable(stop: Callable[[], object]) -> contextlib.AbstractContextManager[None]:
    """Return a context for a blocking call that `stop` can abort, if run in a worker thread.

    Raises:
        CancelledError: the work was stopped.
    """
    background: Background | None = getattr(_thread_local, "background", None)
    return background.registering_stop(stop) if background else contextlib.nullcontext()
