"""The settings of a rehearsal: flags, and the file that may hold them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

from kubedrill.application.files import SETTINGS
from kubedrill.config import config_file
from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.scenario.measure import duration

MAX_WORKERS = 30


@dataclass(frozen=True)
class Settings:
    """Each field is a flag of `invoke rehearse`, and a key of its file."""

    filename: tuple[str, ...] = ()
    image: tuple[str, ...] = ()
    event: tuple[str, ...] = ()
    service: tuple[str, ...] = ()
    within: tuple[str, ...] = ()
    header: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    good: str = ""
    host: str = ""
    namespace: str = ""
    verify: str = ""
    baseline: str = ""
    workers: str = "3"
    timeout: str = "3m"
    interval: str = "100ms"
    with_fixes: bool = False
    # Not a key: the directory in which `verify` runs.
    directory: Path = Path()

    def __post_init__(self) -> None:
        if not self.filename:
            raise InvalidSpec(
                "name the manifests of your application",
                todo=[
                    "invoke rehearse --filename k8s/",
                    f"or list them under `filename` in {SETTINGS}",
                ],
            )
        if not self.workers.isdecimal() or not 2 <= int(self.workers) <= MAX_WORKERS:
            wanted = f"a number from 2 to {MAX_WORKERS}"
            raise InvalidSpec(f"workers must be {wanted}, not '{self.workers}'")
        duration(self.timeout)
        if not 0.1 <= duration(self.interval) <= 1:
            raise InvalidSpec(f"the interval must be from 100ms to 1s, not '{self.interval}'")


_DEFAULTS = {field.name: field.default for field in fields(Settings) if field.name != "directory"}


def load(config: str, flags: Mapping[str, Any]) -> Settings:
    """Return the settings of a file, with flags in place of its keys.

    If neither a file nor manifests are named, the file is SETTINGS.

    Raises:
        InvalidSpec: the file cannot be read, or a setting is not valid.
    """
    if not config and not flags.get("filename") and Path(SETTINGS).is_file():
        config = SETTINGS
    values = _read(Path(config).expanduser()) if config else {}
    for key, value in flags.items():
        if value:
            values[key] = tuple(value) if isinstance(value, list) else value
    if flags.get("verify"):
        values["directory"] = Path()
    return Settings(**values)


def _read(path: Path) -> dict[str, Any]:
    file = config_file.read(path)
    values: dict[str, Any] = {}
    for written, value in file.content.items():
        where = f"{file.name}, line {file.line([written])}"
        key = written.replace("withFixes", "with_fixes").replace("-", "_")
        if key not in _DEFAULTS:
            known = [name.replace("with_fixes", "withFixes") for name in _DEFAULTS]
            raise InvalidSpec(f"{where}: there is no key '{written}'{nearest(written, known)}")
        if value is not None:
            values[key] = _convert(value, _DEFAULTS[key], f"{where}: {written}")
    return values | _resolve_paths(values, path.parent)


def _convert(value: object, default: object, name: str) -> object:
    """Return a value of the file, which has only texts, in the type of its default."""
    if isinstance(default, bool):
        if not isinstance(value, str) or value.lower() not in ("true", "false"):
            raise InvalidSpec(f"{name} takes true or false")
        return value.lower() == "true"
    is_repeatable = isinstance(default, tuple)
    items = value if is_repeatable and isinstance(value, list) else [value]
    if not all(isinstance(item, str) for item in items):
        raise InvalidSpec(f"{name} takes text; put text with ': ' in quotes")
    return tuple(items) if is_repeatable else value


def _resolve_paths(values: Mapping[str, Any], directory: Path) -> dict[str, Any]:
    """Return the settings that are paths, which a file gives relative to its own directory."""

    def resolve(name: str) -> str:
        return name if name in ("", "-") else str(directory / Path(name).expanduser())

    images = []
    for image in values.get("image", ()):
        is_archive = Path(resolve(image)).is_file()
        images.append(resolve(image) if is_archive else image)
    return {
        "filename": tuple(resolve(name) for name in values.get("filename", ())),
        "image": tuple(images),
        "baseline": resolve(values.get("baseline", "")),
        "directory": directory,
    }
