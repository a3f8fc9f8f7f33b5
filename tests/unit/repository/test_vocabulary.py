"""What users read, and the names in the code, have the field's words."""

import ast
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kubedrill.system import paths

ROOT = paths.repository()
# Not these, but: host or node; Docker; outage; downtime; probe; respond; permissions; quorum;
# prebuilt; upstream; directory; fix; proxy; fake; event log; is available; FAIL.
PRIVATE = re.compile(
    r"(?<![\w$/.=<-])(computers?|engines?|gaps?|feels?|felt|lanes?|answer(s|ed|ing)?|unanswered|rights|majority"
    r"|ready-made|makers?|folders?|mend(s|ed)?|entrance|stand-in|story|be had|not "
    r"yet|(is|was|never) away)(?![\w/=-])",
    re.IGNORECASE,
)
# Stored names, and texts of Kubernetes.
KEPT = (
    "until an application with a volume answers",
    "longest gap: ",
    "CSINode is not yet initialized",
    "computer: ",
)
# The word in its everyday sense, and not for an outage.
KEPT += ("close a gap of",)
# Not these in a name, but: output or message; expected or reported; host or node.
PRIVATE_IN_NAMES = {"said", "told", "computer", "computers"}
# A key of the JSON that `inspect` prints.
KEPT_NAMES = {"told_by"}
DIRECTORIES_WITH_CHECKED_NAMES = (
    "kubedrill",
    "scenarios",
    "tests",
)


def _strings(file: Path) -> Iterator[str]:
    """Sentences in a module: its strings of one line,
    and the docstrings that are help or titles of drills.
    """
    tree = ast.parse(file.read_text())
    shown = file.parent.name in ("tasks", "scenarios")
    hidden = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        if shown and isinstance(node, ast.FunctionDef) and node.decorator_list:
            yield (ast.get_docstring(node) or "").partition("Args:")[0]
        is_text = (
            isinstance(node, ast.Constant)
            and isinstance(node.value, str)
            and id(node) not in hidden
        )
        if is_text and " " in node.value and "\n" not in node.value.strip():
            yield node.value


def _values(data: Any) -> Iterator[str]:
    if isinstance(data, dict | list):
        for one in data.values() if isinstance(data, dict) else data:
            yield from _values(one)
    elif isinstance(data, str) and " " in data:
        yield data


def _texts() -> Iterator[tuple[Path, str]]:
    for file in [*(ROOT / "kubedrill").rglob("*.py"), *(ROOT / "scenarios").glob("*.py")]:
        if file.name != "old_history.py":
            yield from ((file, text) for text in _strings(file))
    for file in (ROOT / "kubedrill").rglob("*.toml"):
        yield from ((file, text) for text in _values(tomllib.loads(file.read_text())))
    for file in (ROOT / "kubedrill").rglob("*.html"):
        yield file, re.sub(r"\{[{%#].*?[}%#]\}|<.*?>", " ", file.read_text(), flags=re.DOTALL)
    for file in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]:
        yield from ((file, re.sub(r"`[^`]*`", "", line)) for line in file.read_text().splitlines())


def test_no_private_word() -> None:
    found = [
        f"{file.name}: '{word[0]}' in {text[:100]!r}"
        for file, text in _texts()
        if (word := PRIVATE.search(text)) and not any(kept in text for kept in KEPT)
    ]
    assert found == []


def _names(file: Path) -> set[str]:
    """Return a module's own name, and all identifiers in it."""
    names = {file.stem}
    for node in ast.walk(ast.parse(file.read_text())):
        if not isinstance(node, ast.Constant):
            names.update(value for _, value in ast.iter_fields(node) if isinstance(value, str))
    return names


def _words(name: str) -> set[str]:
    return {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", name)}


@pytest.mark.parametrize("directory", DIRECTORIES_WITH_CHECKED_NAMES)
def test_no_private_word_in_a_name(directory: str) -> None:
    found = []
    for file in (ROOT / directory).rglob("*.py"):
        if file.is_relative_to(ROOT / "tests" / "data"):
            continue
        private = [name for name in _names(file) - KEPT_NAMES if _words(name) & PRIVATE_IN_NAMES]
        found += [f"{file.relative_to(ROOT)}: {name}" for name in private]
    assert found == []
