"""Describe what a command would change, for `--dry`. Imports nothing slow."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import Any

from kubedrill.cli.declaration import READS_ONLY, ByFlag
from kubedrill.terminal.program_name import CLUSTER_VARIABLE, DEFAULT_CLUSTER


def describe_change(effect: ByFlag[str], flags: Mapping[str, Any]) -> str:
    """Return the end of 'this would ...' for one call of a command; '' if the call only reads."""
    template = effect.choose(flags)
    if template == READS_ONLY:
        return ""
    return template.format_map({**flags, "cluster": _describe_cluster(flags)})


def print_config_changes(flags: Mapping[str, Any], say: Callable[[str], None]) -> None:
    """Print what a cluster would lack of the file of `--config`. Raise InvalidSpec if the file is refused."""
    if flags["config"]:
        from pathlib import Path

        from kubedrill.config import spec

        overrides = {key: flags.get(key) for key in ("control_planes", "workers", "kubernetes", "provider", "etcd")}
        spec.load(Path(flags["config"]), overrides, say)


def _describe_cluster(flags: Mapping[str, Any]) -> str:
    if (flags.get("filename") or flags.get("chart")) and "patch" in flags:
        return ", ".join(filter(None, [flags["chart"], *(flags["filename"] or ())]))
    if flags.get("context") and not flags.get("provider"):
        return f"the cluster of the context '{flags['context']}'"
    if flags.get("kubeconfig"):
        return f"the current cluster of {flags['kubeconfig']}"
    if flags.get("config") and not flags.get("name"):
        return f"the cluster of {flags['config']}"
    name = flags.get("name")
    if name is None:
        name = os.environ.get(CLUSTER_VARIABLE) or DEFAULT_CLUSTER
    return f"cluster '{name}'"
