"""Run kubeadm in a node, and keep its output there."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill._renamed import old_parameters
from kubedrill.errors import CommandFailed, KubedrillError, TimedOut
from kubedrill.providers.base import File, Node
from kubedrill.system.shell import Result, pasteable
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

# Prints the kubeadm processes that run. It is no failure if there are none.
_RUNNING = ["sh", "-c", "pgrep -a -x kubeadm || test $? -eq 1"]


@old_parameters(done="files_on_success", kept="unwritten_logs")
def run_kubeadm(
    node: Node,
    argv: Sequence[str],
    console: Reporter,
    *,
    timeout: float,
    name: str = "",
    part: str = "",
    then: str = "",
    files_on_success: Sequence[File] = (),
    unwritten_logs: list[File] | None = None,
) -> Result:
    """Run kubeadm in a node, and keep its output without secrets in /var/log/kubedrill there.

    Args:
        name: the log file is NAME + PART + .log. By default, NAME is the first two words of the
            command.
        then: further advice for the error.
        unwritten_logs: if given, a successful run writes no file at all, but adds its log to this
            list.
    """
    result = node.run(argv, check=False, timeout=timeout)
    output = console.redacted(result.output)
    log_name = name or "-".join(argv[:2])
    log = File(f"/var/log/kubedrill/{log_name}{part}.log", output, is_needed=False)
    if result.status != 0:
        node.write([log])
        todo = [f"all of its output is in {log.path} of the node"]
        if then:
            todo.append(then)
        command = pasteable(node.shell_argv(argv))
        raise CommandFailed(command, result.status, output, node.name, todo=todo)
    if unwritten_logs is None:
        node.write([log, *files_on_success])
    else:
        unwritten_logs.append(log)
    return result


@old_parameters(whose="cluster_name")
def await_no_kubeadm(
    node: Node, console: Reporter, *, cluster_name: str, within: float, then: str
) -> None:
    """Wait for the end of a kubeadm that an interrupted run left in a node.

    When the process that started a command in a node dies, the command continues until its own time
    limit. A second kubeadm would change the same files. The first one is not killed here, because
    halfway it leaves more to repair than at its end.
    """

    def list_processes() -> str:
        return node.run(_RUNNING, timeout=60, show=False).stdout.strip()

    if not (processes := list_processes()):
        return
    console.say(
        f"{node.name}: kubeadm still runs there, of a run that was cut off: "
        f"{processes.splitlines()[0]}"
    )
    try:
        with console.step(f"{node.name}: its end"):
            until(
                list_processes,
                lambda processes: (not processes, processes),
                within=within,
                every=1,
                what=f"its end in {node.name}",
            )
    except TimedOut as error:
        raise KubedrillError(
            f"a kubeadm that was begun before still runs in {node.name}; nothing was changed",
            evidence=error.evidence,
            todo=[
                (
                    "wait until it ends, or end it: "
                    f"invoke exec {node.name} 'pkill -x kubeadm' --name {cluster_name}"
                ),
                then,
            ],
        ) from error


# Name of earlier releases.
until_none_runs = await_no_kubeadm
