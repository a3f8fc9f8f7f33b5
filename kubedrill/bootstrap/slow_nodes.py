"""Settings of Kubernetes for nodes that are slower than real hardware. Pure.

The usual time limits would end components that only need more time. `slow` tells how many times
slower nodes are. If it is 1, the defaults stay, except for readiness probes.
"""

from __future__ import annotations

import math
from typing import Any

from kubedrill.config import versions
from kubedrill.providers import speed

# Seconds without a heartbeat after which the controller manager marks a node NotReady (the default
# of its --node-monitor-grace-period).
NODE_GRACE = 50
# kubeadm's default for `kubernetesAPICall`, in seconds.
_API_CALL = 60


def kubeadm_timeouts(slow: float) -> dict[str, str]:
    """Return kubeadm's `timeouts` (v1beta4): its defaults times `slow`, but at most 25 minutes."""
    defaults = {
        "controlPlaneComponentHealthCheck": 240,
        "kubeletHealthCheck": 240,
        "kubernetesAPICall": _API_CALL,
        "etcdAPICall": 120,
        "tlsBootstrap": 300,
        "discovery": 300,
        "upgradeManifests": 300,
    }
    return {name: f"{min(1500, round(seconds * slow))}s" for name, seconds in defaults.items()}


def of_timeout(api_call: str) -> float:
    """Return the `slow` that led to kubeadm's timeout `kubernetesAPICall`, such as '1020s'.

    25 means 25 or more.
    """
    return round(float(api_call.removesuffix("s")) / _API_CALL, 1)


def etcd(slow: float, members: int) -> dict[str, str]:
    """Return etcd's flags.

    A single member keeps its election timeout: it has no peers, and would only wait for itself at
    each start.
    """
    if slow == 1:
        return {}
    # etcd warns of everything that takes longer than 100 ms, twice. On slow nodes that is
    # everything: 2,600 lines in ten minutes. The flags for a longer limit have other names in etcd
    # 3.5 than in 3.6.
    quiet_flags = {"log-level": "error"}
    if members == 1:
        return quiet_flags
    heartbeat = min(1000, round(100 * slow))
    return {
        **quiet_flags,
        "heartbeat-interval": str(heartbeat),
        "election-timeout": str(10 * heartbeat),
    }


def apiserver(slow: float) -> dict[str, str]:
    """Return the API server's flags: longer health checks of etcd, and no priority and fairness.

    For priority and fairness, the API server would create and watch thirty objects before it is
    ready.
    """
    if slow == 1:
        return {}
    seconds = f"{min(30, math.ceil(2 * slow))}s"
    return {
        "etcd-healthcheck-timeout": seconds,
        "etcd-readycheck-timeout": seconds,
        "enable-priority-and-fairness": "false",
    }


def elections(slow: float, control_planes: int) -> dict[str, str]:
    """Return the leader election flags of the controller manager and the scheduler.

    A single control plane has no competitors, so it needs no election. With one, a lease that is
    not renewed in time would end the process, and the next process would have to wait until the
    lease expires.
    """
    if slow == 1:
        return {}
    if control_planes == 1:
        return {"leader-elect": "false"}
    factor = speed.patience(slow)
    return {
        "leader-elect-lease-duration": f"{round(15 * factor)}s",
        "leader-elect-renew-deadline": f"{round(10 * factor)}s",
        "leader-elect-retry-period": f"{round(2 * factor)}s",
    }


def grace(slow: float) -> dict[str, str]:
    """Return the controller manager's flag for late heartbeats: 50 s times `slow`, up to 180 s."""
    if slow == 1:
        return {}
    seconds = min(180, round(NODE_GRACE * slow))
    return {"node-monitor-grace-period": f"{seconds}s"}


def kubelet(slow: float) -> dict[str, Any]:
    """Return fields of the kubelet's configuration.

    Heartbeats keep their interval: a drill or a user may set a short grace period.
    """
    if slow == 1:
        return {}
    return {
        "runtimeRequestTimeout": "15m0s",
        # Nothing is evicted here, so nobody needs the disk usage of each container every ten
        # seconds.
        "localStorageCapacityIsolation": False,
        "nodeStatusUpdateFrequency": "30s",
        "volumeStatsAggPeriod": "10m0s",
        # The controller manager ends if the API is not ready within 10 s, which happens several
        # times. When the API is ready at last, the controller manager should not have to wait long
        # for its next start.
        "crashLoopBackOff": {"maxContainerRestartPeriod": "20s"},
    }


def kubelet_gates(slow: float, kubernetes: str) -> dict[str, bool]:
    """Return the feature gates without which a kubelet refuses the fields of `kubelet`.

    Kubernetes 1.35 needs none.

    https://kubernetes.io/docs/reference/command-line-tools-reference/feature-gates/
    """
    needs_gate = versions.number(versions.minor_of(kubernetes)) < (1, 35)
    return {"KubeletCrashLoopBackOffMax": True} if slow > 1 and needs_gate else {}


def kubelet_flags(slow: float) -> dict[str, str]:
    """Return the kubelet's flags, with which it measures the usage of each container less often."""
    return {} if slow == 1 else {"housekeeping-interval": "60s"}


def patches(slow: float) -> dict[str, dict[str, Any]]:
    """Return kubeadm's patches of static pods: {target: patch}.

    kubeadm lets the kubelet ask three components each second whether they are ready. No traffic
    depends on the answer, and the questions take a sixth of the processor time of an idle cluster.
    A start is seen at once all the same, since the kubelet also asks whenever a container starts.
    On slow nodes the patches also keep the kubelet from killing components that only need more
    time.
    """
    if slow == 1:
        rare_probe = {"readinessProbe": {"periodSeconds": 10}}
        return {
            name: {"spec": {"containers": [{"name": name, **rare_probe}]}}
            for name in ("kube-apiserver", "kube-scheduler", "etcd")
        }
    probe = {"timeoutSeconds": 60, "periodSeconds": 30, "failureThreshold": 60}
    probes = {
        "livenessProbe": probe,
        "startupProbe": {"timeoutSeconds": 60, "failureThreshold": 360},
    }
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd")
    readiness = {"readinessProbe": {"timeoutSeconds": 60, "periodSeconds": 15}}
    pod_patches: dict[str, dict[str, Any]] = {}
    for name in names:
        # Go collects garbage a third as often, and uses more memory instead, because the processor
        # is the bottleneck.
        env = [{"name": "GOGC", "value": "300"}]
        container = {"name": name, "env": env, **probes}
        if name == "kube-apiserver":
            container |= readiness
        else:
            # With one thread for Go code, no idle thread looks for work.
            env.append({"name": "GOMAXPROCS", "value": "1"})
        pod_patches[name] = {"spec": {"containers": [container]}}
    return pod_patches


def apply(slow: float) -> list[str]:
    """Return kubectl's arguments for `apply`. On slow nodes it skips the check of fields.

    For that check, the API server would have to render the schema of all resources that it knows.
    """
    return ["apply"] if slow == 1 else ["apply", "--validate=false"]


def coredns(slow: float) -> dict[str, Any]:
    """Return CoreDNS's probes.

    Unless nodes are slow, readiness is probed every second, which costs nothing there.
    """
    if slow == 1:
        return {"readinessProbe": {"periodSeconds": 1}}
    patient_probe = {"timeoutSeconds": 60, "periodSeconds": 30, "failureThreshold": 60}
    return {
        "readinessProbe": {"periodSeconds": math.ceil(slow / 2), "timeoutSeconds": 30},
        "livenessProbe": patient_probe,
    }
