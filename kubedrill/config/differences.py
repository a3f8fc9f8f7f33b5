"""Describe how the requested settings of a cluster differ from its current ones."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import yaml


def describe_differences(now: Any, requested: Any, path: str = "") -> Iterator[str]:
    """Yield a line for each value that differs: 'nodes.worker.memory: 1Gi now, 2Gi requested'.

    Args:
        path: the dotted key of the two values, which may be nested dicts.
    """
    if isinstance(now, dict) or isinstance(requested, dict):
        old = now or {}
        new = requested or {}
        for key in {**new, **old}:
            inner_path = f"{path}.{key}" if path else key
            yield from describe_differences(old.get(key), new.get(key), inner_path)
    elif _format_value(now, path) != _format_value(requested, path):
        yield f"{path}: {_format_value(now, path)} now, {_format_value(requested, path)} requested"


def _format_value(value: object, path: str) -> str:
    """Return a value as a configuration file has it."""
    if value in (None, (), []):
        return "not set"
    # Memory is stored in MiB.
    if isinstance(value, int) and path.endswith(".memory"):
        is_whole_gibibytes = value % 1024 == 0
        return f"{value // 1024}Gi" if is_whole_gibibytes else f"{value}Mi"
    if isinstance(value, str):
        return value or "empty"
    text = yaml.safe_dump(value, default_flow_style=True, width=1 << 20)  # never wrap
    return text.splitlines()[0]  # PyYAML may add a line with "..."
