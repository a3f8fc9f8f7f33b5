"""Print progress: a line and a time for each step. Only this module and `live_line` print."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import IO, TYPE_CHECKING, Protocol, TextIO, cast

from kubedrill.errors import KubedrillError
from kubedrill.system import dry_run, endings, live_line, redaction, wait_words
from kubedrill.system.shell import pasteable
from kubedrill.terminal import terminal_text
from kubedrill.terminal.program_name import hinted

if TYPE_CHECKING:
    from rich.console import Console as RichConsole
    from rich.text import Text

# Columns of a table in a file or in CI, which have no width; 80 would break every row.
_WIDTH = 180
# Columns of the longest word that a table keeps whole.
_WORD = 24
# Bell, backspace, vertical tab, form feed and carriage return are dropped, as on a terminal.
_CONTROLS = dict.fromkeys((7, 8, 11, 12, 13))
# If the output is not a terminal: seconds without output before a temporary line is printed.
_SELDOM = 30
# A Secret in YAML or JSON.
_SECRET = re.compile(r"""\bkind["']?: *["']?Secret\b""")


class Passing(str):
    """Temporary line for `say`.

    A terminal shows it in the live line; elsewhere, few such lines are printed.

    An empty `Passing` erases the previous one.
    """


class Waiting(str):
    """Line for `say` about a wait.

    A terminal shows it in the live line; elsewhere it is a line like any other.
    """


class Detail(str):
    """Line for `say` that is printed only with `--verbose`. The log always has it."""


def several(number: int, thing: str) -> str:
    """Return a number and a noun: '1 node', '3 nodes'."""
    return f"{number} {thing}{'' if number == 1 else 's'}"


class Steps(Protocol):
    """A console that shows the steps of a task."""

    def step(self, what: str) -> AbstractContextManager[None]:
        """Show a step that takes time."""
        ...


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
    """Standard output or standard error.

    If it can no longer be written, this program ends as after Ctrl-C.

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


def _terminal(file: IO[str]) -> RichConsole | None:
    """Return rich's console for a stream if that is a terminal, or if the user forces colors."""
    if not (file.isatty() or os.environ.get("FORCE_COLOR")):
        return None
    from rich.console import Console as RichConsole

    return RichConsole(file=file, highlight=False, soft_wrap=True, emoji=False)


def _print(
    file: IO[str], terminal: RichConsole | None, text: str, prefix: str = "", style: str = ""
) -> None:
    """Print a line: plain in a pipe; on a terminal wrapped at words,
    with colored verdicts and a dim prefix.
    """
    with live_line.erased():
        if terminal is None:
            file.write(f"{prefix}{text.translate(_CONTROLS).expandtabs()}\n")
            file.flush()
            return
        from rich.text import Text

        terminal.print(
            Text(prefix, "dim"),
            _colored(terminal_text.wrapped(text, terminal.width, len(prefix)), style),
            sep="",
        )


def _colored(text: str, style: str = "") -> Text:
    from rich.text import Text

    colored = Text(text)
    colored.stylize(style or "none", 0, len(text.partition("\n    ")[0].partition("\n  -> ")[0]))
    for pattern, color in terminal_text.COLORS:
        colored.highlight_regex(pattern, color)
    return colored


class Console:
    """Printer of progress: wrapped and colored on a terminal, plain lines elsewhere."""

    def __init__(self, *, show_commands: bool = False, verbose: bool = False) -> None:
        self.verbose = verbose
        self._terminal = _terminal(_OUT)
        self._show_commands = show_commands
        self._started = self._printed = time.monotonic()
        self._last: dict[str, str] = {}
        self._lock = threading.Lock()
        self._hidden: list[str] = []
        self._sink: TextIO | None = None
        self._log: Path | None = None
        self._folds_steps = False

    @property
    def on_terminal(self) -> bool:
        """Whether a person watches the output."""
        return self._terminal is not None

    def say(self, text: str) -> None:
        """Print a line with the time since the start."""
        if text:
            self.log(f"{time.monotonic() - self._started:7.1f} s  {text}")
        if isinstance(text, Detail) and not self.verbose:
            return
        if isinstance(text, Passing | Waiting):
            live_line.note(self.redacted(text).strip(" ."))
            if live_line.is_shown():
                return
        with self._lock:
            now = time.monotonic()
            if isinstance(text, Passing) and (not text or now - self._printed < _SELDOM):
                return
            self._printed = now
            _print(
                _OUT, self._terminal, hinted(self.redacted(text)), f"{now - self._started:7.1f} s  "
            )

    @contextlib.contextmanager
    def keeping_log(self, file: Path) -> Iterator[None]:
        """Append every line of `say` to a file, also those that are not printed."""
        self._log = file
        try:
            yield
        finally:
            self._log = None

    def log(self, text: str) -> None:
        """Add a line to the file of `keeping_log`.

        A full disk must not keep a fault from its undo.
        """
        file = self._log
        if file is None:
            return
        with (
            contextlib.suppress(OSError),
            file.open("a", encoding="utf-8", errors="replace") as log,
        ):
            log.write(f"{hinted(self.redacted(text))}\n")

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
            if self._terminal is None:
                _print(_OUT, None, line, f"           {node} # ")
                return
            with live_line.erased():  # not wrapped: users paste commands
                self._terminal.print(f"           {node} # ", style="cyan", end="")
                self._terminal.print(line, markup=False)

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

    @contextlib.contextmanager
    def keeping_no_commands(self) -> Iterator[None]:
        """Leave the commands of this context out of the file of `keeping_commands`."""
        sink, self._sink = self._sink, None
        try:
            yield
        finally:
            self._sink = sink

    def wrote(self, node: str, path: str, content: str) -> None:
        """Print a file that was written in a node,
        as the command that a person would type there.
        """
        self.command(node, ["sh", "-c", f"cat >{path}"], content)

    def redact(self, *words: str) -> None:
        """Hide these words in progress lines and commands from now on."""
        self._hidden += filter(None, words)

    def redacted(self, text: str) -> str:
        """Return the text with '<secret>' in place of each hidden word."""
        return redaction.hide_words(text, self._hidden)

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        """Print how long a step took when it ends, or that it failed."""
        began = time.monotonic()
        try:
            with live_line.showing(wait_words.for_step(self.redacted(what))):
                yield
        except dry_run.Stopped:
            raise  # the step has not begun
        except BaseException as error:
            ending = "interrupted" if isinstance(error, KeyboardInterrupt) else "FAILED"
            self.say(f"{what}: {ending} after {time.monotonic() - began:.1f} s")
            raise
        line = f"{what} ({time.monotonic() - began:.1f} s)"
        self.say(Detail(line) if self._folds_steps else line)

    @contextlib.contextmanager
    def folded_step(self, what: str) -> Iterator[None]:
        """Do what `step` does, and print the steps within it only with `--verbose`,
        or if they fail.
        """
        with self.step(what):
            self._folds_steps = not self._show_commands
            try:
                yield
            finally:
                self._folds_steps = False

    def line(self, text: str = "") -> None:
        """Print a line without a time."""
        self._printed = time.monotonic()
        _print(_OUT, self._terminal, hinted(text))

    def next_commands(self, *rows: tuple[str, str]) -> None:
        """Print commands that the user may type next, each with a comment."""
        width = max(len(hinted(command)) for command, _ in rows)
        self.line("Next:")
        for command, comment in rows:
            self.line(f"  {hinted(command):{width}}  # {comment}")

    def table(self, columns: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """Print a table. Cells wrap only if it is wider than the terminal."""
        cells = [[hinted(cell) for cell in row] for row in rows]
        lines = [list(columns), *cells] if any(columns) else cells
        widths = [
            max(map(terminal_text.width_of, column))
            for column in itertools.zip_longest(*lines, fillvalue="")
        ]
        if (
            self._terminal is None
            and sum(widths) + 2 * len(widths) <= _WIDTH
            and "\n" not in "".join(map("".join, lines))
        ):
            self._rows(lines, widths)
            return
        from rich.console import Console as RichConsole
        from rich.table import Column, Table

        # A word longer than its column continues on the next line, so nothing is cut off.
        headers = [Column(name, overflow="fold") for name in columns]
        if self._terminal and cells:
            words = [
                max(map(len, " ".join(column).split()), default=0)
                for column in zip(*lines, strict=False)
            ]
            if sum(min(word, _WORD) + 2 for word in words) > self._terminal.width:
                self._rows(lines, widths)  # an address that is cut in two looks like another one
                return
            for header, width, word in list(zip(headers, widths, words, strict=False))[:-1]:
                # Leave room for a long last column.
                if sum(widths) > self._terminal.width and widths[-1] > 2 * width:
                    header.max_width = max(word, _WORD)
        table = Table(
            *headers, box=None, pad_edge=False, header_style="bold", show_header=any(columns)
        )
        for row in cells:
            table.add_row(*map(_colored, row))
        with live_line.erased():
            (
                self._terminal or RichConsole(file=_OUT, width=_WIDTH, highlight=False, emoji=False)
            ).print(table)

    def _rows(self, lines: Sequence[Sequence[str]], widths: Sequence[int]) -> None:
        for row in lines:
            padded = (
                cell + " " * (width - terminal_text.width_of(cell))
                for cell, width in zip(row, widths, strict=False)
            )
            _print(_OUT, None, "  ".join(padded))


def raw(text: str) -> None:
    """Print text unchanged, for programs to read."""
    with live_line.erased():
        _OUT.write(text)
        _OUT.flush()


def note(text: str, style: str | None = None) -> None:
    """Print a line for a person on standard error, while a program reads the output."""
    _print(_ERR, _terminal(_ERR), f"kubedrill: {hinted(text)}", style=style or "")


def fail(error: KubedrillError) -> None:
    """Print an error for a person on standard error."""
    note(str(error), "red")


def _typed(argv: Sequence[str], stdin: str | None) -> str:
    line = argv[2] if list(argv[:2]) == ["sh", "-c"] and len(argv) == 3 else pasteable(argv)
    return f"{line} <<'EOF'\n{_without_secrets(stdin).rstrip()}\nEOF" if stdin else line


def _without_secrets(manifest: str) -> str:
    documents = re.split(r"^---\n", manifest, flags=re.MULTILINE)
    return "---\n".join(
        "# a Secret, which is not shown\n" if _SECRET.search(document) else document
        for document in documents
    )
