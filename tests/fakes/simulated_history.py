"""Made-up runs whose truth is known: drains, reboots, and pods that move."""

import math
import random
from dataclasses import dataclass, field

from kubedrill.drill.results.observed import ClusterHistory, ObservedPod
from kubedrill.drill.results.run import FaultSpan, ProbeInfo, Sample, Window
from kubedrill.drill.run.recording import timelines
from kubedrill.drill.run.recording.timelines import Poll

SECONDS, EVERY = 400.0, 0.5
CART = ProbeInfo("own-cart", "shop/cart", EVERY, "service", "new")
WORKERS = ("worker-1", "worker-2", "worker-3")
PLANES = ("control-plane-1", "control-plane-2", "control-plane-3")


@dataclass
class TruePod:
    node: str
    ready: float
    deleted: float = math.inf


@dataclass
class Truth:
    """What really happened. A Service serves while a ready pod is on a node that is up."""

    pods: list[TruePod] = field(default_factory=list)
    reboots: dict[str, list[Window]] = field(default_factory=dict)

    def is_down(self, node: str, time: float) -> bool:
        return any(start <= time < end for start, end in self.reboots.get(node, ()))

    def serves(self, time: float) -> bool:
        return any(
            pod.ready <= time < pod.deleted and not self.is_down(pod.node, time)
            for pod in self.pods
        )

    def has_quorum(self, time: float) -> bool:
        return sum(self.is_down(node, time) for node in PLANES) < 2

    def list_samples(self) -> list[Sample]:
        times = [number * EVERY for number in range(int(SECONDS / EVERY))]
        return [
            Sample(time, time + 0.01, "ok")
            if self.serves(time)
            else Sample(time, time + 0.01, "failed", "", "refused")
            for time in times
        ]

    def list_faults(self) -> list[FaultSpan]:
        """A runbook's run knows of reboots, and not of drains."""
        spans = [
            FaultSpan("reboot", node, "", *time)
            for node in self.reboots
            for time in self.reboots[node]
        ]
        return sorted(spans, key=lambda span: span.injected)


def make_truth(chance: random.Random) -> Truth:
    """Some nodes reboot, perhaps together, and perhaps after a drain that moves their pods."""
    truth = Truth([TruePod(chance.choice(WORKERS), 0) for _ in range(chance.randint(1, 2))])
    for slot in range(4):
        start = 20 + 80 * slot + chance.uniform(0, 10)
        nodes = chance.sample([*WORKERS, *PLANES], chance.randint(1, 3))
        if chance.random() < 0.6:
            for pod in [pod for pod in truth.pods if pod.node in nodes and pod.deleted == math.inf]:
                pod.deleted = start
                other = chance.choice([worker for worker in WORKERS if worker != pod.node])
                truth.pods.append(TruePod(other, start + chance.choice([1, 3, 12, 25])))
        for node in nodes:
            down = start + 30 + chance.uniform(0, 3)
            truth.reboots.setdefault(node, []).append((down, down + chance.choice([1, 3, 12, 20])))
    return truth


def observe(truth: Truth, chance: random.Random, *, is_blind: bool = False) -> ClusterHistory:
    """Return the history that looks would give. With `is_blind`, nothing is seen for a while."""
    blind = (
        (start := chance.uniform(0, SECONDS), start + chance.uniform(5, 60)) if is_blind else (0, 0)
    )

    def delay(time: float) -> float:
        return min(blind[1] if blind[0] <= time < blind[1] else time, SECONDS)

    nodes = {}
    for node in (*WORKERS, *PLANES):
        times = [number * 0.5 + chance.uniform(0, 0.2) for number in range(int(2 * SECONDS))]
        looks = [
            Poll(time, time, not truth.is_down(node, time)) for time in times if delay(time) == time
        ]
        nodes[node] = timelines.build_spans_from_polls(looks, SECONDS, longest_pause=0.9)
    pods = []
    for number, pod in enumerate(truth.pods):
        deleted = delay(pod.deleted)
        ready = ((delay(pod.ready), deleted),) if pod.ready < pod.deleted else ()
        stopping = (deleted, deleted) if pod.deleted < math.inf else None
        pods.append(ObservedPod(f"shop/cart-{number}", pod.node, (CART.name,), ready, stopping))
    members = {node: nodes[node] for node in PLANES}
    return ClusterHistory(nodes, members, tuple(pods), (blind,) if is_blind else ())
