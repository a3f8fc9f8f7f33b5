"""Let a user's runbook restore etcd from a snapshot, and judge the result.

Two marker ConfigMaps show whether the restore worked: IN_SNAPSHOT exists only in the snapshot, and
AFTER_SNAPSHOT only in the live cluster.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.judge.findings import flaws
from kubedrill.judge.findings.flaws import Flaw
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.components import etcd
from kubedrill.results.run import Window
from kubedrill.runbooks import excuses, placeholders, preparation
from kubedrill.runbooks.restores import members, problems
from kubedrill.runbooks.restores.members import MemberView
from kubedrill.runbooks.restores.problems import AFTER_SNAPSHOT, IN_SNAPSHOT, RestoreTrace
from kubedrill.runbooks.runbook import Runbook
from kubedrill.runbooks.work import Work
from kubedrill.scenario import workload
from kubedrill.scenario.checks import baseline, recovery
from kubedrill.scenario.checks.runbook_session import RUNS_TO_ITS_END, RunbookSession
from kubedrill.scenario.lab import Lab, names
from kubedrill.system import live_line

_SNAPSHOT_PATH = f"{preparation.HOME}/backups/snapshot.db"
# Matches a line of runbooks/assets/list_work.sh: when, and into which directory, etcd was restored.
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


class RestoreCheck:
    """The steps of `etcd-disaster --runbook`, as a context manager.

    Call `take_snapshot`, `run_runbook`, `require_working_cluster` and `sum_up`, in this order.

    Entering it prepares the nodes for the runbook, and leaving it stops the runbook. The changes to
    the cluster are never undone.
    """

    def __init__(self, lab: Lab, runbook: Runbook) -> None:
        self._lab = lab
        self._session = RunbookSession(
            lab, runbook, [Work.RESTORE], {placeholders.SNAPSHOT: _SNAPSHOT_PATH}
        )
        self._etcd_nodes = etcd.etcd_nodes(lab.cluster.nodes)
        self._servers = baseline.create_api_clients(lab, lab.cluster)
        self._members: list[MemberView] = []
        self._old_revision = 0
        self._began_at = 0.0

    def __enter__(self) -> RestoreCheck:
        self._session.begin()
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
        if session.has_broken_off:
            reasons = filter(None, [session.problem, excuses.find(session.output)])
            session.add_undecided(RUNS_TO_ITS_END, "; ".join(reasons))
        session.flag_unchecked_work(session.list_unchecked_work())
        session.flag_unknown_groups()

    def require_working_cluster(self) -> None:
        """Require the snapshot's data, one etcd, and a cluster that acts on a new write."""
        # Each check runs only if the one before it has passed.
        is_restored = not self._session.has_broken_off and self._require_restored()
        if is_restored and self._require_new_pods():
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
        self._warn_of_lower_revision()

    def _require_restored(self) -> bool:
        """Wait for the restored etcd, and record the requirement. Return whether it is met."""
        lab = self._lab
        began = lab.now()
        remaining_flaws = self._await_no_flaws("the restored etcd", self._list_flaws, _ETCD_TIMEOUT)
        # Wrong data or membership is certain to be a flaw: a slow host cannot cause either.
        traces = self._read_traces()
        certain_flaws = [
            *problems.list_wrong_data(self._members, traces),
            *problems.list_wrong_members(self._members),
        ]
        requirement_text = "all API servers show the snapshot, from one etcd with all members"
        # An excuse is a reason why the runbook may work in production, but not in this cluster.
        excuse = excuses.find(self._session.output)
        if remaining_flaws and not traces and excuse:
            self._session.add_undecided(requirement_text, f"nothing was restored, but {excuse}")
        elif certain_flaws or not remaining_flaws:
            lab.add_requirement(flaws.require_none(requirement_text, certain_flaws, "they do"))
        else:
            self._require_in_time(requirement_text, remaining_flaws, (began, lab.now()))
        return not remaining_flaws

    def _require_new_pods(self) -> bool:
        """Require that a new DaemonSet gets a pod on every node. Return whether it does."""
        began = self._lab.now()
        remaining_flaws = self._await_no_flaws(
            "a new pod on every node", self._list_new_pod_flaws, _CONTROLLER_TIMEOUT
        )
        text = "a new write reaches all API servers, and controllers and kubelets act on it"
        self._require_in_time(text, remaining_flaws, (began, self._lab.now()))
        return not remaining_flaws

    def _require_in_time(self, text: str, remaining_flaws: Sequence[Flaw], waited: Window) -> None:
        """Add a requirement whose flaws a busy host could explain."""
        requirement = flaws.require_none(text, remaining_flaws, "each node runs a new pod")
        # A failure that counts as `proven` could not be excused.
        self._lab.add_requirement(replace(requirement, proven=False), [waited])

    def _await_no_flaws(
        self, what: str, list_flaws: Callable[[], list[Flaw]], seconds: float
    ) -> list[Flaw]:
        """Poll `list_flaws` until it returns none. Return the flaws of the last poll."""
        remaining_flaws: list[Flaw] = []

        def check() -> list[Flaw]:
            remaining_flaws[:] = list_flaws()
            return remaining_flaws

        with contextlib.suppress(TimedOut), live_line.waiting_for(what):
            self._lab.expect_quietly(check, lambda _: not remaining_flaws, within=seconds, every=2)
        return remaining_flaws

    def _list_flaws(self) -> list[Flaw]:
        """Return the flaws of etcd. If it has none, return those of the API servers."""
        prefix = f"/registry/configmaps/{self._lab.namespace}/"
        with ThreadPoolExecutor() as pool:
            self._members = list(
                pool.map(lambda node: members.read(node, prefix), self._etcd_nodes)
            )
        etcd_flaws = [
            *problems.list_wrong_data(self._members, ()),
            *problems.list_wrong_members(self._members),
            *problems.list_silent_members(self._members),
        ]
        if etcd_flaws:
            return etcd_flaws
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
        session = self._session
        traces = []
        for node in self._etcd_nodes:
            with contextlib.suppress(KubedrillError):  # the node is down
                for stamp, directory in _RESTORE_LOG_LINE.findall(preparation.read_commands(node)):
                    written = float(stamp) - session.start_timestamp
                    moment = session.log.describe_moment((written, written))
                    traces.append(RestoreTrace(node.name, directory, moment))
        return traces

    def _warn_of_lower_revision(self) -> None:
        # The old revision counts as compacted only if the restore has bumped the revision.
        if not members.is_compacted(self._etcd_nodes[0], self._old_revision):
            self._lab.note(
                "warning: the restore lowered etcd's revision, "
                "so any client that was not restarted may keep stale "
                f"data; {problems.BUMP_REVISION_ADVICE}"
            )

    def _note_removed_commands(self) -> None:
        version = next((member.version for member in self._members if member.version), "")
        for command in problems.list_removed_commands(self._session.read_commands(), version):
            removal = f"etcd {version} accepts `etcdctl {command}`, but 3.6 has removed it"
            self._lab.note(f"warning: {removal}; write `etcdutl {command}`")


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
