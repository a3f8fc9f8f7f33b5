"""Import hook that keeps the names of earlier releases working. `_compat/` lists them."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

from kubedrill._compat import aliases
from kubedrill._compat.modules import MOVED


class _OldModuleLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        aliases.fill_old_module(module)


class _CurrentModuleLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        aliases.add_old_names(module)


class _Finder:
    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: object = None
    ) -> ModuleSpec | None:
        """Choose the loader of a module of kubedrill. Leave all other modules to Python."""
        if name in MOVED:
            # Some of them had modules below them, which Python looks for in packages only.
            return ModuleSpec(name, _OldModuleLoader(name, __file__), is_package=True)
        spec = PathFinder.find_spec(name, path) if name.startswith("kubedrill.") else None
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _CurrentModuleLoader(name, spec.loader.path)
        return spec


# First, or Python would find the old name of a submodule in its renamed package, and load it a
# second time.
sys.meta_path.insert(0, _Finder())
