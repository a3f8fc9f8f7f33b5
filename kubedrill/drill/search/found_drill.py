"""Write the steps that a search has found as an ordinary drill."""

import itertools
import json
import textwrap
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.drill.search.steps import PlannedFault, SearchStep
from kubedrill.system.terminal.terminal_text import printable

_WIDTH = 100
_INDENT = "    "


def save(directory: Path, seed: int, render_as: Callable[[str], str]) -> Path:
    """Create a file named after the seed, numbered if it exists. `render_as` gets its name."""
    directory.mkdir(exist_ok=True)
    for number in itertools.count(1):
        name = f"found_{seed}" if number == 1 else f"found_{seed}_{number}"
        file = directory / f"{name}.py"
        try:
            with file.open("x", encoding="utf-8") as sink:
                sink.write(render_as(name))
        except FileExistsError:
            continue
        break
    return file


def render(
    name: str, steps: Sequence[SearchStep], spec: ClusterSpec, finding: str, command: str
) -> str:
    """Return the text of a drill's file.

    Args:
        finding: the search's verdict. Like the command, it has text of the user's, and so becomes
            a comment.
    """
    faults = {fault.recipe.fault.__name__ for step in steps for fault in step.faults}
    imports = [*sorted({"ComebackCheck", "Lab", *faults}), "scenario"]
    shape = f"control_planes={spec.control_planes}, workers={spec.workers}"
    lines = [
        f'"""The drill `{name.replace("_", "-")}`, which `explore` has written."""',
        "",
        *_comment(f"The search ended with: {finding}"),
        "# To run it:",
        f"#     {printable(' '.join(command.splitlines()))}",
        "",
        f"from kubedrill.api import {', '.join(imports)}",
        "",
        "",
        f"@scenario({shape}, short_timers=True, reuse=False)",
        f"def {name}(lab: Lab) -> None:",
        f'{_INDENT}"""After each step that the search has found, everything must come back."""',
        f"{_INDENT}check = ComebackCheck(lab)",
    ]
    for step in steps:
        lines += ["", *(_INDENT + line for line in _render_step(step))]
    return "\n".join([*lines, "", f"{_INDENT}check.require()", ""])


def _comment(text: str, indent: int = 0) -> list[str]:
    lines = textwrap.wrap(printable(text), _WIDTH - indent - 2, break_on_hyphens=False)
    return [f"# {line}" for line in lines]


def _render_step(step: SearchStep) -> Iterator[str]:
    variables = _name_victims(step)
    sentence = str(step)
    yield from _comment(f"{sentence[0].upper()}{sentence[1:]}.", len(_INDENT))
    roles = ", ".join(map(json.dumps, step.role_names))
    yield f"with check.step({roles}) as [{', '.join(variables)}]:"
    for depth, (fault, variable) in enumerate(zip(step.faults, variables, strict=True), 1):
        yield from _render_fault(_render_call(fault, variable), _INDENT * depth)
        if depth == len(variables) or not step.is_simultaneous:
            yield f"{_INDENT * (depth + 1)}lab.hold(check.{fault.length.value})"


def _render_fault(call: str, indent: str) -> list[str]:
    line = f"{indent}with lab.fault({call}):"
    if len(_INDENT + line) <= _WIDTH:
        return [line]
    return [f"{indent}with lab.fault(", f"{indent}{_INDENT}{call}", f"{indent}):"]


def _name_victims(step: SearchStep) -> list[str]:
    return ["victim"] if len(step.faults) == 1 else ["first", "second"]


def _render_call(fault: PlannedFault, variable: str) -> str:
    recipe = fault.recipe
    arguments = [f"{variable}.{field}" for field in recipe.fields]
    for keyword, value in recipe.options:
        arguments.append(f"{keyword}={json.dumps(value) if isinstance(value, str) else value}")
    return f"{recipe.fault.__name__}({', '.join(arguments)})"
