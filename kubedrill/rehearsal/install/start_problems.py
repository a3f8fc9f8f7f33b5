"""Find out why an application does not start, and who is to blame. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.application import references
from kubedrill.application.metadata import is_deleting, key_of, named
from kubedrill.application.objects import list_hooks
from kubedrill.application.references import Reference
from kubedrill.kube import objects
from kubedrill.kube.objects import Object

# Seconds for which a problem may last: a volume or a service account takes some to appear.
_SHORTEST_PATIENCE = 2
_SHORT_PATIENCE = 5
_MEDIUM_PATIENCE = 15
# The same if a Job or an operator may still create what is missing.
_LONG_PATIENCE = 60
# Kubernetes' default for a Job.
_DEFAULT_BACKOFF_LIMIT = 6
NEEDS = "to install it first: --needs PATH"
_ADVICE = {
    "image": "load an image of your own with --image NAME",
    "node": "if it needs more nodes: --workers N",
    "configuration": "correct the pod's settings",
}
# The API's words for a missing service account.
_NO_ACCOUNT = re.compile(r'serviceaccount "([^"]+)" not found')


@dataclass(frozen=True)
class StartProblem:
    """A reason why a part of the application does not start.

    Args:
        subject: a key that stays the same as long as the problem lasts.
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


@dataclass(frozen=True)
class StartOutlook:
    """Whether an object that is missing may still appear.

    Args:
        in_files: the objects that the user's files have.
        is_applying: whether Helm still runs.
        has_creator: whether a Job or an operator may create objects that the files lack.
    """

    in_files: Collection[tuple[str, ...]] = ()
    is_applying: bool = False
    has_creator: bool = False

    @property
    def patience(self) -> float:
        """Seconds for which to wait for an object that the files lack."""
        return _LONG_PATIENCE if self.has_creator else _SHORT_PATIENCE


def list_references(pod: Object) -> list[Reference]:
    """Return the Secrets, ConfigMaps and claims without which a pod cannot start."""
    return references.list_required(pod["spec"], pod["metadata"]["namespace"])


def find(
    items: Sequence[Object],
    events: Sequence[Object],
    missing: Collection[Reference],
    prospects: StartOutlook,
) -> Iterator[StartProblem]:
    """Yield what hinders the workloads, Jobs and pods of an application.

    Args:
        events: the API's Events with the reason FailedCreate.
        missing: the objects that pods name, and the cluster lacks.
    """
    pods = [item for item in items if item["kind"] == "Pod" and not is_deleting(item)]
    hooks: dict[str, Object] = {}
    for item in items:
        if item["kind"] == "Job":
            yield from _find_job_failure(item, pods)
        if list_hooks(item) and item.get("status", {}).get("phase") == "Failed":
            text = f"the hook Pod {named(item)} failed"
            yield StartProblem(named(item), text, 0, is_own_fault=True, pods=(item,))
        if list_hooks(item):
            hooks |= {named(pod): item for pod in (item, *_pods_of(item, pods))}
    for pod in pods:
        yield from _find_lacks(pod, hooks.get(named(pod), pod), missing, prospects)
    for item in items:
        if item["kind"] != "Pod" and not _has_pods(item, pods):
            yield from _find_refusal(item, events, prospects)


def _blame_order(
    user: Object, lacking: Reference, prospects: StartOutlook
) -> Iterator[StartProblem]:
    """Yield the problem of a pod, a workload or a hook that lacks an object of the files."""
    kind, _, name = lacking
    is_hook = bool(list_hooks(user))
    subject = f"the {'hook ' if is_hook else ''}{user['kind']} {named(user)}"
    why = "Helm has deleted it as a hook, or never created it"
    if is_hook and prospects.is_applying:
        why = "Helm creates it only after that hook, or has deleted it"
    elif prospects.is_applying:  # a later hook may still create it
        return
    text = f"{subject} cannot start without the {kind} {name}, although your files have it: {why}"
    yield StartProblem(f"{kind} {name}", text, _SHORTEST_PATIENCE, is_own_fault=True)


def _find_job_failure(job: Object, pods: Sequence[Object]) -> Iterator[StartProblem]:
    failure = find_condition(job, "Failed") or find_condition(job, "FailureTarget")
    if failure:
        text = f"the Job {named(job)} failed: {failure.get('message') or failure.get('reason')}"
        yield StartProblem(named(job), text, 0, is_own_fault=True, pods=_pods_of(job, pods)[-1:])
        return
    # Helm or a short time to live may delete a Job with its logs as soon as it has the condition.
    failed = [pod for pod in _pods_of(job, pods) if pod.get("status", {}).get("phase") == "Failed"]
    has_own_rules = not {"podFailurePolicy", "backoffLimitPerIndex"}.isdisjoint(job["spec"])
    if len(failed) > job["spec"].get("backoffLimit", _DEFAULT_BACKOFF_LIMIT) and not has_own_rules:
        text = f"the Job {named(job)} failed: it has no retry left"
        yield StartProblem(named(job), text, 0, is_own_fault=True, pods=(failed[-1],))


def _find_lacks(
    pod: Object, user: Object, missing: Collection[Reference], prospects: StartOutlook
) -> Iterator[StartProblem]:
    """Yield a problem if a pod lacks an object, an image or a node.

    Args:
        user: the hook that the pod belongs to, or else the pod.
    """
    prefix = f"the pod {named(pod)} cannot start"
    for reference in list_references(pod):
        kind, _, name = reference
        if reference in missing and reference in prospects.in_files:
            yield from _blame_order(user, reference, prospects)
            return
        if reference in missing:
            text = f"{prefix}: your files have no {kind} {name}; {NEEDS}"
            yield StartProblem(f"{kind} {name}", text, prospects.patience)
            return
    obstacle = objects.find_obstacle(pod)
    if obstacle.lacks:
        why = obstacle.why.partition(" no new claims")[0].partition(" preemption:")[0]
        text = f"{prefix}: {why.rstrip('.')}; {_ADVICE[obstacle.lacks]}"
        may_change = prospects.has_creator and obstacle.lacks != "image"
        patience = _LONG_PATIENCE if may_change else _MEDIUM_PATIENCE
        yield StartProblem(f"{named(pod)} {obstacle.lacks}", text, patience)


def _find_refusal(
    item: Object, events: Sequence[Object], prospects: StartOutlook
) -> Iterator[StartProblem]:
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
    account = _NO_ACCOUNT.search(why)
    lacking = ("ServiceAccount", namespace, account[1] if account else "")
    if lacking in prospects.in_files and list_hooks(item):
        yield from _blame_order(item, lacking, prospects)
    elif lacking in prospects.in_files:  # the account may be there by now, and the event be old
        for problem in _blame_order(item, lacking, prospects):
            yield replace(problem, patience=_MEDIUM_PATIENCE)
    elif lacks_object:
        yield StartProblem(named(item), f"{text}; {NEEDS}", prospects.patience)
    else:
        yield StartProblem(named(item), text, _SHORT_PATIENCE, is_own_fault=True)


def _controller_of(reference: Object) -> tuple[str, str]:
    """Return the kind and name of an object. A ReplicaSet stands for its Deployment."""
    if reference["kind"] == "ReplicaSet":
        return "Deployment", reference["name"].rpartition("-")[0]
    return reference["kind"], reference["name"]


def _pods_of(item: Object, pods: Sequence[Object]) -> tuple[Object, ...]:
    """Return the pods of a workload or a Job, the oldest first."""
    kind, namespace, name = key_of(item)
    owned_pods = []
    for pod in pods:
        owners = map(_controller_of, pod["metadata"].get("ownerReferences") or ())
        if pod["metadata"]["namespace"] == namespace and (kind, name) in owners:
            owned_pods.append(pod)
    return tuple(sorted(owned_pods, key=lambda pod: pod["metadata"].get("creationTimestamp", "")))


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
