"""Run a user's maintenance runbook while measuring downtime, and judge its effects.

The cluster is "whole" if it is healthy, runs all that it ran before, and has no cordoned node,
stale certificate or stopped load balancer. A "harm" is an outage, a lost quorum, or a node left
cordoned.
"""

import contextlib
import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

from kubedrill.cluster.kube import checks
from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.kube.namespaces import PROBE_APP_NAME
from kubedrill.cluster.kube.snapshots import EventSnapshot
from kubedrill.drill.judge import outages, quorum
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.dns_outages import DNS_OUTAGE_SECONDS, DNS_PROBE
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.judge.limits import DOWNTIME
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.probes import manifest
from kubedrill.drill.results.run import Requirement, Window
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.probe_limits import POD_SERVICE_PROBE
from kubedrill.production.runbook import evidence, work
from kubedrill.production.runbook.checks import prepare_step, wholeness
from kubedrill.production.runbook.checks.runbook_session import RunbookSession
from kubedrill.production.runbook.checks.upgrade_check import UpgradeCheck
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.stops.diagnosis import SUPPLY_THE_LACK
from kubedrill.production.runbook.tools import LOCAL_TOOLS, RunbookTools
from kubedrill.production.runbook.upgrades import add_ons
from kubedrill.production.runbook.work import Work
from kubedrill.system import live_line
from kubedrill.system.errors import KubedrillError, TimedOut
from kubedrill.system.terminal.console import several
from kubedrill.system.wait import CheckResult

# Seconds in which the cluster must be healthy after the runbook.
_HEALTH_TIMEOUT = 180
# Seconds by which the taint of a cordoned node may follow the command.
_TAINT_DELAY = 0.5
# A smaller etcd has no quorum while any member restarts.
_FEWEST_MEMBERS = 3
_IS_WHOLE = "the cluster is whole afterwards"
_RESTART_STATIC_PODS = (
    "after the renewal, move each such manifest away until its pod has stopped, and back; "
    "a restart of the kubelet restarts no pod"
)
_UNCORDON = "let the runbook uncordon each node once it is back"
_START_AGAIN = "let the runbook start that program again, or enable its service"


class RunbookCheck:
    """The steps of the drill `maintenance`. Call the public methods in their order.

    Entering the context prepares the nodes; leaving ends the runbook.
    """

    def __init__(self, lab: Lab, runbook: Runbook, tools: RunbookTools = LOCAL_TOOLS) -> None:
        self._lab = lab
        self._session = RunbookSession(
            lab, runbook, work.UPGRADE_WORK if runbook.upgrade_to else (), tools
        )
        self._upgrade: UpgradeCheck | None = None
        self._certificates: dict[str, set[str]] = {}
        self._pods_before: set[str] = set()
        # The nodes that took pods before the runbook, and those that it has drained or rebooted.
        self._pod_nodes: set[str] = set()
        self._disturbed_nodes: set[str] = set()
        self._began_timestamp = 0.0
        # Phrases for what the runbook has changed, such as 'rebooted 3 nodes'.
        self._changes: list[str] = []
        # When each harm began, as (earliest, latest) in seconds of the run.
        self._harm_windows: list[Window] = []
        self._is_healthy = False
        self._lost_for_good: list[Flaw] = []

    def __enter__(self) -> RunbookCheck:
        self._session.begin()
        prepare_step.run(self._lab, self._session)
        return self

    def __exit__(self, *_: object) -> None:
        self._session.end()

    def measure_baseline(self) -> None:
        """Start sampling, with probe pods on two nodes, since the runbook may reboot either one."""
        lab = self._lab
        session = self._session
        planes = lab.control_planes()
        pod_workers = [node for node in lab.pod_nodes() if node.role == "worker"]
        second_pod_node = planes[-1] if len(planes) > 1 else (pod_workers or lab.workers())[-1]
        lab.monitor.standby_node = second_pod_node.name
        # Sample only twice a second. Booting nodes use up the CPU, and requests that wait for it
        # would look like an outage.
        lab.baseline(seconds=5, inside=planes[0].name, every=0.5)
        # Stop the probe `service`: it would call the node port of a worker that is down.
        lab.monitor.end("service")
        lab.assume(
            "two pods sample from inside",
            lambda: lab.api.pods(manifest.NAMESPACE, f"app={PROBE_APP_NAME}"),
            lambda pods: checks.pods_running(pods, 2),
        )
        self._certificates = {
            node.name: wholeness.read_certificates(node) for node in session.servers
        }
        self._pods_before = self._list_pods()
        self._pod_nodes = {node.name for node in lab.pod_nodes()}
        if session.offer:
            self._upgrade = UpgradeCheck(lab, session, session.offer)

    def run_runbook(self) -> None:
        began_at = self._lab.now()
        self._session.run()
        self._began_timestamp = self._session.records.start_timestamp + began_at

    def await_whole_cluster(self) -> None:
        """Wait for the cluster to recover by itself, and require that no damage is left."""
        lab = self._lab
        self._session.await_background_jobs()
        self._check_runbook_ending()
        began = lab.now()
        try:
            with live_line.waiting_for("the cluster to be healthy"):
                lab.poll(
                    self._check_health,
                    lambda result: (True, "") if self._lost_for_good else result,
                    within=_HEALTH_TIMEOUT,
                    every=2,
                )
        except TimedOut as error:
            self._judge_unhealthy_cluster(error, began)
        else:
            if self._lost_for_good:
                self._report_flaws(self._lost_for_good)
            else:
                self._judge_healthy_cluster()
        self._record_histories()

    def _check_runbook_ending(self) -> None:
        """Keep the run from passing if the runbook broke off, or did work that is not checked."""
        session = self._session
        unchecked = session.list_unchecked_work()
        # Even a correct restore loses the quorum and some writes, so this drill would fail it.
        if Work.RESTORE in unchecked:
            problem = f"the runbook {Work.RESTORE.value}, which this drill cannot judge"
            obstacle = flaws.Flaw(problem, Work.RESTORE.advice)
            unfit = flaws.leave_undecided("the drill fits the runbook", obstacle, ends_drill=True)
            self._lab.record.add_requirement(unfit)
            raise Inconclusive(f"{problem}; {Work.RESTORE.advice}")
        session.flag_unchecked_work(unchecked)
        if self._upgrade:
            session.judge_stop(self._upgrade.explain_stop)
        else:
            session.judge_stop()

    def _judge_unhealthy_cluster(self, timeout: TimedOut, wait_began: float) -> None:
        lab = self._lab
        last_state, _, _ = timeout.last_seen.partition("\n")
        damage = wholeness.list_stopped_balancers(lab)
        waited = (wait_began, lab.now())
        # A node that is down has lost all its programs, which says nothing new.
        lost = [] if self._list_down_nodes() else self._session.list_lost_programs()
        if lost:
            self._report_flaws(lost, waited)
        else:
            damage.append(f"{last_state}, even {_HEALTH_TIMEOUT} s later")
        if damage:
            self._require_whole(damage, waited)

    def _report_flaws(self, found: list[Flaw], waited: Window | None = None) -> None:
        """Record damage whose cures are known. `waited` is as in `_require_whole`."""
        if not found or self._session.find_hindrance():
            self._require_whole([flaw.problem for flaw in found])
            return
        requirement = replace(flaws.require_none(_IS_WHOLE, found, ""), proven=not waited)
        self._lab.record.add_requirement(requirement, [waited] if waited else ())

    def _judge_healthy_cluster(self) -> None:
        """Look for damage that a health check does not show, and wait for the last samples."""
        lab = self._lab
        self._is_healthy = True
        found = [Flaw(problem, _RESTART_STATIC_PODS) for problem in self._list_stale_servers()]
        found += [Flaw(problem, _UNCORDON) for problem in self._list_cordoned()]
        found += [Flaw(problem, _START_AGAIN) for problem in wholeness.list_stopped_balancers(lab)]
        self._report_flaws(found)
        replaced_pods = self._pods_before - self._list_pods()
        if replaced_pods:
            self._changes.append("replaced or restarted pods")
        lab.await_watched()
        recovery.await_requests(lab)

    def require_quorum(self) -> None:
        """Require that etcd kept its quorum at all times, and lost no write."""
        lab = self._lab
        if len(etcd.etcd_nodes(lab.cluster.nodes)) >= _FEWEST_MEMBERS:
            history = lab.monitor.recorder.read()
            self._harm_windows += [(loss.start, loss.start) for loss in quorum.list_losses(history)]
            lab.record.add_requirement(quorum.require_kept(history))
        # If the writes cannot be read back, the run is already inconclusive or has failed.
        with contextlib.suppress(KubedrillError):
            lab.require_writes()

    def require_limits(self, seconds: Mapping[str, float]) -> None:
        """Require that no probe's outage exceeds its limit.

        Args:
            seconds: the drill's limit for each probe. A limit from `--within` replaces it.
        """
        lab = self._lab
        limits = lab.probe_limits
        probes_of_user = [probe for probe, _, _ in limits.user_limits]
        # The defaults are judged here, so that the result can tell when their harm began.
        defaults = {DNS_PROBE: DNS_OUTAGE_SECONDS} if lab.monitor.hello_address else {}
        for service in lab.monitor.own_services:
            if service.probe_name not in probes_of_user:
                defaults[service.probe_name] = 0
        seconds = {
            **seconds,
            **{name: limit for name, limit in defaults.items() if name not in seconds},
        }
        for probe in dict.fromkeys([*seconds, *probes_of_user]):
            user_limit_kinds = [kind for name, kind, _ in limits.user_limits if name == probe]
            is_limited_by_user = DOWNTIME in user_limit_kinds
            is_limited = is_limited_by_user or probe in seconds
            if probe not in lab.monitor.samples() or not is_limited:
                continue
            at_most = limits.pop_user_limit(probe, DOWNTIME, seconds.get(probe, 0))
            lab.services.require_limit(probe, at_most)
            self._excuse_loss_by_kubeadm(probe)
            if lab.requirements[-1].state == "not met":
                self._record_long_outages(probe, at_most)

    def _excuse_loss_by_kubeadm(self, probe: str) -> None:
        """Make the newest requirement undecided if only the upgrade of the add-ons missed it."""
        lab = self._lab
        monitor = lab.monitor
        requirement = lab.requirements[-1]
        is_by_name = probe in monitor.list_pod_probe_names() and probe != POD_SERVICE_PROBE
        if requirement.ok or requirement.proven or not is_by_name:
            return
        senders = {
            node: history
            for node, history in self._session.records.histories.items()
            if node in (monitor.pod_node, monitor.standby_node)
        }
        failures = outages.select_failed(monitor.samples()[probe])
        excuse = add_ons.explain_failures(failures, senders)
        if excuse:
            lab.record.leave_newest_limit_untested(excuse)

    def _record_long_outages(self, probe: str, at_most: float) -> None:
        """Record each outage of a probe that was longer than `at_most` seconds as a harm."""
        for outage in self._lab.figures(probe).gaps:
            has_failed_requests = outage.has_failed_requests
            if has_failed_requests and outage.longest > at_most:
                earliest_start = outage.since
                latest_start = outage.begun
                self._harm_windows.append((earliest_start, latest_start))

    def require_evidence(self) -> None:
        """Keep a runbook from passing if it missed hosts, changed nothing, or upgraded wrongly."""
        session = self._session
        session.flag_unknown_groups()
        self._require_pods_hit()
        if self._upgrade:
            self._upgrade.require_upgraded(is_healthy=self._is_healthy)
            return
        if self._changes:
            return
        # A runbook that broke off, was blocked, or missed its hosts, is flagged for that already.
        is_flagged = session.has_broken_off or session.describe_block()
        if not is_flagged and not session.list_unknown_groups():
            session.add_undecided(
                "the runbook changes something",
                "nothing was rebooted, restarted, drained or renewed",
                "if its tasks were skipped, set what they depend on with --variable, "
                "or create it with --prepare FILE",
            )

    def _require_pods_hit(self) -> None:
        """Keep a runbook from passing if it drained or rebooted only nodes without our pods."""
        lab = self._lab
        session = self._session
        if session.has_broken_off or self._disturbed_nodes.isdisjoint(self._pod_nodes):
            return
        lab.services.expect_hits()
        if POD_SERVICE_PROBE not in lab.services.list_disturbed_probes():
            nodes = ", ".join(sorted(self._disturbed_nodes))
            text = f"the drill's Service had no pod on {nodes}, which the runbook took out of use"
            lab.omit(text, f"spared:{lab.namespace}/hello")

    def _list_cordoned_during_run(self) -> set[str]:
        events: Sequence[EventSnapshot] = ()
        with contextlib.suppress(TimedOut):
            events = self._lab.read(self._lab.api.events, within=0)
        return {
            event.subject.removeprefix("Node ")
            for event in events
            if event.reason == "NodeNotSchedulable" and event.at >= self._began_timestamp
        }

    def sum_up(self) -> None:
        """Say what the runbook did, and during which task the harm began."""
        lab = self._lab
        session = self._session
        session.note_skipped_parts()
        if not session.offer and session.has_used_apt():
            lab.omit("no package was really changed: apt has no sources here", kind="packages")
        if self._harm_windows:
            first_harm = min(self._harm_windows)
            down_nodes = evidence.list_down_together(session.records.histories, first_harm)
            note = f"the harm began {session.log.describe_moment(first_harm)}"
            if len(down_nodes) > 1:
                note += f"; down together: {', '.join(down_nodes)}"
            elif down_nodes:
                note += f"; down then: {down_nodes[0]}"
            lab.note(note)
        changes = "; ".join(self._changes)
        if session.offer:
            nodes = several(len([*lab.control_planes(), *lab.workers()]), "node")
            changes = f"upgraded {nodes} from {session.offer.old} to {session.offer.new}"
        pause = lab.figures("api-write").longest
        writes = f"writes paused for {pause:.1f} s at most" if pause else "no write failed"
        lab.summary = f"{session.name} {changes}; {writes}, and the cluster is whole"

    def _list_pods(self) -> set[str]:
        """Return a string for each ready pod that changes if the pod is replaced or restarts."""
        pods = self._lab.read(self._lab.api.pods)
        return {f"{pod.uid} {pod.restarts}" for pod in pods if pod.ready}

    def _check_health(self) -> CheckResult:
        """Return whether the cluster is healthy after its reboots, and the reason if it is not."""
        session = self._session
        lost = session.list_lost_programs()  # this also reads the histories
        self._lost_for_good = session.list_programs_lost_for_good() if lost else []
        down = self._list_down_nodes()
        if down:
            return False, f"not booted again: {', '.join(down)}"
        if lost:
            return False, lost[0].problem
        boots = {}
        for name, history in session.records.histories.items():
            if history.reboots:
                _, booted = history.reboots[-1]
                boots[name] = booted + session.records.start_timestamp
        return wholeness.check_health(
            self._lab, boots, session.ended_at + session.records.start_timestamp
        )

    def _list_down_nodes(self) -> list[str]:
        down = []
        for name, history in self._session.records.histories.items():
            # A reboot that has not ended lasts until infinity.
            if any(end == math.inf for _, end in history.reboots):
                down.append(name)
        return down

    def _list_stale_servers(self) -> list[str]:
        """Describe each server that still uses a certificate which the runbook has renewed."""
        renewed = {
            node: wholeness.list_renewed(node, self._certificates[node.name])
            for node in self._session.servers
        }
        count = sum(len(certificates) for certificates in renewed.values())
        if count:
            self._changes.append(f"renewed {several(count, 'certificate')}")
        stale = []
        for node, certificates in renewed.items():
            stale += wholeness.list_stale_servers(node, certificates)
        return stale

    def _list_cordoned(self) -> list[str]:
        """Describe each node that is still cordoned, and record when it was cordoned."""
        cordoned = wholeness.list_cordoned(self._lab)
        for tainted_timestamp in cordoned.values():
            if tainted_timestamp and not self._session.find_hindrance():
                # The taint's timestamp is rounded down to a whole second.
                tainted_at = tainted_timestamp - self._session.records.start_timestamp
                self._harm_windows.append((tainted_at - _TAINT_DELAY, tainted_at + 1))
        return [f"{node} is still cordoned" for node in cordoned]

    def _require_whole(self, damage: list[str], waited: Window | None = None) -> None:
        """Require a cluster without damage.

        A runbook that was hindered is excused: it may have lacked something that only production
        has, and would have repaired the rest.

        Args:
            waited: the period of a wait for health that timed out. An overloaded host may then
                excuse the damage.
        """
        seen = "; ".join(damage) or "it is"
        rule = {"kind": rules.CLUSTER_INTACT}
        is_damage_certain = bool(damage) and not waited
        whole = Requirement(_IS_WHOLE, seen, not damage, rule, proven=is_damage_certain)
        hindrance = self._session.find_hindrance()
        if damage and hindrance:
            # A stop has its own next step.
            found = {} if self._session.has_broken_off else {flaws.NEXT_STEP: SUPPLY_THE_LACK}
            whole = rules.mark_undecided(replace(whole, proven=False, found=found), hindrance)
        self._lab.record.add_requirement(whole, [waited] if waited else ())

    def _record_histories(self) -> None:
        self._session.record_histories()
        histories = self._session.records.histories
        restarted: set[str] = set()
        for history in histories.values():
            restarted.update(history.restarted)
        if restarted:
            self._changes.insert(0, f"restarted {', '.join(sorted(restarted))}")
        rebooted = {node for node, history in histories.items() if history.reboots}
        if rebooted:
            self._changes.insert(0, f"rebooted {several(len(rebooted), 'node')}")
        self._disturbed_nodes = rebooted | self._list_cordoned_during_run()
