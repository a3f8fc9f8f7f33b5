"""The user's own services in a run: sample them, and explain why they do not respond."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol

from kubedrill.config.node_settings import ZONE
from kubedrill.errors import KubedrillError, NotFound, TimedOut
from kubedrill.faults.model import Target
from kubedrill.judge import requirements as rules
from kubedrill.judge.limits import DOWNTIME, FEWEST, RECOVERY_TIME, RequestLimit
from kubedrill.judge.verdict import Inconclusive, Unmet
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.results.run import ProbeFigures, Requirement, Sample
from kubedrill.scenario.observer import Observer
from kubedrill.scenario.probe_limits import OF_HELLO, ProbeLimits
from kubedrill.scenario.recording.recorder import ServiceSelector
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.scenario.user_services.diagnosis import Diagnoser, Diagnosis
from kubedrill.scenario.user_services.watched import Watched
from kubedrill.system import live_line

# The probe of older images says so about services of the user's.
_OLD_PROBE = "is neither http nor dns"
# Seconds in which the probe in a pod must send its first requests, and for which all must fail
# before a Service counts as silent: a policy may admit a new pod a moment late.
_FIRST, _SILENT = 30, 4
# Seconds for which a drill waits until the user's pods are ready again.
_BACK = 120
# Seconds for which it then waits until their requests succeed again.
_SERVING = 60


class RunRecorder(Observer, Protocol):
    """The part of `Lab` that has the samples, and takes notes and requirements."""

    monitor: Monitor
    probe_limits: ProbeLimits
    shared: bool

    def context(self) -> str: ...

    def figures(self, probe: str) -> ProbeFigures: ...

    def note(self, text: str) -> None: ...

    def say(self, text: str) -> None: ...

    def add_requirement(self, one: Requirement) -> None: ...


class Services:
    """The services of the user's that a run samples.

    Attributes:
        untested: probes whose limit the run has not put to the test, each with the reason.
        target: the zone or label (KEY=VALUE) of the nodes to aim at; '' for any.
        has_table: whether a table will show which Services were not hit, so that no note has to.
        is_rehearsal: whether all data on the workers is that of an application which a rehearsal
            has installed.
    """

    def __init__(self, lab: RunRecorder) -> None:
        self._lab = lab
        self._diagnoses: dict[str, Diagnosis] = {}
        self.watched = Watched()
        self.untested: dict[str, str] = {}
        self.target = ""
        self.has_table = False
        self.is_rehearsal = False

    def aim(self, nodes: Sequence[str]) -> Target | None:
        """Do what `Lab.aim` says. Raise Inconclusive if none of the nodes is of `target`."""
        if not self.target:
            return self.watched.aim(self._lab.api, nodes)
        key, equals, value = self.target.partition("=")
        key, value, role = (
            (key, value, f"has the label {self.target}") if equals else (ZONE, key, f"is in {key}")
        )
        labels = {node.name: node.labels for node in self._lab.read(self._lab.api.nodes)}
        among = [node for node in nodes if labels.get(node, {}).get(key) == value]
        if not among:
            known = sorted({labels[node][key] for node in nodes if key in labels.get(node, ())})
            raise Inconclusive(
                f"--target: no worker {role}; their values of {key}: {', '.join(known) or 'none'}"
            )
        return self.watched.aim(self._lab.api, among) or Target(among[0], role, "--target")

    def add(self, service: OwnService, found: Object | None = None) -> str:
        """Sample a service, and return the name of its probe. `found` is its object, if known."""
        service = own_service.beside(service, self._lab.monitor.own)
        if service.inside:
            found = found or self._service(*own_service.place(service))
            service = own_service.located(service, found)
            self.watched.add(service, found)
        else:
            own_service.require_good(service)
        self._lab.monitor.own.append(service)
        return service.probe_name

    def _service(self, namespace: str, name: str) -> Object | None:
        """Return a Service; None if the user may not read it."""
        said = self._lab.kubectl(
            "get", "service", name, "--namespace", namespace, "--output=json", check=False
        )
        if "(NotFound)" in said.output:
            see = "see which there are: kubectl get services --all-namespaces"
            raise NotFound(f"there is no Service {namespace}/{name}", todo=[see])
        found: Object | None = json.loads(said.stdout) if said.status == 0 else None
        return found

    def await_pods(self) -> None:
        """Wait until the watched Services have their pods and serve again,
        so that the run has their whole outage.
        """
        try:
            with live_line.running("your Services to have all their pods again"):
                self._lab.expect_quietly(
                    lambda: self.watched.back(self._lab.api), lambda back: back, within=_BACK
                )
        except TimedOut:
            self._lab.note(
                f"{self.watched.back(self._lab.api)[1] or 'a Service'} had fewer ready pods at the "
                "end than before"
            )
            return
        # If requests go on failing, the figures say so.
        with (
            contextlib.suppress(TimedOut),
            live_line.running("requests to your Services to succeed again"),
        ):
            self._lab.expect_quietly(
                self._lab.monitor.list_own_failing,
                lambda failing: (not failing, ""),
                within=_SERVING,
            )

    def conclude(self) -> None:
        """Note what a verdict alone would hide: Services whose pods were not hit,
        and why a probe had no response.
        """
        self.watched.look(self._lab.api)
        self._warn_of_crowding()
        if self._lab.monitor.names():
            stopped_pods = [
                pod for pod in self._lab.monitor.recorder.read().pods if pod.stopping and pod.ready
            ]
            disturbed = {probe for pod in stopped_pods for probe in pod.probes}
            for text in self.watched.spared(only_unknown=self.has_table, disturbed=disturbed):
                self._lab.note(text)
        for probe, samples in self._lab.monitor.samples().items():
            never = len(samples) >= FEWEST and not any(sample.outcome == "ok" for sample in samples)
            if (
                never
                and probe in self._lab.monitor.inside_names()
                and self._diagnose(probe, samples[-1]).down
            ):
                self._lab.add_requirement(
                    Requirement(
                        f"{self._lab.monitor.find_probe(probe).title}: a pod is ready",
                        "never",
                        False,
                    )
                )

    def require_limit(self, probe: str, at_most: float, kind: str = "") -> None:
        """Require what `--within` says, after `conclude`.

        It is undecided if the run has not put it to the test.

        Args:
            kind: that of a `RequestLimit`; '' for the longest outage.
        """
        if probe in self._diagnoses and not self._diagnoses[probe].down and not self._ever(probe):
            self.untested[probe] = "the probe never got a good response"
        elif self.watched.missed(probe) and not self._lab.figures(probe).downtime:
            self.untested[probe] = rules.NOT_HIT
        if kind == RECOVERY_TIME:
            self._lab.probe_limits.require_recovery(probe, at_most)
        else:
            self._lab.probe_limits.require(probe, RequestLimit(kind or DOWNTIME, at_most))

    def _ever(self, probe: str) -> bool:
        return any(sample.outcome == "ok" for sample in self._lab.monitor.samples()[probe])

    def never_had_pod(self, probe: str) -> bool:
        """Return whether the Service of a probe was found without a ready pod,
        and never responded.
        """
        return probe in self._diagnoses and self._diagnoses[probe].down and not self._ever(probe)

    def list_selectors(self) -> list[ServiceSelector]:
        """Return the Services whose pods the run records: the user's,
        and on our clusters the drill's.
        """
        own = [ServiceSelector(probe, self._lab.namespace, {"app": "hello"}) for probe in OF_HELLO]
        return [*self.watched.list_selectors(), *([] if self._lab.shared else own)]

    def warn_before(self, targets: Sequence[str]) -> None:
        """Warn of each watched Service whose pods are all on the nodes of the next fault."""
        if self.has_table or not targets:
            return
        for service, nodes in self.watched.locate_pods(self._lab.api).items():
            if nodes and set(nodes) <= set(targets):
                pods = "the only pod" if len(nodes) == 1 else f"all {len(nodes)} pods"
                places = " and ".join(sorted(set(nodes)))
                self._lab.say(f"warning: the next fault hits {pods} of {service}, on {places}")

    def _warn_of_crowding(self) -> None:
        """Warn of each watched Service that a drain has left on one node.

        Its pods will stay there.
        """
        if self.has_table or not self.watched.has_drained:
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
            Inconclusive: it may serve others than the probe.
        """
        services = [service for service in self._lab.monitor.own if service.inside]

        def silent() -> dict[str, list[Sample]]:
            found = self._lab.monitor.heard()
            if any(_OLD_PROBE in line for pod in found for line in pod.noise):
                raise KubedrillError(
                    "the probe in the cluster's image is too old to probe your services",
                    todo=[
                        "write the new image: invoke build --image probe.tar",
                        "then load it: invoke load probe.tar",
                    ],
                )
            heard = {
                service.probe_name: [
                    sample for pod in found for sample in pod.probes.get(service.probe_name, ())
                ]
                for service in services
            }
            return {
                probe: samples
                for probe, samples in heard.items()
                if all(sample.outcome != "ok" for sample in samples)
            }

        def known(probes: dict[str, list[Sample]]) -> tuple[bool, str]:
            return all(
                service and service[-1].end - service[0].start >= _SILENT
                for service in probes.values()
            ), "too few requests"

        try:
            probes = self._lab.expect_quietly(silent, known, within=_FIRST)
        except TimedOut:
            probes = self._lab.read(silent)
        found = {
            service.name: self._diagnose(service.probe_name, probes[service.probe_name][-1])
            for service in services
            if probes.get(service.probe_name)
        }
        if found:
            error = Unmet if any(diagnosis.down for diagnosis in found.values()) else Inconclusive
            raise error(f"before any fault, pods got no good response from {', '.join(found)}")

    def _diagnose(self, probe: str, newest: Sample) -> Diagnosis:
        """Find out and note why a probe of the pods has had no good response,
        unless that is known.
        """
        if probe in self._diagnoses:
            return self._diagnoses[probe]
        search = Diagnoser(self._lab.api, self._lab.context())
        if service := next(
            (service for service in self._lab.monitor.own if service.probe_name == probe), None
        ):
            there = self.watched.found(probe)
            name, found = (
                service.name,
                search.of_service(there, own_service.port(service, there), newest.detail),
            )
        elif probe == "pod-service":
            name = f"{self._lab.namespace}/hello"
            try:
                # The drill's own Service says nothing about the user's.
                found = replace(
                    search.of_service(
                        self._service(self._lab.namespace, "hello"), 80, newest.detail
                    ),
                    down=False,
                )
            except KubedrillError as error:
                found = Diagnosis(error.what)
        else:
            name, found = (
                "DNS",
                Diagnosis(search.of_egress() or "the cluster's domain may not be cluster.local"),
            )
        self._lab.note(
            f"{name} gave the probe pods no good response ({newest.detail}): {found.why}"
        )
        self._diagnoses[probe] = found
        return found
