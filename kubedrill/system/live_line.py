"""The last line of a terminal, which shows what is running while nothing else is printed."""

from __future__ import annotations

import contextlib
import itertools
import os
import sys
import termios
import threading
import time
import unicodedata
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from kubedrill.system import wait_words

ERASE = "\r\x1b[2K"
_FRAMES = "|/-\\"
# Seconds between two frames, and of silence before the first one: most commands end sooner.
_TICK, _QUIET = 0.2, 0.6
# Seconds of silence after which a pipe gets the line's text as an ordinary line.
_QUIET_IN_PIPE = 25.0


@dataclass(eq=False)
class _Activity:
    """What a thread is doing, and what it saw last."""

    words: str
    thread: int
    present: str = ""


_lock = threading.RLock()
_running: list[_Activity] = []
_note = ""
_drawn = _shown = False
_suspended = 0
_printed = 0.0


@contextlib.contextmanager
def shown() -> Iterator[None]:
    """Show the line during this context, if standard output is a terminal."""
    global _printed, _shown
    if _shown or sys.stdout is None or not sys.stdout.isatty() or os.environ.get("TERM") == "dumb":
        yield
        return
    ended, began = threading.Event(), time.monotonic()
    _printed, _shown = began, True

    def tick() -> None:
        for frame in itertools.cycle(_FRAMES):
            if ended.wait(_TICK):
                return
            # The terminal may have been closed.
            with _lock, contextlib.suppress(OSError, ValueError, termios.error):
                if (
                    not (ended.is_set() or _suspended)
                    and time.monotonic() - _printed >= _QUIET
                    and _is_ours()
                ):
                    _draw(f"{time.monotonic() - began:7.0f} s {frame} {_text()}")

    threading.Thread(target=tick, name="live_line", daemon=True).start()
    try:
        yield
    finally:
        with erased():
            ended.set()
            _shown = False


@contextlib.contextmanager
def breaking_silence(say: Callable[[str], None]) -> Iterator[None]:
    """Print the line's text after each long silence of this context, unless a terminal shows it."""
    global _printed
    ended, _printed = threading.Event(), time.monotonic()

    def tick() -> None:
        while not ended.wait(_TICK):
            with _lock:
                is_due = time.monotonic() - _printed >= _QUIET_IN_PIPE
                text = _text() if is_due and not (_shown or _suspended) else ""
            if text:
                say(text)

    threading.Thread(target=tick, name="live_line", daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def is_shown() -> bool:
    """Return whether a terminal shows the line."""
    return _shown


@contextlib.contextmanager
def erased() -> Iterator[None]:
    """Make room for output. The line returns after the next silence."""
    global _drawn, _printed, _note
    with _lock:
        if _drawn:
            _drawn = False
            with contextlib.suppress(OSError, ValueError):
                _write(ERASE)
        try:
            yield
        finally:
            _printed, _note = time.monotonic(), ""


@contextlib.contextmanager
def suspended() -> Iterator[None]:
    """Leave the terminal to another process during this context."""
    global _suspended
    with erased():
        _suspended += 1
    try:
        yield
    finally:
        with erased():
            _suspended -= 1


def running(what: str) -> contextlib.AbstractContextManager[None]:
    """Name the thing that this process waits for during this context: 'the checks'."""
    return showing(f"waiting for {what}")


@contextlib.contextmanager
def showing(words: str) -> Iterator[None]:
    """Show these words during this context. Of several, the line shows the newest."""
    activity = _Activity(words, threading.get_ident())
    with _lock:
        _running.append(activity)
    try:
        yield
    finally:
        note("")
        with _lock:
            _running.remove(activity)


def now(present: str) -> None:
    """Add what is so now to the newest words of this thread. It fits `seen` of `until`."""
    with _lock:
        mine = [activity for activity in _running if activity.thread == threading.get_ident()]
        if mine:
            mine[-1].present = present


def note(text: str) -> None:
    """Show a text until the next output or note."""
    global _note
    _note = text


def _text() -> str:
    if _note or not _running:
        return _note or "working"
    newest = _running[-1]
    others = len({activity.thread for activity in _running}) - 1
    words = f"{newest.words} (and {others} more)" if others else newest.words
    return wait_words.with_present(words, newest.present)


def _is_ours() -> bool:
    """Return false in a background job, and while another process, such as a credential helper,
    reads a password.
    """
    terminal = sys.stdout.fileno()
    return os.tcgetpgrp(terminal) == os.getpgrp() and bool(
        termios.tcgetattr(terminal)[3] & termios.ECHO
    )


def _draw(text: str) -> None:
    """Draw the text, cut to one line: a line that wraps could not be erased."""
    global _drawn
    room = (os.get_terminal_size(sys.stdout.fileno()).columns or 80) - 1
    letters = [letter if letter.isprintable() else " " for letter in text[:room]]
    widths = itertools.accumulate(
        2 if unicodedata.east_asian_width(letter) in "WF" else 1 for letter in letters
    )
    _drawn = True
    _write(
        ERASE
        + "".join(letter for letter, width in zip(letters, widths, strict=True) if width <= room)
    )


def _write(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()
