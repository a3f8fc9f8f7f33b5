"""The entry point of the installed program `kubedrill`."""

import signal
import sys
from types import ModuleType
from typing import TYPE_CHECKING

import kubedrill

if TYPE_CHECKING:
    from invoke.program import Program

NAME = "kubedrill"


def tasks() -> ModuleType:
    """Return the module that declares all commands."""
    from kubedrill.cli import tasks as all_tasks

    return all_tasks


def program() -> Program:
    """Create the program in which `kubedrill COMMAND` does what `invoke COMMAND` does."""
    from invoke.collection import Collection
    from invoke.parser.parser import Parser
    from invoke.program import Program

    from kubedrill.cli.invoke import print_version

    class Kubedrill(Program):
        def _make_parser(self) -> Parser:
            """Know only the commands on the line: Invoke copies the flags of all that it knows."""
            commands = self.collection.tasks
            named = Collection(*(commands[name] for name in commands if name in self.core.unparsed))
            return Parser(initial=self.initial_context, contexts=named.to_contexts())

        def parse_core_args(self) -> None:
            super().parse_core_args()
            shell = self.args["print-completion-script"].value
            if shell:
                _print_completion_script(shell)

        def print_version(self) -> None:
            print_version()

        def task_list_opener(self, extra: str = "") -> str:
            return "Commands"

    collection = Collection.from_module(tasks())
    return Kubedrill(
        name=NAME,
        binary=NAME,
        binary_names=[NAME],
        version=kubedrill.__version__,
        namespace=collection,
    )


def _print_completion_script(shell: str) -> None:
    """Print the tab completion script for a shell and exit. Invoke rejects an unknown shell."""
    from kubedrill.cli.completion.scripts import SCRIPTS
    from kubedrill.system.terminal.console import raw

    if shell in SCRIPTS:
        raw(SCRIPTS[shell])
        sys.exit(0)


def main() -> None:
    try:
        _run_command()
    except KeyboardInterrupt:  # during the imports, before a command handles it
        sys.exit(128 + signal.SIGINT)


def _run_command() -> None:
    # Run a plain `status` without Invoke: scripts poll it, and Invoke would take a quarter of its
    # CPU time.
    if sys.argv[1:] in (["status"], ["status", "--json"]):
        from kubedrill.cli.exit_status import handle_errors

        print_status = handle_errors(_print_status)
        print_status(as_json="--json" in sys.argv[1:])
    elif len(sys.argv) == 3 and sys.argv[1] == "--complete-line":
        _print_completions(sys.argv[2])
    else:
        program().run([NAME, *sys.argv[1:]])


def _print_completions(line: str) -> None:
    """Print the tab completions for a command line, as the completion scripts request."""
    from invoke.collection import Collection

    from kubedrill.cli.completion import candidates
    from kubedrill.system.terminal.console import raw

    raw(candidates.respond_to_script(line, Collection.from_module(tasks()).tasks))


def _print_status(*, as_json: bool) -> int:
    from kubedrill.cli.commands.status import status
    from kubedrill.system.terminal.console import Console

    return status(Console(), name=None, as_json=as_json)
