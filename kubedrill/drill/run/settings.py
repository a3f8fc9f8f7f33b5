"""Read the cluster settings for drills, from `--setting KEY=VALUE` and from `--config`.

Settings are nested dictionaries with the keys of a cluster configuration file.
"""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cluster.config import config_file, foreign
from kubedrill.cluster.config.differences import describe_overrides
from kubedrill.cluster.config.spec import ClusterSpec, key_of
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.loading.spec_loader import merge as merge
from kubedrill.cluster.twin.saved import twin_edits
from kubedrill.system.errors import InvalidSpec

# Repeating one of these settings adds an item to a list. For all others, the last value counts.
_LIST_SETTINGS = (("network", "values"), ("network", "manifests"), ("reach",))


def parse(pairs: Sequence[str]) -> dict[str, Any]:
    """Return the settings in words such as 'controlPlanes=3', if they are valid without a file."""
    settings = read_pairs(pairs)
    # proxyMode=none needs a network plugin that replaces kube-proxy, so use a placeholder.
    placeholder = {}
    if str(settings.get("proxyMode")).lower() == "none":
        placeholder = {"network": "none"}
    loaded = load(None, placeholder | settings).model_dump(by_alias=True)
    normalized = dict(settings)
    for key in settings:
        if not isinstance(loaded[key], Mapping):
            normalized[key] = loaded[key]
    return normalized


def read_pairs(pairs: Sequence[str]) -> dict[str, Any]:
    """Return the keys in words such as 'controlPlanes=3', with values that are not yet validated.

    Keys may be written like the flags of `kubedrill up`. Dots lead to a key below another:
    'extraArgs.etcd.election-timeout=5000'.
    """
    known_keys = list_known_keys()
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
            todo=["docs/reference/configuration.md lists the keys"],
        )
    return settings


def list_known_keys() -> list[str]:
    """Return the top-level keys that `--setting` accepts."""
    only_in_files = ("name", "extra_volumes", "patches", "imported")
    return [
        field.alias or name
        for name, field in ClusterSpec.model_fields.items()
        if name not in only_in_files
    ]


def _add_setting(
    settings: Mapping[str, Any], key: str, subkeys: Sequence[str], value: str
) -> dict[str, Any]:
    """Return settings with one more value, at `key` and the keys below it."""
    nested: Any = value
    if (key, *subkeys) in _LIST_SETTINGS:
        earlier_items = settings.get(key, [])
        for subkey in subkeys:
            is_section = isinstance(earlier_items, Mapping)
            earlier_items = earlier_items.get(subkey, []) if is_section else []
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
    """Return the settings of a file or a twin, with `chosen` on top, and without a name.

    A file's node counts are ignored, since the drill decides them. A twin keeps its own.

    Args:
        needs: the settings that the drill requires.
        say: prints remarks about the file.
        chosen: the settings of `--setting`.
    """
    chosen = dict(chosen or {})
    counts = {}
    if not file.is_dir():
        if not config_file.read(file, foreign.expand_k3d_variables).content:
            todo = ["to test the default settings, leave out --config"]
            raise InvalidSpec(f"{file} is empty", todo=todo)
        # A drill that only prefers a number has no need of it.
        counts["controlPlanes"] = needs.get("controlPlanes", 1)
        counts["workers"] = needs.get("workers", 2)
    left_out = {"name"} | (counts.keys() - chosen.keys())
    # These come last: the loader leaves out the flags of production that are unsafe, and would
    # take the user's for such.
    extra_args = {"extraArgs": chosen.pop("extraArgs")} if "extraArgs" in chosen else {}
    load(None, extra_args)  # raises if they are invalid
    spec = load(file, {"name": "drill", **counts, **chosen}, say)
    if spec.imported.is_kubeadms:
        spec = _note_overridden_flags(spec, needs, extra_args, say)
    settings = merge(spec.as_settings(), extra_args)
    return {key: value for key, value in settings.items() if key not in left_out}


def _note_overridden_flags(
    spec: ClusterSpec,
    needs: Mapping[str, Any],
    chosen: Mapping[str, Any],
    say: Callable[[str], None],
) -> ClusterSpec:
    """Tell the user which flags `chosen` overrides, and drop the hand edits that would undo it."""
    extra_args = merge(needs, chosen).get("extraArgs", {})
    imported = twin_edits.remove_overridden_edits(spec.imported, extra_args)
    imported = imported.with_files({}, describe_overrides(spec.as_settings(), chosen))
    printed_remarks = spec.imported.list_remarks()  # by the loader
    for remark in imported.list_remarks():
        if remark not in printed_remarks:
            say(remark)
    return spec.model_copy(update={"imported": imported})


def split_key(pair: str) -> list[str]:
    """Split the KEY of KEY=VALUE at its dots, into at most four parts.

    The fourth part is the key of a node label, which may contain dots itself.
    """
    key, *below = pair.partition("=")[0].strip().split(".", 3)
    return [key_of(key), *below]


def words(settings: Mapping[str, Any]) -> list[str]:
    """Return settings as words that `parse` can read."""
    return [f"{key}={value}" for key, value in settings.items()]
