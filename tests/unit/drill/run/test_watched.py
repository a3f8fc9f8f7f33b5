"""A verdict is about the user's Services: the aim of a fault, what was not hit,
and what busy cores do not excuse.
"""

import json
from typing import Any

import lab_world
import pytest
import shop_api
from lab_world import World
from shop_api import ShopApi, pod, policy

from kubedrill.drill.faults.node.nodes import KillNode
from kubedrill.drill.faults.node.scheduling import Drain
from kubedrill.drill.judge.services import spared
from kubedrill.drill.judge.services.record import ServicesRecord
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes.in_pod import PodSamples
from kubedrill.drill.probes.own_service import parse_service_flag
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run.lab_parts import fault_effects
from kubedrill.drill.run.user_services import service_record
from kubedrill.drill.run.user_services.watched import WatchedServices
from kubedrill.system.shell import Result

make, world = lab_world.make, lab_world.world  # fixtures
ONE, TWO = "lab-worker-1", "lab-worker-2"
LANE = "own-shop-cart"


def watching(world: World, api: ShopApi, *names: str, outcome: Any = "ok") -> None:
    """Let the lab watch Services, whose requests all have one outcome."""
    world.broken = lambda call: (
        Result(0, json.dumps(shop_api.service(call.argv[3])), "")
        if call.argv[1:3] == ("get", "service")
        else None
    )
    world.lab.api.items = api.items  # type: ignore[method-assign,assignment]
    lanes = [world.lab.watch(f"shop/{name}") for name in names or ["cart"]]
    samples = dict.fromkeys(
        lanes, tuple(Sample(at / 10, at / 10 + 1, outcome, "i/o timeout") for at in range(90))
    )
    world.monitor.count = 90
    heard = [PodSamples(samples, 0, ())]
    world.monitor.__dict__.update(
        read_pod_samples=lambda: heard, samples=lambda: samples, list_pod_probe_names=lambda: lanes
    )


def finish(world: World) -> list[ServicesRecord]:
    world.lab.services.add_final_notes()
    return [service_record.complete(world.lab)]


def test_the_aim_is_the_node_whose_loss_has_most_impact(world: World) -> None:
    watching(world, ShopApi([pod(ONE, "menu"), pod(TWO, "menu"), pod(TWO)]), "menu", "cart")
    aimed = world.lab.find_watched_node([ONE, TWO])
    assert aimed
    assert (aimed.node, aimed.role) == (TWO, "runs a pod of shop/menu, shop/cart")
    assert world.lab.find_watched_node(["lab-worker-3"]) is None


@pytest.mark.parametrize(("lookup", "is_noted"), [("unknown", True), ("ok", False)])
def test_dns_is_named_if_it_fails_beside_a_service(
    world: World, lookup: Any, is_noted: bool
) -> None:
    watching(world, ShopApi([pod(ONE)]))
    world.lab.baseline(1)
    samples = world.monitor.samples()
    samples[LANE] += (Sample(9, 10, "unknown", "i/o timeout"),)
    samples["pod-dns"] = (Sample(8, 8, "ok"), Sample(9, 10, lookup))
    world.lab.services.add_final_notes()
    assert any(note.startswith("1 of 2 DNS lookups") for note in world.lab.record.notes) == is_noted


def test_the_pod_of_kubedrills_ingress_controller_is_not_watched() -> None:
    watched = WatchedServices()
    watched.add(parse_service_flag("kubedrill/front-door:80"), shop_api.service("front-door"))
    assert watched.list_selectors() == []


def test_the_placement_is_that_before_the_first_fault(world: World) -> None:
    api = ShopApi([pod(ONE), pod(ONE), pod(TWO)])
    watching(world, api)
    world.lab.baseline(1)
    api.objects["pods"] = [pod(TWO)]
    world.lab.find_watched_node([ONE, TWO])
    assert world.lab.services.watched.placement == {"shop/cart": {ONE: 2, TWO: 1}}


@pytest.mark.parametrize(("killed", "hit"), [("worker-1", True), (TWO, False)])
def test_the_verdict_says_if_no_pod_was_hit(world: World, killed: str, hit: bool) -> None:
    watching(world, ShopApi([pod(ONE)]))
    world.lab.baseline(1)
    with world.lab.fault(KillNode(killed)):
        pass
    records = finish(world)
    assert [text.partition(" (")[0] for text in spared.describe(records).values()] == (
        [] if hit else ["no pod of shop/cart was hit"]
    )
    assert spared.list_omissions(records) == []


@pytest.mark.parametrize("evicted", [True, False])
def test_a_drill_that_aims_and_misses_has_not_tested_the_limit(world: World, evicted: bool) -> None:
    api = ShopApi([pod("lab-control-plane-1")])
    watching(world, api)
    world.lab.find_watched_node([ONE, TWO])
    world.lab.baseline(1)
    if evicted:
        api.objects["pods"] = [pod(TWO)]
    assert [item.name for item in spared.list_omissions(finish(world))] == (
        [] if evicted else ["spared:shop/cart"]
    )


@pytest.mark.parametrize(("owner", "has_failed"), [("ReplicaSet", True), ("DaemonSet", False)])
def test_a_pod_that_is_back_on_the_drained_node_fails_the_run(
    world: World, owner: str, has_failed: bool
) -> None:
    returned = pod(ONE)
    returned["metadata"]["ownerReferences"] = [{"kind": owner}]
    watching(world, ShopApi([returned, pod(TWO)]))
    world.lab.baseline(1)
    world.lab.services.require_emptied([ONE])
    problems = [item.measured for item in world.lab.requirements if item.proven]
    assert [f"runs on the drained {ONE}: it tolerates" in text for text in problems] == (
        [True] if has_failed else []
    )


@pytest.mark.parametrize("at_first", ["pods", ""])
def test_pods_that_cannot_be_read_are_not_called_spared(world: World, at_first: str) -> None:
    api = ShopApi([pod()], forbidden=at_first)
    watching(world, api)
    world.lab.baseline(1)
    api.forbidden = "pods"
    assert list(spared.describe(finish(world)).values()) == [
        "it is unknown whether a pod of shop/cart was hit (cannot list pods)"
    ]


@pytest.mark.parametrize(
    ("refused", "killed", "state"),
    [
        (True, [], "not met"),
        (False, [ONE, TWO], "not met"),
        (False, [ONE], "undecided"),
        (False, [], "undecided"),
    ],
)
def test_busy_cores_do_not_excuse_a_service_without_a_pod(
    world: World, refused: bool, killed: list[str], state: str
) -> None:
    watching(world, ShopApi([pod(ONE), pod(TWO)]))
    world.lab.baseline(1)
    began = world.clock.time
    with world.lab.fault(*map(KillNode, killed)):
        world.clock.sleep(12)
    world.observe_pods(LANE, [ONE, TWO])
    world.observe_down(killed, (began, began + 12))
    del world.monitor.samples
    world.monitor.waits.totals, world.monitor.count = [(0, 0), (40, 40)], 400
    world.monitor.gaps = ((began + 1, began + 12),)
    world.monitor.failure = "refused" if refused else "timeout"
    world.lab.require_downtime(LANE, 5)
    world.lab.require_no_failure(LANE)
    assert [one.state for one in world.lab.requirements] == [state, state]


@pytest.mark.parametrize(
    ("api", "error", "says", "state"),
    [
        (
            ShopApi([pod()], policy("deny")),
            Inconclusive,
            "the network policy shop/deny",
            "undecided",
        ),
        (ShopApi([pod(ready=False)]), Unmet, "no ready pod", "not met"),
    ],
)
def test_a_service_that_never_responds(
    world: World, api: ShopApi, error: type[Exception], says: str, state: str
) -> None:
    watching(world, api, outcome="failed")
    with pytest.raises(error, match="no good response from shop/cart"):
        world.lab.baseline(1)
    assert says in world.lab.record.notes[0]
    world.monitor.waits.totals = [(0, 0), (40, 40)]
    world.lab.services.add_final_notes()
    world.lab.services.require_limit(LANE, 5)
    assert {one.state for one in world.lab.requirements} == {state}


@pytest.mark.parametrize(
    ("nodes", "warnings"), [([ONE, ONE], 1), ([ONE], 1), ([ONE, TWO], 0), ([TWO], 0)]
)
def test_a_fault_that_hits_all_pods_is_announced(
    world: World, nodes: list[str], warnings: int
) -> None:
    watching(world, ShopApi([pod(node) for node in nodes]))
    world.lab.baseline(1)
    with world.lab.fault(KillNode(ONE)):
        *before, _ = world.messages
    assert len([line for line in before if "warning: the next fault hits" in line]) == warnings


@pytest.mark.parametrize(
    ("nodes", "is_noted"), [([TWO, TWO], True), ([TWO], False), ([ONE, TWO], False)]
)
def test_a_drain_that_leaves_all_pods_on_one_node_is_noted(
    world: World, nodes: list[str], is_noted: bool
) -> None:
    watching(world, ShopApi([pod(node) for node in nodes]))
    world.lab.baseline(1)
    fault_effects.record_hits(Drain(ONE), world.lab.cluster, world.lab.services.watched)
    world.lab.services.add_final_notes()
    assert (
        any(f"has left both pods of shop/cart on {TWO}" in note for note in world.lab.record.notes)
        == is_noted
    )
