"""Step 2, first half: get a cluster that has the application's images."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.clusters import load
from kubedrill.clusters.cluster import Cluster, lab
from kubedrill.errors import InvalidSpec
from kubedrill.images import archives
from kubedrill.providers.base import Node
from kubedrill.providers.nodes import of_role
from kubedrill.rehearsal.reading import NAME, Plan
from kubedrill.scenario import Scenario, runner
from kubedrill.scenario.pool import Pool
from kubedrill.system.locks import only_one
from kubedrill.terminal.console import Console

MAX_ZONES = 3
# A kubelet renews its lease after a quarter of its duration, so three renewals in a row must fail
# before a node is NotReady. An autoscaler would need 15 s to give a new workload its minimum.
TUNED = {
    "controllerManager": {
        "node-monitor-grace-period": "8s",
        "node-monitor-period": "500ms",
        "horizontal-pod-autoscaler-sync-period": "2s",
    },
    "kubeletConfig": {"nodeLeaseDurationSeconds": "8", "nodeStatusUpdateFrequency": "3s"},
}


@dataclass(frozen=True)
class Site:
    """The cluster of a rehearsal.

    Args:
        images: the full names of the images that the nodes were given.
        borrowed: whether the user named the cluster. Nothing in it may be lost then.
        kept: whether the new cluster stays after the rehearsal.
    """

    cluster: Cluster
    console: Console
    images: frozenset[str]
    borrowed: bool
    kept: bool


@contextlib.contextmanager
def prepare_site(plan: Plan, console: Console, *, name: str, keep: bool) -> Iterator[Site]:
    """Yield the cluster of that name, or a new one that is deleted afterwards unless `keep`.

    Raises:
        KubedrillError: an image is missing, or there is no usable cluster.
    """
    borrowed = bool(name)
    needs = cluster_needs(plan, borrowed=borrowed)
    for drill in plan.drills:
        runner.build(drill, console)
    with contextlib.closing(Pool(name=name, fresh=not borrowed, keep=keep, merge=False)) as pool:
        with contextlib.ExitStack() as open_files:
            # Images come first, so that a missing one costs no cluster.
            images = _read_images(plan, console, open_files)
            cluster = pool.cluster(needs)
            nodes = _nodes_with_pods(plan, cluster, used_afterwards=borrowed or keep)
            for archive in images:
                step = f"loaded {', '.join(archive.names)}"
                with only_one(cluster.spec.name), console.step(step):
                    load.distribute(archive, nodes)
        yield Site(cluster, console, _names(images), borrowed, keep)
        if keep:
            command = f"invoke kubeconfig --merge --name {cluster.spec.name}"
            console.say(f"the cluster stays; to use it: {command}")


def cluster_needs(plan: Plan, *, borrowed: bool) -> Scenario:
    """Return the cluster requirements of all events, as a drill without a body.

    Raises:
        InvalidSpec: no new cluster fits all drills.
    """
    workers = int(plan.settings.workers)
    settings = {"workers": workers, "zones": min(MAX_ZONES, workers), "extraArgs": TUNED}
    needs = Scenario(NAME, "", "", lambda _: None, {"workers": 2} if borrowed else settings)
    for drill in plan.drills:
        wanted = drill.lenient() if borrowed else drill
        needs = replace(needs, needs=wanted.within(needs.needs).needs)
    if borrowed:
        return needs
    for drill in plan.drills:
        misfits = drill.lenient().misfits(needs.spec("rehearsal"))
        if misfits:
            what = f"{drill.name} needs another cluster than the other events"
            raise InvalidSpec(what, evidence=misfits)
    return needs


def _read_images(
    plan: Plan, console: Console, open_files: contextlib.ExitStack
) -> list[load.Archive]:
    """Return the images that `--image` names, and those of the manifests that Docker has."""
    engine = lab(console).engine

    def read(image: str) -> load.Archive:
        with console.step(f"read {image}"):
            return open_files.enter_context(load.found(engine, image))

    images = [read(image) for image in dict.fromkeys(plan.settings.image)]
    given = _names(images)
    for image in plan.images():
        full_name = archives.full_name(image)
        if full_name and full_name not in given and engine.has_image(image):
            images.append(read(image))
    return images


def _names(images: Sequence[load.Archive]) -> frozenset[str]:
    names: set[str] = set()
    for archive in images:
        names.update(archive.names)
    return frozenset(names)


def _nodes_with_pods(plan: Plan, cluster: Cluster, *, used_afterwards: bool) -> Sequence[Node]:
    """Return the nodes that may need the images. Leaving out the control planes saves time."""
    others_start_pods = used_afterwards or plan.drills or plan.settings.verify
    outside_events = plan.needs.objects or plan.settings.clients
    if others_start_pods or outside_events or plan.manifests.may_use_control_planes:
        return cluster.nodes
    return of_role(cluster.nodes, "worker")
