"""An import hook that keeps modules importable under the names of earlier releases."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import ModuleType

from kubedrill._compat.modules import MOVED


class _OldModuleFinder:
    """An entry of `sys.meta_path` that recognizes old module names."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: object = None
    ) -> ModuleSpec | None:
        """Return a spec for an old module name. For other names, return None, so Python goes on."""
        if name not in MOVED:
            return None
        # Declare a package: some old modules had submodules, and Python looks for submodules only
        # in packages.
        return ModuleSpec(name, _OldModuleLoader(name, __file__), is_package=True)


class _OldModuleLoader(SourceFileLoader):
    """Fills an old module from its successors, the current modules that contain its code."""

    def exec_module(self, module: ModuleType) -> None:
        """Make the old module an alias of its successor, or a merged copy of several."""
        successors = [import_module(name) for name in MOVED[module.__name__]]
        if len(successors) == 1:
            # Register the same module object under both names, so that patching an attribute
            # through one name also affects the other.
            sys.modules[module.__name__] = successors[0]
        else:
            _merge_into(module, successors)


def _merge_into(old_module: ModuleType, successors: list[ModuleType]) -> None:
    """Copy the attributes of all successors into a module that was split into several."""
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


# Insert the hook before Python's own finders. They would find the old name of a submodule in its
# renamed package, and load the submodule a second time.
sys.meta_path.insert(0, _OldModuleFinder())
