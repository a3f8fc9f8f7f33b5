"""Declare the commands that examine a cluster or manifests: dashboard, components and checkup."""

from collections.abc import Sequence

from invoke.context import Context

from kubedrill.cli.declaration import READS_ONLY, ByFlag, DefaultCluster, HelpGroup
from kubedrill.cli.task import (
    ANY_CLUSTER_HELP,
    ANY_CLUSTER_PLACEHOLDERS,
    JSON_HELP,
    NAME_HELP,
    UNNAMED,
    console,
    task,
)


@task(
    group=HelpGroup.DRILLS,
    rank=2,
    cluster=DefaultCluster.ONLY_ONE,
    effect="serve a page about {cluster} on 127.0.0.1",
    word="name",
    command_may_follow=True,
    help={
        "name": NAME_HELP,
        "port": "port on 127.0.0.1 (default: any free one)",
        "open": "do not open a browser",  # shown as --no-open
    },
)
def dashboard(_: Context, name: str = UNNAMED, port: str = "0", open: bool = True) -> None:
    """Show a cluster live in a browser.

    The page has nodes, pods, etcd, leases, events and the running drill. Ctrl-C ends it.

    Examples:
        kubedrill dashboard --port 8080
    """
    from kubedrill.cli.commands import inspect

    inspect.dashboard(console(), name, port, browser=open)


@task(
    group=HelpGroup.NODES,
    rank=5,
    cluster=DefaultCluster.ONLY_ONE,
    effect=READS_ONLY,
    word="node",
    help={
        "node": "lab-worker-1, or worker-1 (default: all nodes, a line for each component)",
        "component": "one component, with all details: kubelet, etcd, coredns ...",
        "explain": "what each flag and field does, and why it matters",
        "json": JSON_HELP,
        "name": NAME_HELP,
    },
    values={"component": "NAME"},
)
def components(
    _: Context,
    name: str = UNNAMED,
    node: str | None = None,
    component: str = "",
    explain: bool = False,
    json: bool = False,
) -> int:
    """Explain each component of a cluster, with its settings.

    The exit status is 1 unless all are healthy.

    Examples:
        kubedrill components
        kubedrill components worker-1 --component kubelet --explain
    """
    from kubedrill.cli.commands import inspect

    return inspect.components(console(), name, node, component, as_json=json, explained=explain)


@task(
    group=HelpGroup.APPLICATIONS,
    rank=4,
    cluster=ByFlag(
        DefaultCluster.ONLY_ONE,
        context=DefaultCluster.NONE,
        kubeconfig=DefaultCluster.NONE,
        filename=DefaultCluster.NONE,
        chart=DefaultCluster.NONE,
        values=DefaultCluster.NONE,
        from_=DefaultCluster.NONE,
        set=DefaultCluster.NONE,
        api_versions=DefaultCluster.NONE,
        kubernetes=DefaultCluster.NONE,
        release_name=DefaultCluster.NONE,
    ),
    effect=ByFlag(
        READS_ONLY,
        prove="cordon a node of {cluster}, and evict the pods of {prove} there",
        patch="examine {cluster}, and write {patch}",
    ),
    gives_verdict=True,
    iterable=["filename", "accept", "allow", "values", "from_", "set", "api_versions"],
    help={
        **ANY_CLUSTER_HELP,
        "namespace": (
            "examine only this namespace; in files or a chart, objects without one are in it"
        ),
        "patch": (
            "write the safe changes to this file, for kubectl apply; "
            "for files or a chart, to a directory"
        ),
        "prove": (
            "cordon one node, evict only this workload's pods from it, and measure the downtime"
        ),
        "delete_emptydir_data": (
            "with --prove: evict pods even if their data is lost with them, as in an emptyDir"
        ),
        "filename": (
            "examine this file, directory or kustomization, not a cluster; "
            "- for standard input; repeatable"
        ),
        "format": "how to print the findings",
        "json": JSON_HELP,
        "accept": (
            "accept a finding: one-replica:shop/cart, or a rule alone for all workloads; "
            "or input that was not examined: unread:nodes; repeatable"
        ),
        "fail_on": "the mildest severity that gives exit status 1: error, warning, note or never",
        "allow": (
            "patch what is safe only for some programs, for one workload: "
            "one-replica:shop/web; repeatable"
        ),
        "chart": "examine this Helm chart instead of a cluster: a directory, or a .tgz file",
        "values": "file with values for the chart; repeatable",
        "from_": (
            "also check the release from this old version: "
            "files, a chart, or a git revision; repeatable"
        ),
        "only_new": "with --from: neither print nor fail on findings that the old version has, too",
        "set": "value for the chart, as Helm takes it: replicaCount=2; repeatable",
        "release_name": "name of the chart's release, as in production (default: the chart's name)",
        "api_versions": (
            "further API that the chart finds in the cluster: monitoring.coreos.com/v1; repeatable"
        ),
        "kubernetes": "version of Kubernetes to render the chart for (default: the newest)",
        "verbose": "with --prove: also print phases, every requirement, and all figures",
    },
    values={
        **ANY_CLUSTER_PLACEHOLDERS,
        "patch": "PATH",
        "prove": "NAMESPACE/NAME",
        "filename": "PATH",
        "format": "text|json|sarif|markdown",
        "accept": "RULE:WORKLOAD",
        "allow": "RULE:WORKLOAD",
        "fail_on": "SEVERITY",
        "chart": "PATH",
        "values": "FILE",
        "from_": "OLD",
        "set": "KEY=VALUE",
        "api_versions": "GROUP/VERSION",
        "kubernetes": "VERSION",
        "release_name": "NAME",
    },
)
def checkup(
    _: Context,
    context: str = "",
    kubeconfig: str = "",
    name: str = "",
    namespace: str = "",
    patch: str = "",
    prove: str = "",
    image: str = "",
    pull_secret: str = "",
    delete_emptydir_data: bool = False,
    filename: Sequence[str] | None = None,
    format: str = "text",
    accept: Sequence[str] | None = None,
    fail_on: str = "warning",
    allow: Sequence[str] | None = None,
    chart: str = "",
    values: Sequence[str] | None = None,
    from_: Sequence[str] | None = None,
    only_new: bool = False,
    verbose: bool = False,
    set: Sequence[str] | None = None,
    api_versions: Sequence[str] | None = None,
    kubernetes: str = "",
    release_name: str = "",
    json: bool = False,
) -> int:
    """Find what would cause downtime, in manifests or a cluster.

    It says how to fix each finding.

    Examples:
        kubedrill checkup --filename k8s/ --patch fixes
        kubedrill checkup --chart ./chart --values production.yaml --format sarif
        kubedrill checkup --chart ./chart --from origin/main --only-new
        kubedrill checkup --namespace shop --patch fixes.yaml
        kubedrill checkup --context prod
    """
    from kubedrill.apps.checkup.gate import CheckupGate
    from kubedrill.system.errors import InvalidSpec

    if json and format not in ("text", "json"):
        raise InvalidSpec(f"--json contradicts --format {format}", todo=["leave one out"])
    form = "json" if json else format
    gate = CheckupGate(accept or (), fail_on, allow or (), only_new)
    if only_new and not from_:
        raise InvalidSpec("--only-new needs an old version", todo=["add --from origin/main"])
    if from_ and not filename and not chart:
        raise InvalidSpec(
            "--from needs a new version", todo=["add --filename PATH, or --chart PATH"]
        )
    has_chart_flags = any((chart, values, set, api_versions, kubernetes, release_name))
    if filename or has_chart_flags:
        from kubedrill.cli.commands import checkup_files
        from kubedrill.cluster.manifests.releases.versions import Sources

        cluster_flags = (context, kubeconfig, name, prove, image, pull_secret, delete_emptydir_data)
        if any(cluster_flags):
            raise checkup_files.build_cluster_flags_error(
                has_filename=bool(filename), has_name=bool(name)
            )
        sources = Sources(
            filename=filename or (),
            namespace=namespace,
            chart=chart,
            values=values or (),
            old=from_ or (),
            settings=set or (),
            api_versions=api_versions or (),
            kubernetes=kubernetes,
            release=release_name,
        )
        return checkup_files.checkup(console(), sources, patch=patch, form=form, gate=gate)
    from kubedrill.cli.commands import checkup as command

    return command.checkup(
        console(verbose=verbose),
        name=name,
        context=context,
        kubeconfig=kubeconfig,
        namespace=namespace,
        patch=patch,
        prove=prove,
        image=image,
        pull_secret=pull_secret,
        delete_data=delete_emptydir_data,
        form=form,
        gate=gate,
    )
