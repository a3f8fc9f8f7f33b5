"""Probes that call a Service: the drill's from pods, and the user's own."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import dropwhile

import yaml

from kubedrill.config.spec import DOMAIN
from kubedrill.judge.outages import is_within
from kubedrill.kube.network import to_yaml
from kubedrill.probes import api_from_pod, in_pod
from kubedrill.probes.base import Probe
from kubedrill.probes.in_pod import PodProbe, ProbePodTuning
from kubedrill.probes.own_service import KEPT, SLOW, OwnService, OwnUrl
from kubedrill.results.probe_names import NAMES
from kubedrill.results.run import OWN, ProbeInfo, Sample, Window

# Seconds after the start of a pod in which a network policy may not admit it yet.
ADMITTED = 2.0


def own_probes(services: Sequence[OwnService], interval: float) -> list[Probe]:
    """Return the probes with which this host calls services of the user's."""
    return [
        OwnUrl(_describe_probe(service, interval), service)
        for service in services
        if not service.inside
    ]


def pod_probes(
    namespace: str,
    services: Sequence[OwnService],
    interval: float,
    hello_interval: float = 0,
    domain: str = DOMAIN,
) -> list[PodProbe]:
    """Return the probes that pods sample: the Service `hello`, its DNS name, the user's services.

    Args:
        hello_interval: the interval for `hello`, if it has one of its own.
    """
    hello_interval = hello_interval or interval
    hello = ProbeInfo("pod-service", NAMES["pod-service"], hello_interval, "service", "new")
    dns = ProbeInfo("pod-dns", NAMES["pod-dns"], interval, "dns", "new")
    host = f"hello.{namespace}.svc.{domain}"
    return [
        PodProbe(hello, f"http://{host}/"),
        PodProbe(dns, f"{host}."),
        *(_build_pod_probe(service, interval) for service in services if service.inside),
    ]


def pod(
    name: str,
    node: str,
    probes: Sequence[PodProbe],
    timeout: float,
    comfort: ProbePodTuning | None = None,
) -> str:
    """Return the manifests of the objects that the probe pod needs, and then of the pod itself."""
    secret = in_pod.secret(probes)
    prerequisites = [secret] if secret else []
    if any(probe.uses_api or probe.reads_endpoints for probe in probes):
        prerequisites += api_from_pod.permissions()
    manifest = in_pod.pod_manifest(name, node, probes, timeout=timeout, comfort=comfort)
    return f"{to_yaml(prerequisites)}---\n{manifest}" if prerequisites else manifest


def as_daemon_set(manifest: str, nodes: Sequence[str]) -> str:
    """Return the manifests of `pod`, with a DaemonSet on some nodes in place of the pod.

    A pod without a controller would block a drain.
    """
    *prerequisites, single_pod = yaml.safe_load_all(manifest)
    labels = single_pod["metadata"]["labels"]
    spec = single_pod["spec"]
    del spec["nodeName"]
    terms = [
        {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        for node in nodes
    ]
    spec["affinity"] = {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}
        }
    }
    daemon_set_spec = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": spec},
    }
    daemon_set = single_pod | {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "spec": daemon_set_spec,
    }
    return to_yaml([*prerequisites, daemon_set])


def fill_gaps(
    main: Sequence[in_pod.PodSamples], standby: Sequence[in_pod.PodSamples]
) -> list[in_pod.PodSamples]:
    """Return the samples of a pod's processes, and those of a standby for the times in between.

    A process counts from its first success. Before that, its own node may still have been booting.
    """
    processes = []
    covered_windows: dict[str, list[Window]] = {}
    for process in (*main, *standby):
        new_samples = {}
        for probe, samples in process.probes.items():
            counting_samples = list(dropwhile(lambda sample: sample.outcome != "ok", samples))
            windows = covered_windows.setdefault(probe, [])
            new_samples[probe] = tuple(
                sample for sample in counting_samples if not is_within(sample.start, windows)
            )
            if counting_samples:
                windows.append((counting_samples[0].start, counting_samples[-1].start))
        processes.append(replace(process, probes=new_samples))
    return processes


def of_pod(probe: str, pod_samples: in_pod.PodSamples) -> Sequence[Sample]:
    """Return a pod's samples of a probe, without failures that are due to the pod being new.

    Nodes learn a moment late that a network policy admits a new pod. That is no outage of the
    user's Service.
    """
    samples = pod_samples.probes.get(probe, ())
    if not probe.startswith(OWN):
        return samples
    for index, sample in enumerate(samples):
        if sample.outcome == "ok":
            was_pod_new = sample.start - samples[0].start <= ADMITTED
            return samples[index:] if was_pod_new else samples
    return samples


def _build_pod_probe(service: OwnService, interval: float) -> PodProbe:
    holds_port = service.held_port is not None
    return PodProbe(
        _describe_probe(service, interval),
        service.question(),
        True,
        service.confidential,
        holds_port,
    )


def _describe_probe(service: OwnService, interval: float) -> ProbeInfo:
    if service.mode == KEPT:  # these requests come on top of those with new connections
        kept_interval = max(interval, min(2 * interval, 1))
        return ProbeInfo(service.probe_name, service.title, kept_interval, "service", "kept")
    if service.mode == SLOW:
        interval = max(interval, 1)
    return ProbeInfo(service.probe_name, service.title, interval, "service", "new")


# Name of earlier releases.
pod_lanes = pod_probes
