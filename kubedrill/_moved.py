"""Let programs import a released module under its old name. `_compat/modules.py` lists the names.

Python itself finds and loads all current modules.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import ModuleType

from kubedrill._compat.modules import MOVED


class _OldModuleFinder:
    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: object = None
    ) -> ModuleSpec | None:
        """Claim the name of an old module. Leave all other names to Python."""
        if name not in MOVED:
            return None
        # Some old modules had modules below them, which Python looks for in packages only.
        return ModuleSpec(name, _OldModuleLoader(name, __file__), is_package=True)


class _OldModuleLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        """Make an old module stand for the modules that have replaced it."""
        successors = [import_module(name) for name in MOVED[module.__name__]]
        if len(successors) == 1:
            # One module under both names: what a program changes in one, it changes in the other.
            sys.modules[module.__name__] = successors[0]
        else:
            _merge_into(module, successors)


def _merge_into(old_module: ModuleType, successors: list[ModuleType]) -> None:
    """Give a module that was split the names of all its parts."""
    for successor in successors:
        for name, value in vars(successor).items():
            if not name.startswith("__"):
                setattr(old_module, name, value)

    def find_in_successors(name: str) -> object:
        """Return a name that a successor offers only through its own `__getattr__`."""
        for successor in successors:
            if not name.startswith("__") and hasattr(successor, name):
                return getattr(successor, name)
        raise AttributeError(f"module {old_module.__name__!r} has no attribute {name!r}")

    vars(old_module)["__getattr__"] = find_in_successors


# First, or Python would find the old name of a submodule in its renamed package, and load it a
# second time.
sys.meta_path.insert(0, _OldModuleFinder())
