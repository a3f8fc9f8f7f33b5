"""Measure the user's own services during a drill, and explain why they do not respond."""

import contextlib
import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Protocol

from kubedrill.cluster.config.node_settings import ZONE
from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.faults.model import Target
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.judge.limits import DOWNTIME, MIN_REQUESTS, RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.outages import count_failed, is_within
from kubedrill.drill.judge.services.events import DrillCrash
from kubedrill.drill.judge.services.record import OtherLimit, ServicesRecord
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes import own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.results.run import OF_APPLICATION, ProbeFigures, Requirement, Sample
from kubedrill.drill.run.observer import Observer
from kubedrill.drill.run.probe_limits import HELLO_PROBES, ProbeLimits
from kubedrill.drill.run.recording.recorder import ServiceSelector
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.user_services.diagnosis import Diagnoser, Diagnosis
from kubedrill.drill.run.user_services.watched import WatchedServices
from kubedrill.system import live_line
from kubedrill.system.errors import ClusterHint, KubedrillError, NotFound, TimedOut

# Seconds in which the probe in a pod must send its first requests.
_FIRST_REQUESTS_TIMEOUT = 30
# Seconds for which all requests must fail before a Service counts as silent: a policy may admit a
# new pod a moment late.
_SILENT_SECONDS = 4
# Seconds for which a drill waits until the user's pods are ready again.
_PODS_TIMEOUT = 120
# Seconds for which it then waits until their requests succeed again.
_REQUESTS_TIMEOUT = 60
_HELLO_PORT = 80


class _MeasuringLab(Observer, Protocol):
    """The members of `Lab` that this module uses."""

    monitor: Monitor
    now: Callable[[], float]
    probe_limits: ProbeLimits
    shared: bool

    def figures(self, probe: str) -> ProbeFigures: ...

    def note(self, text: str) -> None: ...

    def say(self, text: str) -> None: ...


class Services:
    """The services of the user's that a run samples.

    Attributes:
        watched: tracks the pods behind the Services.
        crashes: the faults so far that were not planned.
        must_be_hit: whether the run has meant to disturb pods without `choose_target_node`.
        target: the zone or label (KEY=VALUE) of the nodes to aim at; '' for any.
        declared: what an extension has told of the Services. `service_record.py` adds the rest.
        has_events: whether the extension describes what happens to them itself, event by event.
        is_data_expendable: whether the data on workers may be deleted: the run has put it there.
    """

    def __init__(self, lab: _MeasuringLab, name_context: Callable[[], str]) -> None:
        self._lab = lab
        self._name_context = name_context
        self._diagnoses: dict[str, Diagnosis] = {}
        self.watched = WatchedServices()
        self.crashes: list[DrillCrash] = []
        self.must_be_hit = False
        self.target = ""
        self.declared = ServicesRecord()
        self.has_events = False
        self.is_data_expendable = False

    def declare(self, record: ServicesRecord) -> None:
        self.declared = record

    def leave_events_to_caller(self) -> None:
        self.has_events = True

    def allow_loss_of_data(self) -> None:
        self.is_data_expendable = True

    def expect_hits(self) -> None:
        self.must_be_hit = True

    def add_other_limit(self, probe: str, limit: RequestLimit) -> None:
        """Tell of a limit of the user's that the drill requires itself."""
        other_limits = (*self.declared.other_limits, OtherLimit(probe, limit))
        self.declared = replace(self.declared, other_limits=other_limits)

    def choose_target_node(self, nodes: Sequence[str]) -> Target | None:
        """Choose the node for a fault: the one with pods of the most watched Services.

        With `target`, only nodes of that zone or label qualify, and Inconclusive is raised if there
        is none. Without it, return None if no node has such a pod.
        """
        if not self.target:
            return self.watched.choose_target_node(self._lab.api, nodes)
        candidates, role = self._select_target_nodes(nodes)
        chosen = self.watched.choose_target_node(self._lab.api, candidates)
        return chosen or Target(candidates[0], role, "--target")

    def _select_target_nodes(self, nodes: Sequence[str]) -> tuple[list[str], str]:
        """Return the nodes that match `--target`, and a phrase for them, such as 'is in zone-a'."""
        is_label = "=" in self.target
        if is_label:
            key, _, value = self.target.partition("=")
            role = f"has the label {self.target}"
        else:
            key = ZONE
            value = self.target
            role = f"is in {self.target}"
        labels = {node.name: node.labels for node in self._lab.read(self._lab.api.nodes)}
        candidates = [node for node in nodes if labels.get(node, {}).get(key) == value]
        if not candidates:
            values = {labels[node][key] for node in nodes if key in labels.get(node, ())}
            listing = ", ".join(sorted(values)) or "none"
            raise Inconclusive(f"--target: no worker {role}; their values of {key}: {listing}")
        return candidates, role

    def add(self, service: UserService, found: Object | None = None) -> str:
        """Add a service to be sampled, and return the name of its probe.

        `found` is the Service's object in the API, if the caller has already read it.
        """
        # Number the service if another one already has a probe of the same name.
        service = own_service.make_name_unique(service, self._lab.monitor.own_services)
        if service.inside:
            if not found:
                namespace, name = own_service.read_namespace_and_name(service)
                found = self._read_service(namespace, name)
            service = own_service.add_service_url(service, found)
            self.watched.add(service, found)
        else:
            own_service.require_good_response(service)
        self._lab.monitor.own_services.append(service)
        return service.probe_name

    def _read_service(self, namespace: str, name: str) -> Object | None:
        """Return a Service; None if the user may not read it."""
        result = self._lab.kubectl(
            "get", "service", name, "--namespace", namespace, "--output=json", check=False
        )
        if "(NotFound)" in result.output:
            hint = ClusterHint("see which there are: kubectl get services --all-namespaces")
            raise NotFound(f"there is no Service {namespace}/{name}", todo=[hint])
        service: Object | None = json.loads(result.stdout) if result.status == 0 else None
        return service

    def await_pods(self) -> None:
        """Wait until the watched Services have their pods, and serve again.

        The run then has the samples of their whole outage.
        """
        lab = self._lab
        began_at = lab.now()
        try:
            with live_line.waiting_for("your Services to have all their pods again"):
                lab.poll(
                    lambda: self.watched.check_pods_returned(lab.api),
                    lambda result: result,
                    within=_PODS_TIMEOUT,
                )
        except TimedOut:
            _, incomplete_services = self.watched.check_pods_returned(lab.api)
            subject = incomplete_services or "a Service"
            problem = f"{subject} had fewer ready pods at the end than before"
            text = "your Services get all their pods back"
            missed = Requirement(text, problem, False, dict(OF_APPLICATION))
            probes = {service.probe_name for service in lab.monitor.own_services}
            history = lab.monitor.recorder.read()
            pods = [pod.name for pod in history.pods if not probes.isdisjoint(pod.probes)]
            lab.record.add_requirement(missed, [(began_at, lab.now())], workloads=pods)
            return
        # If requests go on failing, the figures say so.
        with (
            contextlib.suppress(TimedOut),
            live_line.waiting_for("requests to your Services to succeed again"),
        ):
            lab.poll(
                lab.monitor.list_failing_own_probes,
                lambda failing: (not failing, ""),
                within=_REQUESTS_TIMEOUT,
            )

    def require_emptied(self, drained_nodes: Sequence[str]) -> None:
        """Require that no pod of a watched Service runs on these nodes, which a drain has emptied.

        Whoever switches such a node off loses that pod.
        """
        if self.has_events or not drained_nodes:
            return
        for service, pod in self.watched.list_pods_on(self._lab.api, drained_nodes):
            problem = (
                f"{pod['metadata']['name']} runs on the drained {pod['spec']['nodeName']}: "
                "it tolerates the taint node.kubernetes.io/unschedulable, or names its node, "
                "so switching that node off would end it"
            )
            text = f"the drain leaves no pod of {service} on its node"
            self._lab.record.add_requirement(Requirement(text, problem, False, proven=True))

    def add_final_notes(self) -> None:
        """Add the final notes, such as why a probe never got a good response.

        A Service that never had a ready pod also fails the run.
        """
        monitor = self._lab.monitor
        self.watched.detect_hits(self._lab.api)
        self._warn_of_crowding()
        has_sampled = bool(monitor.names())
        if has_sampled:
            self._note_failed_lookups()
        for probe, samples in monitor.samples().items():
            # Diagnose only probes that have enough samples, and no success among them.
            has_succeeded = any(sample.outcome == "ok" for sample in samples)
            if len(samples) < MIN_REQUESTS or has_succeeded:
                continue
            if probe not in monitor.list_pod_probe_names():
                continue
            diagnosis = self._diagnose(probe, samples[-1])  # this adds the note
            if diagnosis.is_down:
                text = f"{monitor.find_probe(probe).title}: a pod is ready"
                self._lab.record.add_requirement(
                    Requirement(text, "never", False, dict(OF_APPLICATION))
                )

    def _note_failed_lookups(self) -> None:
        """Note that DNS may be the cause, if it has failed as well as a watched Service."""
        monitor = self._lab.monitor
        samples = monitor.samples()
        lookups = samples.get("pod-dns", ())
        failed_count = count_failed(lookups)
        has_service_failed = any(
            service.inside and count_failed(samples.get(service.probe_name, ()))
            for service in monitor.own_services
        )
        if failed_count and has_service_failed:
            self._lab.note(
                f"{failed_count} of {len(lookups)} DNS lookups failed, too; your Services are "
                "called by name, so their figures include that"
            )

    def list_disturbed_probes(self) -> set[str]:
        """Return the probes of whose Services a ready pod was seen to stop, whatever the cause."""
        history = self._lab.monitor.recorder.read()
        probes: set[str] = set()
        for pod in history.pods:
            downtimes = history.list_node_downtimes(pod.node)
            was_on_dead_node = any(is_within(start, pod.ready) for start, _ in downtimes)
            if pod.ready and (pod.stopping or was_on_dead_node):
                probes.update(pod.probes)
        return probes

    def require_limit(self, probe: str, at_most: float, kind: str = "") -> None:
        """Record the requirement for a limit of `--within`. Call this after `add_final_notes`.

        Args:
            kind: what is limited, such as RECOVERY_TIME; '' for the longest outage.
        """
        if kind == RECOVERY_TIME:
            self._lab.probe_limits.require_recovery(probe, at_most)
        else:
            self._lab.probe_limits.require(probe, RequestLimit(kind or DOWNTIME, at_most))

    def explain_untested(self, probe: str) -> str:
        """Return a reason if a probe never got through to a Service that is up; otherwise ''."""
        diagnosis = self._diagnoses.get(probe)
        if diagnosis and not diagnosis.is_down and not self._has_ever_succeeded(probe):
            return "the probe never got a good response"
        return ""

    def _has_ever_succeeded(self, probe: str) -> bool:
        return any(sample.outcome == "ok" for sample in self._lab.monitor.samples()[probe])

    def never_had_pod(self, probe: str) -> bool:
        """Return whether a probe's Service was found without a ready pod, and never responded."""
        diagnosis = self._diagnoses.get(probe)
        return diagnosis is not None and diagnosis.is_down and not self._has_ever_succeeded(probe)

    def list_selectors(self) -> list[ServiceSelector]:
        """Return the Services whose pods the run records.

        These are the user's, and also the drill's and CoreDNS unless the cluster is shared.
        """
        selectors = self.watched.list_selectors()
        if not self._lab.shared:
            for probe in HELLO_PROBES:
                selectors.append(ServiceSelector(probe, self._lab.namespace, {"app": "hello"}))
            selectors.append(ServiceSelector(DNS_PROBE, "kube-system", {"k8s-app": "kube-dns"}))
        return selectors

    def warn_if_all_pods_hit(self, targets: Sequence[str]) -> None:
        """Warn of each watched Service whose pods are all on the nodes of the next fault."""
        if self.has_events or not targets:
            return
        for service, nodes in self.watched.locate_pods(self._lab.api).items():
            if nodes and set(nodes) <= set(targets):
                pods = "the only pod" if len(nodes) == 1 else f"all {len(nodes)} pods"
                places = " and ".join(sorted(set(nodes)))
                self._lab.say(f"warning: the next fault hits {pods} of {service}, on {places}")

    def _warn_of_crowding(self) -> None:
        """Warn of each watched Service whose pods are all on one node after a drain.

        Kubernetes does not spread them again by itself.
        """
        if self.has_events or not self.watched.has_drained:
            return
        for service, nodes in self.watched.locate_pods(self._lab.api).items():
            if len(nodes) > 1 and len(set(nodes)) == 1:
                pods = "both pods" if len(nodes) == 2 else f"all {len(nodes)} pods"
                self._lab.note(
                    f"the drain has left {pods} of {service} on {nodes[0]}; "
                    "restart them, or that node's failure will stop the whole Service"
                )

    def require_responses(self) -> None:
        """Raise if pods get no good response from a Service of the user's even before any fault.

        Raises:
            Unmet: the Service has no ready pod.
            Inconclusive: the Service may work for all clients except the probe pods.
        """
        services = [service for service in self._lab.monitor.own_services if service.inside]
        find_silent = partial(self._find_silent_probes, services)
        try:
            silent_probes = self._lab.poll(
                find_silent, _have_enough_samples, within=_FIRST_REQUESTS_TIMEOUT
            )
        except TimedOut:
            silent_probes = self._lab.read(find_silent)
        diagnoses = {}
        for service in services:
            samples = silent_probes.get(service.probe_name)
            if samples:
                diagnoses[service.name] = self._diagnose(service.probe_name, samples[-1])
        if not diagnoses:
            return
        message = f"before any fault, pods got no good response from {', '.join(diagnoses)}"
        if any(diagnosis.is_down for diagnosis in diagnoses.values()):
            raise Unmet(message)
        raise Inconclusive(message)

    def _find_silent_probes(self, services: Sequence[UserService]) -> dict[str, list[Sample]]:
        """Return the samples of each of these Services' probes that has had no success yet."""
        pods = self._lab.monitor.read_pod_samples()
        silent_probes = {}
        for service in services:
            samples: list[Sample] = []
            for pod in pods:
                samples += pod.probes.get(service.probe_name, ())
            if all(sample.outcome != "ok" for sample in samples):
                silent_probes[service.probe_name] = samples
        return silent_probes

    def _diagnose(self, probe: str, newest: Sample) -> Diagnosis:
        """Return why a probe that runs in a pod has never succeeded. Note the reason once."""
        if probe not in self._diagnoses:
            name, diagnosis = self._find_cause(probe, newest)
            self._lab.note(
                f"{name} gave the probe pods no good response ({newest.detail}): {diagnosis.reason}"
            )
            self._diagnoses[probe] = diagnosis
        return self._diagnoses[probe]

    def _find_cause(self, probe: str, newest: Sample) -> tuple[str, Diagnosis]:
        """Return the name of a probe's target, and why its requests fail as the newest did."""
        lab = self._lab
        diagnoser = Diagnoser(lab.api, self._name_context())
        for service in lab.monitor.own_services:
            if service.probe_name == probe:
                service_object = self.watched.get_service_object(probe)
                port = own_service.choose_port(service, service_object)
                return service.name, diagnoser.diagnose_service(service_object, port, newest)
        # The built-in probes of the pod: `pod-service` calls `hello`, and the other one queries
        # DNS.
        if probe == "pod-service":
            return f"{lab.namespace}/hello", self._diagnose_hello(diagnoser, newest)
        reason = diagnoser.explain_egress() or "the cluster's domain may not be cluster.local"
        return "DNS", Diagnosis(reason)

    def _diagnose_hello(self, diagnoser: Diagnoser, newest: Sample) -> Diagnosis:
        try:
            hello = self._read_service(self._lab.namespace, "hello")
            diagnosis = diagnoser.diagnose_service(hello, _HELLO_PORT, newest)
        except KubedrillError as error:
            return Diagnosis(error.what)
        # A Service that is down fails the run, but a problem of `hello` says nothing about the
        # user's Services.
        return replace(diagnosis, is_down=False)


def _have_enough_samples(silent_probes: dict[str, list[Sample]]) -> tuple[bool, str]:
    """Return whether each probe has failed for long enough to count as silent."""
    are_enough = all(
        samples and samples[-1].end - samples[0].start >= _SILENT_SECONDS
        for samples in silent_probes.values()
    )
    return are_enough, "too few requests"
