"""End this program in one way, whatever ends it: Ctrl-C, SIGTERM, a closed terminal,
or output that nobody reads.

Each of them raises KeyboardInterrupt in the main thread, so whoever cleans up after Ctrl-C cleans
up after all.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import sys
import threading
from collections.abc import Iterator
from types import FrameType
from typing import TextIO

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

# The first signal that ended something, and whether output was lost, since `heeded` began.
_first: int | None = None
_lost = False
# Whether `request` was called. Unlike a signal, no code can swallow this.
_is_requested = False


@contextlib.contextmanager
def heeded() -> Iterator[None]:
    """Let each ending raise KeyboardInterrupt during this context.

    Signals that have a handler, or are ignored as under `nohup`, stay as they are.
    """
    global _first, _lost
    default = (signal.SIG_DFL, signal.default_int_handler)
    main = threading.current_thread() is threading.main_thread()
    before = {
        number: handler
        for number in SIGNALS
        if main and (handler := signal.getsignal(number)) in default
    }
    if before:
        _first, _lost = None, False
    for number in before:
        signal.signal(number, interrupt)
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def interrupt(number: int, _frame: FrameType | None) -> None:
    """Raise KeyboardInterrupt, as a signal handler.

    The clean-up that the first signal began is interrupted only by a user who presses Ctrl-C again.
    `timeout` sends SIGTERM twice, and a closed terminal SIGHUP, which whoever started this process
    may pass on as Ctrl-C.
    """
    global _first
    if _first is not None and not _first == number == signal.SIGINT:
        return
    _first = number
    if number == signal.SIGHUP:
        for stream in (sys.stdout, sys.stderr):
            if _hung_up(stream):
                discard(stream)
    raise KeyboardInterrupt


def request() -> None:
    """End this program as SIGTERM does. Any thread may call this."""
    global _is_requested
    _is_requested = True
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)


def raise_if_requested() -> None:
    """Raise KeyboardInterrupt after `request`. Call this before something new is broken."""
    if _is_requested:
        raise KeyboardInterrupt


def unread(stream: TextIO) -> None:
    """Discard further output of a stream that cannot be written, and end this program,
    unless it is ending already.

    A signal does that, because a fault that is being undone delays signals, and any thread may have
    printed.
    """
    global _lost
    discard(stream)
    if _lost or _first is not None:
        return
    _lost = True
    if sys.exc_info()[0] in (None, OSError, BrokenPipeError):
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)


def status() -> int:
    """Return the exit status of this program after KeyboardInterrupt:
    that of a program that the signal killed.
    """
    return 128 + (signal.SIGPIPE if _lost else _first or signal.SIGINT)


def discard(stream: TextIO | None) -> None:
    """Let everything that is written to a standard stream vanish, whoever writes it."""
    with contextlib.suppress(OSError, ValueError, AttributeError):
        assert stream is not None
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, stream.fileno())
        os.close(nowhere)


def _hung_up(stream: TextIO | None) -> bool:
    """Return whether a stream leads to a closed terminal, or to a pipe that nobody reads."""
    with contextlib.suppress(OSError, ValueError, AttributeError):
        assert stream is not None
        poll = select.poll()
        poll.register(stream.fileno(), 0)
        return bool(poll.poll(0))
    return False
