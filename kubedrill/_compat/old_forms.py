"""Adapters for `@old_signature`, and the members that `MovedMember` attaches to classes.

A function with a `self` parameter acts as a method of the annotated class. Those named
`init_with_*` are old constructors.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from datetime import datetime

import pytest

from kubedrill._compat import drills, images
from kubedrill._compat.availability import judgeable
from kubedrill._compat.clusters import BEGINS, Standing, standing
from kubedrill.bench.kind import clusters as kind_clusters
from kubedrill.bench.kind import image as kind_image
from kubedrill.bootstrap import kubeadm_config
from kubedrill.bootstrap.context import KUBEADM_SECONDS, BringUpContext
from kubedrill.bootstrap.steps.first_control_plane import FirstControlPlane
from kubedrill.bootstrap.steps.joins import Joins
from kubedrill.config import parts, versions
from kubedrill.errors import KubedrillError
from kubedrill.host.finding import DoctorFinding
from kubedrill.images.nodes import rootfs, store
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.images.selection import sources
from kubedrill.kube.components import etcd
from kubedrill.kube.objects import Object
from kubedrill.probes.sampler import Recording
from kubedrill.providers.base import Node
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.remote import doctor
from kubedrill.remote.rights import Right
from kubedrill.report.index import IndexEntry
from kubedrill.results import run, run_files
from kubedrill.scenario.pytest_plugin import DrillItem
from kubedrill.scenario.sampling.monitor import INTERVAL, Monitor
from kubedrill.system.parallel import Future
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult

# Command that prints the two log lines which show how far a new etcd member has started.
_ETCD_LOG = (
    """grep -hE '"(applied snapshot|published local member to cluster through raft)"' """
    "/var/log/pods/kube-system_etcd-*/etcd/*.log"
)


def has_envoy(engine: Docker, docker: str) -> bool:
    """Return whether Envoy's image exists or can be pulled. `docker` is the path of the binary."""
    return kind_clusters.has_envoy(engine, docker)


def name_kind_image(kubernetes: str, suite: rootfs.Suite, compiler: str) -> str:
    """Return the name of kind's node image for a minor version of the source 'modules'."""
    return kind_image.compute_node_image_name(
        store.name(kubernetes, suite, compiler), suite, compiler
    )


def list_kind_images(suite: rootfs.Suite, compiler: str) -> list[str]:
    """Return the names of all images for kind that the source 'modules' gives."""
    volumes = [store.name(minor, suite, compiler) for minor in versions.kubernetes_minors()]
    return kind_image.list_image_names(volumes, suite, compiler)


def ensure_kind_image(
    engine: Docker, kubernetes: str, suite: rootfs.Suite, compiler: str, say: Callable[[str], None]
) -> str:
    """Return the name of kind's node image for a minor version. Build it if it is missing."""
    tag = name_kind_image(kubernetes, suite, compiler)
    if engine.has_image(tag):
        return tag
    planned, built_images, binaries = images.contents(engine, kubernetes, suite, compiler, say)
    bundle = Bundle(planned.kubernetes, binaries, {image.name: image for image in built_images})
    return kind_image.ensure(engine, planned, bundle, suite, compiler, say)


def judge_remote_cluster(
    nodes: Sequence[Object], lacking: Sequence[Right], where: str, *, on_nodes: bool
) -> list[DoctorFinding]:
    """Return the findings of `doctor` for an existing cluster, assuming no other obstacles.

    Args:
        lacking: the RBAC permissions that the user lacks.
    """
    return doctor.judge(nodes, lacking, {}, where, on_nodes=on_nodes)


def sort_drills(items: list[pytest.Item]) -> None:
    items.sort(key=_needs_hollow_nodes)


def _needs_hollow_nodes(item: pytest.Item) -> bool:
    return isinstance(item, DrillItem) and bool(item.drill.needs.get("hollow"))


def init_with_missed(
    self: Recording,
    samples: tuple[run.Sample, ...],
    overhead: float,
    missed: int,
    broken: tuple[str, ...],
) -> None:
    """Initialize a `Recording` from the old argument order, with `missed` before `broken`."""
    Recording.__init__(self, samples, overhead, broken, missed=missed)


def init_with_source(
    self: FirstControlPlane,
    up: BringUpContext,
    flannel_image: str,
    api_host: str,
    api_port: int,
    proxy: str = "",
    source: str = sources.PACKAGES,
) -> None:
    """Initialize a `FirstControlPlane` from a source, instead of from a list of components.

    Every source except 'packages' includes the image of the volume provisioner.
    """
    volumes = parts.NodePart(parts.VOLUMES, "", parts.COMPILED)
    node_parts = () if source == sources.PACKAGES else (volumes,)
    FirstControlPlane.__init__(self, up, flannel_image, api_host, api_port, proxy, node_parts)
    # Write to the instance's dictionary, which takes precedence over the property `source` below.
    vars(self)["source"] = source


def _find_source(control_plane: FirstControlPlane) -> str:
    by_origin = {parts.COMPILED: sources.MODULES, parts.CONDA_FORGE: sources.CONDA_FORGE}
    return by_origin.get(parts.origin(control_plane.parts, parts.KUBERNETES), sources.PACKAGES)


source = property(_find_source)


def init_with_figure(
    self: IndexEntry,
    when: datetime,
    folder: str,
    link: str,
    problem: str = "",
    drill: str = "",
    title: str = "",
    verdict: str = "",
    reason: str = "",
    started: str = "",
    duration: str = "",
    kubernetes: str = "",
    figure: str = "",
) -> None:
    about_run = (drill, title, verdict, reason, started, duration, kubernetes)
    IndexEntry.__init__(self, when, folder, link, problem, *about_run)
    vars(self)["figure"] = figure


def _read_figure(entry: IndexEntry) -> str:
    """Return the headline result of an entry's run; '' if the run has no readable report."""
    if entry.report_file is None:
        return ""
    return drills.headline(run_files.load(entry.report_file.parent))


figure = property(_read_figure)


def late(self: Monitor) -> list[str]:
    """Return a reason for each probe that has too few samples, or used too much CPU time."""
    if not self.samples():
        return []
    # Scale the minimum to the actual sampling interval, and to the slowness of the nodes.
    minimum = round(drills.MINIMUM_SAMPLES * INTERVAL * self._cluster.slow / self._interval)
    reasons = []
    for probe in self.list_probes():
        if probe.name not in self.samples():
            reasons.append(f"{probe.name}: no samples")
            continue
        figures = self.figures(probe.name, ())
        is_enough, reason = judgeable(figures, probe, minimum, math.inf, drills.MAX_OVERHEAD)
        if not is_enough:
            reasons.append(reason)
    return reasons


def announce(self: Joins, leader: Node, joining: Sequence[str]) -> bool:
    """Add all joining nodes to etcd's member list in advance, so that they can join in parallel.

    Returns whether that worked. `leader` is the first control plane node.
    """
    context = self._context
    if context.has_slow_nodes() or context.has_joined(leader):
        return False
    addresses = {}
    for key in joining:
        addresses[kubeadm_config.node_name(context.spec, key)] = context.addresses.node(key)
    try:
        leader.run(["sh", "-c", etcd.add(addresses)], timeout=60)
    except KubedrillError as error:
        reason = " ".join(str(error).split())
        context.console.say(f"members of etcd join one after another: {reason}")
        return False
    return True


def until_it_begins(self: Joins, node: Node, join: Future[None]) -> None:
    """Wait until the etcd container of a joining node exists, or until its `join` has ended."""
    _await_in_node(
        self._context,
        node,
        join,
        BEGINS,
        lambda result: (result.status == 0, "its container does not exist yet"),
    )


def hasten_etcd(self: Joins, joining: Sequence[tuple[Node, Future[None]]]) -> None:
    """Restart each new member of etcd that has missed its own registration, and would wait 7 s."""
    context = self._context
    has_own_log_level = "log-level" in context.spec.extra_args.get("etcd", {})
    # Detection needs etcd's default log level. A lone new member is not restarted, because etcd
    # would have no quorum without it.
    if context.has_slow_nodes() or has_own_log_level or len(joining) < 2:
        return
    for node, join in joining:
        if _has_missed_registration(context, node, join):
            context.console.say(f"{node.name}: restarting etcd: it missed its own registration")
            node.run(["pkill", "--signal", "KILL", "--exact", "etcd"], check=False)
            _await_in_node(context, node, join, _ETCD_LOG, _check_serving)


def _has_missed_registration(context: BringUpContext, node: Node, join: Future[None]) -> bool:
    """Watch a new etcd member's log, and return whether the member is stuck after its snapshot."""
    states: list[Standing] = []

    def check_settled(log: Result) -> CheckResult:
        states.append(standing(log.stdout))
        # 'overtaken' means that the member has applied a snapshot, but does not serve yet.
        is_stuck = states[-2:] == ["overtaken", "overtaken"]
        return states[-1] == "serves" or is_stuck, f"its state is '{states[-1]}'"

    _await_in_node(context, node, join, _ETCD_LOG, check_settled)
    return not join.done() and states[-1] == "overtaken"


def _check_serving(log: Result) -> CheckResult:
    return standing(log.stdout) == "serves", "it does not serve"


def _await_in_node(
    context: BringUpContext,
    node: Node,
    join: Future[None],
    script: str,
    check: Callable[[Result], CheckResult],
) -> None:
    """Wait until a script's result passes a check, or the node's join has ended."""

    def check_unless_joined(result: Result) -> CheckResult:
        if join.done():
            join.result()  # raises if the join has failed
            return True, f"{node.name} has joined"
        return check(result)

    context.wait(
        lambda: node.run(["sh", "-c", script], check=False, show=False),
        check_unless_joined,
        within=2 * KUBEADM_SECONDS,
        every=0.1,
        what=f"etcd on {node.name}",
    )
