"""Load settings as plain values, or as YAML nodes that know their lines.

Each function takes the `Allowance` of the file that holds the text, and raises `Unreadable`.
"""

import base64
import tomllib
from collections import Counter
from collections.abc import Callable
from typing import Any

import yaml

from kubedrill.system.documents.limits import Allowance, Malformed
from kubedrill.system.documents.measuring import explaining_errors, measure
from kubedrill.system.documents.reading import require_unicode
from kubedrill.system.generated_yaml import FastLoader

_NULL_TAG = "tag:yaml.org,2002:null"
_MERGE_TAG = "tag:yaml.org,2002:merge"


def _select_resolvers(is_wanted: Callable[[str], bool]) -> dict[Any, Any]:
    """Return some of the rules by which PyYAML guesses the type (the tag) of a scalar."""
    selected = {}
    for first_character, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items():
        selected[first_character] = [(tag, pattern) for tag, pattern in resolvers if is_wanted(tag)]
    return selected


class TypedLoader(FastLoader):
    """Reads numbers and booleans, which Kubernetes' own files need. Dates stay text."""

    yaml_implicit_resolvers = _select_resolvers(
        lambda tag: not tag.endswith(("timestamp", "value"))
    )

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        """Return a value that JSON can hold, since settings are stored and compared as JSON."""
        try:
            if node.tag.endswith(":binary"):
                return base64.b64decode(self.construct_yaml_str(node)).decode()
            if node.tag.endswith(":timestamp"):
                return self.construct_yaml_str(node)
            if node.tag.endswith((":set", ":omap", ":pairs")):
                raise ValueError
            return super().construct_object(node, deep)
        except ValueError, LookupError:  # also PyYAML's answers to `!!int x` and `!!bool x`
            problem = f"this value cannot be read as {node.tag.rpartition(':')[2]}"
            raise yaml.constructor.ConstructorError(None, None, problem, node.start_mark) from None


class SettingsLoader(TypedLoader):
    """Refuses a key that appears twice, of which PyYAML would silently keep the last value."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        pairs = node.value if isinstance(node, yaml.MappingNode) else []
        keys = [key for key, _ in pairs if isinstance(key, yaml.ScalarNode)]
        counts = Counter(key.value for key in keys)
        for key in keys:
            if counts[key.value] > 1 and key.value != "<<":  # YAML's merge key may be repeated
                raise yaml.constructor.ConstructorError(
                    None, None, f"the key '{key.value}' appears twice", key.start_mark
                )
        return super().construct_mapping(node, deep)

    def construct_scalar(self, node: yaml.ScalarNode | yaml.MappingNode) -> Any:
        """Return a scalar's text. Unicode spaces around an unquoted scalar are stripped."""
        text = super().construct_scalar(node)
        is_unquoted = isinstance(node, yaml.ScalarNode) and not node.style
        return text.strip() if is_unquoted else text


class TextLoader(SettingsLoader):
    """Returns scalars as text, for a validation that knows the type of each key.

    Plain YAML reads 1.40 as the number 1.4, and `on` as true.
    """

    yaml_implicit_resolvers = _select_resolvers(lambda tag: tag in (_NULL_TAG, _MERGE_TAG))


def compose(
    text: str, allowance: Allowance, loader: type[TypedLoader] = TypedLoader
) -> list[yaml.Node]:
    """Return the root node of each document that is not empty."""
    parser = measure(text, allowance)
    composer = type(
        "Composer", (parser,), {"yaml_implicit_resolvers": loader.yaml_implicit_resolvers}
    )
    with explaining_errors(text, allowance.name):
        return [node for node in yaml.compose_all(text, composer) if node.tag != _NULL_TAG]


def construct(node: yaml.Node, name: str, loader: type[TypedLoader] = TypedLoader) -> Any:
    """Return the value of a node from `compose`."""
    with explaining_errors("", name):
        return loader("").construct_document(node)


def load_all(text: str, allowance: Allowance, loader: type[TypedLoader] = TypedLoader) -> list[Any]:
    """Return the documents that are not empty."""
    return [construct(node, allowance.name, loader) for node in compose(text, allowance, loader)]


def load(text: str, allowance: Allowance, loader: type[TypedLoader] = TypedLoader) -> Any:
    """Return the only document; None if there is none."""
    node = select_only(compose(text, allowance, loader), allowance.name)
    return None if node is None else construct(node, allowance.name, loader)


def select_only(nodes: list[yaml.Node], name: str) -> yaml.Node | None:
    if len(nodes) > 1:
        why = "a second configuration begins here; write it to a file of its own"
        raise Malformed(name, nodes[1].start_mark.line + 1, why)
    return nodes[0] if nodes else None


def load_toml(text: str, name: str) -> dict[str, Any]:
    require_unicode(text, name, comment_signs="#")
    try:
        return tomllib.loads(text)
    except ValueError as error:
        raise Malformed(name, 0, f"not TOML: {error}") from None
    except RecursionError:
        raise Malformed(name, 0, "nested too deeply") from None
