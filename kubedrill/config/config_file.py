"""Read a configuration file: YAML in any Unicode encoding,
whose values stay text as the user wrote them.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from kubedrill.config import file_kinds
from kubedrill.errors import InvalidSpec

# Spaces that word processors, web pages and Chinese keyboards insert. YAML takes them for letters.
_ODD = "\u00a0\u2000-\u200a\u202f\u205f\u3000"
# Quoted text, which is kept; else such spaces where YAML wants real ones: before a key, after ':',
# and at the end of a line. PyYAML refuses tabs at the last two places, though YAML allows them.
_SPACING = re.compile(
    rf"""("(?:\\.|[^"\\\n])*"|'[^'\n]*')"""
    rf"""|^[ {_ODD}]*[{_ODD}][ {_ODD}]*|(?<=[-:,{{\[])[ \t{_ODD}]+|(?<![ \t{_ODD}])[ \t{_ODD}]+(?=[#\r]|$)""",  # noqa: E501
    re.MULTILINE,
)
_NO_SPACE = re.compile(r"\s*([A-Za-z][\w-]*)(?::|\s*：\s*)([^\s/].*)")
# The lines that enclose a block of code in Markdown, which people copy along.
_FENCES = re.compile(r"\A```\w*|^```\s*\Z", re.MULTILINE)
# A document of kubeadm, also inside a ConfigMap. Files of kind hold such documents, too.
_KUBEADM = re.compile(
    r"""apiVersion["']?\s*:\s*["']?(kubeadm|kubelet\.config|kubeproxy\.config)\.k8s\.io/"""
)
_KIND = re.compile(r"kind\.(x-k8s|sigs\.k8s)\.io|kubeadmConfigPatches")
# The keys of a ConfigMap in which kubeadm keeps its documents.
_IN_CONFIG_MAPS = ("ClusterConfiguration", "kubelet", "config.conf")
_TAGS = ("tag:yaml.org,2002:null", "tag:yaml.org,2002:merge")


class _Loader(yaml.SafeLoader):
    """YAML loader that returns scalars as text, and rejects a mapping with the same key twice.

    YAML takes 1.40 for the number 1.4, and `on` for true. The configuration knows the type of each
    key, so it converts the text itself. PyYAML would silently use one of two values with the same
    key, which the specification forbids.
    """

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Return the mapping, or raise an error if a key appears twice."""
        keys = [key.value for key, _ in node.value if isinstance(key, yaml.ScalarNode)]
        for key, _ in node.value:
            if isinstance(key, yaml.ScalarNode) and key.value != "<<" and keys.count(key.value) > 1:
                raise yaml.constructor.ConstructorError(
                    None, None, f"the key '{key.value}' appears twice", key.start_mark
                )
        return super().construct_mapping(node, deep)

    def construct_scalar(self, node: yaml.ScalarNode | yaml.MappingNode) -> Any:
        """Return the text. Without quotes, an odd space around it does not belong to it."""
        text = super().construct_scalar(node)
        return text.strip() if isinstance(node, yaml.ScalarNode) and node.style is None else text


_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag in _TAGS]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


class _TypedLoader(_Loader):
    """YAML loader that knows numbers and truth values, which Kubernetes' own files need."""


_TypedLoader.yaml_implicit_resolvers = {
    first: [
        (tag, pattern) for tag, pattern in resolvers if not tag.endswith(("timestamp", "value"))
    ]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


class ConfigFile:
    """Keys and values of a configuration file, and their lines.

    kubeadm's documents are under their kinds.
    """

    def __init__(
        self,
        name: str,
        content: dict[str, Any],
        root: yaml.Node | None,
        *,
        is_kubeadms: bool = False,
    ) -> None:
        self.name, self.content, self._root, self.is_kubeadms = name, content, root, is_kubeadms
        self._origins: Mapping[tuple[object, ...], tuple[object, ...]] = {}
        # kubedrill has written the file of a twin, and the user may never see it.
        self.is_twins = False

    def translated(
        self, content: dict[str, Any], origins: Mapping[tuple[object, ...], tuple[object, ...]]
    ) -> ConfigFile:
        """Return other content with the lines of this file.

        `origins` has the path of a new key in this file.
        """
        other = ConfigFile(self.name, content, self._root, is_kubeadms=self.is_kubeadms)
        other._origins = origins
        other.is_twins = self.is_twins
        return other

    def locate(self, path: Sequence[object]) -> str:
        """Return 'FILE, line N' for a key. Reports keep it, so it lacks the file's directory."""
        return f"{Path(self.name).name}, line {self.line(path) or 1}"

    def remark(self, path: Sequence[object], text: str) -> str:
        """Return a remark about a key, after its place in a file that the user wrote."""
        return text if self.is_twins else f"{self.locate(path)}: {text}"

    def line(self, path: Sequence[object]) -> int | None:
        """Return the line of a key, or of the closest key above it;
        None if the file has not even the first one.
        """
        for length in range(len(path), 0, -1):
            if (origin := self._origins.get(tuple(path[:length]))) is not None:
                path = (*origin, *path[length:])
                break
        line, node = None, self._root
        for part in path:
            below = {_plain(key): (where, value) for key, where, value in _children(node)}
            if _plain(part) not in below:
                break
            line, node = below[_plain(part)]
        return line


def read(config: Path, prepared: Callable[[str], str] = str) -> ConfigFile:
    """Read a file, or standard input if its name is '-'.

    Args:
        prepared: returns the text that is parsed, given that of the file. It has the same lines.
    """
    name = "standard input" if str(config) == "-" else str(config)
    try:
        data = sys.stdin.buffer.read() if str(config) == "-" else config.expanduser().read_bytes()
    except OSError as error:
        raise InvalidSpec(f"cannot read the configuration {name}", evidence=[str(error)]) from error
    text = prepared(_FENCES.sub("", decoded(data, name)))
    file_kinds.require_no_cluster_api(name, text)
    is_kubeadms = bool(_KUBEADM.search(text)) and not _KIND.search(text)
    try:
        spaced = _SPACING.sub(lambda found: found[1] or " " * len(found[0]), text)
        loader = (_TypedLoader if is_kubeadms else _Loader)(spaced)
        second = "a second configuration begins here; write it to a file of its own"
        root = _join_by_kind(spaced) if is_kubeadms else only_document(loader, second)
        content = None if root is None else loader.construct_document(root)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        # The last two: `!!int x`, and thousands of brackets.
        file_kinds.require_no_template(name, text)
        if not is_kubeadms:
            file_kinds.require_no_manifests(name, text)
        evidence = _explained(error, text, is_secret=is_kubeadms)
        raise InvalidSpec(f"{name} is not YAML", evidence=evidence) from error
    if content is None:  # an empty file is valid: every key is optional
        return ConfigFile(name, {}, None)
    if not isinstance(content, dict) or not all(isinstance(key, str) for key in content):
        raise InvalidSpec(
            f"{name} does not contain keys and values",
            evidence=[*_without_space(text.splitlines())]
            or [f"its content is a YAML {type(content).__name__}"],
            todo=["write lines such as 'workers: 3'; docs/configuration.md lists the keys"],
        )
    return ConfigFile(name, content, root, is_kubeadms=is_kubeadms)


def _join_by_kind(text: str) -> yaml.MappingNode:
    """Return one mapping with each document of kubeadm's under its kind."""
    pairs = []
    for document in _unpack(yaml.compose_all(text, _TypedLoader)):
        kinds = [value for key, _, value in _children(document) if key == "kind"]
        if not kinds:
            raise yaml.composer.ComposerError(
                None, None, "this document has no kind", document.start_mark
            )
        pairs.append((kinds[0], document))
    return yaml.MappingNode("tag:yaml.org,2002:map", pairs)


def _unpack(documents: Iterable[yaml.Node]) -> Iterator[yaml.Node]:
    """Yield documents, but in place of ConfigMaps and lists of them, those that they hold."""
    for document in documents:
        fields = {key: value for key, _, value in _children(document)}
        kind = fields["kind"].value if "kind" in fields else ""
        if kind == "List" and isinstance(fields.get("items"), yaml.SequenceNode):
            yield from _unpack(fields["items"].value)
        elif kind == "ConfigMap":
            for key, line, value in _children(fields.get("data")):
                if key in _IN_CONFIG_MAPS:  # the empty lines give each field its line in the file
                    yield from _unpack(
                        yaml.compose_all("\n" * line + str(value.value), _TypedLoader)
                    )
        elif document.tag != _TAGS[0]:
            yield document


def only_document(loader: yaml.SafeLoader, problem: str) -> yaml.Node | None:
    """Return the only document of a file. Others may be empty, as after a last line '---'.

    Raises:
        yaml.YAMLError: the text is not YAML, or has two documents; then `problem` says what the
            second one is.
    """
    found = []
    while loader.check_node():
        node = loader.get_node()
        if node is not None and node.tag != _TAGS[0]:
            found.append(node)
    if len(found) > 1:
        raise yaml.composer.ComposerError(None, None, problem, found[1].start_mark)
    return found[0] if found else None


def decoded(data: bytes, name: str) -> str:
    """Return the text of a YAML or JSON file. Raise InvalidSpec if it is in no Unicode encoding."""
    # The first bytes tell which Unicode encoding it is, in YAML (section 5.2 of its specification)
    # as in JSON.
    encoding = json.detect_encoding(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = len(data[: error.start].decode(encoding, errors="replace").splitlines() or [""])
        raise InvalidSpec(
            f"{name} is not YAML",
            evidence=[f"line {line}: this is not text in {encoding.removesuffix('-sig').upper()}"],
            todo=["save the file as UTF-8 in your editor"],
        ) from error


def _explained(error: Exception, text: str, *, is_secret: bool = False) -> list[str]:
    """Return where and why a text is no YAML.

    No line of a secret one is quoted: it may hold a token.
    """
    if isinstance(error, yaml.reader.ReaderError):
        line = text.count("\n", 0, error.position) + 1
        return [f"line {line}: the character U+{error.character:04X} is not allowed"]
    if not isinstance(error, yaml.MarkedYAMLError) or error.problem_mark is None:
        return str(error).splitlines()
    lines, mark = text.splitlines(), error.problem_mark
    first = error.context_mark.line if error.context_mark else mark.line
    if not is_secret and (hints := [*_without_space(lines[: mark.line + 1], first)]):
        return hints
    written = lines[mark.line] if mark.line < len(lines) else ""
    problem = (
        "indent with spaces, not with a tab"
        if written.strip(" ").startswith("\t")
        else error.problem
    )
    return [
        f"line {mark.line + 1}: {problem}"
        + (f": {written.strip()}" if written.strip() and not is_secret else "")
    ]


def _without_space(lines: Sequence[str], first: int = 0) -> Iterator[str]:
    """Yield an error for each line such as 'workers:3', in which YAML sees no key."""
    for number, line in enumerate(lines[first:], first + 1):
        if found := _NO_SPACE.fullmatch(line):
            yield f"line {number}: write a colon and a space: '{found[1]}: {found[2].strip()}'"


def _children(node: yaml.Node | None) -> Iterator[tuple[object, int, yaml.Node]]:
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield key.value, key.start_mark.line + 1, value
    elif isinstance(node, yaml.SequenceNode):
        for number, value in enumerate(node.value):
            yield number, value.start_mark.line + 1, value
            # kubeadm's flags are a list, in which each has a name.
            yield from (
                (name.value, line, value) for key, line, name in _children(value) if key == "name"
            )


def _plain(key: object) -> str:
    """Return a key without what differs between spellings of a setting: control_planes,
    controlPlanes.
    """
    return re.sub(r"[-_\s]", "", str(key)).lower()
