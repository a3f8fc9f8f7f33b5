"""Build a cluster's `ClusterSpec` from the `--config` file and command-line flags."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cluster.config import config_file, foreign, network_plugin
from kubedrill.cluster.config.component_settings import Imported
from kubedrill.cluster.config.config_file import ConfigFile
from kubedrill.cluster.config.differences import describe_overrides
from kubedrill.cluster.config.network_plugin import NetworkPlugin
from kubedrill.cluster.config.quantities import parse_duration
from kubedrill.cluster.config.spec import ClusterSpec, key_of, load_mapping
from kubedrill.system.documents import loading
from kubedrill.system.documents.limits import Allowance
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.paths import expand_home
from kubedrill.system.terminal.console import Detail, several

_GRACE_PERIOD_FIELD = "shutdownGracePeriod"
# The package unattended-upgrades limits systemd-logind's shutdown delay to this value, and its
# configuration file overrides the kubelet's. With a longer grace period, the kubelet then takes no
# inhibitor lock at all, and pods get no graceful shutdown (kubernetes/kubernetes issue 102818).
_LOGIND_SECONDS = 30
_SHUTDOWN_WARNING = (
    f"warning: {_GRACE_PERIOD_FIELD} above {_LOGIND_SECONDS} s does nothing on a server with "
    "unattended-upgrades; see whether `systemd-inhibit --list` names the kubelet on yours"
)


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
    try:
        return _load(config, from_flags, say)
    except InvalidSpec:
        if config is not None:
            _require_valid_if_unseen(config)
        raise


def _require_valid_if_unseen(config: Path) -> None:
    """Raise if a twin whose files the user has never seen is invalid even without their flags."""
    from kubedrill.cluster.twin.saved import twin_directory

    if not twin_directory.is_temporary(config):
        return
    try:
        _load(config, {}, say=lambda _: None)
    except InvalidSpec as error:
        context = shlex.quote(twin_directory.read(config).source)
        raise InvalidSpec(
            f"{error.what}; this is a fault of kubedrill, and not of your cluster",
            evidence=error.evidence,
            todo=[
                "save the twin, and correct it: "
                f"kubedrill up --like {shlex.quote(context)} --save DIRECTORY"
            ],
        ) from None


def _load(
    config: Path | None, from_flags: dict[str, Any], say: Callable[[str], None]
) -> ClusterSpec:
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

    settings = merge(from_file, from_flags)
    if file and file.is_kubeadms:
        from kubedrill.cluster.config.adapting import subnets

        overrides = describe_overrides(from_file, from_flags)
        settings["imported"]["changes"] = [*overrides, *settings["imported"]["changes"]]
        settings = subnets.replace_unusable(settings, from_flags)
    source = _name_sources(file, has_flags=bool(from_flags))
    spec = load_mapping(settings, source=source, line=find_line)
    _require_readable_fields(spec, source)
    if isinstance(spec.network, NetworkPlugin):
        spec = spec.model_copy(update={"network": network_plugin.with_digest(spec.network)})
    if spec.imported.edits and "extraArgs" in from_flags:  # hand edits would undo these flags
        from kubedrill.cluster.twin.saved import twin_edits

        imported = twin_edits.remove_overridden_edits(spec.imported, from_flags["extraArgs"])
        spec = spec.model_copy(update={"imported": imported})
    if _has_component_settings(spec):
        spec = _adapt_component_settings(spec, file, directory, say)
    if file and file.is_from_twin:
        from kubedrill.cluster.twin.saved import unchanged_twin

        spec = unchanged_twin.mark(spec, directory, from_flags.keys())
    return spec


def _require_readable_fields(spec: ClusterSpec, source: str) -> None:
    """Check the fields that are stored as YAML text, which `up` parses only when nodes run."""
    allowance = Allowance(source)
    for component in ("kubeletConfig", "kubeProxy"):
        for field, value in spec.extra_args.get(component, {}).items():
            if isinstance(value, str):
                allowance.name = f"{source}: the value of extraArgs.{component}.{field}"
                loading.load(value, allowance)


def _has_component_settings(spec: ClusterSpec) -> bool:
    """Return whether the user has customized Kubernetes components, or imported a configuration."""
    return bool(
        spec.extra_args or spec.extra_volumes or spec.patches or spec.imported != Imported()
    )


def _find_directory(config: Path | None, file: ConfigFile | None) -> Path:
    """Return the directory in which the relative paths of a configuration begin."""
    if config is None or file is None:
        return Path()
    return expand_home(config) if file.is_from_twin else expand_home(config).parent


def _anchor_plugin_paths(settings: dict[str, Any], directory: Path) -> None:
    if "network" in settings:
        settings["network"] = network_plugin.make_paths_absolute(settings["network"], directory)


def merge(first: Mapping[str, Any], second: Mapping[str, Any]) -> dict[str, Any]:
    """Merge two sets of settings recursively. If both have a value, the second wins."""
    merged = {**first, **second}
    for key in first.keys() & second.keys():
        if isinstance(first[key], Mapping) and isinstance(second[key], Mapping):
            merged[key] = merge(first[key], second[key])
    return merged


def _name_sources(file: ConfigFile | None, *, has_flags: bool) -> str:
    """Say where the settings come from: 'cluster.yaml and the flags'."""
    if file is None:
        return "the flags"
    return f"{file.name} and the flags" if has_flags else file.name


def _adapt_component_settings(
    spec: ClusterSpec, file: ConfigFile | None, directory: Path, say: Callable[[str], None]
) -> ClusterSpec:
    """Load the files that flags refer to, adapt unsafe settings, and report the changes."""
    # Imported late to save time, since few configurations need these modules.
    from kubedrill.cluster.config.adapting import anonymous_health
    from kubedrill.cluster.loading import component_files
    from kubedrill.cluster.twin.saved import twin_edits

    if file:
        spec = component_files.load_referenced_files(spec, file, directory)
    spec = anonymous_health.allow_health_checks(spec)
    spec = _warn_about_shutdown_period(spec)
    hand_edits = twin_edits.describe_edits(spec.imported, spec.node_keys())
    _say_remarks([*hand_edits, *spec.imported.list_remarks()], spec.imported, say)
    return spec


def _say_remarks(remarks: Sequence[str], imported: Imported, say: Callable[[str], None]) -> None:
    """Say the remarks, but fold those that hold for any copy of a cluster under --verbose."""
    routine = [remark for remark in remarks if remark in imported.routine]
    for remark in remarks:
        if remark not in routine:
            say(remark)
    if routine:
        count = several(len(routine), "setting")
        say(f"left out {count} that kubedrill chooses, such as addresses; --verbose lists them")
    for remark in routine:
        say(Detail(remark))


def _read(config: Path, flags: Mapping[str, Any], say: Callable[[str], None]) -> ConfigFile:
    """Return a file, or the directory of a twin, with the keys of kubedrill."""
    if expand_home(config).is_dir():
        from kubedrill.cluster.twin.saved import twin_settings

        return twin_settings.read(expand_home(config), flags)
    file = config_file.read(config, prepared=foreign.expand_k3d_variables)
    # These two keys identify the twin.yaml in a twin's directory.
    if {"format", "source"} <= file.content.keys():
        todo = [f"name its directory: --config {shlex.quote(str(config.parent))}"]
        raise InvalidSpec(f"{file.name} is only one file of a saved twin", todo=todo)
    if not file.content:
        say(f"{file.name} is empty, so it changes no setting")
    return foreign.translate_file(file, say)


def _warn_about_shutdown_period(spec: ClusterSpec) -> ClusterSpec:
    """Add a warning to `imported.changes` if the period works here, but may fail on servers."""
    configured = spec.extra_args.get("kubeletConfig", {}).get(_GRACE_PERIOD_FIELD)
    periods = [str(configured).strip("\"'")]  # a field's value is YAML, and may be in quotes
    for edits in spec.imported.edits.values():
        periods += [edit.value for edit in edits if edit.name == _GRACE_PERIOD_FIELD]
    is_too_long = any((parse_duration(period) or 0) > _LOGIND_SECONDS for period in periods)
    if not is_too_long or _SHUTDOWN_WARNING in spec.imported.changes:
        return spec
    imported = spec.imported.with_files({}, changes=[_SHUTDOWN_WARNING])
    return spec.model_copy(update={"imported": imported})
