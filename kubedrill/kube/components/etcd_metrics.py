"""Read the Prometheus metrics of an etcd member."""

from __future__ import annotations

import re
from dataclasses import dataclass

from kubedrill.errors import NotFound
from kubedrill.kube.components import static_manifest
from kubedrill.providers.base import Node

SYNCS = "etcd_disk_wal_fsync_duration_seconds"
# In the order of the fields of EtcdMetrics.
_NAMES = (
    f"{SYNCS}_count",
    f"{SYNCS}_sum",
    "process_start_time_seconds",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_is_leader",
)


@dataclass(frozen=True)
class EtcdMetrics:
    """The counters of one member since its start."""

    syncs: float
    sync_seconds: float
    started: float
    leader_changes: float
    leads: float

    def has_restarted_since(self, earlier: EtcdMetrics) -> bool:
        """Return whether etcd has restarted. Its start time may drift a little with the clock."""
        return abs(self.started - earlier.started) > 2 or self.syncs < earlier.syncs

    def mean_sync_since(self, earlier: EtcdMetrics) -> float | None:
        """Return the mean milliseconds of the syncs in between; None if there was none."""
        if self.has_restarted_since(earlier) or self.syncs == earlier.syncs:
            return None
        return 1000 * (self.sync_seconds - earlier.sync_seconds) / (self.syncs - earlier.syncs)


def find_url(node: Node) -> str:
    """Return the URL of the metrics, or raise SettingsClash if the manifest has none."""
    return static_manifest.read(node, "etcd").health_url.removesuffix("readyz") + "metrics"


def read(node: Node, url: str, seconds: float) -> EtcdMetrics:
    """Return the metrics of a node's member, or raise CommandFailed."""
    request = ["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", str(seconds), url]
    return parse(node.run(request, show=False, timeout=seconds + 10).stdout)


def parse(text: str) -> EtcdMetrics:
    """Read Prometheus' text format, or raise NotFound if a metric is missing."""
    values = dict(re.findall(r"(?m)^(\w+) (\S+)$", text))
    if missing := [name for name in _NAMES if name not in values]:
        raise NotFound(f"etcd does not report {missing[0]}")
    return EtcdMetrics(*(float(values[name]) for name in _NAMES))
