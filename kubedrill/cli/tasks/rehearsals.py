"""Declare the command that rehearses failures on an application."""

from typing import Any

from invoke.context import Context

from kubedrill.cli.declaration import (
    CLUSTER_SECTION,
    NEW_CLUSTER_SECTION,
    ByFlag,
    DefaultCluster,
    HelpGroup,
)
from kubedrill.cli.drill_themes import EVENT_NAMES
from kubedrill.cli.task import (
    JSON_HELP,
    console,
    task,
)
from kubedrill.cli.tasks.drills import (
    FAILURE_HELP,
    WATCH_HELP,
    WATCH_PLACEHOLDERS,
    Repeated,
)
from kubedrill.cluster.loading import cluster_flags


@task(
    group=HelpGroup.APPLICATIONS,
    rank=5,
    cluster=DefaultCluster.OWN_CHOICE,
    effect=ByFlag(
        "create a cluster, break the application in it, and remove the cluster",
        name=(
            "apply the application to {cluster}, drain and kill its nodes, "
            "and remove the application"
        ),
    ),
    gives_verdict=True,
    creates_cluster=True,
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
    ],
    help={
        "filename": (
            "file, directory or kustomization with your manifests; - for standard input; repeatable"
        ),
        "image": (
            "image or archive to load; "
            "those that the manifests name and Docker or Podman has are loaded anyway; repeatable"
        ),
        "event": (
            f"play only this: {', '.join(EVENT_NAMES)}, or any drill but maintenance; repeatable"
        ),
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
        **FAILURE_HELP,
        "namespace": "namespace of objects that name none",
        "twin": "create the twin that `up --like CONTEXT --save` has written to this directory",
        "timeout": "how long pods may take to get ready, and a drain to end (default: 3m)",
        "good": "status codes that count as good (default: 200-399, and 200-299 for --service)",
        "header": "header to send to all Services: 'NAME: VALUE'; repeatable",
        "host": WATCH_HELP["host"],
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
        "verbose": "also print phases, and every cause, limit and note of the result",
        "json": JSON_HELP,
    },
    values={
        **WATCH_PLACEHOLDERS,
        "filename": "PATH",
        "verify": "COMMAND",
        "allow": "RULE:WORKLOAD",
        "baseline": "FILE",
        "out": "DIRECTORY",
        "config": "FILE",
        "twin": "DIRECTORY",
        "timeout": "DURATION",
        "chart": "PATH",
        "values": "FILE",
        "needs": "PATH",
        "slow": "REQUEST",
        "from_": "OLD",
        "accept": "NAME",
        "release_name": "NAME",
        "set": "KEY=VALUE",
    },
    sections={
        "Flags": ["config", "event", "from_", "with_fixes", "allow", "accept"],
        "Your application": [
            "filename",
            "chart",
            "values",
            "set",
            "release_name",
            "namespace",
            "needs",
            "image",
            "timeout",
        ],
        "Requests and limits": [
            "service",
            "slow",
            "header",
            "host",
            "good",
            "interval",
            "within",
            "baseline",
            "real_requests",
            "verify",
        ],
        CLUSTER_SECTION: ["name", "keep", "keep_on_failure", "pause_on_failure"],
        NEW_CLUSTER_SECTION: [*cluster_flags.FLAGS, "twin"],
        "Output": ["out", "json", "verbose"],
    },
)
def rehearse(
    _: Context,
    filename: Repeated = None,
    image: Repeated = None,
    event: Repeated = None,
    service: Repeated = None,
    within: Repeated = None,
    verify: str = "",
    baseline: str = "",
    out: str = "",
    config: str = "",
    name: str = "",
    keep: bool = False,
    with_fixes: bool = False,
    namespace: str = "",
    twin: str = "",
    timeout: str = "",
    good: str = "",
    header: Repeated = None,
    host: str = "",
    interval: str = "",
    allow: Repeated = None,
    chart: str = "",
    values: Repeated = None,
    needs: Repeated = None,
    slow: Repeated = None,
    from_: Repeated = None,
    verbose: bool = False,
    accept: Repeated = None,
    set: Repeated = None,
    release_name: str = "",
    real_requests: bool = False,
    json: bool = False,
    pause_on_failure: bool = False,
    keep_on_failure: bool = False,
    **cluster: Any,
) -> int:
    """Play failures on your manifests, and measure each Service.

    It creates a cluster with three workers in three zones, or a twin of yours, applies your files,
    and plays rollouts, drains, node and zone failures, and failing dependencies.

    Examples:
        kubedrill rehearse --filename k8s/ --image shop:dev
        kubedrill rehearse --chart ./chart --values production.yaml --with-fixes --out rehearsal
        kubedrill rehearse --filename k8s/ --needs operator.yaml
        kubedrill rehearse --filename k8s/ --like production --kubernetes 1.36
        kubedrill rehearse --chart ./chart --from origin/main --event release --event rollback
    """
    from kubedrill.apps.rehearsal.plan import settings
    from kubedrill.cli.commands import rehearse as command
    from kubedrill.cli.drill_runs import document
    from kubedrill.drill.run.running.pause import OnFailure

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
        "twin": twin,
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
        **cluster,
    }
    with document.reporting("rehearse", as_json=json) as ledger:
        loaded_settings = settings.load(config, flags)
        return command.rehearse(
            console(verbose=verbose),
            loaded_settings,
            name=name,
            keep=keep,
            on_failure=OnFailure(pause_on_failure, keep_on_failure),
            out=out,
            ledger=ledger,
        )
