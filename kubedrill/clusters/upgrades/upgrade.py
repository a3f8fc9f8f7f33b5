"""Upgrade a running cluster to the next Kubernetes minor version: `invoke upgrade`.

The order is that of https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/:
control planes first, then workers. A control plane gets no new connections from the load balancer
during its upgrade. On each node, kubeadm upgrades the files that it wrote; then the node is
drained, gets its new kubelet, and takes pods again. Nodes of an external etcd come last, and only
get a new kubelet.

Each node shows how far its upgrade has come, so the same command continues an interrupted upgrade.
If a kubeadm of the interrupted run is still running in a node, the upgrade first waits for its end.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names, old_parameters
from kubedrill.bootstrap import kubeadm_config
from kubedrill.bootstrap.kubeadm import await_no_kubeadm, run_kubeadm
from kubedrill.clusters import cluster as clusters
from kubedrill.clusters import lifecycle
from kubedrill.clusters.add_ons import addon_manager
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.clusters.container_images import load
from kubedrill.clusters.data import node_data
from kubedrill.clusters.edited_files import KUBELET_PATCH
from kubedrill.clusters.health import outage, status
from kubedrill.clusters.membership import drain, endpoint
from kubedrill.clusters.upgrades import feature_gates, upgrade_parts
from kubedrill.clusters.upgrades.upgrade_etcd import EtcdNodes
from kubedrill.clusters.upgrades.upgrade_kubelet import SERVES, Kubelets
from kubedrill.config import versions
from kubedrill.errors import OF_CONTAINERS, InvalidSpec, KubedrillError, TimedOut
from kubedrill.host import cache
from kubedrill.images import build
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.images.nodes.store import CONTROL_PLANE
from kubedrill.images.prebuilt import official_packages
from kubedrill.kube import checks
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.components import etcd, loadbalancer
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.providers import record
from kubedrill.providers.base import File, Node, names
from kubedrill.providers.metadata import has_file, require_no_unfinished_restore
from kubedrill.providers.nodes import of_role, until_api_serves
from kubedrill.system import dry_run, paths
from kubedrill.system.shell import Result
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

# Marker file in a node: kubeadm has finished its part for that version.
DONE = "/var/lib/kubedrill/kubeadm-of-{version}"
# Disruption budget that keeps one pod of CoreDNS during drains. Without it, both go at once if they
# share a node.
BUDGET = "kubedrill-upgrade"
# Seconds. Limits, not expectations: kubeadm gives each static pod five minutes.
_KUBEADM = 1500
# Time for kubeadm to end after its limit, even if it must be killed.
_ENDS = 30
_PULL = 600


def target_version(there: str, to: str) -> str:
    """Return the Kubernetes version that a cluster is to be upgraded to.

    Returns:
        '1.37', or '1.34.3' (see versions.parse_wanted). Its minor version may be that which the
        cluster has already.
    """
    try:
        wanted = versions.parse_wanted(to)
    except ValueError as error:
        raise InvalidSpec(
            f"{error}; nothing was changed", todo=["write: invoke upgrade --to 1.37"]
        ) from None
    now = versions.minor_of(there)
    if versions.number(wanted) < versions.number(there)[: len(versions.number(wanted))]:
        raise InvalidSpec(
            f"cannot downgrade from Kubernetes {there} to {to}",
            evidence=[
                "kubeadm upgrades to the same or the next minor version; nothing was changed"
            ],
            todo=["restore a checkpoint from before the upgrade: invoke restore NAME"],
        )
    if not any(versions.covers(version, wanted) for version in (now, versions.next_minor(now))):
        raise InvalidSpec(
            f"from Kubernetes {there} to {to} is more than one minor version",
            evidence=["kubeadm upgrades one minor version at a time; nothing was changed"],
            todo=[f"first: invoke upgrade --to {versions.next_minor(now)}"],
        )
    return wanted


@old_parameters(place="platform")
def upgrade(
    platform: Platform,
    cluster: Cluster,
    to: str,
    console: Reporter,
    *,
    stay: str = "",
    done: Callable[[Node], None] = lambda _: None,
    delete_data: bool = False,
) -> Cluster:
    """Upgrade a cluster to another Kubernetes version, or continue an interrupted upgrade.

    Args:
        stay: labels of pods that no drain evicts, for kubectl's --pod-selector with '!=':
            'app!=probe'.
        delete_data: drain nodes even if pods have files in emptyDir volumes.

    Raises:
        DataInTheWay: pods have such files, and nothing was deleted.
        InvalidSpec: the version is not the next one, or does not suit the cluster's etcd or feature
            gates. Nothing was changed.
        KubedrillError: the cluster is not ready for the upgrade, and nothing was changed; or a step
            failed.
    """
    name = cluster.spec.name
    if not cluster.spec.kind.upgrades:
        raise KubedrillError(f"{cluster.spec.kind.plural} cannot be upgraded", todo=[OF_CONTAINERS])
    if cluster.upgrading:  # it must end before other tasks can
        require_no_unfinished_restore(name, cluster.restoring)
    else:
        cluster.require_finished()
    before = record.load(platform.provider, name)
    there = before.spec.version()
    wanted = target_version(there, to)
    if cluster.upgrading:
        if not versions.covers(wanted, versions.exact(cluster.upgrading)):
            cluster.require_finished()
        wanted = versions.exact(cluster.upgrading)
    else:
        if wanted == versions.minor_of(there) and cluster.source == build.PACKAGES:
            wanted = _newest_official(wanted, there)
        if versions.parse(wanted) == before.spec.kubernetes:
            console.say(f"{name} already has Kubernetes {there}")
            return cluster
    for warning in versions.warn_if_untested(wanted):
        console.say(warning)
    command = f"invoke upgrade --to {wanted} --name {name}"
    steps = _Steps(
        cluster, console, stay, f"{command} {node_data.FLAG}" if delete_data else command
    )
    steps.need_ready()
    upgrade_parts.require_etcd_serves(cluster, wanted)
    upgrade_parts.require_etcd_in_place(cluster)
    with dry_run.preparing():
        built, bundle = build.upgrade_bundle(
            platform.docker,
            wanted,
            platform.missing,
            console.say,
            prefer=cluster.source,
            version_only=dry_run.is_on(),
        )
    if versions.number(bundle.version) <= versions.number(there) and not cluster.upgrading:
        console.say(f"{name} already has Kubernetes {there}, and there is no newer {wanted}")
        return cluster
    upgrade_parts.require_official(cluster, built, steps.command)
    spec = feature_gates.require_known_gates(platform.docker, built, cluster, steps.command)
    steps.need_drainable(bundle.version)
    todo = [
        "to keep the files, copy them with `kubectl cp`, or give the pods a PersistentVolumeClaim"
    ]
    found = steps.evicted_data(bundle.version)
    node_data.require_allowed(
        found, "draining the nodes", command, console, allowed=delete_data, todo=todo
    )
    change = f"upgrade {name} from Kubernetes {there} to {bundle.version}, node by node"
    dry_run.stop_before_change(change)
    upgrading = {**before.unfinished, "upgrade": versions.parse(bundle.version)}
    half = record.save(platform.provider, before, replace(before, unfinished=upgrading))
    if lagging := [key for key, settings in spec.nodes.items() if settings.kubernetes]:
        console.say(
            f"{', '.join(lagging)} will have Kubernetes {bundle.version}, too, "
            "instead of its own version"
        )
        nodes = {
            key: settings.model_copy(update={"kubernetes": ""})
            for key, settings in spec.nodes.items()
        }
        spec = spec.model_copy(update={"nodes": nodes})
    # The new version is the user's choice, and no substitute for that of a file.
    spec = spec.model_copy(update={"imported": spec.imported.model_copy(update={"kubernetes": ""})})
    steps.run(bundle, done)
    whole = replace(
        half, spec=spec.with_version(bundle.version), parts=upgrade_parts.after(half.parts, built)
    )
    record.save(platform.provider, half, whole.ended("upgrade"))
    upgraded = clusters.attach(platform.provider, name)
    lifecycle.wait_until_whole(upgraded, console, [], 0)
    return upgraded


def _newest_official(minor: str, there: str) -> str:
    """Return the newest patch version at the official sites.

    A build would take the one that is built.
    """
    return (official_packages.newest_patch(minor) or there).removeprefix("v")


class _Steps:
    """One run of an upgrade. `command` is what the user runs to continue after a failure."""

    def __init__(self, cluster: Cluster, console: Reporter, stay: str, command: str) -> None:
        self._cluster, self._console, self.command = cluster, console, command
        self._planes = of_role(cluster.nodes, "control-plane")
        self._nodes = [*self._planes, *of_role(cluster.nodes, "worker")]
        # The only node of a cluster is not drained, because no other could take its pods.
        self._to_drain = self._nodes if len(self._nodes) > 1 else []
        self._balancer = next(iter(of_role(cluster.nodes, "load-balancer")), None)
        self._first = self._planes[0]
        members = of_role(cluster.nodes, "etcd")
        self._etcd = EtcdNodes(cluster.spec.name, members, len(cluster.spec.etcd_keys()), console)
        self._api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
        self._flags = [
            "--ignore-daemonsets",
            "--delete-emptydir-data",
            *([f"--pod-selector={stay}"] if stay else []),
        ]
        self._kubelets = Kubelets(
            self._api, self._first, console, self._flags, command, cluster.slow
        )
        self._serves = cluster.limit(SERVES)

    def need_ready(self) -> None:
        """Raise unless the cluster is complete and healthy. Called before anything is changed."""
        name, wanted = self._cluster.spec.name, names(self._nodes)
        lifecycle.require_running(self._cluster)
        if self._cluster.upgrading:  # first, because kubeadm may be restarting the API server
            for node in self._nodes:
                await_no_kubeadm(
                    node,
                    self._console,
                    cluster_name=name,
                    within=_KUBEADM + _ENDS,
                    then=f"then continue: {self.command}",
                )
            with contextlib.suppress(TimedOut):  # a kubelet or the only API server may be starting
                until(
                    self._api.nodes,
                    lambda nodes: checks.nodes_ready(nodes, wanted),
                    within=self._serves,
                    every=1,
                    what="all nodes",
                    transient=(ApiUnavailable,),
                    because=lambda: outage.why(self._cluster),
                )
        outage.require_api(self._cluster)
        seen = {node.name: node for node in self._api.nodes()}
        unready = [item for item in wanted if item not in seen or not seen[item].ready]
        missing = len(wanted) != len(self._cluster.spec.node_keys())
        # A half-upgraded cluster takes no new nodes.
        plugin = status.plugin_missing(self._cluster.spec, seen.values())
        way = (
            "restore a checkpoint: invoke restore NAME"
            if self._cluster.upgrading
            else "create them: invoke up"
        )
        if unready or missing:
            raise KubedrillError(
                f"{name} is not ready for an upgrade; nothing was changed",
                evidence=[f"not Ready: {', '.join(unready) or 'missing nodes'}"],
                todo=[
                    plugin or f"see: invoke status --name {name}",
                    *([f"{way} --name {name}"] if missing else []),
                ],
            )
        self._etcd.need_healthy()

    def need_drainable(self, version: str) -> None:
        """Raise if a node that needs the new version cannot be drained.

        Called before anything is changed.
        """
        # An interrupted run may have left it, and a pod with two cannot be evicted.
        if self._cluster.upgrading:
            dry_run.stop_before_change(f"continue the interrupted upgrade to Kubernetes {version}")
            drain.unprotect_dns(self._first, BUDGET)
        drain.require_new_pods(self._first, self._api, self.command)
        for node in self._to_drain:
            if self._kubelets.node(node.name).version != version:
                drain.require_drainable(self._first, node.name, self._flags, self.command)

    def evicted_data(self, version: str) -> list[node_data.Data]:
        """Return the emptyDir volumes with files on the nodes that have yet to be drained."""
        nodes = [
            node for node in self._to_drain if self._kubelets.node(node.name).version != version
        ]
        if not nodes:
            return []
        survey = node_data.Survey.of(self._cluster.nodes, self._cluster.slow)
        return [
            data
            for node in nodes
            for data in node_data.existing(node, list(survey.empty_dirs(node.name)))
        ]

    def run(self, bundle: Bundle, done: Callable[[Node], None]) -> None:
        """Copy the new version to all nodes, then upgrade them one after another."""
        mark = DONE.format(version=bundle.version)
        with cache.workplace(paths.cache()) as directory:
            for node in self._nodes:
                with self._console.step(f"{node.name}: kubeadm {bundle.version} and its images"):
                    carry_images(node, bundle, directory)
                    bundle.install(node, "kubeadm")
        own_dns = kubeadm_config.has_own_dns(
            self._first.run(endpoint.READ, timeout=60, show=False).stdout
        )
        if self._to_drain:
            drain.protect_dns(self._first, BUDGET)
        addon_manager.pause(self._cluster)
        for node in self._planes:
            self._balance(node, "ready")  # an interrupted run may have left it out
        for node in self._nodes:
            with self._out_of_balancer(node):
                if not has_file(node, mark):
                    self._kubeadm(node, bundle.version, own_dns)
                    node.write([File(mark, "")])
                self._kubelets.upgrade(node, bundle, alone=not self._to_drain)
            done(node)
        self._etcd.upgrade(
            bundle.version, lambda node: bundle.install(node, "kubeadm", "kubelet", "kubectl")
        )
        addon_manager.resume(self._cluster, self._console.say)
        if self._to_drain:
            drain.unprotect_dns(self._first, BUDGET)

    def _kubeadm(self, node: Node, version: str, own_dns: bool) -> None:
        plane = node.role == "control-plane"
        has_patches = has_file(node, KUBELET_PATCH)
        config = kubeadm_config.upgrade_config(
            version, has_own_dns=own_dns, is_control_plane=plane, has_patches=has_patches
        )
        node.write([File(kubeadm_config.UPGRADE_CONFIG, config)])
        self._console.wrote(node.name, kubeadm_config.UPGRADE_CONFIG, config)
        if node is not self._first:
            with self._console.step(f"{node.name}: kubeadm upgrade node"):
                self._run_kubeadm(node, "node")
        else:
            with self._console.step(f"{node.name}: kubeadm upgrade plan"):
                plan = self._run_kubeadm(node, "plan")
            for line in planned(plan.stdout):
                self._console.say(f"  {line}")
            if own_dns:
                self._console.say(
                    "  but CoreDNS and etcd keep their versions; "
                    "etcd is restarted, with renewed certificates"
                )
            with self._console.step(f"{node.name}: kubeadm upgrade apply {version}"):
                self._run_kubeadm(node, "apply", "--yes")
        if plane:
            until_api_serves(node, self._serves)
        if node is self._planes[-1]:  # kubeadm upgrades add-ons with the last control plane
            missing = MissingPods(
                self._api, self._cluster.spec.name, names(self._nodes), ["kube-system"]
            )
            if self._cluster.spec.has_kube_proxy:
                with self._console.step(f"kube-proxy {version} on every node"):
                    missing.until_rolled_out(
                        self._first, "daemonset", "kube-proxy", within=self._serves
                    )
            missing.until_rolled_out(self._first, "deployment", "coredns", within=self._serves)

    def _run_kubeadm(self, node: Node, *words: str) -> Result:
        argv = [
            "kubeadm",
            "upgrade",
            words[0],
            "--config",
            kubeadm_config.UPGRADE_CONFIG,
            *words[1:],
        ]
        restarts = node.role == "control-plane" and words[0] != "plan"
        if restarts:
            node.run(etcd.FOLLOW)
        try:
            return run_kubeadm(
                node,
                argv,
                self._console,
                timeout=_KUBEADM,
                part=f"-{words[0]}",
                then=f"then continue: {self.command}",
            )
        finally:
            if restarts:
                node.run(etcd.UNFOLLOW, check=False)

    @contextlib.contextmanager
    def _out_of_balancer(self, node: Node) -> Iterator[None]:
        """Keep new connections away from a control plane.

        Afterwards, its own /readyz decides again.
        """
        self._balance(node, "drain")
        try:
            yield
        finally:
            self._balance(node, "ready")

    def _balance(self, node: Node, state: loadbalancer.State) -> None:
        if self._balancer is not None and node.role == "control-plane":
            self._balancer.run(loadbalancer.set_state(node.name, state))


def carry_images(node: Node, bundle: Bundle, directory: Path) -> None:
    """Copy the images that a node's role needs to the node.

    `directory` keeps their archives for the next node.
    """
    listed = node.run(
        ["ctr", "--namespace", "k8s.io", "images", "list", "--quiet"], timeout=60, show=False
    )
    there = set(listed.stdout.split())
    for name in bundle.names():
        if name in there or (node.role == "worker" and _of_control_plane(name)):
            continue
        if name in bundle.pulled:
            node.run(["crictl", "pull", name], timeout=_PULL)  # ctr would ignore the node's mirror
        else:
            load.archive(bundle.archive(name, directory), [node])


def planned(output: str) -> list[str]:
    """Return the changes that `kubeadm upgrade plan` announces: its tables,
    without the lines around them.
    """
    return [
        line.rstrip()
        for line in output.splitlines()
        if re.match(r"(COMPONENT|kube[a-z-]+|CoreDNS|etcd)  ", line)
    ]


def _of_control_plane(image: str) -> bool:
    return image.rpartition(":")[0].rpartition("/")[2] in (*CONTROL_PLANE, "etcd")


# Name of earlier releases.
aim = target_version

# Released names that have moved to other modules.
_MOVED = {
    "CORDONED": "kubedrill.clusters.upgrades.upgrade_kubelet",
    "settled": "kubedrill.clusters.upgrades.upgrade_kubelet",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
