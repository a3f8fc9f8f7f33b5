"""Earlier releases offered all faults in the package `kubedrill.faults` itself."""

from importlib import import_module
from pkgutil import walk_packages

from kubedrill import faults


def __getattr__(name: str) -> object:
    """Search the modules of faults for a name. `kubedrill.api` has these names too, but is slow to import."""
    if name[:1].isupper() or name in ("heal", "inject"):
        for module in walk_packages(faults.__path__, "kubedrill.faults."):
            if member := getattr(import_module(module.name), name, None):
                return member
    raise AttributeError(name)
