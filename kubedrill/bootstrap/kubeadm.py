"""Run kubeadm in a node, and keep its output there."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.errors import CommandFailed, KubedrillError, TimedOut
from kubedrill.providers.base import File, Node
from kubedrill.system.shell import Result, pasteable
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

# Prints the kubeadm processes that run. It is no failure if there are none.
_RUNNING = ["sh", "-c", "pgrep -a -x kubeadm || test $? -eq 1"]


def run_kubeadm(
    node: Node,
    argv: Sequence[str],
    console: Reporter,
    *,
    timeout: float,
    name: str = "",
    part: str = "",
    then: str = "",
    done: Sequence[File] = (),
    kept: list[File] | None = None,
) -> Result:
    """Run kubeadm in a node, and keep its output, without secrets, in the node's /var/log/kubedrill.

    Args:
        name: name of the log file, without `part` and ending. By default, the first two words of the command.
        kept: if given, the output of a successful run is added to this list, and the caller writes it. `done` is
            ignored.

    Raises:
        CommandFailed: kubeadm failed. The error has all of its output.
    """
    result = node.run(argv, check=False, timeout=timeout)
    log = f"/var/log/kubedrill/{name or '-'.join(argv[:2])}{part}.log"
    printed = console.redacted(result.output)
    if result.status == 0 and kept is not None:
        kept.append(File(log, printed, is_needed=False))
    else:
        node.write([File(log, printed, is_needed=False), *(done if result.status == 0 else ())])
    if result.status != 0:
        raise CommandFailed(
            pasteable(node.shell_argv(argv)),
            result.status,
            printed,
            node.name,
            todo=[f"all of its output is in {log} of the node", *([then] if then else [])],
        )
    return result


def until_none_runs(node: Node, console: Reporter, *, whose: str, within: float, then: str) -> None:
    """Wait for the end of a kubeadm that an interrupted run left in a node.

    When the process that started a command in a node dies, the command continues until its own time limit. A second
    kubeadm would change the same files. The first one is not killed here, because halfway it leaves more to repair than
    at its end.

    Raises:
        KubedrillError: kubeadm still runs after that time.
    """

    def running() -> str:
        return node.run(_RUNNING, timeout=60, show=False).stdout.strip()

    if not (found := running()):
        return
    console.say(f"{node.name}: kubeadm still runs there, of a run that was cut off: {found.splitlines()[0]}")
    try:
        with console.step(f"{node.name}: its end"):
            until(running, lambda found: (not found, found), within=within, every=1, what=f"its end in {node.name}")
    except TimedOut as error:
        raise KubedrillError(
            f"a kubeadm that was begun before still runs in {node.name}; nothing was changed",
            evidence=error.evidence,
            todo=[f"wait until it ends, or end it: invoke exec {node.name} 'pkill -x kubeadm' --name {whose}", then],
        ) from error
