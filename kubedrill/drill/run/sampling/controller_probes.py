"""Measure API outages as controllers see them: from a pod, and not through the load balancer.

Pods reach the API through the Service default/kubernetes, so a failed control plane affects them
differently than outside clients.
"""

from collections.abc import Sequence

from kubedrill.drill.probes.api_from_pod import (
    PING_AFTER,
    PING_TIMEOUT,
    PINGING_WATCH_PROBE,
    PLAIN_WATCH_PROBE,
    READ_PROBE,
)
from kubedrill.drill.results.run import Requirement, Sample
from kubedrill.drill.run.lab import Lab, names
from kubedrill.drill.run.recording.periods import Between
from kubedrill.system.wait import CheckResult

# Seconds for a watch to find an API server that works, once it has given its connection up.
_RECONNECT_SECONDS = 5
# Seconds for which the Service default/kubernetes keeps a lost API server. The server's lease lasts
# 15 s, an election in etcd restarts that time, and the other servers remove expired leases every 10
# s (--endpoint-reconciler-type=lease). The last 7 s are for that election, and for kube-proxy.
_STALE_ENDPOINT_SECONDS = 15 + 10 + 7


class ControllerProbes:
    """Adds the three probes to a run, and judges them. Create it before `lab.baseline`.

    READ_PROBE opens new connections. PINGING_WATCH_PROBE keeps watches with HTTP/2 pings, as
    client-go does. PLAIN_WATCH_PROBE keeps watches without pings, which may stay "deaf": open, but
    without events.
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
        required_probes = [READ_PROBE, PINGING_WATCH_PROBE, PLAIN_WATCH_PROBE]
        had_earlier_fault = bool(lab.record.spans)
        if had_earlier_fault:
            # The watches without pings may be deaf permanently.
            required_probes = [PINGING_WATCH_PROBE]

        def are_open(samples: dict[str, Sequence[Sample]]) -> CheckResult:
            for probe in required_probes:
                works, detail = _check_newest_sample(samples, probe)
                # The detail of a watch's sample lists the API servers to which it is connected.
                lacks_a_server = probe != READ_PROBE and detail.split() != lab.monitor.api_servers
                if not works or lacks_a_server:
                    return False, f"{probe}: {detail}"
            return True, "all are open"

        with lab.quietly():
            lab.assume(
                "a pod watches each API server", lab.monitor.read_newest_pod_samples, are_open
            )

    def await_resumed(self, *, predicted: float | None = None) -> None:
        """Wait until all watches with pings report changes again."""
        self._lab.expect(
            "a pod's watches with pings report changes again",
            self._lab.monitor.read_newest_pod_samples,
            lambda samples: _check_newest_sample(samples, PINGING_WATCH_PROBE),
            within=self.NOTICED + 30,
            predicted=predicted,
            every=1,
        )

    def require_connections(self, *, between: Between, when: str) -> float:
        """Require that a pod's new connections stop failing in the time that the settings predict.

        Return the seconds that this took.
        """
        return self._lab.require_recovery(
            READ_PROBE, _STALE_ENDPOINT_SECONDS, between=between, when=when
        )

    def require_resumed(self, *, between: Between, when: str) -> None:
        """Require that no watch with pings was deaf for longer than its settings predict."""
        limit = self.NOTICED + _RECONNECT_SECONDS
        self._lab.require_downtime(PINGING_WATCH_PROBE, limit, between=between, when=when)

    def require_ready_workers(self) -> None:
        """Require that no worker has been NotReady since this object was created."""
        if not self._lab.workers():
            return
        unsteady_workers = []
        for name, since in self._lab.read(self._read_ready_times).items():
            is_ready = since != ""
            if not is_ready or since != self._ready_since[name]:
                unsteady_workers.append(name)
        measured = f"NotReady at some time: {', '.join(unsteady_workers) or 'none'}"
        requirement = Requirement("no worker becomes NotReady", measured, not unsteady_workers)
        # A slow API delays heartbeats.
        after_faults = [(start, self._lab.now()) for start, _ in self._lab.record.windows()]
        self._lab.record.add_requirement(requirement, after_faults)

    def explain(self, cause: str) -> None:
        """Note why pods saw another outage than clients outside.

        Also note if a watch without pings still gets no events.
        """
        explanation = f"pods reach the API through a Service, not the load balancer, and {cause}"
        self._lab.note(explanation)
        self._lab.record.background.append(explanation)
        watch_without_pings = self._lab.figures(PLAIN_WATCH_PROBE)
        outages = watch_without_pings.windows
        if not outages:
            return
        outage_start, outage_end = outages[-1]
        deaf_seconds = outage_end - outage_start
        end_of_sampling = watch_without_pings.until
        if outage_end == end_of_sampling and deaf_seconds > _RECONNECT_SECONDS:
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
