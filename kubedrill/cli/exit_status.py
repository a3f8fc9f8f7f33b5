"""Run a command: errors become messages and exit statuses.

Imports nothing slow, not even Invoke.
"""

from __future__ import annotations

import atexit
import functools
import gc
import sys
from collections.abc import Callable
from typing import Any

from kubedrill.system import endings, live_line

# The exit status for errors of commands whose status 1 is a result, as that of grep and diff is.
ERROR = 2
# A command creates mostly modules, which are never garbage. Looking for garbage every 700 objects
# took a twelfth of the time that a command's imports take.
gc.set_threshold(20_000)
# At the end of the process there is no garbage either. Looking for it would take 0.05 to 0.15 s.
atexit.register(gc.freeze)


def friendly(body: Callable[..., int | None], failed: int = 1) -> Callable[..., None]:
    """Make a command print errors for people, and exit with a status.

    The status is 0 (done), 1 (failed), 130 (interrupted by Ctrl-C), 143 (ended by SIGTERM), 129
    (the terminal was closed) or 141 (nobody reads the output), or the one that the command returns.
    An interrupted command cleans up before it exits.

    Args:
        failed: the status after an error, in place of 1.
    """

    @functools.wraps(body)
    def wrapped(*args: Any, **kwargs: Any) -> None:
        # Invoke forbids bytecode files. Without them, each run in a checkout would compile its
        # modules again.
        sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)
        from kubedrill.errors import KubedrillError
        from kubedrill.terminal.console import fail

        with endings.heeded():
            try:
                with live_line.shown():
                    status = body(*args, **kwargs)
            except KubedrillError as error:
                fail(error)
                sys.exit(failed)
            except (OSError, RuntimeError) as error:
                from kubedrill.system.system_errors import explained

                explanation = explained(error)
                if explanation is None:
                    raise
                fail(explanation)
                sys.exit(failed)
            except KeyboardInterrupt:
                sys.exit(endings.status())
        if status:
            sys.exit(status)

    return wrapped
