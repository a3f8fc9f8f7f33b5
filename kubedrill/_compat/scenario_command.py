"""The released signature of the function behind `invoke scenario`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.cli.commands import scenario as command
from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.scenario.other_clusters.elsewhere import Elsewhere
from kubedrill.scenario.request import DrillRequest
from kubedrill.scenario.user_services.watching import Watching
from kubedrill.terminal.console import Console


def scenario(
    console: Console,
    names: Sequence[str],
    *,
    everything: bool,
    name: str,
    flags: Mapping[str, bool],
    settings: Sequence[str] = (),
    checkpoint: str = "",
    elsewhere: Elsewhere | None = None,
    watching: Watching | None = None,
) -> int:
    """Run the drills in `names`, and return the exit status.

    Args:
        everything: run all drills.
        name: the name of the cluster.
        flags: the command's boolean flags by name, such as 'keep'.
        elsewhere: an existing cluster to run on, which kubedrill did not create.
        watching: the user's own services to measure.
    """
    request = DrillRequest(
        names=tuple(names),
        cluster=name,
        checkpoint=checkpoint,
        elsewhere=elsewhere,
        settings=tuple(settings),
        watching=watching or Watching(),
        fresh=flags.get("fresh", False),
        keep=flags.get("keep", False),
        slow=flags.get("slow", False),
        show_commands=flags.get("show-commands", False),
        verbose=flags.get("verbose", False),
    )
    return command.run(console, request, Ledger(), everything=everything)
