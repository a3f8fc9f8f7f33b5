"""Store a run in report.json, and its samples in samples/."""

import json
import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, fields, is_dataclass, replace
from enum import Enum
from functools import cache
from operator import attrgetter
from pathlib import Path
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

from pydantic import ValidationError

from kubedrill.cluster.config.parts import from_plain
from kubedrill.drill.results import old_reports
from kubedrill.drill.results.run import Outcome, Run, Sample
from kubedrill.system import formats, paths
from kubedrill.system.masking.masks import SECRETS

# For programs that read a report. It rises only if a key goes or changes its meaning, whereas the
# format tells kubedrill what to migrate.
SCHEMA = 1
FILE = "report.json"

_OUTCOMES = get_args(Outcome)

# The keys of report.json in their order, each with its attribute of a `Run`.
_ATTRIBUTES = {
    "drill": "drill",
    "title": "title",
    "verdict": "verdict",
    "reason": "reason",
    "started": "started",
    "duration": "duration",
    "cluster": "cluster",
    "kubernetes": "kubernetes",
    "machine": "machine",
    "phases": "phases",
    "steps": "steps",
    "faults": "faults",
    "events": "events",
    "lanes": "lanes",
    "figures": "figures",
    "requirements": "requirements",
    "ended": "ended",
    "lacks_precondition": "lacks_precondition",
    "targets": "targets",
    "facts": "facts",
    "cause": "cause",
    "doubt": "doubt",
    "notes": "notes",
    "parts": "software.parts",
    "cells": "table.cells",
    "with_fixes": "table.with_fixes",
    "bare_reason": "bare_reason",
    "failed_requests": "failed_requests",
    "lanes_in_reason": "lanes_in_reason",
    "by_cells": "table.by_cells",
    "left_out": "table.left_out",
    "blocked": "table.blocked",
    "by_requirements": "by_requirements",
    "summary": "recorded.summary",
    "endpoint": "endpoint.name",
    "holders": "endpoint.holders",
    "failovers": "endpoint.failovers",
    "readings": "recorded.readings",
    "later_controllers": "table.later_controllers",
    "overload": "overload",
    "placement": "recorded.placement",
    "tasks": "recorded.tasks",
    "background": "background",
    "version": "software.version",
    "command": "invocation.command",
    "cluster_flags": "invocation.cluster_flags",
    "previous": "invocation.previous",
    "plugin": "software.plugin",
    "omissions": "recorded.omissions",
    "is_cluster_temporary": "invocation.is_cluster_temporary",
    "expectations": "recorded.expectations",
    "is_users": "recorded.is_users",
    "cuts": "recorded.cuts",
    "search": "recorded.search",
    "interrupted": "invocation.is_cut_short",
}
# Keys that are left out if they are empty.
_OPTIONAL_KEYS = {
    "doubt",
    "cells",
    "with_fixes",
    "failed_requests",
    "lanes_in_reason",
    "by_cells",
    "left_out",
    "blocked",
    "summary",
    "endpoint",
    "holders",
    "failovers",
    "readings",
    "later_controllers",
    "overload",
    "placement",
    "tasks",
    "background",
    "command",
    "cluster_flags",
    "previous",
    "plugin",
    "omissions",
    "is_cluster_temporary",
    "expectations",
    "is_users",
    "cuts",
    "search",
    "interrupted",
}
_OMISSION_KEYS = ("kind", "name", "text", "exemption")
# The keys that every release has written, and without which no run can be shown.
_REQUIRED_TYPES: Mapping[str, type | tuple[type, ...]] = {
    "drill": str,
    "title": str,
    "verdict": str,
    "reason": str,
    "started": str,
    "duration": (int, float),
    "cluster": dict,
    "kubernetes": str,
    "machine": str,
    "requirements": list,
}


def save(run: Run, directory: Path) -> Path:
    """Write a run to report.json in a directory, and return that file's path."""
    paths.write_atomically(directory / FILE, render(run))
    return directory / FILE


def render(run: Run) -> str:
    """Return the text of report.json."""
    content: dict[str, object] = {"schema": SCHEMA, formats.KEY: old_reports.FORMAT}
    for key, attribute in _ATTRIBUTES.items():
        value = attrgetter(attribute)(run)
        if value or key not in _OPTIONAL_KEYS or (key == "by_cells" and run.has_cells):
            content[key] = value
    if run.recorded.omissions:
        content["omissions"] = [
            {key: getattr(omission, key) for key in _OMISSION_KEYS}
            for omission in run.recorded.omissions
        ]
    if not run.notes:
        content["bare_reason"] = ""  # it would repeat `reason`
    return mask_json(json.dumps(content, indent=1, default=asdict))


def mask_json(document: str) -> str:
    """Return the text of a JSON file of a run or a night, without secrets."""
    return f"{SECRETS.in_json(document)}\n"


def write_json(file: Path, document: str) -> None:
    paths.write_atomically(file, mask_json(document))


def read_optional[Content](kind: type[Content], file: Path) -> Content | None:
    """Return the content of a file that not every run has. Raise ValueError if it is damaged."""
    try:
        return formats.find_adapter(kind).validate_python(formats.read_json(file))
    except FileNotFoundError:
        return None
    except ValidationError as error:
        raise ValueError(f"{file} is damaged: {error.errors()[0]['msg']}") from error


def load(directory: Path) -> Run:
    """Return the run whose report.json is in a directory. Any release may have written it.

    Raises:
        OSError: the file cannot be read.
        ValueError: the file is no report, or a newer kubedrill wrote it.
    """
    content = formats.read_json(directory / FILE)
    try:
        if not isinstance(content, dict):
            raise TypeError("it is no JSON object")
        old_reports.migrate(content)
        if content.pop("schema", None) != SCHEMA:
            raise ValueError(f"{directory}: {FILE} is not of schema {SCHEMA}")
        _check_types(content)
        return _build_run(content)
    except (ArithmeticError, AttributeError, LookupError, TypeError) as error:
        raise ValueError(f"{directory}: {FILE} is no report of a run: {error}") from error


def _check_types(content: Mapping[str, Any]) -> None:
    for key, kind in _REQUIRED_TYPES.items():
        if not isinstance(content.get(key), kind):
            raise TypeError(f"'{key}' is missing, or has the wrong type")


def _build_run(content: dict[str, Any]) -> Run:
    """Return the run for the keys of a report."""
    # `Run` derives `reason` and `notes`.
    reason = content.pop("reason")
    notes = content.pop("notes", ())
    if not notes:
        content["bare_reason"] = reason
    remarks = [note for note in notes if note != content.get("failed_requests")]
    parts = from_plain(content.pop("parts", ()))

    values: dict[str, Any] = {"remarks": remarks}
    for key, value in content.items():
        group, _, name = _ATTRIBUTES[key].rpartition(".")
        owner = values.setdefault(group, {}) if group else values
        owner[name] = value
    run: Run = from_json(Run, values)
    return replace(run, software=replace(run.software, parts=parts))


def from_json(kind: Any, value: Any) -> Any:
    """Convert parsed JSON to the type `kind`, with all dataclasses and tuples within it.

    No value is checked, since a user's drill may have stored any.
    """
    return _build_converter(kind)(value)


@cache
def _build_converter(kind: Any) -> Callable[[Any], Any]:
    """Inspect a type only once: that takes several times as long as converting a value."""
    if isinstance(kind, type) and is_dataclass(kind):
        parts = {name: _build_converter(hint) for name, hint in get_type_hints(kind).items()}
        return lambda value: kind(**{name: parts[name](value[name]) for name in value})
    if get_origin(kind) is UnionType:
        return lambda value: value if value is None else from_json(_choose_type(kind, value), value)
    if isinstance(kind, type) and issubclass(kind, Enum):
        return kind
    if isinstance(kind, type) and issubclass(kind, tuple):  # a NamedTuple
        return lambda value: kind(*value)
    if get_origin(kind) is tuple:
        convert_item = _build_converter(get_args(kind)[0])
        return lambda value: tuple(map(convert_item, value))
    if get_origin(kind) is Mapping:
        convert_item = _build_converter(get_args(kind)[1])
        return lambda value: {key: convert_item(value[key]) for key in value}
    return lambda value: value


def _choose_type(union: Any, value: Any) -> Any:
    """Return the first type of a union, or the first dataclass that has a value's keys."""
    kinds = get_args(union)
    for kind in filter(is_dataclass, kinds):
        if {field.name for field in fields(kind)}.issuperset(value):
            return kind
    return kinds[0]


def write_samples(samples: Iterable[Sample], directory: Path, probe: str) -> Path:
    """Write a probe's samples to samples/PROBE.jsonl, one a line, and return that file's path."""
    file = samples_file(directory, probe)
    with paths.replacing(file) as unfinished, unfinished.open("w") as sink:
        sink.writelines(sample.to_line() for sample in samples)
    return file


def samples_file(directory: Path, probe: str) -> Path:
    """Return the path of a probe's samples in the directory of a run."""
    return directory / "samples" / f"{probe}.jsonl"


def read_samples(directory: Path, probe: str, at_least: int = 0) -> tuple[Sample, ...]:
    """Return the samples that `write_samples` wrote.

    Raises:
        ValueError: a line is no sample, or there are fewer than `at_least`.
    """
    file = samples_file(directory, probe)
    samples = formats.read_records(file, _parse_sample, "sample")
    if len(samples) < at_least:
        raise ValueError(f"{file} is cut off: it has {len(samples)} of {at_least} samples")
    return tuple(old_reports.migrate_samples(samples))


def _parse_sample(data: Any) -> Sample:
    sample = Sample(**data)
    has_times = math.isfinite(sample.start) and math.isfinite(sample.end)
    has_texts = all(isinstance(text, str) for text in (sample.detail, sample.failure, sample.node))
    if not (has_times and has_texts and sample.outcome in _OUTCOMES):
        raise ValueError("a value has the wrong type")
    return sample
