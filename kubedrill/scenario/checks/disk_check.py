"""`DiskCheck`: slow the disks of etcd's members, and observe what gives way."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from kubedrill.endpoints import causes
from kubedrill.errors import TimedOut
from kubedrill.faults import targets
from kubedrill.faults.control_plane.slow_disk import SlowDisk
from kubedrill.faults.model import Fault, NotUndone
from kubedrill.kube import client
from kubedrill.kube.client import Kube
from kubedrill.kube.components import etcd, etcd_metrics
from kubedrill.kube.components.etcd_metrics import EtcdMetrics
from kubedrill.kube.network import API_PORT
from kubedrill.scenario.checks import baseline, disk_steps
from kubedrill.scenario.checks.disk_steps import DiskStep
from kubedrill.scenario.lab import Lab
from kubedrill.system import live_line

_MANAGER = "kube-controller-manager"
_WRITTEN = "slow-disk"
# A step lasts so many seconds, and so many syncs more. A Lease is given up after 12 s at most.
_SECONDS, _SYNCS = 3, 4
# Seconds for which a write is awaited. The probes give up after 1 s.
_PATIENCE = 15
_PING, _DIRECT_PING = "api-ping", "api-ping-direct"


class DiskCheck:
    """The slow disks of one run. Create it after `lab.baseline`."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._urls = {node.name: etcd_metrics.find_url(node) for node in lab.control_planes()}
        self._servers = baseline.list_servers(lab, lab.cluster)
        self._admin = lab.cluster.admin_conf()
        self._numbers = itertools.count()
        self._usual: dict[str, float] = {}
        self._manager = ("", "")
        self.members = list(self._urls)
        self.steps: list[DiskStep] = []
        lab.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": self._name_written()})

    def watch_endpoint(self) -> None:
        """Send requests that need no etcd, which tell a slow cluster from a dead endpoint."""
        servers = [f"https://{node.address}:{API_PORT}" for node in self._lab.control_planes()]
        self._lab.monitor.add_ping(_PING, "the API's endpoint")
        self._lab.monitor.add_ping(_DIRECT_PING, "each API server in turn", servers)

    def require_endpoint(self, at_most: float) -> None:
        """Limit the seconds for which the endpoint led to no API server, and name the causes."""
        lab = self._lab
        explained = disk_steps.list_reachable(
            lab.monitor.samples()[_DIRECT_PING], len(self.members)
        )
        lab.probe_limits.of_probes[_PING] = explained
        lab.require_downtime(_PING, at_most)
        if lab.requirements[-1].state == "not met":
            for cause in causes.explain_stall(lab.endpoint.layout) or [causes.UNKNOWN]:
                lab.note(f"cause: {cause}")

    def calibrate(self) -> None:
        """Measure a sync with strace, but without a delay."""
        faults = [SlowDisk(member, 0) for member in self.members]
        with self._lab.folded(""), self._lab.fault(*faults, role="no delay"):
            self._usual = self._measure_syncs()
        self._lab.say(f"without a delay, a sync takes {max(self._usual.values()):.0f} ms")

    def choose_leader(self) -> str:
        """Let etcd be led from the node of the active controller manager, and return that node.

        Otherwise chance would decide whether a slow member is the controller manager's own.
        """
        lab = self._lab
        ready = "every API server is ready"
        with lab.folded(""):
            lab.expect(ready, lambda: client.unready(self._servers), _is_empty, within=120)
            if not self._has_manager():
                self._await_manager()
        node = self._manager[0]
        if not self._read([node])[node].leads:
            # On busy cores the handover may time out, and the leader may change meanwhile.
            lab.read(
                lambda: etcd.move_leader(lab.cluster, targets.etcd_leader(lab.cluster).node, node),
                within=60,
            )
        return node

    def play(self, where: str, members: Sequence[str], delay: int, *, healed: bool = True) -> None:
        """Delay the syncs of some members for a while, and add a step."""
        lab = self._lab
        faults: list[Fault] = [SlowDisk(member, delay) for member in members]
        lab.moments.pause()
        before = self._read(self.members)
        role = f"{delay} ms on {where}"
        with lab.folded(""), lab.fault(*(faults if healed else map(NotUndone, faults)), role=role):
            first = self._read(members)
            with live_line.running(f"writes with {role}"):
                write, unready = self._observe(lab.cluster.limit(_SECONDS) + _SYNCS * delay / 1000)
            last = self._read(members)
        after = self._read(self.members)
        for member in members:
            usual = self._usual[member]
            if doubt := disk_steps.doubt_delay(delay, usual, first[member], last[member]):
                lab.doubts.append(f"with {role}, etcd on {member} {doubt}")
        means = [last[member].mean_sync_since(first[member]) or 0 for member in members]
        lab.fact(f"etcd's mean sync with {role}", ", ".join(f"{mean:.0f} ms" for mean in means))
        changes = max(after[name].leader_changes - before[name].leader_changes for name in after)
        step = DiskStep(where, delay, write, int(max(0, changes)), unready, not self._has_manager())
        self.steps.append(step)
        lab.readings += step.list_readings()
        lab.say(f"{step}: {', '.join(step.harms) or 'nothing gave way'}")

    def await_quick_syncs(self) -> None:
        """Expect that no member is left with half of the shortest delay."""
        limit = max(self._usual.values()) + min(step.delay for step in self.steps) / 2
        self._lab.expect(
            "etcd's syncs are as quick as before",
            lambda: max(self._measure_syncs().values()),
            lambda mean: (mean < limit, f"{mean:.0f} ms"),
            within=15,
        )

    def sum_up(self) -> None:
        """Let the result name the first delay of each harm, and the alert that comes before it."""
        self._lab.summary = f"no write was lost; {disk_steps.summarize(self.steps)}"
        self._lab.note(disk_steps.advise_alert(self.steps))

    def _observe(self, seconds: float) -> tuple[float, int]:
        """Return the seconds of the slowest write, and how many API servers were not ready."""
        lab = self._lab
        end = lab.now() + seconds

        def becomes_unready(name: str) -> bool:
            with contextlib.suppress(TimedOut):
                lab.expect_quietly(
                    lambda: client.unready({name: self._servers[name]}),
                    lambda reasons: (bool(reasons), ""),
                    within=seconds / lab.cluster.slow,
                )
                return True
            return False

        writes = []
        with ThreadPoolExecutor(len(self._servers)) as pool:
            unready = pool.map(becomes_unready, self._servers)
            while (began := lab.now()) < end:
                with contextlib.suppress(TimedOut):
                    lab.read(self._write, within=_PATIENCE)
                writes.append(min(lab.now() - began, lab.cluster.limit(_PATIENCE)))
                lab.hold(0.2)
            return max(writes), sum(unready)

    def _write(self) -> None:
        """Write over a new connection, so that the load balancer chooses a server."""
        api = Kube(self._admin, timeout=self._lab.cluster.limit(_PATIENCE))
        data = {"number": str(next(self._numbers))}
        api.replace_config_map({"metadata": self._name_written(), "data": data})

    def _name_written(self) -> dict[str, str]:
        return {"name": _WRITTEN, "namespace": self._lab.namespace}

    def _await_manager(self) -> None:
        lab = self._lab
        renewed = lab.read(lab.api.leaders).get(_MANAGER, 0)
        lab.expect(
            "a controller manager renews its Lease",
            lambda: lab.api.leaders().get(_MANAGER, 0),
            lambda moment: (moment > renewed, "no renewal yet"),
            within=120,
        )
        node = lab.read(lambda: targets.lease_holder(lab.cluster, _MANAGER)).node
        self._manager = (node, self._find_manager(node))

    def _has_manager(self) -> bool:
        """A controller manager exits when it loses its Lease, long before the API shows another."""
        node, process = self._manager
        return bool(process) and self._find_manager(node) == process

    def _find_manager(self, node: str) -> str:
        timeout = self._lab.cluster.limit(30)
        pidof = ["pidof", _MANAGER]
        return self._lab.node(node).run(pidof, check=False, show=False, timeout=timeout).stdout

    def _measure_syncs(self) -> dict[str, float]:
        first = self._read(self.members)
        self._lab.hold(2)
        means = {}
        for member, last in self._read(self.members).items():
            mean = last.mean_sync_since(first[member])
            if mean is None:
                self._lab.assume_true(f"etcd on {member} syncs", False, "not once in 2 s")
            means[member] = mean or 0.0
        return means

    def _read(self, members: Sequence[str]) -> dict[str, EtcdMetrics]:
        def read(member: str) -> EtcdMetrics:
            node, seconds = self._lab.node(member), self._lab.cluster.limit(20)
            return self._lab.read(lambda: etcd_metrics.read(node, self._urls[member], seconds))

        with ThreadPoolExecutor() as pool:
            return dict(zip(members, pool.map(read, members), strict=True))


def _is_empty(reasons: Sequence[str]) -> tuple[bool, str]:
    return not reasons, "; ".join(reasons)
