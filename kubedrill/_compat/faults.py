"""Earlier releases offered all faults in the package `kubedrill.faults` itself."""

from importlib import import_module
from pkgutil import walk_packages

from kubedrill import faults
from kubedrill._compat.names import RENAMED


def __getattr__(name: str) -> object:
    """Search the modules of faults for a name.

    `kubedrill.api` has these names too, but is slow to import.
    """
    if name[:1].isupper() or name in ("heal", "inject"):
        for module in walk_packages(faults.__path__, "kubedrill.faults."):
            members = vars(import_module(module.name))
            if member := members.get(RENAMED.get(module.name, {}).get(name, name)):
                return member
    raise AttributeError(name)
