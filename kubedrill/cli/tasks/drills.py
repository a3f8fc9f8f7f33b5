"""Declare the commands that run a drill or a measurement."""

from collections.abc import Sequence
from typing import Any

from invoke.context import Context

from kubedrill.cli.declaration import (
    CLUSTER_SECTION,
    NEW_CLUSTER_SECTION,
    READS_ONLY,
    SERIES_SECTION,
    ByFlag,
    DefaultCluster,
    DrillSection,
    HelpGroup,
)
from kubedrill.cli.task import (
    ANY_CLUSTER_HELP,
    ANY_CLUSTER_PLACEHOLDERS,
    CONFIG_HELP,
    JSON_HELP,
    VERBOSE_HELP,
    console,
    task,
)
from kubedrill.cluster.loading import cluster_flags
from kubedrill.system.terminal import command_line

# The type of a flag that may be given several times.
Repeated = Sequence[str] | None
# The "watch" flags let users measure their own URLs and Services during a drill.
_REPEATABLE_WATCH_FLAGS = ["url", "service", "within", "header"]
WATCH_HELP = {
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
WATCH_PLACEHOLDERS = {"within": "LIMIT", "good": "CODES", "host": "NAME"}
FAILURE_HELP = {
    "pause_on_failure": "stop at the first failure, with the fault in place, until you press Enter",
    "keep_on_failure": "keep the temporary cluster, with its pods, if the run does not pass",
}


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
        apply=DefaultCluster.OWN_CHOICE,
    ),
    effect=ByFlag("run drills", list=READS_ONLY),
    word="drill",
    gives_verdict=True,
    creates_cluster=True,
    iterable=["drill", "variable", "group", "accept", "apply", *_REPEATABLE_WATCH_FLAGS],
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
        **FAILURE_HELP,
        "slow": "also run slow drills",
        "config": CONFIG_HELP,
        "show_commands": "print every command run in a node",
        "context": "run on this context of your kubeconfig",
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
        "fault": "play only this: power, api-stop, api-hang, proxy-down or cut-off",
        "repeat": (
            "run the drill so many times, and show medians and ranges (default with --compare: 5)"
        ),
        "compare": (
            "run variants in turn, and say which is better: "
            "endpoint=kubeadm,keepalived, or a key of --setting"
        ),
        "minutes": "how long to search; shrinking a failure takes more (default: 30)",
        "seed": "the number that fixes the order of steps (default: a random one)",
        "verbose": VERBOSE_HELP,
        "apply": (
            "install this on a new cluster first, and watch its Services: "
            "manifests, a kustomization, or a rehearse.yaml; repeatable"
        ),
        **WATCH_HELP,
        "runbook": "run this playbook or script of yours",
        "upgrade_to": (
            "the runbook upgrades to this Kubernetes version; "
            "a new cluster starts one minor version lower"
        ),
        "prepare": "run this playbook or script first, to add what your servers have",
        "interrupt": (
            "kill the runbook after this task, and run it again: "
            "its whole name, NAME@worker-1, patch.sh:12, or each"
        ),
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
        "delete_emptydir_data": "let drills evict pods that have files in an emptyDir",
        "json": JSON_HELP,
    },
    values={
        **ANY_CLUSTER_PLACEHOLDERS,
        **WATCH_PLACEHOLDERS,
        "drill": "NAME",
        "config": "FILE",
        "from_checkpoint": "CHECKPOINT",
        "stop_when": "LIMIT",
        "allow": "api|nodes",
        "target": "ZONE|LABEL",
        "apply": "PATH",
        "endpoint": "NAME|DIR",
        "fault": "NAME",
        "repeat": "N",
        "minutes": "N",
        "seed": "N",
        "compare": "KEY=A,B",
        "runbook": "FILE",
        "prepare": "FILE",
        "interrupt": "TASK|each",
        "upgrade_to": "VERSION",
        "ansible": "VERSION",
        "answer": "TEXT",
        "arguments": "WORDS",
        "variable": "NAME=VALUE",
        "group": "NAME=NODES",
        "accept": "NAME",
    },
    sections={
        "Flags": ["list", "all", "slow", "accept", "delete_emptydir_data"],
        CLUSTER_SECTION: [
            "name",
            "fresh",
            "keep",
            "keep_on_failure",
            "pause_on_failure",
            "from_checkpoint",
        ],
        NEW_CLUSTER_SECTION: [*cluster_flags.FLAGS, "config"],
        "Output": ["json", "verbose", "show_commands"],
        "Your application": [
            "apply",
            "service",
            "url",
            "within",
            "good",
            "header",
            "host",
            "target",
        ],
        SERIES_SECTION: ["repeat", "compare"],
        DrillSection.SEARCH: ["minutes", "seed"],
        DrillSection.ENDPOINT: ["endpoint"],
        DrillSection.FAULT: ["fault"],
        DrillSection.RUNBOOK: [
            "runbook",
            "prepare",
            "interrupt",
            "upgrade_to",
            "ansible",
            "arguments",
            "variable",
            "answer",
            "group",
            "on_control_planes",
            "report_output",
        ],
        DrillSection.OTHER_CLUSTER: [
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
    url: Repeated = None,
    service: Repeated = None,
    within: Repeated = None,
    good: str = "",
    header: Repeated = None,
    host: str = "",
    target: str = "",
    apply: Repeated = None,
    verbose: bool = False,
    endpoint: str | None = None,
    repeat: str | None = None,
    compare: str | None = None,
    config: str = "",
    fault: str | None = None,
    runbook: str | None = None,
    arguments: str = "",
    variable: Repeated = None,
    group: Repeated = None,
    on_control_planes: bool = False,
    report_output: bool = False,
    json: bool = False,
    delete_emptydir_data: bool = False,
    upgrade_to: str | None = None,
    answer: str | None = None,
    accept: Repeated = None,
    prepare: str | None = None,
    interrupt: str | None = None,
    ansible: str | None = None,
    pause_on_failure: bool = False,
    keep_on_failure: bool = False,
    minutes: str | None = None,
    seed: str | None = None,
    **cluster: Any,
) -> int:
    """Run drills: break a cluster, and measure the downtime.

    A new cluster has the nodes that its drill needs. Some drills have further flags, for a runbook,
    a load balancer, a search, or a cluster of yours: kubedrill scenario NAME --help

    Examples:
        kubedrill scenario --list
        kubedrill scenario ha-failover
        kubedrill scenario ha-failover --like production
        kubedrill scenario endpoint-failover --endpoint ./my-load-balancer
        kubedrill scenario maintenance --runbook ops/patch-nodes.yml
        kubedrill scenario drain --like production --apply k8s/
        kubedrill scenario explore --apply k8s/ --minutes 30
        kubedrill scenario drain --name lab --service shop/web:8080/ --within "shop/web 2s"
    """
    flags = locals() | cluster  # by name, as a file of `matrix --config` gives them
    if list:
        from kubedrill.cli.commands import drill_list

        return drill_list.list_drills(console(), as_json=json)
    from kubedrill.cli.commands import scenario as command
    from kubedrill.cli.drill_runs import document

    with document.reporting("scenario", as_json=json) as ledger:
        request = command.build_request(flags, command_line.recall())
        output = console(verbose=verbose)
        return command.run(output, request, ledger, everything=all, like=cluster["like"])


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
        **WATCH_HELP,
        "json": JSON_HELP,
    },
    values={**ANY_CLUSTER_PLACEHOLDERS, **WATCH_PLACEHOLDERS, "for_": "DURATION"},
)
def measure(
    _: Context,
    context: str = "",
    kubeconfig: str = "",
    name: str = "",
    for_: str = "10m",
    image: str = "",
    pull_secret: str = "",
    url: Repeated = None,
    service: Repeated = None,
    within: Repeated = None,
    good: str = "",
    header: Repeated = None,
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
