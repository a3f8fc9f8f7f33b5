"""Print progress: a line and a time for each step. The only module that prints."""

from __future__ import annotations

import contextlib
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import IO, Protocol, TextIO, cast

from rich.console import Console as RichConsole
from rich.control import Control
from rich.markup import escape
from rich.segment import ControlType
from rich.table import Column, Table

from kubedrill import endings
from kubedrill.errors import KubedrillError
from kubedrill.program_name import hinted
from kubedrill.shell import pasteable

# If the output is not a terminal: seconds without output before a temporary line is printed.
_SELDOM = 30
# A Secret in YAML or JSON.
_SECRET = re.compile(r"""\bkind["']?: *["']?Secret\b""")


class Passing(str):
    """Temporary line for `say`. On a terminal, the next line replaces it; elsewhere, few such lines are printed.

    An empty `Passing` erases the previous one.
    """


def several(number: int, thing: str) -> str:
    """Return a number and a noun: '1 node', '3 nodes'."""
    return f"{number} {thing}{'' if number == 1 else 's'}"


class Reporter(Protocol):
    """Receiver of progress messages, such as `Console`."""

    def say(self, text: str) -> None:
        """Report an event."""
        ...

    def step(self, what: str) -> AbstractContextManager[None]:
        """Report when a step ends."""
        ...

    def command(self, node: str, argv: Sequence[str], stdin: str | None) -> None:
        """Report a command that runs in a node."""
        ...

    def wrote(self, node: str, path: str, content: str) -> None:
        """Report a file that was written in a node."""
        ...

    def redact(self, *words: str) -> None:
        """Hide these words from now on."""
        ...

    def redacted(self, text: str) -> str:
        """Return the text without the hidden words."""
        ...


class _Standard:
    """Standard output or standard error. If it can no longer be written, this program ends as after Ctrl-C.

    Whatever the clean-up prints then is discarded.
    """

    def __init__(self, name: str) -> None:
        self._name = name

    @property
    def _stream(self) -> TextIO | None:
        return getattr(sys, self._name)  # type: ignore[no-any-return]

    def write(self, text: str) -> int:
        """Write text."""
        self._try(lambda stream: stream.write(text))
        return len(text)

    def flush(self) -> None:
        """Write what is buffered."""
        self._try(lambda stream: stream.flush())

    def isatty(self) -> bool:
        """Return whether the stream is a terminal."""
        return self._stream is not None and self._stream.isatty()

    def _try(self, act: Callable[[TextIO], object]) -> None:
        stream, lost = self._stream, False
        if stream is None:  # closed before this program began
            return
        try:
            act(stream)
        except OSError:
            lost = True
        if lost:  # no longer in `except`: the caller may be handling an error of its own
            endings.unread(stream)


_OUT, _ERR = (cast(IO[str], _Standard(name)) for name in ("stdout", "stderr"))


class Console:
    """Printer of progress: coloured on a terminal, plain lines elsewhere."""

    def __init__(self, *, show_commands: bool = False) -> None:
        self._out = RichConsole(file=_OUT, highlight=False, soft_wrap=True, emoji=False)
        if not self._out.is_terminal:
            # Files and CI have no width; 80 columns would break every row of a table.
            self._out.width = 180
        self._show_commands = show_commands
        self._started = self._printed = time.monotonic()
        self._passing = False
        self._last: dict[str, str] = {}
        self._lock = threading.Lock()
        self._hidden: list[str] = []
        self._sink: TextIO | None = None

    def say(self, text: str) -> None:
        """Print a line with the time since the start."""
        with self._lock:
            passing = isinstance(text, Passing)
            moves = self._out.is_terminal and not self._out.is_dumb_terminal
            if passing and not moves and (not text or time.monotonic() - self._printed < _SELDOM):
                return
            self._make_room()
            if passing and not text:
                return
            self._out.print(f"{time.monotonic() - self._started:7.1f} s  ", style="dim", end="")
            if passing and moves:
                self._passing = True
                self._out.print(self.redacted(text)[: self._out.width - 12], markup=False, end="")
            else:
                self._out.print(hinted(self.redacted(text)), markup=False)

    def _make_room(self) -> None:
        """Erase a temporary line before the next line is printed, and note the time."""
        if self._passing:
            self._out.control(Control((ControlType.CARRIAGE_RETURN,), (ControlType.ERASE_IN_LINE, 2)))
        self._passing, self._printed = False, time.monotonic()

    def command(self, node: str, argv: Sequence[str], stdin: str | None) -> None:
        """Print a command that runs in a node, unless it repeats the node's previous command."""
        if not self._show_commands and self._sink is None:
            return
        line = self.redacted(_typed(argv, stdin))
        with self._lock:
            if self._last.get(node) == line:
                return
            self._last[node] = line
            if self._sink is not None:
                self._sink.write(f"{node} # {line}\n")
            if not self._show_commands:
                return
            self._make_room()
            self._out.print(f"           {node} # ", style="cyan", end="")
            self._out.print(line, markup=False)

    @contextlib.contextmanager
    def keeping_commands(self, file: Path) -> Iterator[None]:
        """Write every command that runs in a node to a file, even if commands are not printed."""
        with file.open("w") as sink:
            self._sink = sink
            try:
                yield
            finally:
                with self._lock:
                    self._sink = None

    def wrote(self, node: str, path: str, content: str) -> None:
        """Print a file that was written in a node, as the command that a person would type there."""
        self.command(node, ["sh", "-c", f"cat >{path}"], content)

    def redact(self, *words: str) -> None:
        """Hide these words in progress lines and commands from now on."""
        self._hidden += filter(None, words)

    def redacted(self, text: str) -> str:
        """Return the text with '<secret>' in place of each hidden word."""
        for word in self._hidden:
            text = text.replace(word, "<secret>")
        return text

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        """Print how long a step took when it ends, or that it failed."""
        began = time.monotonic()
        try:
            yield
        except BaseException as error:
            ending = "interrupted" if isinstance(error, KeyboardInterrupt) else "FAILED"
            self.say(f"{what}: {ending} after {time.monotonic() - began:.1f} s")
            raise
        self.say(f"{what} ({time.monotonic() - began:.1f} s)")

    def line(self, text: str = "") -> None:
        """Print a line without a time."""
        self._make_room()
        self._out.print(hinted(text), markup=False)

    def table(self, columns: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """Print a table."""
        # A word longer than its column continues on the next line, so nothing is cut off.
        headers = [Column(name, overflow="fold") for name in columns]
        table = Table(*headers, box=None, pad_edge=False, header_style="bold", show_header=any(columns))
        for row in rows:
            table.add_row(*(escape(hinted(cell)) for cell in row))
        self._make_room()
        self._out.print(table)


def raw(text: str) -> None:
    """Print text unchanged, for programs to read."""
    _OUT.write(text)
    _OUT.flush()


def note(text: str, style: str | None = None) -> None:
    """Print a line for a person on standard error, while a program reads the output."""
    RichConsole(file=_ERR, highlight=False, soft_wrap=True, emoji=False).print(
        f"kubedrill: {hinted(text)}", markup=False, style=style
    )


def fail(error: KubedrillError) -> None:
    """Print an error for a person on standard error."""
    note(str(error), "red" if sys.stderr.isatty() else None)


def _typed(argv: Sequence[str], stdin: str | None) -> str:
    line = argv[2] if list(argv[:2]) == ["sh", "-c"] and len(argv) == 3 else pasteable(argv)
    return f"{line} <<'EOF'\n{_without_secrets(stdin).rstrip()}\nEOF" if stdin else line


def _without_secrets(manifest: str) -> str:
    documents = re.split(r"^---\n", manifest, flags=re.MULTILINE)
    return "---\n".join("# a Secret, which is not shown\n" if _SECRET.search(one) else one for one in documents)
