"""Turn manifests into objects that know their file and line."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

import yaml

from kubedrill import manifest_files
from kubedrill.errors import InvalidSpec
from kubedrill.manifest_files import Manifest

if TYPE_CHECKING or not hasattr(yaml, "CSafeLoader"):
    from yaml import SafeLoader
else:
    from yaml import CSafeLoader as SafeLoader

# `helm template` writes this line before each object.
_SOURCE = "# Source: "


class _Loader(SafeLoader):
    """YAML loader for which dates, 12:30 and '=' are text, as for kubectl."""

    def construct_number(self, node: yaml.ScalarNode) -> Any:
        """Return a number, but not one of base 60."""
        if ":" in node.value:
            return node.value
        return self.construct_yaml_int(node) if node.tag.endswith("int") else self.construct_yaml_float(node)


for _tag in ("timestamp", "value"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", lambda _, node: node.value)
for _tag in ("int", "float"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", _Loader.construct_number)


class Located(dict[str, Any]):
    """A Kubernetes object from a file.

    Attributes:
        file: the path as the user wrote it, or `manifest_files.STDIN`.
        line: that of its first key, from 1.
        template: the file of a Helm chart from which it was rendered; '' if there is none.
        names_namespace: whether the file says in which namespace it is.
    """

    file, line, template, names_namespace = "", 1, "", False

    def like(self, content: dict[str, Any]) -> Located:
        """Return other content at the same place."""
        other = Located(content)
        vars(other).update(vars(self))
        return other

    def invalid(self, why: str) -> InvalidSpec:
        """Return the error for this object."""
        return InvalidSpec(f"{self.file}, line {self.line}: {why}", todo=["correct the file, or leave it out"])


def objects(manifests: Sequence[Manifest], *, but: Sequence[str] = ()) -> list[Located]:
    """Return the objects of manifests in order, with those of Lists, and without the hooks of Helm's tests.

    Args:
        but: kinds to skip. Large CustomResourceDefinitions take most of the time.

    Raises:
        InvalidSpec: an object has no name, or a tag that Kubernetes does not know.
    """
    found = []
    for manifest in manifests:
        loader, lines = _Loader(manifest.text), manifest.text.splitlines()
        try:
            while loader.check_node():
                found += [_located(loader, node, manifest.name, lines) for node in _nodes(loader.get_node(), but)]
        except yaml.YAMLError as error:
            raise manifest_files.not_yaml(manifest, error) from None
    return [one for one in found if not _is_never_installed(one)]


def _nodes(node: yaml.Node | None, but: Sequence[str]) -> Iterator[yaml.Node]:
    if node is None or node.tag.endswith(":null"):
        return
    pairs = node.value if isinstance(node, yaml.MappingNode) else ()
    keys = {key.value: value for key, value in pairs if isinstance(key, yaml.ScalarNode)}
    kind = keys["kind"].value if isinstance(keys.get("kind"), yaml.ScalarNode) else ""
    if kind == "List" or (kind.endswith("List") and "items" in keys):
        for item in keys["items"].value if isinstance(keys.get("items"), yaml.SequenceNode) else ():
            yield from _nodes(item, but)
    elif kind not in but:
        yield node


def _located(loader: _Loader, node: yaml.Node, file: str, lines: Sequence[str]) -> Located:
    made = Located()
    made.file, made.line = file, node.start_mark.line + 1
    try:
        # As for kubectl, all keys become text, and each use of an alias a copy.
        content = json.loads(json.dumps(loader.construct_document(node)))
    except (ValueError, TypeError, KeyError) as error:  # such as `!!int x` and `!!set`
        raise made.invalid(f"a value that Kubernetes cannot read: {error}") from None
    if not isinstance(content, dict) or not all(isinstance(content.get(key), str) for key in ("apiVersion", "kind")):
        raise made.invalid("no Kubernetes object: it needs apiVersion and kind")
    made.update(content)
    about = made["metadata"] if isinstance(made.get("metadata"), dict) else {}
    name = about.get("name") or about.get("generateName")
    if not isinstance(name, str):
        raise made.invalid(f"the {made['kind']} has no name")
    if re.search(r"\{\{|\$\{", f"{name} {about.get('namespace')}"):
        raise made.invalid("a template that was not rendered")
    made.names_namespace = bool(about.get("namespace"))
    for number in range(min(node.start_mark.line, len(lines)) - 1, -1, -1):
        if lines[number].startswith(_SOURCE):
            made.template = lines[number].removeprefix(_SOURCE).strip()
        if made.template or lines[number].strip()[:1] not in ("", "#"):
            break
    return made


def _is_never_installed(item: Located) -> bool:
    """Return whether an object is a hook that `helm install` does not run."""
    annotations = item["metadata"].get("annotations")
    hooks = annotations.get("helm.sh/hook") if isinstance(annotations, dict) else None
    return isinstance(hooks, str) and "install" not in hooks
