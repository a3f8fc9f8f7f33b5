"""Clean up a cluster before and after a drill, check its health, and save its logs.

kubedrill deletes the drill's namespace and that of the probe pods only if it created them itself.
"""

import contextlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from kubedrill.cluster.config import reach
from kubedrill.cluster.config.network_plugin import NetworkPlugin
from kubedrill.cluster.host.cpu import TimeAndLoad
from kubedrill.cluster.kube.access.kubeconfig import PREFIX
from kubedrill.cluster.kube.namespace_removal import (
    NamespaceRemover,
    NamespaceStuck,
    is_terminating,
)
from kubedrill.cluster.kube.network import PRIVILEGED, to_yaml
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import secret_objects
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.health import logs, node_age, status
from kubedrill.cluster.twin.saved import twin_edits
from kubedrill.drill.probes import in_pod, manifest
from kubedrill.drill.probes.manifest import NAMESPACE, RUN_LABEL
from kubedrill.drill.report.summary import limit_table
from kubedrill.drill.results import history
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import FaultSpan, Run
from kubedrill.drill.run import workload
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.controllers import dns_placement
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.recording import component_logs
from kubedrill.drill.run.sampling.monitor import POD, SECOND_POD
from kubedrill.drill.run.twins import omissions
from kubedrill.system import parallel
from kubedrill.system.errors import Busy, ClusterHint, CommandFailed, KubedrillError, TimedOut
from kubedrill.system.masking import user_data
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import Clock, until

_REPORTED_IMPORTS = {"files", "like", "kubernetes", "edits", "missing_plugin"}
_NAMESPACES = (workload.NAMESPACE, manifest.NAMESPACE)
# A run writes at least twice a second.
_QUIET_SECONDS = 2


class Caretaker:
    """Prepares and cleans up a cluster that kubedrill created."""

    def __init__(
        self,
        cluster: Cluster,
        console: Console,
        read_status: Callable[[Cluster], status.ClusterStatus] = status.cluster_status,
        collect_logs: Callable[[Sequence[Node], Path, str], object] = logs.collect,
    ) -> None:
        self._read_status = read_status
        self._collect_logs = collect_logs
        self.cluster = cluster
        self.console = console
        # The namespaces that `clear` may delete. Empty until `prepare` has checked their labels.
        self._own_namespaces: list[str] = []
        self._skips_cleanup = False
        self._held_logs = ""
        # The user's network plugin with its version, once `prepare` has found one.
        self.plugin = ""
        # As in `DrillRequest`.
        self.entry = ""

    def settings(self) -> Mapping[str, Any]:
        """Return the cluster's settings for the report."""
        spec = self.cluster.spec
        settings = spec.model_dump(mode="json", by_alias=True, exclude={"imported", "reach"})
        if not spec.extra_volumes:
            del settings["extraVolumes"]
        if isinstance(spec.network, NetworkPlugin):
            # Leave out the file paths and URLs from which the plugin is installed.
            settings["network"] = spec.network.without_directories().model_dump(mode="json")
        imported = spec.imported.model_dump(mode="json", by_alias=True, include=_REPORTED_IMPORTS)
        imported = {key: value for key, value in imported.items() if value}
        if imported:
            settings["imported"] = imported
        return settings

    def unhealthy(self, lab: Lab) -> list[str]:
        """Return why the cluster is not healthy after the drill; empty if it is healthy."""
        has_users_plugin = bool(self.plugin)
        within = recovery.PLUGIN_RESTART if has_users_plugin else 60
        try:
            lab.poll(
                lambda: self._read_status(self.cluster),
                lambda health: (health.healthy, health.summary),
                within=within,
            )
        except KubedrillError as error:
            return [f"the cluster is not healthy after the drill: {'; '.join(error.evidence)}"]
        return []

    def register_secrets(self, lab: Lab) -> None:
        """Let the report mask the cluster's Secrets, whoever has created them."""
        secret_objects.register_cluster(lab.api)

    def keep_logs(self, folder: Path) -> None:
        """Save the logs of all nodes in a directory. Called for runs that have not passed."""
        self._collect_logs(self.cluster.nodes, folder, self._held_logs)

    def _hold_pod_logs(self, lab: Lab) -> None:
        nodes = filter_by_role(self.cluster.nodes, "control-plane", "worker")
        self._held_logs = logs.hold_pod_logs(nodes, lab.say)

    def read_warnings(
        self, now: Callable[[], float], faults: Sequence[FaultSpan]
    ) -> Sequence[LogLine]:
        """Return the warnings and errors that components have logged during the run."""
        return component_logs.read(self.cluster.nodes, now, faults)

    def record(self, run: Run, taken: TimeAndLoad) -> None:
        """Append a run's figures to the history, for trends. `taken` is the host's CPU usage."""
        record = history.build_run_record(run, self.cluster.measurement_tags, taken, self.entry)
        history.append(replace(record, judged=limit_table.list_judged_figures(run)))

    def prepare(self, lab: Lab) -> None:
        """Remove what earlier runs left, and find out which namespaces are the user's.

        Raises:
            KubedrillError: the user has a namespace with the name of the drill's, the API does
                not respond, or the nodes are too old.
            NamespaceStuck: a namespace of an earlier run stays Terminating.
            Busy: another run is measuring the cluster.
        """
        self._report_imported_settings(lab)
        lab.internal.before_baseline = lambda: self._hold_pod_logs(lab)
        if not self.cluster.spec.has_flannel:
            self.plugin = str(lab.read(lab.api.plugin) or "")

        namespaces = _read_namespaces(lab)
        user_namespaces = [item["metadata"]["name"] for item in namespaces if not _is_ours(item)]
        if workload.NAMESPACE in user_namespaces:
            raise self._build_name_clash_error()
        self._own_namespaces = [name for name in _NAMESPACES if name not in user_namespaces]
        terminating = [item["metadata"]["name"] for item in namespaces if is_terminating(item)]
        self._clear_leftovers(lab, terminating)
        nodes = filter_by_role(self.cluster.nodes, "control-plane", "worker")
        node_age.require_current(self.cluster.spec.name, nodes)
        dns_placement.spread(lab)
        parallel.each(lambda node: _delete_stale_conntrack_entries(node, self.console), nodes)
        if manifest.NAMESPACE in self._own_namespaces:
            create_probe_namespace(lab)

    def _report_imported_settings(self, lab: Lab) -> None:
        """Report how the cluster differs from the settings that the user has imported."""
        spec = self.cluster.spec
        user_data.register(self.settings())
        lab.record.omissions.extend(omissions.list_all(spec))
        if spec.has_firewall or spec.reach:
            lab.fact("nodes and pods reach", reach.describe(spec.reach or ()))
        remarks = spec.imported.list_remarks()
        if remarks:
            lab.fact("left out of your settings, or changed", "\n".join(remarks))
        edits = twin_edits.describe_edits(spec.imported, spec.node_keys())
        if edits:
            lab.fact("settings that are in no ConfigMap", "\n".join(edits))

    def _build_name_clash_error(self) -> KubedrillError:
        return KubedrillError(
            f"drills delete the namespace {workload.NAMESPACE}, "
            "and kubedrill did not create the one that exists",
            evidence=["nothing was changed"],
            todo=[
                "run the drill on a new cluster: kubedrill scenario NAME --fresh",
                ClusterHint(
                    "if a killed drill left it, delete it: "
                    f"kubectl --context {PREFIX}{self.cluster.spec.name} "
                    f"delete namespace {workload.NAMESPACE}"
                ),
            ],
        )

    def clear(self, lab: Lab) -> None:
        """Remove everything that a drill created, so that the next drill finds nothing of it."""
        if self._skips_cleanup:
            return
        try:
            self._remove_objects(lab)
        except NamespaceStuck as error:
            self.console.say(str(error))

    def _clear_leftovers(self, lab: Lab, namespaces: Sequence[str]) -> None:
        """Wait for terminating namespaces to disappear, and remove what earlier runs left.

        If this raises, `clear` does nothing: it would run into the same timeout, or remove the
        objects of another run.
        """
        self._skips_cleanup = True
        require_no_other_run(lab.kubectl, self.cluster.clock)
        if namespaces:
            with contextlib.suppress(CommandFailed):  # the user may lack the permission to look
                self._make_remover(lab).await_deletions(*namespaces)
        self._remove_objects(lab)
        self._skips_cleanup = False

    def _make_remover(self, lab: Lab) -> NamespaceRemover:
        return NamespaceRemover(lab.kubectl, self.console.say, lab.patience, self.cluster.clock)

    def _remove_objects(self, lab: Lab) -> None:
        """Delete the drill's objects and namespaces. Raise NamespaceStuck if one of these stays.

        Pods are deleted first. If a pod is left when its namespace is deleted, the namespace
        controller looks again only after half of the pods' grace period (ResourcesRemainingError in
        pkg/controller/namespace). On slow nodes each look takes a minute.
        """
        if not self._own_namespaces:
            return
        if lab.is_judged_broken:
            # Its controllers may never finish the deletion. The next drill waits for it.
            flags = ("--ignore-not-found", "--wait=false")
            with contextlib.suppress(KubedrillError):
                lab.kubectl("delete", "namespace", *self._own_namespaces, *flags, timeout=5)
            return
        timeout_flag = f"--timeout={lab.cluster.limit(30):g}s"
        kinds = "deployments,daemonsets,statefulsets,replicasets,pods"
        deletions: list[tuple[str, ...]] = [
            (kinds, "--all", "--namespace", name) for name in self._own_namespaces
        ]
        # If kubedrill did not create the probes' namespace, delete only the probes in it. An
        # administrator may have created it, for `kubedrill measure` or for a pull Secret.
        if manifest.NAMESPACE not in self._own_namespaces:
            deletions += _list_probe_deletions()
        for arguments in deletions:
            # This may fail: only the removal of the namespace matters.
            with contextlib.suppress(KubedrillError):
                lab.kubectl("delete", *arguments, "--now", timeout_flag, timeout=60)
        try:
            self._make_remover(lab).remove(*self._own_namespaces)
        except NamespaceStuck:
            raise
        except KubedrillError as error:
            self.console.say(
                f"the objects of the drill could not be removed: {error.what}; remove them later: "
                f"kubectl delete namespace {' '.join(self._own_namespaces)}"
            )


class NoCleanUp(Caretaker):
    """A caretaker for a new cluster that is deleted after one drill, and so needs no cleanup."""

    def _remove_objects(self, lab: Lab) -> None:
        """Leave the drill's objects where they are."""


def warn_of_running_probe_pods(cluster: Cluster, console: Console) -> None:
    """Tell the user how to remove probe pods that are still running, if there are any.

    kubedrill does not remove them itself. `measure` holds no lock, so they may still be in
    use.
    """
    path = f"/api/v1/namespaces/{manifest.NAMESPACE}/pods"
    selector = ",".join(f"{key}={value}" for key, value in manifest.OWNER.items())
    # A cluster that does not respond has no running probe pods to report.
    with contextlib.suppress(KubedrillError):
        api = cluster.open_api(2)
        if not api.items(path, labelSelector=selector):
            return
        kubectl = f"kubectl --context {PREFIX}{cluster.spec.name} --namespace {manifest.NAMESPACE}"
        console.say(
            "probe pods are running. If their run was killed, remove them, "
            "and the headers that they send:"
        )
        console.line(f"{kubectl} delete deployments,pods --selector {selector}")
        console.line(f"{kubectl} delete --ignore-not-found secret {in_pod.SECRET}")


def _delete_stale_conntrack_entries(node: Node, console: Console) -> None:
    """Delete a node's conntrack entries of connections to Services that no pod has answered.

    The kernel keeps such an entry for two minutes, and kube-proxy does not delete it. A new
    connection from the same port would go to a pod that died in an earlier drill, and its failure
    would count for this drill.
    """
    delete = ["conntrack", "--delete", "--proto", "tcp", "--state", "SYN_SENT", "--dst-nat"]
    try:
        node.run(delete, show=False, timeout=30)
    except KubedrillError as error:
        # conntrack also exits with status 1 if there was nothing to delete.
        if isinstance(error, CommandFailed) and "0 flow entries" in error.output:
            return
        console.say(
            f"{node.name} may still send requests to dead pods of an earlier drill: {error.what}; "
            "if one ended in the last two minutes, run this drill again"
        )


def _read_namespaces(lab: Lab) -> list[Object]:
    """Return the drill's namespace and the probes' namespace, if they exist."""
    result = lab.kubectl_retrying(
        "get", "namespace", *_NAMESPACES, "--ignore-not-found", "--output=json"
    )
    if not result.stdout.strip():
        return []
    return list(json.loads(result.stdout)["items"])


def _is_ours(namespace: Object) -> bool:
    """Return whether a namespace has the labels that kubedrill gives its own."""
    labels = namespace["metadata"].get("labels") or {}
    return all(labels.get(key) == value for key, value in manifest.OWNER.items())


def create_probe_namespace(lab: Lab) -> None:
    metadata = {"name": manifest.NAMESPACE, "labels": manifest.OWNER | PRIVILEGED}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
    # Use `create`, not `apply`. The namespace is later applied again without labels, and that would
    # remove labels that came from an earlier `apply`.
    lab.kubectl("create", "-f", "-", stdin=to_yaml([namespace]), check=False)


def _list_probe_deletions() -> list[tuple[str, ...]]:
    """Return arguments for `kubectl delete` that remove the probes, but not their namespace."""
    named_objects = (
        f"daemonset/{POD}",
        f"pod/{POD}",
        f"pod/{SECOND_POD}",
        f"secret/{in_pod.SECRET}",
        f"configmap/{manifest.READ_CONFIG_MAP}",
        f"rolebinding/{in_pod.ACCOUNT}",
        f"role/{in_pod.ACCOUNT}",
        f"serviceaccount/{in_pod.ACCOUNT}",
    )
    return [
        (*named_objects, "--ignore-not-found", "--namespace", manifest.NAMESPACE),
        ("configmaps", f"--selector={manifest.RUN_LABEL}", "--namespace", manifest.NAMESPACE),
    ]


def require_no_other_run(kubectl: Callable[..., Result], clock: Clock) -> None:
    """Raise Busy if test writes are arriving. Those of a killed run have stopped.

    All runs share one namespace, which each of them empties first. That would end a colleague's
    measurement, or a `measure` beside a drill, and the upgrade that it measures cannot be repeated.
    """

    def read_revisions() -> set[str]:
        scope = (f"--namespace={NAMESPACE}", f"--selector={RUN_LABEL}")
        output = "--output=jsonpath={.items[*].metadata.resourceVersion}"
        return set(kubectl("get", "configmaps", *scope, output, check=False).stdout.split())

    first_revisions = read_revisions()
    if not first_revisions:
        return
    try:
        until(
            read_revisions,
            lambda revisions: bool(revisions - first_revisions),
            within=_QUIET_SECONDS,
            every=0.5,
            what="writes of another run",
            clock=clock,
        )
    except TimedOut:
        return
    raise Busy(
        "another run of kubedrill is measuring this cluster; nothing was changed",
        evidence=[f"its test writes are arriving in the namespace {NAMESPACE}"],
        todo=["wait until it ends"],
    )
