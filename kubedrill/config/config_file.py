"""Parse a cluster's configuration file, and remember the line of each key for error messages.

The parser forgives what copying and pasting does to a file: other Unicode encodings, unusual
spaces, and Markdown fences.
"""

from __future__ import annotations

import json
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from kubedrill.config import file_kinds, yaml_errors
from kubedrill.errors import InvalidSpec
from kubedrill.system.paths import expand_home

# Unicode spaces that word processors, web pages and Chinese keyboards insert. YAML does not treat
# them as whitespace.
_ODD_SPACES = "\u00a0\u2000-\u200a\u202f\u205f\u3000"
_QUOTED = r'"(?:\\.|[^"\\\n])*"' + r"|'[^'\n]*'"
# The three places in which `_parse` replaces such characters with plain spaces. In the last two it
# also replaces tabs, which YAML allows there but PyYAML refuses. Quoted text is left alone.
_ODD_INDENT = rf"^[ {_ODD_SPACES}]*[{_ODD_SPACES}][ {_ODD_SPACES}]*"
_AFTER_SEPARATOR = rf"(?<=[-:,{{\[])[ \t{_ODD_SPACES}]+"
_AT_LINE_END = rf"(?<![ \t{_ODD_SPACES}])[ \t{_ODD_SPACES}]+(?=[#\r]|$)"
_SPACING = re.compile(
    f"(?P<quoted>{_QUOTED})|{_ODD_INDENT}|{_AFTER_SEPARATOR}|{_AT_LINE_END}", re.MULTILINE
)
# A key without a space after its colon, or with a Chinese colon.
_KEY_WITHOUT_SPACE = re.compile(r"\s*([A-Za-z][\w-]*)(?::|\s*：\s*)([^\s/].*)")
# The lines that enclose a block of code in Markdown, which people copy along.
_MARKDOWN_FENCES = re.compile(r"\A```\w*|^```\s*\Z", re.MULTILINE)
# Recognizes a kubeadm document, also inside a ConfigMap. A configuration of the tool kind may embed
# such documents as patches, so it is recognized separately.
_KUBEADM_API_VERSION = re.compile(
    r"""apiVersion["']?\s*:\s*["']?(kubeadm|kubelet\.config|kubeproxy\.config)\.k8s\.io/"""
)
_SIGN_OF_KIND_TOOL = re.compile(r"kind\.(x-k8s|sigs\.k8s)\.io|kubeadmConfigPatches")
# The keys of a ConfigMap in which kubeadm keeps its documents.
_CONFIG_MAP_KEYS = ("ClusterConfiguration", "kubelet", "config.conf")
# `!!int x` causes a ValueError, and thousands of brackets a RecursionError.
_SYNTAX_ERRORS = (yaml.YAMLError, ValueError, RecursionError)
_NULL_TAG = "tag:yaml.org,2002:null"
_MERGE_TAG = "tag:yaml.org,2002:merge"


class _Loader(yaml.SafeLoader):
    """YAML loader that returns scalars as text, and rejects a mapping with the same key twice.

    Plain YAML reads 1.40 as the number 1.4, and `on` as true. The later validation knows each key's
    type, and converts the text itself. Duplicate keys are invalid YAML, but PyYAML would silently
    keep the last value.
    """

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Return the mapping, or raise an error if a key appears twice."""
        counts = Counter(key.value for key, _ in node.value if isinstance(key, yaml.ScalarNode))
        for key, _ in node.value:
            is_repeated = isinstance(key, yaml.ScalarNode) and counts[key.value] > 1
            if is_repeated and key.value != "<<":  # YAML's merge key may be repeated
                raise yaml.constructor.ConstructorError(
                    None, None, f"the key '{key.value}' appears twice", key.start_mark
                )
        return super().construct_mapping(node, deep)

    def construct_scalar(self, node: yaml.ScalarNode | yaml.MappingNode) -> Any:
        """Return a scalar's text. Unicode spaces around an unquoted scalar are stripped."""
        text = super().construct_scalar(node)
        is_unquoted = isinstance(node, yaml.ScalarNode) and node.style is None
        return text.strip() if is_unquoted else text


def _select_resolvers(is_wanted: Callable[[str], bool]) -> dict[Any, Any]:
    """Return some of the rules by which PyYAML guesses the type (the tag) of a scalar."""
    selected = {}
    for first_character, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items():
        selected[first_character] = [(tag, pattern) for tag, pattern in resolvers if is_wanted(tag)]
    return selected


_Loader.yaml_implicit_resolvers = _select_resolvers(lambda tag: tag in (_NULL_TAG, _MERGE_TAG))


class _TypedLoader(_Loader):
    """YAML loader that knows numbers and truth values, which Kubernetes' own files need."""


_TypedLoader.yaml_implicit_resolvers = _select_resolvers(
    lambda tag: not tag.endswith(("timestamp", "value"))
)


class ConfigFile:
    """The parsed content of a configuration file, with a lookup of line numbers.

    A `path` is the sequence of keys and list indexes that leads to a value.

    Args:
        root: the tree of YAML nodes, which knows the lines.
        is_kubeadms: whether it is a kubeadm file. `content` is then {kind: document}.
    """

    def __init__(
        self,
        name: str,
        content: dict[str, Any],
        root: yaml.Node | None,
        *,
        is_kubeadms: bool = False,
    ) -> None:
        self.name = name
        self.content = content
        self.is_kubeadms = is_kubeadms
        self._root = root
        self._origins: Mapping[tuple[object, ...], tuple[object, ...]] = {}
        # If this file is a part of a saved twin: the names of that twin's own files.
        self.twin_files: Sequence[str] = ()

    @property
    def is_from_twin(self) -> bool:
        """The user may never have seen a twin's file, so messages do not cite its lines."""
        return bool(self.twin_files)

    def translated(
        self, content: dict[str, Any], origins: Mapping[tuple[object, ...], tuple[object, ...]]
    ) -> ConfigFile:
        """Return a file with translated content, whose line numbers still refer to this file.

        This is for the files of other tools, whose keys are translated to kubedrill's.

        Args:
            origins: {path in the new content: path in this file}.
        """
        file = ConfigFile(self.name, content, self._root, is_kubeadms=self.is_kubeadms)
        file._origins = origins
        file.twin_files = self.twin_files
        return file

    def without_origin(self, name: str) -> ConfigFile:
        """Return the same content under another name, and without lines to which to point."""
        return ConfigFile(name, self.content, None, is_kubeadms=self.is_kubeadms)

    def at_line(self, path: Sequence[object], text: str) -> str:
        """Return a message about a key, prefixed with its line if it has one."""
        line = self.line(path)
        return f"line {line}: {text}" if line else text

    def locate(self, path: Sequence[object]) -> str:
        """Return 'FILE, line N' for a key. The directory is omitted, since reports keep this."""
        if self._root is None:
            return self.name
        return f"{Path(self.name).name}, line {self.line(path) or 1}"

    def format_remark(self, path: Sequence[object], text: str) -> str:
        """Return a message about a key, prefixed with its location unless the file is generated."""
        return text if self.is_from_twin else f"{self.locate(path)}: {text}"

    def line(self, path: Sequence[object]) -> int | None:
        """Return the line of a key, or else of the closest key above it.

        Returns:
            None if the file lacks even the first key of the path.
        """
        line = None
        node = self._root
        for key in self._find_original_path(path):
            children: dict[object, tuple[int, yaml.Node]] = {}
            for child_key, child_line, child in _list_children(node):
                children[normalize_key(child_key)] = (child_line, child)
                if child_key == key:  # the exact spelling wins over similar ones
                    break
            if normalize_key(key) not in children:
                break
            line, node = children[normalize_key(key)]
        return line

    def _find_original_path(self, path: Sequence[object]) -> Sequence[object]:
        """Return the path that a key had before the file was translated."""
        # Find the longest prefix of the path whose origin is known.
        for length in range(len(path), 0, -1):
            origin = self._origins.get(tuple(path[:length]))
            if origin is not None:
                return (*origin, *path[length:])
        return path


def read(config: Path, prepared: Callable[[str], str] = str) -> ConfigFile:
    """Read a file, or standard input if its name is '-'.

    Args:
        prepared: transforms the text before it is parsed, for example to expand variables. It must
            keep the line numbers. The default changes nothing.
    """
    name, text = _read_text(config)
    text = prepared(text)
    file_kinds.require_no_cluster_api(name, text)
    is_kubeadms = bool(_KUBEADM_API_VERSION.search(text)) and not _SIGN_OF_KIND_TOOL.search(text)
    root, content = _parse_or_explain(name, text, is_kubeadms=is_kubeadms)
    advice = ["write lines such as 'workers: 3'; docs/configuration.md lists the keys"]
    return _build_file(name, text, root, content, advice, is_kubeadms=is_kubeadms)


def read_other(file: Path, advice: Sequence[str]) -> ConfigFile:
    """Read a file that describes no cluster. `advice` goes with an error in its syntax."""
    name, text = _read_text(file)
    try:
        root, content = _parse(text, is_kubeadms=False)
    except _SYNTAX_ERRORS as error:
        evidence = _explain_syntax_error(error, text)
        raise InvalidSpec(f"{name} is not YAML", evidence=evidence, todo=advice) from error
    return _build_file(name, text, root, content, advice, is_kubeadms=False)


def _read_text(config: Path) -> tuple[str, str]:
    """Return a file's name for messages, and its text."""
    is_stdin = str(config) == "-"
    name = "standard input" if is_stdin else str(config)
    try:
        data = sys.stdin.buffer.read() if is_stdin else expand_home(config).read_bytes()
    except OSError as error:
        raise InvalidSpec(f"cannot read the configuration {name}", evidence=[str(error)]) from error
    return name, _MARKDOWN_FENCES.sub("", decode_text(data, name))


def _build_file(
    name: str,
    text: str,
    root: yaml.Node | None,
    content: object,
    advice: Sequence[str],
    *,
    is_kubeadms: bool,
) -> ConfigFile:
    if content is None:  # an empty file is valid: every key is optional
        return ConfigFile(name, {}, None)
    if not isinstance(content, dict) or not all(isinstance(key, str) for key in content):
        hints = list(_find_missing_spaces(text.splitlines()))
        raise InvalidSpec(
            f"{name} does not contain keys and values",
            evidence=hints or [f"its content is a YAML {type(content).__name__}"],
            todo=advice,
        )
    return ConfigFile(name, content, root, is_kubeadms=is_kubeadms)


def _parse_or_explain(name: str, text: str, *, is_kubeadms: bool) -> tuple[yaml.Node | None, Any]:
    """Return a file's YAML tree and content, or raise InvalidSpec with the most helpful reason."""
    try:
        return _parse(text, is_kubeadms=is_kubeadms)
    except _SYNTAX_ERRORS as error:
        file_kinds.require_no_template(name, text)
        if not is_kubeadms:
            file_kinds.require_no_manifests(name, text)
        evidence = _explain_syntax_error(error, text, is_secret=is_kubeadms)
        raise InvalidSpec(f"{name} is not YAML", evidence=evidence) from error


def _blank_unless_quoted(match: re.Match[str]) -> str:
    return match["quoted"] or " " * len(match[0])


def _parse(text: str, *, is_kubeadms: bool) -> tuple[yaml.Node | None, Any]:
    """Return the tree of a YAML text, which knows the lines, and its content."""
    text = _SPACING.sub(_blank_unless_quoted, text)
    root: yaml.Node | None
    loader: _Loader
    if is_kubeadms:
        loader = _TypedLoader(text)
        root = _join_by_kind(text)
    else:
        loader = _Loader(text)
        problem = "a second configuration begins here; write it to a file of its own"
        root = only_document(loader, problem)
    content = None if root is None else loader.construct_document(root)
    return root, content


def _join_by_kind(text: str) -> yaml.MappingNode:
    """Return one mapping with each document of kubeadm's under its kind."""
    pairs = []
    for document in _unpack_config_maps(yaml.compose_all(text, _TypedLoader)):
        kinds = [value for key, _, value in _list_children(document) if key == "kind"]
        if not kinds:
            raise yaml.composer.ComposerError(
                None, None, "this document has no kind", document.start_mark
            )
        pairs.append((kinds[0], document))
    return yaml.MappingNode("tag:yaml.org,2002:map", pairs)


def _unpack_config_maps(documents: Iterable[yaml.Node]) -> Iterator[yaml.Node]:
    """Yield documents. Replace ConfigMaps, and lists of them, with the documents that they hold."""
    for document in documents:
        fields = {key: value for key, _, value in _list_children(document)}
        kind = fields["kind"].value if "kind" in fields else ""
        if kind == "List" and isinstance(fields.get("items"), yaml.SequenceNode):
            yield from _unpack_config_maps(fields["items"].value)
        elif kind == "ConfigMap":
            for key, line, value in _list_children(fields.get("data")):
                if key in _CONFIG_MAP_KEYS:
                    # Pad with empty lines, so that line numbers refer to the outer file.
                    text = "\n" * line + str(value.value)
                    yield from _unpack_config_maps(yaml.compose_all(text, _TypedLoader))
        elif document.tag != _NULL_TAG:
            yield document


def only_document(loader: yaml.SafeLoader, problem: str) -> yaml.Node | None:
    """Return the root node of the only non-empty YAML document; None if there is none.

    Raises:
        yaml.YAMLError: the text is not YAML, or has a second document. `problem` is the message for
            the latter.
    """
    documents = []
    while loader.check_node():
        node = loader.get_node()
        if node is not None and node.tag != _NULL_TAG:
            documents.append(node)
    if len(documents) > 1:
        raise yaml.composer.ComposerError(None, None, problem, documents[1].start_mark)
    return documents[0] if documents else None


def decode_text(data: bytes, name: str) -> str:
    """Return the text of a YAML or JSON file. Raise InvalidSpec if it is in no Unicode encoding."""
    # YAML (section 5.2 of its specification) detects the encoding from the first bytes in the same
    # way as JSON.
    encoding = json.detect_encoding(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        readable_text = data[: error.start].decode(encoding, errors="replace")
        line = max(len(readable_text.splitlines()), 1)
        raise InvalidSpec(
            f"{name} is not YAML",
            evidence=[f"line {line}: this is not text in {encoding.removesuffix('-sig').upper()}"],
            todo=["save the file as UTF-8 in your editor"],
        ) from error


def _explain_syntax_error(error: Exception, text: str, *, is_secret: bool = False) -> list[str]:
    """Return where and why a text is not YAML.

    Args:
        is_secret: quote no line, because the text may hold a token.
    """
    if isinstance(error, yaml.reader.ReaderError):
        line = text.count("\n", 0, error.position) + 1
        return [f"line {line}: the character U+{error.character:04X} is not allowed"]
    if not isinstance(error, yaml.MarkedYAMLError) or error.problem_mark is None:
        return str(error).splitlines()
    lines = text.splitlines()
    index = error.problem_mark.line  # PyYAML counts lines from 0
    first_index = error.context_mark.line if error.context_mark else index
    hints = list(_find_missing_spaces(lines[: index + 1], first_index))
    if hints and not is_secret:
        return hints
    wrong_line = lines[index] if index < len(lines) else ""
    is_tab_indented = wrong_line.strip(" ").startswith("\t")
    problem = "indent with spaces, not with a tab" if is_tab_indented else error.problem
    if is_secret or not wrong_line.strip():
        return [yaml_errors.hide_values(f"line {index + 1}: {problem}")]
    return [f"line {index + 1}: {problem}: {wrong_line.strip()}"]


def _find_missing_spaces(lines: Sequence[str], first: int = 0) -> Iterator[str]:
    """Yield an error for each line such as 'workers:3', in which YAML sees no key."""
    for number, line in enumerate(lines[first:], first + 1):
        match = _KEY_WITHOUT_SPACE.fullmatch(line)
        if match:
            key, value = match.groups()
            yield f"line {number}: write a colon and a space: '{key}: {value.strip()}'"


def _list_children(node: yaml.Node | None) -> Iterator[tuple[object, int, yaml.Node]]:
    """Yield the key, the line and the node of each value in a mapping or a list."""
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield key.value, key.start_mark.line + 1, value
    elif isinstance(node, yaml.SequenceNode):
        for index, item in enumerate(node.value):
            yield index, item.start_mark.line + 1, item
            # Also yield an item under its `name`, so that a path can name one of kubeadm's flags.
            for field, line, field_value in _list_children(item):
                if field == "name":
                    yield field_value.value, line, item


def normalize_key(key: object) -> str:
    """Return the same text for all spellings of a key, such as control_planes and controlPlanes."""
    return re.sub(r"[-_\s]", "", str(key)).lower()
