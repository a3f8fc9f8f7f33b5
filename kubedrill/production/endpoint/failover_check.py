"""Inject faults into the API's load balancer one at a time, and judge how fast clients recover.

The "holder" is the node that has keepalived's floating address.
"""

import contextlib
import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from kubedrill.drill.faults.model import Fault
from kubedrill.drill.faults.node.nodes import KillNode
from kubedrill.drill.faults.node.processes import StopUnit
from kubedrill.drill.faults.pods import FreezePod
from kubedrill.drill.judge import recoveries
from kubedrill.drill.judge.findings import failovers
from kubedrill.drill.judge.findings.failovers import PROBES
from kubedrill.drill.judge.limits import RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.verdict import InterruptedWithResults, Unmet
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.run import Failover, Recovery, Requirement, Window
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.lab import Lab
from kubedrill.production.endpoint import causes, running
from kubedrill.production.endpoint.causes import Harm, SlowFailover
from kubedrill.production.endpoint.faults import CutLinks, StopApiServer
from kubedrill.system import live_line
from kubedrill.system.errors import KubedrillError, TimedOut
from kubedrill.system.terminal.console import several

# Seconds that a fault lasts at least, and at most unless the limit is longer. The kubelet restarts
# a hung API server after 80 s.
_SHORTEST_FAULT_SECONDS = 12
_LONGEST_FAULT_SECONDS = 60
# Seconds of a fault from which nothing can recover, such as the loss of the only load balancer.
_HOPELESS_FAULT_SECONDS = 3
# Seconds of a fault that the proxy's health checks cannot see. The proxy then retries the dead
# server again and again, with periods of success in between, so the fault must last longer.
_UNCHECKED_FAULT_SECONDS = 35


@dataclass(frozen=True)
class _PlayedFault:
    """A fault that was injected and undone.

    Args:
        was_holder: whether the node held the floating address when the fault began.
        is_limited: whether clients must recover in time while the fault lasts.
        span: the start and the end of the fault, in seconds of the run.
    """

    title: str
    harm: Harm
    node: str
    was_holder: bool
    is_limited: bool
    span: Window


class FailoverCheck:
    """Injects and judges the faults of one run. Create it after `lab.baseline`.

    Args:
        within: seconds that a recovery may take, unless `--within` limits it.
    """

    def __init__(self, lab: Lab, within: float) -> None:
        self._lab = lab
        self._endpoint = running.attach(lab)
        api_limit = lab.probe_limits.pop_user_limit("api-read", RECOVERY_TIME, within)
        # The seconds that each probe may take to recover.
        self._limits = dict.fromkeys(PROBES, api_limit)
        self._limits["watch"] = lab.probe_limits.pop_user_limit("watch", RECOVERY_TIME, api_limit)
        self._played_faults: list[_PlayedFault] = []
        # For each undo so far: whether the recovery from it has a time limit.
        self._is_undo_limited: list[bool] = []
        # Whether the endpoint has worked whenever no fault was in place.
        self._endpoint_works = True
        self._began_at = lab.now()

    def active_node(self) -> str:
        """Return the node through which the probes reach the API."""
        active_nodes = self._endpoint.list_active()
        if active_nodes:
            return active_nodes[0]
        return self._endpoint.list_nodes()[0]

    def active_server(self) -> str:
        """Return a control plane that gets requests: the active node, if that is one."""
        servers = self._endpoint.list_servers()
        active_node = self.active_node()
        if self._endpoint_works and not servers:
            self._lab.assume_true("the endpoint leads to an API server", False, "to none")
        if active_node in servers or not servers:
            return active_node
        return servers[0]

    def play(self, title: str, harm: Harm, node: str, *, is_limited: bool = True) -> None:
        """Inject a fault on a node, undo it once requests succeed, and await the node's return.

        If the endpoint is already broken, no fault is injected.

        Args:
            title: the fault in words; the report puts 'when' in front of it.
            is_limited: whether clients must recover in time while the fault lasts.
        """
        lab = self._lab
        self._endpoint_works = self._endpoint_works and self._await_one_holder()
        if not self._endpoint_works:
            lab.note("the endpoint did not work without a fault, so no further fault was played")
            return
        lab.say(f"next: {title}")
        servers = self._endpoint.list_servers()
        if node in servers and len(servers) > 1:
            self._move_connections(node, title)

        self._inject_and_undo(title, harm, node, is_limited=is_limited)
        has_recovered = self._print_recoveries(title, is_limited=is_limited, of_undo=False)

        self._await_return(title, servers)
        self._endpoint_works = self._await_probes_succeed(_LONGEST_FAULT_SECONDS)
        # If clients recovered only through the undo, their outage lasted until the node had
        # started. Such an outage has no time limit, as long as it has ended.
        is_undo_limited = has_recovered or not self._endpoint_works
        self._is_undo_limited.append(is_undo_limited)
        self._print_recoveries("it comes back", is_limited=is_undo_limited, of_undo=True)

    @contextlib.contextmanager
    def judging(self) -> Iterator[None]:
        """Judge the faults of the block at its end. After Ctrl-C, judge the finished ones."""
        try:
            yield
        except KeyboardInterrupt as interrupt:
            if not self._played_faults:
                raise
            self._lab.say(
                "interrupted: judging the finished faults; to skip that, press Ctrl-C again"
            )
            detail = f"it was interrupted after {several(len(self._played_faults), 'fault')}"
            unfinished = Requirement("the drill runs to its end", detail, False, undecided="other")
            self._lab.record.add_requirement(unfinished)
            # Suppress errors: they would replace the interruption, and the next drill would start.
            with contextlib.suppress(KubedrillError):
                self.require_recoveries()
            raise InterruptedWithResults from interrupt
        self.require_recoveries()
        if self._endpoint_works:  # nothing can be read back through a broken endpoint
            self._lab.require_writes()

    def require_recoveries(self) -> None:
        """Stop sampling, and require timely recoveries and a single holder of the address."""
        lab = self._lab
        endpoint = self._endpoint
        lab.verify()
        endpoint.read_holders(lab.record.spans)
        if endpoint.floats:
            self._require_one_holder()
        limited_failovers = []
        for number, played in enumerate(self._played_faults, 1):
            failover = self._judge_fault(number, played)
            endpoint.failovers.append(failover)
            # Ctrl-C may have ended the wait after the last undo.
            was_undo_observed = number <= len(self._is_undo_limited)
            if was_undo_observed:
                endpoint.failovers.append(self._judge_undo(number, played))
            if played.is_limited:
                limited_failovers.append(failover)
        if not self._endpoint_works and all(requirement.ok for requirement in lab.requirements):
            raise Unmet("the endpoint did not work although no fault was in place")
        lab.summary = _describe_slowest(limited_failovers)

    def _inject_and_undo(self, title: str, harm: Harm, node: str, *, is_limited: bool) -> None:
        """Inject a fault, keep it until requests succeed again, undo it, and remember it."""
        lab = self._lab
        lab.moments.pause()
        was_holder = self._endpoint.floats and node == self.active_node()
        with lab.fault(self._create_fault(harm, node), role=title):
            least_seconds = self._choose_duration(harm) if is_limited else _HOPELESS_FAULT_SECONDS
            lab.hold(least_seconds)
            if is_limited:
                self._await_probes_succeed(
                    max(_LONGEST_FAULT_SECONDS - least_seconds, *self._limits.values())
                )
        played = _PlayedFault(title, harm, node, was_holder, is_limited, lab.record.span())
        lab.hold(1)  # the last requests of the fault are still open
        self._played_faults.append(played)

    def _await_return(self, title: str, servers: Collection[str]) -> None:
        """Wait until the control plane is healthy, and the endpoint uses its servers again."""
        lab = self._lab
        with lab.quietly():
            recovery.await_apis(lab, within=180)
            recovery.await_members(lab, within=120)
        for host, program in self._endpoint.list_stopped():
            lab.note(f"{program} stays stopped after {title}; the drill has started it again")
            lab.node(host.node).run(["systemctl", "start", program], timeout=60)
        recovery.await_endpoint(lab, servers)

    def _print_recoveries(self, title: str, *, is_limited: bool, of_undo: bool) -> bool:
        """Print the recoveries from the newest fault or its undo. Return whether all recovered."""
        figures = []
        states = []
        have_all_recovered = True
        for probe, limit in self._limits.items():
            result = self._lab.probe_limits.preview_recovery(probe, limit, of_undo=of_undo)
            seconds = result.figure.value
            if seconds < math.inf:
                figures.append(f"{PROBES[probe]} {seconds:.1f} s")
            else:
                figures.append(f"{PROBES[probe]} kept failing")
                have_all_recovered = False
            if is_limited:
                states.append(result.state)
        self._lab.say(f"{title}: {', '.join(figures)}: {failovers.describe_states(states)}")
        return have_all_recovered

    def _choose_duration(self, harm: Harm) -> float:
        """Return how long a fault must last before good requests prove that failures have ended."""
        proxy = self._endpoint.layout.proxy
        closes_connections = harm in (Harm.API_STOPS, Harm.PROXY_DIES)
        if proxy is None or closes_connections:
            return _SHORTEST_FAULT_SECONDS
        # Without a health check, or with a mere TCP check of a node that still has power, the proxy
        # never notices the fault.
        check = proxy.check
        if check is None or (check.depth == "tcp" and harm is not Harm.POWER):
            return _UNCHECKED_FAULT_SECONDS
        timeout = check.hang_timeout if harm is Harm.API_HANGS else check.timeout
        # `fall` is the number of failed checks after which the proxy drops a server.
        seconds_to_notice = check.fall * (check.retry_interval + timeout)
        return min(max(_SHORTEST_FAULT_SECONDS, seconds_to_notice), _UNCHECKED_FAULT_SECONDS)

    def _create_fault(self, harm: Harm, node: str) -> Fault:
        proxy = self._endpoint.layout.proxy
        if harm is Harm.API_STOPS:
            return StopApiServer(node)
        if harm is Harm.API_HANGS:
            return FreezePod(node, "kube-system", f"kube-apiserver-{node}")
        if harm is Harm.PROXY_DIES:
            assert proxy, "the set-up has a proxy"
            return StopUnit(node, proxy.program)
        if harm is Harm.CUT_OFF:
            peers = [peer for peer in self._endpoint.list_nodes() if peer != node]
            return CutLinks(node, tuple(peers))
        return KillNode(node)

    def _move_connections(self, node: str, title: str) -> None:
        """Connect the long-lived probes to a node's API server, so that its fault hits them."""
        for probe in ("api-read-kept", "watch"):
            link = self._endpoint.connect_to(node)
            if link:
                self._lab.monitor.use_connection(probe, link)
            else:
                text = f"{PROBES[probe]} may have used another server when {title}"
                self._lab.omit(text, "open-connections")
        self._lab.hold(1)

    def _await_one_holder(self) -> bool:
        """Wait up to 10 s for exactly one active node. Return whether that happened."""
        with contextlib.suppress(TimedOut):
            self._lab.poll(
                self._endpoint.list_active, lambda nodes: (len(nodes) == 1, ""), within=10
            )
            return True
        return False

    def _await_probes_succeed(self, seconds: float) -> bool:
        """Wait until the requests of all probes succeed. Return whether that happened in time."""

        def list_failing() -> list[str]:
            return [probe for probe in PROBES if not self._lab.monitor.has_recovered(probe)]

        with contextlib.suppress(TimedOut), live_line.waiting_for("requests to stop failing"):
            self._lab.poll(list_failing, lambda probes: (not probes, ""), within=seconds)
            return True
        return False

    def _require_one_holder(self) -> None:
        """Require that two nodes held the address together only while the network was cut."""
        excused_windows = [(-math.inf, self._began_at)]
        for played in self._played_faults:
            if played.harm is Harm.CUT_OFF:
                cut_at, healed_at = played.span
                excused_windows.append((cut_at, healed_at + self._limits["api-read"]))
        # Ctrl-C may have interrupted a further fault, which may have cut the network, too.
        last_end = self._began_at
        if self._played_faults:
            _, last_end = self._played_faults[-1].span
        for start, _ in self._lab.record.windows():
            if start > last_end:
                excused_windows.append((start, math.inf))

        holders = self._endpoint.holders
        if not holders:
            self._lab.doubts.append("the nodes have not logged who held the address")
        conflicts = failovers.list_conflicts(holders, excused_windows)
        detail = "never two while the network was whole"
        if conflicts:
            detail = (
                f"{conflicts[0]}; cause: {causes.explain_multiple_holders(self._endpoint.layout)}"
            )
        self._lab.require("one node at a time holds the address", not conflicts, detail)

    def _judge_fault(self, number: int, played: _PlayedFault) -> Failover:
        """Require each probe's recovery from a fault, and return the row for the report."""
        when = f"when {played.title}"
        probe_recoveries = []
        for probe, limit in self._limits.items():
            if played.is_limited:
                self._lab.require_recovery(probe, limit, between=played.span, when=when)
            after_fault, *_after_undo = self._list_recoveries(probe, number)
            probe_recoveries.append(after_fault)
        reasons = []
        if self._was_slow(when):
            reasons = self._explain_slow_failover(played, probe_recoveries)
        failover = Failover(played.title, when, (), tuple(reasons))
        measurements = [recoveries.as_measurement(item) for item in probe_recoveries]
        return failovers.with_recoveries(failover, measurements)

    def _explain_slow_failover(
        self, played: _PlayedFault, probe_recoveries: Sequence[Recovery]
    ) -> list[str]:
        """Return the settings of the endpoint that may have slowed a failover down."""
        start = probe_recoveries[0].start
        end = probe_recoveries[0].end
        # The seconds from the fault until each move of the address to another node.
        seconds_to_moves = [
            holder.start - start
            for holder in self._endpoint.holders
            if holder.node != played.node and start <= holder.start < end
        ]
        first_move = min(seconds_to_moves, default=None)
        short_name = played.node.removeprefix(f"{self._lab.cluster.spec.name}-")
        failing_seconds = max(item.lasted for item in probe_recoveries)
        failover = SlowFailover(
            played.harm, short_name, failing_seconds, played.was_holder, first_move
        )
        return causes.explain(self._endpoint.layout, failover)

    def _judge_undo(self, number: int, played: _PlayedFault) -> Failover:
        """Require each probe's recovery from an undo, and return the row for the report.

        A node takes its time to come back, so this recovery counts from the first failed request.
        """
        lab = self._lab
        when = f'after the undo of "{played.title}"'
        measurements = []
        for probe, limit in self._limits.items():
            after_undo = self._list_recoveries(probe, number)[-1]
            window = (after_undo.start, after_undo.end)
            if self._is_undo_limited[number - 1]:
                lab.probe_limits.require(probe, RequestLimit(RECOVERY_TIME, limit, window), when)
            description = lab.monitor.find_probe(probe)
            samples = lab.monitor.samples()[probe]
            measurements.append(failovers.measure_undo_recovery(description, samples, window))
        known_reasons = []
        if played.harm is Harm.CUT_OFF:
            known_reasons = causes.explain_outage_after_partition(self._endpoint.layout)
        reasons = []
        if self._was_slow(when):
            reasons = known_reasons or [causes.UNKNOWN_CAUSE]
        failover = Failover("it comes back", when, (), tuple(reasons), is_return=True)
        return failovers.with_recoveries(failover, measurements)

    def _list_recoveries(self, probe: str, fault_number: int) -> list[Recovery]:
        """Return a probe's recovery from a fault, followed by its recovery from the undo."""
        return [item for item in self._lab.figures(probe).recoveries if item.fault == fault_number]

    def _was_slow(self, when: str) -> bool:
        """Return whether a recovery missed its limit, or was too close to the limit to tell.

        `when` is the description under which the recovery was required.
        """
        limits = failovers.list_limits(self._lab.requirements, when)
        return any(
            requirement.state == "not met" or requirement.found["doubt"] == DoubtKind.CLOSE
            for requirement in limits
        )


def _describe_slowest(results: Sequence[Failover]) -> str:
    """Return a sentence with the longest recovery of any probe, and the fault that caused it."""
    # The first entry keeps `max` from failing on an empty list.
    seconds_and_occasions = [(0.0, "")]
    for failover in results:
        for seconds in failover.recoveries:
            seconds_and_occasions.append((seconds or 0, failover.when))
    slowest_seconds, occasion = max(seconds_and_occasions)
    return f"the slowest failover took {slowest_seconds:.1f} s, {occasion}"
