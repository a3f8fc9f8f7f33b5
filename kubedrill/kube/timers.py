"""Read the timers that decide how fast a cluster gets over a failure."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kubedrill.config.quantities import parse_duration
from kubedrill.kube.client import ApiUnavailable, Kube

MANAGER, SCHEDULER = "kube-controller-manager", "kube-scheduler"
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
    """How a component's instances pass on their Lease: how long it lasts,
    and how often others try to get it.
    """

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
    flags = {name: dict(extra_args.get(key, {})) for key, name in _COMPONENTS.items()}
    for pod in _list(
        api, "/api/v1/namespaces/kube-system/pods", labelSelector="tier=control-plane"
    ):
        for container in pod["spec"]["containers"]:
            program, *words = (container.get("command") or [""]) + (container.get("args") or [])
            pairs = (word.lstrip("-").partition("=") for word in words)
            flags.get(program.rpartition("/")[2], {}).update(
                {name: value for name, _, value in pairs}
            )
    # A Lease also shows what a file of settings has chosen.
    leases = {item["metadata"]["name"]: item for item in _list(api, _LEASES.format("kube-system"))}
    of_node = next(iter(_list(api, _LEASES.format("kube-node-lease"), limit="1")), None)
    usual = Timers()
    return Timers(
        manager=_read_election(flags[MANAGER], leases.get(MANAGER)),
        scheduler=_read_election(flags[SCHEDULER], leases.get(SCHEDULER)),
        etcd_timeout=_parse(flags["etcd"].get("election-timeout"), "ms") or usual.etcd_timeout,
        heartbeat=_read_duration(of_node) / 4 or usual.heartbeat,
        node_grace=_parse(flags[MANAGER].get("node-monitor-grace-period")) or usual.node_grace,
        node_monitor=_parse(flags[MANAGER].get("node-monitor-period")) or usual.node_monitor,
        toleration=_parse(
            flags["kube-apiserver"].get("default-unreachable-toleration-seconds", usual.toleration)
        ),
    )


def _list(api: Kube, path: str, **query: Any) -> list[dict[str, Any]]:
    """A managed cluster may forbid these lists."""
    with contextlib.suppress(ApiUnavailable):
        return api.items(path, **query)
    return []


def _read_election(flags: Mapping[str, Any], lease: Mapping[str, Any] | None) -> Election:
    duration = _parse(flags.get("leader-elect-lease-duration")) or _read_duration(lease)
    return Election(
        duration or Election.lease, _parse(flags.get("leader-elect-retry-period")) or Election.retry
    )


def _read_duration(lease: Mapping[str, Any] | None) -> float:
    return float(lease["spec"].get("leaseDurationSeconds") or 0) if lease else 0


def _parse(value: object, unit: str = "s") -> float:
    """Return the seconds of '1m30s', or of a number in a unit; 0 for None.

    Of a repeated flag, the last counts.
    """
    return parse_duration(str(value[-1] if isinstance(value, list) else value), unit)
