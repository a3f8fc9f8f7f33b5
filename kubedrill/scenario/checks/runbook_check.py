"""The acts of the drill `maintenance`: run a user's runbook, and judge what happened to the cluster."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Mapping

from kubedrill.clusters.health import logs
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.judge import quorum
from kubedrill.judge import requirements as rules
from kubedrill.judge.limits import DOWNTIME
from kubedrill.kube import checks
from kubedrill.kube.namespaces import PROBE_LABEL
from kubedrill.probes import manifest
from kubedrill.providers import node_clock
from kubedrill.results.run import FaultSpan, Requirement, Window
from kubedrill.runbooks import evidence, files, playbooks, preparation
from kubedrill.runbooks.evidence import NodeHistory, TaskLog
from kubedrill.runbooks.jump_host import JumpHost
from kubedrill.runbooks.runbook import Runbook
from kubedrill.scenario.checks import recovery, wholeness
from kubedrill.scenario.lab import Lab, names
from kubedrill.system import live_line
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Console, several
from kubedrill.terminal.terminal_text import printable

MOST_MINUTES = 60
# Seconds in which the cluster must be healthy after the runbook, and its background jobs must end.
_HEALING = 180
# Seconds by which the taint of a cordoned node may follow the command.
_TAINT_DELAY = 0.5
# A shorter task gets no bar in the timeline. The loops of a script have thousands.
_SHORTEST_TASK = 0.05
_MOST_NAMED = 10


class RunbookCheck:
    """A runbook on the cluster of a drill. The block prepares the nodes, and ends the runbook."""

    def __init__(self, lab: Lab, runbook: Runbook) -> None:
        self._lab, self._runbook, self._screen = lab, runbook, Console()
        self._files, self._jump_host = files.collect(runbook), JumpHost(lab.cluster)
        self._servers = preparation.list_servers(lab.cluster)
        self._log, self._histories = TaskLog(), dict[str, NodeHistory]()
        # The start of the run on the nodes' clock, and the end of the runbook in seconds of the run.
        self._zero = self._end = 0.0
        self._certificates: dict[str, set[str]] = {}
        self._pods: set[str] = set()
        self._changes: list[str] = []
        self._harms: list[Window] = []
        # Why the runbook did not run to its end; '' if it did.
        self._problem = ""

    def __enter__(self) -> RunbookCheck:
        lab, cluster = self._lab, self._lab.cluster
        preparation.require_possible(cluster.spec)
        playbooks.require_runnable(self._runbook, self._files)
        first = self._servers[0]
        for_nodes = preparation.fetch_programs(first, lab.say, for_jump_host=False)
        for_jump_host = preparation.fetch_programs(first, lab.say, for_jump_host=True)
        began = lab.now()
        with contextlib.ExitStack() as on_error, live_line.running("the nodes to be prepared"):
            on_error.callback(self._jump_host.remove)
            preparation.guard_nodes(cluster)
            secrets = self._jump_host.create(for_jump_host)
            users = self._files.list_users(self._runbook)
            preparation.prepare_servers(cluster, for_nodes, secrets, users)
            on_error.pop_all()
        took = f"{lab.now() - began:.1f} s"
        lab.say(f"the nodes have sshd and Python, and reach only each other from now on (after {took})")
        lab.fact("runbook", self._files.main)
        lab.note("no package was really changed: apt has no sources here")
        if left_out := [f"{path} ({why})" for path, why in self._files.left_out.items()]:
            lab.note(f"left out of the runbook's directory: {_list(left_out)}")
        return self

    def __exit__(self, *_: object) -> None:
        with live_line.running("the runbook to end in all nodes"):
            try:
                self._jump_host.remove()
            finally:
                preparation.end_sessions(self._lab.cluster)

    def measure_baseline(self) -> None:
        """Start to sample, with pods on two nodes, since the runbook may reboot either."""
        lab, planes = self._lab, self._lab.control_planes()
        lab.monitor.standby_node = planes[-1].name
        # Nodes that boot take the cores, and requests that wait for one would look like an outage.
        lab.baseline(5, inside=planes[0].name, every=0.5)
        lab.monitor.end("service")  # it would call the node port of a worker that is down
        lab.assume(
            "two pods sample from inside",
            lambda: lab.api.pods(manifest.NAMESPACE, f"app={PROBE_LABEL}"),
            lambda pods: checks.pods_running(pods, 2),
        )
        self._certificates = {node.name: wholeness.read_certificates(node) for node in self._servers}
        self._pods = self._list_pods()
        self._zero = node_clock.ahead(self._jump_host.node, lab.now)

    def run_runbook(self) -> None:
        """Run the runbook, and show its output."""
        lab, jump_host = self._lab, self._jump_host
        lab.change(f"running {self._files.main}")
        jump_host.start(self._runbook, self._files)
        status = None
        with contextlib.suppress(TimedOut), live_line.running("the runbook"):
            status = lab.expect_quietly(
                lambda: jump_host.follow(self._show),
                lambda status: status is not None,
                within=60 * MOST_MINUTES,
                every=1,
            )
        self._end = lab.from_now()
        self._log = evidence.parse_tasks(jump_host.read("tasks"), self._zero, self._end)
        lab.tasks = [task for task in self._log.tasks if task.end - task.start >= _SHORTEST_TASK]
        self._note_blocked("the runbook", preparation.list_blocked(jump_host.node))
        if status is None:
            self.__exit__()
            self._problem = f"it did not end within {MOST_MINUTES} minutes"
        elif status:
            self._problem = self._describe_failure(status)
        lab.say(f"the runbook has ended: {self._problem}" if self._problem else "the runbook has ended")

    def await_whole_cluster(self) -> None:
        """Wait for all that heals by itself, and require that nothing else is left."""
        lab = self._lab
        self._problem = self._problem or self._await_background_jobs()
        self._doubt("the runbook runs to its end", self._problem)
        began = lab.now()
        try:
            with live_line.running("the cluster to be healthy"):
                lab.expect_quietly(self._check_health, lambda result: result, within=_HEALING, every=2)
        except TimedOut as error:
            seen = error.evidence[0].removeprefix("last seen: ").splitlines()[0]
            self._require_whole([f"{seen}, even {_HEALING} s later"], waited=(began, lab.now()))
        else:
            self._require_whole([*self._list_stale_servers(), *self._list_cordoned()])
            if self._pods - self._list_pods():
                self._changes.append("replaced or restarted pods")
            lab.await_watched()
            recovery.await_requests(lab)
        self._record_histories()

    def require_quorum(self) -> None:
        """Require that most members of etcd had a process at all times, and that no write was lost."""
        lab = self._lab
        history = lab.monitor.recorder.read()
        self._harms += [(loss.start, loss.start) for loss in quorum.list_losses(history)]
        lab.add_requirement(quorum.require_kept(history))
        with contextlib.suppress(KubedrillError):  # the run has a doubt then, or its cluster is broken
            lab.require_writes()

    def require_limits(self, seconds: Mapping[str, float]) -> None:
        """Require limits on the outages of probes, and those of `--within`, which replace them."""
        lab, limits = self._lab, self._lab.probe_limits
        for probe in dict.fromkeys([*seconds, *(probe for probe, _, _ in limits.of_user)]):
            is_given = (probe, DOWNTIME) in [limit[:2] for limit in limits.of_user]
            if probe not in lab.monitor.samples() or not (is_given or probe in seconds):
                continue
            at_most = limits.take_over(probe, DOWNTIME, seconds.get(probe, 0))
            lab.services.require_limit(probe, at_most)
            if lab.requirements[-1].state == "not met":
                outages = [gap for gap in lab.figures(probe).gaps if gap.bad and gap.longest > at_most]
                self._harms += [(gap.since, gap.begun) for gap in outages]

    def require_evidence(self) -> None:
        """Keep a runbook from passing if it missed some hosts, or did nothing."""
        groups = [*self._runbook.list_groups(), *names(self._servers)]
        unknown = list(self._log.list_unknown_groups(groups))
        for play, group in unknown:
            advice = f"add --group {group}=control-planes, =workers, =all or =none"
            self._doubt(f'the play "{play}" finds its hosts', f"no node is in {group}; {advice}")
        if not (self._changes or self._problem or unknown):
            self._doubt("the runbook changes something", "nothing was rebooted, restarted, drained or renewed")

    def sum_up(self) -> None:
        """Say what the runbook did, and during which task the harm began."""
        lab = self._lab
        for play in self._log.plays_without_hosts:
            lab.note(f'the play "{play}" had no hosts')
        for failure in [item for item in self._log.failures if item.is_ignored][:_MOST_NAMED]:
            lab.note(f'the task "{failure.task}" failed on {failure.node}, and the runbook went on')
        if self._harms:
            first = min(self._harms)
            down = evidence.list_down_together(self._histories, first)
            note = f"the harm began {self._log.describe_moment(first)}"
            if len(down) > 1:
                note += f"; down together: {', '.join(down)}"
            elif down:
                note += f"; down then: {down[0]}"
            lab.note(note)
        pause = lab.figures("api-write").longest
        writes = f"writes paused for {pause:.1f} s at most" if pause else "no write failed"
        lab.summary = f"{self._files.main} {'; '.join(self._changes)}; {writes}, and the cluster is whole"

    def _doubt(self, wanted: str, seen: str) -> None:
        if seen:
            self._lab.add_requirement(rules.excused(Requirement(wanted, seen, False), ""))

    def _show(self, line: str) -> None:
        if self._runbook.reports_output and line:
            self._lab.say(f"| {printable(line)}")
        elif line:
            self._screen.line(f"           | {printable(line)}")

    def _describe_failure(self, status: int) -> str:
        failure = next((item for item in reversed(self._log.failures) if not item.is_ignored), None)
        if failure is None:
            where = f' in the task "{self._log.tasks[-1].name}"' if self._log.tasks else ""
            return f"it ended with status {status}{where}; its output tells why"
        failed = f'the task "{failure.task}" failed on {failure.node}'
        self._show(f"{failed}: {failure.error}")
        return f"{failed}: {failure.error}" if self._runbook.reports_output else f"{failed}; its error is above"

    def _list_pods(self) -> set[str]:
        return {f"{pod.uid} {pod.restarts}" for pod in self._lab.read(self._lab.api.pods) if pod.ready}

    def _await_background_jobs(self) -> str:
        """Return a problem if some do not end. One of them may be about to reboot a node."""
        left: list[str] = []

        def list_leftovers() -> list[str]:
            left[:] = self._jump_host.list_leftovers()
            for node in self._servers:
                try:
                    jobs = preparation.list_leftovers(node)
                except KubedrillError:
                    # A node between two boots has no jobs. A slow one may have any.
                    jobs = ["jobs that could not be listed"] if node.state() == "running" else []
                left.extend(f"{job} on {node.name}" for job in jobs)
            return left

        with contextlib.suppress(TimedOut), live_line.running("the runbook's background jobs to end"):
            self._lab.expect_quietly(list_leftovers, lambda found: not found, within=_HEALING, every=2)
        self._end = self._lab.now()
        return f"it left {_list(left)}, still pending after {_HEALING} s" if left else ""

    def _read_histories(self) -> None:
        for node in self._servers:
            text = logs.text_of(node.read_tree(f"{preparation.HOME}/witness.log"))
            self._histories[node.name] = evidence.parse_history(text, self._zero)

    def _check_health(self) -> CheckResult:
        self._read_histories()
        boots = {name: its.reboots[-1][1] + self._zero for name, its in self._histories.items() if its.reboots}
        if down := [name for name in boots if boots[name] == math.inf]:
            return False, f"not booted again: {', '.join(down)}"
        return wholeness.check_health(self._lab, boots, self._end + self._zero)

    def _list_stale_servers(self) -> list[str]:
        renewed = {node: wholeness.list_renewed(node, self._certificates[node.name]) for node in self._servers}
        if count := sum(map(len, renewed.values())):
            self._changes.append(f"renewed {several(count, 'certificate')}")
        return [text for node in renewed for text in wholeness.list_stale_servers(node, renewed[node])]

    def _list_cordoned(self) -> list[str]:
        cordoned = wholeness.list_cordoned(self._lab)
        for added in () if self._problem else filter(None, cordoned.values()):
            self._harms.append((added - self._zero - _TAINT_DELAY, added - self._zero + 1))
        return [f"{node} is still cordoned" for node in cordoned]

    def _require_whole(self, damage: list[str], waited: Window | None = None) -> None:
        """A runbook that broke off may have lacked something here, and would have repaired the rest."""
        seen, rule = "; ".join(damage) or "it is", {"kind": rules.WHOLE}
        whole = Requirement(
            "the cluster is whole afterwards", seen, not damage, rule, proven=bool(damage and not waited)
        )
        if damage and self._problem:
            whole = rules.excused(Requirement(whole.text, seen, False, rule), "the runbook broke off")
        self._lab.add_requirement(whole, [waited] if waited else ())

    def _record_histories(self) -> None:
        """Add what the nodes have witnessed to the run's history, and make its faults of that."""
        lab = self._lab
        self._read_histories()
        for node, history in self._histories.items():
            lab.monitor.recorder.add_witness(node, history.reboots, history.without_etcd)
            if history.reboots:
                lab.services.watched.struck([node])
            for name, (start, end) in history.list_outages():
                lab.spans.append(FaultSpan(name, node, "", start, end if end < math.inf else None))
            with contextlib.suppress(KubedrillError):  # the node is down
                self._note_blocked(node, preparation.list_blocked(lab.node(node)))
        lab.spans.sort(key=lambda span: span.injected)
        if restarted := sorted({name for history in self._histories.values() for name in history.restarted}):
            self._changes.insert(0, f"restarted {', '.join(restarted)}")
        if rebooted := sum(bool(history.reboots) for history in self._histories.values()):
            self._changes.insert(0, f"rebooted {several(rebooted, 'node')}")

    def _note_blocked(self, source: str, targets: list[str]) -> None:
        if targets:
            self._lab.note(f"the guard kept {source} from: {_list(sorted(set(targets)))}")


def _list(items: list[str]) -> str:
    more = f" and {len(items) - _MOST_NAMED} more" if items[_MOST_NAMED:] else ""
    return ", ".join(items[:_MOST_NAMED]) + more
