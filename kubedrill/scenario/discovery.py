"""Find the drills in a directory, without pytest."""

from __future__ import annotations

import importlib.util
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import TypeVar

from kubedrill.errors import KubedrillError
from kubedrill.scenario import COUNTS, Scenario
from kubedrill.system import paths

T = TypeVar("T")


def own() -> Path:
    """Return the directory of the drills that kubedrill ships."""
    return paths.repository() / "scenarios"


def folders(here: Path | None = None) -> list[Path]:
    """Return the directories that hold drills: kubedrill's own,
    and `scenarios` in the current directory.

    Args:
        here: replaces the current directory.
    """
    other = (here or Path.cwd()) / "scenarios"
    return [own()] if not other.is_dir() or other.samefile(own()) else [own(), other]


def is_users(drill: Scenario) -> bool:
    """Return whether a drill is from the user's directory `scenarios`."""
    directory = Path(getattr(inspect.getmodule(drill.body), "__file__", None) or "").parent
    return directory.name == own().name and directory != own()


def allow_imports(directory: Path) -> None:
    """Let the user's drills import the modules beside them.

    The directory comes last, since a file of drills may have the name of a library, such as dns.py.
    """
    if directory != own() and str(directory) not in sys.path:
        sys.path.append(str(directory))


def needs(drill: Scenario) -> str:
    """Describe the cluster that a drill needs: '3+2, hollow 1000, slow'."""
    counts = f"{drill.needs['controlPlanes']}+{drill.needs['workers']}"
    further = [
        text
        for key, value in drill.needs.items()
        if key not in COUNTS[:2]
        for text in _words(key, value)
    ]
    return ", ".join([counts, *further, *(["slow"] if drill.slow else [])])


def _words(key: str, value: object) -> list[str]:
    """Describe a setting.

    Of nested settings, name only the innermost: 'node-monitor-grace-period 20s'.
    """
    if isinstance(value, Mapping):
        return [text for name, inner in value.items() for text in _words(name, inner)]
    return [f"{key} {value}"]


def drills(folder: Path) -> list[Scenario]:
    """Return the drills that the files of a directory declare, sorted by name."""
    found = []
    for file in sorted(folder.glob("*.py")):
        try:
            module = load(file)
        except (ImportError, SyntaxError) as error:
            raise KubedrillError(
                f"{file} cannot be imported",
                evidence=[str(error)],
                todo=["correct the file, then run: invoke scenario --list"],
            ) from error
        found += [
            value
            for value in vars(module).values()
            if isinstance(value, Scenario) and value.body.__module__ == module.__name__
        ]
    return sorted(found, key=lambda drill: drill.name)


def load(file: Path) -> ModuleType:
    """Import a file of drills.

    Its module has a name of its own, so files of the same name do not clash.

    Raises:
        ImportError: the file, or a module that it needs, cannot be imported. Its own errors are
            raised, too.
    """
    allow_imports(file.parent)
    spec = importlib.util.spec_from_file_location(f"drills of {file}", file)
    if spec is None or spec.loader is None:
        raise ImportError(f"{file} is no Python file")
    module = importlib.util.module_from_spec(spec)
    sys.modules[spec.name] = module  # dataclasses look up their module there
    spec.loader.exec_module(module)
    return module


def without_replaced(found: Sequence[T], drill: Callable[[T], Scenario]) -> list[T]:
    """Leave out each of kubedrill's own drills if another one has the same name:
    a copy that somebody changed.

    Args:
        found: drills, or anything that has one.
        drill: returns the drill of an element.
    """

    def is_own(one: T) -> bool:
        return Path(inspect.getfile(inspect.unwrap(drill(one).body))).parent == own()

    theirs = {drill(item).name for item in found if not is_own(item)}
    return [item for item in found if not is_own(item) or drill(item).name not in theirs]
