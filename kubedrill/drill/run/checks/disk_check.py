"""Slow down etcd's disks step by step, and record which harm each delay does."""

import contextlib
import itertools
from collections.abc import Mapping, Sequence

from kubedrill.cluster.kube import client
from kubedrill.cluster.kube.components import etcd, etcd_metrics
from kubedrill.cluster.kube.components.etcd_metrics import EtcdMetrics
from kubedrill.cluster.kube.network import API_PORT
from kubedrill.drill.faults import targets
from kubedrill.drill.faults.control_plane.slow_disk import SlowDisk
from kubedrill.drill.faults.model import Fault, NotUndone
from kubedrill.drill.run.checks import baseline, disk_steps
from kubedrill.drill.run.checks.disk_steps import DiskStep
from kubedrill.drill.run.lab import Lab
from kubedrill.system import live_line, parallel
from kubedrill.system.errors import TimedOut

_MANAGER = "kube-controller-manager"
_CONFIG_MAP = "slow-disk"
# A step lasts _STEP_SECONDS plus the time of _STEP_SYNCS delayed syncs. For comparison, a leader
# gives up its Lease after 12 s at most.
_STEP_SECONDS = 3
_STEP_SYNCS = 4
# Seconds for which this check waits for one write. The regular probes give up after 1 s.
_WRITE_TIMEOUT = 15
_ENDPOINT_PING = "api-ping"
_DIRECT_PING = "api-ping-direct"


class DiskCheck:
    """Injects the delays of one run, and collects the results. Create it after `lab.baseline`.

    Attributes:
        members: the nodes of etcd's members.
        steps: the result of each `play`.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._metrics_urls = {
            node.name: etcd_metrics.find_url(node) for node in lab.control_planes()
        }
        self._servers = baseline.create_api_clients(lab, lab.cluster)
        self._admin_conf = lab.cluster.admin_conf()
        self._write_numbers = itertools.count()
        self._usual_sync_ms: dict[str, float] = {}
        # The controller manager that was last seen to hold the Lease.
        self._manager_node = ""
        self._manager_pid = ""
        self.members = list(self._metrics_urls)
        self.steps: list[DiskStep] = []
        lab.apply(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": self._config_map_metadata()}
        )

    def watch_endpoint(self) -> None:
        """Start two probes that need no etcd: one through the load balancer, and one around it.

        Comparing them distinguishes a slow cluster from a dead load balancer.
        """
        servers = [f"https://{node.address}:{API_PORT}" for node in self._lab.control_planes()]
        self._lab.monitor.add_ping(_ENDPOINT_PING, "the API's endpoint")
        self._lab.monitor.add_ping(_DIRECT_PING, "each API server in turn", servers)

    def require_endpoint(self, at_most: float) -> None:
        """Require that the load balancer was never down for more than `at_most` seconds.

        If it was, note the settings that may be the cause.
        """
        lab = self._lab
        direct_pings = lab.monitor.samples()[_DIRECT_PING]
        reachable_periods = disk_steps.list_reachable_periods(direct_pings, len(self.members))
        # While all API servers responded directly, an overloaded host is no excuse for an outage.
        lab.probe_limits.explanations_by_probe[_ENDPOINT_PING] = reachable_periods
        lab.require_downtime(_ENDPOINT_PING, at_most)
        if lab.requirements[-1].state == "not met":
            for cause in lab.endpoint.explain_slow_etcd_outage():
                lab.note(f"cause: {cause}")

    def calibrate(self) -> None:
        """Measure each member's normal sync time, with strace attached but no delay."""
        faults = [SlowDisk(member, 0) for member in self.members]
        with self._lab.quietly(), self._lab.fault(*faults, role="no delay"):
            self._usual_sync_ms = self._measure_syncs()
        slowest_ms = max(self._usual_sync_ms.values())
        self._lab.say(f"without a delay, a sync takes {slowest_ms:.0f} ms")

    def choose_leader(self) -> str:
        """Move etcd's leadership to the node of the active controller manager. Return that node.

        Otherwise, chance would decide whether the controller manager uses a slow member.
        """
        lab = self._lab
        with lab.quietly():
            lab.expect(
                "every API server is ready",
                lambda: client.list_unready_servers(self._servers),
                lambda reasons: (not reasons, "; ".join(reasons)),
                within=120,
            )
            if not self._is_manager_running():
                self._await_manager()
        node = self._manager_node

        def hand_over() -> None:
            old_leader = targets.etcd_leader(lab.cluster).node
            etcd.move_leader(lab.cluster, old_leader, node)

        if not self._read_metrics([node])[node].leads:
            # On busy cores the handover may time out, and the leader may change meanwhile.
            lab.read(hand_over, within=60)
        return node

    def play(self, where: str, members: Sequence[str], delay: int, *, healed: bool = True) -> None:
        """Delay the syncs of some members for a while, and add the result to `steps`.

        Args:
            where: the members in words, such as 'the leader'.
            delay: milliseconds.
            healed: False leaves the delay in place, for a test that the drill can fail.
        """
        lab = self._lab
        faults: list[Fault] = [SlowDisk(member, delay) for member in members]
        if not healed:
            faults = [NotUndone(fault) for fault in faults]
        role = f"{delay} ms on {where}"
        lab.moments.pause()

        before_fault = self._read_metrics(self.members)
        with lab.quietly(), lab.fault(*faults, role=role):
            at_start = self._read_metrics(members)
            with live_line.waiting_for(f"writes with {role}"):
                seconds = lab.cluster.limit(_STEP_SECONDS) + _STEP_SYNCS * delay / 1000
                slowest_write, unready_count = self._write_and_watch_servers(seconds)
            at_end = self._read_metrics(members)
        after_undo = self._read_metrics(self.members)
        self._confirm_delay(role, delay, at_start, at_end)

        step = DiskStep(
            where=where,
            delay=delay,
            write=slowest_write,
            leader_changes=_count_leader_changes(before_fault, after_undo),
            unready=unready_count,
            lost_lease=not self._is_manager_running(),
        )
        self.steps.append(step)
        lab.record.readings += step.list_readings()
        lab.say(f"{step}: {', '.join(step.harms) or 'nothing gave way'}")

    def await_quick_syncs(self) -> None:
        """Wait until every member's syncs take less than normal plus half the shortest delay."""
        shortest_delay = min(step.delay for step in self.steps)
        limit_ms = max(self._usual_sync_ms.values()) + shortest_delay / 2
        self._lab.expect(
            "etcd's syncs are as quick as before",
            lambda: max(self._measure_syncs().values()),
            lambda mean_ms: (mean_ms < limit_ms, f"{mean_ms:.0f} ms"),
            within=15,
        )

    def sum_up(self) -> None:
        """Write the summary: the first delay of each harm, and an alert that comes earlier."""
        self._lab.summary = f"no write was lost; {disk_steps.summarize(self.steps)}"
        self._lab.note(disk_steps.advise_alert(self.steps))

    def _confirm_delay(
        self,
        role: str,
        delay: int,
        at_start: Mapping[str, EtcdMetrics],
        at_end: Mapping[str, EtcdMetrics],
    ) -> None:
        """Report the sync times that etcd measured. If they lack the delay, the run cannot pass."""
        mean_syncs = []
        for member in at_start:
            usual_ms = self._usual_sync_ms[member]
            doubt = disk_steps.explain_unconfirmed_delay(
                delay, usual_ms, at_start[member], at_end[member]
            )
            if doubt:
                self._lab.doubts.append(f"with {role}, etcd on {member} {doubt}")
            mean_ms = at_end[member].mean_sync_since(at_start[member]) or 0
            mean_syncs.append(f"{mean_ms:.0f} ms")
        self._lab.fact(f"etcd's mean sync with {role}", ", ".join(mean_syncs))

    def _write_and_watch_servers(self, seconds: float) -> tuple[float, int]:
        """Write for some seconds, and watch the API servers meanwhile.

        Return the seconds of the slowest write, and how many API servers were not ready.
        """
        lab = self._lab
        ends_at = lab.now() + seconds

        def becomes_unready(name: str) -> bool:
            with contextlib.suppress(TimedOut):
                lab.poll(
                    lambda: client.list_unready_servers({name: self._servers[name]}),
                    lambda reasons: (bool(reasons), ""),
                    # `within` is multiplied by the nodes' slowness, which `seconds` already
                    # includes.
                    within=seconds / lab.cluster.slowdown,
                )
                return True
            return False

        write_seconds = []
        with parallel.ThreadPool(len(self._servers)) as pool:
            # The threads watch the API servers while this thread writes.
            watches = pool.start_each(becomes_unready, self._servers)
            began_at = lab.now()
            while began_at < ends_at:
                with contextlib.suppress(TimedOut):
                    lab.read(self._write, within=_WRITE_TIMEOUT)
                write_seconds.append(min(lab.now() - began_at, lab.cluster.limit(_WRITE_TIMEOUT)))
                lab.hold(0.2)
                began_at = lab.now()
            return max(write_seconds), sum(parallel.results(watches))

    def _write(self) -> None:
        """Write over a new connection, so that the load balancer chooses a server."""
        api = self._lab.cluster.open_api(_WRITE_TIMEOUT, self._admin_conf)
        data = {"number": str(next(self._write_numbers))}
        api.replace_config_map({"metadata": self._config_map_metadata(), "data": data})

    def _config_map_metadata(self) -> dict[str, str]:
        return {"name": _CONFIG_MAP, "namespace": self._lab.namespace}

    def _await_manager(self) -> None:
        """Wait until a controller manager is active, and remember its node and process."""
        lab = self._lab
        last_renewal = lab.read(lab.api.leaders).get(_MANAGER, 0)
        lab.expect(
            "a controller manager renews its Lease",
            lambda: lab.api.leaders().get(_MANAGER, 0),
            lambda renewal: (renewal > last_renewal, "no renewal yet"),
            within=120,
        )
        node = lab.read(lambda: targets.lease_holder(lab.cluster, _MANAGER)).node
        self._manager_pid = self._find_manager_pid(node)
        self._manager_node = node

    def _is_manager_running(self) -> bool:
        """Return whether the remembered controller manager still runs, and so has its Lease.

        It exits when it loses the Lease, long before the API shows another holder.
        """
        if not self._manager_pid:
            return False
        return self._find_manager_pid(self._manager_node) == self._manager_pid

    def _find_manager_pid(self, node: str) -> str:
        timeout = self._lab.cluster.limit(30)
        pidof = ["pidof", _MANAGER]
        return self._lab.node(node).run(pidof, check=False, show=False, timeout=timeout).stdout

    def _measure_syncs(self) -> dict[str, float]:
        """Return each member's mean sync over the next 2 s, in milliseconds."""
        old_metrics = self._read_metrics(self.members)
        self._lab.hold(2)
        means = {}
        for member, metrics in self._read_metrics(self.members).items():
            mean_ms = metrics.mean_sync_since(old_metrics[member])
            if mean_ms is None:
                self._lab.assume_true(f"etcd on {member} syncs", False, "not once in 2 s")
            means[member] = mean_ms or 0.0
        return means

    def _read_metrics(self, members: Sequence[str]) -> dict[str, EtcdMetrics]:
        def read_member(member: str) -> EtcdMetrics:
            node = self._lab.node(member)
            timeout = self._lab.cluster.limit(20)
            url = self._metrics_urls[member]
            return self._lab.read(lambda: etcd_metrics.read(node, url, timeout))

        return dict(zip(members, parallel.each(read_member, members), strict=True))


def _count_leader_changes(
    before: Mapping[str, EtcdMetrics], after: Mapping[str, EtcdMetrics]
) -> int:
    """Return the most leader changes that any member has seen between two readings."""
    changes = [after[member].leader_changes - before[member].leader_changes for member in after]
    return int(max(0, max(changes)))
