"""Read the user's file of drills, `matrix --config`: its axes, and its entries with their flags.

Only the file's form is checked here. What the flags mean is the business of `scenario`.
"""

import itertools
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from kubedrill.cluster.config import config_file
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.loading import cluster_flags
from kubedrill.drill.run import settings as cluster_settings
from kubedrill.system.documents.limits import MAX_PROBLEMS
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import masks
from kubedrill.system.paths import expand_home
from kubedrill.system.terminal.terminal_text import printable

# GitHub's limit for the jobs of one matrix.
MAX_COMBINATIONS = 256
AXES = "axes"
DRILLS = "drills"
DRILL = "drill"
ONLY = "only"
# Keys with this prefix are ignored. They hold YAML anchors, as in Docker Compose.
EXTENSION_PREFIX = "x-"
SEE_THE_REFERENCE = "docs/reference/configuration.md explains the file"
_ENTRY_NAME = re.compile(r"\w[\w.-]{0,49}")
# ${NAME}, or $${NAME} for that very text.
_VARIABLE = re.compile(r"\$(?P<escape>\$?)\{(?P<name>[A-Za-z_][A-Za-z0-9_]*)\}")
_KeyPath = tuple[object, ...]


@dataclass(frozen=True)
class ScenarioFlag:
    """A flag of `scenario`.

    Args:
        name: the name of its parameter: 'upgrade_to'.
        may_be_empty: whether an empty value has a meaning.
        refusal: why a file may not have the flag; '' if it may.
    """

    name: str
    help: str = ""
    is_switch: bool = False
    is_repeatable: bool = False
    may_be_empty: bool = False
    refusal: str = ""

    @property
    def key(self) -> str:
        """The long flag without its dashes: 'upgrade-to'."""
        return self.name.rstrip("_").replace("_", "-")


@dataclass(frozen=True)
class FlagValue:
    """One use of a flag. A repeatable flag has one for each item of its list."""

    flag: ScenarioFlag
    value: str | bool = field(repr=False)
    line: int


@dataclass(frozen=True)
class FileEntry:
    """An item of `drills`, including the flags that the file sets for all drills.

    Args:
        axes: the values on which it runs, for each axis.
    """

    name: str
    drill: str
    line: int
    drill_line: int
    values: tuple[FlagValue, ...]
    axes: Mapping[str, tuple[str, ...]]

    def count_variants(self) -> int:
        return math.prod(map(len, self.axes.values()))

    def list_variants(self) -> list[dict[str, str]]:
        """Return each combination of the axes' values. Without axes, there is one empty variant."""
        combinations = itertools.product(*self.axes.values())
        return [dict(zip(self.axes, values, strict=True)) for values in combinations]


@dataclass(frozen=True)
class FileProblem:
    """A mistake in the file."""

    line: int
    text: str
    evidence: tuple[str, ...] = ()
    todo: tuple[str, ...] = ()


@dataclass(frozen=True)
class DrillFile:
    """A file of drills.

    Args:
        directory: where the file's relative paths begin.
        axes: for each axis, the line of each of its values.
    """

    name: str
    directory: Path
    axes: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    entries: tuple[FileEntry, ...] = ()

    def require_no_problems(self, problems: Sequence[FileProblem]) -> None:
        """Raise InvalidSpec with the problems, in the order of their lines."""
        distinct = sorted(dict.fromkeys(problems), key=lambda problem: problem.line)
        if not distinct:
            return
        evidence = []
        todo: list[str] = []
        for problem in distinct[:MAX_PROBLEMS]:
            evidence.append(f"line {problem.line}: {problem.text}")
            evidence += [f"    {line}" for line in problem.evidence]
            todo += problem.todo
        if len(distinct) > MAX_PROBLEMS:
            evidence.append(f"and {len(distinct) - MAX_PROBLEMS} more")
        raise InvalidSpec(
            f"{self.name} is not valid; no drill has run",
            evidence=[printable(line) for line in evidence],
            todo=[printable(line) for line in dict.fromkeys(todo or [SEE_THE_REFERENCE])],
        ) from None


def read(path: Path, flags: Sequence[ScenarioFlag], environment: Mapping[str, str]) -> DrillFile:
    """Read a file of drills. Raise InvalidSpec with the mistakes in its form."""
    path = expand_home(path)
    if str(path) == "-" or (path.exists() and not path.is_file()):
        todo = ["name your file of drills; a twin belongs in that file, as config: DIRECTORY"]
        raise InvalidSpec(f"--config takes a file, and {path} is none", todo=todo)
    advice = ['put text with ${NAME} or with ": " in quotes', SEE_THE_REFERENCE]
    source = config_file.read_other(path, advice)
    reader = _FileReader(source, flags, environment)
    axes = reader.read_axes()
    entries = reader.read_entries(axes)
    # A night and the history find results by these names, even if a twin's source has the same.
    for entry in entries:
        names = [entry.name, entry.drill, *itertools.chain(*entry.axes.values())]
        masks.keep_readable(names)
        masks.PRIVATE.readable.update(names)
    directory = path.absolute().parent
    file = DrillFile(source.name, directory, axes, entries)
    file.require_no_problems(reader.problems)
    return file


class _FileReader:
    """Converts the parts of a file, and collects their problems."""

    def __init__(
        self,
        source: config_file.ConfigFile,
        flags: Sequence[ScenarioFlag],
        environment: Mapping[str, str],
    ) -> None:
        self._source = source
        self._flags = {config_file.normalize_key(flag.name): flag for flag in flags}
        self._environment = environment
        self.problems: list[FileProblem] = []

    def read_axes(self) -> dict[str, dict[str, int]]:
        axes: dict[str, dict[str, int]] = {}
        example = 'kubernetes: ["1.33", "1.34"]'
        for written, values in self._read_mapping((AXES,), self._source.content.get(AXES), example):
            path = (AXES, written)
            axis = _normalize_axis(written)
            if axis in axes:
                self._add_problem(path, f"the axis {axis} appears twice")
            try:
                cluster_settings.read_pairs([f"{written}="])
            except InvalidSpec as error:
                self._add_problem(path, f"an axis is a key of --setting: {error.evidence[0]}")
            axes[axis] = self._read_axis_values(path, values)
        return axes

    def _read_axis_values(self, path: _KeyPath, values: object) -> dict[str, int]:
        """Return the line of each value of an axis."""
        if values in (None, "", []):
            self._add_problem(path, f"{path[-1]} has no values")
            return {}
        if isinstance(values, list) and len(values) > MAX_COMBINATIONS:
            self._add_problem(path, f"{path[-1]} has more than {MAX_COMBINATIONS} values")
            return {}
        lines: dict[str, int] = {}
        for item_path, value in self._read_texts(path, values, is_list=True):
            if value in lines:
                self._add_problem(item_path, f"{path[-1]} has the value '{value}' twice")
            if _VARIABLE.search(value):
                problem = "an axis takes no variable: its values are the names of jobs"
                self._add_problem(item_path, problem)
            lines[value] = self._find_line(item_path)
        return lines

    def read_entries(self, axes: Mapping[str, Mapping[str, int]]) -> tuple[FileEntry, ...]:
        content = self._source.content
        shared = self._read_flags((), content, other_keys=(AXES, DRILLS))
        example = "failover: {drill: ha-failover}"
        if not content.get(DRILLS):
            self._add_problem((DRILLS,), "the file has no drills", f"write drills: {{{example}}}")
        entries = []
        count = 0
        for name, body in self._read_mapping((DRILLS,), content.get(DRILLS), example):
            entry = self._read_entry(name, body, shared, axes)
            entries.append(entry)
            count += entry.count_variants()
            if max(count, len(entries)) > MAX_COMBINATIONS:
                problem = f"with {name}, the file has more than {MAX_COMBINATIONS} combinations"
                advice = "limit drills to some values with `only`, or divide the file"
                self._add_problem((DRILLS, name), problem, advice)
                break
        return tuple(entries)

    def _read_entry(
        self,
        name: str,
        body: object,
        shared: Sequence[FlagValue],
        axes: Mapping[str, Mapping[str, int]],
    ) -> FileEntry:
        path = (DRILLS, name)
        if not _ENTRY_NAME.fullmatch(name):
            rule = "have at most 50 letters, digits, _, . and -, and begin with neither . nor -"
            self._add_problem(path, f"the name '{name}' must {rule}")
        keys = dict(self._read_mapping(path, body, "drill: ha-failover"))
        drill = name
        if DRILL in keys:
            for _, text in self._read_texts((*path, DRILL), keys[DRILL], is_list=False):
                drill = text
        values = self._add_flags(path, keys, shared)
        self._check_settings(values, axes)
        chosen_axes = self._read_only((*path, ONLY), keys.get(ONLY), axes)
        drill_line = self._find_line((*path, DRILL))
        return FileEntry(name, drill, self._find_line(path), drill_line, values, chosen_axes)

    def _add_flags(
        self, path: _KeyPath, keys: Mapping[str, Any], shared: Sequence[FlagValue]
    ) -> tuple[FlagValue, ...]:
        """Return the shared flags, and an entry's own: lists add, and `null` removes."""
        shared_flags = {value.flag for value in shared}
        removed = {
            key: self._find_flag(key)
            for key, value in keys.items()
            if value is None and self._find_flag(key) in shared_flags
        }
        own = self._read_flags(path, keys, other_keys=(DRILL, ONLY), ignored=removed)
        replaced = {value.flag for value in own if not value.flag.is_repeatable}
        replaced.update(flag for flag in removed.values() if flag)
        return (*(value for value in shared if value.flag not in replaced), *own)

    def _read_flags(
        self,
        path: _KeyPath,
        keys: Mapping[str, Any],
        *,
        other_keys: Sequence[str],
        ignored: Mapping[str, object] | None = None,
    ) -> list[FlagValue]:
        values: list[FlagValue] = []
        seen: set[ScenarioFlag] = set()
        for key, value in keys.items():
            if key in other_keys or key in (ignored or ()) or key.startswith(EXTENSION_PREFIX):
                continue
            flag = self._find_flag(key)
            if flag is None:
                self._add_problem((*path, key), self._explain_unknown_key(key, other_keys))
            elif flag.refusal:
                self._add_problem((*path, key), f"a night takes no '{key}': {flag.refusal}")
            elif flag in seen:
                self._add_problem((*path, key), f"{flag.key} appears twice")
            else:
                seen.add(flag)
                values += self._read_values((*path, key), flag, value)
        return values

    def _find_flag(self, key: str) -> ScenarioFlag | None:
        return self._flags.get(config_file.normalize_key(key))

    def _explain_unknown_key(self, key: str, other_keys: Sequence[str]) -> str:
        if key in (AXES, DRILLS):
            return f"'{key}' belongs at the top of the file, without indentation"
        if key in (DRILL, ONLY):
            return f"'{key}' belongs in an entry of '{DRILLS}'"
        if cluster_settings.split_key(key)[0] in cluster_settings.list_known_keys():
            return f"'{key}' is a cluster setting; write setting: [{key}=VALUE], or make it an axis"
        known_keys = [flag.key for flag in self._flags.values() if not flag.refusal]
        return f"there is no key '{key}'{did_you_mean(key, [*other_keys, *known_keys])}"

    def _read_values(
        self, path: _KeyPath, flag: ScenarioFlag, value: object
    ) -> Iterator[FlagValue]:
        if flag.is_switch:
            word = value.lower() if isinstance(value, str) else ""
            if word not in ("true", "false"):
                self._add_problem(path, f"{flag.key} takes true or false")
            yield FlagValue(flag, word == "true", self._find_line(path))
            return
        for item_path, text in self._read_texts(path, value, is_list=flag.is_repeatable):
            if not text.strip() and not flag.may_be_empty:
                self._add_problem(item_path, f"{flag.key} has no value")
            yield FlagValue(flag, self._expand(item_path, text), self._find_line(item_path))

    def _read_texts(
        self, path: _KeyPath, value: object, *, is_list: bool
    ) -> Iterator[tuple[_KeyPath, str]]:
        """Yield a text, or each text of a list, with its path."""
        key = path[-1]
        items: list[tuple[_KeyPath, object]] = [(path, value)]
        if is_list and isinstance(value, list):
            items = [((*path, index), item) for index, item in enumerate(value)]
        for item_path, item in items:
            if isinstance(item, str) and "\0" not in item:
                yield item_path, item
            elif item is None:
                self._add_problem(item_path, f"{key} has no value")
            elif is_list:
                advice = "write each item as on the command line; put text with ': ' in quotes"
                self._add_problem(item_path, f"{key} takes a text, or a list of texts", advice)
            else:
                self._add_problem(item_path, f"{key} takes one text")

    def _expand(self, path: _KeyPath, text: str) -> str:
        """Replace each ${NAME}. The YAML is parsed by now, so a value may hold any character."""

        def look_up(match: re.Match[str]) -> str:
            if match["escape"]:
                return match[0][1:]
            name = match["name"]
            value = self._environment.get(name, "")
            if not value:  # CI gives an empty value for a secret that does not exist
                advice = f"export {name}, or write $${{{name}}} for that very text"
                self._add_problem(path, f"the variable {name} is not set, or empty", advice)
            masks.register(value, name)
            return value

        return _VARIABLE.sub(look_up, text)

    def _read_only(
        self, path: _KeyPath, only: object, axes: Mapping[str, Mapping[str, int]]
    ) -> dict[str, tuple[str, ...]]:
        """Return the values of each axis that an entry's `only` leaves."""
        chosen_axes = {axis: tuple(values) for axis, values in axes.items()}
        for written, values in self._read_mapping(path, only, 'kubernetes: ["1.34"]'):
            axis = _normalize_axis(written)
            if axis not in axes:
                guess = did_you_mean(written, list(axes))
                self._add_problem((*path, written), f"there is no axis '{written}'{guess}")
                continue
            lines = self._read_axis_values((*path, written), values)
            for value, line in lines.items():
                if value not in axes[axis]:
                    problem = f"the axis {axis} has no value '{value}': {', '.join(axes[axis])}"
                    self.problems.append(FileProblem(line, problem))
            chosen_axes[axis] = tuple(value for value in axes[axis] if value in lines)
        return chosen_axes

    def _check_settings(self, values: Sequence[FlagValue], axes: Mapping[str, object]) -> None:
        """Refuse a setting that is also an axis: a column of the page would not be what it says."""
        for value in values:
            name = value.flag.name
            if name not in ("setting", *cluster_flags.FIELD_FLAGS):
                continue
            key = _normalize_axis(str(value.value) if name == "setting" else name)
            for axis in axes:
                if f"{key}.".startswith(f"{axis}.") or f"{axis}.".startswith(f"{key}."):
                    advice = f"to limit a drill to one value, write only: {{{axis}: VALUE}}"
                    problem = FileProblem(value.line, f"{axis} is both set and an axis")
                    self.problems.append(replace(problem, todo=(advice,)))

    def _read_mapping(self, path: _KeyPath, value: object, example: str) -> list[tuple[str, Any]]:
        """Return the keys and values of a mapping; none if it is missing."""
        if isinstance(value, dict):
            return [("null" if key is None else str(key), item) for key, item in value.items()]
        if value is not None:
            self._add_problem(path, f"{path[-1]} takes keys and values, such as {{{example}}}")
        return []

    def _find_line(self, path: _KeyPath) -> int:
        return self._source.line(path) or 1

    def _add_problem(self, path: _KeyPath, text: str, *todo: str) -> None:
        self.problems.append(FileProblem(self._find_line(path), text, todo=todo))


def _normalize_axis(key: str) -> str:
    """Return one spelling of a key of `--setting`: 'proxy-mode' gives 'proxyMode'."""
    return ".".join(cluster_settings.split_key(key))
