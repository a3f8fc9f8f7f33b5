"""Start the process that runs drills, and enter what it reports in a ledger."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.results import outcomes
from kubedrill.results.outcomes import DrillOutcome
from kubedrill.scenario.request import DrillRequest
from kubedrill.system import shell
from kubedrill.terminal.console import Console

_CHILD = "kubedrill.cli.drill_runs.child"


def run_drills(request: DrillRequest, ledger: Ledger, indexes: range, console: Console) -> None:
    """Run drills in a child process. If this process gets a signal or dies, the child cleans up.

    Args:
        indexes: the positions of the request's drills in the ledger, from `Ledger.expect`.
    """
    index_by_run = {_identify(ledger.outcomes[index]): index for index in indexes}

    def record_reply(reply: object) -> None:
        if isinstance(reply, Path):
            ledger.comparison = reply
        elif isinstance(reply, DrillOutcome) and _identify(reply) in index_by_run:
            ledger.update(index_by_run[_identify(reply)], reply)

    # Settings for the user's own tests, such as PYTEST_ADDOPTS, must not steer a drill.
    environment = dict(os.environ)
    for name in os.environ:
        if name.startswith("PYTEST_"):
            del environment[name]
    ending = shell.tied([sys.executable, "-m", _CHILD], request, record_reply, env=environment)

    if ending.status < 0 and not ending.interrupted:
        reason = f"signal {-ending.status} ended the drills"
        console.line(f"{reason}; undo the faults that they left: invoke heal")
        console.line("their cluster may remain; to see it: invoke status")
        ledger.close_open(indexes, outcomes.ERROR, reason)
    elif ending.interrupted or ending.status == outcomes.EXIT_STATUS[outcomes.INTERRUPTED]:
        ledger.is_interrupted = True
    elif ending.status:
        reason = f"the process of the drills ended with status {ending.status}"
        ledger.close_open(indexes, outcomes.ERROR, reason)


def _identify(outcome: DrillOutcome) -> tuple[str, int]:
    return outcome.drill, outcome.run_number
