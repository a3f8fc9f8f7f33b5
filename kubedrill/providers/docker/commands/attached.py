"""Run a command in a container on this process's standard streams, as `docker exec` does.

Needs no program `docker`.
"""

from __future__ import annotations

import contextlib
import errno
import os
import secrets
import select
import signal
import socket
import sys
import termios
import time
import tty
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from types import FrameType
from typing import Any, TextIO

from kubedrill._renamed import old_parameters
from kubedrill.errors import DaemonUnavailable, KubedrillError, TimedOut
from kubedrill.host.docker import docker_check, docker_socket
from kubedrill.providers.docker.commands.stream import KILLED, STDERR, STDOUT, frames
from kubedrill.system import connection_errors
from kubedrill.system.shell import may_read
from kubedrill.system.wait import until

_PIECE = 1 << 16
_TIMEOUT = 60.0
# Seconds between the end of a command's output and its exit status in Docker.
_STATUS = 10
# Seconds that a command has to end after SIGTERM, or after the terminal was closed.
_PATIENCE = 10.0
# Docker has no call that sends a signal to a command. This variable marks the processes of one
# command.
_MARK = "KUBEDRILL_COMMAND"
_SIGNAL = """
grep --files-with-matches --null-data --no-messages --line-regexp "$1" /proc/[0-9]*/environ |
    cut --delimiter=/ --fields=3 | xargs --no-run-if-empty kill -s "$2"
"""
_SIZED = 'stty rows "$1" cols "$2" 2>/dev/null; shift 2; exec "$@"'
# Docker takes a sequence of keys for the wish to detach: Ctrl-P Ctrl-Q, unless it is told another.
# It holds the first key back until the next one. Hardly anybody types this one.
_DETACH = ",".join(["ctrl-@"] * 8)


class OutputLost(Exception):
    """Standard output or standard error that can no longer be written."""


class Relay:
    """Copy of this process's standard streams to and from a command.

    Args:
        sinks: file descriptors for the command's STDOUT and STDERR; None for what nobody wants.
        framed: whether the output comes in Docker's frames. On a terminal it does not, and all is
            STDOUT.
    """

    def __init__(
        self,
        stream: socket.socket,
        source: int | None,
        sinks: Mapping[int, int | None],
        *,
        framed: bool,
    ) -> None:
        self._stream, self._source, self._sinks, self._framed = stream, source, sinks, framed
        self._unsent, self._left = b"", b""
        self._ends_by = float("inf")

    def end_within(self, seconds: float) -> None:
        """Let `run` end in a while, even if the command goes on."""
        self._ends_by = min(self._ends_by, time.monotonic() + seconds)

    def run(self) -> bool:
        """Copy until the command's output ends.

        Returns:
            Whether the output ended. If not, `end_within` has set an end.

        Raises:
            OutputLost: the output cannot be written.
        """
        self._stream.setblocking(False)
        if self._source is None:
            self._end_input()
        while time.monotonic() < self._ends_by:
            reads = [self._stream.fileno()]
            if self._source is not None and not self._unsent and may_read(self._source):
                reads.append(self._source)
            # A signal handler may have called `end_within`, or this process may have come to the
            # foreground.
            readable, writable, _ = select.select(
                reads, [self._stream] if self._unsent else [], [], 1.0
            )
            if self._stream.fileno() in readable and not self._receive():
                return True
            if self._source in readable:
                self._read()
            if writable:
                self._send()
        return False

    def _receive(self) -> bool:
        try:
            piece = self._stream.recv(_PIECE)
        except BlockingIOError:
            return True
        except OSError:
            return False
        if self._framed:
            found, self._left = frames(self._left + piece)
        else:
            found = [(STDOUT, piece)]
        for which, text in found:
            _write(self._sinks[which], text)
        return bool(piece)

    def _read(self) -> None:
        assert self._source is not None
        try:
            self._unsent = os.read(self._source, _PIECE)
        except OSError:  # the terminal is closed
            self._unsent = b""
        if not self._unsent:
            self._end_input()

    def _send(self) -> None:
        try:
            self._unsent = self._unsent[self._stream.send(self._unsent) :]
        except BlockingIOError:
            return
        except OSError:  # the command no longer reads
            self._unsent, self._source = b"", None

    def _end_input(self) -> None:
        self._source = None
        with contextlib.suppress(OSError):
            self._stream.shutdown(socket.SHUT_WR)


@old_parameters(engine="docker")
def run(
    docker: Path,
    container: str,
    argv: Sequence[str],
    environment: Mapping[str, str],
    *,
    terminal: bool,
) -> int:
    """Run a command, and return its exit status.

    Signals to this process reach the command. If nobody reads the output any more, the command is
    hung up.

    Raises:
        KubedrillError: Docker refuses, or the output cannot be written.
    """
    mark = f"{_MARK}={secrets.token_hex(8)}"
    settings = {"Env": [*(f"{key}={value}" for key, value in environment.items()), mark]}
    if terminal:
        columns, lines = os.get_terminal_size(0)
        argv = ["sh", "-c", _SIZED, "sh", str(lines), str(columns), *argv]
    made = _made(
        docker,
        container,
        {
            "Cmd": list(argv),
            "AttachStdin": True,
            "Tty": terminal,
            "DetachKeys": _DETACH,
            **settings,
        },
    )
    start = f'{{"Detach": false, "Tty": {str(terminal).lower()}}}'
    stream = docker_socket.take_over(docker, f"/exec/{made}/start", start, _TIMEOUT)
    if stream is None:
        raise KubedrillError(
            f"Docker did not start the command in {container}", todo=["see: invoke status"]
        )

    def tell(name: str) -> None:
        with contextlib.suppress(KubedrillError, OSError):
            script = _made(docker, container, {"Cmd": ["sh", "-c", _SIGNAL, "sh", mark, name]})
            docker_socket.call(docker, "POST", f"/exec/{script}/start", {"Detach": True})

    def resize() -> None:
        with contextlib.suppress(OSError):
            columns, lines = os.get_terminal_size(0)
            docker_socket.call(docker, "POST", f"/exec/{made}/resize?h={lines}&w={columns}")

    sinks = {STDOUT: _number(sys.stdout, 1), STDERR: _number(sys.stderr, 2)}
    relay = Relay(stream, _number(sys.stdin, 0), sinks, framed=not terminal)
    try:
        with (
            stream,
            _signals(relay, tell, resize if terminal else None),
            _raw() if terminal else _as_it_is(),
        ):
            ended = relay.run()
    except OutputLost as error:
        tell("HUP")
        cause = error.__cause__
        if isinstance(cause, OSError) and cause.errno not in (errno.EPIPE, errno.EIO):
            raise KubedrillError("the output cannot be written", evidence=[str(cause)]) from cause
        return 128 + signal.SIGPIPE
    return _status(docker, made) if ended else 128 + signal.SIGTERM


def _made(docker: Path, container: str, settings: Mapping[str, Any]) -> str:
    """Prepare a command, and return Docker's name for it."""
    asked = {"AttachStdout": True, "AttachStderr": True, **settings}
    try:
        status, answer = docker_socket.call(docker, "POST", f"/containers/{container}/exec", asked)
    except OSError as error:
        raise DaemonUnavailable(
            "Docker does not respond",
            evidence=[connection_errors.plain(error)],
            todo=docker_check.remedies(),
        ) from error
    if status != 201:
        raise KubedrillError(
            "Docker refused the request", evidence=[str(answer.get("message", status))]
        )
    return str(answer["Id"])


def _status(docker: Path, made: str) -> int:
    try:
        _, ended = until(
            lambda: docker_socket.call(docker, "GET", f"/exec/{made}/json"),
            lambda seen: (not seen[1].get("Running"), "it is running"),
            within=_STATUS,
            every=0.05,
            what="the end of the command",
            transient=(OSError,),
        )
    except TimedOut:  # the command has closed its output, and goes on
        return KILLED
    return KILLED if ended.get("ExitCode") is None else int(ended["ExitCode"])


def _number(stream: TextIO | None, usual: int) -> int | None:
    """Return the file descriptor of a standard stream. None if the stream is closed (`<&-`)."""
    try:
        return None if stream is None else stream.fileno()
    except (OSError, ValueError):
        # A program that uses this one has replaced the stream by an object.
        return usual


def _write(sink: int | None, text: bytes) -> None:
    left = memoryview(text)
    while left and sink is not None:
        try:
            left = left[os.write(sink, left) :]
        except BlockingIOError:  # another program has made the terminal or pipe non-blocking
            select.select([], [sink], [])
        except OSError as error:
            raise OutputLost from error


@contextlib.contextmanager
def _signals(
    relay: Relay, tell: Callable[[str], None], resize: Callable[[], None] | None
) -> Iterator[None]:
    """Pass signals on to the command, and the size of the terminal.

    A second Ctrl-C stops waiting for the command.
    """
    pressed = False

    def told(number: int, frame: FrameType | None) -> None:
        nonlocal pressed
        if number == signal.SIGINT and pressed:
            signal.default_int_handler(number, frame)
        pressed = number == signal.SIGINT
        if number != signal.SIGINT:
            relay.end_within(_PATIENCE)
        tell(signal.Signals(number).name.removeprefix("SIG"))

    handlers: dict[int, Callable[[int, FrameType | None], None]] = {
        number: told
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
        if signal.getsignal(number) != signal.SIG_IGN
    }
    if resize is not None:
        handlers[signal.SIGWINCH] = lambda *_: resize()
    before = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextlib.contextmanager
def _raw() -> Iterator[None]:
    """Pass each key on as it is typed, Ctrl-C too."""
    before = termios.tcgetattr(0)
    tty.setraw(0)
    try:
        yield
    finally:
        with contextlib.suppress(termios.error):  # the terminal is closed
            termios.tcsetattr(0, termios.TCSADRAIN, before)


_as_it_is = contextlib.nullcontext
