"""`Lab`, the object through which a drill does everything with its cluster.

A drill typically deploys an application (`apply`), starts measuring (`baseline`), injects a fault
(`fault`), waits for the recovery (`expect`), stops measuring (`verify`), and states its
requirements (`require_*`).
"""

import contextlib
import inspect
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from kubedrill.cluster.kube import client, retry, scheduling
from kubedrill.cluster.kube.access import kubeconfig
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.kube.diagnosis import refusals
from kubedrill.cluster.kubeadm import slow_nodes
from kubedrill.cluster.manifests import secret_objects
from kubedrill.cluster.nodes import speed
from kubedrill.cluster.nodes.base import ClusterNodes, Node
from kubedrill.cluster.nodes.base import names as names
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.container_images import load
from kubedrill.drill.faults.injection import going_back
from kubedrill.drill.faults.model import ClusterUndo, Fault, Target
from kubedrill.drill.faults.undo.journal import Entry, Journal
from kubedrill.drill.judge import recoveries
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.findings.flaws import FLAWS_KIND
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, IN_A_ROW, LATENCY, RequestLimit
from kubedrill.drill.judge.verdict import DrillStop, Inconclusive, Unmet, UnmetPrecondition
from kubedrill.drill.probes import own_service
from kubedrill.drill.results.doubts import EVERYTHING, Doubt, DoubtKind, OmissionKind, Wait
from kubedrill.drill.results.run import Expectation, ProbeFigures, Requirement, Restored
from kubedrill.drill.run import timeouts, workload
from kubedrill.drill.run.api_endpoint import ApiEndpoint
from kubedrill.drill.run.checks import baseline
from kubedrill.drill.run.checks import dns as dns_check
from kubedrill.drill.run.controllers.demands import ControllerDemands
from kubedrill.drill.run.lab_parts import fault_block, returning
from kubedrill.drill.run.lab_parts.entering import must_be_entered
from kubedrill.drill.run.lab_parts.internals import LabInternals
from kubedrill.drill.run.lab_parts.lab_record import LabRecord
from kubedrill.drill.run.lab_parts.waiter import Waiter
from kubedrill.drill.run.moments import HEARTBEAT_SECONDS, Moments
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.probe_limits import HELLO_PROBES, ProbeLimits
from kubedrill.drill.run.recording.periods import Between, FaultPeriod, as_window
from kubedrill.drill.run.safeguards.rollbacks import Rollbacks
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.sampling.trial import SHORTEST_INTERVAL
from kubedrill.drill.run.user_services.lab_services import Services
from kubedrill.system import check_results, endings, live_line
from kubedrill.system.errors import CommandFailed, KubedrillError, NotFound, TimedOut
from kubedrill.system.shell import Result

# Seconds between two reads of `expect`, unless a drill sets another interval.
LOOKS = 0.2


class Lab:
    """The cluster under test, and everything that a drill may do with it.

    Attributes:
        now: returns seconds since the start of the run.
        api: a client of the Kubernetes API, with the administrator's permissions.
        shared: whether this is a shared cluster. A drill must then leave the pods of others alone.
        patience: how many times less often slow nodes are polled; 1 if they are not slow. For time
            limits, use `cluster.limit`.
        summary: what the drill has found out, as a sentence. It begins the verdict of a passed run.
        doubts: reasons why the run says nothing about the cluster, whatever was measured.
        record, services, controllers: for kubedrill's extensions, such as runbooks. They may change
            in any release, so no drill uses them.
        fault_nodes: the nodes on which faults act.
        spared_node: a control plane that no fault cuts off, and so runs kubectl; '' for any.
    """

    namespace = workload.NAMESPACE
    shared = False

    def __init__(
        self,
        cluster: Cluster,
        monitor: Monitor,
        journal: Journal,
        narrator: Narrator,
        now: Callable[[], float],
    ) -> None:
        self.cluster = cluster
        self.monitor = monitor
        self.now = now
        self._journal = journal
        self._narrator = narrator
        self.api: Kube = cluster.open_api(timeout=2)
        self.patience = speed.stretch_factor(cluster.slowdown)
        self._waiter = Waiter(self, narrator, self._adapt_cause)
        self.services: Services = Services(self, self._name_context)
        self.controllers = ControllerDemands()
        self.record: LabRecord = LabRecord(self, narrator)
        self.internal = LabInternals(Rollbacks(self))
        self.fault_nodes: ClusterNodes = cluster
        self.spared_node = ""
        self._set_up_entries: Sequence[Entry] = ()
        self.probe_limits = ProbeLimits(
            self, self._list_periods, self.services.never_had_pod, self.services.explain_untested
        )
        self.endpoint = ApiEndpoint(cluster)
        self.moments = Moments(self.hold, lambda: self.endpoint.swapped)
        self.summary = ""
        self._probes_meant_down: Sequence[str] = ()
        self.requirements: list[Requirement] = []
        self.doubts: list[str] = []
        self._report_slowness()

    def _report_slowness(self) -> None:
        if self.cluster.slowdown > 1:
            self.fact("nodes are slower than real hardware", f"{self.cluster.slowdown:g} times")
        slowdown = speed.clock_slowdown()
        if slowdown:
            self.fact(
                "the clock was slowed, so no figure is that of real hardware", f"{slowdown} times"
            )

    @property
    def is_judged_broken(self) -> bool:
        """Whether the drill itself has found the cluster broken, or was interrupted.

        Nothing waits for the cluster then, and its state is no reason to doubt the run.
        """
        if self.internal.is_abandoned or endings.are_waits_ended():
            return True
        kinds = (rules.CLUSTER_INTACT, FLAWS_KIND)
        return any(item.kind in kinds and not item.ok for item in self.requirements)

    @property
    def has_default_limits(self) -> bool:
        """Whether the drill's faults have limits that nobody has named."""
        return not (self.internal.only_measures or self.services.has_events)

    # The cluster

    def node(self, name: str) -> Node:
        return self.cluster.node(name)

    def workers(self) -> list[Node]:
        """Return the workers, in order."""
        return [node for node in self.cluster.nodes if node.role == "worker"]

    def control_planes(self) -> list[Node]:
        """Return the control planes, in order."""
        return [node for node in self.cluster.nodes if node.role == "control-plane"]

    def pod_nodes(self) -> list[Node]:
        """Return the nodes that take the drill's pods now: workers first, then control planes."""
        usable_names = [node.name for node in self.read(self.api.nodes) if self._takes_pods(node)]
        nodes = [*self.workers(), *self.control_planes()]
        return [node for node in nodes if node.name in usable_names]

    def _takes_pods(self, node: client.NodeSnapshot) -> bool:
        return scheduling.takes_pods(node)

    def target_nodes(self) -> list[Node]:
        """Return the `pod_nodes` that the drill may hit: on a shared cluster, only workers."""
        return self.pod_nodes()

    @property
    def has_external_etcd(self) -> bool:
        return any(node.role == "etcd" for node in self.cluster.nodes)

    def survives_without(self, node: str, *others: str) -> bool:
        """Return whether etcd keeps its quorum, and an API server is left, if these nodes stop."""
        lost = {node, *others}
        members = set(names(etcd.etcd_nodes(self.cluster.nodes)))
        if members and len(members - lost) <= len(members) / 2:
            return False
        control_planes = set(names(self.control_planes()))
        return not control_planes or not control_planes <= lost

    def kubectl(
        self, *arguments: str, stdin: str | None = None, check: bool = True, timeout: float = 90
    ) -> Result:
        """Run kubectl on a running control plane.

        With `check`, raise CommandFailed unless its exit status is 0.
        """
        planes = sorted(self.control_planes(), key=lambda node: node.name != self.spared_node)
        node = next((node for node in planes if node.state() == "running"), None)
        if node is None:
            raise NotFound("no control plane is running")
        limit = self.cluster.limit(timeout)
        return node.run(["kubectl", *arguments], stdin=stdin, check=check, timeout=limit)

    def kubectl_retrying(self, *arguments: str, stdin: str | None = None) -> Result:
        """Run kubectl, and repeat it for up to a minute while the API is busy or restarts.

        The command must be safe to run twice.
        """
        return retry.retry_until_answered(
            lambda: self.kubectl(*arguments, stdin=stdin),
            patience=self.patience,
            clock=self.cluster.clock,
        )

    def _name_context(self) -> str:
        """Return the name of the cluster's context in the user's kubeconfig."""
        return f"{kubeconfig.PREFIX}{self.cluster.spec.name}"

    def apply(self, *objects: dict[str, Any]) -> None:
        """Apply objects, by default in the drill's namespace, which the run removes at its end."""
        objects = tuple(workload.with_namespace(item) for item in objects)
        secret_objects.register(objects)
        if any(item.get("kind") == "NetworkPolicy" for item in objects):
            self.record.claims.add(DrillClaim.POD_NETWORK)
            self._probes_meant_down = HELLO_PROBES
        slowdown = self.cluster.slowdown
        tuned_objects = [workload.tune_for_slow_nodes(item, slowdown) for item in objects]
        manifest = workload.manifest(*tuned_objects)
        try:
            self.kubectl_retrying(*slow_nodes.apply_arguments(slowdown), "-f", "-", stdin=manifest)
        except CommandFailed as error:
            # If another Service has the fixed node port, let the API choose one, and try again.
            if refusals.PORT_TAKEN in error.output:
                without_ports = workload.without_node_ports(objects)
                if without_ports != objects:
                    self.apply(*without_ports)
                    new_port = self.node_port(dns_check.SERVICE)
                    self.monitor.node_port = new_port or self.monitor.node_port
                    return
            todo = refusals.suggest_fixes(self.api, error.output, self.namespace)
            raise CommandFailed(
                error.command, error.status, error.output, error.where, todo=todo
            ) from error

    def load_image(self, image: str) -> None:
        """Load an image of Docker, or an archive, into every node. It stays there after the run."""
        self.say(f"loading {image} into every node")
        load.load(Docker(), image, self.cluster.nodes)

    def node_port(self, service: str) -> int | None:
        """Return the node port of one of the drill's Services.

        It differs from the port in the manifest if another Service had already taken that port.
        """
        path = f"/api/v1/namespaces/{self.namespace}/services"
        services = self.read(lambda: self.api.items(path))
        return workload.find_node_port(services, service)

    def in_pod(self, pod: str, command: str, *, check: bool = True) -> Result:
        """Run a shell command line in a pod of the drill's namespace."""
        return self.kubectl(
            "exec", "--namespace", self.namespace, pod, "--", "sh", "-c", command, check=check
        )

    def pods(self, name: str) -> tuple[client.PodSnapshot, ...]:
        """Return the pods with the label `app=NAME` in the drill's namespace."""
        self._waiter.awaited_workloads.add(name)
        return self.api.pods(self.namespace, f"app={name}")

    # The event log and the report

    def say(self, text: str) -> None:
        """Print a line, and keep it in the event log for the report."""
        self._narrator.step(text)

    def command(self, line: str) -> None:
        """Print the command that a person would type for the next step. This runs nothing."""
        self._narrator.step(f"$ {line}")

    def fact(self, name: str, value: object) -> None:
        """Add a named fact to the report."""
        self.record.facts[name] = str(value)

    def note(self, text: str) -> None:
        """Add a line to the event log that the verdict repeats: a fact of the result."""
        if text not in self.record.notes:
            self.record.notes.append(text)
            self._narrator.detail(text)

    def omit(self, text: str, name: str = "", kind: OmissionKind = "untested") -> None:
        """Record what the run has added, left out, skipped or shortened.

        That prevents a pass, unless its kind is exempt, or the user gives `--accept NAME`.
        """
        self.add_omission(Doubt(kind, text, name))

    def add_omission(self, omission: Doubt) -> None:
        self.record.omissions.append(replace(omission, name=omission.name or omission.kind))
        if omissions.explain_exemption(omission, set(DrillClaim)):
            self.note(omission.text)

    def target(self, chosen: Target) -> Target:
        """Log which node was chosen as a target and why, add that to the report, and return it."""
        source = f" ({chosen.why})" if chosen.why else ""
        self.record.targets[chosen.node] = f"{chosen.role}{source}"
        sentence = f"{chosen.node}: {chosen.role}"
        self._narrator.detail(f"{sentence}{source}", summary=sentence)
        return chosen

    def folded(self, summary: str) -> contextlib.AbstractContextManager[None]:
        """Print only `summary` ('' for nothing) instead of the log lines of the block.

        The report and `--verbose` still have all lines.
        """
        return self._narrator.folded(summary)

    def quietly(self) -> contextlib.AbstractContextManager[None]:
        """Leave the log lines of the block to the report and `--verbose`."""
        return self.folded("")

    # Sampling

    def watch(
        self, what: str, *, good: str = "", headers: Sequence[str] = (), host: str = ""
    ) -> str:
        """Also sample one of the user's services, and return the name of its probe.

        Call this before `baseline`.

        Args:
            what: a URL, or NAMESPACE/NAME:PORT/PATH for a Service in the cluster.
            good: the HTTP statuses that count as success, such as '200-299,401'.
            headers: each as 'NAME: VALUE'.
            host: as the flag `--host`.
        """
        is_url = "://" in what.partition("?")[0]
        parse = own_service.parse_url_flag if is_url else own_service.parse_service_flag
        return self.services.add(parse(what, good, headers, host))

    def find_watched_node(self, nodes: Sequence[str]) -> Target | None:
        """Choose the node whose loss would hurt the user's watched Services most.

        Return None if none of the nodes has a pod of these Services. With `--target`, the result is
        a node of that zone or label, and never None.

        If a drill calls this and then affects no pod of these Services, their limits are undecided.
        """
        return self.services.choose_target_node(nodes)

    def await_watched(self) -> None:
        """Wait until the watched Services have all their pods again.

        The run then measures their whole outage.
        """
        self.services.await_pods()

    def baseline(
        self,
        seconds: float,
        *,
        inside: str | None = "",
        every: float = SHORTEST_INTERVAL,
        dense: bool = False,
        node_ports: Sequence[str] = (),
    ) -> None:
        """Start the probes, and sample the healthy cluster for some seconds, before any fault.

        Args:
            inside: the node of the pod that samples from inside the cluster; '' for the last node,
                None for no pod.
            every: seconds between two requests of a probe, at least. Take more for a drill that
                keeps the host busy: requests that wait for a core look like an outage.
            dense: sample the drill's Service at that rate even on a busy host. Use it if single
                requests fail by chance: only many samples can tell bad luck from an outage.
            node_ports: the nodes at which NODE_PORT_PROBE calls hello. By default these are the
                workers, or else the control planes.
        """
        # A drill of the user's may run only its own application, but some probes call hello.
        if self.internal.is_users_drill and not baseline.read_hello_address(self):
            workload.run_hello(self, replicas=2)
        self.monitor.dense = dense
        self.monitor.node_port_hosts = list(node_ports)
        self._narrator.enter("baseline")
        self.from_now()
        with self.quietly():
            if self.internal.is_dns_moving:
                baseline.await_coredns(self)
            baseline.await_cluster(self, self.cluster)
        self.internal.before_baseline()
        if self.probe_limits.hello_linger_seconds:
            # No request may fail, but any end of a pod of CoreDNS can cost a lookup.
            self.monitor.hello_address = baseline.read_hello_address(self)
        pod_node = self._choose_pod_node(inside)
        has_probe_pod = pod_node != ""
        self._start_sampling(pod_node, every, seconds)
        if has_probe_pod:
            self._await_probes()
        began_at = self.now()
        self.hold(seconds)
        self.services.watched.record_ready_pods(self.api)
        baseline.require_probe_pods(self)
        if has_probe_pod and any(service.inside for service in self.monitor.own_services):
            self.services.require_responses()
        baseline.require_working_probes(self, self.monitor, lambda: Wait(began_at, self.now()))
        self.moments.pause(HEARTBEAT_SECONDS)

    def _choose_pod_node(self, wanted: str | None) -> str:
        """Return the node of the probe pod for the argument `inside`; '' for no such pod."""
        wants_default_node = wanted == ""
        if wants_default_node:
            pod_workers = [node for node in self.pod_nodes() if node.role == "worker"]
            candidates = pod_workers or self.workers() or self.control_planes()
            return candidates[-1].name
        return wanted or ""

    def _start_sampling(self, pod_node: str, every: float, baseline_seconds: float) -> None:
        """Start all probes, and log that. `pod_node` gets the probe pod; '' for no such pod."""
        self.monitor.recorder.services = self.services.list_selectors()
        with live_line.waiting_for("an idle host, and a first response to each probe"):
            pace = self.monitor.start(pod_node, every)
        if pace:
            self.fact("each probe is sampled", pace)
            self._narrator.detail(f"each probe is sampled {pace}")
        duration = f"for {baseline_seconds:g} s before anything is broken"
        self._narrator.detail(
            f"sampling {', '.join(self.monitor.names())} {duration}",
            summary=f"measuring {duration}",
        )

    def _await_probes(self) -> None:
        """Wait until the probe pods run. With flannel they start immediately, so nothing waits."""
        if not self.cluster.spec.has_flannel:
            baseline.await_probe_pods(self)

    # Faults

    @must_be_entered
    def fault(self, *faults: Fault, role: str = "") -> Iterator[FaultPeriod]:
        """Inject faults for the duration of a `with` block, and always undo them at its end.

        The next expectations are timed from the injection, and after the block from the undo. Only
        a fault that is wrapped in `NotUndone` stays in place after the block.

        `role` describes the target of the faults in the report: 'a worker', 'holds a Lease'.
        With `as period`, the block gives what a limit takes as `between`.
        """
        with fault_block.in_place(self, faults, role, self._journal, self._narrator) as period:
            yield period

    @must_be_entered
    def way_back(self, whole: ClusterUndo, back: Callable[[], None]) -> Iterator[None]:
        """Let the block change the whole cluster, and always call `back` at its end to undo that.

        `whole` describes the same undo for the journal, so that `kubedrill heal` can run it if this
        process is killed.
        """
        self.internal.rollbacks.require_consent(whole)
        with (
            going_back(whole, self._journal, back),
            self.internal.rollbacks.recording_losses(whole),
        ):
            yield

    def end_set_up(self) -> None:
        """Declare that what the journal holds by now only serves the measurement."""
        self._set_up_entries, _ = self._journal.read()

    def _has_lasting_fault(self) -> bool:
        entries, damaged = self._journal.read()
        return bool(damaged) or any(entry not in self._set_up_entries for entry in entries)

    # Waiting

    def change(self, text: str) -> None:
        """Log a change that the drill makes now. This runs nothing.

        The next expectations are timed from this moment.
        """
        self._narrator.step(text)
        self.from_now()

    def from_now(self) -> float:
        """Time the next expectations from now instead of from the last fault or undo.

        Return the run's time.
        """
        self._waiter.timed_from = self.now()
        return self._waiter.timed_from

    def hold(self, seconds: float) -> None:
        """Let time pass while the probes go on.

        `seconds` is multiplied by `cluster.slowdown`, since slow nodes are sampled less often.
        """
        self._waiter.hold(seconds)

    def expect[T](
        self,
        what: str,
        read: Callable[[], T],
        check: Callable[[T], object],
        *,
        within: float,
        predicted: float | None = None,
        every: float = 0.2,
    ) -> T:
        """Poll `read` until `check` accepts its result, and return that result.

        The event log gets the seconds since the last fault, undo, `change` or `from_now`.

        Args:
            what: the expected state, as the beginning of a sentence: 'the API responds'.
            read: returns the present state. An API that does not answer counts as "not yet".
            check: returns (True, why), or only a true value, once the state is as expected.
            within: the timeout, in seconds from now; more on slow nodes.
            predicted: the seconds that the wait should take in theory, timed like the measured
                ones. It is only shown beside them, and is no limit.
            every: seconds between two reads; more on slow nodes.

        Raises:
            Unmet: the check did not hold in time. The judge may still put that down to the host.
            Inconclusive: it did not, but nothing was broken yet. Before any fault, the wait ends
                early if the API refuses the awaited pods.
        """
        began_at = self.now()
        # The report has a row for each call of a drill's own.
        frame = inspect.currentframe()
        caller = frame.f_back.f_globals.get("__name__", "") if frame and frame.f_back else ""
        is_drills_own = not caller.startswith("kubedrill.")
        record = self.record.expectations if is_drills_own else []
        try:
            state = self._waiter.expect(what, read, check, within, predicted, every)
        except DrillStop as error:
            error.expected = Expectation(what, within, None)
            record.append(error.expected)
            if is_drills_own:
                self.record.survived_waits.append(
                    Doubt(DoubtKind.BROKEN, str(error), scope=EVERYTHING, wait=error.wait)
                )
            raise
        record.append(Expectation(what, within, round(self.now() - began_at, 2)))
        return state

    def _adapt_cause(self, cause: KubedrillError) -> KubedrillError:
        """Return why pods are missing, with advice that suits this kind of cluster."""
        return cause

    def assume[T](
        self, what: str, read: Callable[[], T], check: Callable[[T], object], *, within: float = 60
    ) -> T:
        """Wait for a precondition of the drill, with the arguments of `expect`.

        If it does not hold in time, the run is inconclusive instead of failed.
        """
        try:
            return self.expect(what, read, check, within=within)
        except Unmet as error:
            raise Inconclusive(str(error)) from error

    def assume_true(self, what: str, ok: object, measured: object = "") -> None:
        """Report a precondition that is already known, with the arguments of `require`.

        If it does not hold, the run ends as inconclusive.
        """
        holds, detail = check_results.describe(ok, measured)
        self._narrator.detail(f"{what}: {detail}", "say" if holds else "fail")
        if not holds:
            raise UnmetPrecondition(f"{what}: {detail}")

    def read[T](self, read: Callable[[], T], *, within: float = 30) -> T:
        """Call `read`, and retry it while the API does not respond. Raise TimedOut in the end."""
        return self.poll(read, lambda _: (True, "read"), within=within, what="a response")

    def poll[T](
        self,
        read: Callable[[], T],
        check: Callable[[T], object],
        *,
        within: float,
        what: str = "a settled cluster",
        every: float = 0.5,
    ) -> T:
        """Wait as `expect` does, but without a line in the event log. Raise TimedOut in the end."""
        return self._waiter.poll(what, read, check, within, every)

    # Requirements

    def verify(self) -> None:
        """Wait until all probes work again, stop sampling, and begin to check requirements.

        Call this once all faults are undone and all is settled.
        """
        began_at = self.now()
        down_probes: Sequence[str] = ()
        if not self.is_judged_broken:
            down_probes = self.monitor.await_proven_recoveries()
        # Probes are meant to stay down behind the drill's NetworkPolicy, or while a fault lasts.
        down_probes = [name for name in down_probes if name not in self._probes_meant_down]
        must_return = (
            bool(down_probes) and self.has_default_limits and not self._has_lasting_fault()
        )
        down_probes = returning.await_probes(self, down_probes) if must_return else ()
        self._narrator.enter("verify")
        self.monitor.stop()
        self.monitor.complete(tries_once=self.is_judged_broken)
        self.internal.has_verified = True
        returning.require_probes(self, down_probes, began_at)
        # Check the user's pods now, since the drill may restore a checkpoint next.
        self.services.watched.detect_hits(self.api)

    def require(self, text: str, ok: object, measured: object = "") -> None:
        """Require something of the run, such as 'no write is lost'.

        `ok` is a truth value, or (ok, why). `measured` is what was seen, for the report. As with
        every `require_*`, a miss counts for the verdict, but the drill goes on.
        """
        holds, detail = check_results.describe(ok, measured)
        self.record.add_requirement(Requirement(text, detail, holds))

    def has_probe(self, name: str) -> bool:
        """Return whether a probe is sampled on this kind of cluster.

        That is always so here. The subclass for shared clusters lacks some probes.
        """
        return True

    def figures(self, probe: str) -> ProbeFigures:
        """Return the figures of a probe. They are available once sampling has ended."""
        figures = self.monitor.figures(probe, self.record.windows())
        samples = self.monitor.samples()[probe]
        probe_info = self.monitor.find_probe(probe)
        return recoveries.add_to_figures(figures, probe_info, samples, self._list_periods())

    def _list_periods(self) -> list[recoveries.Period]:
        return recoveries.list_periods(
            self.record.spans, self._narrator.steps, self._narrator.phases
        )

    def require_downtime(
        self,
        probe: str,
        at_most: float,
        *,
        between: Between = None,
        when: str = "",
        by_chance: bool = False,
    ) -> None:
        """Require that a probe had no outage longer than a limit.

        Args:
            at_most: the limit in seconds; with 0, every request of the probe must have succeeded.
            between: count only outages that began, or may have begun, in this (start, end) of the
                run, such as a `FaultPeriod`; None for the whole run.
            when: describes that part, for the report; '' names its start and end.
            by_chance: single requests fail by chance, as long as some of them still go to a dead
                pod. On a busy host requests are rare, and many in a row may fail without an outage.
        """
        limit = RequestLimit(DOWNTIME, at_most, as_window(between))
        self.probe_limits.require(probe, limit, when, in_a_row=IN_A_ROW if by_chance else 0)

    def require_recovery(
        self, probe: str, at_most: float, *, between: Between = None, when: str = ""
    ) -> float:
        """Require that a probe's requests stop failing within `at_most` seconds of each fault.

        They must also stop failing before the fault's undo.

        `between` chooses the faults. Return the longest recovery in seconds; infinite if one never
        came.
        """
        return self.probe_limits.require_recovery(probe, at_most, as_window(between), when)

    def require_no_failure(self, probe: str) -> None:
        """Require that every request of a probe succeeded."""
        self.probe_limits.require(probe, RequestLimit(DOWNTIME, 0), counts_failures=True)

    def require_failures(
        self, probe: str, percent: float, *, between: Between = None, when: str = ""
    ) -> None:
        """Require that at most so many percent of a probe's requests failed.

        `between` limits when they were sent.
        """
        self.probe_limits.require(probe, RequestLimit(FAILURES, percent, as_window(between)), when)

    def require_latency(
        self, probe: str, p99: float, *, between: Between = None, when: str = ""
    ) -> None:
        """Require that 99 % of a probe's requests took at most `p99` seconds.

        Refused ones do not count.
        """
        limit = RequestLimit(LATENCY, p99, as_window(between), ignores_refusals=True)
        self.probe_limits.require(probe, limit, when)

    def require_within(
        self, text: str, began: float, ended: float, at_most: float, every: float = LOOKS
    ) -> None:
        """Require that something, such as 'the API is back', took no longer than `at_most` seconds.

        `every` is the time between two reads of the state; 0 if `ended` is exact.
        """
        check_results.require_in_order((began, ended))
        requirement = rules.within(text, ended - began, at_most, every)
        self.record.add_requirement(requirement, [(began, ended)], at_most)

    def require_never_together(self, probes: Sequence[str], what: str) -> None:
        """Require that no two of these probes had their connections refused at the same time.

        `what` names the probes' targets. Only the order of events matters, so a slow host is no
        excuse.
        """
        self.record.add_requirement(
            rules.never_together(what, [self.figures(probe) for probe in probes])
        )

    def require_writes(self, restored: Restored | None = None) -> None:
        """Require that every write which the API acknowledged to the probe is stored, in order.

        `restored` describes a restore of etcd. The writes that it has discarded are exempt.
        """
        self.record.add_requirement(rules.writes(self.monitor.writes_check(restored), restored))

    def require_linearizable(self, restored: Restored | None = None) -> None:
        """Require that the probes' reads and writes are linearizable.

        Call this last: it may have to compile the checker first.
        """
        judgement = self.monitor.linearizable(self.say, restored)
        self.record.add_requirement(rules.linearizable(judgement, restored))

    def require_seen[T](
        self, text: str, read: Callable[[], T], check: Callable[[T], object], *, within: float
    ) -> bool:
        """Wait as `expect` does, record the result as a requirement, and return whether it is met.

        Unlike after `expect`, the drill goes on in any case.
        """
        began_at = self.now()
        try:
            with live_line.showing(live_line.describe_wait(text)):
                self.poll(read, check, within=within)
        except TimedOut as error:
            requirement = Requirement(text, "; ".join(error.evidence), False)
            may_be_slowness = timeouts.ran_out_of_time(error)
            self.record.add_requirement(
                requirement, [(began_at, self.now())] if may_be_slowness else ()
            )
            return False
        self.require(text, True, f"after {self.now() - self._waiter.timed_from:.1f} s")
        return True
