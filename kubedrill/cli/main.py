"""The program `kubedrill`: the commands of `invoke`, for users without a checkout."""

from __future__ import annotations

import sys
from types import ModuleType

from invoke.collection import Collection
from invoke.program import Program

import kubedrill
from kubedrill import program_name
from kubedrill.cli import tasks as all_tasks
from kubedrill.program_name import NAME


def tasks() -> ModuleType:
    """Return the module that declares all commands."""
    return all_tasks


class _Kubedrill(Program):
    def task_list_opener(self, extra: str = "") -> str:
        return "Commands"


def program() -> Program:
    """Create the program in which `kubedrill COMMAND` does what `invoke COMMAND` does."""
    collection = Collection.from_module(tasks())
    return _Kubedrill(name=NAME, binary=NAME, binary_names=[NAME], version=kubedrill.__version__, namespace=collection)


def main() -> None:
    """Run the command that the command line names."""
    program_name.called()
    program().run([NAME, *sys.argv[1:]])
