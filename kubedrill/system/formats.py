"""Read stored data within limits, and tell its format. Data without a number has format 1."""

import json
import re
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from kubedrill.system.errors import KubedrillError

if TYPE_CHECKING:
    from pydantic import TypeAdapter  # noqa: TID251

KEY = "format"
# A usual report has 50 kB, and a probe's samples have 3 MB for each hour.
MAX_DOCUMENT_BYTES = 128 * 2**20
MAX_LOG_BYTES = 512 * 2**20
MAX_LINE_BYTES = 2**20
MAX_DEPTH = 100
# What code raises if stored data lacks a part, or has a value of the wrong type or size.
DAMAGE = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)


class NewerFormat(KubedrillError, ValueError):
    """Stored data in a format that only a newer kubedrill can read."""


class InvalidFormat(KubedrillError, ValueError):
    """Stored data with a format that no kubedrill writes."""


def parse_number(written: object, what: str) -> int:
    """Return the number of a format. It may be text, as in Docker's labels.

    Raises:
        InvalidFormat: it is no whole number from 1 on.
    """
    if not re.fullmatch(r"[1-9][0-9]{0,8}", str(written)):
        raise InvalidFormat(f"{what} is damaged: its format is no whole number from 1 on")
    return int(str(written))


def pop_number(stored: dict[str, Any], what: str, *, newest: int = 1) -> int:
    """Remove the number of the format from parsed data, and return it.

    Raises:
        NewerFormat: the number is above `newest`.
        InvalidFormat: it is no whole number from 1 on.
    """
    number = parse_number(stored.pop(KEY, 1), what)
    if number > newest:
        raise NewerFormat(
            f"a newer kubedrill wrote {what}: "
            f"it has format {number}, and this version reads up to format {newest}",
            todo=["update kubedrill"],
        )
    return number


def read_json(file: Path) -> Any:
    """Return the content of a JSON file.

    Raises:
        ValueError: the file is damaged, or beyond the limits. The message names it.
    """
    try:
        with file.open("rb") as stream:
            document = stream.read(MAX_DOCUMENT_BYTES + 1)
        if len(document) > MAX_DOCUMENT_BYTES:
            raise ValueError(_describe_excess(MAX_DOCUMENT_BYTES))
        if not document.strip():
            raise ValueError("it is empty")
        return parse_json(document.decode("utf-8-sig"))
    except MemoryError:
        raise ValueError(f"{file} does not fit into memory") from None
    except ValueError as error:
        raise ValueError(f"{file} is damaged: {error}") from error


def parse_json(text: str) -> Any:
    """Parse JSON. Raise ValueError if it is invalid, or too deep for code that recurses."""
    try:
        content = json.loads(text)
        has_many_brackets = text.count("[") + text.count("{") > MAX_DEPTH
        if not has_many_brackets or not _is_too_deep(content):
            return content
    except RecursionError:
        pass
    raise ValueError(f"it is nested more than {MAX_DEPTH} levels deep")


def _is_too_deep(content: Any) -> bool:
    level = [[content]]
    for _ in range(MAX_DEPTH + 1):
        values: list[Any] = []
        for container in level:
            values += container.values() if isinstance(container, dict) else container
        level = [value for value in values if type(value) in (dict, list)]
        if not level:
            return False
    return True


def read_lines(file: Path, max_bytes: int = MAX_LOG_BYTES) -> Iterator[str]:
    """Yield the lines of a file one by one, without their ends. An overlong line is cut off.

    Raises:
        ValueError: the file has more than `max_bytes`.
    """
    if file.stat().st_size > max_bytes:
        raise ValueError(f"{file} is damaged: {_describe_excess(max_bytes)}")
    with file.open(encoding="utf-8", errors="replace") as stream:
        is_line_start = True
        while piece := stream.readline(MAX_LINE_BYTES):
            if is_line_start:
                yield piece.removesuffix("\n")
            is_line_start = piece.endswith("\n")


def read_last_lines(log: Path, count: int) -> list[str]:
    with log.open("rb") as stream:
        stream.seek(max(log.stat().st_size - MAX_LINE_BYTES, 0))
        return stream.read(MAX_LINE_BYTES).decode(errors="replace").splitlines()[-count:]


def read_records[Record](file: Path, parse: Callable[[Any], Record], what: str) -> list[Record]:
    """Return the records of a file with one JSON value on each line.

    Raises:
        ValueError: a line is no such record. The message names the file and the line.
    """
    records = []
    for number, line in enumerate(read_lines(file), 1):
        try:
            records.append(parse(parse_json(line)))
        except DAMAGE as error:
            raise ValueError(f"{file} is cut off or damaged: line {number} is no {what}") from error
    return records


def _describe_excess(max_bytes: int) -> str:
    return f"it has more than {max_bytes // 2**20} MiB"


def find_adapter[T](kind: type[T]) -> TypeAdapter[T]:
    """Return pydantic's reader of a type. Building one takes far longer than using it."""
    return _build_adapter(cast(type, kind))


@cache
def _build_adapter(kind: type) -> TypeAdapter[Any]:
    from pydantic import TypeAdapter  # noqa: TID251

    return TypeAdapter(kind)
