"""What a terminal shows: wrapped lines, colored verdicts, and the live line."""

import contextlib
import os
import pty
import re
import sys

import pytest
from rich.cells import cell_len

from kubedrill.system.terminal.terminal_text import wrapped

ERASE = "\r\x1b[2K"
HIDE_CURSOR = "\x1b[?25l"
SHOW_CURSOR = "\x1b[?25h"
# Rich leaves its line with a line break, then goes up and erases it.
LEAVE = f"\r\n{SHOW_CURSOR}\r\x1b[1A\x1b[2K"
PRELUDE = """
import threading
from kubedrill.system import live_line, shell
from kubedrill.system.terminal.console import Console, Passing
console, pause = Console(), threading.Event().wait
with live_line.enabled():
"""


def on_terminal(*lines: str) -> str:
    """What a program writes to a terminal of 40 columns."""
    code = PRELUDE + "".join(f"    {line}\n" for line in lines)
    child, terminal = pty.fork()
    if not child:
        script = 'stty cols 40 rows 24; exec env -u NO_COLOR -u COLUMNS TERM=xterm "$@"'
        os.execvp("sh", ["sh", "-c", script, "sh", sys.executable, "-c", code])
    written = b""
    with contextlib.suppress(OSError):  # the program has ended
        while piece := os.read(terminal, 4096):
            written += piece
    os.close(terminal)
    assert os.waitpid(child, 0)[1] == 0, written
    return written.decode()


@pytest.mark.thorough
def test_a_silent_step_is_shown_in_one_line_that_is_erased() -> None:
    written = on_terminal("with console.step('a ' + 60 * 'x'): pause(2)")
    shown, last = written.split(LEAVE)
    frames = shown.removeprefix(HIDE_CURSOR + SHOW_CURSOR).split(ERASE)
    assert all("waiting for: a xx" in frame and len(frame) < 40 for frame in frames)
    assert "waiting" not in last


@pytest.mark.thorough
def test_a_passing_line_stays_text_and_leaves_no_trace() -> None:
    written = on_terminal(
        r"console.say(Passing('[b]a\x1bc\n##[x]'))", "pause(2)", "console.line('done')"
    )
    shown, last = written.split(LEAVE)
    assert "[b]a c ## [x]" in shown
    assert "\n" not in shown
    assert last == "done\r\n"


@pytest.mark.thorough
def test_the_cursor_is_never_left_hidden() -> None:
    written = on_terminal("pause(2)", "import os; os._exit(0)")
    assert "working" in written
    assert HIDE_CURSOR not in written.replace(HIDE_CURSOR + SHOW_CURSOR, "")


@pytest.mark.thorough
def test_another_process_has_the_terminal_to_itself() -> None:
    written = on_terminal("shell.interactive(['sh', '-c', 'printf a; sleep 2; printf b'])")
    assert written.split(LEAVE)[-1] == "ab"


def test_verdicts_have_colors() -> None:
    written = on_terminal(
        "console.line('dns: PASSED')",
        "console.line('dns  failed  3 s')",
        "console.line('none failed')",
    )
    assert re.findall(r"\x1b\[1;(\d+)m(\w+)", written) == [("32", "PASSED"), ("31", "failed")]


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("one two three four five six seven", ["one two three four five six", "seven"]),
        (
            "for the newest: kubedrill up --kubernetes latest",
            ["for the newest:", "kubedrill up --kubernetes latest"],
        ),
        (
            "  -> kubectl get pods --all-namespaces -o wide",
            ["  -> kubectl get pods --all-namespaces -o wide"],
        ),
        (
            "  -> free some memory, or use fewer nodes",
            ["  -> free some memory, or use", "     fewer nodes"],
        ),
        (
            "name its directory: --endpoint '/srv/my own lb'",
            ["name its directory:", "--endpoint '/srv/my own lb'"],
        ),
        (
            "the logs are in /a/very/long/path/to/a/directory",
            ["the logs are in", "/a/very/long/path/to/a/directory"],
        ),
    ],
)
def test_lines_wrap_at_words_but_never_in_a_command(text: str, lines: list[str]) -> None:
    assert wrapped(text, 30).splitlines() == lines


def test_chinese_wraps_between_characters_and_loses_none() -> None:
    text = "同事反映：我的新 Pod 一直处于 Pending，虽然两个工作节点都很空闲。然后检查：kubedrill course --check"  # noqa: E501
    lines = wrapped(text, 30).splitlines()
    assert max(map(cell_len, lines)) <= 30
    assert "".join("".join(lines).split()) == "".join(text.split())
    assert lines[-1].endswith("kubedrill course --check")
