"""Find the workload and the containers of each pod. Names are NAMESPACE/NAME."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from kubedrill.kube import namespaces
from kubedrill.kube.client import PodSnapshot
from kubedrill.scenario.lab import Lab


class ContainerRun(NamedTuple):
    """The newest start of a container, in seconds of the run. The first attempt is 0."""

    pod: str
    name: str
    attempt: int
    start: float
    is_running: bool


def is_users(workload_or_pod: str) -> bool:
    """Return whether NAMESPACE/NAME is no part of Kubernetes, nor of its add-ons."""
    namespace, slash, _ = workload_or_pod.partition("/")
    return bool(slash) and namespace not in namespaces.OF_THE_CLUSTER


def is_drills(workload_or_pod: str) -> bool:
    """Return whether a drill has created NAMESPACE/NAME for itself."""
    return workload_or_pod.partition("/")[0] in (namespaces.DRILLS, namespaces.PROBES)


def name_workloads(pods: Iterable[PodSnapshot]) -> dict[str, str]:
    """Return the workload of each pod that has not ended."""
    workloads = {}
    for pod in pods:
        kind, _, name = pod.owner.partition("/")
        if kind == "ReplicaSet":
            name = name.removesuffix(f"-{pod.labels.get('pod-template-hash')}")
        elif kind == "Node":
            name = pod.name.removesuffix(f"-{name}")
        if pod.phase not in ("Succeeded", "Failed") and not pod.deleting:
            workloads[f"{pod.namespace}/{pod.name}"] = f"{pod.namespace}/{name or pod.name}"
    return workloads


def list_containers(lab: Lab) -> list[ContainerRun]:
    """Return the newest start of each container.

    The data comes from the nodes, because a kubelet that has lost the API reports only later.
    """
    runs = []
    for node in (*lab.control_planes(), *lab.workers()):
        asked_at = lab.now()
        script = "date +%s.%N; crictl ps --all --output=json"
        output = node.run(["sh", "-c", script], show=False).stdout
        node_time, _, listing = output.partition("\n")
        for container in json.loads(listing)["containers"]:
            labels = container["labels"]
            metadata = container["metadata"]
            run = ContainerRun(
                pod=f"{labels['io.kubernetes.pod.namespace']}/{labels['io.kubernetes.pod.name']}",
                name=metadata["name"],
                attempt=metadata.get("attempt", 0),
                start=int(container["createdAt"]) / 1e9 - float(node_time) + asked_at,
                is_running=container["state"] == "CONTAINER_RUNNING",
            )
            runs.append(run)
    runs.sort(key=lambda run: run.start)
    newest_runs = {(run.pod, run.name): run for run in runs}
    return list(newest_runs.values())


def count_restarts(containers: Iterable[ContainerRun]) -> Counter[str]:
    """Return how often the containers of each pod have restarted."""
    counts: Counter[str] = Counter()
    for container in containers:
        counts[container.pod] += container.attempt
    return counts
