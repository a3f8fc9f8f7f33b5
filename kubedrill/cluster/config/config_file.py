"""Parse a cluster's configuration file, and remember the line of each key for error messages.

The parser forgives what copying and pasting does to a file: other Unicode encodings, unusual
spaces, and Markdown fences.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from kubedrill.cluster.config import file_kinds
from kubedrill.system.documents import loading, reading, yaml_errors
from kubedrill.system.documents.limits import Allowance, Malformed, shorten_problems
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home

# Unicode spaces that word processors, web pages and Chinese keyboards insert. YAML does not treat
# them as whitespace.
_ODD_SPACES = "\u00a0\u2000-\u200a\u202f\u205f\u3000"
_QUOTED = r'"(?:\\.|[^"\\\n])*"?' + r"|'[^'\n]*'"
# The three places in which `_parse` replaces such characters with plain spaces. In the last two it
# also replaces tabs, which YAML allows there but libyaml may refuse. Quoted text is left alone.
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
        # For the YAML that is embedded in the file's values.
        self.allowance = Allowance(name)
        self._children: dict[yaml.Node | None, dict[object, tuple[int, yaml.Node]]] = {}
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
            children = self._index_children(node)
            # The exact spelling wins over similar ones.
            child = children.get((key,)) or children.get(normalize_key(key))
            if child is None:
                break
            line, node = child
        return line

    def is_blank(self, path: Sequence[object]) -> bool:
        """Return whether a key has nothing at all after its colon, not even null or quotes."""
        node = self._root
        for key in path:
            _, node = self._index_children(node).get((key,), (0, None))
        return isinstance(node, yaml.ScalarNode) and not node.value and not node.style

    def _index_children(self, node: yaml.Node | None) -> dict[object, tuple[int, yaml.Node]]:
        """Return the line and the node of each child, under `(key,)` and the normalized key."""
        if node not in self._children:
            children = self._children[node] = {}
            for key, line, child in _list_children(node):
                children.setdefault((key,), (line, child))
                children[normalize_key(key)] = (line, child)
        return self._children[node]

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
    advice = ["write lines such as 'workers: 3'; docs/reference/configuration.md lists the keys"]
    return _build_file(name, text, root, content, advice, is_kubeadms=is_kubeadms)


def read_other(file: Path, advice: Sequence[str]) -> ConfigFile:
    """Read a file that describes no cluster. `advice` goes with an error in its syntax."""
    name, text = _read_text(file)
    try:
        root, content = _parse(name, text, is_kubeadms=False)
    except Malformed as error:
        evidence = _explain_syntax_error(error, text)
        raise InvalidSpec(f"{name} is not YAML", evidence=evidence, todo=advice) from error
    return _build_file(name, text, root, content, advice, is_kubeadms=False)


def _read_text(config: Path) -> tuple[str, str]:
    """Return a file's name for messages, and its text."""
    is_stdin = str(config) == "-"
    name = reading.STDIN if is_stdin else str(config)
    try:
        data = (
            reading.read_standard_input() if is_stdin else reading.read_bytes(expand_home(config))
        )
    except OSError as error:
        raise InvalidSpec(f"cannot read the configuration {name}", evidence=[str(error)]) from error
    return name, _MARKDOWN_FENCES.sub("", reading.decode(data))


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
        hints = shorten_problems(_find_missing_spaces(text.splitlines()))
        raise InvalidSpec(
            f"{name} does not contain keys and values",
            evidence=hints or [f"its content is a YAML {type(content).__name__}"],
            todo=advice,
        )
    return ConfigFile(name, content, root, is_kubeadms=is_kubeadms)


def _parse_or_explain(name: str, text: str, *, is_kubeadms: bool) -> tuple[yaml.Node | None, Any]:
    """Return a file's YAML tree and content, or raise InvalidSpec with the most helpful reason."""
    try:
        return _parse(name, text, is_kubeadms=is_kubeadms)
    except Malformed as error:
        file_kinds.require_no_template(name, text)
        if not is_kubeadms:
            file_kinds.require_no_manifests(name, text)
        evidence = _explain_syntax_error(error, text, is_secret=is_kubeadms)
        raise InvalidSpec(f"{name} is not YAML", evidence=evidence) from error


def _blank_unless_quoted(match: re.Match[str]) -> str:
    return match["quoted"] or " " * len(match[0])


def _parse(name: str, text: str, *, is_kubeadms: bool) -> tuple[yaml.Node | None, Any]:
    """Return the tree of a YAML text, which knows the lines, and its content."""
    text = _SPACING.sub(_blank_unless_quoted, text)
    loader = loading.SettingsLoader if is_kubeadms else loading.TextLoader
    documents = loading.compose(text, Allowance(name), loader)
    root = _join_by_kind(documents, name) if is_kubeadms else loading.select_only(documents, name)
    content = None if root is None else loading.construct(root, name, loader)
    return root, content


def _join_by_kind(documents: Iterable[yaml.Node], name: str) -> yaml.MappingNode:
    """Return one mapping with each document of kubeadm's under its kind."""
    pairs = []
    for document in _unpack_config_maps(documents, Allowance(name)):
        kinds = [value for key, _, value in _list_children(document) if key == "kind"]
        if not kinds:
            raise Malformed(name, document.start_mark.line + 1, "this document has no kind")
        pairs.append((kinds[0], document))
    return yaml.MappingNode("tag:yaml.org,2002:map", pairs)


def _unpack_config_maps(
    documents: Iterable[yaml.Node], allowance: Allowance
) -> Iterator[yaml.Node]:
    """Yield documents. Replace ConfigMaps, and lists of them, with the documents that they hold."""
    for document in documents:
        fields = {key: value for key, _, value in _list_children(document)}
        kind = fields["kind"].value if "kind" in fields else ""
        if kind == "List" and isinstance(fields.get("items"), yaml.SequenceNode):
            yield from _unpack_config_maps(fields["items"].value, allowance)
        elif kind == "ConfigMap":
            for key, line, value in _list_children(fields.get("data")):
                if key in _CONFIG_MAP_KEYS:
                    # Pad with empty lines, so that line numbers refer to the outer file.
                    text = "\n" * line + str(value.value)
                    allowance.spend(0, line)
                    yield from loading.compose(text, allowance)
        else:
            yield document


def _explain_syntax_error(error: Malformed, text: str, *, is_secret: bool = False) -> list[str]:
    """Return where and why a text is not YAML.

    Args:
        is_secret: quote no line, because the text may hold a token.
    """
    cause = error.__cause__
    if not isinstance(cause, yaml.MarkedYAMLError) or cause.problem_mark is None:
        return [f"line {error.line}: {error.why}"]
    lines = text.splitlines()
    index = cause.problem_mark.line  # PyYAML counts lines from 0
    first_index = cause.context_mark.line if cause.context_mark else index
    hints = shorten_problems(_find_missing_spaces(lines[: index + 1], first_index))
    if hints and not is_secret:
        return hints
    wrong_line = lines[index] if index < len(lines) else ""
    is_tab_indented = wrong_line.strip(" ").startswith("\t")
    problem = "indent with spaces, not with a tab" if is_tab_indented else cause.problem
    if is_secret or not wrong_line.strip():
        return [yaml_errors.hide_values(f"line {index + 1}: {problem}")]
    return shorten_problems([f"line {index + 1}: {problem}: {wrong_line.strip()}"])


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
            if isinstance(key, yaml.ScalarNode):
                yield key.value, key.start_mark.line + 1, value
    elif isinstance(node, yaml.SequenceNode):
        for index, item in enumerate(node.value):
            yield index, item.start_mark.line + 1, item
            # Also yield an item under its `name`, so that a path can name one of kubeadm's flags.
            for field, line, field_value in _list_children(item):
                if field == "name" and isinstance(field_value, yaml.ScalarNode):
                    yield field_value.value, line, item


def normalize_key(key: object) -> str:
    """Return the same text for all spellings of a key, such as control_planes and controlPlanes."""
    return re.sub(r"[-_\s]", "", str(key)).lower()
