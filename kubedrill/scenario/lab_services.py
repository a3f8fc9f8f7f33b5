"""The methods of a `Lab` for the user's own services: sample them, aim at their pods, and explain their silence."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import replace

from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError, NotFound, TimedOut
from kubedrill.faults.model import Target
from kubedrill.kube import kubeconfig
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.results.run import Requirement, Sample
from kubedrill.scenario import requirement_rules as rules
from kubedrill.scenario.diagnosis import Diagnoser, Diagnosis
from kubedrill.scenario.lab_expectations import Expectations
from kubedrill.scenario.monitor import Monitor
from kubedrill.scenario.narrator import Narrator
from kubedrill.scenario.run_verdict import Inconclusive, Unmet
from kubedrill.scenario.watched import Watched
from kubedrill.shell import Result

# The probe of older images says so about services of the user's.
_OLD_PROBE = "is neither http nor dns"
# Seconds in which the probe in a pod must send its first requests, and for which all must fail before a Service counts
# as silent: a policy may admit a new pod a moment late.
_FIRST, _SILENT = 30, 4
# Seconds for which a drill waits until the user's pods are ready again.
_BACK = 120


class Services(Expectations):
    """The services of the user's that a run samples."""

    kubectl: Callable[..., Result]

    def __init__(self, cluster: Cluster, monitor: Monitor, narrator: Narrator, now: Callable[[], float]) -> None:
        super().__init__(cluster, monitor, narrator, now)
        self._watched = Watched()
        self._diagnoses: dict[str, Diagnosis] = {}

    def watch(self, what: str, *, good: str = "", headers: Sequence[str] = (), host: str = "") -> str:
        """Sample a service of the user's, too. Call this before `baseline`.

        Args:
            what: a URL that this computer can open, or a Service that pods ask: NAMESPACE/NAME:PORT/PATH. Without a
                path, an open connection is enough.
            good: status codes that count as good answers: '200-299,401'.
            headers: each as 'NAME: VALUE'.
            host: name in TLS and in the header Host, if it is not that of the URL.

        Returns:
            The name of the lane, for requirements.

        Raises:
            KubedrillError: the service does not exist, or does not answer well even now.
        """
        make = own_service.of_url if "://" in what.partition("?")[0] else own_service.of_service
        return self.add_service(make(what, good, headers, host))

    def add_service(self, service: OwnService) -> str:
        """Sample a service as `watch` does."""
        service = own_service.beside(service, self.monitor.own)
        if service.inside:
            found = self._service(*own_service.place(service))
            service = own_service.located(service, found)
            self._watched.add(service, found)
        else:
            own_service.require_good(service)
        self.monitor.own.append(service)
        return service.lane

    def _service(self, namespace: str, name: str) -> Object | None:
        """Return a Service; None if the user may not read it."""
        said = self.kubectl("get", "service", name, "--namespace", namespace, "--output=json", check=False)
        if "(NotFound)" in said.output:
            see = "see which there are: kubectl get services --all-namespaces"
            raise NotFound(f"there is no Service {namespace}/{name}", todo=[see])
        found: Object | None = json.loads(said.stdout) if said.status == 0 else None
        return found

    def aim(self, nodes: Sequence[str]) -> Target | None:
        """Return the one of these nodes whose loss the watched Services would feel most; None if none has their pods.

        If a drill calls this and then hits none of their pods, limits for these Services are undecided.
        """
        return self._watched.aim(self.api, nodes)

    def await_watched(self) -> None:
        """Wait until the watched Services have all their pods again, so that the run measures their whole outage."""
        try:
            self.expect_quietly(lambda: self._watched.back(self.api), lambda back: back, within=_BACK)
        except TimedOut:
            self.note(f"{self._watched.back(self.api)[1] or 'a Service'} had fewer ready pods at the end than before")

    def conclude(self) -> None:
        """Note what a verdict alone would hide: Services whose pods were not hit, and why a probe had no response."""
        self._watched.look(self.api)
        for text in self._watched.spared() if self.monitor.names() else ():
            self.note(text)
        for lane, samples in self.monitor.samples().items():
            never = len(samples) >= rules.FEWEST and not any(one.outcome == "ok" for one in samples)
            if never and lane in self.monitor.inside_names() and self._diagnose(lane, samples[-1]).down:
                self._add(Requirement(f"{self.monitor.lane(lane).title}: a pod is ready", "never", False))

    def require_limit(self, lane: str, at_most: float) -> None:
        """Require what `--within` says, after `conclude`. It is undecided if the run has not put it to the test."""
        if lane in self._diagnoses and not self._diagnoses[lane].down and not self._ever(lane):
            self._untested[lane] = "the probe never got a good response"
        elif self._watched.missed(lane) and not self.figures(lane).downtime:
            self._untested[lane] = rules.NOT_HIT
        self.require_downtime(lane, at_most)

    def _ever(self, lane: str) -> bool:
        return any(one.outcome == "ok" for one in self.monitor.samples()[lane])

    def _had_no_pod(self, one: Requirement, moments: Sequence[tuple[float, float]]) -> bool:
        lane = one.rule.get("lane", "")
        never = lane in self._diagnoses and self._diagnoses[lane].down and not self._ever(lane)
        return never or self._watched.was_down(lane, moments) or super()._had_no_pod(one, moments)

    def _hear_services(self) -> None:
        """Raise if pods get no good response from a Service of the user's even before any fault.

        Raises:
            Unmet: the Service has no ready pod.
            Inconclusive: it may serve others than the probe.
        """
        services = [one for one in self.monitor.own if one.inside]

        def silent() -> dict[str, list[Sample]]:
            found = self.monitor.heard()
            if any(_OLD_PROBE in line for one in found for line in one.noise):
                raise KubedrillError(
                    "the probe in the cluster's image is too old to ask your services",
                    todo=["write the new image: invoke build --image probe.tar", "then load it: invoke load probe.tar"],
                )
            heard = {one.lane: [each for pod in found for each in pod.lanes.get(one.lane, ())] for one in services}
            return {lane: samples for lane, samples in heard.items() if all(one.outcome != "ok" for one in samples)}

        def known(lanes: dict[str, list[Sample]]) -> tuple[bool, str]:
            return all(one and one[-1].end - one[0].start >= _SILENT for one in lanes.values()), "too few requests"

        try:
            lanes = self.expect_quietly(silent, known, within=_FIRST)
        except TimedOut:
            lanes = self.read(silent)
        found = {one.name: self._diagnose(one.lane, lanes[one.lane][-1]) for one in services if lanes.get(one.lane)}
        if found:
            error = Unmet if any(one.down for one in found.values()) else Inconclusive
            raise error(f"before any fault, pods got no good response from {', '.join(found)}")

    def _diagnose(self, lane: str, newest: Sample) -> Diagnosis:
        """Find out and note why a lane of the pods has had no good response, unless that is known."""
        if lane in self._diagnoses:
            return self._diagnoses[lane]
        search = Diagnoser(self.api, self._context())
        if service := next((one for one in self.monitor.own if one.lane == lane), None):
            there = self._watched.found(lane)
            name, found = service.name, search.of_service(there, own_service.port(service, there), newest.detail)
        elif lane == "pod-service":
            name = f"{self.namespace}/hello"
            try:
                # The drill's own Service says nothing about the user's.
                found = replace(
                    search.of_service(self._service(self.namespace, "hello"), 80, newest.detail), down=False
                )
            except KubedrillError as error:
                found = Diagnosis(error.what)
        else:
            name, found = "DNS", Diagnosis(search.of_egress() or "the cluster's domain may not be cluster.local")
        self.note(f"{name} gave the probe pods no good response ({newest.detail}): {found.why}")
        self._diagnoses[lane] = found
        return found

    def _context(self) -> str:
        """Return the name of the cluster's context in the user's kubeconfig."""
        return f"{kubeconfig.PREFIX}{self.cluster.spec.name}"
