"""Released functions on drills, checkups and the course."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from kubedrill.application.workloads import Inventory, Workload, inventory
from kubedrill.checkup.findings import Finding
from kubedrill.checkup.fixes import patch_file
from kubedrill.checkup.rules import findings_of
from kubedrill.clusters.cluster import Cluster
from kubedrill.course import steps
from kubedrill.faults.model import Target
from kubedrill.faults.needs import find_plan_lacks
from kubedrill.faults.targets import NoTarget, _kubectl, _make_target
from kubedrill.kube.objects import Object
from kubedrill.probes.in_pod import process_logs
from kubedrill.probes.manifest import NAMESPACE
from kubedrill.providers.base import ClusterNodes, Node
from kubedrill.report.figures import STATES, titles
from kubedrill.report.formatting import seconds
from kubedrill.results.run import ProbeFigures, Run, Sample
from kubedrill.scenario.pytest_plugin import DrillInconclusive
from kubedrill.terminal.program_name import DEFAULT_CLUSTER


def of_objects(found: Iterable[Object]) -> list[Workload]:
    """Return the workloads that serve users, given a list of Kubernetes objects."""
    return inventory(found).serving


def examine(workloads: Sequence[Workload], nodes: int) -> list[Finding]:
    """Return the findings for some workloads, worst first.

    Prefer `findings_of`, which also takes the rest of the cluster into account.

    Args:
        nodes: the number of schedulable nodes. With a single node, pods cannot be spread.
    """
    # The rules need Node objects, so make up that many Ready nodes.
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    blank_nodes = [{"metadata": {"name": str(number)}, "status": ready} for number in range(nodes)]
    inventory = replace(_inventory_of(workloads), nodes=tuple(blank_nodes))
    return [finding for finding in findings_of(inventory) if not finding.accepted]


def changed(findings: Sequence[Finding], workloads: Sequence[Workload]) -> str:
    """Return the patches that fix the findings, as YAML for `kubectl apply`."""
    return patch_file.render(findings, _inventory_of(workloads))


def _inventory_of(workloads: Sequence[Workload]) -> Inventory:
    """Return an inventory of workloads and their PodDisruptionBudgets, without duplicates."""
    budgets = {}
    for workload in workloads:
        for budget in (*workload.budgets, *workload.all_budgets):
            budgets[str(budget)] = budget
    return Inventory(tuple(workloads), budgets=tuple(budgets.values()))


# Matches the suggested commands that act on one cluster, and so need --name.
_OF_CLUSTER = re.compile(
    r"invoke (?:course --(?:exam --check|exam|break|check|hint|solution|undo)|shell \S+)"
)


def for_cluster(line: str, cluster: str) -> str:
    """Add --name to the commands in a line. `Console` does this by itself when it prints."""
    return line if cluster == DEFAULT_CLUSTER else _OF_CLUSTER.sub(rf"\g<0> --name {cluster}", line)


def typed(cluster: Cluster, line: str) -> str:
    """Run a command line of a lab as a learner would, and return what it prints."""
    return steps.run(cluster, cluster.spec.name, line).output


def lacking(find: Callable[[str], Node], needs: Sequence[tuple[str, str]]) -> list[str]:
    """Return a reason for each prerequisite of a fault that its node lacks.

    Args:
        find: returns the node with a given name.
    """
    return [lack.reason for lack in find_plan_lacks(find, needs)]


def node_of_pod(cluster: ClusterNodes, selector: str, namespace: str = "default") -> Target:
    """Return the node of a ready pod. If several pods are ready, the first one by name counts.

    Raises:
        NoTarget: no such pod is ready, or the API does not answer.
    """
    text = _kubectl(
        cluster, "get", "pods", "--namespace", namespace, "--selector", selector, "-o", "json"
    )
    ready_pods = [pod for pod in json.loads(text)["items"] if _is_ready(pod)]
    if not ready_pods:
        raise NoTarget(f"no pod with {selector} is ready in {namespace}")
    first_pod = min(ready_pods, key=lambda pod: pod["metadata"]["name"])
    name = first_pod["metadata"]["name"]
    node = first_pod["spec"].get("nodeName", "")
    return _make_target(
        cluster, node, f"node of a pod with {selector}", f"the pod {namespace}/{name}"
    )


def _is_ready(pod: Object) -> bool:
    if "deletionTimestamp" in pod["metadata"]:
        return False
    conditions = pod["status"].get("conditions", [])
    return any(item["type"] == "Ready" and item["status"] == "True" for item in conditions)


def log_lines(tree: bytes, pod: str, namespace: str = NAMESPACE) -> list[str]:
    """Return the lines that a pod printed, including earlier restarts and rotated files.

    Args:
        tree: a tar of the node's /var/log/pods, from `node.read_tree(LOGS)`. Read it one timeout
            after the end of the run or later, because an open request has no line yet.
    """
    lines = []
    for process_lines in process_logs(tree, pod, namespace):
        lines += process_lines
    return lines


def while_off(
    samples: Sequence[Sample], interval: float, off: Sequence[tuple[float, float]], run_end: float
) -> tuple[Sample, ...]:
    """Return the samples unchanged; all other arguments are ignored.

    No samples need to be made up for a period in which a probe was not running, because
    `outages.gaps` reports such a period.
    """
    return tuple(samples)


def worst(run: Run) -> ProbeFigures | None:
    """Return the figures of the probe with the most downtime; None if nothing was sampled."""
    sampled = [figures for figures in run.figures if figures.samples]
    return max(sampled, key=lambda figures: figures.downtime, default=None)


def headline(run: Run) -> str:
    """Return one line with the most important result of a run.

    This is the first requirement that is not met, or else the first undecided requirement, or else
    the first requirement that is met. For a run without requirements, it is the probe with the most
    downtime.
    """
    if run.requirements:
        requirement = min(run.requirements, key=lambda candidate: STATES.index(candidate.state))
        return f"{requirement.measured} ({requirement.text})"
    figures = worst(run)
    if figures is None:
        return "nothing was sampled"
    if not figures.downtime:
        return "nothing was down"
    return f"{titles(run).get(figures.lane, figures.lane)}: {seconds(figures.downtime)} down"


def says_nothing(told: str) -> bool:
    """Return whether an error text from a JUnit file belongs to an inconclusive drill.

    The properties `verdict` and `cause` of each test case carry the same information.
    """
    return told.startswith(str(DrillInconclusive.__doc__))


# Thresholds with which earlier releases decided whether a probe's measurements were reliable.
MINIMUM_SAMPLES = 30
MAX_STALL = 1.0
# Largest fraction of a core that a probe may use. More could slow down the cluster that it
# measures.
MAX_OVERHEAD = 0.10
# The built-in probes that run inside a pod, without those for the user's own Services.
INSIDE = ("pod-service", "pod-dns")
