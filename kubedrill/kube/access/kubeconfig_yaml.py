"""Parse, edit and write a kubeconfig as a tree of YAML nodes.

Unlike Python values, nodes let the user's entries keep their spelling: `on`, `1.10`, dates, quotes,
tags, anchors. Comments and blank lines are lost, as they are when kubectl writes the file.
"""

from __future__ import annotations

import contextlib
import json
import re
from typing import cast

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from kubedrill.config import yaml_errors
from kubedrill.config.config_file import only_document
from kubedrill.errors import BrokenKubeconfig
from kubedrill.kube.go_yaml import NEEDS_QUOTES

# The top-level lists of a kubeconfig, each with the key under which an entry has its content:
# `clusters: [{name: ..., cluster: {...}}]`. See clientcmd/api/v1/types.go in client-go.
LISTS = {"clusters": "cluster", "contexts": "context", "users": "user"}
_EMPTY_KUBECONFIG = (
    "apiVersion: v1\nkind: Config\nclusters: []\ncontexts: []\ncurrent-context: ''\nusers: []\n"
)
_NULL_TAG = "tag:yaml.org,2002:null"
# A width at which no line is folded, so that the base64 text of a key stays on one line.
_UNLIMITED_WIDTH = 2**31
_DOUBLE_QUOTED = r'"(?:\\.|[^"\\\n])*"'
_SINGLE_QUOTED = r"'[^'\n]*'"
_QUOTED_TEXT = f"{_DOUBLE_QUOTED}|{_SINGLE_QUOTED}"
_BLANKS_AFTER_SEPARATOR = r"(?<=[-:,{\[])[ \t]+"
_BLANKS_BEFORE_COMMENT_OR_END = r"[ \t]+(?=[#\r\n]|\Z)"
# Matches tabs where YAML allows them but PyYAML does not. Group 1 matches quoted text instead,
# which must stay as it is.
_TABS = re.compile(f"({_QUOTED_TEXT})|{_BLANKS_AFTER_SEPARATOR}|{_BLANKS_BEFORE_COMMENT_OR_END}")


def parse(text: str) -> MappingNode:
    """Parse a kubeconfig into YAML nodes. An empty text gives a kubeconfig without entries.

    Raises:
        BrokenKubeconfig: the text is not YAML or not a mapping, repeats a key, or has another type
            in place of a list.
    """
    root = _compose_or_raise(text)
    is_empty_mapping = isinstance(root, MappingNode) and not root.value
    if root is None or root.tag == _NULL_TAG or is_empty_mapping:
        root = yaml.compose(_EMPTY_KUBECONFIG, Loader=yaml.SafeLoader)
    if not isinstance(root, MappingNode):
        raise _broken_error(f"it is a YAML {_describe_type(root)}, not a mapping")
    keys = [scalar(key) for key, _ in root.value]
    for key in (*LISTS, "current-context"):
        if keys.count(key) > 1:
            raise _broken_error(f"it contains '{key}' {keys.count(key)} times")
    for key in LISTS:
        value = get(root, key)
        if value is not None and value.tag != _NULL_TAG and not isinstance(value, SequenceNode):
            raise _broken_error(f"'{key}' is a YAML {_describe_type(value)}, not a list")
    return root


def _compose_or_raise(text: str) -> Node | None:
    """Parse YAML or JSON, also with tabs that PyYAML refuses, or raise BrokenKubeconfig."""
    if "\t" in text:
        with contextlib.suppress(ValueError):
            json.loads(text)
            # The text is valid JSON. JSON strings cannot contain a raw tab, so replacing all tabs
            # changes no value.
            text = text.replace("\t", " ")
    try:
        try:
            return _compose(text)
        except yaml.scanner.ScannerError:
            # The cause may be a tab. Try again with spaces.
            return _compose(_TABS.sub(_blank_unless_quoted, text))
    except yaml.MarkedYAMLError as error:
        # str(error) would quote the line, which may hold a token.
        mark = error.problem_mark
        place = f" in line {mark.line + 1}, column {mark.column + 1}" if mark else ""
        reason = yaml_errors.hide_values(f"it is not YAML: {error.problem}{place}")
        raise _broken_error(reason) from None
    except yaml.YAMLError as error:
        raise _broken_error(f"it is not YAML: {str(error).splitlines()[0]}") from None


def _blank_unless_quoted(match: re.Match[str]) -> str:
    quoted_text = match[1]
    return quoted_text or " " * len(match[0])


def _compose(text: str) -> Node | None:
    """Return the root node of the text's only YAML document. A second document is an error."""
    return only_document(yaml.SafeLoader(text), "another document begins here")


def write(root: MappingNode) -> str:
    return str(
        yaml.serialize(root, Dumper=yaml.SafeDumper, width=_UNLIMITED_WIDTH, allow_unicode=True)
    )


def get(node: Node | None, key: str) -> Node | None:
    """Return the value of a key; None if the key is missing or the node is no mapping."""
    if not isinstance(node, MappingNode):
        return None
    merged_mappings: list[Node] = []
    for name, value in node.value:
        if scalar(name) == key:
            return cast(Node, value)
        if scalar(name) == "<<":  # YAML's merge key names one mapping, or a list of them
            merged_mappings += value.value if isinstance(value, SequenceNode) else [value]
    for merged_mapping in merged_mappings:
        inherited_value = get(merged_mapping, key)
        if inherited_value:
            return inherited_value
    return None


def put(node: MappingNode, key: str, value: Node) -> None:
    """Set the value of a key. A new key goes to the end."""
    for index, (name, _) in enumerate(node.value):
        if scalar(name) == key:
            node.value[index] = (name, value)
            return
    node.value.append((text(key), value))


def items(root: Node | None, key: str) -> list[Node]:
    """Return the entries of the list under `key`, such as 'clusters'.

    The result is empty if the key is missing or null. kubectl writes `clusters: null`.
    """
    value = get(root, key)
    return list(value.value) if isinstance(value, SequenceNode) else []


def name_of(entry: Node) -> str | None:
    """Return the name of an entry; None if the entry has none."""
    return scalar(get(entry, "name"))


def scalar(node: Node | None) -> str | None:
    """Return the text of a scalar; None for any other node."""
    return str(node.value) if isinstance(node, ScalarNode) else None


def text(value: str) -> ScalarNode:
    """Return a string node, quoted if kubectl would otherwise read it as a number or boolean."""
    style = "'" if NEEDS_QUOTES.fullmatch(value) else None
    return ScalarNode("tag:yaml.org,2002:str", value, style=style)


def mapping(**pairs: Node) -> MappingNode:
    """Return a mapping node with its keys in the given order."""
    entries = [(text(key), value) for key, value in pairs.items()]
    return MappingNode("tag:yaml.org,2002:map", entries)


def sequence(entries: list[Node]) -> SequenceNode:
    return SequenceNode("tag:yaml.org,2002:seq", entries)


def _describe_type(node: Node | None) -> str:
    if isinstance(node, SequenceNode):
        return "list"
    if isinstance(node, MappingNode):
        return "mapping"
    return "scalar"


def _broken_error(why: str) -> BrokenKubeconfig:
    return BrokenKubeconfig(
        "the kubeconfig cannot be read; it was not changed",
        evidence=[why],
        todo=[
            "repair it; to see how kubectl reads it: kubectl config view",
            "or choose another: export KUBECONFIG=FILE",
        ],
    )
