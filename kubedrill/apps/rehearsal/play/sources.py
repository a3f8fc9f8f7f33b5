"""Sources of measurements other than the probe pod, for the rows of a rehearsal."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Protocol

from kubedrill.cluster.kube.client import ApiUnavailable, Kube
from kubedrill.cluster.manifests.workloads import Workload
from kubedrill.drill.judge.failures import NO_POD
from kubedrill.drill.judge.services.record import TableRow
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.probes.base import Probe, ProbeResult
from kubedrill.drill.probes.sampler import RunPace, Sampler
from kubedrill.drill.results.run import ProbeInfo, Sample
from kubedrill.drill.run.lab import Lab

# Seconds between two checks of a workload. A kubelet checks readiness once a second at most.
_INTERVAL_SECONDS = 0.5


class BrokenSource(Inconclusive):
    """The probe or client of a row does not work. That says nothing about the application."""


class SampleSource(Protocol):
    """Produces the samples of one row. `probe` names and describes them."""

    probe: ProbeInfo

    def is_failing(self) -> bool:
        """Return whether the row is failing now, so that the next event has to wait."""
        ...

    def collect(self) -> Sequence[Sample]:
        """Return all samples so far. Their times are seconds since the start of the run."""
        ...

    def move(self, node: str) -> None:
        """Go on from another node without a pause, so that the present one may go down."""
        ...


class _ReadyPodProbe(Probe):
    """Reads from the API whether a workload has a ready pod."""

    def __init__(self, probe: ProbeInfo, api: Kube, workload: Workload) -> None:
        self.probe_info = probe
        self._api = api
        self._name = workload.name
        self._path = f"/apis/apps/v1/namespaces/{workload.namespace}/{workload.kind.lower()}s"

    def ask(self, timeout: float) -> ProbeResult:
        try:
            items = self._api.items(self._path, fieldSelector=f"metadata.name={self._name}")
        except ApiUnavailable as error:
            return "unknown", error.what
        if any(item.get("status", {}).get("readyReplicas") for item in items):
            return "ok", ""
        return "failed", "no pod is ready"


class _ReadyPodSource:
    """The SampleSource of a workload without a Service."""

    def __init__(self, sampler: Sampler) -> None:
        self._sampler = sampler
        self.probe = sampler.probe_info

    def is_failing(self) -> bool:
        """Return False, since each wait checks the readiness of all workloads anyway."""
        return False

    def move(self, node: str) -> None:
        """Do nothing, since this source runs on the host."""

    def collect(self) -> Sequence[Sample]:
        """Return the samples, without those for which the API did not respond."""
        samples = []
        for sample in self._sampler.samples():
            if sample.outcome != "unknown":
                samples.append(replace(sample, failure="" if sample.outcome == "ok" else NO_POD))
        return samples


@contextlib.contextmanager
def watch_ready_pods(lab: Lab, row: TableRow, workload: Workload) -> Iterator[SampleSource]:
    """Poll whether a workload has a ready pod, in the background during a `with` block."""
    interval = _INTERVAL_SECONDS * lab.cluster.slowdown
    description = ProbeInfo(
        row.probe_name,
        f"{row.name}: a pod is ready",
        interval,
        "service",
        "new",
    )
    probe = _ReadyPodProbe(description, lab.api, workload)
    sampler = Sampler(probe, RunPace(lab.now), timeout=lab.cluster.limit(2))
    sampler.start()
    try:
        yield _ReadyPodSource(sampler)
    finally:
        sampler.stop()
