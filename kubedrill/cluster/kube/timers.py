"""Read the timers that decide how fast a cluster gets over a failure.

Drills derive from them how long a recovery should take, also in a cluster with customized flags.
"""

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kubedrill.cluster.config.node_grace import NODE_GRACE
from kubedrill.cluster.config.quantities import parse_duration
from kubedrill.cluster.kube.client import ApiUnavailable, Kube

CONTROLLER_MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"
# {key in `extraArgs` of kubedrill's cluster configuration: name of the component}.
_COMPONENTS = {
    "apiserver": "kube-apiserver",
    "controllerManager": CONTROLLER_MANAGER,
    "scheduler": SCHEDULER,
    "etcd": "etcd",
}
_LEASES_PATH = "/apis/coordination.k8s.io/v1/namespaces/{}/leases"


@dataclass(frozen=True)
class Election:
    """A leader election: the seconds that a Lease lasts, and between attempts to take it."""

    lease: float = 15
    retry: float = 2

    @property
    def takeover(self) -> float:
        """Seconds from the holder's death until another holds the Lease."""
        return self.lease + self.retry


@dataclass(frozen=True)
class Timers:
    """The timers of a cluster, in seconds. The defaults are those of Kubernetes.

    Args:
        manager: the leader election of the controller manager.
        etcd_timeout: etcd's election timeout. A member that hears nothing from the leader starts an
            election after a random time between once and twice this value.
        heartbeat: the interval at which a kubelet renews its node's Lease.
        node_grace: the time without a heartbeat after which a node is NotReady.
        node_monitor: the interval at which the controller manager checks the heartbeats.
        toleration: how long pods stay on an unreachable node by default.
    """

    manager: Election = Election()
    scheduler: Election = Election()
    etcd_timeout: float = 1
    heartbeat: float = 10
    node_grace: float = NODE_GRACE
    node_monitor: float = 5
    toleration: float = 300

    @property
    def etcd_election(self) -> float:
        """Seconds until etcd has another leader, on average."""
        return 1.5 * self.etcd_timeout

    @property
    def not_ready(self) -> float:
        """Seconds from a node's death until it is NotReady, on average."""
        # On average, the last heartbeat was half an interval before the death, and the next check
        # comes half an interval after the grace period.
        return self.node_grace - self.heartbeat / 2 + self.node_monitor / 2

    @property
    def takeover(self) -> float:
        """Seconds until both the controller manager and the scheduler have a new leader."""
        return max(self.manager.takeover, self.scheduler.takeover)

    def election_of(self, component: str) -> Election:
        """Return the election of CONTROLLER_MANAGER or SCHEDULER."""
        return self.manager if component == CONTROLLER_MANAGER else self.scheduler


def read(api: Kube, extra_args: Mapping[str, Mapping[str, Any]]) -> Timers:
    """Return the timers of the running components.

    Args:
        extra_args: the flags from the cluster's configuration, by component. They are the fallback
            for components without a visible pod, such as an external etcd.
    """
    flags = _read_flags(api, extra_args)
    # Read the Leases too: they show the real duration even if a configuration file sets it, not a
    # flag.
    system_leases = _list_if_allowed(api, _LEASES_PATH.format("kube-system"))
    leases = {lease["metadata"]["name"]: lease for lease in system_leases}
    node_leases = _list_if_allowed(api, _LEASES_PATH.format("kube-node-lease"), limit="1")
    node_lease = node_leases[0] if node_leases else None

    defaults = Timers()
    etcd_timeout = flags["etcd"].get("election-timeout")
    node_grace = flags[CONTROLLER_MANAGER].get("node-monitor-grace-period")
    node_monitor = flags[CONTROLLER_MANAGER].get("node-monitor-period")
    toleration = flags["kube-apiserver"].get(
        "default-unreachable-toleration-seconds", defaults.toleration
    )
    # A timer that nothing sets is read as 0, and gets its default.
    return Timers(
        manager=_read_election(flags[CONTROLLER_MANAGER], leases.get(CONTROLLER_MANAGER)),
        scheduler=_read_election(flags[SCHEDULER], leases.get(SCHEDULER)),
        etcd_timeout=parse_seconds(etcd_timeout, "ms") or defaults.etcd_timeout,
        # A kubelet renews its Lease after a quarter of the Lease's duration.
        heartbeat=_read_lease_seconds(node_lease) / 4 or defaults.heartbeat,
        node_grace=parse_seconds(node_grace) or defaults.node_grace,
        node_monitor=parse_seconds(node_monitor) or defaults.node_monitor,
        toleration=parse_seconds(toleration),
    )


def _read_flags(
    api: Kube, extra_args: Mapping[str, Mapping[str, Any]]
) -> dict[str, dict[str, Any]]:
    """Return the flags of each component. Those of its pods override `extra_args`."""
    flags = {name: dict(extra_args.get(key, {})) for key, name in _COMPONENTS.items()}
    path = "/api/v1/namespaces/kube-system/pods"
    for pod in _list_if_allowed(api, path, labelSelector="tier=control-plane"):
        for container in pod["spec"]["containers"]:
            command = container.get("command") or [""]
            arguments = container.get("args") or []
            program, *words = command + arguments
            component = program.rpartition("/")[2]
            if component not in flags:
                continue
            for word in words:  # each is --NAME=VALUE
                name, _, value = word.lstrip("-").partition("=")
                flags[component][name] = value
    return flags


def _list_if_allowed(api: Kube, path: str, **query: Any) -> list[dict[str, Any]]:
    """Return the objects at a path; none if the API refuses, as a managed cluster may."""
    with contextlib.suppress(ApiUnavailable):
        return api.items(path, **query)
    return []


def _read_election(flags: Mapping[str, Any], lease: Mapping[str, Any] | None) -> Election:
    duration_flag = flags.get("leader-elect-lease-duration")
    duration = parse_seconds(duration_flag) or _read_lease_seconds(lease)
    retry = parse_seconds(flags.get("leader-elect-retry-period"))
    return Election(duration or Election.lease, retry or Election.retry)


def _read_lease_seconds(lease: Mapping[str, Any] | None) -> float:
    return float(lease["spec"].get("leaseDurationSeconds") or 0) if lease else 0


def parse_seconds(value: object, unit: str = "s") -> float:
    """Convert a duration such as '1m30s', or a bare number in `unit`, to seconds; 0 for None.

    A list holds the values of a repeated flag, of which the last one wins.
    """
    if isinstance(value, list):
        value = value[-1]
    return parse_duration(value) or parse_duration(f"{value}{unit}") or 0.0
