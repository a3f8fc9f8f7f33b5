"""Break a cluster on purpose, and undo the damage whatever happens.

A fault is a frozen dataclass with a name and a plan: what to run, what undoes it, and what must hold before and after.
Imports `clusters`. Start with `nodes.py`. docs/contributing.md says how to add a fault.
"""

from functools import partial
from typing import TYPE_CHECKING

from kubedrill._moved import look_in

if not TYPE_CHECKING:  # else type checkers would accept any name in this module
    # Older drills import faults from here.
    __getattr__ = partial(look_in, __name__, "kubedrill.api")
