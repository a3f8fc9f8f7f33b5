"""Variants of `Lab` and `Caretaker` for drills on a shared cluster."""

import contextlib
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cluster.host.cpu import TimeAndLoad
from kubedrill.cluster.kube.client import NodeSnapshot, PodSnapshot
from kubedrill.cluster.kube.diagnosis.refusals import ReadOnlyHint
from kubedrill.cluster.kube.namespace_removal import NamespaceStuck
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.manifests import secret_objects
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.model import Fault, OnNode
from kubedrill.drill.probes.manifest import NAMESPACE
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import FaultSpan, Run
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.lab_parts.entering import must_be_entered
from kubedrill.drill.run.recording.periods import FaultPeriod
from kubedrill.drill.run.runner import Parts
from kubedrill.drill.run.safeguards.stop_when import Limit
from kubedrill.drill.run.sampling.monitor import POD
from kubedrill.production.shared import hand, objects, rights
from kubedrill.production.shared.cluster import ForeignCluster
from kubedrill.production.shared.doctor import list_nodes
from kubedrill.production.shared.drills.remote_monitor import LABEL, RemoteMonitor
from kubedrill.production.shared.faults import SilenceNode, for_shared_cluster
from kubedrill.production.shared.node import RemoteNode, RemoteNodes
from kubedrill.production.shared.objects import OWNER, adapt_object
from kubedrill.production.shared.safeguards import (
    explain_refusals,
    explain_why_needed,
    list_schedulable,
)
from kubedrill.production.shared.switch import SelfHealing
from kubedrill.system.errors import CommandFailed, KubedrillError
from kubedrill.system.shell import Result

# The drill's pods get a node affinity for at most this many nodes.
_MAX_PREFERRED_NODES = 10


class RemoteLab(Lab):
    """A `Lab` for a shared cluster.

    All objects are in one namespace, and their pods pass the Pod Security level `restricted`. If
    the user allows faults on nodes, the nodes heal themselves after a while, whatever happens to
    kubedrill.

    Args:
        limit: the longest outage that a fault may cause; None for no limit. The other arguments are
            those of `Lab`.
    """

    namespace = NAMESPACE
    shared = True

    def __init__(
        self, cluster: ForeignCluster, *args: Any, limit: Limit | None = None, **kwargs: Any
    ) -> None:
        super().__init__(cluster, *args, **kwargs)
        self._foreign = cluster
        self._outage_limit = limit
        self._has_explained_pull = False
        # Even if the user allows faults on nodes, some nodes must be spared.
        allows_node_faults = cluster.on_nodes
        spared_nodes = None
        if allows_node_faults:
            spared_nodes = explain_refusals(list_nodes(cluster.login.kubectl))
        self.fault_nodes = RemoteNodes.of(cluster, spared_nodes)
        # Wrap the journal of faults, so that each node undoes its fault by itself after a while.
        self._journal = SelfHealing(self._journal, self.fault_nodes)
        # Use a longer timeout than for a local cluster: the API may be far away.
        self.api = cluster.environment.api_client(cluster.admin_conf(), timeout=10, is_shared=True)

    def workers(self) -> list[Node]:
        """Return the workers on which faults are possible; if there are none, all."""
        return self._list_breakable_workers() or super().workers()

    def _takes_pods(self, node: NodeSnapshot) -> bool:
        return bool(list_schedulable([node]))

    def target_nodes(self) -> list[Node]:
        return [node for node in self.pod_nodes() if node.role == "worker"]

    def _list_breakable_workers(self) -> list[Node]:
        workers = [node.name for node in super().workers()]
        return [
            node
            for node in self.fault_nodes.nodes
            if isinstance(node, RemoteNode) and node.name in workers
        ]

    def kubectl(
        self, *arguments: str, stdin: str | None = None, check: bool = True, timeout: float = 90
    ) -> Result:
        """Run the user's kubectl on this host."""
        return self._foreign.login.kubectl(*arguments, stdin=stdin, check=check, timeout=timeout)

    def apply(self, *items: dict[str, Any]) -> None:
        """Apply objects in kubedrill's namespace. They are removed at the end of the run."""
        secret_objects.register(items)
        self._ensure_namespace()
        # Make the pods prefer nodes on which faults are allowed, so that a drill can hit a pod.
        breakable_nodes = [node.name for node in self._list_breakable_workers()]
        preferred_nodes = []
        if len(breakable_nodes) < len(self.cluster.nodes):
            preferred_nodes = breakable_nodes[:_MAX_PREFERRED_NODES]
        manifest = to_yaml([adapt_object(item, self._foreign, preferred_nodes) for item in items])
        self.kubectl_retrying("apply", "-f", "-", stdin=manifest)

    def load_image(self, image: str) -> None:
        raise KubedrillError(
            f"{image} cannot be loaded into the nodes of a shared cluster",
            todo=["push it to a registry from which they pull"],
        )

    def pods(self, name: str) -> tuple[PodSnapshot, ...]:
        """Return the pods of one of the drill's workloads.

        If nodes cannot pull their image, tell the user once how to provide it.
        """
        pods = super().pods(name)
        if not self._has_explained_pull and any("ImagePull" in pod.why for pod in pods):
            self._has_explained_pull = True
            self.say(
                f"nodes cannot pull {self._foreign.image}; "
                "push it to a registry of theirs, then name it with --image: "
                "kubedrill build --probe-image REGISTRY/PATH:TAG"
            )
        return pods

    def baseline(
        self,
        seconds: float,
        *,
        inside: str | None = "",
        every: float = 0.1,
        dense: bool = False,
        node_ports: Sequence[str] = (),
    ) -> None:
        """Sample the healthy cluster for a while, as `Lab.baseline` does.

        `inside` only says whether there are probe pods (None for no). The scheduler places them.
        """
        node = None if inside is None else "any"
        super().baseline(seconds, inside=node, every=every, dense=dense)

    @must_be_entered
    def fault(self, *faults: Fault, role: str = "") -> Iterator[FaultPeriod]:
        """Inject faults as `Lab.fault` does, each in a milder form for shared clusters.

        Raises:
            FaultRefused: a node is not Ready, or no other node would take pods.
            Unmet: the downtime exceeded the limit. The fault was undone.
        """
        gentle_faults = [for_shared_cluster(fault, self._foreign) for fault in faults]
        for fault in gentle_faults:
            if isinstance(fault, OnNode):
                self._require_dispensable(fault.subject)
        self._note_surviving_pods(gentle_faults)
        enforcement = (
            self._outage_limit.enforce(self.monitor.silent_for)
            if self._outage_limit
            else contextlib.nullcontext()
        )
        with enforcement, super().fault(*gentle_faults, role=role) as period:
            yield period

    def _note_surviving_pods(self, faults: list[Fault]) -> None:
        """Tell the user that their pods survive: here, "killing" a node only stops its kubelet."""
        for fault in faults:
            if isinstance(fault, SilenceNode) and self.services.watched.had_pod_on(fault.subject):
                text = (
                    f"only the kubelet of {fault.subject} was stopped: your pods there kept running"
                )
                self.omit(text, "kubelet-only")

    def _require_dispensable(self, node: str) -> None:
        """Raise FaultRefused if the cluster cannot do without a node right now."""
        reason = explain_why_needed(self.read(self.api.nodes), node)
        if reason:
            raise FaultRefused(f"no fault on {node} now: {reason}", todo=["see: kubectl get nodes"])

    def _adapt_cause(self, cause: KubedrillError) -> KubedrillError:
        """Return why pods are missing, without advice to change the cluster.

        Other users may need the setting that keeps the pods away.
        """
        if cause.todo and all(isinstance(hint, ReadOnlyHint) for hint in cause.todo):
            return cause
        todo = ["others may need it this way: ask the administrator of the cluster"]
        return type(cause)(cause.what, todo=todo)

    def _await_probes(self) -> None:
        """Wait until a probe pod has started."""

        def list_probe_pods() -> tuple[PodSnapshot, ...]:
            self._waiter.awaited_workloads.add(POD)
            return self.api.pods(NAMESPACE, f"app={LABEL}")

        def has_started(pods: tuple[PodSnapshot, ...]) -> tuple[bool, str]:
            return any(pod.started for pod in pods), "none has started"

        with self.quietly():
            self.expect("a probe pod runs", list_probe_pods, has_started, within=300)

    def _name_context(self) -> str:
        return self._foreign.login.context

    def has_probe(self, name: str) -> bool:
        """Return whether a probe is sampled here. If not, the report says so."""
        is_sampled = name in [probe.name for probe in self.monitor.list_probes()]
        if not is_sampled:
            self.fact(f"not measured on this cluster: {name}", "it needs the addresses of nodes")
        return is_sampled

    def _ensure_namespace(self) -> None:
        """Create the namespace if it is missing.

        An administrator may have created it for a user with few permissions.
        """
        result = self.kubectl(
            "get", "namespace", NAMESPACE, "--ignore-not-found", "--output=name", check=False
        )
        may_look_up = result.status == 0
        exists = bool(result.stdout)
        if exists or not may_look_up:
            return
        namespace = {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": NAMESPACE, "labels": OWNER},
        }
        try:
            self.kubectl("create", "-f", "-", stdin=to_yaml([namespace]))
        except CommandFailed as error:
            raise KubedrillError(
                f"the namespace {NAMESPACE} cannot be created",
                evidence=error.output.splitlines()[-3:],
                todo=[f"let an administrator run: kubectl create namespace {NAMESPACE}"],
            ) from error


class RemoteCaretaker(Caretaker):
    """Cleans up a shared cluster, and touches only kubedrill's own objects."""

    def __init__(self, cluster: ForeignCluster, console: Any) -> None:
        super().__init__(cluster, console)
        self._foreign = cluster

    @property
    def _allows_node_faults(self) -> bool:
        return self._foreign.on_nodes

    def settings(self) -> Mapping[str, Any]:
        """Return what the report says about the cluster."""
        cluster = self.cluster
        settings: dict[str, Any] = {
            "context": self._foreign.login.context,
            "server": cluster.server,
        }
        if cluster.nodes:
            settings["controlPlanes"] = cluster.spec.control_planes
            settings["workers"] = cluster.spec.workers
        return settings

    def prepare(self, lab: Lab) -> None:
        """Remove the objects of killed runs. Raise NamespaceStuck if a namespace stays."""
        namespaces = [NAMESPACE]
        if self._allows_node_faults:
            # Privileged pods in this namespace inject the faults on nodes.
            namespaces.append(rights.NODE_SHELL_NAMESPACE)
        self._clear_leftovers(lab, namespaces)

    def unhealthy(self, lab: Lab) -> list[str]:
        """Report no problems: other people may be changing the cluster."""
        return []

    def register_secrets(self, lab: Lab) -> None:
        """Read no Secret of a cluster that kubedrill did not create."""

    def keep_logs(self, folder: Path) -> None:
        """Keep nothing: the API has no logs of nodes."""

    def read_warnings(
        self, now: Callable[[], float], faults: Sequence[FaultSpan]
    ) -> Sequence[LogLine]:
        return ()

    def record(self, run: Run, taken: TimeAndLoad) -> None:
        """Record nothing: trends compare only clusters that kubedrill created."""

    def _remove_objects(self, lab: Lab) -> None:
        """Remove all objects of kubedrill, and the namespaces that kubedrill created."""
        removals = {NAMESPACE: objects.remove}
        if self._allows_node_faults:
            # Each privileged pod undoes any fault that is left on its node.
            removals[rights.NODE_SHELL_NAMESPACE] = hand.remove
        stuck_error = None
        for namespace, remove in removals.items():
            try:
                remove(lab.kubectl, self.console.say)
            except NamespaceStuck as error:
                stuck_error = error
            except KubedrillError as error:
                self.console.say(
                    f"kubedrill's objects could not be removed: {error.what}; "
                    "the next run removes them, or: "
                    f"kubectl --context {shlex.quote(self._foreign.login.context)} "
                    f"delete namespace {namespace}"
                )
        if stuck_error:
            raise stuck_error


PARTS = Parts(RemoteLab, RemoteMonitor, RemoteCaretaker)
