"""`FailoverCheck`: play the faults of an API endpoint one by one, and judge each recovery."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from kubedrill.endpoints import causes
from kubedrill.endpoints.causes import Harm, SlowFailover
from kubedrill.endpoints.faults import CutLinks, StopApiServer
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.faults.model import Fault
from kubedrill.faults.node.nodes import KillNode
from kubedrill.faults.node.processes import StopUnit
from kubedrill.faults.pods import FreezePod
from kubedrill.judge import recoveries
from kubedrill.judge.findings import failovers
from kubedrill.judge.findings.failovers import PROBES
from kubedrill.judge.limits import RECOVERY_TIME, Doubt, RequestLimit
from kubedrill.judge.verdict import InterruptedWithResults, Unmet
from kubedrill.results.run import Failover, Requirement, Window
from kubedrill.scenario.checks import recovery
from kubedrill.scenario.lab import Lab
from kubedrill.system import live_line
from kubedrill.terminal.console import several

# Seconds that a fault lasts at least, and at most unless the limit is longer. The kubelet restarts
# a hung API server after 80 s. A fault from which nothing can recover is brief.
_SHORTEST, _LONGEST, _BRIEF = 12, 60, 3
# A proxy that cannot see a silent server tries it again and again, with calm times in between.
_UNCHECKED = 35


@dataclass(frozen=True)
class _Played:
    title: str
    harm: Harm
    node: str
    was_holder: bool
    is_limited: bool
    span: Window


class FailoverCheck:
    """The failovers of one run. Create it after `lab.baseline`.

    Args:
        within: seconds that a recovery may take, unless `--within` limits it.
    """

    def __init__(self, lab: Lab, within: float) -> None:
        self._lab, self._endpoint = lab, lab.endpoint
        api = lab.probe_limits.take_over("api-read", RECOVERY_TIME, within)
        self._limits = dict.fromkeys(PROBES, api)
        self._limits["watch"] = lab.probe_limits.take_over("watch", RECOVERY_TIME, api)
        self._played: list[_Played] = []
        # For each undo that was awaited, whether its recovery has a limit. An outage that only the
        # undo ends lasts as long as the node's start, but it must end.
        self._returns: list[bool] = []
        self._is_sound = True
        self._began = lab.now()

    def active_node(self) -> str:
        """Return the node through which the probes reach the API."""
        return (self._endpoint.list_active() or self._endpoint.list_nodes())[0]

    def active_server(self) -> str:
        """Return a control plane that gets requests: the active node, if that is one."""
        servers, active = self._endpoint.list_servers(), self.active_node()
        if self._is_sound and not servers:
            self._lab.assume_true("the endpoint leads to an API server", False, "to none")
        return active if active in servers or not servers else servers[0]

    def play(self, title: str, harm: Harm, node: str, *, is_limited: bool = True) -> None:
        """Harm a node until requests succeed again, then wait until it is back in use.

        Nothing is played on an endpoint that is broken already.
        """
        lab, endpoint = self._lab, self._endpoint
        self._is_sound = self._is_sound and self._await_one_holder()
        if not self._is_sound:
            lab.note("the endpoint did not work without a fault, so no further fault was played")
            return
        lab.say(f"next: {title}")
        servers = endpoint.list_servers()
        if node in servers and len(servers) > 1:
            self._move_connections(node, title)
        lab.moments.pause()
        was_holder = endpoint.floats and node == self.active_node()
        with lab.fault(self._fault(harm, node), role=title):
            shortest = self._choose_duration(harm) if is_limited else _BRIEF
            lab.hold(shortest)
            if is_limited:
                self._await_calm(max(_LONGEST - shortest, *self._limits.values()))
        played = _Played(title, harm, node, was_holder, is_limited, lab.span())
        lab.hold(1)  # the last requests of the fault are still open
        self._played.append(played)
        has_recovered = self._print_row(title, is_limited=is_limited, of_undo=False)
        with lab.folded(""):
            recovery.await_apis(lab, within=180)
            recovery.await_members(lab, within=120)
        for host, program in endpoint.list_stopped():
            lab.note(f"{program} stays stopped after {title}; the drill has started it again")
            lab.node(host.node).run(["systemctl", "start", program], timeout=60)
        recovery.await_endpoint(lab, servers)
        self._is_sound = self._await_calm(_LONGEST)
        self._returns.append(has_recovered or not self._is_sound)
        self._print_row("it comes back", is_limited=self._returns[-1], of_undo=True)

    @contextlib.contextmanager
    def judging(self) -> Iterator[None]:
        """Judge the faults of the block at its end. After Ctrl-C, judge the finished ones."""
        try:
            yield
        except KeyboardInterrupt as interrupt:
            if not self._played:
                raise
            self._lab.say(
                "interrupted: judging the finished faults; to skip that, press Ctrl-C again"
            )
            seen = f"it was interrupted after {several(len(self._played), 'fault')}"
            unfinished = Requirement("the drill runs to its end", seen, False, undecided="other")
            self._lab.add_requirement(unfinished)
            with contextlib.suppress(KubedrillError):  # no error may let the next drill begin
                self.require_recoveries()
            raise InterruptedWithResults from interrupt
        self.require_recoveries()
        if self._is_sound:  # nothing can be read back through a broken endpoint
            self._lab.require_writes()

    def _print_row(self, title: str, *, is_limited: bool, of_undo: bool) -> bool:
        """Print the recoveries from the newest fault or its undo. Return whether all have come."""
        preview = partial(self._lab.probe_limits.preview_recovery, of_undo=of_undo)
        results = {PROBES[probe]: preview(probe, limit) for probe, limit in self._limits.items()}
        figures = []
        for column, result in results.items():
            took = result.figure.value
            figures.append(
                f"{column} {took:.1f} s" if took < math.inf else f"{column} kept failing"
            )
        states = [result.state for result in results.values() if is_limited]
        self._lab.say(f"{title}: {', '.join(figures)}: {failovers.describe_states(states)}")
        return all(result.figure.value < math.inf for result in results.values())

    def _choose_duration(self, harm: Harm) -> float:
        """Return the seconds before which good requests do not show that failures have stopped."""
        proxy = self._endpoint.layout.proxy
        if proxy is None or harm in (Harm.API_STOPS, Harm.PROXY_DIES):
            return _SHORTEST
        check = proxy.check
        if check is None or (check.depth == "tcp" and harm is not Harm.POWER):
            return _UNCHECKED
        wait = check.hang_timeout if harm is Harm.API_HANGS else check.timeout
        return min(max(_SHORTEST, check.fall * (check.retry + wait)), _UNCHECKED)

    def _fault(self, harm: Harm, node: str) -> Fault:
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
        """Otherwise the fault would hit the kept connection and the watch only by chance."""
        for probe in ("api-read-kept", "watch"):
            if link := self._endpoint.connect_to(node):
                self._lab.monitor.use_connection(probe, link)
            else:
                self._lab.note(f"{PROBES[probe]} may have used another server when {title}")
        self._lab.hold(1)

    def _await_one_holder(self) -> bool:
        with contextlib.suppress(TimedOut):
            read = self._endpoint.list_active
            self._lab.expect_quietly(read, lambda nodes: (len(nodes) == 1, ""), within=10)
            return True
        return False

    def _await_calm(self, seconds: float) -> bool:
        def list_failing() -> list[str]:
            return [probe for probe in PROBES if not self._lab.monitor.is_calm(probe)]

        with contextlib.suppress(TimedOut), live_line.running("requests to stop failing"):
            self._lab.expect_quietly(list_failing, lambda bad: (not bad, ""), within=seconds)
            return True
        return False

    def require_recoveries(self) -> None:
        """End sampling, and require each recovery, and one holder at a time."""
        lab, endpoint = self._lab, self._endpoint
        lab.verify()
        endpoint.read_holders(lab.spans)
        if endpoint.floats:
            self._require_one_holder()
        slowest = (0.0, "")
        for number, played in enumerate(self._played, 1):
            failover = self._judge_fault(number, played)
            endpoint.failovers.append(failover)
            if number <= len(self._returns):
                endpoint.failovers.append(self._judge_return(number, played))
            if played.is_limited:
                slowest = max(
                    slowest, *((took or 0, failover.when) for took in failover.recoveries)
                )
        if not self._is_sound and all(requirement.ok for requirement in lab.requirements):
            raise Unmet("the endpoint did not work although no fault was in place")
        lab.summary = f"the slowest failover took {slowest[0]:.1f} s, {slowest[1]}"

    def _require_one_holder(self) -> None:
        excused = [(-math.inf, self._began)]
        for played in self._played:
            if played.harm is Harm.CUT_OFF:
                excused.append((played.span[0], played.span[1] + self._limits["api-read"]))
        last_end = self._played[-1].span[1] if self._played else self._began
        # Ctrl-C may have ended a cut.
        excused += [(start, math.inf) for start, _ in self._lab.windows() if start > last_end]
        holders = self._endpoint.holders
        if not holders:
            self._lab.doubts.append("the nodes have not logged who held the address")
        conflicts = failovers.list_conflicts(holders, excused)
        seen = "never two while the network was whole"
        if conflicts:
            seen = f"{conflicts[0]}; cause: {causes.explain_holders(self._endpoint.layout)}"
        self._lab.require("one node at a time holds the address", not conflicts, seen)

    def _judge_fault(self, number: int, played: _Played) -> Failover:
        lab, when = self._lab, f"when {played.title}"
        found = []
        for probe, limit in self._limits.items():
            if played.is_limited:
                lab.require_recovery(probe, limit, between=played.span, when=when)
            of_fault = [item for item in lab.figures(probe).recoveries if item.fault == number]
            found.append(of_fault[0])
        explained = []
        if self._was_slow(when):
            start, end = found[0].start, found[0].end
            others = [holder for holder in self._endpoint.holders if holder.node != played.node]
            moves = [holder.start - start for holder in others if start <= holder.start < end]
            node = played.node.removeprefix(f"{lab.cluster.spec.name}-")
            failing = max(item.lasted for item in found)
            seen = SlowFailover(
                played.harm, node, failing, played.was_holder, min(moves, default=None)
            )
            explained = causes.explain(self._endpoint.layout, seen)
        failover = Failover(played.title, when, (), tuple(explained))
        return failovers.with_recoveries(failover, list(map(recoveries.as_measurement, found)))

    def _judge_return(self, number: int, played: _Played) -> Failover:
        """A node takes its time to come back, so this recovery counts from a failed request."""
        lab, when = self._lab, f'after the undo of "{played.title}"'
        found = []
        for probe, limit in self._limits.items():
            undo = [item for item in lab.figures(probe).recoveries if item.fault == number][-1]
            window = (undo.start, undo.end)
            if self._returns[number - 1]:
                lab.probe_limits.require(probe, RequestLimit(RECOVERY_TIME, limit, window), when)
            description, samples = lab.monitor.find_probe(probe), lab.monitor.samples()[probe]
            found.append(failovers.measure_return(description, samples, window))
        known = causes.explain_reunion(self._endpoint.layout) if played.harm is Harm.CUT_OFF else []
        explained = tuple(known or [causes.UNKNOWN]) if self._was_slow(when) else ()
        failover = Failover("it comes back", when, (), explained, is_return=True)
        return failovers.with_recoveries(failover, found)

    def _was_slow(self, when: str) -> bool:
        """Return whether a recovery has missed its limit, or may have,
        and no busy host explains it.
        """
        limits = failovers.list_limits(self._lab.requirements, when)
        return any(
            requirement.state == "not met" or requirement.found["doubt"] == Doubt.CLOSE
            for requirement in limits
        )
