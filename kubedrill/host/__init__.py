"""This host: what it has, what it lacks, and how to set it up. Behind `invoke doctor` and `invoke setup`.

Imports only the modules directly in kubedrill/. Start with `facts.py`.
"""

from typing import TYPE_CHECKING

from kubedrill._moved import look_in

if not TYPE_CHECKING:  # with this function, type checkers would accept any name

    def __getattr__(name: str) -> object:
        """Return a name from `facts.py`: older programs import such names from this package."""
        return look_in(__name__, "kubedrill.host.facts", name)
