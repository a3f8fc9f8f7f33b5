"""The child process that runs a command's drills."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from kubedrill.system import dry_run, endings, locks, paths
from kubedrill.system.masking import masks
from kubedrill.system.parent import Parent
from kubedrill.system.terminal import command_line
from kubedrill.system.terminal.console import mask_tracebacks

if TYPE_CHECKING:
    from kubedrill.drill.run.request import DrillRequest

_EXIT_ABORTED = 1


def main() -> int:
    """Run the drills that the parent asks for, and return the exit status.

    The status does not tell whether the drills passed: it is 0 if pytest ran to its end.
    """
    mask_tracebacks()
    with endings.raising_interrupts():
        try:
            locks.record_parent_command()
            parent = Parent()
            return run(parent.receive_request(), parent.reply)
        except KeyboardInterrupt:
            return endings.status()


def run(request: object, reply: Callable[[object], None]) -> int:
    """Run drills through pytest, which also loads a user's conftest.py; return the exit status.

    Args:
        request: the `DrillRequest` that the parent sent.
        reply: sends an object, such as the outcome of a drill, to the parent.
    """
    # Imported late, so that a signal during these imports already ends the process quietly.
    import pytest

    from kubedrill.cli.drill_runs.session import CommandSession
    from kubedrill.drill.run.request import DrillRequest

    assert isinstance(request, DrillRequest)
    masks.import_values(request.registered)
    command_line.remember(request.command_line)  # for messages that repeat the user's command
    if request.working_directory:
        os.chdir(request.working_directory)
    _allow_project_imports(request)
    # The parent does not know the Secrets that a drill applies.
    session = CommandSession(request, lambda message: reply(masks.SECRETS.in_data(message)))
    with dry_run.enabled() if request.is_dry else contextlib.nullcontext():
        pytest.main(_list_pytest_arguments(request), plugins=[session])
    if session.is_interrupted:
        return endings.status()
    return 0 if session.has_finished else _EXIT_ABORTED


def _allow_project_imports(request: DrillRequest) -> None:
    """Let a user's drills and conftest.py import from their project, after all else on sys.path."""
    from kubedrill.drill.run import discovery

    for directory in request.directories:
        if directory != discovery.built_in_directory():
            discovery.allow_imports(directory)
            discovery.allow_imports(directory.parent)


def _list_pytest_arguments(request: DrillRequest) -> list[str]:
    return [
        "--capture=no",
        # Avoid name clashes: a file of drills may have the name of a module that is already
        # imported.
        "--import-mode=importlib",
        # The root directory may belong to another user, so pytest must not write its cache there.
        "-pno:cacheprovider",
        # It collects garbage five times at the end, only to warn of it.
        "-pno:unraisableexception",
        # Ignore `addopts` in a pytest.ini or pyproject.toml: it is meant for the user's own tests.
        "--override-ini=addopts=",
        # Likewise `pythonpath`, whose directories would come before the standard library.
        "--override-ini=pythonpath=",
        f"--rootdir={paths.repository()}",
        *map(str, request.directories),
    ]


if __name__ == "__main__":
    sys.exit(main())
