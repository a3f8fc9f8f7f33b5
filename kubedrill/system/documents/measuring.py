"""Measure YAML against its limits before any value is built, and word the parser's errors."""

import contextlib
import re
from collections.abc import Iterator
from typing import Any

import yaml

from kubedrill.system.documents import yaml_errors
from kubedrill.system.documents.limits import Allowance, Malformed, NotUnicode
from kubedrill.system.documents.reading import REPLACEMENT
from kubedrill.system.generated_yaml import FastLoader

UNRENDERED_MESSAGE = "a template that was not rendered"
# Lines that explain an error better than the parser does.
_SUSPECT_LINES = {
    # A template's braces outside of quotes and comments.
    UNRENDERED_MESSAGE: re.compile(r"[\s-]*+([^\s#'\"]+:\s++[^#'\"]*)?\{\{"),
    "not YAML: indent with spaces, not with a tab": re.compile(r" *+\t"),
    "not YAML: remove the ``` of Markdown": re.compile("```"),
    "not YAML: replace the no-break space": re.compile(r"[ -]*+([^\s:]++:)?\xa0"),
}
# The parser may report an error up to this many lines after the line that caused it.
_MAX_ERROR_LAG_LINES = 3


def measure(text: str, allowance: Allowance, *, allows_lost_bytes: bool = False) -> Any:
    """Charge a text to an allowance, and return the class of PyYAML that can parse it.

    An alias counts like a copy of its anchor's value.

    Args:
        allows_lost_bytes: accept values in which `reading.decode` has replaced bytes.

    Raises:
        Unreadable: the text is not YAML, exceeds a limit, or has lost bytes in a value.
    """
    allowance.require_size(len(text))
    has_lost_bytes = REPLACEMENT in text and not allows_lost_bytes
    with explaining_errors(text, allowance.name):
        try:
            _measure_events(FastLoader(text), allowance, has_lost_bytes)
        except yaml.MarkedYAMLError as error:
            # libyaml looks ahead, and may reach its own, higher limit before we see ours.
            if error.problem_mark and error.problem == "exceeded maximum nesting depth":
                allowance.require_depth(allowance.limits.max_depth + 1, error.problem_mark.line + 1)
            if error.problem != "found unexpected ':'":
                raise
            # `{gpu:}` is refused by libyaml, but neither by kubectl nor by PyYAML's own parser.
            _measure_events(yaml.SafeLoader(text), allowance, has_lost_bytes)
            return yaml.SafeLoader
    return FastLoader


def _measure_events(loader: Any, allowance: Allowance, has_lost_bytes: bool) -> None:
    # This loop runs a million times, so it counts in local variables and calls little.
    values_left = allowance.limits.max_values - allowance.values
    bytes_left = allowance.limits.max_bytes - allowance.expanded_bytes
    values = 0
    size = 0
    # The deepest level within the innermost open collection.
    deepest = 0
    # For each open collection: its anchor, and the three counters at its start.
    opened: list[tuple[str | None, int, int, int]] = []
    # For each anchor: the values, the bytes and the levels of its value.
    anchors: dict[str | None, tuple[int, int, int]] = {}
    for event in iter(loader.get_event, None):
        kind = type(event)
        if kind is yaml.ScalarEvent:
            length = len(event.value.encode())
            values += 1
            size += length
            if event.anchor:
                anchors[event.anchor] = (1, length, 0)
            if has_lost_bytes and REPLACEMENT in event.value:
                raise NotUnicode(allowance.name, event.start_mark.line + 1)
        elif kind is yaml.MappingStartEvent or kind is yaml.SequenceStartEvent:
            # An alias inside this collection would refer to the collection itself. Forget any
            # earlier anchor of the same name, so that such an alias is an error.
            anchors.pop(event.anchor, None)
            opened.append((event.anchor, values, size, deepest))
            values += 1
            deepest = len(opened)
            allowance.require_depth(deepest, event.start_mark.line + 1)
        elif kind is yaml.MappingEndEvent or kind is yaml.SequenceEndEvent:
            anchor, values_before, size_before, deepest_before = opened.pop()
            if anchor:
                anchors[anchor] = (
                    values - values_before,
                    size - size_before,
                    deepest - len(opened),
                )
            deepest = max(deepest, deepest_before)
        elif kind is yaml.AliasEvent:
            line = event.start_mark.line + 1
            if event.anchor not in anchors:
                # Do not name the alias: it may be an unquoted password.
                problem = "an alias has no complete anchor before it"
                advice = "quote a value that begins with *"
                raise Malformed(allowance.name, line, f"{problem}; {advice}")
            anchor_values, anchor_size, anchor_depth = anchors[event.anchor]
            values += anchor_values
            size += anchor_size
            deepest = max(deepest, len(opened) + anchor_depth)
            allowance.require_depth(deepest, line)
        if values > values_left or size > bytes_left:
            break
    allowance.spend(values, size, event.start_mark.line + 1)


@contextlib.contextmanager
def explaining_errors(text: str, name: str) -> Iterator[None]:
    """Turn an error of PyYAML into Malformed, with the original as its cause."""
    try:
        yield
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, text.find(chr(error.character))) + 1
        why = f"not YAML: the character U+{error.character:04X} is not allowed"
        raise Malformed(name, line, why) from error
    except yaml.MarkedYAMLError as error:
        index = error.problem_mark.line if error.problem_mark else 0
        lines = text.splitlines()[: index + 1]
        for suspect in range(max(0, len(lines) - 1 - _MAX_ERROR_LAG_LINES), len(lines)):
            for why, pattern in _SUSPECT_LINES.items():
                if pattern.match(lines[suspect]):
                    raise Malformed(name, suspect + 1, why) from error
        why = yaml_errors.hide_values(f"not YAML: {error.problem}")
        raise Malformed(name, index + 1, why) from error
    except UnicodeEncodeError as error:  # from a flag, or from an escape of JSON
        raise NotUnicode(name, text.count("\n", 0, error.start) + 1) from None
