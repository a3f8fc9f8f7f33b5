"""Say why a drill has missed a limit, as far as its history shows that, and what to do next.

Pure.
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubedrill.judge import failures, outages, windows
from kubedrill.judge.words import requirement_sentences as words
from kubedrill.report.summary import on_purpose
from kubedrill.report.summary.model import NextStep
from kubedrill.results.observed import ClusterHistory, ObservedPod
from kubedrill.results.run import Requirement, Run, Sample, Window

# Seconds by which a failed request may precede the change of a pod that the API reports.
_LAG = 1.0
# The probes that reach the API through its load balancer.
_BALANCED = ("api-read", "api-read-kept", "api-write", "watch")
_FIX_THE_BALANCER = NextStep(
    "finds the setting of the load balancer that is too slow",
    "invoke scenario endpoint-failover --endpoint",
)


@dataclass(frozen=True)
class Explained:
    """The cause of a missed limit; '' if the run shows none. `step` is None if none is obvious."""

    cause: str = ""
    step: NextStep | None = None


def explain(
    run: Run,
    missed: Requirement,
    samples: Mapping[str, Sequence[Sample]],
    history: ClusterHistory,
) -> Explained:
    """Return why the requests of a probe have missed a limit."""
    probe = missed.rule.get("lane", "")
    window = missed.rule.get("between") or (0, float("inf"))
    failed = outages.select_failed(outages.select(samples.get(probe, ()), window))
    pods = [pod for pod in history.pods if probe in pod.probes]
    if failed and (cause := _blame_pods(run, pods, failed, history)):
        counts = Counter(map(failures.kind_of, failed))
        return Explained(f"{cause} ({failures.describe(counts)})")
    if explanation := missed.found.get("explanation"):
        return Explained(explanation)
    if failed and probe in _BALANCED:
        return _blame_balancer(run, missed, (failed[0].start, failed[-1].end), history)
    return Explained()


def suggest_checkups(run: Run) -> list[NextStep]:
    """Return a `checkup` for each namespace in which a Service of the user's lost too
    many requests.
    """
    namespaces = []
    for figures in run.figures:
        limits = on_purpose.list_limits(run, figures.lane)
        is_accepted = bool(limits) and all(limit.ok for limit in limits)
        service = re.match(r"([a-z0-9-]+)/[a-z0-9]", words.subject(run, figures.lane))
        if service and figures.bad and not is_accepted and words.is_users(run, figures.lane):
            namespaces.append(service[1])
    steps = []
    for namespace in dict.fromkeys(namespaces):
        command = ["invoke", "checkup", "--namespace", namespace, *_list_cluster_flags(run)]
        steps.append(NextStep("names what to fix", shlex.join(command)))
    return steps


def _list_cluster_flags(run: Run) -> Sequence[str]:
    """Reports of older versions have no flags, but the cluster's name or its context."""
    for key in ("name", "context"):
        if not run.cluster_flags and key in run.cluster:
            return [f"--{key}", str(run.cluster[key])]
    return run.cluster_flags


def _blame_pods(
    run: Run,
    pods: Sequence[ObservedPod],
    failed: Sequence[Sample],
    history: ClusterHistory,
) -> str:
    """Return what happened to the pods that served before requests began to fail."""
    began = failed[0].start
    failing = [(began - _LAG, failed[-1].end + _LAG)]
    fault_starts = [fault.injected for fault in run.faults if fault.injected <= failed[0].end]
    undisturbed = max(fault_starts, default=began - _LAG)
    serving = [pod for pod in pods if outages.is_within(undisturbed, pod.ready)]

    dead = [
        pod for pod in serving if windows.overlap(history.list_node_downtimes(pod.node), failing)
    ]
    if dead:
        lost = f"{_count_pods(dead, serving)} ran on {_list_nodes(dead)}, which was down"
        return lost if dead == serving else f"{lost}, but Kubernetes went on sending requests there"

    stopped = [pod for pod in serving if pod.stopping and pod.stopping[0] <= began + _LAG]
    if not stopped:
        return ""
    place = "left the drained" if _was_drained(run, stopped) else "stopped on"
    moved = f"{_count_pods(stopped, serving)} {place} {_list_nodes(stopped)}"
    if stopped != serving:
        is_meanwhile = windows.overlap([pod.stopping for pod in stopped if pod.stopping], failing)
        return f"requests failed while {moved}" if is_meanwhile else ""
    halfway = (began + failed[-1].start) / 2
    if any(outages.is_within(halfway, pod.ready) for pod in pods if pod not in serving):
        return f"{moved}, and the new pod counted as ready before it responded"
    return f"{moved} before a new pod was ready"


def _was_drained(run: Run, pods: Sequence[ObservedPod]) -> bool:
    drained = {
        words.shorten_nodes(run, fault.target) for fault in run.faults if fault.name == "drain"
    }
    return {pod.node for pod in pods} <= drained


def _count_pods(some: Sequence[ObservedPod], serving: Sequence[ObservedPod]) -> str:
    if len(serving) == 1:
        return "its only pod"
    return (
        f"all its {len(some)} pods"
        if some == serving
        else f"{len(some)} of its {len(serving)} pods"
    )


def _list_nodes(pods: Sequence[ObservedPod]) -> str:
    return " and ".join(sorted({pod.node for pod in pods}))


def _blame_balancer(
    run: Run, missed: Requirement, failing: Window, history: ClusterHistory
) -> Explained:
    """Blame the load balancer if a node was down, and each other API server kept the limit."""
    down = [
        node
        for node in history.nodes
        if windows.overlap(history.list_node_downtimes(node), [failing])
    ]
    if not down:
        return Explained()
    dead_probes = {node.replace("control-plane", "cp") for node in down}
    direct = [figures for figures in run.figures if figures.lane.startswith("cp-")]
    survivors = [figures for figures in direct if figures.lane not in dead_probes]
    were_down = f"{' and '.join(down)} {'was' if len(down) == 1 else 'were'} down"
    if not survivors or survivors == direct:
        return Explained(were_down)
    for figures in survivors:
        failed_seconds = sum(
            end - start for start, end in windows.overlap(figures.windows, [failing])
        )
        if failed_seconds > missed.rule.get("at_most", 0):
            return Explained(f"{were_down}, and the other API servers failed meanwhile, too")
    cause = (
        f"{were_down}; the other API servers responded, but the load balancer was slow to switch"
    )
    if not run.endpoint:
        return Explained(cause, NextStep("let the load balancer check its servers more often"))
    command = f"{_FIX_THE_BALANCER.command} {shlex.quote(run.endpoint)}"
    return Explained(cause, NextStep(_FIX_THE_BALANCER.advice, command))
