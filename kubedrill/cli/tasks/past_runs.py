"""Declare the commands for what drills have left: their reports, and their faults."""

from invoke.context import Context

from kubedrill.cli.declaration import (
    ByFlag,
    DefaultCluster,
    HelpGroup,
)
from kubedrill.cli.task import (
    JSON_HELP,
    console,
    task,
)


@task(
    group=HelpGroup.DAILY,
    rank=6,
    cluster=DefaultCluster.NONE,
    effect="write or open the pages of earlier runs",
    help={
        "drill": "newest report of this drill (default: of all drills)",
        "list": "open the index of all runs instead",
        "again": "judge the run again from its saved samples, and update its report",
        "trends": "open the page of all figures over time, and print changes beyond the noise",
        "publish": "copy all reports into a directory for a web server, without logs and "
        "production's hosts",
        "json": f"{JSON_HELP}, as `scenario` does, and open no browser",
    },
    values={"drill": "NAME"},
)
def report(
    _: Context,
    drill: str = "",
    list: bool = False,
    again: bool = False,
    trends: bool = False,
    publish: bool = False,
    json: bool = False,
) -> None:
    """Open the report of the newest drill.

    It prints the path, and opens a browser if there is one.

    Examples:
        kubedrill report
        kubedrill report --drill ha-failover
    """
    from kubedrill.cli import json_output
    from kubedrill.cli.commands import drills

    has_one_run = not (list or trends or publish)
    json_output.require_result("a single run", as_json=json, has_result=has_one_run)
    if json:
        drills.print_json(console(), drill, again=again)
    elif trends:
        drills.show_trends(console())
    elif publish:
        drills.publish(console())
    else:
        drills.report(console(), drill, index=list, again=again)


@task(
    group=HelpGroup.DRILLS,
    rank=3,
    cluster=DefaultCluster.OWN_CHOICE,
    effect=ByFlag(
        "undo the faults that are left in any cluster",
        drop="remove an entry from a journal of faults, without undoing its fault",
        name="undo the faults that are left in {cluster}",
    ),
    word="name",
    command_may_follow=True,
    help={
        "name": "which cluster (default: all)",
        "drop": "give up an undo that cannot succeed; a failed heal names the entry",
    },
    values={"drop": "ENTRY"},
)
def heal(_: Context, name: str = "", drop: str | None = None) -> None:
    """Undo the faults that interrupted drills left.

    Examples:
        kubedrill heal
    """
    if drop is not None:
        from kubedrill.cli.commands import dropping

        dropping.drop(console(), name, drop)
        return
    from kubedrill.cli.commands import heal as command

    command.heal(console(), name)
