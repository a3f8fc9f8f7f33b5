"""The process that runs the drills of one request. `launch.py` starts it.

It replies with the outcome of each drill. Its exit status says only whether it came to its end: 0
if it did, 2 if it was interrupted, and 1 if pytest broke off.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from kubedrill.system import dry_run, endings, locks, paths
from kubedrill.system.parent import Parent
from kubedrill.terminal import command_line

if TYPE_CHECKING:
    from kubedrill.scenario.request import DrillRequest

_BROKE_OFF = 1
_INTERRUPTED = 2


def main() -> int:
    """Run the drills that the parent asks for, and return the exit status."""
    with endings.heeded():
        try:
            locks.serve_parent()
            parent = Parent()
            return run(parent.receive_request(), parent.reply)
        except KeyboardInterrupt:
            return _INTERRUPTED


def run(request: object, reply: Callable[[object], None]) -> int:
    """Run drills through pytest, which also loads a user's conftest.py."""
    # Imported late, so that a signal during these imports already ends the process quietly.
    import pytest

    from kubedrill.cli.drill_runs.session import CommandSession
    from kubedrill.scenario.request import DrillRequest

    assert isinstance(request, DrillRequest)
    command_line.remember(request.command_line)
    session = CommandSession(request, reply)
    with dry_run.enabled() if request.is_dry else contextlib.nullcontext():
        pytest.main(_list_arguments(request), plugins=[session])
    if session.is_interrupted:
        return _INTERRUPTED
    return 0 if session.has_finished else _BROKE_OFF


def _list_arguments(request: DrillRequest) -> list[str]:
    return [
        "--capture=no",
        # A file of drills may be named like a module that is imported already.
        "--import-mode=importlib",
        # The root directory may belong to another user, so pytest must not write its cache there.
        "-pno:cacheprovider",
        # These are options for the user's own tests, from a pytest.ini or a pyproject.toml.
        "--override-ini=addopts=",
        f"--rootdir={paths.repository()}",
        *map(str, request.directories),
    ]


if __name__ == "__main__":
    sys.exit(main())
