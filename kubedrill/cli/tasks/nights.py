"""Declare the command that plans and runs a night of drills."""

from pathlib import Path

from invoke.context import Context

from kubedrill.cli.declaration import (
    READS_ONLY,
    ByFlag,
    DefaultCluster,
    HelpGroup,
)
from kubedrill.cli.task import (
    console,
    task,
)
from kubedrill.cli.tasks.drills import scenario
from kubedrill.system.paths import expand_home


@task(
    group=HelpGroup.DRILLS,
    rank=4,
    gives_verdict=True,
    cluster=DefaultCluster.NONE,
    effect=ByFlag(
        READS_ONLY,
        run="create clusters, run drills on them, and remove them",
        join="write the page of a night, and add to the history",
    ),
    help={
        "config": "your file of drills (default: kubedrill's own matrix)",
        "schema": "print the JSON schema of that file, for editors",
        "json": "print jobs, builds and skipped drills as JSON, for CI; with --run, the results",
        "run": "run the jobs here, one after another, and print a table of results",
        "shard": "only part K of N parts that take about equally long",
        "job": "name of the only job to show or run",
        "plan": (
            "with --run: run the jobs of this file, which --json printed, "
            "perhaps on another machine"
        ),
        "night": "only what night N runs, with all its runner hours; 'all' for everything at once",
        "out": "with --run: write the night's page and reports into this directory",
        "join": "run nothing, but write one page for all shards in this directory",
        "publish_all": "with --run: also put logs and production's host names into the night",
    },
    values={
        "config": "FILE",
        "shard": "K/N",
        "job": "NAME",
        "plan": "FILE",
        "night": "N",
        "out": "DIRECTORY",
        "join": "DIRECTORY",
    },
    sections={
        "Flags": ["config", "run", "job", "shard", "out", "publish_all", "join", "json", "schema"],
        "For kubedrill's own matrix": ["night", "plan"],
    },
)
def matrix(
    _: Context,
    json: bool = False,
    run: bool = False,
    shard: str = "",
    job: str = "",
    plan: str = "",
    night: str | None = None,
    config: str | None = None,
    schema: bool = False,
    out: str | None = None,
    join: str | None = None,
    publish_all: bool = False,
) -> int:
    """Run a file of drills on several kinds of clusters, as each night.

    Without --run, check the file, and list its jobs.

    Examples:
        kubedrill matrix --config drills.yaml
        kubedrill matrix --config drills.yaml --run
        kubedrill matrix --run --shard 1/4
    """
    from kubedrill.cli.commands import matrix as command
    from kubedrill.cli.drill_runs import document

    has_other_flag = any([json, shard, job, plan, night, config, schema])
    if not run:
        command.check_night_flags(
            out=out, join=join, runs=False, has_other_flag=has_other_flag, publishes_all=publish_all
        )
        if join:
            from kubedrill.cli.commands import matrix_night

            return matrix_night.join(console(), expand_home(join))
        command.check_flags(plan=plan, night=night, runs=False, config=config)
        if schema:
            from kubedrill.cli.own_night import flags

            return flags.print_schema(scenario)
        if config:
            from kubedrill.cli.own_night import jobs

            planned = jobs.preview_plan(console(), Path(config), scenario)
            return command.show_file(console(), planned, shard=shard, job=job, as_json=json)
        return command.show(console(), shard=shard, job=job, as_json=json, night=night or "")
    with document.reporting("matrix", as_json=json) as ledger:
        command.check_night_flags(out=out, join=join, runs=True, has_other_flag=has_other_flag)
        command.check_flags(plan=plan, night=night, runs=True, config=config, schema=schema)
        own = None
        if config:
            from kubedrill.cli.own_night import jobs

            own = jobs.build_plan(console(), Path(config), scenario, shard=shard, job=job)
        return command.run(
            console(),
            shard=shard,
            job=job,
            plan=plan,
            night=night or "",
            ledger=ledger,
            own=own,
            config=config or "",
            out=expand_home(out) if out else None,
            publishes_all=publish_all,
        )
