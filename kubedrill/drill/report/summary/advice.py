"""Suggest the next step after a missed limit, and name a cause that the judge or the probes prove.

What has happened to nodes and pods is told by `report/explanation`.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubedrill.drill.judge import dns_outages, outages, windows
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.report.summary import on_purpose
from kubedrill.drill.report.summary.model import NextStep
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod
from kubedrill.drill.results.run import Requirement, Run, Sample, Window
from kubedrill.system.terminal.console import join_first
from kubedrill.system.terminal.hints import name_flag

# The probes that reach the API through its load balancer.
_LOAD_BALANCED_PROBES = ("api-read", "api-read-kept", "api-write", "watch")
_FIX_THE_BALANCER = NextStep(
    "finds the setting of the load balancer that is too slow",
    "kubedrill scenario endpoint-failover --endpoint",
)


@dataclass(frozen=True)
class CauseAndCure:
    """The cause of a missed limit ('' if unknown), and the next step (None if none is obvious)."""

    cause: str = ""
    step: NextStep | None = None


_DRAIN_FIRST = NextStep(
    "drain each node before it goes down, one at a time, and without --disable-eviction"
)
_KEEP_DNS_UP = NextStep(
    "spread the pods of CoreDNS, give them a PodDisruptionBudget, and drain a node before it goes "
    "down; after a control plane has rebooted, wait until a controller manager leads"
)


def explain(
    run: Run,
    missed: Requirement,
    samples: Mapping[str, Sequence[Sample]],
    history: ClusterHistory,
) -> CauseAndCure:
    """Return why the requests of a probe have missed a limit."""
    probe = missed.rule.get("lane", "")
    window = missed.rule.get("between") or (0, float("inf"))
    samples_in_window = outages.select(samples.get(probe, ()), window)
    failed = outages.select_failed(samples_in_window)
    pods = [pod for pod in history.pods if probe in pod.probes]
    has_runbook = "runbook" in run.facts
    # The judge may have found a cause already, such as the loss of etcd's quorum.
    explanation = missed.found.get("explanation", "")
    if explanation in _list_dns_causes(run, history):
        return CauseAndCure(explanation, _KEEP_DNS_UP)
    if has_runbook and pods and failed and _lacked_a_drain(pods, failed, history):
        return CauseAndCure(explanation, _DRAIN_FIRST)
    if explanation:
        return CauseAndCure(explanation)
    if failed and probe in _LOAD_BALANCED_PROBES:
        return _blame_balancer(run, missed, (failed[0].start, failed[-1].end), history)
    return CauseAndCure()


def blame_second_run(run: Run) -> list[str]:
    """Name what the second run of an interrupted runbook has skipped, if the drill has failed."""
    cuts = run.recorded.cuts
    if run.verdict != "failed" or not cuts.skipped:
        return []
    tasks = join_first([f'"{task}"' for task in cuts.skipped], last=" and ")
    return [f"the second run skipped {tasks} on {cuts.node}"]


def suggest_checkups(run: Run) -> list[NextStep]:
    """Suggest the command `checkup` for each namespace in which a user's Service lost requests.

    A Service that has limits, and met them all, needs no checkup.
    """
    services = {probe.name: probe.service for probe in run.lanes}
    namespaces = []
    for figures in run.figures:
        limits = on_purpose.list_limits(run, figures.lane)
        is_accepted = bool(limits) and all(limit.ok for limit in limits)
        service = services.get(figures.lane)
        needs_checkup = figures.has_failed_requests and not is_accepted
        if service and needs_checkup and words.is_user_probe(run, figures.lane):
            namespaces.append(service.partition("/")[0])
    steps = []
    for namespace in dict.fromkeys(namespaces):
        command = ["kubedrill", "checkup", "--namespace", namespace, *_list_cluster_flags(run)]
        steps.append(NextStep("names what to fix", shlex.join(command)))
    return steps


def _list_cluster_flags(run: Run) -> Sequence[str]:
    """Return the flags that name the cluster. A run stores them only if they are not `--name`."""
    if run.invocation.cluster_flags:
        return run.invocation.cluster_flags
    if "name" in run.cluster:
        return shlex.split(name_flag(str(run.cluster["name"])))
    if "context" in run.cluster:
        return ["--context", str(run.cluster["context"])]
    return ()


def _list_dns_causes(run: Run, history: ClusterHistory) -> list[str]:
    lookups = next((item for item in run.figures if item.lane == dns_outages.DNS_PROBE), None)
    explanations = dns_outages.explain(lookups.windows, history) if lookups else []
    return [explanation.reason for explanation in explanations]


def _lacked_a_drain(
    pods: Sequence[ObservedPod], failed: Sequence[Sample], history: ClusterHistory
) -> bool:
    """Return whether a ready pod's node was down amid the failures, or no pod was ready."""
    halfway = (failed[0].start + failed[-1].start) / 2
    ready = [pod for pod in pods if outages.is_within(halfway, pod.ready)]
    failing_times = [(failed[0].start, failed[-1].end)]
    return not ready or any(_was_down(pod.node, failing_times, history) for pod in ready)


def _was_down(node: str, times: Sequence[Window], history: ClusterHistory) -> bool:
    return bool(windows.overlap(history.list_node_downtimes(node), times))


def _blame_balancer(
    run: Run, missed: Requirement, failing: Window, history: ClusterHistory
) -> CauseAndCure:
    """Blame the load balancer if a node was down while the other API servers kept the limit."""
    dead_nodes = [node for node in history.nodes if _was_down(node, [failing], history)]
    if not dead_nodes:
        return CauseAndCure()
    # The probe cp-N calls the API server of control-plane-N directly.
    dead_probes = {node.replace("control-plane", "cp") for node in dead_nodes}
    direct_probes = [figures for figures in run.figures if figures.lane.startswith("cp-")]
    survivors = [figures for figures in direct_probes if figures.lane not in dead_probes]
    were_down = f"{' and '.join(dead_nodes)} {'was' if len(dead_nodes) == 1 else 'were'} down"
    # No API server survived, or none was on a dead node: the balancer is not to blame.
    if not survivors or survivors == direct_probes:
        return CauseAndCure(were_down)
    for figures in survivors:
        shared_outages = windows.overlap(figures.windows, [failing])
        failed_seconds = sum(end - start for start, end in shared_outages)
        if failed_seconds > missed.rule.get("at_most", 0):
            return CauseAndCure(f"{were_down}, and the other API servers failed meanwhile, too")
    cause = (
        f"{were_down}; the other API servers responded, but the load balancer was slow to switch"
    )
    if run.endpoint.failovers:  # this is the drill that finds the setting
        return CauseAndCure(cause)
    # `run.endpoint.name` is set if the user supplied the load balancer's configuration.
    if not run.endpoint.name:
        return CauseAndCure(cause, NextStep("let the load balancer check its servers more often"))
    command = f"{_FIX_THE_BALANCER.command} {shlex.quote(run.endpoint.name)}"
    return CauseAndCure(cause, NextStep(_FIX_THE_BALANCER.advice, command))
