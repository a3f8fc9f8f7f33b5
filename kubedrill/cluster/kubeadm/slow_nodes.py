"""Timeouts and flags that keep Kubernetes working on nodes that are slower than real hardware.

Emulated VMs can be over 20 times slower, and Kubernetes' default timeouts would kill components
that only need more time. On real hardware the defaults stay, except for the periods of readiness
probes.
"""

import math
from typing import Any

from kubedrill.cluster.config import versions
from kubedrill.cluster.config.node_grace import NODE_GRACE
from kubedrill.cluster.config.quantities import parse_duration
from kubedrill.cluster.nodes import speed

# kubeadm's default for `kubernetesAPICall`, in seconds.
_API_CALL_SECONDS = 60


def _has_full_speed(slow: float) -> bool:
    return slow == 1


def kubeadm_timeouts(slow: float) -> dict[str, str]:
    """Return kubeadm's `timeouts` (v1beta4): its defaults times `slow`, but at most 25 minutes."""
    defaults = {
        "controlPlaneComponentHealthCheck": 240,
        "kubeletHealthCheck": 240,
        "kubernetesAPICall": _API_CALL_SECONDS,
        "etcdAPICall": 120,
        "tlsBootstrap": 300,
        "discovery": 300,
        "upgradeManifests": 300,
    }
    return {name: f"{min(1500, round(seconds * slow))}s" for name, seconds in defaults.items()}


def slowdown_from_timeout(api_call: str) -> float:
    """Return the `slow` that led to a `kubernetesAPICall` timeout, such as 17 for '1020s'.

    This reverses `kubeadm_timeouts`. Because of the cap there, a result of 25 means 25 or more.
    """
    seconds = parse_duration(api_call) or _API_CALL_SECONDS
    return round(seconds / _API_CALL_SECONDS, 1)


def etcd_flags(slow: float, members: int) -> dict[str, str]:
    """Return etcd's flags.

    A single member keeps its election timeout: it has no peers, and would only wait for itself at
    each start.
    """
    if _has_full_speed(slow):
        return {}
    # Hide warnings: etcd logs two for each operation over 100 ms, which made 2,600 lines in ten
    # minutes. Raising that threshold would need different flags for etcd 3.5 and 3.6.
    quiet_flags = {"log-level": "error"}
    if members == 1:
        return quiet_flags
    # Scale etcd's defaults: a heartbeat of 100 ms, and an election timeout of ten heartbeats.
    heartbeat = min(1000, round(100 * slow))
    return {
        **quiet_flags,
        "heartbeat-interval": str(heartbeat),
        "election-timeout": str(10 * heartbeat),
    }


def api_server_flags(slow: float) -> dict[str, str]:
    """Return the API server's flags: longer health checks of etcd, and no priority and fairness.

    For priority and fairness, the API server would create and watch thirty objects before it is
    ready.
    """
    if _has_full_speed(slow):
        return {}
    # The default of both timeouts is 2 s.
    seconds = f"{min(30, math.ceil(2 * slow))}s"
    return {
        "etcd-healthcheck-timeout": seconds,
        "etcd-readycheck-timeout": seconds,
        "enable-priority-and-fairness": "false",
    }


def election_flags(slow: float, control_planes: int) -> dict[str, str]:
    """Return the leader election flags of the controller manager and the scheduler.

    With a single control plane, election is turned off: there is no competitor, and a late renewal
    would make the process exit and its successor wait for the Lease to expire. With several, the
    default durations are stretched.
    """
    if _has_full_speed(slow):
        return {}
    if control_planes == 1:
        return {"leader-elect": "false"}
    factor = speed.stretch_factor(slow)  # `slow`, but at most 6
    return {
        "leader-elect-lease-duration": f"{round(15 * factor)}s",
        "leader-elect-renew-deadline": f"{round(10 * factor)}s",
        "leader-elect-retry-period": f"{round(2 * factor)}s",
    }


def node_grace_flag(slow: float) -> dict[str, str]:
    """Return the controller manager's flag for late heartbeats: 50 s times `slow`, up to 180 s."""
    if _has_full_speed(slow):
        return {}
    seconds = min(180, round(NODE_GRACE * slow))
    return {"node-monitor-grace-period": f"{seconds}s"}


def kubelet_fields(slow: float) -> dict[str, Any]:
    """Return fields for the KubeletConfiguration.

    The interval of heartbeats is left alone, because a failure test or the user may have set a
    short node grace period.
    """
    if _has_full_speed(slow):
        return {}
    return {
        "runtimeRequestTimeout": "15m0s",
        # Skip measuring each container's disk usage every ten seconds. Disk eviction is off anyway.
        "localStorageCapacityIsolation": False,
        "nodeStatusUpdateFrequency": "30s",
        "volumeStatsAggPeriod": "10m0s",
        # Cap the restart back-off. The controller manager exits whenever the API is not ready
        # within 10 s, which happens several times, and it should start soon once the API is ready.
        "crashLoopBackOff": {"maxContainerRestartPeriod": "20s"},
    }


def kubelet_gates(slow: float, kubernetes: str) -> dict[str, bool]:
    """Return the feature gate that the `crashLoopBackOff` field above needs before Kubernetes 1.35.

    https://kubernetes.io/docs/reference/command-line-tools-reference/feature-gates/
    """
    needs_gate = versions.number(versions.minor_of(kubernetes)) < (1, 35)
    return {"KubeletCrashLoopBackOffMax": True} if slow > 1 and needs_gate else {}


def kubelet_flags(slow: float) -> dict[str, str]:
    """Return the kubelet's flags, with which it measures the usage of each container less often."""
    return {} if _has_full_speed(slow) else {"housekeeping-interval": "60s"}


def patches(slow: float) -> dict[str, dict[str, Any]]:
    """Return kubeadm patches for the static pods: {component: strategic merge patch}.

    On real hardware, readiness is probed every 10 s instead of every second. No traffic depends on
    these probes, and they took a sixth of an idle cluster's CPU time. Startup is not delayed, since
    the kubelet also probes whenever a container starts.

    On slow nodes, the probes are made so tolerant that the kubelet does not kill slow components.
    """
    if _has_full_speed(slow):
        rare_probe = {"readinessProbe": {"periodSeconds": 10}}
        return {
            name: {"spec": {"containers": [{"name": name, **rare_probe}]}}
            for name in ("kube-apiserver", "kube-scheduler", "etcd")
        }
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd")
    return {name: {"spec": {"containers": [_patch_slow_container(name)]}} for name in names}


def _patch_slow_container(name: str) -> dict[str, Any]:
    """Return the patch of a static pod's container on a slow node."""
    # Go collects garbage a third as often, and uses more memory instead, because the processor is
    # the bottleneck.
    env = [{"name": "GOGC", "value": "300"}]
    container = {
        "name": name,
        "env": env,
        "livenessProbe": {"timeoutSeconds": 60, "periodSeconds": 30, "failureThreshold": 60},
        "startupProbe": {"timeoutSeconds": 60, "failureThreshold": 360},
    }
    if name == "kube-apiserver":
        container["readinessProbe"] = {"timeoutSeconds": 60, "periodSeconds": 15}
    else:
        # With a single thread for Go code, no idle thread wastes CPU by spinning.
        env.append({"name": "GOMAXPROCS", "value": "1"})
    return container


def apply_arguments(slow: float) -> list[str]:
    """Return the arguments for `kubectl apply`, which skip validation on slow nodes.

    For validation, the API server would have to render the OpenAPI schema of all its resources.
    """
    return ["apply"] if _has_full_speed(slow) else ["apply", "--validate=false"]


def coredns_probes(slow: float) -> dict[str, Any]:
    """Return CoreDNS's probes.

    Unless nodes are slow, readiness is probed every second, which costs nothing there.
    """
    if _has_full_speed(slow):
        return {"readinessProbe": {"periodSeconds": 1}}
    patient_probe = {"timeoutSeconds": 60, "periodSeconds": 30, "failureThreshold": 60}
    return {
        "readinessProbe": {"periodSeconds": math.ceil(slow / 2), "timeoutSeconds": 30},
        "livenessProbe": patient_probe,
    }
