"""The settings of a rehearsal: flags, and the file that may hold them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

from kubedrill import config_file
from kubedrill.errors import InvalidSpec
from kubedrill.manifest_files import SETTINGS
from kubedrill.scenario.measure import duration
from kubedrill.spec import nearest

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
            todo = ["invoke rehearse --filename k8s/", f"or list them under `filename` in {SETTINGS}"]
            raise InvalidSpec("name the manifests of your application", todo=todo)
        if not self.workers.isdecimal() or not 2 <= int(self.workers) <= MAX_WORKERS:
            raise InvalidSpec(f"workers must be a number from 2 to {MAX_WORKERS}, not '{self.workers}'")
        duration(self.timeout)
        if not 0.1 <= duration(self.interval) <= 1:
            raise InvalidSpec(f"the interval must be from 100ms to 1s, not '{self.interval}'")


def load(config: str, flags: Mapping[str, Any]) -> Settings:
    """Return the settings of a file, but for those that flags give. Without any manifests, the file is SETTINGS.

    Raises:
        InvalidSpec: the file cannot be read, or a setting is not valid.
    """
    given = {key: tuple(value) if isinstance(value, list) else value for key, value in flags.items() if value}
    if not config and "filename" not in given and Path(SETTINGS).is_file():
        config = SETTINGS
    read = _read(Path(config).expanduser()) if config else {}
    return Settings(**{**read, **given, **({"directory": Path()} if "verify" in given else {})})


def _read(path: Path) -> dict[str, Any]:
    file = config_file.read(path)
    defaults = {one.name: one.default for one in fields(Settings) if one.name != "directory"}
    found: dict[str, Any] = {}
    for written, value in file.content.items():
        key, where = written.replace("withFixes", "with_fixes").replace("-", "_"), f"line {file.line([written])}"
        if key not in defaults:
            known = [name.replace("with_fixes", "withFixes") for name in defaults]
            raise InvalidSpec(f"{file.name}, {where}: there is no key '{written}'{nearest(written, known)}")
        values = value if isinstance(value, list) and isinstance(defaults[key], tuple) else [value]
        truth = isinstance(defaults[key], bool)
        if value is None:
            continue
        if not all(isinstance(one, str) for one in values) or (truth and value.lower() not in ("true", "false")):
            wanted = "true or false" if truth else "text; put text with ': ' in quotes"
            raise InvalidSpec(f"{file.name}, {where}: {written} takes {wanted}")
        found[key] = tuple(values) if isinstance(defaults[key], tuple) else value.lower() == "true" if truth else value

    def beside(name: str) -> str:
        return name if name in ("", "-") else str(path.parent / Path(name).expanduser())

    return found | {
        "filename": tuple(map(beside, found.get("filename", ()))),
        "image": tuple(beside(one) if Path(beside(one)).is_file() else one for one in found.get("image", ())),
        "baseline": beside(found.get("baseline", "")),
        "directory": path.parent,
    }
