"""Read the timers that decide how fast a cluster gets over a failure."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kubedrill.config.quantities import parse_duration
from kubedrill.kube.client import ApiUnavailable, Kube

MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"
# The components by their keys in `extraArgs`.
_COMPONENTS = {
    "apiserver": "kube-apiserver",
    "controllerManager": MANAGER,
    "scheduler": SCHEDULER,
    "etcd": "etcd",
}
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/{}/leases"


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
        etcd_timeout: a member of etcd calls an election after this silence, or up to twice as much.
        heartbeat: the interval in which a kubelet renews its node's Lease.
        node_grace: a node is NotReady after so long without a heartbeat. It is checked every
            `node_monitor`.
        toleration: by default, pods stay on an unreachable node for so long.
    """

    manager: Election = Election()
    scheduler: Election = Election()
    etcd_timeout: float = 1
    heartbeat: float = 10
    node_grace: float = 50
    node_monitor: float = 5
    toleration: float = 300

    @property
    def etcd_election(self) -> float:
        """Seconds until etcd has another leader, on average."""
        return 1.5 * self.etcd_timeout

    @property
    def not_ready(self) -> float:
        """Seconds from a node's death until it is NotReady, on average."""
        return self.node_grace - self.heartbeat / 2 + self.node_monitor / 2

    @property
    def takeover(self) -> float:
        """Seconds until both the controller manager and the scheduler have a new leader."""
        return max(self.manager.takeover, self.scheduler.takeover)

    def election_of(self, component: str) -> Election:
        """Return the election of MANAGER or SCHEDULER."""
        return self.manager if component == MANAGER else self.scheduler


def read(api: Kube, extra_args: Mapping[str, Mapping[str, Any]]) -> Timers:
    """Return the timers of the running components.

    Args:
        extra_args: stand in for components that the API does not show, such as an external etcd.
    """
    flags = _read_flags(api, extra_args)
    # A Lease also shows a duration that comes from a configuration file.
    system_leases = _list_if_allowed(api, _LEASES.format("kube-system"))
    leases = {lease["metadata"]["name"]: lease for lease in system_leases}
    node_leases = _list_if_allowed(api, _LEASES.format("kube-node-lease"), limit="1")
    node_lease = node_leases[0] if node_leases else None

    defaults = Timers()
    etcd_timeout = flags["etcd"].get("election-timeout")
    node_grace = flags[MANAGER].get("node-monitor-grace-period")
    node_monitor = flags[MANAGER].get("node-monitor-period")
    toleration = flags["kube-apiserver"].get(
        "default-unreachable-toleration-seconds", defaults.toleration
    )
    return Timers(
        manager=_read_election(flags[MANAGER], leases.get(MANAGER)),
        scheduler=_read_election(flags[SCHEDULER], leases.get(SCHEDULER)),
        etcd_timeout=_parse_seconds(etcd_timeout, "ms") or defaults.etcd_timeout,
        # A kubelet renews its Lease after a quarter of the Lease's duration.
        heartbeat=_read_lease_seconds(node_lease) / 4 or defaults.heartbeat,
        node_grace=_parse_seconds(node_grace) or defaults.node_grace,
        node_monitor=_parse_seconds(node_monitor) or defaults.node_monitor,
        toleration=_parse_seconds(toleration),
    )


def _read_flags(
    api: Kube, extra_args: Mapping[str, Mapping[str, Any]]
) -> dict[str, dict[str, Any]]:
    """Return the flags of each component. Those of its pods override `extra_args`."""
    flags = {name: dict(extra_args.get(key, {})) for key, name in _COMPONENTS.items()}
    path = "/api/v1/namespaces/kube-system/pods"
    for pod in _list_if_allowed(api, path, labelSelector="tier=control-plane"):
        for container in pod["spec"]["containers"]:
            program, *words = (container.get("command") or [""]) + (container.get("args") or [])
            component = program.rpartition("/")[2]
            if component not in flags:
                continue
            for word in words:
                name, _, value = word.lstrip("-").partition("=")
                flags[component][name] = value
    return flags


def _list_if_allowed(api: Kube, path: str, **query: Any) -> list[dict[str, Any]]:
    """Return the objects at a path; none if the API refuses, as a managed cluster may."""
    with contextlib.suppress(ApiUnavailable):
        return api.items(path, **query)
    return []


def _read_election(flags: Mapping[str, Any], lease: Mapping[str, Any] | None) -> Election:
    duration = _parse_seconds(flags.get("leader-elect-lease-duration")) or _read_lease_seconds(
        lease
    )
    retry = _parse_seconds(flags.get("leader-elect-retry-period"))
    return Election(duration or Election.lease, retry or Election.retry)


def _read_lease_seconds(lease: Mapping[str, Any] | None) -> float:
    return float(lease["spec"].get("leaseDurationSeconds") or 0) if lease else 0


def _parse_seconds(value: object, unit: str = "s") -> float:
    """Return the seconds of '1m30s', or of a number in a unit; 0 for None.

    Of a repeated flag, the last counts.
    """
    if isinstance(value, list):
        value = value[-1]
    return parse_duration(str(value), unit)
