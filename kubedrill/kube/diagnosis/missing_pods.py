"""Find out why pods are missing, in the words of Kubernetes.

Every wait for pods uses this as its `because`.
"""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from kubedrill.errors import Hopeless, KubedrillError
from kubedrill.kube import checks
from kubedrill.kube.client import ApiUnavailable, EventSnapshot, Kube, NodeSnapshot, PodSnapshot
from kubedrill.kube.diagnosis import refusals
from kubedrill.providers.base import Node
from kubedrill.system.wait import until

# Seconds for one look at a rollout. kubectl waits for its end by itself.
_LOOK = 5
# The reason of an Event that tells of a pod which a controller could not create.
_REFUSED = "FailedCreate"
# Reasons of Events by which the cluster autoscaler and Karpenter announce a node for a pod.
_NEW_NODE = ("TriggeredScaleUp", "Nominated")
# Reasons of Events by which a kubelet tells why it creates no container. The pod's status has no
# reason then.
_NO_CONTAINER = ("FailedCreatePodSandBox", "FailedMount", "NetworkNotReady")
# What controllers write before the API server's own words.
_BEGINNING = re.compile(
    r"^(\(combined from similar events\): )?(Error creating: |create Pod .*? failed error: )?"
    r"(Internal error occurred: )?"
)
# What the scheduler adds to its reason about preemption and devices.
_END = re.compile(r"( no new claims to deallocate,)? preemption:.*", re.DOTALL)
# Taints that go with the state of a node, or belong there.
_USUAL = ("node.kubernetes.io/", "node-role.kubernetes.io/control-plane")


@dataclass(frozen=True)
class MissingPods:
    """The search for the reason why pods are missing.

    Args:
        since: refusals from before this moment do not count, in seconds since 1970.
        starting: seconds from then on for which a pod without a node may still get one, because the
            scheduler starts.
        foreign: whether kubedrill did not create the cluster. Nobody is about to load an image
            there, and the user may lack the permission to list nodes.
    """

    api: Kube
    cluster: str
    nodes: Collection[str]
    namespaces: Sequence[str]
    since: float = field(default_factory=time.time)
    starting: float = 0
    foreign: bool = False

    def why(self, workloads: Collection[str] = ()) -> KubedrillError | None:
        """Return the reason: Hopeless if only a change of the cluster helps,
        None if Kubernetes gives no reason.
        """
        # The wait itself reports an API that does not answer.
        with contextlib.suppress(ApiUnavailable):
            for namespace in self.namespaces:
                if found := self._refused(namespace, workloads) or self._waiting(
                    namespace, workloads
                ):
                    return found
        return None

    def until_rolled_out(self, node: Node, kind: str, name: str, *, within: float) -> None:
        """Wait until all pods of a workload in the first of the namespaces have its newest version.

        Args:
            node: a control plane.
            within: seconds to wait at most.
        """
        ask = [
            "kubectl",
            "--namespace",
            self.namespaces[0],
            "rollout",
            "status",
            kind,
            name,
            f"--timeout={_LOOK}s",
        ]
        until(
            lambda: node.run(ask, check=False, timeout=_LOOK + 30),
            lambda said: (said.status == 0, said.output[-300:]),
            within=within,
            every=0.5,
            what=f"the new pods of {name}",
            because=self.why,
        )

    def _refused(self, namespace: str, workloads: Collection[str]) -> KubedrillError | None:
        """Return the newest refusal to create a pod, unless a later attempt succeeded."""
        newest: dict[str, EventSnapshot] = {}
        for event in self._events(namespace):
            if event.reason in (_REFUSED, "SuccessfulCreate") and event.at >= int(self.since):
                newest[event.subject] = event
        for event in newest.values():
            if event.reason == _REFUSED and _is_of(event.subject.partition(" ")[2], workloads):
                said, what = _BEGINNING.sub("", event.message), f"pods of {event.subject}"
                todo = refusals.todo(self.api, said, namespace)
                return (Hopeless if todo else KubedrillError)(
                    f"the API refuses {what}: {said}", todo=todo
                )
        return None

    def _waiting(self, namespace: str, workloads: Collection[str]) -> KubedrillError | None:
        """Return why a pod has no node, or why its containers do not start."""
        pods = [
            pod
            for pod in self.api.pods(namespace)
            if not pod.deleting and _is_of(pod.name, workloads)
        ]
        pods = [pod for pod in map(self._explained, pods) if pod.why]
        if not pods:
            return None
        pod = min(pods, key=lambda pod: bool(pod.node))
        late = time.time() - self.since >= self.starting
        if pod.node:
            command = f"kubectl --namespace {pod.namespace} describe pod {pod.name}"
            todo = [refusals.ReadOnlyHint(f"see: {command}")]
            kind = Hopeless if self.foreign and late and pod.lacks == "image" else KubedrillError
            return kind(f"the pod {pod.name} does not start: {pod.why}", todo=todo)
        why = f"no node takes the pod {pod.name}: {_END.sub('', pod.why)}"
        if self.foreign:
            # Some pod is always about to end in a large cluster. That helps only a pod that lacks
            # room.
            waits = self._said(pod, _NEW_NODE) or (
                "Insufficient" in pod.why and self._room_is_coming()
            )
            return (Hopeless if late and not waits else KubedrillError)(why + self._taints(pod))
        nodes = self.api.nodes()
        settled = late and checks.nodes_ready(nodes, self.nodes)[0] and not self._room_is_coming()
        return (Hopeless if settled else KubedrillError)(
            why, todo=[*_openings(nodes), *self._room(pod)]
        )

    def _explained(self, pod: PodSnapshot) -> PodSnapshot:
        """Return a pod with the reason from its Events, if it has a node, waits,
        and its status has no reason.
        """
        if pod.why or not pod.node or pod.phase != "Pending" or not self.foreign:
            return pod
        return replace(pod, why=self._said(pod, _NO_CONTAINER))

    def _said(self, pod: PodSnapshot, reasons: Collection[str]) -> str:
        """Return the newest Event of a pod with one of these reasons; '' if there is none."""
        found = [
            event
            for event in self._events(pod.namespace)
            if event.subject == f"Pod {pod.name}" and event.reason in reasons
        ]
        return f"{found[-1].reason}: {found[-1].message}" if found else ""

    def _events(self, namespace: str) -> list[EventSnapshot]:
        """Return the Events of a namespace in order; none if the user may not list them."""
        try:
            return sorted(
                self.api.events(namespace), key=lambda event: (event.at, event.reason == _REFUSED)
            )
        except ApiUnavailable:
            return []

    def _taints(self, pod: PodSnapshot) -> str:
        """Return the taints that may keep a pod away, if the user may see them.

        The scheduler does not name them.
        """
        with contextlib.suppress(ApiUnavailable):
            nodes = self.api.nodes() if "taint" in pod.why else ()
            if taints := sorted(
                {taint for node in nodes for taint in node.taints if not taint.startswith(_USUAL)}
            ):
                return f" (taints: {', '.join(taints)})"
        return ""

    def _room_is_coming(self) -> bool:
        try:
            return any(each.deleting for each in self.api.pods())
        except ApiUnavailable:
            return not self.foreign

    def _room(self, pod: PodSnapshot) -> list[str]:
        if "Insufficient" not in pod.why:
            return []
        return [
            "remove pods that request the room, or add a node: "
            f"invoke add-node --name {self.cluster}"
        ]


def _is_of(name: str, workloads: Collection[str]) -> bool:
    """Return whether an object belongs to one of the workloads:
    its name begins with the workload's.
    """
    return not workloads or any(name == each or name.startswith(f"{each}-") for each in workloads)


def _openings(nodes: Sequence[NodeSnapshot]) -> Iterator[str]:
    """Return the commands that let nodes take pods again."""
    for node in nodes:
        if node.unschedulable:
            yield (
                f"{node.name} is cordoned; to let it take pods again: kubectl uncordon {node.name}"
            )
        for taint in node.taints:
            if not taint.startswith(_USUAL):
                yield (
                    f"{node.name} has a taint; to remove it: "
                    f"kubectl taint node {node.name} {taint}-"
                )
