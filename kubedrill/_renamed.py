"""Decorators and descriptors that keep the names and calls of earlier releases working.

docs/contributing.md says which helper fits which change.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import wraps
from importlib import import_module
from typing import Any, TypeVar, cast

_Decorated = TypeVar("_Decorated", bound=Callable[..., Any])
_Function = Callable[..., Any]


def old_parameters(**new_names: str) -> Callable[[_Decorated], _Decorated]:
    """Let a function or a dataclass take renamed parameters under their released names.

    With `@old_parameters(engine="docker")`, a call with `engine=` sets the parameter `docker`.
    """

    def wrap(function: _Function) -> _Function:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            # If both names are passed, the old name wins: dataclasses.replace(x, old_name=...) also
            # passes the previous value under the new name.
            for old_name, new_name in new_names.items():
                if old_name in kwargs:
                    kwargs[new_name] = kwargs.pop(old_name)
            return function(*args, **kwargs)

        return call

    return lambda decorated: _apply(wrap, decorated)


def old_signature(
    adapter_path: str, is_old_call: Callable[..., bool] | None = None
) -> Callable[[_Decorated], _Decorated]:
    """Redirect calls that use an earlier signature of a function or dataclass to an adapter.

    Args:
        adapter_path: 'module:function'. The adapter has the earlier signature. Its module is
            imported only when such a call is made.
        is_old_call: recognizes old-style calls that would also fit the new signature. It gets the
            tuple of positional arguments.
    """

    def wrap(function: _Function) -> _Function:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            looks_old = is_old_call is not None and is_old_call(args)
            if looks_old or not _accepts(function, args, kwargs):
                adapter = _load(adapter_path)
                if _accepts(adapter, args, kwargs):
                    return adapter(*args, **kwargs)
            return function(*args, **kwargs)

        return call

    return lambda decorated: _apply(wrap, decorated)


class OldName:
    """The released name of a field or method. In a class: `engine = OldName("docker")`."""

    def __init__(self, new_name: str) -> None:
        self._new_name = new_name

    def __get__(self, instance: object, owner: type) -> object:
        if instance is None:
            # Access through the class. A dataclass field without a default is no class attribute,
            # so fall back to this descriptor.
            return getattr(owner, self._new_name, self)
        return getattr(instance, self._new_name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._new_name, value)


class MovedMember:
    """A descriptor for a method or property whose code has moved to 'module:name'.

    That module is imported on first use. An instance attribute of the same name takes precedence.
    """

    def __init__(self, path: str) -> None:
        self._path = path

    def __get__(self, instance: object, owner: type) -> object:
        return _load(self._path).__get__(instance, owner)


def moved_names(module_name: str, new_places: Mapping[str, str]) -> Callable[[str], object]:
    """Return a module-level `__getattr__` that finds names which have moved to other modules.

    Assign it under `if not TYPE_CHECKING:`, or mypy would accept any name in that module.

    Args:
        new_places: for each released name its 'module', or 'module:name' if it was renamed, too.
            That module is imported only when a program asks for the name.
    """

    def find_moved_name(name: str) -> object:
        if name not in new_places:
            raise AttributeError(f"module {module_name!r} has no attribute {name!r}")
        place = new_places[name]
        return _load(place if ":" in place else f"{place}:{name}")

    return find_moved_name


def _apply(wrap: Callable[[_Function], _Function], decorated: _Decorated) -> _Decorated:
    """Apply a wrapper to a function, or to the constructor of a class."""
    if isinstance(decorated, type):
        cls = cast(Any, decorated)
        cls.__init__ = wrap(cls.__init__)
        return decorated
    return cast(_Decorated, wrap(decorated))


def _accepts(function: _Function, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    import inspect  # late, since every command imports this module

    try:
        inspect.signature(function).bind(*args, **kwargs)
    except TypeError:
        return False
    return True


def _load(path: str) -> Any:
    """Import and return what 'module:name' stands for."""
    module_name, _, name = path.partition(":")
    return getattr(import_module(module_name), name)
