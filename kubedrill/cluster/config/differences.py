"""Describe how the requested settings of a cluster differ from its current ones."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import yaml

# No file of kubeadm has these, or else a twin describes them in lines of their own.
_NOT_OVERRIDES = ("name", "provider", "hostCluster", "vm", "controlPlanes", "workers", "network")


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


def describe_overrides(
    source: Mapping[str, Any], chosen: Mapping[str, Any], path: str = ""
) -> list[str]:
    """Return a line for each setting of a real cluster to which the user gives another value.

    That value is not named, since it may be a secret.
    """
    lines = []
    for key, value in chosen.items():
        inner_path = f"{path}.{key}" if path else key
        original = source.get(key)
        if inner_path in _NOT_OVERRIDES:
            continue
        if isinstance(value, Mapping):
            section = original if isinstance(original, Mapping) else {}
            lines += describe_overrides(section, value, inner_path)
        elif _format_value(original, inner_path) != _format_value(value, inner_path):
            described = _format_value(original, inner_path)
            lines.append(f"your flag overrides {inner_path}, which was {described}")
    return lines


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
