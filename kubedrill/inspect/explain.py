"""Explain flags and configuration fields of components, with the texts of explanations.toml."""

from __future__ import annotations

import functools
import json
import tomllib
from importlib import resources
from typing import Any

from kubedrill.inspect import parse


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
    """Return the value of a configuration field as text; None if the field is missing.

    Args:
        field: the name, with a dot between levels. The name of a level may contain dots, as
            containerd's plugins do.
    """
    if not isinstance(content, dict):
        return None
    if any(key.lower() == field.lower() for key in content):
        field_value = parse.field(content, field)
        return field_value if isinstance(field_value, str) else json.dumps(field_value)
    for key, inner_content in content.items():
        prefix = f"{key}."
        if field.lower().startswith(prefix.lower()):
            text = value(inner_content, field[len(prefix) :])
            if text is not None:
                return text
    return None
