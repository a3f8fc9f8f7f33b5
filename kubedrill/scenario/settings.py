"""Read the cluster settings for drills, from `--setting KEY=VALUE` and from `--config`.

Settings are nested dictionaries with the keys of a cluster configuration file.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.config import config_file, foreign
from kubedrill.config.adapting import twin_edits
from kubedrill.config.spec import ClusterSpec, did_you_mean, key_of
from kubedrill.config.spec_loader import load
from kubedrill.config.twins import twin_directory, twin_settings
from kubedrill.errors import InvalidSpec

# Repeating one of these settings adds an item to a list. For all others, the last value counts.
_LIST_SETTINGS = (("network", "values"), ("network", "manifests"))


def parse(pairs: Sequence[str]) -> dict[str, Any]:
    """Parse words such as 'controlPlanes=3' into keys and values of a cluster configuration.

    Keys may be written like the flags of `invoke up`, and values in any case. The result has their
    usual form. Dots lead to a key below another: 'extraArgs.etcd.election-timeout=5000'.
    """
    known_keys = _list_known_keys()
    settings: dict[str, Any] = {}
    problems = []
    for pair in pairs:
        _, equals, value = pair.partition("=")
        key, *subkeys = split_key(pair)
        if not equals:
            problems.append(f"'{pair}': write KEY=VALUE")
        elif key not in known_keys:
            suggestion = did_you_mean(key, known_keys)
            problems.append(f"unknown key '{key}'{suggestion}")
        else:
            settings = _add_setting(settings, key, subkeys, value)
    if problems:
        raise InvalidSpec(
            "invalid cluster settings",
            evidence=problems,
            todo=["docs/configuration.md lists the keys"],
        )
    return _normalize(settings)


def _list_known_keys() -> list[str]:
    """Return the top-level keys that `--setting` accepts."""
    only_in_files = ("name", "extra_volumes", "patches", "imported")
    return [
        field.alias or name
        for name, field in ClusterSpec.model_fields.items()
        if name not in only_in_files
    ]


def _normalize(settings: dict[str, Any]) -> dict[str, Any]:
    """Validate settings by loading them as a configuration, and convert their values' types."""
    # proxyMode=none needs a network plugin that replaces kube-proxy. That plugin may be in the file
    # of --config, which is not read here, so use a placeholder.
    placeholder = {}
    if str(settings.get("proxyMode")).lower() == "none":
        placeholder = {"network": "none"}
    loaded = load(None, placeholder | settings).model_dump(by_alias=True)
    normalized = dict(settings)
    for key in settings:
        if not isinstance(loaded[key], Mapping):
            normalized[key] = loaded[key]
    return normalized


def _add_setting(
    settings: Mapping[str, Any], key: str, subkeys: Sequence[str], value: str
) -> dict[str, Any]:
    """Return settings with one more value, at `key` and the keys below it."""
    nested: Any = value
    if (key, *subkeys) in _LIST_SETTINGS:
        (list_name,) = subkeys
        section = settings.get(key)
        earlier_items = section.get(list_name, []) if isinstance(section, Mapping) else []
        nested = [*earlier_items, value]
    for subkey in reversed(subkeys):
        nested = {subkey: nested}
    return merge(settings, {key: nested})


def read_file(
    file: Path,
    needs: Mapping[str, Any],
    say: Callable[[str], None] = lambda _: None,
    chosen: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Return the settings in a configuration file or a saved twin, without the cluster's name.

    A file's node counts are ignored, since the drill decides them. A twin keeps its node counts,
    raised to what the drill needs.

    Args:
        needs: the settings that the drill requires.
        say: prints remarks about the file.
        chosen: the settings of `--setting`, which win over those of the file.
    """
    chosen = chosen or {}
    counts = {key: needs[key] for key in ("controlPlanes", "workers")}
    is_twin = file.is_dir()
    if is_twin:
        counts = _count_nodes_of_twin(file, counts, chosen)
    elif not config_file.read(file, foreign.expand_k3d_variables).content:
        raise InvalidSpec(
            f"{file} is empty", todo=["to test the default settings, leave out --config"]
        )
    overrides = {"name": "drill", **counts}
    # Apply these settings while loading, since the loader's remarks depend on them.
    for key in chosen.keys() & {"kubernetes", "network", "proxyMode"}:
        overrides[key] = chosen[key]
    spec = load(file, overrides, say)
    if spec.imported.edits:
        extra_args = merge(needs.get("extraArgs", {}), chosen.get("extraArgs", {}))
        spec = _drop_overridden_edits(spec, extra_args, say)
    left_out = ["name"] if is_twin else ["name", *counts]
    return {key: value for key, value in spec.as_settings().items() if key not in left_out}


def _drop_overridden_edits(
    spec: ClusterSpec, extra_args: Mapping[str, Any], say: Callable[[str], None]
) -> ClusterSpec:
    """Drop a twin's edits of the component flags that `extra_args` sets, and tell the user."""
    imported = twin_edits.remove_overridden_edits(spec.imported, extra_args)
    # `changes` are remarks for the user. The loader has already printed the older ones.
    old_remark_count = len(spec.imported.changes)
    for remark in imported.changes[old_remark_count:]:
        say(remark)
    return spec.model_copy(update={"imported": imported})


def _count_nodes_of_twin(
    directory: Path, needed: Mapping[str, int], chosen: Mapping[str, Any]
) -> dict[str, int]:
    """Return the node counts: the user's, or else the twin's, raised to the drill's minimum."""
    twin = twin_directory.read(directory)
    counts = twin_settings.count_nodes(twin)
    # A drill's pods cannot run on workers with taints.
    tainted_workers = sum(bool(worker.taints) for worker in twin.workers)
    minimums = {**needed, "workers": needed["workers"] + tainted_workers}
    return {key: chosen.get(key, max(count, minimums[key])) for key, count in counts.items()}


def split_key(pair: str) -> list[str]:
    """Split the KEY of KEY=VALUE at its dots, into at most four parts.

    The fourth part is the key of a node label, which may contain dots itself.
    """
    key, *below = pair.partition("=")[0].strip().split(".", 3)
    return [key_of(key), *below]


def merge(first: Mapping[str, Any], second: Mapping[str, Any]) -> dict[str, Any]:
    """Merge two sets of settings recursively. If both have a value, the second wins."""
    merged = {**first, **second}
    for key in first.keys() & second.keys():
        if isinstance(first[key], Mapping) and isinstance(second[key], Mapping):
            merged[key] = merge(first[key], second[key])
    return merged


def words(settings: Mapping[str, Any]) -> list[str]:
    """Return settings as words that `parse` can read."""
    return [f"{key}={value}" for key, value in settings.items()]
