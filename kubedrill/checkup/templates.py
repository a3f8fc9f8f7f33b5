"""Find the template of a Helm chart from which an object was rendered, and a field's line in it."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path

from kubedrill.application.objects import FieldPath, Located

_NAME = re.compile(r"""^name:\s*["']?([\w.-]+)""", re.MULTILINE)
# Levels of directories below the current one in which charts are searched.
_MAX_DEPTH = 5


class Charts:
    """The charts in and below the current directory."""

    def locate(self, item: Located, field: FieldPath) -> tuple[Path, int]:
        """Return the template of an object, and the line that most likely renders a field.

        Helm names a template after its chart, whose directory may have another name. Without such
        a chart, the path is Helm's own.
        """
        name, _, inner = item.template.partition("/")
        for directory in self._directories.get(name, ()):
            file = directory / inner
            if file.resolve().is_relative_to(directory.resolve()) and file.is_file():
                return file, _find_line(_read(file).splitlines(), item["kind"], field)
            # The chart has only an archive of this dependency, so its values are the place.
            if inner.startswith("charts/") and (directory / "values.yaml").is_file():
                values = directory / "values.yaml"
                return values, _find_line(_read(values).splitlines(), "", (inner.split("/")[1],))
        return Path(item.template), 1

    @cached_property
    def _directories(self) -> dict[str, list[Path]]:
        by_name: dict[str, list[Path]] = {}
        for path, children, files in os.walk("."):
            directory = Path(path)
            visible = sorted(child for child in children if not child.startswith("."))
            children[:] = visible if len(directory.parts) < _MAX_DEPTH else []
            if "Chart.yaml" in files:
                for name in _NAME.findall(_read(directory / "Chart.yaml")):
                    by_name.setdefault(name, []).append(directory)
        return by_name


def _read(file: Path) -> str:
    try:
        return file.read_text(errors="replace")
    except OSError:  # the finding is still shown, at the first line
        return ""


def _find_line(lines: Sequence[str], kind: str, field: FieldPath) -> int:
    """Return the number of the line that most likely has a field.

    A template is no YAML, so this looks for the keys one after another, each indented further.
    """
    kind_lines = [index for index, line in enumerate(lines) if line.strip() == f"kind: {kind}"]
    position = kind_lines[0] if kind_lines else 0
    indent = 0
    for key in field:
        if isinstance(key, int):
            continue
        pattern = re.compile(rf"([ -]{{{indent},}}){re.escape(key)}:")
        for index in range(position, len(lines)):
            match = pattern.match(lines[index])
            if match:
                position = index
                indent = len(match[1]) + 1
                break
        else:
            break
    return position + 1
