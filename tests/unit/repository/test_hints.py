"""Each command that a message, a help text or a lesson suggests exists, and has its flags."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest
from invoke.collection import Collection

from kubedrill.cli import tasks
from kubedrill.system import paths

ROOT = paths.repository()
FLAGS_BY_COMMAND = {
    context.name: {"--help", "--dry", *context.flag_names()}
    for context in Collection.from_module(tasks).to_contexts()
}
# A command ends with its clause, at a quoted argument, or where another program's line begins.
HINT = re.compile(r"\binvoke (?P<command>[a-z][-\w]*)(?P<arguments>(?: (?!invoke )[-\w./{}=]+)*)")
SUFFIXES = (".py", ".toml", ".html", ".js", ".j2")


def read_texts(file: Path) -> list[str]:
    """Return the text of a file, or the strings in it if it is Python."""
    if file.suffix != ".py":
        return [file.read_text()]
    texts = []
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.JoinedStr):
            texts.append("".join(read_part(part) for part in node.values))
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            texts.append(node.value)
    return texts


def read_part(part: ast.expr) -> str:
    return str(part.value) if isinstance(part, ast.Constant) else "{}"


def list_mistakes(text: str) -> list[str]:
    mistakes = []
    for command, arguments in HINT.findall(text):
        if command not in FLAGS_BY_COMMAND:
            mistakes.append(f"no command {command}")
            continue
        for flag in re.findall(r"(?<= )--[a-z][-\w]*(?![-\w{])", arguments):
            if flag not in FLAGS_BY_COMMAND[command]:
                mistakes.append(f"{command} has no {flag}")
    return mistakes


@pytest.mark.parametrize(
    ("text", "mistakes"),
    [
        ("see: invoke stauts --name {}", ["no command stauts"]),
        ("invoke heal --name {} --all; then: invoke up --keep", ["heal has no --all"]),
        ("run `invoke status`, and then add --fresh", []),
    ],
)
def test_mistakes_are_found(text: str, mistakes: list[str]) -> None:
    assert list_mistakes(text) == mistakes


def test_suggested_commands_exist() -> None:
    mistakes = set()
    for file in [*ROOT.glob("kubedrill/**/*"), *ROOT.glob("scenarios/*")]:
        if file.suffix in SUFFIXES and "invoke " in file.read_text():
            for text in read_texts(file):
                mistakes |= {f"{file.relative_to(ROOT)}: {found}" for found in list_mistakes(text)}
    assert not mistakes, "\n".join(sorted(mistakes))
