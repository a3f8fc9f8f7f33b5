"""`Lab`, the object that a drill gets: its cluster, faults, expectations and requirements."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from kubedrill.bootstrap import slow_nodes
from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import CommandFailed, NotFound, TimedOut
from kubedrill.faults.injection import going_back, inject
from kubedrill.faults.journal import Entry, Journal
from kubedrill.faults.model import Fault, LeftOut, Target, Whole
from kubedrill.faults.network import DropForward, PacketLoss, Partition
from kubedrill.faults.nodes import EngineOff, KillNode, PauseNode, PowerOff, StopNode
from kubedrill.faults.vms import KernelPanic, PowerCut
from kubedrill.kube import client, kubeconfig, refusals, retry
from kubedrill.kube.client import Kube
from kubedrill.kube.network import API_PORT
from kubedrill.probes import manifest as probes
from kubedrill.providers import speed
from kubedrill.providers.base import Computers, Node
from kubedrill.providers.base import names as names
from kubedrill.results.run import FaultSpan
from kubedrill.scenario import dns as resolving
from kubedrill.scenario import workload
from kubedrill.scenario.lab_expectations import T as T
from kubedrill.scenario.lab_services import Services
from kubedrill.scenario.monitor import Monitor
from kubedrill.scenario.narrator import Narrator
from kubedrill.scenario.run_verdict import Inconclusive, busy
from kubedrill.scenario.trial import SHORTEST
from kubedrill.shell import Result

# Faults that stop all pods of their nodes, and those that let them run, but keep packets from them.
_OFF = KillNode | StopNode | PowerOff | PowerCut | KernelPanic | EngineOff
_CUT = Partition | PacketLoss | DropForward
# Seconds in which each lane must succeed again if it is silent at the end of the baseline.
AGAIN = 30


class Lab(Services):
    """The cluster under test, and everything that a drill may do with it.

    Args:
        now: returns seconds since the start of the run.
    """

    def __init__(
        self,
        cluster: Cluster,
        monitor: Monitor,
        journal: Journal,
        narrator: Narrator,
        now: Callable[[], float],
        *,
        slow: bool = False,
    ) -> None:
        super().__init__(cluster, monitor, narrator, now)
        self.api = Kube(cluster.admin_conf(), timeout=self.cluster.limit(2))
        self.slow = slow
        self.computers: Computers = cluster
        self._journal = journal
        self.targets: dict[str, str] = {}
        if cluster.slow > 1:
            self.fact("nodes are slower than real hardware", f"{cluster.slow:g} times")
        if slowdown := speed.clock_slowdown():
            self.fact("the clock was slowed, so no figure is that of real hardware", f"{slowdown} times")

    def node(self, name: str) -> Node:
        """Return a node by its name."""
        return self.cluster.node(name)

    def workers(self) -> list[Node]:
        """Return the workers, in order."""
        return [node for node in self.cluster.nodes if node.role == "worker"]

    def control_planes(self) -> list[Node]:
        """Return the control planes, in order."""
        return [node for node in self.cluster.nodes if node.role == "control-plane"]

    def kubectl(self, *arguments: str, stdin: str | None = None, check: bool = True, timeout: float = 90) -> Result:
        """Run kubectl on a running control plane.

        Raises:
            CommandFailed: kubectl's exit status was not 0 (only with `check`).
            NotFound: no control plane is running.
        """
        running = next((node for node in self.control_planes() if node.state() == "running"), None)
        if running is None:
            raise NotFound("no control plane is running")
        return running.run(["kubectl", *arguments], stdin=stdin, check=check, timeout=self.cluster.limit(timeout))

    def order(self, *arguments: str, stdin: str | None = None) -> Result:
        """Run a kubectl command that may be repeated, until the API answers.

        The API may be busy, or its servers may be restarting one after another.

        Raises:
            CommandFailed: the API refused the command.
            TimedOut: the API did not answer for a minute.
        """
        return retry.retry_until_answered(lambda: self.kubectl(*arguments, stdin=stdin), patience=self.patience)

    def apply(self, *objects: dict[str, Any]) -> None:
        """Apply objects in the drill's namespace, which is removed at the end of the run.

        Raises:
            CommandFailed: the API refused an object. The error suggests what to do.
        """
        manifest = workload.manifest(*(workload.patient(one, self.cluster.slow) for one in objects))
        try:
            self.order(*slow_nodes.apply(self.cluster.slow), "-f", "-", stdin=manifest)
        except CommandFailed as error:
            if refusals.PORT_TAKEN in error.output and (others := workload.on_any_port(objects)) != objects:
                self.apply(*others)
                self.monitor.node_port = self.node_port(resolving.SERVICE) or self.monitor.node_port
                return
            todo = refusals.todo(self.api, error.output, self.namespace)
            raise CommandFailed(error.command, error.status, error.output, error.where, todo=todo) from error

    def node_port(self, service: str) -> int | None:
        """Return the port at which every node serves a Service of the drill.

        It is not the one that the drill asked for if a user's Service has that one.
        """
        found = self.read(lambda: self.api.items(f"/api/v1/namespaces/{self.namespace}/services"))
        ports = [one["spec"]["ports"][0].get("nodePort") for one in found if one["metadata"]["name"] == service]
        return ports[0] if ports else None

    def in_pod(self, pod: str, command: str, *, check: bool = True) -> Result:
        """Run a shell command line in a pod of the drill's namespace."""
        return self.kubectl("exec", "--namespace", self.namespace, pod, "--", "sh", "-c", command, check=check)

    def pods(self, name: str) -> tuple[client.PodSnapshot, ...]:
        """Return the pods of one of the drill's workloads."""
        self._awaited.add(name)
        return self.api.pods(self.namespace, f"app={name}")

    def target(self, found: Target) -> Target:
        """Record which node was chosen as a target, and why."""
        self.targets[found.node] = f"{found.role}{f' ({found.why})' if found.why else ''}"
        self.say(f"{found.role}: {found.node}{f' ({found.why})' if found.why else ''}")
        return found

    def baseline(self, seconds: float, *, inside: str | None = "", every: float = SHORTEST) -> None:
        """Sample the healthy cluster for a while, before any fault.

        Args:
            seconds: how long to sample, once every lane has answered.
            inside: the node of the pod that samples from inside the cluster; '' for the last worker (or control plane,
                if there are no workers), None for no such pod.
            every: seconds between two requests of a lane, at least. Take a longer one for a drill that keeps this
                computer busy by itself: requests that wait for a core look like an outage.

        Raises:
            Inconclusive: the cluster does not work even before any fault.
            Unmet: a watched Service has no ready pod.
        """
        self._narrator.enter("baseline")
        self.from_now()
        servers = self._servers()
        self.expect(
            "every API server is ready",
            lambda: client.unready(servers),
            lambda bad: (not bad, "; ".join(bad)),
            within=120,
        )
        if self._has_names():
            self.expect("every pod of CoreDNS knows the Service of this drill", self._names, resolving.right, within=90)
        if inside == "":
            inside = (self.workers() or self.control_planes())[-1].name
        self._narrator.waiting("sampling", "waits until this computer is idle and each lane answers")
        if pace := self.monitor.start(inside or "", every):
            self.fact("each lane is asked", pace)
            self.say(f"each lane is sampled {pace}")
        self.say(f"sampling {', '.join(self.monitor.names())} for {seconds:g} s before anything is broken")
        if inside:
            self._await_probes()
        began = self.now()
        self.hold(seconds)
        self._watched.begin(self.api)
        for pod in self.read(lambda: self.api.pods(probes.NAMESPACE)):
            if pod.phase == "Failed":  # it has a node already, so nobody would schedule it elsewhere
                raise Inconclusive(f"{pod.node} does not run the pod that samples from inside: {pod.why}")
        if inside and any(service.inside for service in self.monitor.own):
            self._hear_services()
        try:
            self.expect_quietly(self._silent, lambda names: (not names, ", ".join(names)), within=AGAIN)
        except TimedOut as error:
            if not (silent := self._silent()):  # they answer by now
                return
            why = f"before any fault, all requests failed on: {', '.join(silent)}"
            # Busy cores may explain a lane that stopped answering. If a lane has never answered, only cores that the
            # host took away may explain it.
            worked = all(map(self.monitor.has_worked, silent))
            excuse = self.excuse() if worked else busy(self.monitor.cores.taken([(began, self.now())]))
            raise Inconclusive(why, excuse) from error

    def _await_probes(self) -> None:
        """Wait until pods sample, if the scheduler has to place them."""

    def verify(self) -> None:
        """Stop sampling, and begin to check requirements. Call this once all faults are undone and all is settled."""
        super().verify()
        self._watched.look(self.api)  # the drill may go on to restore a checkpoint

    def _servers(self) -> dict[str, Kube]:
        """Return the API of each control plane, bypassing the load balancer.

        Through the load balancer, a failed API server would go unnoticed while others answer.
        """
        planes, admin = self.control_planes(), self.cluster.admin_conf()
        if len(planes) == 1:
            return {planes[0].name: self.api}
        urls = {node.name: f"https://{node.address}:{API_PORT}" for node in planes}
        return {
            name: Kube(kubeconfig.standalone(name, admin, url, self.cluster.proxy), timeout=self.cluster.limit(2))
            for name, url in urls.items()
        }

    def _has_names(self) -> bool:
        """Return whether the drill has a Service whose name CoreDNS must know, and may ask CoreDNS."""
        return any(not pod.deleting for pod in self.read(lambda: self.pods(resolving.SERVICE)))

    def _names(self) -> resolving.Told:
        dns = self.api.pods("kube-system", "k8s-app=kube-dns")
        return resolving.ask(self.kubectl, workload.NAMESPACE, self.pods(resolving.SERVICE), dns)

    @contextlib.contextmanager
    def fault(self, *faults: Fault, role: str = "") -> Iterator[None]:
        """Inject faults for the duration of the block, and undo them at its end, whatever happens.

        Raises:
            FaultRefused: a fault cannot be injected here.
            HealFailed: a fault could not be undone.
        """
        self._narrator.enter("fault")
        began: list[tuple[Fault, Entry, float]] = []
        try:
            with contextlib.ExitStack() as stack:
                for fault in faults:
                    start = self.now()
                    entry = stack.enter_context(inject(fault, self.computers, self._journal))
                    began.append((fault, entry, start))
                    self._narrator.step(f"{entry.fault}{f' (by {entry.means})' if entry.means else ''}", "fault")
                self._reference = self.now()
                try:
                    yield
                finally:
                    self._narrator.enter("heal")
        finally:  # also if a later fault could not be injected
            self._ended(began, role)
        self._narrator.enter("converge")

    @contextlib.contextmanager
    def way_back(self, whole: Whole, back: Callable[[], None]) -> Iterator[None]:
        """Change the cluster as a whole in the block, and undo the change at its end, whatever happens.

        Args:
            whole: the undo that `invoke heal` runs if this process is killed.
            back: runs the same undo here, as a part of the story.

        Raises:
            FaultRefused: the cluster still carries a fault of a killed run.
            HealFailed: the change could not be undone.
        """
        with going_back(whole, self._journal, back):
            yield

    def _ended(self, began: Sequence[tuple[Fault, Entry, float]], role: str) -> None:
        """Record the faults of a block.

        A fault that is still in the journal has not been undone: its undo failed, or was left out.
        """
        self._reference = self.now()
        for fault, entry, start in began:
            healed = None if self._journal.has(entry) else self._reference
            done = fault.fault if isinstance(fault, LeftOut) else fault
            lasted = (start, math.inf if healed is None else healed)
            if isinstance(done, _OFF):
                self.monitor.was_down(done.subject, *lasted)
            if isinstance(done, _OFF | PauseNode | _CUT):
                nodes = [self.node(name).name for name in done.subject.replace(",", " ").split()]
                self._watched.struck(nodes, None if isinstance(done, _CUT) else lasted)
            self.spans.append(FaultSpan(fault.name, fault.subject, role, start, healed))
        if undone := [span.name for span in self.spans[len(self.spans) - len(began) :] if span.healed is not None]:
            self._narrator.step("undone: " + ", ".join(undone), "heal")
