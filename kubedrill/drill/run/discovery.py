"""Find and import the Python files that declare drills, without pytest."""

import importlib.util
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from pathlib import Path
from types import ModuleType

from kubedrill.drill.run import Scenario
from kubedrill.drill.run.output.mistakes import traced
from kubedrill.system import paths
from kubedrill.system.errors import KubedrillError

_KUBEDRILL_IMPORT = re.compile(r"^[ \t]*(from|import) +kubedrill\b", re.MULTILINE)


def built_in_directory() -> Path:
    return paths.repository() / "scenarios"


def folders(here: Path | None = None) -> list[Path]:
    """Return the directories of drills: kubedrill's own, and `scenarios` in the current one.

    The user's drills add to the built-in ones, or replace those of the same name.

    Args:
        here: replaces the current directory.
    """
    user_directory = (here or Path.cwd()) / "scenarios"
    if holds_drills(user_directory) and not user_directory.samefile(built_in_directory()):
        return [built_in_directory(), user_directory]
    return [built_in_directory()]


def holds_drills(directory: Path) -> bool:
    """Return whether a module or package in a directory imports kubedrill, without running any.

    Other projects have directories named scenarios, too. One file decides for all, since a drill
    may get `scenario` from a neighbour.
    """
    files = [*directory.glob("*.py"), *directory.glob("*/*.py")]
    return any(_imports_kubedrill(file) for file in files)


def _imports_kubedrill(file: Path) -> bool:
    try:
        source = file.read_text(encoding="utf-8-sig", errors="replace")
    except OSError:  # such as a broken link
        return False
    return bool(_KUBEDRILL_IMPORT.search(source))


def allow_imports(directory: Path) -> None:
    """Add a directory of drills to sys.path, so that they can import neighbouring modules.

    It is appended at the end, since a drill's file may have the name of a library, such as dns.py.
    """
    if directory != built_in_directory() and str(directory) not in sys.path:
        sys.path.append(str(directory))


def needs(drill: Scenario) -> str:
    """Describe the cluster that a drill needs: '3+2, slow' for 3 control planes and 2 workers."""
    parts = [f"{drill.needs['controlPlanes']}+{drill.needs['workers']}"]
    for key, value in drill.needs.items():
        if key == "extraArgs" and drill.short_timers:
            parts.append("short timers")
        elif key not in ("controlPlanes", "workers"):
            parts += _describe_setting(key, value)
    if drill.slow:
        parts.append("slow")
    return ", ".join(parts)


def _describe_setting(key: str, value: object) -> list[str]:
    """Name only the innermost of nested settings: 'node-monitor-grace-period 20s'."""
    if not isinstance(value, Mapping):
        return [f"{key} {value}"]
    parts = []
    for inner_key, inner_value in value.items():
        parts += _describe_setting(inner_key, inner_value)
    return parts


def drills(directory: Path) -> list[Scenario]:
    """Return the drills that the files of a directory declare, sorted by name."""
    declared_drills = []
    for file in sorted(directory.glob("*.py")):
        declared_drills += import_drills(file)
    return sorted(declared_drills, key=lambda drill: drill.name)


def import_drills(file: Path) -> list[Scenario]:
    """Return the drills that a file declares, without those that it has only imported."""
    try:
        module = load(file)
    except Exception as error:
        todo = []
        if isinstance(error, ImportError):
            todo = ["import a module beside a drill by its plain name: from helpers import LIMIT"]
        evidence = traced(error, file.parent)
        raise KubedrillError(f"{file} cannot be imported", evidence=evidence, todo=todo) from error
    found = [value for value in vars(module).values() if isinstance(value, Scenario)]
    return [drill for drill in found if drill.body.__module__ == module.__name__]


def load_drills(directories: Sequence[Path]) -> list[Scenario]:
    """Import the drills of some directories. A user's drill replaces ours of the same name."""
    found = []
    for directory in directories:
        found += drills(directory)
    return without_replaced(found, lambda drill: drill)


@cache
def load(file: Path) -> ModuleType:
    """Import a file of drills, once in each process.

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


def without_replaced[T](found: Sequence[T], drill: Callable[[T], Scenario]) -> list[T]:
    """Leave out each built-in drill that the user has replaced with one of the same name.

    Args:
        found: drills, or objects that each contain a drill, such as pytest items.
        drill: returns the drill of an element.
    """
    user_names = {drill(item).name for item in found if drill(item).is_users}
    return [item for item in found if drill(item).is_users or drill(item).name not in user_names]
