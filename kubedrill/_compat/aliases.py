"""Give a module, its classes and its functions the names that they had in earlier releases."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial, wraps
from importlib import import_module
from importlib.util import find_spec
from operator import attrgetter
from types import FunctionType, ModuleType
from typing import Any

from kubedrill._compat import signatures
from kubedrill._compat.modules import MOVED
from kubedrill._compat.names import ALSO_IN, OLD_MEMBERS, RENAMED, STAR_NAMES


def fill_old_module(module: ModuleType) -> None:
    """Fill an old module with the contents of the modules that have replaced it."""
    successors = [import_module(name) for name in MOVED[module.__name__]]
    for successor in successors:
        # `import *` does not ask __getattr__.
        for old, new in RENAMED.get(successor.__name__, {}).items():
            if new in vars(successor):
                setattr(successor, old, getattr(successor, new))
        vars(module).update(
            {name: value for name, value in vars(successor).items() if not name.startswith("__")}
        )
    vars(module)["__getattr__"] = partial(_find_old_name, module)
    if len(successors) == 1:
        # One module under both names: what a program changes in one, it changes in the other.
        sys.modules[module.__name__] = successors[0]
        for old, new in RENAMED.get(module.__name__, {}).items():
            setattr(successors[0], old, getattr(successors[0], new))
        _add_star_names(successors[0], STAR_NAMES.get(module.__name__, ""))


def add_old_names(module: ModuleType) -> None:
    """Let a current module, and the public classes and functions that it defines,
    accept their old names.
    """
    if module.__name__ in RENAMED or module.__name__ in ALSO_IN:
        vars(module)["__getattr__"] = partial(_find_old_name, module)
    old_names: dict[str, str] = {}
    for package, names in OLD_MEMBERS.items():
        if f"{module.__name__}.".startswith(f"{package}."):
            old_names |= names
    for name, value in list(vars(module).items()):
        if (
            name.startswith("_")
            or not callable(value)
            or getattr(value, "__module__", "") != module.__name__
        ):
            continue
        if isinstance(value, type):
            _add_old_members(value, old_names)
        elif isinstance(value, FunctionType) or hasattr(value, "cache_clear"):
            setattr(module, name, _accept_old_keywords(value, old_names))
    signatures.restore(module)
    _add_star_names(module, STAR_NAMES.get(module.__name__, ""))
    if module.__name__ == "kubedrill.probes.sampler":
        _accept_old_probes(module.Sampler)
    # For a program's own faults, which define `plans` themselves.
    if module.__name__ == "kubedrill.faults.model":
        module.Described.ways = _Alias("plans")


def _add_star_names(module: ModuleType, old_names: str) -> None:
    """Let `import *` bring further names, which it then looks up like any old name."""
    if old_names:
        public_names = [name for name in vars(module) if not name.startswith("_")]
        vars(module)["__all__"] = [*vars(module).get("__all__", public_names), *old_names.split()]


def _find_old_name(module: ModuleType, name: str) -> object:
    """Return what a module once had under this name.

    Other modules are imported only now, when a program asks.
    """
    if new_name := RENAMED.get(module.__name__, {}).get(name):
        return attrgetter(new_name)(module)
    # Python and pytest look for optional names in each module, and Python for a submodule before it
    # imports one.
    is_optional = name.startswith(("_", "pytest"))
    if not is_optional and not (
        "__path__" in vars(module) and find_spec(f"{module.__name__}.{name}")
    ):
        for successor in MOVED.get(module.__name__) or ALSO_IN.get(module.__name__, ()):
            if hasattr(holder := import_module(successor), name):
                return getattr(holder, name)
    raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")


def _add_old_members(cls: type, old_names: dict[str, str]) -> None:
    """Give the renamed fields, methods and parameters of a class their old names, too."""
    members = {*vars(cls), *vars(cls).get("__annotations__", ())}
    for name, method in list(vars(cls).items()):
        if isinstance(method, FunctionType) and (name == "__init__" or not name.startswith("_")):
            if name == "__init__":
                members.update(method.__code__.co_names)  # with the attributes that it assigns
            if (adapted := _accept_old_keywords(method, old_names)) is not method:
                setattr(cls, name, adapted)
    # Longer names first: a sampler's `lane` is its `probe_info`, not its `probe`.
    for new, old in reversed(old_names.items()):
        if new in members and old not in members:
            setattr(cls, old, _Alias(new))
            members.add(old)


def _accept_old_keywords(
    function: Callable[..., Any], old_names: dict[str, str]
) -> Callable[..., Any]:
    """Return a function that also takes its renamed parameters under their old names."""
    parameters = _list_parameters(function)
    keywords = {old_names[new]: new for new in parameters & old_names.keys()}
    if not keywords or keywords.keys() & parameters:
        return function

    @wraps(function)
    def call(*values: Any, **named: Any) -> Any:
        # The old name wins, since dataclasses.replace() passes each field under its new name as
        # well.
        renamed = {new: named.pop(old) for old, new in keywords.items() if old in named}
        return function(*values, **(named | renamed))

    vars(call)["cache_clear"] = getattr(function, "cache_clear", None)
    return call


def _accept_old_probes(sampler_class: Any) -> None:
    """Let a sampler take a program's own probe,
    which has its `probe_info` under the name `lane`.
    """
    create = sampler_class.__init__

    @wraps(create)
    def init(self: object, probe: Any, *values: Any, **named: Any) -> None:
        if not hasattr(probe, "probe_info"):
            object.__setattr__(probe, "probe_info", probe.lane)
        create(self, probe, *values, **named)

    sampler_class.__init__ = init


def _list_parameters(function: Any) -> set[str]:
    """Return the names of a function's parameters.

    `inspect.signature` would slow down each command.
    """
    code = getattr(function, "__wrapped__", function).__code__
    return set(code.co_varnames[: code.co_argcount + code.co_kwonlyargcount])


class _Alias:
    """Old name of an attribute or a method."""

    def __init__(self, new_name: str) -> None:
        self._new_name = new_name

    def __get__(self, instance: object, owner: type) -> object:
        return (
            getattr(owner, self._new_name, self)
            if instance is None
            else getattr(instance, self._new_name)
        )

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._new_name, value)
