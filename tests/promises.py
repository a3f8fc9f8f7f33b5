"""Read the promises of earlier releases, and find those that the checkout breaks.

`data/golden/released.txt` has one promise a line, below a heading that names its owner:

    [module kubedrill.api]
    Lab.fault(fault, *, role=...)
    [command up]
    -w --workers VALUE

A heading `star` lists what `import *` brings. Types, default values and behaviour are not compared.
`releases.py` writes the file. It imports this module beside old releases, so nothing here may
import kubedrill at the top.
"""

from __future__ import annotations

import ast
import functools
import importlib
import inspect
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager
from inspect import Parameter, Signature
from pathlib import Path
from types import FrameType, MethodType, ModuleType
from typing import Any
from unittest.mock import Mock

from invoke import Collection

FILE = Path(__file__).parent / "data" / "golden" / "released.txt"
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def read_promises(kind: str) -> dict[str, list[str]]:
    """Return the promises of each owner of a kind: module, star, command, drills or pytest."""
    sections: dict[str, list[str]] = {}
    for section in FILE.read_text().split("\n[")[1:]:
        heading, *lines = section.splitlines()
        owner_kind, _, owner = heading.removesuffix("]").partition(" ")
        if owner_kind == kind:
            sections[owner] = [line for line in lines if line]
    return sections


def split_promise(promise: str) -> tuple[str, Signature | None]:
    """Return the name in a promise such as `Lab.wait(seconds)`, and its signature if it has one."""
    name, parenthesis, parameters = promise.partition("(")
    if not parenthesis:
        return name, None
    return name, inspect.signature(eval(f"lambda {parameters.removesuffix(')')}: None"))


def list_flags(tasks: ModuleType) -> dict[str, list[str]]:
    """Return the flags of each command as Invoke parses them. A letter comes with its long flag."""
    commands = {}
    for context in Collection.from_module(tasks).to_contexts():
        flags = list(context.inverse_flags)
        for flag in context.flags:
            value = " VALUE" if context.flags[flag].takes_value else ""
            flags.append(flag + value)
            flags += [f"{alias} {flag}{value}" for alias in context.flags.aliases_of(flag)]
        commands[context.name] = flags
    return commands


def list_pytest_options(plugin: ModuleType) -> list[str]:
    """Return the options that a plugin adds to pytest."""
    parser = Mock()
    plugin.pytest_addoption(parser)
    options = []
    for call in parser.getgroup.return_value.addoption.call_args_list:
        value = "" if call.kwargs.get("action") == "store_true" else " VALUE"
        options += [option + value for option in call.args]
    return options


def is_ours(value: object) -> bool:
    """Return whether kubedrill defines a class or a function."""
    return str(getattr(value, "__module__", "")).startswith("kubedrill")


@functools.cache
def parse_module(name: str) -> ast.Module:
    """Return the syntax tree of a module."""
    return ast.parse(inspect.getsource(importlib.import_module(name)))


@functools.cache
def list_members(cls: type) -> set[str]:
    """Return the public methods and fields of a class, and the attributes that its methods set."""
    names: set[str] = set()
    for base in filter(is_ours, cls.__mro__):
        names.update(vars(base), inspect.get_annotations(base))
        for statement in parse_module(base.__module__).body:
            if isinstance(statement, ast.ClassDef) and statement.name == base.__name__:
                names.update(node.attr for node in ast.walk(statement) if _sets_attribute(node))
    # Names with `model_` belong to pydantic.
    return {name for name in names if not name.startswith(("_", "model_"))}


def _sets_attribute(node: ast.AST) -> bool:
    is_assigned = isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
    return is_assigned and ast.unparse(node.value) == "self"


def get_member(owner: object, name: str) -> Any:
    """Return an attribute. A method is bound, so that its signature has no `self`."""
    member = getattr(owner, name)
    if not (inspect.isclass(owner) and inspect.isfunction(member)):
        return member
    is_static = isinstance(inspect.getattr_static(owner, name), staticmethod)
    return member if is_static else MethodType(member, object())


def check_name(module: ModuleType, promise: str) -> str:
    """Return how a module breaks a promise. Empty if it keeps the promise."""
    path, signature = split_promise(promise)
    *parents, name = path.split(".")
    try:
        owner = functools.reduce(getattr, parents, module)
    except AttributeError:
        return "is missing"
    if hasattr(owner, name):
        return check_calls(get_member(owner, name), signature) if signature else ""
    is_field = inspect.isclass(owner) and name in list_members(owner)
    return "" if is_field else "is missing"


def check_calls(function: Callable[..., Any], released: Signature) -> str:
    """Return why a call that fits the released signature fails or has changed its meaning.

    Each argument is the name of its released parameter, which shows where the argument arrives.
    """
    parameters = [item for item in released.parameters.values() if item.kind not in VARIADIC]
    required = [item for item in parameters if item.default is item.empty]
    try:
        _bind(function, required, by_position=POSITIONAL)
        by_position = _bind(function, parameters, by_position=POSITIONAL)
        by_keyword = _bind(function, parameters, by_position=(Parameter.POSITIONAL_ONLY,))
    except TypeError as error:
        return str(error)
    if not by_position:
        return ""
    moved = [name for name in by_keyword if by_position.get(name) != by_keyword[name]]
    return f"has moved {', '.join(moved)}" if moved else ""


def _bind(
    function: Callable[..., Any],
    parameters: list[Parameter],
    by_position: tuple[object, ...],
) -> dict[str, str]:
    """Return which parameter of a function gets each argument. Empty if an adapter gets them.

    Raises:
        TypeError: the function does not take these arguments.
    """
    values = [_Argument(item.name) for item in parameters if item.kind in by_position]
    named = {item.name: _Argument(item.name) for item in parameters if item.kind not in by_position}
    try:
        received = inspect.signature(function).bind(*values, **named).arguments
    except TypeError:
        # A decorator may take keywords that the signature does not show.
        received = _call_without_body(function, values, named)
    return {value: name for name, value in received.items() if isinstance(value, _Argument)}


class _Argument(str):
    """Argument of a trial call, which no default value can be mistaken for."""


class _BodyReached(BaseException):
    """Ends a trial call before the function's first statement. Holds the function's arguments."""


def _call_without_body(
    function: Callable[..., Any], values: list[_Argument], named: dict[str, _Argument]
) -> dict[str, object]:
    """Run only the decorators of a function, and return the arguments that reach its body.

    A decorator may hand the call to an adapter, which has the function's released parameters.
    The call then ends there, and the result is empty.
    """
    body = inspect.unwrap(function.__init__ if inspect.isclass(function) else function)
    code = getattr(body, "__code__", None)
    if code is None:
        raise TypeError("takes other arguments")

    def stop_at_body(frame: FrameType, event: str, _: object) -> None:
        if event != "call":
            return
        if frame.f_code is code:
            raise _BodyReached(dict(frame.f_locals))
        if _is_adapter(frame, [*values, *named.values()]):
            raise _BodyReached({})

    profiler = sys.getprofile()
    sys.setprofile(stop_at_body)
    try:
        result = function(*values, **named)
        # The body of a generator starts only when it is used.
        if isinstance(result, AbstractContextManager):
            result.__enter__()
        elif inspect.isgenerator(result):
            next(result)
    except _BodyReached as reached:
        return reached.args[0]
    finally:
        sys.setprofile(profiler)
    raise TypeError("the call does not reach the function")


def _is_adapter(frame: FrameType, arguments: list[_Argument]) -> bool:
    """Return whether a function that starts has got each argument under its released name."""
    received = frame.f_locals
    return bool(arguments) and all(received.get(argument) is argument for argument in arguments)
