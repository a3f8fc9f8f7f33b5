"""Explain why the pods that kubedrill waits for are missing or do not start."""

import contextlib
import re
import time
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from kubedrill.cluster.kube import checks
from kubedrill.cluster.kube.client import (
    ApiUnavailable,
    EventSnapshot,
    Kube,
    NodeSnapshot,
    PodSnapshot,
)
from kubedrill.cluster.kube.diagnosis import refusals
from kubedrill.cluster.nodes.base import Node
from kubedrill.system.errors import ClusterHint, Hopeless, KubedrillError
from kubedrill.system.terminal.hints import name_flag
from kubedrill.system.wait import Clock, until

# Seconds for one call of `kubectl rollout status`, which itself waits for the rollout's end.
_ROLLOUT_SECONDS = 5
_LOAD_THE_IMAGE = (
    "its node lacks the image: check the name, and load it with `kubedrill load`, "
    "or in a drill with `lab.load_image`"
)
# The Event reason with which a controller reports that it could not create a pod.
_REFUSAL_REASON = "FailedCreate"
# Reasons of Events by which the cluster autoscaler and Karpenter announce a node for a pod.
_NEW_NODE_REASONS = ("TriggeredScaleUp", "Nominated")
# Reasons of Events by which a kubelet tells why it creates no container. The pod's status has no
# reason then.
_NO_CONTAINER_REASONS = ("FailedCreatePodSandBox", "FailedMount", "NetworkNotReady")
# Boilerplate that controllers put before the API server's message. It is stripped.
_CONTROLLERS_PREFIX = re.compile(
    r"^(\(combined from similar events\): )?(Error creating: |create Pod .*? failed error: )?"
    r"(Internal error occurred: )?"
)
# Boilerplate about preemption and devices at the end of the scheduler's message. It is stripped.
_SCHEDULERS_SUFFIX = re.compile(r"( no new claims to deallocate,)? preemption:.*", re.DOTALL)
# Prefixes of the taints that Kubernetes and kubeadm set themselves.
_USUAL_TAINTS = ("node.kubernetes.io/", "node-role.kubernetes.io/control-plane")


@dataclass(frozen=True)
class MissingPods:
    """Finds the reason why pods are missing in some namespaces.

    Args:
        cluster: the cluster's name, for suggested commands.
        nodes: names of the nodes that the cluster should have.
        since: Unix time at which the wait began. Older refusals are ignored.
        starting: grace period in seconds after `since`, for a scheduler that is still starting.
            Until it ends, no pending pod counts as hopeless.
        foreign: True if kubedrill did not create the cluster. kubedrill cannot load a missing image
            into such a cluster, and the user may lack the permission to list nodes.
    """

    api: Kube
    cluster: str
    nodes: Collection[str]
    namespaces: Sequence[str]
    since: float = field(default_factory=time.time)
    starting: float = 0
    foreign: bool = False
    clock: Clock = time

    def why(self, workloads: Collection[str] = ()) -> KubedrillError | None:
        """Return the first reason found; None if Kubernetes gives none.

        Args:
            workloads: names of the workloads whose pods matter; empty for all pods.
        """
        # The wait itself reports an API that does not respond.
        with contextlib.suppress(ApiUnavailable):
            for namespace in self.namespaces:
                refusal = self._find_refusal(namespace, workloads)
                if refusal:
                    return refusal
                reason = self._explain_waiting_pods(namespace, workloads)
                if reason:
                    return reason
        return None

    def until_rolled_out(self, node: Node, kind: str, name: str, *, within: float) -> None:
        """Wait until all pods of a workload in the first of the namespaces have its newest version.

        Args:
            node: a control plane.
            within: seconds to wait at most.
        """
        command = [
            "kubectl",
            "--namespace",
            self.namespaces[0],
            "rollout",
            "status",
            kind,
            name,
            f"--timeout={_ROLLOUT_SECONDS}s",
        ]
        until(
            lambda: node.run(command, check=False, timeout=_ROLLOUT_SECONDS + 30),
            lambda result: (result.status == 0, result.output[-300:]),
            within=within,
            every=0.5,
            what=f"the new pods of {name}",
            because=self.why,
            clock=self.clock,
        )

    def _find_refusal(self, namespace: str, workloads: Collection[str]) -> KubedrillError | None:
        """Return the newest refusal to create a pod, unless a later attempt succeeded."""
        newest_events: dict[str, EventSnapshot] = {}
        for event in self._list_events(namespace):
            is_attempt_to_create = event.reason in (_REFUSAL_REASON, "SuccessfulCreate")
            if is_attempt_to_create and event.at >= int(self.since):
                newest_events[event.subject] = event
        for event in newest_events.values():
            _kind, _, controller_name = event.subject.partition(" ")
            if event.reason == _REFUSAL_REASON and _belongs_to(controller_name, workloads):
                message = _CONTROLLERS_PREFIX.sub("", event.message)
                # Advice exists only for refusals that last until somebody changes the cluster.
                todo = refusals.suggest_fixes(self.api, message, namespace, is_shared=self.foreign)
                error_class = Hopeless if todo else KubedrillError
                return error_class(f"the API refuses pods of {event.subject}: {message}", todo=todo)
        return None

    def _explain_waiting_pods(
        self, namespace: str, workloads: Collection[str]
    ) -> KubedrillError | None:
        """Return why a pod has no node, or why its containers do not start."""
        waiting_pods = []
        for pod in self.api.pods(namespace):
            if not pod.deleting and _belongs_to(pod.name, workloads):
                pod = self._with_reason_from_events(pod)
                is_waiting = bool(pod.why)  # only a pod that does not run has an explanation
                if is_waiting:
                    waiting_pods.append(pod)
        if not waiting_pods:
            return None

        is_grace_over = time.time() - self.since >= self.starting
        for pod in waiting_pods:
            if not pod.node:
                return self._explain_unscheduled(pod, is_grace_over=is_grace_over)
        return self._explain_not_started(waiting_pods[0], is_grace_over=is_grace_over)

    def _explain_not_started(self, pod: PodSnapshot, *, is_grace_over: bool) -> KubedrillError:
        command = f"kubectl --namespace {pod.namespace} describe pod {pod.name}"
        todo: list[str] = [refusals.ReadOnlyHint(f"see: {command}")]
        if pod.lacks == "image" and not self.foreign:
            todo.insert(0, _LOAD_THE_IMAGE)
        is_hopeless = self.foreign and is_grace_over and pod.lacks == "image"
        error_class = Hopeless if is_hopeless else KubedrillError
        return error_class(f"the pod {pod.name} does not start: {pod.why}", todo=todo)

    def _explain_unscheduled(self, pod: PodSnapshot, *, is_grace_over: bool) -> KubedrillError:
        message = f"no node takes the pod {pod.name}: {_SCHEDULERS_SUFFIX.sub('', pod.why)}"
        lacks_resources = "Insufficient" in pod.why
        if self.foreign:
            gets_new_node = bool(self._find_event(pod, _NEW_NODE_REASONS))
            # A terminating pod only helps a pod that lacks resources. Without this condition
            # nothing would ever be hopeless, since a large cluster always has one.
            may_get_node = gets_new_node or (lacks_resources and self._is_any_pod_terminating())
            error_class = Hopeless if is_grace_over and not may_get_node else KubedrillError
            return error_class(message + self._describe_taints(pod))

        nodes = self.api.nodes()
        are_nodes_ready, _ = checks.nodes_ready(nodes, self.nodes)
        is_hopeless = is_grace_over and are_nodes_ready and not self._is_any_pod_terminating()
        todo = list(_suggest_uncordon_and_untaint(nodes))
        if lacks_resources:
            todo.append(
                ClusterHint(
                    "remove pods that request the room, or add a node: "
                    f"kubedrill add-node{name_flag(self.cluster)}"
                )
            )
        error_class = Hopeless if is_hopeless else KubedrillError
        return error_class(message, todo=todo)

    def _with_reason_from_events(self, pod: PodSnapshot) -> PodSnapshot:
        """In a foreign cluster, take the Events' reason if a scheduled pod waits without one."""
        is_pending_on_node = bool(pod.node) and pod.phase == "Pending"
        if pod.why or not is_pending_on_node or not self.foreign:
            return pod
        return replace(pod, why=self._find_event(pod, _NO_CONTAINER_REASONS))

    def _find_event(self, pod: PodSnapshot, reasons: Collection[str]) -> str:
        """Return the newest Event of a pod with one of these reasons; '' if there is none."""
        for event in reversed(self._list_events(pod.namespace)):
            if event.subject == f"Pod {pod.name}" and event.reason in reasons:
                return f"{event.reason}: {event.message}"
        return ""

    def _list_events(self, namespace: str) -> list[EventSnapshot]:
        """Return a namespace's Events, oldest first; an empty list if they cannot be listed."""
        try:
            events = self.api.events(namespace)
        except ApiUnavailable:
            return []
        # Timestamps are whole seconds. Within one second, treat a refusal as the newest Event.
        return sorted(events, key=lambda event: (event.at, event.reason == _REFUSAL_REASON))

    def _describe_taints(self, pod: PodSnapshot) -> str:
        """Return ' (taints: ...)' if the scheduler blames taints, which it does not name itself.

        Return '' if there are no unusual taints, or if the nodes cannot be listed.
        """
        if "taint" not in pod.why:
            return ""
        try:
            nodes = self.api.nodes()
        except ApiUnavailable:
            return ""
        taints: set[str] = set()
        for node in nodes:
            taints.update(taint for taint in node.taints if not taint.startswith(_USUAL_TAINTS))
        return f" (taints: {', '.join(sorted(taints))})" if taints else ""

    def _is_any_pod_terminating(self) -> bool:
        """Return whether any pod is being deleted, which frees its node's resources."""
        try:
            return any(pod.deleting for pod in self.api.pods())
        except ApiUnavailable:
            # Unknown. In kubedrill's own cluster, the API is probably down briefly: keep waiting.
            return not self.foreign


def _belongs_to(name: str, workloads: Collection[str]) -> bool:
    """Return whether an object's name begins with a workload's. True if no workload is given."""
    if not workloads:
        return True
    return any(name == workload or name.startswith(f"{workload}-") for workload in workloads)


def _suggest_uncordon_and_untaint(nodes: Sequence[NodeSnapshot]) -> Iterator[str]:
    """Return the commands that let nodes take pods again."""
    for node in nodes:
        if node.unschedulable:
            yield (
                ClusterHint(
                    f"{node.name} is cordoned; to let it take pods again: "
                    f"kubectl uncordon {node.name}"
                )
            )
        for taint in node.taints:
            if not taint.startswith(_USUAL_TAINTS):
                yield (
                    ClusterHint(
                        f"{node.name} has a taint; to remove it: "
                        f"kubectl taint node {node.name} {taint}-"
                    )
                )
