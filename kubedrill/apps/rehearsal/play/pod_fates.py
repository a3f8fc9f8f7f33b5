"""Tell what a drill has done to each pod of the application."""

from collections.abc import Callable, Collection, Sequence
from enum import Enum

from kubedrill.drill.judge.outages import is_within
from kubedrill.drill.judge.services.record import PodLife
from kubedrill.drill.results.run import Window
from kubedrill.system.terminal.console import join_first

# A note names so many pods. The report names all.
_MAX_NAMED = 5


class PodFate(Enum):
    """What has happened to a pod, in words that follow "was"."""

    DRAINED = "drained"
    NODE_HIT = "hit with the node"
    STOPPED = "deleted, or unready for a time"
    SPARED = "not hit, and so not tested"


Fates = Sequence[tuple[PodLife, PodFate]]


def find(pods: Sequence[PodLife], sampled: Window, hit_nodes: Collection[str]) -> Fates:
    """Return the fate of each pod that was ready when sampling began. Later events do not count.

    Args:
        hit_nodes: the nodes that were stopped, rebooted or cut off.
    """
    start, _ = sampled
    initial_pods = [pod for pod in pods if is_within(start, pod.ready)]
    initial_pods.sort(key=lambda pod: pod.name)
    return [(pod, _find_fate(pod, sampled, hit_nodes)) for pod in initial_pods]


def _find_fate(pod: PodLife, sampled: Window, hit_nodes: Collection[str]) -> PodFate:
    start, end = sampled
    if pod.is_evicted and pod.stopping and pod.stopping[0] < end:
        return PodFate.DRAINED
    if pod.node in hit_nodes:
        return PodFate.NODE_HIT
    has_stopped = any(start < ready_until < end for _, ready_until in pod.ready)
    return PodFate.STOPPED if has_stopped else PodFate.SPARED


def summarize(fates: Fates, shorten: Callable[[str], str]) -> list[str]:
    """Return a sentence for each fate that a pod has had. `shorten` gives a node's short name."""
    sentences = []
    for fate in PodFate:
        names = [f"{pod.name} on {shorten(pod.node)}" for pod, other in fates if other is fate]
        if names:
            verb = "was" if len(names) == 1 else "were"
            count = f"{len(names)} of the application's {len(fates)} pods"
            subject = count if len(fates) > 1 else "the application's only pod"
            sentences.append(f"{subject} {verb} {fate.value}: {join_first(names, _MAX_NAMED)}")
    return sentences


def describe_each(fates: Fates, shorten: Callable[[str], str]) -> list[str]:
    return [f"{pod.name} on {shorten(pod.node)}: {fate.value}" for pod, fate in fates]
