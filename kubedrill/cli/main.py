"""The program `kubedrill`: the tasks of `invoke`, for users without a checkout."""

from __future__ import annotations

import sys
from types import ModuleType

from invoke.collection import Collection
from invoke.program import Program

import kubedrill
from kubedrill import program_name
from kubedrill.cli import invoke_flags
from kubedrill.cli import tasks as all_tasks
from kubedrill.program_name import NAME


def tasks() -> ModuleType:
    """Return the module that declares all tasks."""
    return all_tasks


class _Kubedrill(Program):
    def print_help(self) -> None:
        """Print the usage, those of Invoke's flags that have an effect, and the tasks."""
        sys.stdout.write(f"Usage: {self.binary} [--core-opts] <subcommand> [--subcommand-opts] ...\n\n")
        sys.stdout.write("Core options:\n\n")
        self.print_columns(invoke_flags.shown(self.initial_context))
        self.list_tasks()


def program() -> Program:
    """Create the program in which `kubedrill TASK` does what `invoke TASK` does."""
    collection = Collection.from_module(tasks())
    for task in collection.tasks.values():
        task.__doc__ = program_name.hinted(task.__doc__ or "")
        task.help = {flag: program_name.hinted(text) for flag, text in task.help.items()}
    return _Kubedrill(
        name=NAME,
        binary=NAME,
        binary_names=[NAME],
        version=kubedrill.__version__,
        namespace=collection,
    )


def main() -> None:
    """Run the task that the command line names."""
    program_name.called()
    program().run([NAME, *sys.argv[1:]])
