"""Read what drills declare from their source. Importing one takes a second, for `kubedrill.api`."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kubedrill.drill.run import Scenario


def list_names(file: Path) -> list[str]:
    """Return the names of a file's drills, as far as its source shows them. None of it runs."""
    try:
        declarations = list(_find_declarations(file.read_bytes()))
    except OSError, SyntaxError, ValueError:
        return []
    return [function.name.replace("_", "-") for function, _ in declarations]


def read_built_in() -> list[Scenario]:
    """Return the built-in drills, sorted by name, to list or plan them. They cannot be run.

    A file is imported unless it declares all its drills with literal values.
    """
    from kubedrill.drill.run import discovery

    drills = []
    for file in sorted(discovery.built_in_directory().glob("*.py")):
        drills += _read_outlines(file.read_bytes()) or discovery.import_drills(file)
    return sorted(drills, key=lambda drill: drill.name)


@cache
def _read_outlines(source: bytes) -> list[Scenario]:
    """Return the drills of a file without their code; [] if only an import can tell them."""
    try:
        outlines = [_build_outline(*declaration) for declaration in _find_declarations(source)]
    except SyntaxError, TypeError, ValueError:
        return []
    # The file may also call `scenario` in a loop or a function.
    return outlines if len(outlines) == source.count(b"scenario(") else []


def _find_declarations(source: bytes) -> Iterator[tuple[ast.FunctionDef, ast.Call]]:
    """Yield each function that has the decorator `scenario`, with that decorator."""
    for statement in ast.parse(source).body:
        if not isinstance(statement, ast.FunctionDef):
            continue
        for call in statement.decorator_list:
            if isinstance(call, ast.Call) and ast.unparse(call.func).split(".")[-1] == "scenario":
                yield statement, call


def _build_outline(function: ast.FunctionDef, call: ast.Call) -> Scenario:
    """Return a drill with an empty body, or raise ValueError if its declaration is not literal."""
    from kubedrill.drill.run import scenario

    if len(function.decorator_list) > 1 or call.args:
        raise ValueError("another decorator may change the drill")
    settings = {keyword.arg or "": ast.literal_eval(keyword.value) for keyword in call.keywords}
    if "" in settings:
        raise ValueError("settings are unpacked")

    def body(_: object) -> None:
        raise AssertionError(f"{function.name} was only read, and not imported")

    body.__name__ = function.name
    body.__doc__ = ast.get_docstring(function)
    return scenario(**settings)(body)
