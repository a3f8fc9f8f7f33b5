"""The flag `--json` of commands that run no drill. `drill_runs/document.py` has that of drills."""

import contextlib
import json
import sys
from collections.abc import Iterator
from typing import Any

from kubedrill.system import live_line
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import raw


@contextlib.contextmanager
def reporting(*, as_json: bool) -> Iterator[dict[str, Any]]:
    """Yield a document to fill in. With `as_json`, print it, and all else on standard error."""
    document: dict[str, Any] = {}
    if not as_json:
        yield document
        return
    with contextlib.redirect_stdout(sys.stderr), live_line.enabled():
        yield document
    raw(json.dumps(document, indent=1) + "\n")


def require_result(flags: str, *, as_json: bool, has_result: bool) -> None:
    """Raise if `--json` is given without one of the `flags` with which a command has a result."""
    if as_json and not has_result:
        raise InvalidSpec(f"--json needs {flags}; nothing was changed", todo=["leave out --json"])
