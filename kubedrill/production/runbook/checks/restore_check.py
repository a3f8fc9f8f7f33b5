"""Let a user's runbook restore etcd from a snapshot, and judge the result.

Two marker ConfigMaps show whether the restore worked: IN_SNAPSHOT exists only in the snapshot, and
AFTER_SNAPSHOT only in the live cluster.
"""

import contextlib
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from kubedrill.cluster.kube.client import ApiUnavailable, Kube
from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.results.run import Requirement
from kubedrill.drill.run import workload
from kubedrill.drill.run.checks import baseline, recovery
from kubedrill.drill.run.lab import Lab, names
from kubedrill.production.runbook import placeholders, preparation
from kubedrill.production.runbook.checks import prepare_step
from kubedrill.production.runbook.checks.runbook_session import RunbookSession
from kubedrill.production.runbook.restores import members, problems, programs
from kubedrill.production.runbook.restores.members import MemberView
from kubedrill.production.runbook.restores.problems import AFTER_SNAPSHOT, IN_SNAPSHOT, RestoreTrace
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.stops import diagnosis, known_errors
from kubedrill.production.runbook.stops.model import StopCause
from kubedrill.production.runbook.tools import LOCAL_TOOLS, RunbookTools
from kubedrill.production.runbook.work import Work
from kubedrill.system import live_line, parallel
from kubedrill.system.errors import KubedrillError, TimedOut
from kubedrill.system.terminal.console import several
from kubedrill.system.wait import CheckResult

_SNAPSHOT_PATH = f"{preparation.HOME}/backups/snapshot.db"
# Matches a line of production/runbook/assets/list_work.sh: when, and into which directory, etcd was
# restored.
_RESTORE_LOG_LINE = re.compile(r"(?m)^etcdutl snapshot restore at ([\d.]+) into (.*)/member/snap$")
_DAEMON_SET_NAME = "after-the-restore"
# Seconds. A kubelet waits up to two minutes for an API server without etcd before it starts the
# next etcd.
_ETCD_TIMEOUT = 180
# Seconds. Controllers and kubelets pause for up to a minute after a long outage.
_CONTROLLER_TIMEOUT = 120
_RESTART_CONTROLLERS = (
    f"restart the controller managers, schedulers and kubelets, or {problems.BUMP_REVISION_ADVICE}"
)
# The texts of the requirements.
_HAS_DATA = "etcd has the data of the snapshot"
_HAS_MEMBERS = "etcd is one cluster, and each member votes at its node's address"
_SERVERS_AGREE = "all API servers show the snapshot"
_ACTS_ON_WRITES = "a new write reaches all API servers, and controllers and kubelets act on it"
_PROGRAMS_RUN = "every program that ran before the runbook runs again"


@dataclass(frozen=True)
class _Miss:
    """A requirement that is not met now. It is certain if no wait can change that."""

    text: str
    flaws: list[Flaw]
    is_certain: bool = False

    def __str__(self) -> str:
        return "; ".join(flaw.problem for flaw in self.flaws)


class RestoreCheck:
    """The steps of `etcd-disaster --runbook`, as a context manager.

    Call `take_snapshot`, `run_runbook`, `require_working_cluster` and `sum_up`, in this order.

    Entering it prepares the nodes for the runbook, and leaving it stops the runbook. The changes to
    the cluster are never undone.
    """

    def __init__(self, lab: Lab, runbook: Runbook, tools: RunbookTools = LOCAL_TOOLS) -> None:
        self._lab = lab
        self._session = RunbookSession(
            lab, runbook, [Work.RESTORE], tools, {placeholders.SNAPSHOT: _SNAPSHOT_PATH}
        )
        self._etcd_nodes = etcd.etcd_nodes(lab.cluster.nodes)
        self._servers = baseline.create_api_clients(lab, lab.cluster)
        self._members: list[MemberView] = []
        self._traces_by_node: dict[str, list[RestoreTrace]] = {}
        self._old_revision = 0
        self._began_at = 0.0

    def __enter__(self) -> RestoreCheck:
        self._session.begin()
        prepare_step.run(self._lab, self._session)
        return self

    def __exit__(self, *_: object) -> None:
        self._session.end()

    def take_snapshot(self) -> None:
        """Save a snapshot, copy it to all control planes and etcd nodes, and swap the markers."""
        lab = self._lab
        source = self._etcd_nodes[0]
        lab.apply(_build_marker(IN_SNAPSHOT))
        lab.command(f"etcdctl snapshot save {_SNAPSHOT_PATH}     (on {source.name})")
        members.save_snapshot(source, _SNAPSHOT_PATH)
        receivers = dict.fromkeys([*lab.control_planes(), *self._etcd_nodes])
        others = [node for node in receivers if node is not source]
        self._session.jump_host.copy_to_nodes(_SNAPSHOT_PATH, source, others)
        lab.kubectl_retrying(
            "delete",
            "configmap",
            IN_SNAPSHOT,
            "--namespace",
            lab.namespace,
            "--ignore-not-found",
        )
        lab.apply(_build_marker(AFTER_SNAPSHOT))
        lab.say(
            f"only the snapshot has the ConfigMap {IN_SNAPSHOT}, "
            f"and only the cluster has {AFTER_SNAPSHOT}"
        )
        self._old_revision = lab.read(lambda: members.read_revision(source))

    def run_runbook(self) -> None:
        session = self._session
        self._began_at = self._lab.now()
        session.run()
        session.await_background_jobs()
        session.judge_stop(lambda _: self._explain_removed_restore())
        session.flag_unchecked_work(session.list_unchecked_work())
        session.flag_unknown_groups()

    def _explain_removed_restore(self) -> StopCause | None:
        return problems.explain_removed_restore(*self._read_removed_commands())

    def _read_removed_commands(self) -> tuple[list[str], str]:
        """Return the removed commands of etcdctl that the runbook called, and etcdctl's version."""
        commands = problems.list_removed_commands(self._session.records.read_commands())
        return commands, programs.read_etcdctl_version(self._etcd_nodes[0]) if commands else ""

    def require_working_cluster(self) -> None:
        """Require the snapshot's data, one etcd, and a cluster that acts on a new write."""
        if self._session.has_broken_off:
            self._record_what_is_left()
        elif self._require_restored() and self._require_all_at_work():
            self._report_success()
            recovery.await_answer(
                self._lab, "writes succeed", ["api-write"], within=_CONTROLLER_TIMEOUT
            )
            recovery.await_requests(self._lab)
        self._session.record_histories()
        self._note_removed_commands()
        self._session.note_skipped_parts()

    def sum_up(self) -> None:
        """Add the outage of writes to the summary. Call this once sampling has ended."""
        lab = self._lab
        has_succeeded = bool(lab.summary)  # only `_report_success` writes a summary
        if has_succeeded:
            lab.summary += f"; writes were down for {lab.figures('api-write').longest:.0f} s"

    def _report_success(self) -> None:
        lab = self._lab
        took = lab.now() - self._began_at
        lab.fact("from the start of the runbook until the cluster worked again", f"{took:.0f} s")
        lab.summary = (
            f"{self._session.name} restored the snapshot, "
            f"and the cluster worked again after {took:.0f} s"
        )
        self._require_higher_revision()

    def _record_what_is_left(self) -> None:
        """Say in which state a runbook has broken off. No wait could lead to a verdict."""
        miss = self._examine_restore()
        if miss:
            self._add_undecided(miss)

    def _require_restored(self) -> bool:
        """Wait for etcd and the API servers, and return whether they show the snapshot."""
        began = self._lab.now()
        miss = self._await_outcome("the restored etcd", self._examine_restore, _ETCD_TIMEOUT)
        good_news = problems.describe_restored_data(self._members)
        if good_news == problems.DATA_ARE_BACK:
            self._add_met(_HAS_DATA, good_news)
        if miss is None:
            self._add_met(_HAS_MEMBERS, several(len(self._members), "member"))
            self._add_met(_SERVERS_AGREE, "they do")
            return True
        session = self._session
        excuse = session.describe_block() or known_errors.find_excuse(session.output)
        is_untouched = not self._read_traces() and not good_news
        removed = self._explain_removed_restore() if is_untouched else None
        if removed:
            excused = Flaw(f"nothing was restored: {removed.problem}", removed.cure)
            self._add_undecided(_Miss(_HAS_DATA, [excused]), next_step=removed.cure)
        elif excuse and is_untouched:
            excused = Flaw(f"nothing was restored, but {excuse}", "")
            self._add_undecided(_Miss(_HAS_DATA, [excused]))
        else:
            self._add_missed(miss, began)
        return False

    def _require_all_at_work(self) -> bool:
        """Wait for a new pod on every node and for all programs, and return whether they run."""
        began = self._lab.now()
        miss = self._await_outcome("a working cluster", self._examine_work, _CONTROLLER_TIMEOUT)
        if miss:
            self._add_missed(miss, began)
            return False
        self._add_met(_ACTS_ON_WRITES, "each node runs a new pod")
        self._add_met(_PROGRAMS_RUN, "they do")
        return True

    def _await_outcome(
        self, what: str, examine: Callable[[], _Miss | None], seconds: float
    ) -> _Miss | None:
        """Poll until nothing is missed, or a miss is certain. Return the last poll's miss."""
        last_miss: _Miss | None = None

        def is_decided(miss: _Miss | None) -> CheckResult:
            nonlocal last_miss
            last_miss = miss
            return miss is None or miss.is_certain, str(miss or "")

        try:
            with live_line.waiting_for(what):
                return self._lab.poll(examine, is_decided, within=seconds, what=what, every=2)
        except TimedOut:
            if last_miss is None:  # every poll has raised an error
                raise
            return last_miss

    def _add_met(self, text: str, seen: str) -> None:
        self._lab.record.add_requirement(flaws.require_none(text, [], seen))

    def _add_missed(self, miss: _Miss, waited_since: float) -> None:
        """Add a missed requirement. A busy host can excuse it unless it is certain."""
        hindrance = self._session.find_hindrance()
        if hindrance:
            self._add_undecided(miss, hindrance)
            return
        requirement = replace(self._build_requirement(miss), proven=miss.is_certain)
        self._lab.record.add_requirement(requirement, [(waited_since, self._lab.now())])

    def _add_undecided(
        self, miss: _Miss, excuse: str = "", next_step: str = diagnosis.SUPPLY_THE_LACK
    ) -> None:
        # Its kind tells the runner not to wait for a healthy cluster.
        requirement = replace(self._build_requirement(miss), proven=False)
        if not self._session.has_broken_off:  # a stop has its own next step
            found = {**requirement.found, flaws.NEXT_STEP: next_step}
            requirement = replace(requirement, found=found)
        self._lab.record.add_requirement(rules.mark_undecided(requirement, excuse))

    def _build_requirement(self, miss: _Miss) -> Requirement:
        """Return a missed requirement, which also says if the data are back."""
        *others, last = miss.flaws
        good_news = problems.describe_restored_data(self._members)
        if good_news:
            last = replace(last, problem=f"{last.problem}; {good_news}")
        return flaws.require_none(miss.text, [*others, last], "")

    def _examine_restore(self) -> _Miss | None:
        """Return the first miss of etcd or of the API servers. Certain ones come first."""
        prefix = f"/registry/configmaps/{self._lab.namespace}/"
        views = parallel.each(lambda node: members.read(node, prefix), self._etcd_nodes)
        self._members = views
        traces = self._read_traces()
        final_views = problems.keep_final_responses(views, traces)
        miss = _find_first(
            _Miss(_HAS_DATA, problems.list_wrong_data(final_views, traces), is_certain=True),
            _Miss(_HAS_MEMBERS, problems.list_wrong_members(final_views), is_certain=True),
            _Miss(_PROGRAMS_RUN, self._abandoned_programs, is_certain=True),
            _Miss(_HAS_DATA, problems.list_wrong_data(views, traces)),
            _Miss(_HAS_MEMBERS, problems.list_wrong_members(views)),
            _Miss(_PROGRAMS_RUN, problems.list_silent_members(views)),
        )
        return miss or _find_first(_Miss(_SERVERS_AGREE, self._list_server_flaws()))

    def _examine_work(self) -> _Miss | None:
        return _find_first(
            _Miss(_ACTS_ON_WRITES, self._list_new_pod_flaws()),
            _Miss(_PROGRAMS_RUN, self._session.list_lost_programs()),
        )

    @cached_property
    def _abandoned_programs(self) -> list[Flaw]:
        """The programs that nothing is going to start. Read this once the runbook has ended."""
        nodes = self._session.servers
        stopped = [node.name for node in nodes if programs.is_kubelet_stopped(node)]
        without_manifest = self._session.list_programs_lost_for_good()
        return [*without_manifest, *problems.list_stopped_kubelets(stopped)]

    def _list_server_flaws(self) -> list[Flaw]:
        path = f"/api/v1/namespaces/{self._lab.namespace}/configmaps"
        markers_by_server = {name: _list_names(api, path) for name, api in self._servers.items()}
        return problems.list_wrong_servers(markers_by_server)

    def _list_new_pod_flaws(self) -> list[Flaw]:
        """Create a DaemonSet, and return a flaw for the first component that has not acted."""
        lab = self._lab
        try:
            lab.kubectl(
                "apply", "--filename=-", stdin=workload.manifest(_build_daemon_set()), timeout=20
            )
            pods = lab.api.pods(lab.namespace, f"app={_DAEMON_SET_NAME}")
        except KubedrillError:
            cure = "see the logs of etcd and the API servers in the report"
            return [Flaw("the API accepts no write", cure)]
        for name, api in self._servers.items():
            responses = _list_names(api, f"/apis/apps/v1/namespaces/{lab.namespace}/daemonsets")
            if not responses or not all(_DAEMON_SET_NAME in response for response in responses):
                cure = f"restart all API servers, or {problems.BUMP_REVISION_ADVICE}"
                return [Flaw(f"the API server on {name} does not show a new write", cure)]
        nodes = names([*lab.control_planes(), *lab.workers()])
        if len(pods) < len(nodes):
            problem = "the controller manager does not create the pods of a new DaemonSet"
            return [Flaw(problem, _RESTART_CONTROLLERS)]
        if not all(pod.node for pod in pods):
            return [Flaw("the scheduler does not place new pods", _RESTART_CONTROLLERS)]
        nodes_with_pods = {pod.node for pod in pods if pod.ready}
        idle = [node for node in nodes if node not in nodes_with_pods]
        if idle:
            problem = f"the kubelet on {', '.join(idle)} does not start a new pod"
            return [Flaw(problem, _RESTART_CONTROLLERS)]
        return []

    def _read_traces(self) -> list[RestoreTrace]:
        """Return the restores that the etcd nodes have logged, and the task that ran each."""
        traces = []
        for node in self._etcd_nodes:
            # The search takes a while, and its result stays the same once the runbook has ended.
            if node.name not in self._traces_by_node:
                with contextlib.suppress(KubedrillError):  # the node is down
                    self._traces_by_node[node.name] = self._search_traces(node)
            traces += self._traces_by_node.get(node.name, [])
        return traces

    def _search_traces(self, node: Node) -> list[RestoreTrace]:
        session = self._session
        traces = []
        for stamp, directory in _RESTORE_LOG_LINE.findall(preparation.read_commands(node)):
            written = float(stamp) - session.records.start_timestamp
            moment = session.log.describe_moment((written, written))
            traces.append(RestoreTrace(node.name, directory, moment))
        return traces

    def _require_higher_revision(self) -> None:
        # The old revision counts as compacted only if the restore has bumped the revision.
        if not members.is_compacted(self._etcd_nodes[0], self._old_revision):
            harm = (
                "the restore lowered etcd's revision, so any client that was not restarted "
                f"may keep stale data; {problems.BUMP_REVISION_ADVICE}"
            )
            self._lab.omit(harm, "lower-revision", "harm")

    def _note_removed_commands(self) -> None:
        commands, version = self._read_removed_commands()
        for command in commands:
            self._lab.note(f"warning: {problems.describe_removed_command(command, version)}")


def _find_first(*candidates: _Miss) -> _Miss | None:
    return next((miss for miss in candidates if miss.flaws), None)


def _list_names(api: Kube, path: str) -> list[set[str]] | None:
    """Return two sets of object names: as listed from etcd, and from the API server's cache.

    Return None if the server does not respond.
    """
    try:
        responses = [api.items(path), api.items(path, resourceVersion="0")]
    except ApiUnavailable:
        return None
    return [{item["metadata"]["name"] for item in items} for items in responses]


def _build_marker(name: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": workload.NAMESPACE},
    }


def _build_daemon_set() -> dict[str, Any]:
    """Return a DaemonSet that runs on every node, whatever its taints."""
    daemon_set = workload.daemon_set(_DAEMON_SET_NAME, "")
    pod = daemon_set["spec"]["template"]["spec"]
    del pod["nodeSelector"]
    pod["tolerations"] = [{"operator": "Exists"}]
    return daemon_set
