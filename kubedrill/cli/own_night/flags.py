"""Derive the keys of a file of drills, and its JSON schema, from the declaration of `scenario`."""

import json
from collections.abc import Sequence
from typing import Any

from kubedrill.cli.declaration import (
    CLUSTER_SECTION,
    SERIES_SECTION,
    DefaultCluster,
    DrillSection,
)
from kubedrill.cli.task import CommandTask
from kubedrill.drill.nightly.drill_file import (
    AXES,
    DRILL,
    DRILLS,
    EXTENSION_PREFIX,
    ONLY,
    FlagValue,
    ScenarioFlag,
)
from kubedrill.drill.run import settings as cluster_settings
from kubedrill.system.terminal.console import raw

_OWN_CLUSTERS_ONLY = "nobody watches a night, so it creates its clusters, and removes them"
# Whole sections of the help are refused, so that a new flag in them is safe.
_REFUSALS_BY_SECTION: dict[str, str] = {
    CLUSTER_SECTION: _OWN_CLUSTERS_ONLY,
    DrillSection.OTHER_CLUSTER: _OWN_CLUSTERS_ONLY,
    SERIES_SECTION: "each combination runs once a night; compare with an axis, or with two entries",
}
_REFUSALS_BY_FLAG = {
    "all": "give each drill an entry",
    "list": "it runs no drill",
    "json": "add --json to the command",
    "fresh": "each drill gets a new cluster anyway",
    "like": (
        "its jobs depend on files alone; save the twin with "
        "`kubedrill up --like CONTEXT --save twin`, and write config: twin"
    ),
}


def list_flags(scenario: CommandTask) -> list[ScenarioFlag]:
    """Return the flags of `scenario`, without the names of its drills."""
    flags = []
    for name, parameter in scenario.argspec(scenario.body).parameters.items():
        if name == scenario.word:
            continue
        flag = ScenarioFlag(
            name,
            help=scenario.help[name],
            is_switch=isinstance(parameter.default, bool),
            is_repeatable=name in scenario.iterable,
            may_be_empty=name in scenario.declaration.may_be_empty,
            refusal=_explain_refusal(scenario, name),
        )
        flags.append(flag)
    return flags


def _explain_refusal(scenario: CommandTask, name: str) -> str:
    """Return why a file may not have a flag; '' if it may."""
    declaration = scenario.declaration
    if name in _REFUSALS_BY_FLAG:
        return _REFUSALS_BY_FLAG[name]
    if declaration.cluster.by_flag.get(name) is DefaultCluster.NONE:
        return _OWN_CLUSTERS_ONLY
    for section, names in declaration.sections.items():
        if name in names:
            return _REFUSALS_BY_SECTION.get(section, "")
    return ""


def collect_arguments(scenario: CommandTask, values: Sequence[FlagValue]) -> dict[str, Any]:
    """Return what the function of `scenario` would get for these flags, with all defaults."""
    arguments: dict[str, Any] = {}
    for name, parameter in scenario.argspec(scenario.body).parameters.items():
        arguments[name] = [] if name in scenario.iterable else parameter.default
    for value in values:
        if value.flag.is_repeatable:
            arguments[value.flag.name].append(value.value)
        else:
            arguments[value.flag.name] = value.value
    return arguments


def print_schema(scenario: CommandTask) -> int:
    raw(json.dumps(build_schema(scenario), indent=1) + "\n")
    return 0


def build_schema(scenario: CommandTask) -> dict[str, Any]:
    """Return the JSON schema of a file of drills, for editors."""
    # kubedrill reads 1.30 as it is written, but an editor sees a number.
    text = {"type": ["string", "number", "boolean"]}
    texts = {"type": [*text["type"], "array"], "items": text}
    shared_keys: dict[str, Any] = {}
    entry_keys: dict[str, Any] = {}
    for flag in list_flags(scenario):
        if flag.refusal:
            continue
        form: dict[str, Any] = texts if flag.is_repeatable else text
        if flag.is_switch:
            form = {"type": ["boolean"]}
        shared_keys[flag.key] = form | {"description": flag.help}
        entry_keys[flag.key] = shared_keys[flag.key] | {"type": [*form["type"], "null"]}
    values = texts | {"minItems": 1, "uniqueItems": True}
    axes = {
        "type": "object",
        "properties": dict.fromkeys(cluster_settings.list_known_keys(), values),
        "additionalProperties": values,
    }
    no_other_keys = {
        "patternProperties": {f"^({EXTENSION_PREFIX}|<<$)": {}},
        "additionalProperties": False,
    }
    entry = {
        "type": ["object", "null"],
        "properties": {
            DRILL: {"type": "string", "description": "the drill (default: the entry's name)"},
            ONLY: axes | {"description": "run only on these values of the axes"},
            **entry_keys,
        },
        **no_other_keys,
    }
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Drills for kubedrill matrix --config",
        "type": "object",
        "required": [DRILLS],
        "properties": {
            AXES: axes | {"description": "keys of --setting, each with the values to run on"},
            DRILLS: {
                "description": "the drills, each under a name of your choice",
                "type": "object",
                "minProperties": 1,
                "additionalProperties": entry,
            },
            **shared_keys,
        },
        **no_other_keys,
    }
