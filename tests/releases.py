"""Write tests/data/golden/released.txt from the releases in git's history.

After a release, add its commit to RELEASES, and run:

    python tests/releases.py

Each release is unpacked, and this script describes it in a process that imports the old code.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import json
import sys
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator
from inspect import Parameter, Signature
from pathlib import Path
from types import ModuleType
from typing import Any

import promises

# Oldest first. These three offered every public name of every module.
EARLY_RELEASES = ("400d4fa", "f72cc32", "5a8ca14")
# The others offer only kubedrill.api.
RELEASES = (*EARLY_RELEASES, "e010544", "e8bfc682", "8726b058", "b2230a5d", "ff5e346d", "b16bde3c")
# The classes behind `lab.monitor` and the like. What shipped drills use of them is promised, too.
PARTS_OF_LAB = {
    "api": "Kube",
    "endpoint": "ApiEndpoint",
    "moments": "Moments",
    "monitor": "Monitor",
    "probe_limits": "ProbeLimits",
    "rollbacks": "Rollbacks",
    "services": "Services",
}
HEADER = "# What kubedrill's releases offered. tests/releases.py writes this file.\n"

Sections = dict[str, list[str]]


def main() -> None:
    """Merge the promises of all releases, and write the file."""
    merged: Sections = defaultdict(list)
    for release in reversed(RELEASES):
        for heading, lines in run_in_release(release).items():
            kept = merged[heading]
            kept += [line for line in lines if not is_superseded(line, kept)]
    text = HEADER
    for heading, lines in sorted(merged.items()):
        text += "\n".join(["", f"[{heading}]", *sorted(set(lines)), ""])
    promises.FILE.write_text(text)


def run_in_release(release: str) -> Sections:
    """Unpack a release, and return what `describe_release` says there."""
    # Old releases, in which this script runs as well, have no such module.
    from kubedrill.system import shell

    script = Path(__file__).resolve()
    with tempfile.TemporaryDirectory() as directory:
        archive = f"{directory}/release.tar"
        shell.run(["git", "archive", "--output", archive, release], cwd=script.parents[1])
        shell.run(["tar", "-xf", archive, "-C", directory])
        command = [sys.executable, str(script), release]
        result = shell.run(command, cwd=Path(directory), env={"PYTHONPATH": directory}, timeout=300)
    return json.loads(result.stdout)


def is_superseded(promise: str, newer: list[str]) -> bool:
    """Return whether later releases imply a promise, or gave its letter to another flag."""
    if promise.startswith("-"):
        return promise.split()[0] in (line.split()[0] for line in newer)
    name, signature = promises.split_promise(promise)
    for line in newer:
        if line.partition("(")[0] == name:
            _, newer_signature = promises.split_promise(line)
            if signature is None or (newer_signature and extends(newer_signature, signature)):
                return True
    return False


def extends(newer: Signature, older: Signature) -> bool:
    """Return whether a signature differs from an older one only by further optional parameters."""
    added = [item for item in newer.parameters.values() if item not in older.parameters.values()]
    are_kept = all(item in newer.parameters.values() for item in older.parameters.values())
    are_optional = all(item.default is not item.empty for item in added)
    positions = _list_positions(older)
    return are_kept and are_optional and _list_positions(newer)[: len(positions)] == positions


def _list_positions(signature: Signature) -> list[str]:
    return [name for name, item in signature.parameters.items() if item.kind in promises.POSITIONAL]


def describe_release(release: str) -> Sections:
    """Return the promises of the release in the current directory."""
    sections: Sections = defaultdict(list)
    if release in EARLY_RELEASES:
        for module in import_public_modules():
            lines = sections[f"module {module.__name__}"]
            for name in list_defined_names(module):
                lines += describe_with_members(name, getattr(module, name))
            lines += list_reexports(module)
            if "__all__" in vars(module):
                sections[f"star {module.__name__}"] = list(module.__all__)
    if Path("kubedrill/api.py").exists():
        sections["module kubedrill.api"] += describe_api()
        sections["star kubedrill.api"] = list(importlib.import_module("kubedrill.api").__all__)
    if release not in EARLY_RELEASES:
        sections["module kubedrill.scenario.lab"] += describe_parts_of_lab()
    for command, flags in promises.list_flags(importlib.import_module("tasks")).items():
        # In the first releases, some commands had -h for a flag. It became the help on purpose.
        sections[f"command {command}"] = [flag for flag in flags if not flag.startswith("-h ")]
    # The first release has these modules under other names, and all later ones kept those working.
    plugin = importlib.import_module("kubedrill.pytest_plugin")
    discovery = importlib.import_module("kubedrill.scenario.registry")
    sections["pytest options"] = promises.list_pytest_options(plugin)
    for drill in discovery.drills(Path.cwd() / "scenarios"):
        sections["drills shipped"].append(drill.name + format_signature(drill.body))
    return sections


def import_public_modules() -> Iterator[ModuleType]:
    for file in sorted(Path("kubedrill").rglob("*.py")):
        name = ".".join(file.with_suffix("").parts).removesuffix(".__init__")
        if "._" not in name:
            yield importlib.import_module(name)


def list_defined_names(module: ModuleType) -> list[str]:
    """Return the public names that a module defines, or lists in `__all__`."""
    names = set(getattr(module, "__all__", ()))
    for statement in promises.parse_module(module.__name__).body:
        if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.add(statement.name)
        elif isinstance(statement, ast.Assign | ast.AnnAssign):
            variables = [node for node in ast.walk(statement) if isinstance(node, ast.Name)]
            names.update(node.id for node in variables if isinstance(node.ctx, ast.Store))
    # The variables of comprehensions are not in the module.
    return sorted(name for name in names if hasattr(module, name) and not name.startswith("_"))


def list_reexports(module: ModuleType) -> list[str]:
    """Return the names that a package imports from kubedrill, or a module `as` themselves."""
    is_package = hasattr(module, "__path__")
    names = []
    for statement in promises.parse_module(module.__name__).body:
        source = statement.module if isinstance(statement, ast.ImportFrom) else ""
        if source.startswith("kubedrill") and "._" not in source:
            for alias in statement.names:
                if is_package or alias.asname == alias.name:
                    names.append(alias.asname or alias.name)
    return [name for name in names if not name.startswith(("_", "*"))]


def describe_api() -> Iterator[str]:
    """Yield the names of kubedrill.api, and the members of its modules that shipped drills use."""
    api = importlib.import_module("kubedrill.api")
    for name in api.__all__:
        yield from describe_with_members(name, getattr(api, name))
    for owner, name in list_attributes_in_drills():
        module = getattr(api, owner, None)
        if inspect.ismodule(module) and hasattr(module, name):
            yield from describe_with_members(f"{owner}.{name}", getattr(module, name))


def describe_parts_of_lab() -> Iterator[str]:
    """Yield the members that shipped drills use of `lab.monitor` and the like."""
    lab = importlib.import_module("kubedrill.scenario.lab")
    classes = {f"lab.{attribute}": name for attribute, name in PARTS_OF_LAB.items()}
    for owner, name in list_attributes_in_drills():
        cls = getattr(lab, classes.get(owner, ""), None)
        if cls and name in promises.list_members(cls):
            yield describe_member(classes[owner], cls, name)


def list_attributes_in_drills() -> set[tuple[str, str]]:
    """Return owner and name of each attribute that shipped drills use: ('etcd', 'alone')."""
    attributes = set()
    for file in Path("scenarios").glob("*.py"):
        nodes = list(ast.walk(ast.parse(file.read_text())))
        imported_as = {node.asname: node.name for node in nodes if isinstance(node, ast.alias)}
        for node in nodes:
            if isinstance(node, ast.Attribute):
                owner = ast.unparse(node.value)
                attributes.add((imported_as.get(owner, owner), node.attr))
    return attributes


def describe_with_members(path: str, value: object) -> Iterator[str]:
    if not (callable(value) and promises.is_ours(value)):
        yield path
        return
    yield path + format_signature(value)
    if inspect.isclass(value):
        for name in promises.list_members(value):
            yield describe_member(path, value, name)


def describe_member(path: str, cls: type, name: str) -> str:
    member = promises.get_member(cls, name) if hasattr(cls, name) else None
    is_method = inspect.ismethod(member) or inspect.isfunction(member)
    return f"{path}.{name}{format_signature(member) if is_method else ''}"


def format_signature(function: Callable[..., Any]) -> str:
    """Return a signature without types and default values: '(node, *, timeout=...)'."""
    try:
        signature = inspect.signature(function)
    except ValueError:  # a class with the constructor of a built-in one, such as an exception
        return ""
    parameters = []
    for item in signature.parameters.values():
        if item.name.startswith("_") and item.default is not item.empty:  # a private field
            continue
        # Invoke takes the context of a task only by position.
        is_context = item.name == "c" and not parameters
        kind = Parameter.POSITIONAL_ONLY if is_context else item.kind
        default = item.empty if item.default is item.empty else ...
        parameters.append(Parameter(item.name, kind, default=default))
    return str(Signature(parameters)).replace("=Ellipsis", "=...")


if __name__ == "__main__":
    if sys.argv[1:]:
        json.dump(describe_release(sys.argv[1]), sys.stdout)
    else:
        main()
