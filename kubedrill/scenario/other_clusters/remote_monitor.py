"""Sample a cluster that kubedrill did not create: the API from here,
a Service and DNS from pods.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.host.cpu import CpuLog
from kubedrill.kube import checks
from kubedrill.kube.client import Kube
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.kube.namespaces import PROBE_LABEL
from kubedrill.kube.network import to_yaml
from kubedrill.probes import in_pod, manifest
from kubedrill.probes.access import Access
from kubedrill.probes.base import Probe
from kubedrill.probes.pod_logs import LINGER, PodLogs
from kubedrill.remote.cluster import ForeignCluster
from kubedrill.remote.objects import adapted
from kubedrill.scenario.sampling.monitor import INTERVAL, POD, Monitor

LABEL = PROBE_LABEL
# Pods that sample, on different nodes if possible. While one is evicted, the other goes on.
_PODS = 2
# Seconds of a core that a request takes at most, if the cluster is on this host, too.
_WORK = 0.02


class RemoteMonitor(Monitor):
    """The samplers of a run on a cluster that is known by a kubeconfig alone.

    Arguments are those of `Monitor`.
    """

    namespace = manifest.NAMESPACE
    # Whether headers and URLs stand in the pods themselves, because the user may not create their
    # Secret.
    without_secret = False

    def __init__(self, cluster: ForeignCluster, *parts: Any, **named_parts: Any) -> None:
        super().__init__(cluster, *parts, **named_parts)
        # The cluster itself may run on this host, outside of containers.
        self.cores = CpuLog(self._now)
        self._foreign = cluster
        self._api = Kube(cluster.admin_conf(), timeout=10)
        self._logs = PodLogs(self._probe_pods, self._log_of, lambda: self._started + self._now())

    def start(self, inside: str, every: float = INTERVAL) -> str:
        """Start sampling. `inside` chooses no node: the scheduler does."""
        why = super().start(inside, every)
        if inside:
            self._logs.start()
        return why

    def silent_for(self, name: str) -> float:
        """Return the seconds since the last good answer on a probe.

        Pods tell that a few seconds late.
        """
        return (
            self._logs.silent_for(name) if name in self.inside_names() else super().silent_for(name)
        )

    def heard(self) -> list[in_pod.PodSamples]:
        """Return what pods have sampled so far."""
        self._logs.look()
        return self._logs.samples(self._started, self._clock)

    def _list_containers(self) -> list[str]:
        """Return none: the nodes are not kubedrill's, and Docker may be missing."""
        return []

    def _create_objects(self, pod: str = "") -> None:
        objects: list[dict[str, Any]] = [
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": manifest.READ},
                "data": {},
            }
        ]
        if pod:
            objects.append(_deployment(self._with_secret(self._list_pod_probes()), self._timeout))
        self._apply(objects)

    def _apply(self, objects: Sequence[dict[str, Any]]) -> None:
        self._kubectl(
            "apply", "-f", "-", stdin=to_yaml([adapted(item, self._foreign) for item in objects])
        )

    def _with_secret(self, probes: list[in_pod.PodProbe]) -> list[in_pod.PodProbe]:
        """Create the Secret that probes need.

        If the user may not, return probes that do without it.
        """
        try:
            if secret := in_pod.secret(probes):
                self._apply([secret])
        except CommandFailed as error:
            if "(Forbidden)" not in error.output:
                # kubectl may quote the object.
                raise KubedrillError(
                    f"the Secret {manifest.NAMESPACE}/{in_pod.SECRET} cannot be created"
                ) from None
            self.without_secret = True
            return [replace(probe, confidential=False) for probe in probes]
        return probes

    def _estimate_cpu_seconds(self, took: float) -> float:
        return min(took, _WORK)  # the rest is the way to a cluster elsewhere

    def _build_node_probes(self, api_access: Access, lists: Sequence[str]) -> list[Probe]:
        """Return no probe: the addresses of nodes may not be reachable from here."""
        return []

    def _fetch_pod_samples(self) -> list[str]:
        if set(self.inside_names()) <= set(self._recordings):
            return []
        self._logs.stop()
        try:
            found = self.heard()
        except KubedrillError as error:
            return [f"the samples of the pods could not be read: {error.what}"]
        self._keep_pod_samples(found, "a probe in a pod")
        return []

    def _explain_no_pod(self) -> str:
        try:
            found = MissingPods(
                self._api, "", (), [manifest.NAMESPACE], since=0, starting=math.inf
            ).why([POD])
            if found:
                return f": {found.what}"
            _, why = checks.pods_running(self._api.pods(manifest.NAMESPACE, f"app={LABEL}"), _PODS)
        except KubedrillError as error:
            why = error.what
        return f": {why}"

    def _probe_pods(self) -> list[str]:
        return [
            pod.name for pod in self._api.pods(manifest.NAMESPACE, f"app={LABEL}") if pod.started
        ]

    def _log_of(self, pod: str, since: str) -> str:
        newer = [f"--since-time={since}"] if since else []
        said = self._foreign.login.kubectl(
            "logs",
            pod,
            "--namespace",
            manifest.NAMESPACE,
            "--timestamps",
            *newer,
            check=False,
            timeout=30,
        )
        return "" if said.status else said.stdout


def _deployment(probes: Sequence[in_pod.PodProbe], timeout: float) -> dict[str, Any]:
    """Return the pods that sample. A drain moves them, because a controller replaces them."""
    labels = {"app": LABEL}
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": labels},
    }
    container = {
        "name": "probe",
        "command": ["/usr/local/bin/probe", *in_pod.arguments(probes, timeout)],
        **in_pod.environment(probes),
        "resources": {"requests": {"cpu": "50m"}},
        "lifecycle": {"preStop": {"exec": {"command": ["sleep", str(LINGER)]}}},
    }
    pod = {"topologySpreadConstraints": [spread], "containers": [container]}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": POD},
        "spec": {
            "replicas": _PODS,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }
