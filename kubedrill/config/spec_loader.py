"""Build a cluster's `ClusterSpec` from the `--config` file and command-line flags."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.config import config_file, foreign, network_plugin
from kubedrill.config.component_settings import Imported
from kubedrill.config.config_file import ConfigFile
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.spec import ClusterSpec, key_of, load_mapping
from kubedrill.errors import InvalidSpec


def load(
    config: Path | None, flags: Mapping[str, Any], say: Callable[[str], None] = lambda _: None
) -> ClusterSpec:
    """Read a configuration, and let flags override it.

    Args:
        config: the path of the file or the twin's directory; None for flags alone.
        flags: values by setting or field name. None means that the flag was not given.
        say: shows a message to the user, such as a setting that was left out.
    """
    from_flags = {key_of(key): value for key, value in flags.items() if value is not None}
    file = None if config is None else _read(config, from_flags, say)
    from_file = {key_of(key): value for key, value in file.content.items()} if file else {}
    if "kubernetes" in from_flags and file and file.is_kubeadms:
        # The user overrides the version, so forget which one the kubeadm file names.
        from_file["imported"].pop("kubernetes", None)
    directory = _find_directory(config, file)
    _anchor_plugin_paths(from_file, directory)
    _anchor_plugin_paths(from_flags, Path())

    def find_line(path: Sequence[object]) -> int | None:
        # A value that came from a flag has no line in the file.
        return file.line(path) if file and path[0] not in from_flags else None

    source = _name_sources(config, file, has_flags=bool(from_flags))
    spec = load_mapping(_merge(from_file, from_flags), source=source, line=find_line)
    if isinstance(spec.network, NetworkPlugin):
        spec = spec.model_copy(update={"network": network_plugin.with_digest(spec.network)})
    if _has_component_settings(spec):
        spec = _adapt_component_settings(spec, file, directory, say)
    return spec


def _has_component_settings(spec: ClusterSpec) -> bool:
    """Return whether the user has customized Kubernetes components, or imported a configuration."""
    return bool(
        spec.extra_args or spec.extra_volumes or spec.patches or spec.imported != Imported()
    )


def _find_directory(config: Path | None, file: ConfigFile | None) -> Path:
    """Return the directory in which the relative paths of a configuration begin."""
    if config is None or file is None:
        return Path()
    return config.expanduser() if file.is_from_twin else config.expanduser().parent


def _anchor_plugin_paths(settings: dict[str, Any], directory: Path) -> None:
    if "network" in settings:
        settings["network"] = network_plugin.make_paths_absolute(settings["network"], directory)


def _merge(from_file: Mapping[str, Any], from_flags: Mapping[str, Any]) -> dict[str, Any]:
    """Let flags override a file. Below `hostCluster` and `network`, they override single keys."""
    settings = {**from_file, **from_flags}
    for key in ("hostCluster", "network"):
        if isinstance(from_file.get(key), Mapping) and isinstance(from_flags.get(key), Mapping):
            settings[key] = {**from_file[key], **from_flags[key]}
    return settings


def _name_sources(config: Path | None, file: ConfigFile | None, *, has_flags: bool) -> str:
    """Say where the settings come from: 'cluster.yaml and the flags'."""
    if file is None:
        return "the flags"
    name = str(config) if file.is_from_twin else file.name
    return f"{name} and the flags" if has_flags else name


def _adapt_component_settings(
    spec: ClusterSpec, file: ConfigFile | None, directory: Path, say: Callable[[str], None]
) -> ClusterSpec:
    """Load the files that flags refer to, adapt unsafe settings, and report the changes."""
    # Imported late to save time, since few configurations need these modules.
    from kubedrill.config.adapting import anonymous_health, cautions, component_files, twin_edits

    if file:
        spec = component_files.load_referenced_files(spec, file, directory)
    spec = anonymous_health.allow_health_checks(spec)
    spec = cautions.add_warnings(spec)
    hand_edits = twin_edits.describe_edits(spec.imported, spec.node_keys())
    for remark in (*spec.imported.changes, *hand_edits):
        say(remark)
    return spec


def _read(config: Path, flags: Mapping[str, Any], say: Callable[[str], None]) -> ConfigFile:
    """Return a file, or the directory of a twin, with the keys of kubedrill."""
    if config.expanduser().is_dir():
        from kubedrill.config.twins import twin_settings

        return twin_settings.read(config.expanduser(), flags)
    file = config_file.read(config, prepared=foreign.expand_k3d_variables)
    # These two keys identify the twin.yaml in a twin's directory.
    if {"format", "source"} <= file.content.keys():
        todo = [f"name its directory: --config {config.parent}"]
        raise InvalidSpec(f"{file.name} is only one file of a saved twin", todo=todo)
    if not file.content:
        say(f"{file.name} is empty, so it changes no setting")
    return foreign.translate_file(file, say)
