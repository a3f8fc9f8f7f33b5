"""Refuse the empty values of a parsed line, which mostly come from an unset shell variable.

A command would take most of them for a flag that was left out, and so work on something else.
"""

from __future__ import annotations

from collections.abc import Iterable

from invoke.parser.argument import Argument
from invoke.parser.context import to_flag
from invoke.program import Program

from kubedrill.cli.help import find_placeholder
from kubedrill.cli.invoke_flags import build_refusal


def require_no_empty_values(program: Program) -> None:
    """Raise ParseError if a command has an empty value that its declaration forbids."""
    if program.args.help.value:  # the line of a request for help has empty arguments
        return
    for call in program.tasks:
        task = program.collection[call.name]
        for argument in _list_empty([*call.args.values(), *program.args.values()]):
            name = str(argument.name)
            if name in task.declaration.may_be_empty:
                continue
            if task.is_word(name):
                problem = f"{task.typed_name} got an empty {find_placeholder(task, argument)}"
                raise build_refusal(problem, f"see: kubedrill {task.typed_name} --help")
            flag = to_flag(argument.names[0])
            raise build_refusal(f"{flag} is empty", "give it a value, or leave it out")


def _list_empty(arguments: Iterable[Argument]) -> list[Argument]:
    """Return the arguments to which the line gives a value without any visible character."""
    empty_arguments = []
    for argument in arguments:
        values = argument.value if isinstance(argument.value, list) else [argument.value]
        is_blank = any(isinstance(value, str) and not value.strip() for value in values)
        if argument.got_value and is_blank:
            empty_arguments.append(argument)
    return empty_arguments
