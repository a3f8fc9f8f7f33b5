"""Every command that a message advises exists, and has the advised flags."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from command_lines import COMMANDS, record_commands, status_of
from invoke.parser.context import ParserContext

from kubedrill.cli import default_cluster, habits
from kubedrill.system import paths

# Stands for a field of an f-string.
FIELD = "…"
# A command ends with its line, its clause or its quotes.
ADVICE = re.compile(
    r"\binvoke ([a-z][-a-z]*)((?:(?!invoke |[,;:] |\. | [|&#(]| and | or )[^`\n])*)",
)
FLAG = re.compile(rf"(?<= )--[a-z][-a-z]*(?![-a-z{FIELD}])")


def read_texts(file: Path) -> Iterator[str]:
    if file.suffix != ".py":
        yield file.read_text()
        return
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.JoinedStr):
            yield "".join(part.value if is_text(part) else FIELD for part in node.values)
        elif is_text(node):
            yield node.value


def is_text(node: ast.AST) -> bool:
    return isinstance(node, ast.Constant) and isinstance(node.value, str)


def find_unknown_words(text: str) -> Iterator[str]:
    """Yield the advised commands and flags that do not exist."""
    for command, rest in ADVICE.findall(text):
        if command not in COMMANDS:
            yield command
            continue
        if command == "exec":  # further flags belong to the command in the node
            rest = " ".join(rest.split(" ")[:2])
        known = ParserContext(args=COMMANDS[command].get_arguments()).flag_names()
        for flag in FLAG.findall(rest):
            if flag not in (*known, "--help", "--dry", "--dry-run"):
                yield f"{command} {flag}"


def test_the_search_finds_wrong_advice() -> None:
    text = "run: invoke start --name x --all; then invoke repair, or invoke down --all"
    assert list(find_unknown_words(text)) == ["start --all", "repair"]


@pytest.mark.thorough
def test_commands_in_the_source_exist() -> None:
    root = paths.repository()
    files = list((root / "scenarios").glob("*.py"))
    for suffix in ("py", "toml", "html", "js", "sh"):
        files += (root / "kubedrill").rglob(f"*.{suffix}")
    unknown = set()
    for file in files:
        for text in read_texts(file):
            unknown.update(f"{file.name}: {words}" for words in find_unknown_words(text))
    assert unknown == set()


def list_refused_habits() -> list[str]:
    """Return one habit for each command that is advised in its place."""
    return [theirs[0] for theirs in habits._REJECTED_PHRASES.values()]


@pytest.mark.parametrize("habit", list_refused_habits())
@pytest.mark.parametrize("rest", ["", "--all", "worker-2", "-p shop", "a b", "--role agent"])
def test_advice_for_a_habit_parses(
    habit: str,
    rest: str,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    record_commands(monkeypatch)
    monkeypatch.setattr(default_cluster, "list_existing", list)
    assert status_of(f"{habit} {rest}") == 2
    (advice,) = re.findall(r"-> .*?: kubedrill (.*)", capsys.readouterr().err)
    assert status_of(advice) == 0, advice
