"""The number of a stored format. Data without a number has format 1."""

from __future__ import annotations

from typing import Any

from kubedrill.errors import KubedrillError

KEY = "format"


class NewerFormat(KubedrillError, ValueError):
    """Stored data in a format that only a newer kubedrill can read."""


def pop_number(stored: dict[str, Any], what: str, *, newest: int = 1) -> int:
    """Remove the number of the format from parsed data, and return it.

    Raises:
        NewerFormat: the number is above `newest`.
        ValueError: it is no whole number.
    """
    number = int(str(stored.pop(KEY, 1)))
    if number > newest:
        raise NewerFormat(
            f"a newer kubedrill wrote {what}: "
            f"it has format {number}, and this version reads up to format {newest}",
            todo=["update kubedrill"],
        )
    return number
