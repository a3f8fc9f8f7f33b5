"""Tasks that explain a running cluster."""

from __future__ import annotations

from invoke.context import Context

from kubedrill.cli.invoke import ANY_CLUSTER, NAME, MayNameLesson, MayNameNode, console, friendly, task


@task(
    help={
        "name": NAME,
        "port": "port on 127.0.0.1 (default: any free one)",
        "open": "open the page in a browser (default); --no-open does not",
    }
)
@friendly
def dashboard(c: Context, name: str = "lab", port: str = "0", open: bool = True) -> None:
    """Show a cluster live in a browser: nodes, pods, etcd, leases, events, the running drill; Ctrl-C ends it."""
    from kubedrill.cli.commands import inspect

    inspect.dashboard(console(), name, port, browser=open)


@task(
    klass=MayNameNode,
    help={
        "node": "lab-worker-1, or worker-1 (default: all nodes, a line for each component)",
        "component": "one component, with all details: kubelet, etcd, coredns ...",
        "explain": "what each flag and field does, and why it matters",
        "json": "print everything as JSON (its fields: kubedrill/inspect/model.py)",
        "name": NAME,
    },
)
@friendly
def components(
    c: Context,
    name: str = "lab",
    node: str | None = None,
    component: str = "",
    explain: bool = False,
    json: bool = False,
) -> int:
    """Show each component: how it starts, its files and effective settings; exit status 1 unless all are healthy."""
    from kubedrill.cli.commands import inspect

    return inspect.components(console(), name, node, component, as_json=json, explained=explain)


@task(
    klass=MayNameLesson,
    help={
        "lesson": "name of a lesson or a lab (default: list all)",
        "language": "en or zh (default: your locale's, else en)",
        "break": "break a cluster for a lab, which you then repair (default: a lab that you have not solved)",
        "hint": "the next hint of the lab",
        "check": "whether the cluster works again; exit status 1 if not",
        "solution": "the commands that repair it, and why they help",
        "undo": "put the cluster back as it was, repaired or not",
        "name": NAME,
    },
)
@friendly
def course(
    c: Context,
    lesson: str | None = None,
    language: str = "",
    break_: bool = False,
    hint: bool = False,
    check: bool = False,
    solution: bool = False,
    undo: bool = False,
    name: str = "lab",
) -> int:
    """Show the lessons of the course, or one of them; break a cluster for you to repair, and check the repair."""
    from kubedrill.cli.commands import course as labs

    labs.require_one(break_, hint, check, solution, undo)
    if break_:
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
        labs.course(console(), lesson, language)
    return 0


@task(
    help={
        **ANY_CLUSTER,
        "namespace": "examine only this namespace",
        "patch": "write the changes that are safe to this file, for kubectl apply",
        "prove": "drain the node of one of this workload's pods, and measure what its users feel: shop/cart",
        "delete_emptydir_data": "with --prove: evict pods even if their data is lost with them, as in an emptyDir",
    }
)
@friendly
def checkup(
    c: Context,
    context: str = "",
    kubeconfig: str = "",
    name: str = "",
    namespace: str = "",
    patch: str = "",
    prove: str = "",
    image: str = "",
    pull_secret: str = "",
    delete_emptydir_data: bool = False,
) -> int:
    """List what would hurt the users of your workloads, and how to fix it; exit status 1 if there is anything."""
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
    )
