"""Make the configuration of a cluster from a file and from flags."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.config import config_file, foreign, network_plugin
from kubedrill.config.component_settings import Imported
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.spec import ClusterSpec, key_of, load_mapping
from kubedrill.errors import InvalidSpec


def load(
    config: Path | None, flags: Mapping[str, Any], say: Callable[[str], None] = lambda _: None
) -> ClusterSpec:
    """Read a saved twin, or a file of kubedrill, kubeadm, kind, k3d or minikube,
    and let flags override it.

    Args:
        flags: values by alias or by name of the field. None means that the flag was not given.
    """
    flagged = {key_of(key): value for key, value in flags.items() if value is not None}
    file = None if config is None else _read(config, flagged, say)
    given = {key_of(key): value for key, value in file.content.items()} if file else {}
    # The user's own choice is no substitute.
    if "kubernetes" in flagged and file and file.is_kubeadms:
        given["imported"].pop("kubernetes", None)
    if isinstance(host := given.get("hostCluster"), Mapping) and "hostCluster" in flagged:
        flagged["hostCluster"] = {**host, **flagged["hostCluster"]}  # one flag for each of its keys
    directory = _find_directory(config, file)
    _merge_networks(given, flagged, directory)
    sources = []
    if file:
        sources.append(str(config) if file.is_twins else file.name)
    if not file or flagged:
        sources.append("the flags")

    def line(path: Sequence[object]) -> int | None:
        return file.line(path) if file and path[0] not in flagged else None

    spec = load_mapping({**given, **flagged}, source=" and ".join(sources), line=line)
    if isinstance(spec.network, NetworkPlugin):
        spec = spec.model_copy(update={"network": network_plugin.with_digest(spec.network)})
    if not (spec.extra_args or spec.extra_volumes or spec.patches or spec.imported != Imported()):
        return spec
    # Few configurations need these modules.
    from kubedrill.config.adapting import anonymous_health, cautions, component_files, twin_edits

    if file:
        spec = component_files.bring_along(spec, file, directory)
    spec = cautions.add_warnings(anonymous_health.allow(spec))
    for remark in (*spec.imported.changes, *twin_edits.describe(spec.imported, spec.node_keys())):
        say(remark)
    return spec


def _find_directory(config: Path | None, file: config_file.ConfigFile | None) -> Path:
    """Return the directory in which the relative paths of a configuration begin."""
    if config is None or file is None:
        return Path()
    return config.expanduser() if file.is_twins else config.expanduser().parent


def _merge_networks(given: dict[str, Any], flagged: dict[str, Any], directory: Path) -> None:
    """Give a plugin absolute paths, and let flags override single keys of the file's plugin."""
    for settings, start in ((given, directory), (flagged, Path())):
        if "network" in settings:
            settings["network"] = network_plugin.anchor_paths(settings["network"], start)
    if isinstance(given.get("network"), Mapping) and isinstance(flagged.get("network"), Mapping):
        flagged["network"] = {**given["network"], **flagged["network"]}


def _read(
    config: Path, flagged: Mapping[str, Any], say: Callable[[str], None]
) -> config_file.ConfigFile:
    """Return a file, or the directory of a twin, with the keys of kubedrill."""
    if config.expanduser().is_dir():
        from kubedrill.config.twins import twin_settings

        return twin_settings.read(config.expanduser(), flagged)
    file = config_file.read(config, foreign.expanded)
    if {"format", "source"} <= file.content.keys():
        todo = [f"name its directory: --config {config.parent}"]
        raise InvalidSpec(f"{file.name} is only one file of a saved twin", todo=todo)
    if not file.content:
        say(f"{file.name} is empty, so it changes no setting")
    return foreign.translated(file, say)
