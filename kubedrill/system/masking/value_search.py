"""Find any of thousands of values in megabytes of text.

A regular expression with so many alternatives, or one search for each value, takes seconds for each
megabyte. So the text is read as integers of four bytes. Wherever a value of seven bytes or more
lies, one of four of its slices is among these integers, and only such values are searched for.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator

_WIDTH = 4
_MIN_INDEXED_LENGTH = 2 * _WIDTH - 1


class ValueSearch:
    """A growing set of values. Other threads may search while one adds."""

    def __init__(self) -> None:
        self._values_by_slice: dict[int, list[bytes]] = {}
        self._short_values: list[bytes] = []

    def add(self, value: bytes) -> None:
        if len(value) < _MIN_INDEXED_LENGTH:
            self._short_values.append(value)
            return
        # The middle tells values apart best: many begin alike, as URLs do.
        first = (len(value) - _MIN_INDEXED_LENGTH) // 2
        for start in range(first, first + _WIDTH):
            number = int.from_bytes(value[start : start + _WIDTH], sys.byteorder)
            self._values_by_slice.setdefault(number, []).append(value)

    def find(self, text: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield each occurrence as its position and its value, in no order. They may overlap."""
        numbers = memoryview(text)[: len(text) - len(text) % _WIDTH].cast("I")
        candidates = set(self._short_values)
        for number in self._values_by_slice.keys() & numbers:
            candidates.update(self._values_by_slice[number])
        for value in candidates:
            position = text.find(value)
            while position >= 0:
                yield position, value
                position = text.find(value, position + 1)
