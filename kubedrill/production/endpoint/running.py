"""Observe the load balancer in front of the API servers while a drill runs."""

import re
from collections.abc import Callable, Sequence
from functools import cached_property
from ipaddress import IPv4Network

from kubedrill.cluster.kube.components import loadbalancer
from kubedrill.cluster.kube.network import Addresses
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.network import Partition
from kubedrill.drill.results.run import AddressHolder, FaultSpan
from kubedrill.drill.run.api_endpoint import ApiEndpoint
from kubedrill.drill.run.lab import Lab
from kubedrill.production.endpoint import causes, install, node_files, proxies, vrrp
from kubedrill.production.endpoint.directory import DEFAULT
from kubedrill.production.endpoint.faults import CutLinks
from kubedrill.production.endpoint.layout import Layout
from kubedrill.production.endpoint.mapping import BALANCER, CONTROL_PLANE, Host
from kubedrill.production.endpoint.syntax import HAPROXY, KEEPALIVED, MAIN_FILES, ConfigSource

# A line of keepalived's log with the result of a check script.
_SCRIPT_RESULT = re.compile(
    r"VRRP_Script\((?P<script>\S+)\) (?P<outcome>succeeded|failed|timed_out).*"
)


class SetUpEndpoint(ApiEndpoint):
    """An API endpoint with its configuration files: the user's, or else the cluster's own.

    `now` returns the seconds since the test began.
    """

    swapped: Layout | None = None

    def __init__(self, cluster: Cluster, now: Callable[[], float]) -> None:
        super().__init__(cluster)
        self._now = now

    @property
    def layout(self) -> Layout:
        return self.swapped or self._built_in_layout

    @property
    def floats(self) -> bool:
        return bool(self.swapped and self.swapped.floating)

    @cached_property
    def addresses(self) -> Addresses:
        return Addresses(IPv4Network(f"{self._cluster.node(BALANCER).address}/24", strict=False))

    @cached_property
    def _built_in_layout(self) -> Layout:
        """The cluster's own HAProxy, described as a set-up."""
        path = loadbalancer.CONFIG_PATH
        files = {MAIN_FILES[HAPROXY]: ConfigSource(path, self._run(BALANCER, "cat", path))}
        planes = tuple(
            key for key in self._cluster.spec.node_keys() if key.startswith(CONTROL_PLANE)
        )
        hosts = (Host(BALANCER, files, instance=None),)
        return Layout(
            DEFAULT, self.addresses, hosts, proxies.find_api_proxy(files), control_planes=planes
        )

    def list_nodes(self) -> list[str]:
        """Return the nodes that run the endpoint's programs."""
        return [self._cluster.node(host.node).name for host in self.layout.hosts]

    def list_active(self) -> list[str]:
        """Return the holders of the floating address; without one, the endpoint's first node."""
        if not self.floats:
            return self.list_nodes()[:1]
        show = ("ip", "-oneline", "address", "show", "to", f"{self.addresses.floating}/32")
        return [node for node in self.list_nodes() if self._run(node, *show)]

    def choose_control_plane(self, preferred: str) -> str:
        """Return the holder of the floating address, or else a node that gets connections."""
        if not self.swapped:  # the cluster's own HAProxy depends on no single control plane
            return preferred
        holders = [
            node for node in self.list_active() if self._cluster.node(node).role == CONTROL_PLANE
        ]
        candidates = holders or self.list_servers()
        if not candidates or preferred in candidates:
            return preferred
        return candidates[0]

    def seal(self, cut: Partition) -> Partition:
        return CutLinks(cut.node, cut.others, cut.direction) if self.floats else cut

    def explain_slow_etcd_outage(self) -> list[str]:
        return causes.explain_slow_etcd_outage(self.layout) or [causes.UNKNOWN_CAUSE]

    def list_stopped(self) -> list[tuple[Host, str]]:
        """Return each program that should run and does not, with its node."""
        stopped = []
        for host in self.layout.hosts:
            states = self._run(host.node, "systemctl", "is-active", *host.programs).split()
            for program, state in zip(host.programs, states, strict=False):
                if state in ("inactive", "failed"):
                    stopped.append((host, program))
        return stopped

    def read_log(self, host: Host, program: str) -> list[str]:
        """Return the end of a program's output, without the lines that quote a command."""
        output = self._run(host.node, "tail", "--lines=100", node_files.log_path(program))
        return [line for line in install.clean_output(output, program, host) if "`" not in line]

    def list_failing_checks(self) -> list[str]:
        """Return the last result of each of keepalived's checks that succeeds on no node."""
        failures = {}
        working_scripts = set()
        for host in self.layout.hosts:
            if not host.instance:
                continue
            log = "\n".join(self.read_log(host, KEEPALIVED))
            last_results = {result["script"]: result for result in _SCRIPT_RESULT.finditer(log)}
            for script in host.scripts:
                result = last_results.get(script.name)
                if result and result["outcome"] == "succeeded":
                    working_scripts.add(script.name)
                elif result:
                    failures[script.name] = f"{script.block.place}: {result[0]}"
        return [line for name, line in failures.items() if name not in working_scripts]

    def run_checks(self, host: Host) -> list[str]:
        """Run a node's tracked scripts once, and return their output, which keepalived discards."""
        instance = vrrp.find_api_instance(host.files, self.layout.floating[:1])
        if not instance:
            return []
        lines = []
        for script in instance.scripts:
            shell = ["env", *node_files.ENVIRONMENT, "timeout", "10", "sh"]
            argv = ["runuser", "-u", script.user, "--", *shell]
            command = script.block.read_value("script")
            result = self._cluster.node(host.node).run(argv, stdin=command, check=False, show=False)
            last_lines = install.clean_output(result.output, KEEPALIVED, host)[-3:]
            output = " | ".join(last_lines)[-300:]
            ending = f"ends with {result.status}, and prints: {output or 'nothing'}"
            lines.append(f"{script.block.locate('script')}: as {script.user}, the script {ending}")
        return lines

    def read_holders(self, faults: Sequence[FaultSpan]) -> list[AddressHolder]:
        """Return who has held the floating address so far, and keep that for the report."""
        holders = []
        nodes = self.list_nodes() if self.floats else []
        for node in nodes:
            output = self._run(node, "sh", "-c", f"cat {node_files.ADDRESS_LOG}; date +%s.%N")
            fault_times = [fault.injected for fault in faults if node in fault.nodes]
            holders += parse_holding_periods(
                node, output, self.addresses.floating, self._now(), fault_times
            )
        self.holders = sorted(holders, key=lambda holder: holder.start)
        return self.holders

    def _run(self, node: str, *argv: str) -> str:
        timeout = self._cluster.limit(30)
        return self._cluster.node(node).run(argv, check=False, show=False, timeout=timeout).stdout


def attach(lab: Lab) -> SetUpEndpoint:
    """Make the drill's endpoint one that knows its configuration files, and return it."""
    if not isinstance(lab.endpoint, SetUpEndpoint):
        lab.endpoint = SetUpEndpoint(lab.cluster, lab.now)
    return lab.endpoint


def parse_holding_periods(
    node: str, log: str, address: str, now: float, fault_times: Sequence[float]
) -> list[AddressHolder]:
    """Return the periods in which a node held an address, in seconds since the test began.

    Args:
        log: lines of "TIMESTAMP EVENT", where the event is "boot" or a line of `ip monitor
            address`. The last line is only the node's current timestamp.
        now: the test's time at that last timestamp.
        fault_times: the times at which faults were injected into the node.
    """
    *lines, node_clock = log.strip().split("\n")
    holders = []
    held_since = None
    for line in lines:
        stamp, _, event = line.partition(" ")
        if event != "boot" and f" inet {address}/" not in event:
            continue
        moment = now - (float(node_clock) - float(stamp))
        is_gained = not event.startswith(("boot", "Deleted"))
        if is_gained and held_since is None:
            held_since = moment
        elif not is_gained and held_since is not None:
            # A node that loses its power logs nothing until it boots. It lost the address at the
            # last fault before that boot.
            if event == "boot":
                earlier_faults = [at for at in fault_times if held_since <= at <= moment]
                moment = max(earlier_faults, default=moment)
            holders.append(AddressHolder(node, held_since, moment))
            held_since = None
    if held_since is not None:
        holders.append(AddressHolder(node, held_since, now))
    return holders
