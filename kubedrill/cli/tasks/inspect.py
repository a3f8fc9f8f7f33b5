"""Commands that explain a running cluster."""

from __future__ import annotations

from collections.abc import Sequence

from invoke.context import Context

from kubedrill.cli.declaration import READS_ONLY, ByFlag, Cluster, Group
from kubedrill.cli.task import (
    ANY_CLUSTER,
    ANY_CLUSTER_VALUES,
    NAME,
    UNNAMED,
    Gating,
    MayNameCluster,
    MayNameLesson,
    MayNameNode,
    console,
    task,
)


@task(
    group=Group.DRILLS,
    rank=2,
    cluster=Cluster.ONLY_ONE,
    effect="serve a page about {cluster} on 127.0.0.1",
    klass=MayNameCluster,
    command_may_follow=True,
    help={
        "name": NAME,
        "port": "port on 127.0.0.1 (default: any free one)",
        "open": "do not open a browser",
    },
)
def dashboard(_: Context, name: str = UNNAMED, port: str = "0", open: bool = True) -> None:
    """Show a cluster live in a browser.

    The page has nodes, pods, etcd, leases, events and the running drill. Ctrl-C ends it.

    Examples:
        invoke dashboard --port 8080
    """
    from kubedrill.cli.commands import inspect

    inspect.dashboard(console(), name, port, browser=open)


@task(
    group=Group.NODES,
    rank=5,
    cluster=Cluster.ONLY_ONE,
    effect=READS_ONLY,
    klass=MayNameNode,
    help={
        "node": "lab-worker-1, or worker-1 (default: all nodes, a line for each component)",
        "component": "one component, with all details: kubelet, etcd, coredns ...",
        "explain": "what each flag and field does, and why it matters",
        "json": "print everything as JSON",
        "name": NAME,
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
        invoke components
        invoke components worker-1 --component kubelet --explain
    """
    from kubedrill.cli.commands import inspect

    return inspect.components(console(), name, node, component, as_json=json, explained=explain)


@task(
    group=Group.DAILY,
    rank=7,
    # Lessons begin with `invoke up`, and end with `invoke down`: they must not be about the user's
    # only cluster.
    cluster=ByFlag(
        Cluster.OPTIONAL,
        break_=Cluster.ONLY_ONE,
        hint=Cluster.ONLY_ONE,
        check=Cluster.ONLY_ONE,
        solution=Cluster.ONLY_ONE,
        undo=Cluster.ONLY_ONE,
        exam=Cluster.ONLY_ONE,
    ),
    effect=ByFlag(
        READS_ONLY,
        break_="undo the last lab of {cluster} and break it for another, and create it first if it is missing",
        hint="spend a hint of the lab in {cluster}",
        check="check {cluster} with test pods, and record the result",
        exam="break {cluster} for an exam unless one is running, and create it first if it is missing",
        solution="show the solution of a lab, which then does not count as solved",
        undo="undo the lab in {cluster}",
    ),
    klass=MayNameLesson,
    help={
        "lesson": "name of a lesson, a lab or a domain, or 'lessons' (default: your progress)",
        "language": "en or zh (default: your locale's, else en)",
        "break_": "undo the last lab, and begin another (default: one that you have not solved)",
        "hint": "show the next hint",
        "check": "check whether the lab is solved, or with --exam, hand in; exit status 1 if not",
        "solution": "show how to find and fix the cause; the open lab then does not count as solved",
        "undo": "undo the lab or the exam, solved or not",
        "exam": "begin a timed exam of twelve labs at once, or show the one that is running",
        "seed": "with --exam: a word that chooses the labs, the same for everybody (default: a random one)",
        "json": "with --exam --check: print the result as JSON",
        "name": NAME,
    },
    values={"language": "en|zh"},
)
def course(
    _: Context,
    lesson: str | None = None,
    language: str = "",
    break_: bool = False,
    hint: bool = False,
    check: bool = False,
    solution: bool = False,
    undo: bool = False,
    name: str = UNNAMED,
    exam: bool = False,
    seed: str = "",
    json: bool = False,
) -> int:
    """Take lessons, repair broken clusters in labs, and sit an exam.

    Examples:
        invoke course  # labs by domain, and lessons
        invoke course --break pods-wait
        invoke course --check
        invoke course --exam --seed class-a
    """
    from kubedrill.cli.commands import course as labs
    from kubedrill.cli.commands import exam as exams

    labs.require_one(break_, hint, check or exam, solution, undo)
    exams.require_valid(is_exam=exam, check=check, seed=seed, as_json=json, lab=lesson)
    if exam and check:
        return exams.hand_in(console(), name, language, as_json=json)
    if exam:
        exams.begin(console(), name, seed, language)
    elif break_:
        labs.begin(console(), name, lesson, language)
    elif hint:
        labs.hint(console(), name, language)
    elif check:
        return labs.check(console(), name, language)
    elif solution:
        labs.solution(console(), name, lesson, language)
    elif undo:
        labs.undo(console(), name)
    else:
        labs.course(console(), lesson, language, name)
    return 0


@task(
    group=Group.APPLICATIONS,
    rank=4,
    cluster=ByFlag(
        Cluster.ONLY_ONE,
        context=Cluster.NONE,
        kubeconfig=Cluster.NONE,
        filename=Cluster.NONE,
        chart=Cluster.NONE,
        values=Cluster.NONE,
        from_=Cluster.NONE,
    ),
    effect=ByFlag(
        READS_ONLY,
        prove="cordon a node of {cluster}, and evict the pods of {prove} there",
        patch="examine {cluster}, and write {patch}",
    ),
    klass=Gating,
    iterable=["filename", "accept", "allow", "values", "from_"],
    help={
        **ANY_CLUSTER,
        "namespace": "examine only this namespace; with --filename, objects without one are in it",
        "patch": "write the safe changes to this file, for kubectl apply; with --filename, to a kustomize directory",
        "prove": "drain the node of one of this workload's pods, and measure the downtime",
        "delete_emptydir_data": "with --prove: evict pods even if their data is lost with them, as in an emptyDir",
        "filename": "examine this file, directory or kustomization, not a cluster; - for standard input; repeatable",
        "format": "how to print the findings",
        "accept": "accept a finding: one-replica:shop/cart, or a rule alone for all workloads; repeatable",
        "fail_on": "the mildest severity that gives exit status 1: error, warning, note or never",
        "allow": "patch what is safe only for some programs, for one workload: one-replica:shop/web; repeatable",
        "chart": "examine this Helm chart instead of a cluster: a directory, or a .tgz file",
        "values": "file with values for the chart; repeatable",
        "from_": "also check the release from this old version: files, a chart, or a git revision; repeatable",
        "only_new": "with --from: do not fail on findings that the old version has, too",
    },
    values={
        **ANY_CLUSTER_VALUES,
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
) -> int:
    """Find what would cause downtime, in manifests or a cluster.

    It says how to fix each finding. Exit status: 0 nothing found, 1 findings, 2 error.

    Examples:
        invoke checkup --filename k8s/ --patch fixes
        invoke checkup --chart ./chart --values production.yaml --format sarif
        invoke checkup --chart ./chart --from origin/main --only-new
        invoke checkup --namespace shop --patch fixes.yaml
        invoke checkup --context prod
    """
    from kubedrill.checkup.gate import Gate
    from kubedrill.errors import InvalidSpec

    gate = Gate(accept or (), fail_on, allow or (), only_new)
    if only_new and not from_:
        raise InvalidSpec("--only-new needs an old version", todo=["add --from origin/main"])
    if from_ and not filename and not chart:
        raise InvalidSpec("--from needs a new version", todo=["add --filename PATH, or --chart PATH"])
    if filename or chart or values:
        from kubedrill.cli.commands import checkup_files

        if context or kubeconfig or name or prove or image or pull_secret or delete_emptydir_data:
            todo = ["leave out the flags for clusters", "to measure manifests: invoke rehearse --filename PATH"]
            if name:
                todo.insert(0, "-n and --name choose a cluster; for a namespace, write --namespace")
            raise InvalidSpec(f"{'--filename' if filename else '--chart'} examines files, and no cluster", todo=todo)
        return checkup_files.checkup(
            console(),
            filename or (),
            namespace=namespace,
            patch=patch,
            form=format,
            gate=gate,
            chart=chart,
            values=values or (),
            old=from_ or (),
        )
    from kubedrill.cli.commands import checkup as command

    return command.checkup(
        console(),
        name=name,
        context=context,
        kubeconfig=kubeconfig,
        namespace=namespace,
        patch=patch,
        prove=prove,
        image=image,
        pull_secret=pull_secret,
        delete_data=delete_emptydir_data,
        form=format,
        gate=gate,
    )
