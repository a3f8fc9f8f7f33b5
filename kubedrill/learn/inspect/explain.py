"""Look up explanations of the flags and configuration fields of Kubernetes components.

The texts are in explanations.toml, by component, then 'flags' or 'fields', then name.
"""

from __future__ import annotations

import functools
import json
import tomllib
from importlib import resources
from typing import Any

from kubedrill.learn.inspect import parse


@functools.cache
def _load_explanations() -> dict[str, dict[str, dict[str, str]]]:
    return tomllib.loads((resources.files(__package__) / "explanations.toml").read_text())


def flag(component: str, name: str) -> str:
    """Return what a flag of a component does and why it matters; '' if there is no such text."""
    component_flags = _load_explanations().get(component, {}).get("flags", {})
    common_flags = _load_explanations()["common"]["flags"]
    return component_flags.get(name) or common_flags.get(name, "")


def fields(component: str) -> dict[str, str]:
    """Return the explanation of each configuration field. Names have a dot between levels."""
    return _load_explanations().get(component, {}).get("fields", {})


def value(content: Any, field: str) -> str | None:
    """Return the value of a field in a parsed configuration as text; None if it is missing.

    Args:
        field: a dotted path, matched without regard to case. A key may itself contain dots, as the
            names of containerd's plugins do, so the path cannot simply be split.
    """
    if not isinstance(content, dict):
        return None
    if any(key.lower() == field.lower() for key in content):
        field_value = parse.read_field(content, field)
        return field_value if isinstance(field_value, str) else json.dumps(field_value)
    for key, inner_content in content.items():
        prefix = f"{key}."
        if field.lower().startswith(prefix.lower()):
            text = value(inner_content, field[len(prefix) :])
            if text is not None:
                return text
    return None
