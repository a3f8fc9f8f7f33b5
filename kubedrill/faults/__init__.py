"""Break a cluster on purpose, and undo the damage whatever happens.

A fault is a frozen dataclass with a name and a plan: what to run, what undoes it, and what must hold before and after.
Imports `clusters`. Start with `nodes.py`. docs/contributing.md says how to add a fault.
"""

from importlib import import_module
from pkgutil import iter_modules
from typing import TYPE_CHECKING

if not TYPE_CHECKING:  # else type checkers would accept any name in this module

    def __getattr__(name: str) -> object:
        """Find a fault that an older drill imports from here. Modules are imported late, since `up` needs no fault."""
        if name[:1].isupper() or name in ("heal", "inject"):
            for module in iter_modules(__path__, f"{__name__}."):
                members = vars(import_module(module.name))
                if name in members:
                    return members[name]
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
