"""Give current functions their released parameters, and current classes their lost members.

Each command imports this module. So it only dispatches, and `old_forms.py` does the work.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

# For each current module: from a function to its released form in `old_forms.py`.
OLD_FORMS = {
    "kubedrill.bench.kind.clusters": {"has_envoy": "has_envoy"},
    "kubedrill.bench.kind.image": {
        "ensure": "ensure_kind_image",
        "name": "name_kind_image",
        "names": "list_kind_images",
    },
    "kubedrill.bootstrap.steps.first_control_plane": {
        "FirstControlPlane.__init__": "init_with_source"
    },
    "kubedrill.probes.sampler": {"Recording.__init__": "init_with_missed"},
    "kubedrill.remote.doctor": {"judge": "judge_remote_cluster"},
    "kubedrill.report.index": {"IndexEntry.__init__": "init_with_figure"},
    "kubedrill.scenario.pytest_plugin": {"pytest_collection_modifyitems": "sort_drills"},
}

# For each current module: members of its classes, which `old_forms.py` has under the same name.
LOST_MEMBERS = {
    "kubedrill.bootstrap.steps.first_control_plane": ["FirstControlPlane.source"],
    "kubedrill.bootstrap.steps.joins": [
        "Joins.announce",
        "Joins.hasten_etcd",
        "Joins.until_it_begins",
    ],
    "kubedrill.report.index": ["IndexEntry.figure"],
    "kubedrill.scenario.sampling.monitor": ["Monitor.late"],
}

# Some calls fit both forms. These tests tell an old call by its positional arguments.
_IS_OLD_CALL: dict[str, Callable[[tuple[Any, ...]], bool]] = {
    # A version of Kubernetes stood where the name of a volume stands now.
    "name_kind_image": lambda values: any(value[:1].isdigit() for value in values[:1]),
    # The name of a source stood where the list of parts stands now.
    "init_with_source": lambda values: any(isinstance(value, str) for value in values[6:]),
}


def restore(module: ModuleType) -> None:
    """Let a current module take the calls of earlier releases."""
    for path, old_form in OLD_FORMS.get(module.__name__, {}).items():
        owner, name = _find_owner(module, path)
        setattr(owner, name, _accept_old_form(getattr(owner, name), old_form))
    for path in LOST_MEMBERS.get(module.__name__, ()):
        owner, name = _find_owner(module, path)
        setattr(owner, name, _LostMember(name))
    if module.__name__ == "kubedrill.report.index":
        vars(module)["entry"] = _remember_report(module.entry)


def _find_owner(module: ModuleType, path: str) -> tuple[object, str]:
    """Split 'Class.member' into the class and a name. A plain name belongs to the module."""
    class_name, _, name = path.rpartition(".")
    return getattr(module, class_name) if class_name else module, name


def _load(name: str) -> Any:
    return getattr(import_module("kubedrill._compat.old_forms"), name)


def _accept_old_form(function: Callable[..., Any], old_form: str) -> Callable[..., Any]:
    """Return a function that passes calls with the released parameters on to the old form."""
    is_old_call = _IS_OLD_CALL.get(old_form)

    @wraps(function)
    def call(*values: Any, **named: Any) -> Any:
        looks_old = is_old_call is not None and is_old_call(values)
        is_current = _fits(function, values, named) and not looks_old
        if not is_current and _fits(_load(old_form), values, named):
            return _load(old_form)(*values, **named)
        return function(*values, **named)

    return call


def _fits(function: Callable[..., Any], values: tuple[Any, ...], named: dict[str, Any]) -> bool:
    import inspect

    try:
        inspect.signature(function).bind(*values, **named)
    except TypeError:
        return False
    return True


def _remember_report(read_entry: Callable[[Path, Path], object]) -> Callable[[Path, Path], object]:
    """Let each entry of the index know its report, from which `figure` is read on demand."""

    @wraps(read_entry)
    def entry(file: Path, folder: Path) -> object:
        index_entry = read_entry(file, folder)
        vars(index_entry)["_report"] = file
        return index_entry

    return entry


class _LostMember:
    """Method or property from `old_forms.py`. An instance's own value comes before it."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type) -> object:
        return _load(self._name).__get__(instance, owner)
