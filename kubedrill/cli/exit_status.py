"""Wrap a command so that errors and signals become readable messages and exit statuses.

Importing this module also tunes the garbage collector. It must not import Invoke, without which a
plain `status` runs.
"""

from __future__ import annotations

import atexit
import functools
import gc
import sys
from collections.abc import Callable
from typing import Any

from kubedrill.system import endings, live_line

# The exit status after an error, for commands whose status 1 is a regular result. grep and diff use
# the same convention.
GATE_ERROR_STATUS = 2
# Collect garbage less often. A command mostly creates modules, which never become garbage, and the
# default threshold of 700 objects costs a twelfth of the import time.
gc.set_threshold(20_000)
# Skip the garbage collection at exit, which would take 0.05 to 0.15 s and achieve nothing.
atexit.register(gc.freeze)


def handle_errors(body: Callable[..., int | None], failed: int = 1) -> Callable[..., None]:
    """Wrap a command so that it prints known errors without a traceback, and exits with a status.

    The status is 0 (done), 1 (failed), 130 (interrupted by Ctrl-C), 143 (ended by SIGTERM), 129
    (the terminal was closed) or 141 (nobody reads the output), or the one that the command returns.
    An interrupted command cleans up before it exits.

    Args:
        body: the command's function, which returns its exit status, or None for 0.
        failed: the status after an error, in place of 1.
    """

    @functools.wraps(body)
    def wrapped(*args: Any, **kwargs: Any) -> None:
        # Invoke turns off the writing of .pyc files. Restore the interpreter's setting, or each run
        # in a checkout would compile its modules again.
        sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)
        from kubedrill.errors import KubedrillError
        from kubedrill.terminal.console import fail, mask_tracebacks

        mask_tracebacks()
        with endings.raising_interrupts():
            try:
                with live_line.enabled():
                    status = body(*args, **kwargs)
            except KubedrillError as error:
                fail(error)
                sys.exit(failed)
            except (OSError, RuntimeError) as error:
                from kubedrill.system.system_errors import explain_error

                explanation = explain_error(error)
                if explanation is None:  # not a known problem of the system, so probably a bug
                    raise
                fail(explanation)
                sys.exit(failed)
            except KeyboardInterrupt:
                sys.exit(endings.status())
        if status:
            sys.exit(status)

    return wrapped
