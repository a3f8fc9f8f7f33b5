"""Wait for the end of a runbook, and show meanwhile what it does."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Callable

from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook.jump_host import JumpHost
from kubedrill.production.runbook.progress import running_tasks
from kubedrill.production.runbook.progress.drains import DrainWatch
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut

# The columns of the live line before a task: the time, the spinner and 'waiting for'.
_PREFIX_COLUMNS = 25


def await_exit(
    lab: Lab, jump_host: JumpHost, show: Callable[[str], None], *, what: str, within: float
) -> int | None:
    """Return the exit status of what the jump host has started; None if the time runs out.

    Args:
        show: gets each line of the output.
        what: shown until the first task begins, such as 'the runbook'.
    """
    drains = DrainWatch(lab.api, lab.now, lab.say)

    def follow() -> int | None:
        status = jump_host.follow(show)
        if status is None:
            tasks = running_tasks.describe(jump_host.running_tasks, _count_free_columns())
            live_line.reword(f"waiting for {tasks or what}")
            drains.poll()
            live_line.show_observed_state(drains.describe())
        return status

    with contextlib.suppress(TimedOut), live_line.waiting_for(what):
        return lab.internal.expect_quietly(
            follow, lambda status: status is not None, within=within, every=1
        )
    return None


def _count_free_columns() -> int | None:
    """Return the room for tasks in a terminal's live line; None for a log, which has no limit."""
    return shutil.get_terminal_size().columns - _PREFIX_COLUMNS if live_line.is_shown() else None
