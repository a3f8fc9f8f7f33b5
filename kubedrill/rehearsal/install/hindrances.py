"""Find out why an application does not start, and who is to blame. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from kubedrill.application import pods as pod_specs
from kubedrill.application.metadata import is_deleting, key_of, named
from kubedrill.kube import objects
from kubedrill.kube.objects import Object

# What a pod names: the kind (Secret or ConfigMap), the namespace and the name.
Reference = tuple[str, str, str]

# Seconds for which a hindrance may last: a volume or a service account takes some to appear.
_BRIEFLY = 5
_A_WHILE = 15
# The same if a Job or an operator may still create what is missing.
_LONG = 60
NEEDS = "to install it first: --needs PATH"
_ADVICE = {
    "image": "load an image of your own with --image NAME",
    "node": "if it needs more nodes: --workers N",
    "configuration": "correct the pod's settings",
}
# The keys by which containers and volumes name an object, each with the key of its name.
_REFERENCES = {
    "secretKeyRef": ("Secret", "name"),
    "secretRef": ("Secret", "name"),
    "secret": ("Secret", "secretName"),
    "configMapKeyRef": ("ConfigMap", "name"),
    "configMapRef": ("ConfigMap", "name"),
    "configMap": ("ConfigMap", "name"),
}


@dataclass(frozen=True)
class Hindrance:
    """A reason why a part of the application does not start.

    Args:
        subject: the same as long as the hindrance lasts.
        patience: seconds after which it is final.
        is_own_fault: whether the application is to blame, and not the rehearsal's cluster.
        pods: those whose logs tell more.
    """

    subject: str
    text: str
    patience: float
    is_own_fault: bool = False
    pods: tuple[Object, ...] = ()


@dataclass(frozen=True)
class StartupCrash:
    """A pod or a Job whose containers end with an error.

    Args:
        count: how often that has happened.
        pod: the one with the newest log.
    """

    subject: str
    count: int
    pod: Object


def list_references(pod: Object) -> list[Reference]:
    """Return the Secrets and ConfigMaps without which a pod cannot start."""
    holders = list(pod["spec"].get("volumes") or ())
    for container in pod_specs.all_containers(pod["spec"]):
        holders += container.get("envFrom") or ()
        holders += [variable.get("valueFrom") or {} for variable in container.get("env") or ()]
    references = []
    for holder in holders:
        for key, (kind, name_key) in _REFERENCES.items():
            source = holder.get(key) or {}
            if source.get(name_key) and not source.get("optional"):
                references.append((kind, pod["metadata"]["namespace"], source[name_key]))
    return references


def find(
    items: Sequence[Object],
    events: Sequence[Object],
    missing: Collection[Reference],
    *,
    may_be_created: bool,
) -> Iterator[Hindrance]:
    """Yield what hinders the workloads, Jobs and pods of an application.

    Args:
        events: the API's Events with the reason FailedCreate.
        missing: the Secrets and ConfigMaps that pods name, and the cluster lacks.
        may_be_created: whether a Job or an operator may still create missing objects.
    """
    pods = [item for item in items if item["kind"] == "Pod" and not is_deleting(item)]
    for job in items:
        if job["kind"] == "Job":
            yield from _find_failure(job, pods)
    for pod in pods:
        yield from _find_lacks(pod, missing, may_be_created=may_be_created)
    for item in items:
        if item["kind"] != "Pod" and not _has_pods(item, pods):
            yield from _find_refusal(item, events, may_be_created=may_be_created)


def _find_failure(job: Object, pods: Sequence[Object]) -> Iterator[Hindrance]:
    failure = find_condition(job, "Failed") or find_condition(job, "FailureTarget")
    if failure:
        text = f"the Job {named(job)} failed: {failure.get('message') or failure.get('reason')}"
        yield Hindrance(named(job), text, 0, is_own_fault=True, pods=_pods_of(job, pods)[-1:])


def _find_lacks(
    pod: Object, missing: Collection[Reference], *, may_be_created: bool
) -> Iterator[Hindrance]:
    cannot = f"the pod {named(pod)} cannot start"
    for kind, namespace, name in list_references(pod):
        if (kind, namespace, name) in missing:
            text = f"{cannot}: your files have no {kind} {name}; {NEEDS}"
            yield Hindrance(f"{kind} {name}", text, _LONG if may_be_created else _BRIEFLY)
            return
    obstacle = objects.find_obstacle(pod)
    if obstacle.lacks:
        why = obstacle.why.partition(" no new claims")[0].partition(" preemption:")[0]
        text = f"{cannot}: {why.rstrip('.')}; {_ADVICE[obstacle.lacks]}"
        may_change = may_be_created and obstacle.lacks != "image"
        yield Hindrance(f"{named(pod)} {obstacle.lacks}", text, _LONG if may_change else _A_WHILE)


def _find_refusal(
    item: Object, events: Sequence[Object], *, may_be_created: bool
) -> Iterator[Hindrance]:
    kind, namespace, name = key_of(item)
    messages = []
    for event in sorted(events, key=objects.last_seen):
        subject = event["involvedObject"]
        if (subject.get("namespace"), *_controller_of(subject)) == (namespace, kind, name):
            messages.append(event.get("message") or "")
    if not messages:
        return
    why = messages[-1].rpartition("is forbidden: ")[2]
    text = f"the API refuses the pods of the {kind} {named(item)}: {why}"
    # These are the API's words for a missing object, and for a webhook that does not run.
    lacks_object = "not found" in why or "failed calling webhook" in why
    if lacks_object:
        yield Hindrance(named(item), f"{text}; {NEEDS}", _LONG if may_be_created else _BRIEFLY)
    else:
        yield Hindrance(named(item), text, _BRIEFLY, is_own_fault=True)


def _controller_of(reference: Object) -> tuple[str, str]:
    """Return the kind and name of an object. A ReplicaSet stands for its Deployment."""
    if reference["kind"] == "ReplicaSet":
        return "Deployment", reference["name"].rpartition("-")[0]
    return reference["kind"], reference["name"]


def _pods_of(item: Object, pods: Sequence[Object]) -> tuple[Object, ...]:
    """Return the pods of a workload or a Job, the oldest first."""
    kind, namespace, name = key_of(item)
    own = []
    for pod in pods:
        owners = map(_controller_of, pod["metadata"].get("ownerReferences") or ())
        if pod["metadata"]["namespace"] == namespace and (kind, name) in owners:
            own.append(pod)
    return tuple(sorted(own, key=lambda pod: pod["metadata"].get("creationTimestamp", "")))


def _has_pods(item: Object, pods: Sequence[Object]) -> bool:
    return bool(_pods_of(item, pods)) or item["spec"].get("replicas") == 0


def find_condition(item: Object, kind: str, status: str = "True") -> Object:
    """Return the condition of an object that has a type and a status; empty if there is none."""
    conditions: list[Object] = (item.get("status") or {}).get("conditions") or []
    for condition in conditions:
        if (condition.get("type"), condition.get("status")) == (kind, status):
            return condition
    return {}


def find_crashes(items: Sequence[Object]) -> Iterator[StartupCrash]:
    """Yield the pods that are down after an error, and the Jobs that Kubernetes tries again."""
    pods = [item for item in items if item["kind"] == "Pod" and not is_deleting(item)]
    for pod in pods:
        status = pod.get("status", {})
        if objects.is_ready(pod) or status.get("phase") in ("Succeeded", "Failed"):
            continue
        containers = [*(status.get("initContainerStatuses") or ()), *objects.containers(pod)]
        restarts = max((container.get("restartCount", 0) for container in containers), default=0)
        if restarts:
            yield StartupCrash(f"the pod {named(pod)}", restarts, pod)
    for job in items:
        if job["kind"] != "Job" or find_condition(job, "Complete"):
            continue
        failed = [pod for pod in _pods_of(job, pods) if pod["status"].get("phase") == "Failed"]
        if failed:
            yield StartupCrash(f"the Job {named(job)}", len(failed), failed[-1])
