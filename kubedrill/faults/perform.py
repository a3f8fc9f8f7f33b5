"""Run the actions of a plan, and check that they worked."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from kubedrill.errors import CommandFailed, NotFound, TimedOut
from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ANY_MEMBER,
    CONTROL_PLANES,
    Action,
    Check,
    Command,
    Evictions,
    Power,
    StateIs,
    Together,
)
from kubedrill.faults.node.evictions import evict
from kubedrill.faults.undo.steps import FaultStep, NotYet, RunsAsWritten
from kubedrill.kube.components import etcd
from kubedrill.providers import speed
from kubedrill.providers.base import ClusterNodes, Node
from kubedrill.providers.control_planes import NoControlPlane as NoControlPlane
from kubedrill.providers.control_planes import is_running, run_on_any
from kubedrill.providers.control_planes import running_control_planes as running_control_planes
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult, until

# Seconds. Before commands work again, a node that was off must boot, and a control plane that was
# cut off must find its quorum. This is a limit, not an expectation: when a host had 30 % of the
# cores, an API server needed more than two minutes.
_WITHIN = 240
# Seconds between two tries of an undo, or between two checks of its result. Each check takes CPU
# time from the components that must recover.
_RETRY_INTERVAL = 1.0
# Seconds within which the checks of an undo must hold before their fault.
_PRECHECK_SECONDS = 30
_STATE_AFTER = {
    "kill": "stopped",
    "stop": "stopped",
    "start": "running",
    "pause": "paused",
    "resume": "running",
}


def perform(cluster: ClusterNodes, action: Action | Together | Evictions) -> str:
    """Run an action once. A node that is in the wanted state already is left alone.

    Returns:
        A note for the user, such as where a file was kept; mostly ''.

    Raises:
        CommandFailed: the exit status was not 0, or the time ran out.
        DrainFailed: the application keeps pods on a node.
        NotYet: a step has not worked.
        NotFound: the node is missing or not running.
        KubedrillError: the provider refused the action.
    """
    if isinstance(action, FaultStep):
        return _perform_step(cluster, action)
    if isinstance(action, Command):
        _run(cluster, action)
    elif isinstance(action, Evictions):
        evict(cluster, action)
    elif isinstance(action, Together):
        with ThreadPoolExecutor(max_workers=16) as pool:
            futures = [pool.submit(perform, cluster, part) for part in action.actions]
            for future in futures:
                future.result()
    else:
        _change_power(cluster, action)
    return ""


def _perform_step(cluster: ClusterNodes, step: FaultStep) -> str:
    if step.node != ANY_CONTROL_PLANE:
        return step.perform(cluster.node(step.node))
    *others, last = running_control_planes(cluster)
    for node in others:
        with contextlib.suppress(CommandFailed):
            return step.perform(node)
    return step.perform(last)


def _change_power(cluster: ClusterNodes, action: Power) -> None:
    node = cluster.node(action.node)
    state = node.state()
    if state == _STATE_AFTER[action.do]:
        return
    # A paused node may have been stopped since: by `invoke stop`, or with this host.
    if action.do == "resume" and state == "stopped":
        node.start()
        return
    methods = {
        "kill": node.kill,
        "stop": node.stop,
        "start": node.start,
        "pause": node.pause,
        "resume": node.resume,
    }
    methods[action.do]()


def mend(cluster: ClusterNodes, action: Action) -> str:
    """Run an action of an undo, repeat it until it works, and return what `perform` returns.

    Nothing happens if the node is missing, or if the node is stopped and the damage ended with
    that.
    """
    if _is_needless(cluster, action):
        return ""
    return until(
        lambda: perform(cluster, action),
        lambda _: (True, "done"),
        within=speed.limit(_WITHIN, cluster.slow),
        every=_RETRY_INTERVAL,
        what=f"undo ({action})",
        transient=(CommandFailed, NoControlPlane, NotYet),
    )


def verify(cluster: ClusterNodes, check: Check) -> None:
    """Wait until a check holds.

    Nothing is checked if the node is missing, or if the node is stopped and the damage ended with
    that.
    """
    if not _is_needless(cluster, check):
        _await_check(cluster, check, _WITHIN, f"after the undo ({check})")


def await_before(cluster: ClusterNodes, check: Check) -> CheckResult:
    """Return whether a check holds before a fault.

    A component may just be starting, so it gets some seconds.
    """
    try:
        return _await_check(cluster, check, _PRECHECK_SECONDS, str(check))
    except TimedOut as error:
        return False, "; ".join(error.evidence).removeprefix("last seen: ")


def _await_check(
    cluster: ClusterNodes, check: Check, seconds: float, description: str
) -> CheckResult:
    return until(
        lambda: holds(cluster, check),
        lambda verdict: verdict,
        within=speed.limit(seconds, cluster.slow),
        every=_RETRY_INTERVAL,
        what=description,
        transient=(CommandFailed, NoControlPlane),
    )


def holds(cluster: ClusterNodes, check: Check) -> CheckResult:
    """Return whether a check holds right now, and what was seen."""
    if isinstance(check, StateIs):
        state = cluster.node(check.node).state()
        return state == check.state, f"{check.node} is {state}"
    if isinstance(check, RunsAsWritten):
        try:
            perform(cluster, check)
        except NotYet as error:
            return False, f"{check.component} on {check.node}: {error.what}"
        return True, "ok"
    result = _run(cluster, check, check=False)
    end_of_output = " ".join(result.output.split())[-200:]
    return result.status == 0, f"{check}: exit status {result.status} {end_of_output}".strip()


def running_members(cluster: ClusterNodes) -> list[Node]:
    """Return the running nodes that have a member of etcd.

    Raises:
        NoControlPlane: no such node is running.
    """
    members = [node for node in etcd.etcd_nodes(cluster.nodes) if is_running(node)]
    if not members:
        raise NoControlPlane("no node with a member of etcd is running")
    return members


def on_a_control_plane(cluster: ClusterNodes, command: Command, *, check: bool = True) -> Result:
    """Run a command on the first control plane on which it works.

    If there is none, the result is the last one's.

    Raises:
        CommandFailed: with `check`, the command failed on every running control plane. Without it,
            it did not end.
        NoControlPlane: no control plane is running.
    """
    return _run_on_first_working(running_control_planes(cluster), command, check)


def _run_on_first_working(nodes: Sequence[Node], command: Command, check: bool) -> Result:
    return run_on_any(
        nodes, command.argv, stdin=command.stdin, timeout=command.timeout, check=check
    )


def _run(cluster: ClusterNodes, command: Command, check: bool = True) -> Result:
    command = replace(command, timeout=speed.limit(command.timeout, cluster.slow))
    if command.node == CONTROL_PLANES:
        results = [_run_on_node(node, command, check) for node in running_control_planes(cluster)]
        return results[-1]
    if command.node == ANY_CONTROL_PLANE:
        return _run_on_first_working(running_control_planes(cluster), command, check)
    if command.node == ANY_MEMBER:
        return _run_on_first_working(running_members(cluster), command, check)
    return _run_on_node(cluster.node(command.node), command, check)


def _run_on_node(node: Node, command: Command, check: bool) -> Result:
    return node.run(
        list(command.argv), stdin=command.stdin or None, check=check, timeout=command.timeout
    )


def _is_needless(cluster: ClusterNodes, action: Action | Check) -> bool:
    """Return whether a step's node is missing, or is stopped and the damage ended with that."""
    if action.node in (ANY_CONTROL_PLANE, ANY_MEMBER, CONTROL_PLANES):
        return False
    try:
        state = cluster.node(action.node).state()
    except NotFound:
        return True
    return isinstance(action, Command) and action.until_boot and state == "stopped"


# Name of earlier releases.
Computers = ClusterNodes
