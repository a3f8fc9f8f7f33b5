"""Read the YAML that a program wrote: kubeadm, the API server or kubedrill.

What people write goes through `documents`, which has limits and explains errors.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import yaml

# libyaml is many times faster than PyYAML's own parser, and kubectl's parser is a port of it.
if TYPE_CHECKING or not hasattr(yaml, "CSafeLoader"):
    from yaml import SafeLoader as FastLoader
else:
    from yaml import CSafeLoader as FastLoader

__all__ = ["FastLoader", "load", "load_all"]


def load(text: str) -> Any:
    return yaml.load(text, FastLoader)


def load_all(text: str) -> Iterator[Any]:
    return yaml.load_all(text, FastLoader)
