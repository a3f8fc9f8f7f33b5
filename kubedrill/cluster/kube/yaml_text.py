"""Change the data in a YAML text while keeping its comments, quotes and indentation.

ruamel.yaml (0.19) does not fit: it re-indents lists, and reads `0644` and `y` unlike kubectl.
"""

import copy
import json
import re
import sys
from collections.abc import Iterator
from difflib import SequenceMatcher
from functools import lru_cache
from typing import Any, NamedTuple

import yaml

# Patterns for the text that may precede a mapping's key, or a list's item, on its line.
_BEFORE_KEY = " *"
_BEFORE_ITEM = " *- +"


class _TextEdit(NamedTuple):
    """A replacement of text[start:end]. Equal indexes insert, and an empty replacement deletes."""

    start: int
    end: int
    replacement: str


class _NotInPlace(Exception):
    """Change that would need more than replacing values and whole lines."""


def load(text: str) -> Any:
    """Return the data of the first document; None if there is none."""
    return copy.deepcopy(_load_once(text))


@lru_cache  # waits read the same manifests again and again
def _load_once(text: str) -> Any:
    # libyaml would be faster, but refuses `{gpu:}`, which a kubelet accepts.
    return next(yaml.safe_load_all(text), None)


def edit(text: str, wanted: Any) -> str | None:
    """Return `text`, changed so that it parses to `wanted`; None if that cannot be done in place.

    The result is parsed again and compared, so unusual formatting cannot lead to wrong data.
    """
    try:
        root = yaml.compose(text)
        if root is None:
            return None
        edits = list(_edit_value(text, root, load(text), wanted))
        # Apply the edits from the end, so that the indexes of the earlier ones stay valid.
        for start, end, replacement in reversed(edits):
            text = text[:start] + replacement + text[end:]
        return text if load(text) == wanted else None
    except _NotInPlace, yaml.YAMLError:
        return None


def _edit_value(text: str, node: yaml.Node, old: Any, new: Any) -> Iterator[_TextEdit]:
    """Yield the edits within one value, in the order of the text."""
    if old == new:
        return
    if isinstance(node, yaml.MappingNode) and isinstance(new, dict):
        # Keys can be added or removed line by line only in block style, not within `{...}`.
        if not node.flow_style or old.keys() == new.keys():
            yield from _edit_mapping(text, node, old, new)
            return
    elif isinstance(node, yaml.SequenceNode) and isinstance(new, list) and not node.flow_style:
        yield from _edit_list(text, node, old, new)
        return
    # Otherwise replace the whole value, unless that would drop a comment.
    start = node.start_mark.index
    end = node.end_mark.index
    may_have_comments = isinstance(node, yaml.CollectionNode) and not text.lstrip().startswith("{")
    if may_have_comments and "#" in text[start:end]:
        raise _NotInPlace
    # Write the value as JSON, which is valid whether the file is YAML or JSON.
    line_break = "\n" if text[end - 1] == "\n" else ""
    yield _TextEdit(start, end, json.dumps(new, default=str) + line_break)


def _edit_mapping(text: str, node: yaml.MappingNode, old: Any, new: Any) -> Iterator[_TextEdit]:
    for key, value in node.value:
        if key.value not in old:  # a merge key, or a key that is no string
            raise _NotInPlace
        if key.value in new:
            yield from _edit_value(text, value, old[key.value], new[key.value])
        else:
            yield _TextEdit(_line_start(text, key, _BEFORE_KEY), _line_end(text, value), "")
    # Append the new keys at the end of the mapping.
    first_key, _ = node.value[0]
    indent = " " * first_key.start_mark.column
    end = _line_end(text, node)
    for name in new:
        if name not in old:
            yield _TextEdit(end, end, f"{indent}{_one_line(name)}: {_one_line(new[name])}\n")


def _edit_list(text: str, node: yaml.SequenceNode, old: Any, new: Any) -> Iterator[_TextEdit]:
    items = node.value
    first_line = _line_start(text, items[0], _BEFORE_ITEM)
    item_prefix = text[first_line : items[0].start_mark.index]  # indentation and "- "
    # SequenceMatcher needs hashable items.
    old_texts = [repr(item) for item in old]
    new_texts = [repr(item) for item in new]
    matcher = SequenceMatcher(None, old_texts, new_texts, autojunk=False)
    # Each opcode says that old[start:end] becomes new[new_start:new_end].
    for kind, start, end, new_start, new_end in matcher.get_opcodes():
        if kind == "equal":
            continue
        added = new[new_start:new_end]
        # If mappings replace the same number of items, edit inside each item to keep its comments.
        if len(added) == end - start and all(isinstance(item, dict) for item in added):
            for item, before, after in zip(items[start:end], old[start:end], added, strict=True):
                yield from _edit_value(text, item, before, after)
            continue
        # Otherwise insert a line for each new item, and delete the lines of the old items.
        insert_at = _line_end(text, items[start - 1]) if start else first_line
        new_lines = "".join(f"{item_prefix}{_one_line(item)}\n" for item in added)
        yield _TextEdit(insert_at, insert_at, new_lines)
        for item in items[start:end]:
            yield _TextEdit(_line_start(text, item, _BEFORE_ITEM), _line_end(text, item), "")


def _line_start(text: str, node: yaml.Node, before: str) -> int:
    """Return where a node's first line begins. Only the pattern `before` may precede the node."""
    start = text.rfind("\n", 0, node.start_mark.index) + 1
    if not re.fullmatch(before, text[start : node.start_mark.index]):
        raise _NotInPlace
    return start


def _line_end(text: str, node: yaml.Node) -> int:
    """Return where a node's last line ends. PyYAML's own end includes the comments after it."""
    # Descend to the last scalar.
    while isinstance(node, yaml.CollectionNode) and not node.flow_style:
        if isinstance(node, yaml.MappingNode):
            _last_key, node = node.value[-1]
        else:
            node = node.value[-1]
    line_break = text.find("\n", node.end_mark.index - 1)
    return len(text) if line_break == -1 else line_break + 1


def _one_line(value: Any) -> str:
    """Return a value as a single line of YAML."""
    text = yaml.safe_dump(value, default_flow_style=True, width=sys.maxsize, sort_keys=False)
    # PyYAML ends a bare scalar with the document end marker "...".
    text = text.removesuffix("...\n").removesuffix("\n")
    return json.dumps(value, default=str) if "\n" in text else text
