"""Parse YAML and JSON manifests as kubectl does, and remember the line of each key.

PyYAML is used only as an event parser. Its own loader refuses an anchor that is defined twice,
reads dates and `y` differently from kubectl, has no limit on aliases, and crashes on deep nesting.
"""

from __future__ import annotations

import base64
import json
import math
import re
from dataclasses import dataclass
from typing import Any

import yaml

# The limit on keys and values in all files, counting each use of an alias. Argo CD with its CRDs
# needs a tenth of it.
MAX_VALUES = 1_000_000
TOO_MANY_VALUES_MESSAGE = f"manifests may have {MAX_VALUES} values in all, with aliases expanded"
# Deeper than any object of Kubernetes, and far from what overflows Python's stack.
MAX_DEPTH = 200
UNRENDERED_MESSAGE = "a template that was not rendered"

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
# The unquoted words that kubectl reads as a boolean or as null (resolve.go in go-yaml 2).
_KEYWORD_VALUES = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "off", "Off", "OFF"), False),
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL")),
}
_OCTAL = re.compile(r"[-+]?0[0-7]{1,21}")
_INTEGER = re.compile(r"[-+]?(0x[0-9a-f]{1,16}|0o[0-7]{1,21}|0b[01]{1,64}|[1-9][0-9]{0,19})", re.I)
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_TAG = "tag:yaml.org,2002:"
_RESOLVED_TAGS = [f"{_TAG}{name}" for name in ("int", "float", "bool", "null")]
# A JSON token: a string, a bracket, a line break (to count lines), or a number or literal.
_JSON_TOKEN = re.compile(r'"(?:[^"\\]++|\\.)*+"|[][{}\n]|[^][{}\s,:"]+')
_NOT_SPACE = re.compile(r"\S")
# A line with a template's braces outside of quotes and comments.
_TEMPLATE_LINE = re.compile(r"[\s-]*([^\s#'\"]+:\s+[^#'\"]*)?\{\{")
# The parser may report an error up to this many lines after the template braces that caused it.
_MAX_ERROR_LAG_LINES = 3


class Unreadable(ValueError):
    """Text that kubectl would refuse, or that exceeds a limit. Lines count from 1."""

    def __init__(self, line: int, why: str) -> None:
        super().__init__(why)
        self.line = line


class Fields(dict[str, Any]):
    """A mapping that knows its first line, and the line of each key."""

    __slots__ = ("key_lines", "line")

    def __init__(self, line: int) -> None:
        self.line = line
        self.key_lines: dict[str, int] = {}


@dataclass(slots=True)
class ParsedValue:
    """A parsed value and its first line.

    Args:
        size: the number of its keys and values, with aliases expanded.
        depth: how many levels of lists and mappings it has.
    """

    value: Any
    line: int
    size: int = 1
    depth: int = 0


def parse(text: str) -> list[ParsedValue]:
    """Return the documents of a text that are not empty. An alias shares its anchor's value.

    Raises:
        Unreadable: the text is neither YAML nor JSON, is a template, or exceeds a limit.
    """
    tree = _Tree()
    if _is_json(text):
        _read_json(text, tree)
    else:
        try:
            _read_yaml(text, tree)
        except yaml.YAMLError as error:
            raise _convert_yaml_error(text, error) from None
    return [document for document in tree.documents if document.value is not None]


@dataclass
class _OpenCollection:
    """A list or mapping that has not ended, and the key whose value comes next."""

    node: ParsedValue
    anchor: str | None
    key: ParsedValue | None = None


class _Tree:
    """Builds documents from the beginnings and ends of collections, and the values in between."""

    def __init__(self) -> None:
        self.documents: list[ParsedValue] = []
        self._anchors: dict[str | None, ParsedValue] = {}
        self._open_collections: list[_OpenCollection] = []
        self._size = 0

    def begin(self, line: int, anchor: str | None = None, *, is_mapping: bool) -> None:
        node = ParsedValue(Fields(line) if is_mapping else [], line, depth=1)
        self._enforce_limits(node, line)
        # An alias inside this collection would refer to the collection itself. Forget any earlier
        # anchor of the same name, so that such an alias is an error.
        self._anchors.pop(anchor, None)
        self._open_collections.append(_OpenCollection(node, anchor))

    def end(self) -> None:
        ended = self._open_collections.pop()
        self._attach(ended.node, ended.anchor)

    def add_scalar(self, value: object, line: int, anchor: str | None = None) -> None:
        node = ParsedValue(value, line)
        self._enforce_limits(node, line)
        self._attach(node, anchor)

    def add_alias(self, anchor: str | None, line: int) -> None:
        if anchor not in self._anchors:
            # Do not name the alias: it may be an unquoted password.
            problem = "an alias has no complete anchor before it"
            raise Unreadable(line, f"{problem}; quote a value that begins with *")
        self._enforce_limits(self._anchors[anchor], line)
        self._attach(self._anchors[anchor], None)

    def _enforce_limits(self, node: ParsedValue, line: int) -> None:
        self._size += node.size
        if self._size > MAX_VALUES:
            raise Unreadable(line, TOO_MANY_VALUES_MESSAGE)
        if len(self._open_collections) + node.depth > MAX_DEPTH:
            raise Unreadable(line, f"nested more than {MAX_DEPTH} levels deep")

    def _attach(self, node: ParsedValue, anchor: str | None) -> None:
        """Add a finished value to its parent. In a mapping, keys and values arrive alternately."""
        if anchor:
            self._anchors[anchor] = node
        if not self._open_collections:
            self.documents.append(node)
            return
        parent = self._open_collections[-1]
        parent.node.size += node.size
        parent.node.depth = max(parent.node.depth, node.depth + 1)
        if isinstance(parent.node.value, list):
            parent.node.value.append(node.value)
        elif parent.key is None:
            parent.key = node
        else:
            _set_field(parent.node.value, parent.key, node.value)
            parent.key = None


def _set_field(fields: Fields, key: ParsedValue, value: Any) -> None:
    if isinstance(key.value, dict | list):  # YAML reads {{ name }} as a mapping in a key's place
        raise Unreadable(key.line, UNRENDERED_MESSAGE)
    if key.value == "<<" and isinstance(value, dict | list):
        _merge_fields(fields, value if isinstance(value, list) else [value], key.line)
        return
    name = key.value if isinstance(key.value, str) else json.dumps(key.value)
    fields[name] = value
    fields.key_lines[name] = key.line


def _merge_fields(fields: Fields, sources: list[Any], line: int) -> None:
    """Apply the merge key `<<`. Unlike standard YAML, kubectl lets it override earlier keys."""
    for source in reversed(sources):
        if not isinstance(source, Fields):
            raise Unreadable(line, "only mappings can be merged with <<")
        fields.update(source)
        fields.key_lines.update(source.key_lines)


def _is_json(text: str) -> bool:
    """Return whether a text consists of JSON values, one after another."""
    decoder = json.JSONDecoder()
    end = 0
    try:
        while True:
            next_value = _NOT_SPACE.search(text, end)
            if not next_value:
                return True
            _, end = decoder.raw_decode(text, next_value.start())
    except (ValueError, RecursionError):
        return False


def _read_json(text: str, tree: _Tree) -> None:
    line = 1
    for token in _JSON_TOKEN.finditer(text):
        match token[0]:
            case "\n":
                line += 1
            case "{" | "[":
                tree.begin(line, is_mapping=token[0] == "{")
            case "}" | "]":
                tree.end()
            case word if word.startswith('"'):
                tree.add_scalar(json.loads(word), line)
            case word:
                tree.add_scalar(_resolve_plain(word), line)


def _read_yaml(text: str, tree: _Tree) -> None:
    for event in yaml.parse(text, _LOADER):
        line = event.start_mark.line + 1 if event.start_mark else 1
        if isinstance(event, yaml.ScalarEvent):
            tree.add_scalar(_resolve_scalar(event, line), line, event.anchor)
        elif isinstance(event, yaml.CollectionStartEvent):
            tree.begin(line, event.anchor, is_mapping=isinstance(event, yaml.MappingStartEvent))
        elif isinstance(event, yaml.CollectionEndEvent):
            tree.end()
        elif isinstance(event, yaml.AliasEvent):
            tree.add_alias(event.anchor, line)


def _resolve_scalar(event: yaml.ScalarEvent, line: int) -> object:
    is_plain = not event.style and not event.tag
    if is_plain or event.tag in _RESOLVED_TAGS:
        return _resolve_plain(event.value)
    if event.tag != f"{_TAG}binary":
        return event.value
    try:
        return base64.b64decode(event.value).decode(errors="replace")
    except ValueError:
        raise Unreadable(line, "!!binary needs base64") from None


def _resolve_plain(text: str) -> object:
    """Convert an unquoted scalar to a boolean, null or number, or else return it as a string."""
    if text in _KEYWORD_VALUES:
        return _KEYWORD_VALUES[text]
    if text[0] not in "0123456789+-.":
        return text
    digits = text.replace("_", "")
    if _OCTAL.fullmatch(digits):
        return int(digits, 8)
    if _INTEGER.fullmatch(digits):
        return int(digits, 0)
    if not _FLOAT.fullmatch(digits) or math.isinf(float(digits)):
        return text
    number = float(digits)
    return int(number) if number.is_integer() else number


def _convert_yaml_error(text: str, error: yaml.YAMLError) -> Unreadable:
    """Convert PyYAML's error, and blame an unrendered template if there are braces nearby."""
    mark = getattr(error, "problem_mark", None)
    # An error about a character has only its offset.
    index = mark.line if mark else text.count("\n", 0, getattr(error, "position", 0))
    lines = text.splitlines()[: index + 1]
    for suspect in range(max(0, len(lines) - 1 - _MAX_ERROR_LAG_LINES), len(lines)):
        if _TEMPLATE_LINE.match(lines[suspect]):
            return Unreadable(suspect + 1, UNRENDERED_MESSAGE)
    problem = getattr(error, "problem", None) or str(error).splitlines()[0]
    return Unreadable(index + 1, f"not YAML: {problem}")
