"""Explain flags and configuration fields of components, with the texts of explanations.toml."""

from __future__ import annotations

import functools
import json
import tomllib
from importlib import resources
from typing import Any

from kubedrill.inspect import parse


@functools.cache
def _texts() -> dict[str, dict[str, dict[str, str]]]:
    return tomllib.loads((resources.files(__package__) / "explanations.toml").read_text())


def flag(component: str, name: str) -> str:
    """Return what a flag of a component does and why it matters;
    '' if there is no text about the flag.
    """
    own = _texts().get(component, {}).get("flags", {})
    return own.get(name) or _texts()["common"]["flags"].get(name, "")


def fields(component: str) -> dict[str, str]:
    """Return {field: what the field decides} for a component's configuration,
    with a dot between levels.
    """
    return _texts().get(component, {}).get("fields", {})


def value(content: Any, field: str) -> str | None:
    """Return the value of a configuration field as text; None if the field is missing.

    Args:
        field: the name, with a dot between levels. The name of a level may contain dots, as
            containerd's plugins do.
    """
    if not isinstance(content, dict):
        return None
    if any(key.lower() == field.lower() for key in content):
        found = parse.field(content, field)
        return found if isinstance(found, str) else json.dumps(found)
    for key, inner in content.items():
        if (
            field.lower().startswith(f"{key}.".lower())
            and (found := value(inner, field[len(key) + 1 :])) is not None
        ):
            return found
    return None
