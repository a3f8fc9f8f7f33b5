"""Declare the commands that run drills and show their results."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from invoke.context import Context

from kubedrill.cli.declaration import (
    CLUSTER_SECTION,
    OTHER_CLUSTER_SECTION,
    READS_ONLY,
    SERIES_SECTION,
    ByFlag,
    DefaultCluster,
    HelpGroup,
)
from kubedrill.cli.drill_themes import EVENT_NAMES
from kubedrill.cli.task import (
    ANY_CLUSTER_HELP,
    ANY_CLUSTER_PLACEHOLDERS,
    VERBOSE_HELP,
    console,
    task,
)
from kubedrill.system.paths import expand_home
from kubedrill.system.terminal import command_line

# The type of a flag that may be given several times.
_Repeated = Sequence[str] | None
# The "watch" flags let users measure their own URLs and Services during a drill.
_REPEATABLE_WATCH_FLAGS = ["url", "service", "within", "header"]
_WATCH_HELP = {
    "url": "sample this URL of yours, too, from your machine; repeatable",
    "service": (
        "sample this Service of yours, too, from pods: shop/cart:8080/ready, "
        "shop/cart:http/ready; repeatable"
    ),
    "within": (
        "what you accept: 'shop/db 5s' down, 'shop/db 1%', 'shop/db recovery 9s', "
        "'shop/db p99 1s'; repeatable"
    ),
    "good": "status codes of --url and --service that count as good (default: 200-299)",
    "header": "header to send to them: 'NAME: VALUE'; repeatable",
    "host": "host name for TLS and for the Host header",
}
_WATCH_PLACEHOLDERS = {"within": "LIMIT", "good": "CODES", "host": "NAME"}
_REACH_HELP = (
    "open the firewall to this host, address or network outside the cluster, or to all; repeatable"
)
_JSON_HELP = "print the result as JSON, and progress on standard error"


@task(
    group=HelpGroup.DAILY,
    rank=5,
    cluster=ByFlag(
        DefaultCluster.VARIABLE,
        context=DefaultCluster.NONE,
        kubeconfig=DefaultCluster.NONE,
        fresh=DefaultCluster.OWN_CHOICE,
        config=DefaultCluster.OWN_CHOICE,
        like=DefaultCluster.OWN_CHOICE,
    ),
    effect=ByFlag("run drills", list=READS_ONLY),
    word="drill",
    gives_verdict=True,
    iterable=["drill", "setting", "variable", "group", "accept", "reach", *_REPEATABLE_WATCH_FLAGS],
    may_be_empty=["answer"],
    help={
        "drill": "names of drills",
        "all": "run all drills; slow ones only with --slow",
        "list": "list the drills and what they need",
        "name": (
            "cluster to run on (default: $KUBEDRILL_NAME, else one that fits and has no pods of "
            "yours, else a new one; for a drill without a full undo, always a new one)"
        ),
        "from_checkpoint": "restore the cluster of --name to this checkpoint before each drill",
        "fresh": "create a new cluster, even if an existing one fits",
        "keep": "keep the cluster that was created for the drills",
        "slow": "also run slow drills",
        "setting": (
            "cluster setting, as in a configuration file: "
            "kubernetes=1.36, proxyMode=nftables; repeatable"
        ),
        "config": (
            "create the cluster with the settings of this file, such as one of kubeadm, "
            "or of a saved twin"
        ),
        "like": "create a twin of the cluster of this context, which is only read",
        "show_commands": "print every command run in a node",
        "context": (
            "run on this context of your kubeconfig: hello, drain and dns can run on any cluster"
        ),
        "allow": "with --context: api (default), or nodes for node-failure and static-pods, too",
        "kubeconfig": "file with that context (default: $KUBECONFIG or ~/.kube/config)",
        "image": (
            "with --context: name of the image of the drill's pods, as the cluster's nodes pull it"
        ),
        "pull_secret": (
            "with --context: name of the Secret in the namespace kubedrill with which nodes "
            "pull the image"
        ),
        "stop_when": "with --context: undo the fault after this much downtime: 'pod-service 10s'",
        "target": "break a worker of this zone, or with this label: zone-b, disk=fast",
        "endpoint": (
            "the API's load balancer: "
            "default, kubeadm, keepalived, kubespray, or a directory with your files"
        ),
        "fault": (
            "with endpoint-failover, play only this: "
            "power, api-stop, api-hang, proxy-down or cut-off"
        ),
        "repeat": (
            "run the drill so many times, and show medians and ranges (default with --compare: 5)"
        ),
        "compare": (
            "run variants in turn, and say which is better: "
            "endpoint=kubeadm,keepalived, or a key of --setting"
        ),
        "verbose": VERBOSE_HELP,
        **_WATCH_HELP,
        "runbook": "with maintenance or etcd-disaster, run this playbook or script of yours",
        "upgrade_to": (
            "the runbook upgrades to this Kubernetes version; "
            "a new cluster starts one minor version lower"
        ),
        "prepare": "run this playbook or script first, to add what your servers have",
        "ansible": "the runbook's version of ansible-core: 2.16, 2.18 (the default) or 2.22",
        "answer": "type this text at each prompt of the runbook; '' presses only Enter",
        "arguments": "for the runbook, as in a shell: --arguments='--tags reboot'",
        "variable": "extra variable of a playbook, or environment variable of a script; repeatable",
        "group": (
            "map a group or host: cp=control-planes, or =workers, =etcd, =all, =none, "
            "=worker-1; repeatable"
        ),
        "on_control_planes": "run the script on each control plane in turn",
        "report_output": "keep the runbook's output in the report",
        "accept": "pass despite what the run left out or blocked, by its name; repeatable",
        "reach": _REACH_HELP,
        "delete_emptydir_data": "let drills evict pods that have files in an emptyDir",
        "provider": "nodes of a new cluster: docker (containers, the default) or vagrant (VMs)",
        "json": _JSON_HELP,
    },
    values={
        **ANY_CLUSTER_PLACEHOLDERS,
        **_WATCH_PLACEHOLDERS,
        "drill": "NAME",
        "setting": "KEY=VALUE",
        "config": "FILE",
        "like": "CONTEXT",
        "from_checkpoint": "CHECKPOINT",
        "stop_when": "LIMIT",
        "allow": "api|nodes",
        "target": "ZONE|LABEL",
        "endpoint": "NAME|DIR",
        "fault": "NAME",
        "repeat": "N",
        "compare": "KEY=A,B",
        "runbook": "FILE",
        "prepare": "FILE",
        "upgrade_to": "VERSION",
        "ansible": "VERSION",
        "answer": "TEXT",
        "arguments": "WORDS",
        "variable": "NAME=VALUE",
        "group": "NAME=NODES",
        "accept": "NAME",
        "reach": "HOST",
    },
    sections={
        "Flags": ["list", "all", "slow", "accept", "reach"],
        CLUSTER_SECTION: [
            "name",
            "fresh",
            "keep",
            "provider",
            "setting",
            "like",
            "config",
            "from_checkpoint",
        ],
        "Output": ["json", "verbose", "show_commands"],
        "Your application": ["service", "url", "within", "good", "header", "host", "target"],
        "Your data": ["delete_emptydir_data"],
        SERIES_SECTION: ["repeat", "compare"],
        "Your load balancer": ["endpoint", "fault"],
        "Your runbook": [
            "runbook",
            "prepare",
            "upgrade_to",
            "ansible",
            "arguments",
            "variable",
            "answer",
            "group",
            "on_control_planes",
            "report_output",
        ],
        OTHER_CLUSTER_SECTION: [
            "context",
            "kubeconfig",
            "allow",
            "image",
            "pull_secret",
            "stop_when",
        ],
    },
)
def scenario(
    _: Context,
    drill: list[str],
    setting: list[str],
    all: bool = False,
    list: bool = False,
    name: str = "",
    fresh: bool = False,
    keep: bool = False,
    slow: bool = False,
    show_commands: bool = False,
    from_checkpoint: str = "",
    context: str = "",
    kubeconfig: str = "",
    image: str = "",
    pull_secret: str = "",
    stop_when: str = "",
    allow: str = "",
    url: _Repeated = None,
    service: _Repeated = None,
    within: _Repeated = None,
    good: str = "",
    header: _Repeated = None,
    host: str = "",
    target: str = "",
    verbose: bool = False,
    endpoint: str | None = None,
    repeat: str | None = None,
    compare: str | None = None,
    config: str = "",
    fault: str | None = None,
    runbook: str | None = None,
    arguments: str = "",
    variable: _Repeated = None,
    group: _Repeated = None,
    on_control_planes: bool = False,
    report_output: bool = False,
    provider: str = "",
    json: bool = False,
    delete_emptydir_data: bool = False,
    like: str | None = None,
    upgrade_to: str | None = None,
    answer: str | None = None,
    accept: _Repeated = None,
    prepare: str | None = None,
    ansible: str | None = None,
    reach: _Repeated = None,
) -> int:
    """Run drills: break a cluster, and measure the downtime.

    Examples:
        kubedrill scenario --list
        kubedrill scenario ha-failover
        kubedrill scenario ha-failover --like production
        kubedrill scenario endpoint-failover --endpoint ./my-load-balancer
        kubedrill scenario maintenance --runbook ops/patch-nodes.yml
        kubedrill scenario drain --name lab --service shop/web:8080/ --within "shop/web 2s"
    """
    flags = locals().copy()  # by name, as a file of `matrix --config` gives them
    if list:
        from kubedrill.cli.commands import drill_list

        return drill_list.list_drills(console(), as_json=json)
    from kubedrill.cli.commands import scenario as command
    from kubedrill.cli.drill_runs import document

    with document.reporting("scenario", as_json=json) as ledger:
        request = command.build_request(flags, command_line.recall())
        return command.run(console(), request, ledger, everything=all, like=like)


@task(
    group=HelpGroup.DRILLS,
    rank=1,
    gives_verdict=True,
    cluster=ByFlag(
        DefaultCluster.ONLY_ONE, context=DefaultCluster.NONE, kubeconfig=DefaultCluster.NONE
    ),
    effect="start probe pods in {cluster}, measure, and write a report",
    iterable=_REPEATABLE_WATCH_FLAGS,
    help={
        **ANY_CLUSTER_HELP,
        "for_": "how long: 90s, 10m, 1h30m; Ctrl-C ends it earlier",
        "verbose": VERBOSE_HELP,
        **_WATCH_HELP,
        "json": _JSON_HELP,
    },
    values={**ANY_CLUSTER_PLACEHOLDERS, **_WATCH_PLACEHOLDERS, "for_": "DURATION"},
)
def measure(
    _: Context,
    context: str = "",
    kubeconfig: str = "",
    name: str = "",
    for_: str = "10m",
    image: str = "",
    pull_secret: str = "",
    url: _Repeated = None,
    service: _Repeated = None,
    within: _Repeated = None,
    good: str = "",
    header: _Repeated = None,
    host: str = "",
    verbose: bool = False,
    json: bool = False,
) -> int:
    """Measure any cluster while you upgrade, drain or reboot it.

    Examples:
        kubedrill measure --for 5m
        kubedrill measure --context prod --url https://shop.example/health
    """
    from kubedrill.cli.commands import remote
    from kubedrill.cli.drill_runs import document
    from kubedrill.drill.run.user_services.watching import Watching

    with document.reporting("measure", as_json=json) as ledger:
        watching = Watching.of(
            url or (), service or (), within or (), good=good, headers=header or (), host=host
        )
        return remote.measure(
            console(verbose=verbose),
            name=name,
            context=context,
            kubeconfig=kubeconfig,
            seconds=for_,
            image=image,
            pull_secret=pull_secret,
            watching=watching,
            ledger=ledger,
        )


@task(
    group=HelpGroup.APPLICATIONS,
    rank=5,
    cluster=DefaultCluster.OWN_CHOICE,
    effect=ByFlag(
        "create a cluster, break the application in it, and remove the cluster",
        name=(
            "apply the application to {cluster}, drain and kill its workers, "
            "and remove the application"
        ),
    ),
    gives_verdict=True,
    iterable=[
        "filename",
        "image",
        "event",
        "service",
        "within",
        "header",
        "allow",
        "values",
        "needs",
        "slow",
        "from_",
        "accept",
        "set",
        "reach",
    ],
    help={
        "filename": (
            "file, directory or kustomization with your manifests; - for standard input; repeatable"
        ),
        "image": (
            "image or archive to load; "
            "those that the manifests name and Docker or Podman has are loaded anyway; repeatable"
        ),
        "event": f"play only this: {', '.join(EVENT_NAMES)}, or any drill; repeatable",
        "service": (
            "request to send: shop/web:80/cart, 'POST shop/web:80/cart BODY', "
            "shop/db:70:grpc; repeatable"
        ),
        "within": (
            "what you accept: 'shop/db 30s', 'drain shop/web 1%', 'all recovery 9s', "
            "'all p99 200ms'; repeatable"
        ),
        "verify": (
            "your own check, before and after each event; "
            "its kubectl reaches the rehearsal's cluster"
        ),
        "with_fixes": "play everything again with the fixes of checkup, and show both tables",
        "baseline": "report.json of an earlier rehearsal: fail only on what got worse",
        "out": "new directory for the page, report.json, junit.xml, summary.md and the fixes",
        "config": "file with these flags as keys (default without --filename: rehearse.yaml)",
        "name": (
            "use this cluster of kubedrill's, and remove the application afterwards (default: "
            "a new cluster)"
        ),
        "keep": "keep the new cluster, with the application",
        "namespace": "namespace of objects that name none",
        "workers": "workers of the new cluster, in three zones (default: 3)",
        "timeout": "how long pods may take to get ready, and a drain to end (default: 3m)",
        "good": "status codes that count as good (default: 200-399, and 200-299 for --service)",
        "header": "header to send to all Services: 'NAME: VALUE'; repeatable",
        "host": _WATCH_HELP["host"],
        "interval": (
            "time between two requests of a probe; raise it to reduce the load (default: 100ms)"
        ),
        "allow": "add a fix that is safe only for some programs: one-replica:shop/web; repeatable",
        "chart": "Helm chart with your application: a directory, or a .tgz file",
        "values": "file with values for the chart; repeatable",
        "set": "value for the chart, as Helm takes it: replicaCount=2; repeatable",
        "release_name": "name of the chart's release, as in production (default: the chart's name)",
        "real_requests": (
            "pass only if real requests have measured each Service and worker, "
            "not just health checks"
        ),
        "needs": (
            "manifests or chart to install first, untested, "
            "such as an operator or a Secret; repeatable"
        ),
        "from_": (
            "also rehearse the release from this old version: "
            "files, a chart, or a git revision; repeatable"
        ),
        "slow": (
            "request that takes up to 60 s, and must survive rollouts and drains: "
            "shop/web:80/export; repeatable"
        ),
        "accept": (
            "pass despite what was left out, or a worker that is killed or crashes: "
            "job:shop/load, killed:shop/mailer; repeatable"
        ),
        "reach": _REACH_HELP,
        "verbose": "also print phases, and every cause, limit and note of the result",
        "json": _JSON_HELP,
    },
    values={
        **_WATCH_PLACEHOLDERS,
        "filename": "PATH",
        "verify": "COMMAND",
        "allow": "RULE:WORKLOAD",
        "baseline": "FILE",
        "out": "DIRECTORY",
        "config": "FILE",
        "workers": "N",
        "timeout": "DURATION",
        "chart": "PATH",
        "values": "FILE",
        "needs": "PATH",
        "slow": "REQUEST",
        "from_": "OLD",
        "accept": "NAME",
        "release_name": "NAME",
        "set": "KEY=VALUE",
        "reach": "HOST",
    },
)
def rehearse(
    _: Context,
    filename: _Repeated = None,
    image: _Repeated = None,
    event: _Repeated = None,
    service: _Repeated = None,
    within: _Repeated = None,
    verify: str = "",
    baseline: str = "",
    out: str = "",
    config: str = "",
    name: str = "",
    keep: bool = False,
    with_fixes: bool = False,
    namespace: str = "",
    workers: str = "",
    timeout: str = "",
    good: str = "",
    header: _Repeated = None,
    host: str = "",
    interval: str = "",
    allow: _Repeated = None,
    chart: str = "",
    values: _Repeated = None,
    needs: _Repeated = None,
    slow: _Repeated = None,
    from_: _Repeated = None,
    verbose: bool = False,
    accept: _Repeated = None,
    set: _Repeated = None,
    release_name: str = "",
    real_requests: bool = False,
    json: bool = False,
    reach: _Repeated = None,
) -> int:
    """Play failures on your manifests, and measure each Service.

    It creates a cluster with three zones, applies your files, and plays rollouts, drains, node and
    zone failures, and failing dependencies.

    Examples:
        kubedrill rehearse --filename k8s/ --image shop:dev
        kubedrill rehearse --chart ./chart --values production.yaml --with-fixes --out rehearsal
        kubedrill rehearse --filename k8s/ --needs operator.yaml
        kubedrill rehearse --chart ./chart --from origin/main --event release --event rollback
    """
    from kubedrill.apps.rehearsal.plan import settings
    from kubedrill.cli.commands import rehearse as command
    from kubedrill.cli.drill_runs import document

    # These flags may also be keys in the file of --config.
    flags = {
        "filename": filename,
        "image": image,
        "event": event,
        "service": service,
        "within": within,
        "verify": verify,
        "baseline": baseline,
        "namespace": namespace,
        "workers": workers,
        "timeout": timeout,
        "with_fixes": with_fixes,
        "good": good,
        "header": header,
        "host": host,
        "interval": interval,
        "allow": allow,
        "chart": chart,
        "values": values,
        "needs": needs,
        "slow": slow,
        "from_": from_,
        "accept": accept,
        "set": set,
        "release_name": release_name,
        "real_requests": real_requests,
        "reach": reach,
    }
    with document.reporting("rehearse", as_json=json) as ledger:
        loaded_settings = settings.load(config, flags)
        return command.rehearse(
            console(verbose=verbose), loaded_settings, name=name, keep=keep, out=out, ledger=ledger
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
        "publish": "prepare all pages for a web server: move their shared part to one file, "
        "and add a page of when each combination of the matrix last ran",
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
) -> None:
    """Open the report of the newest drill.

    It prints the path, and opens a browser if there is one.

    Examples:
        kubedrill report
        kubedrill report --drill ha-failover
    """
    from kubedrill.cli.commands import drills

    if trends:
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

            own = jobs.build_plan(console(), Path(config), scenario)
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
