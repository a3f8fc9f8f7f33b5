"""Measure the API where controllers use it. Their connections do not pass the load balancer."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.judge import requirements
from kubedrill.probes.api_from_pod import PING_AFTER, PING_TIMEOUT, PINGING, PLAIN, READS
from kubedrill.results.run import Requirement, Sample
from kubedrill.scenario.lab import Lab, names
from kubedrill.system.wait import CheckResult

# Seconds for a watch to find an API server that works, once it has given its connection up.
_RECONNECT = 5
# Seconds for which the Service default/kubernetes keeps a lost API server. Its lease lasts 15 s, an
# election in etcd starts that time again, and the others remove expired ones every 10 s
# (--endpoint-reconciler-type=lease). The rest is for that election, and for kube-proxy.
_STILL_LISTED = 15 + 10 + 7
# So many DNS samples take longer than the timeout of any request.
_ENOUGH_DNS_SAMPLES = 20


class ControllerProbes:
    """Probes in a pod: new connections to the API, and two watches on each API server.

    One of the two checks its connection as client-go does, and the other checks nothing. Create
    this object before `lab.baseline`.
    """

    # Seconds after which a watch with pings leaves an API server that has fallen silent.
    NOTICED = PING_AFTER + PING_TIMEOUT

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._ready_since = lab.read(self._read_ready_times)
        lab.monitor.api_servers = names(lab.control_planes())

    def await_watches(self) -> None:
        """Wait until each API server has a watch with pings, so that a fault of any is noticed."""
        lab = self._lab
        if not lab.monitor.api_servers:
            return
        # After a fault, a watch without pings may be deaf for good.
        required_probes = [PINGING] if lab.spans else [READS, PINGING, PLAIN]

        def are_open(samples: dict[str, Sequence[Sample]]) -> CheckResult:
            if _is_old_probe(samples):
                return True, "this probe has no watches"
            for probe in required_probes:
                works, detail = _check_newest_sample(samples, probe)
                if not works or (probe != READS and detail.split() != lab.monitor.api_servers):
                    return False, f"{probe}: {detail}"
            return True, "all are open"

        with lab.folded(""):
            newest_samples = lab.assume(
                "a pod watches each API server", lab.monitor.newest_in_pod, are_open
            )
        if _is_old_probe(newest_samples):
            lab.monitor.api_servers = []
            lab.note("the API was not measured from pods: an older kubedrill created this cluster")

    def await_resumed(self, *, predicted: float | None = None) -> None:
        """Wait until all watches with pings report changes again."""
        if self._lab.monitor.api_servers:
            self._lab.expect(
                "a pod's watches with pings report changes again",
                self._lab.monitor.newest_in_pod,
                lambda samples: _check_newest_sample(samples, PINGING),
                within=self.NOTICED + 30,
                predicted=predicted,
                every=1,
            )

    def require_connections(self, *, between: tuple[float, float], when: str) -> float | None:
        """Require that a pod's new connections stop failing in the time that the settings predict.

        Return the seconds that this took; None if the cluster's probe cannot measure it.
        """
        if not self._lab.monitor.api_servers:
            return None
        return self._lab.require_recovery(READS, _STILL_LISTED, between=between, when=when)

    def require_resumed(self, *, between: tuple[float, float], when: str) -> None:
        """Require that no watch with pings was deaf for longer than its settings predict."""
        limit = self.NOTICED + _RECONNECT
        if self._lab.monitor.api_servers:
            self._lab.require_downtime(PINGING, limit, between=between, when=when)

    def resumed_after(self) -> float:
        """Return the seconds from the first fault until all watches with pings worked again."""
        return self._lab.figures(PINGING).recoveries[0].lasted

    def require_ready_workers(self) -> None:
        """Require that no worker has been NotReady since this object was created."""
        unsteady_workers = []
        for name, since in self._lab.read(self._read_ready_times).items():
            if not since or since != self._ready_since[name]:
                unsteady_workers.append(name)
        measured = f"NotReady at some time: {', '.join(unsteady_workers) or 'none'}"
        requirement = Requirement("no worker becomes NotReady", measured, not unsteady_workers)
        if unsteady_workers:  # a worker's heartbeats are late if the API is
            lab = self._lab
            excuses = [lab.excuse([(start, lab.now())]) for start, _ in lab.windows()]
            first_excuse = next(filter(None, excuses), None)
            requirement = requirements.with_excuse(requirement, first_excuse)
        self._lab.add_requirement(requirement)

    def explain(self, cause: str) -> None:
        """Note why pods saw another outage than clients outside, if pods have used the API.

        Also note if a watch without pings still gets no events.
        """
        if not self._lab.monitor.api_servers:
            return
        explanation = f"pods reach the API through a Service, not the load balancer, and {cause}"
        self._lab.note(explanation)
        self._lab.background.append(explanation)
        watch_without_pings = self._lab.figures(PLAIN)
        outages = watch_without_pings.windows
        outage_start, outage_end = outages[-1] if outages else (0, 0)
        deaf_seconds = outage_end - outage_start
        if outage_end == watch_without_pings.until and deaf_seconds > _RECONNECT:
            deaf = f"a watch without pings was still deaf at the end, after {deaf_seconds:.0f} s"
            self._lab.note(f"{deaf}; Go's client has pings")

    def _read_ready_times(self) -> dict[str, str]:
        """Return since when each worker is Ready; '' if it is not."""
        ready_times = dict.fromkeys(names(self._lab.workers()), "")
        for node in self._lab.api.items("/api/v1/nodes"):
            name = node["metadata"]["name"]
            for condition in node["status"].get("conditions", ()):
                is_ready = condition["type"] == "Ready" and condition["status"] == "True"
                if is_ready and name in ready_times:
                    ready_times[name] = condition["lastTransitionTime"]
        return ready_times


def _check_newest_sample(samples: dict[str, Sequence[Sample]], probe: str) -> CheckResult:
    """Return whether the newest sample of a probe is good, and its detail."""
    if probe not in samples:
        return False, "no sample yet"
    newest = samples[probe][-1]
    return newest.outcome == "ok", newest.detail


def _is_old_probe(samples: dict[str, Sequence[Sample]]) -> bool:
    """Return whether the pod's binary is too old to use the API. It takes some samples to tell."""
    return len(samples.get("pod-dns", ())) >= _ENOUGH_DNS_SAMPLES and READS not in samples
