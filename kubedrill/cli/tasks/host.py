"""Declare the commands that work on this machine: setup, doctor, build, prune, test and bench."""

from invoke.context import Context

from kubedrill.cli.declaration import READS_ONLY, ByFlag, DefaultCluster, HelpGroup
from kubedrill.cli.task import JSON_HELP, console, task


@task(
    group=HelpGroup.MACHINE,
    rank=2,
    cluster=DefaultCluster.NONE,
    effect="install missing packages, raise kernel limits, and start Docker",
    help={"provider": "vagrant: also install what VMs need (Vagrant, libvirt, QEMU)"},
)
def setup(_: Context, provider: str = "docker") -> None:
    """Install and start what kubedrill needs.

    It installs only as root on Debian or Ubuntu. Otherwise it prints the commands.

    Examples:
        kubedrill setup
    """
    from kubedrill.cli.commands import host

    host.setup(console(), provider)


@task(
    group=HelpGroup.MACHINE,
    rank=1,
    cluster=DefaultCluster.NONE,
    effect=ByFlag(
        "check this machine, which may start a container",
        context=READS_ONLY,
        kubeconfig=READS_ONLY,
        rbac=READS_ONLY,
    ),
    help={
        "control_planes": "control planes of the cluster that you want: 1, 3 or 5",
        "workers": "workers of the cluster that you want",
        "kubernetes": "minor version, such as 1.37",
        "json": JSON_HELP,
        "context": (
            "check the cluster of this context of your kubeconfig instead: "
            "which drills are possible there"
        ),
        "kubeconfig": (
            "file with the context (default: $KUBECONFIG); without --context, its current one"
        ),
        "allow": "with --context: api (default), or nodes for drills that also break nodes",
        "rbac": (
            "with --context: only print the permissions that these drills need, "
            "as YAML for kubectl apply -f -"
        ),
        "provider": (
            "kubernetes: check whether that cluster can run another cluster's nodes as pods"
        ),
        "user": (
            "with --rbac: who gets them: "
            "a user, system:serviceaccount:NAMESPACE:NAME or group:NAME (default: you)"
        ),
    },
    values={
        "control_planes": "N",
        "workers": "N",
        "kubernetes": "VERSION",
        "kubeconfig": "FILE",
        "allow": "api|nodes",
    },
)
def doctor(
    _: Context,
    control_planes: str | None = None,
    workers: str | None = None,
    kubernetes: str | None = None,
    json: bool = False,
    context: str = "",
    kubeconfig: str = "",
    allow: str = "",
    rbac: bool = False,
    user: str = "",
    provider: str = "",
) -> int:
    """Check your machine, or what another cluster allows.

    The exit status is 0 if nothing is missing.

    Examples:
        kubedrill doctor --control-planes 3
        kubedrill doctor --context prod
    """
    from kubedrill.cluster.config.node_kinds import KINDS

    has_nodes_in_pods = provider in KINDS and KINDS[provider].is_pod
    is_about_other_cluster = any((context, kubeconfig, allow, rbac, user, has_nodes_in_pods))
    if is_about_other_cluster:
        from kubedrill.cli.commands import remote_doctor

        if rbac or user:
            remote_doctor.print_rbac(
                context, kubeconfig, allow=allow, user=user, hosting_labs=has_nodes_in_pods
            )
            return 0
        if has_nodes_in_pods:
            size = {"control_planes": control_planes, "workers": workers}
            return remote_doctor.examine_host(console(), context, kubeconfig, size, as_json=json)
        return remote_doctor.examine(console(), context, kubeconfig, allow=allow, as_json=json)
    from kubedrill.cli.commands import host

    return host.doctor(console(), control_planes, workers, kubernetes, as_json=json)


@task(
    group=HelpGroup.MACHINE,
    rank=3,
    cluster=DefaultCluster.NONE,
    effect=ByFlag(
        "download and build images",
        load="check the saved build {load}, and install its node image and image store",
        save="download and build images, and save them to {save}",
        list=READS_ONLY,
    ),
    help={
        "kubernetes": "version, such as 1.36, 1.34.3 or latest (default: the newest prebuilt one)",
        "source": (
            "packages (official), conda-forge (prebuilt) or modules (compiled); default: auto"
        ),
        "box": "also build what VMs need: a Vagrant box, and a disk with the image store",
        "pod_image": (
            "only the image of nodes that are pods: "
            "write it to FILE.tar, or push it to REGISTRY/PATH:TAG"
        ),
        "probe_image": (
            "only the image of the probes, for a cluster that kubedrill did not create: "
            "write it to FILE.tar, or push it to REGISTRY/PATH:TAG"
        ),
        "list": "only show which Kubernetes versions are available, and from where",
        "json": f"with --list: {JSON_HELP}",
        "save": (
            "also save the build for other machines: to FILE.tar, or to oci://REGISTRY/PATH[:TAG]"
        ),
        "load": (
            "install a saved build instead of building: "
            "FILE or oci://REGISTRY/PATH[:TAG], then [@sha256:DIGEST]"
        ),
        "overwrite": "replace the file or tag of --save, --probe-image or --pod-image",
        "extras": (
            "also build what is otherwise built at first use, such as MetalLB and metrics-server"
        ),
    },
    values={
        "kubernetes": "VERSION",
        "probe_image": "TARGET",
        "pod_image": "TARGET",
        "save": "TARGET",
        "load": "TARGET",
    },
)
def build(
    _: Context,
    kubernetes: str | None = None,
    source: str = "auto",
    box: bool = False,
    probe_image: str = "",
    pod_image: str = "",
    list: bool = False,
    save: str | None = None,
    load: str | None = None,
    overwrite: bool = False,
    extras: bool = False,
    json: bool = False,
) -> None:
    """Build the node image and the image store, or load them.

    It skips what is built already.

    Examples:
        kubedrill build --list
        kubedrill build --extras --save class.tar
    """
    from kubedrill.cli import json_output
    from kubedrill.cli.commands import host, saved_builds

    json_output.require_result("--list", as_json=json, has_result=list)
    other_modes = {"box": box, "probe-image": probe_image, "pod-image": pod_image, "list": list}
    if load is not None:
        build_flags = {
            "save": save is not None,
            "source": source != "auto",
            "overwrite": overwrite,
            "extras": extras,
        }
        saved_builds.require_not_combined("load", other_modes | build_flags)
        saved_builds.load(console(), kubernetes, load)
    elif save is not None:
        saved_builds.require_not_combined("save", other_modes)
        saved_builds.save(console(), kubernetes, source, save, overwrite=overwrite, extras=extras)
    elif list:
        with json_output.reporting(as_json=json) as document:
            document["versions"] = host.list_versions(console())
    elif pod_image:
        host.pod_image(console(), kubernetes, source, pod_image, overwrite=overwrite)
    elif probe_image:
        from kubedrill.cli.commands import remote

        remote.export_probe_image(console(), probe_image, overwrite=overwrite)
    else:
        host.build(console(), kubernetes, source, box=box, extras=extras)


@task(
    group=HelpGroup.MACHINE,
    rank=4,
    cluster=DefaultCluster.NONE,
    # Invoke's `--dry` sets this command's own flag --dry-run, with which the command only reads.
    effect=ByFlag("remove unused builds", dry_run=READS_ONLY),
    help={
        "all": (
            "also remove what this version uses: the next `kubedrill up` builds everything again"
        ),
        "dry_run": "only list what would be removed",
        "runs_older_than": "remove old runs instead, with their reports. Trends stay",
    },
    values={"runs_older_than": "DAYS"},
)
def prune(_: Context, dry_run: bool = False, all: bool = False, runs_older_than: str = "") -> int:
    """Remove builds that nothing uses any more, or old runs.

    It keeps what this version of kubedrill or any cluster uses.

    Examples:
        kubedrill prune --dry-run
        kubedrill prune --runs-older-than 30
    """
    if runs_older_than:
        from kubedrill.cli.commands import old_runs

        old_runs.prune(console(), runs_older_than, dry=dry_run)
        if not all:
            return 0
    from kubedrill.cli.commands import host

    return host.prune(console(), dry=dry_run, everything=all)


@task(
    group=HelpGroup.CONTRIBUTORS,
    rank=1,
    cluster=DefaultCluster.NONE,
    effect="run the tests, and install and build what they need",
    optional=["host"],
    help={
        "unit": "only rules and unit tests, which need no Docker",
        "more": "also all other tests but slow ones: within an hour",
        "all": "also slow tests",
        "vagrant": "only tests in VMs, which no other run includes",
        "keyword": "only tests that match, like pytest's -k",
        "slice": (
            "what CI runs: the main tests, and other ones for each number; CI uses the commit count"
        ),
        "host": (
            "only checks in an emulated Debian 13 host with a slowed clock: hours; "
            "--host arm64 for that processor"
        ),
    },
    values={"slice": "N", "host": "[amd64|arm64]"},
)
def test(
    _: Context,
    unit: bool = False,
    all: bool = False,
    vagrant: bool = False,
    keyword: str = "",
    slice: str | None = None,
    more: bool = False,
    host: str | bool | None = None,
) -> int:
    """Run kubedrill's unit tests, and a drill.

    It first installs and builds what they need.

    Examples:
        kubedrill test
        kubedrill test --unit
    """
    from kubedrill.cli.commands import testing

    if host is not None:
        other_flags = {
            "unit": unit,
            "all": all,
            "vagrant": vagrant,
            "slice": slice is not None,
            "more": more,
        }
        # `--host` without a value gives True.
        processor = host if isinstance(host, str) else "amd64"
        return testing.run_in_emulated_host(processor, keyword, other_flags)
    return testing.test(
        console(),
        unit=unit,
        everything=all,
        vagrant=vagrant,
        keyword=keyword,
        turn=slice,
        more=more,
    )


@task(
    group=HelpGroup.CONTRIBUTORS,
    rank=2,
    cluster=DefaultCluster.NONE,
    effect="create, measure and remove clusters, or compare earlier measurements",
    iterable=["compare"],
    help={
        "runs": "how often each figure is measured (default: 3)",
        "only": (
            "one group: tasks, single, small, large, ten, app, scale, nodes, restart, drill; "
            "or a long one, which only runs if you name it: "
            "many (1+20), hollow (1+1 with 100 and with 1000 hollow nodes), "
            "idle (3+2 at rest), images (four images into 1+3), "
            "commands (lists, dry runs and large inputs, without a cluster)"
        ),
        "json": JSON_HELP,
        "out": (
            "also write the figures, and a description of this machine, "
            "to this file after each group"
        ),
        "compare": (
            "file of --out to compare with; "
            "given twice, the two files are compared and nothing is measured"
        ),
        "peer": (
            "create clusters with kind and kubedrill in turn, from the same binaries, "
            "and print ratios"
        ),
    },
    values={"compare": "FILE", "runs": "N", "only": "GROUP", "out": "FILE", "peer": "kind"},
)
def bench(
    _: Context,
    compare: list[str],
    runs: int = 3,
    only: str = "",
    out: str = "",
    peer: str = "",
    json: bool = False,
) -> int:
    """Measure kubedrill's speed, memory and disk.

    Examples:
        kubedrill bench --only small
        kubedrill bench --peer kind
    """
    from kubedrill.cli.commands import bench as command

    return command.bench(
        console(), runs=runs, only=only, json_file=out, against=compare, beside=peer, as_json=json
    )
