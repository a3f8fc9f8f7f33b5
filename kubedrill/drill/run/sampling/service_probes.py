"""Define the probes that call Services and DNS, and the pod that runs them inside the cluster."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import dropwhile

from kubedrill.cluster.config.spec import DOMAIN
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.drill.judge.outages import is_within
from kubedrill.drill.probes import api_from_pod, in_pod
from kubedrill.drill.probes.base import Probe
from kubedrill.drill.probes.in_pod import PodProbe, ProbePodTuning
from kubedrill.drill.probes.own_service import KEPT_MODE, SLOW_MODE, UserService, UserUrlProbe
from kubedrill.drill.results.probe_names import DISPLAY_NAMES
from kubedrill.drill.results.run import USER_PROBE_PREFIX, ProbeInfo, Sample, Window
from kubedrill.system import generated_yaml

# Seconds after the start of a pod in which a network policy may not admit it yet.
POLICY_DELAY_SECONDS = 2.0


def own_probes(services: Sequence[UserService], interval: float) -> list[Probe]:
    """Return the probes with which this host calls services of the user's."""
    return [
        UserUrlProbe(_describe_probe(service, interval), service)
        for service in services
        if not service.inside
    ]


def pod_probes(
    namespace: str,
    services: Sequence[UserService],
    interval: float,
    hello_interval: float = 0,
    domain: str = DOMAIN,
    hello_address: str = "",
) -> list[PodProbe]:
    """Return the probes that pods sample: the Service `hello`, its DNS name, the user's services.

    Args:
        hello_interval: the interval for `hello`, if it has one of its own.
        hello_address: where to call `hello`, instead of at its name.
    """
    hello_interval = hello_interval or interval
    hello = ProbeInfo("pod-service", DISPLAY_NAMES["pod-service"], hello_interval, "service", "new")
    dns = ProbeInfo("pod-dns", DISPLAY_NAMES["pod-dns"], interval, "dns", "new")
    host = f"hello.{namespace}.svc.{domain}"
    address = f"[{hello_address}]" if ":" in hello_address else hello_address
    return [
        PodProbe(hello, f"http://{address or host}/"),
        PodProbe(dns, f"{host}."),
        *(_build_pod_probe(service, interval) for service in services if service.inside),
    ]


def build_pod_manifests(
    name: str,
    node: str,
    probes: Sequence[PodProbe],
    timeout: float,
    tuning: ProbePodTuning | None = None,
) -> str:
    """Return the manifests of the objects that the probe pod needs, and then of the pod itself.

    Args:
        timeout: the seconds that each request may take.
    """
    secret = in_pod.build_secret(probes)
    prerequisites = [secret] if secret else []
    if any(probe.uses_api or probe.reads_endpoints for probe in probes):
        prerequisites += api_from_pod.build_rbac_objects()
    manifest = in_pod.pod_manifest(name, node, probes, timeout=timeout, comfort=tuning)
    return f"{to_yaml(prerequisites)}---\n{manifest}" if prerequisites else manifest


def as_daemon_set(manifest: str, nodes: Sequence[str]) -> str:
    """Replace the pod, which is the last object in a manifest, with a DaemonSet on some nodes.

    A pod without a controller would block a drain.
    """
    *prerequisites, single_pod = generated_yaml.load_all(manifest)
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
    """Return the main pod's samples, plus a standby pod's samples for the gaps between them.

    Each item holds the samples of one process; a pod gets a new process after a reboot. Samples
    before a process's first success are dropped, since its node may still have been booting.
    """
    processes = []
    # By probe: the periods that earlier processes in this loop already cover.
    covered_windows: dict[str, list[Window]] = {}
    for process in (*main, *standby):
        new_samples = {}
        for probe, samples in process.probes.items():
            samples_after_boot = list(dropwhile(lambda sample: sample.outcome != "ok", samples))
            windows = covered_windows.setdefault(probe, [])
            new_samples[probe] = tuple(
                sample for sample in samples_after_boot if not is_within(sample.start, windows)
            )
            if samples_after_boot:
                windows.append((samples_after_boot[0].start, samples_after_boot[-1].start))
        processes.append(replace(process, probes=new_samples))
    return processes


def list_counted_samples(probe: str, pod_samples: in_pod.PodSamples) -> Sequence[Sample]:
    """Return a pod's samples of a probe, without failures that are due to the pod being new.

    Nodes learn a moment late that a network policy admits a new pod. That is no outage of the
    user's Service.
    """
    samples = pod_samples.probes.get(probe, ())
    is_users_service = probe.startswith(USER_PROBE_PREFIX)
    if not is_users_service:
        return samples
    for index, sample in enumerate(samples):
        if sample.outcome == "ok":
            was_pod_new = sample.start - samples[0].start <= POLICY_DELAY_SECONDS
            return samples[index:] if was_pod_new else samples
    return samples


def _build_pod_probe(service: UserService, interval: float) -> PodProbe:
    return PodProbe(
        _describe_probe(service, interval),
        target=service.question(),
        own=True,
        confidential=service.confidential,
        reads_endpoints=service.held_port is not None,
    )


def _describe_probe(service: UserService, interval: float) -> ProbeInfo:
    """Return the description of a service's probe, with an interval that suits its mode."""
    # Requests over a kept-alive connection come on top of those over new connections. So send them
    # half as often, but do not stretch the interval beyond 1 s.
    if service.mode == KEPT_MODE:
        interval = max(interval, min(2 * interval, 1))
    # A request that takes long is sent at most once a second.
    if service.mode == SLOW_MODE:
        interval = max(interval, 1)
    return service.build_probe_info(interval)
