"""What a drain or the loss of a node would do to the workloads of a cluster."""

import copy
import json
from typing import Any

import pytest
from shop_objects import ALL, BARE, SERVICE, budget, deployment, inventory, marked, node, pods

from kubedrill.apps.checkup import prediction, rules
from kubedrill.drill.results.disruption import Disruption

DRAIN, NODE_LOSS = Disruption.DRAIN, Disruption.NODE_LOSS
SINGLE = [deployment(1), SERVICE, *pods("a")]
BLOCKED = [deployment(), SERVICE, budget({"minAvailable": 2}), *pods("a", "b")]
CROWDED = [deployment(), SERVICE, budget({"minAvailable": 1}, allowed=1), *pods("a", "a")]
ABRUPT = [deployment(containers=[BARE]), *ALL]
BLOCKS = "would block the drain: its PodDisruptionBudget shop/cart allows no eviction"
AT_RISK = "may be down or lose requests"


def predict(fault: Disruption, *objects: dict[str, Any]) -> prediction.WorkloadPrediction:
    return prediction.predict(inventory(*copy.deepcopy(objects)), [fault])


def describe(fault: Disruption, *objects: dict[str, Any]) -> list[str]:
    return prediction.describe_fault(predict(fault, *objects), fault)


def move(objects: list[dict[str, Any]], namespace: str) -> list[dict[str, Any]]:
    return [marked(item, namespace=namespace) for item in objects]


@pytest.mark.parametrize(
    ("fault", "objects", "expected"),
    [
        (DRAIN, BLOCKED, BLOCKS),
        (DRAIN, SINGLE, "would be down: it has one pod"),
        (DRAIN, ABRUPT, f"{AT_RISK}: its pods have no readiness probe"),
        # The allowed patch would add a second pod, but nobody has applied it.
        (DRAIN, [*SINGLE, budget({"minAvailable": 1}, expected=1)], BLOCKS),
        (NODE_LOSS, [*SINGLE, budget({"minAvailable": 1}, 1)], "would be down: it has one pod"),
        (NODE_LOSS, CROWDED, f"{AT_RISK}: all of its pods are on a"),
    ],
)
def test_a_workload_is_named_once_with_its_worst_finding(
    fault: Disruption, objects: list[dict[str, Any]], expected: str
) -> None:
    assert describe(fault, *objects)[1:] == [f"  shop/cart {expected}"]


@pytest.mark.parametrize(
    ("fault", "objects"),
    [(DRAIN, [deployment(), *ALL]), (DRAIN, []), (NODE_LOSS, BLOCKED), (NODE_LOSS, ABRUPT)],
)
def test_findings_about_other_faults_are_left_out(
    fault: Disruption, objects: list[dict[str, Any]]
) -> None:
    (line,) = describe(fault, *objects)
    assert line.endswith("checkup finds no problem")


def test_a_note_is_no_harm() -> None:
    metrics = {**SERVICE, "spec": {**SERVICE["spec"], "ports": [{"name": "metrics", "port": 9090}]}}
    objects = [deployment(1), metrics, *pods("a")]
    assert "one-replica" in [finding.rule for finding in rules.findings_of(inventory(*objects))]
    assert not predict(DRAIN, *objects).harmed[DRAIN]


def test_the_worst_five_are_shown_and_all_are_counted() -> None:
    objects = move(ABRUPT, "first")
    for number in range(5):
        objects += move(SINGLE, f"single-{number}")
    counts, *shown, rest = describe(DRAIN, *objects, *BLOCKED)
    assert counts == (
        "if its nodes are drained: 1 workload would block the drain; "
        f"5 workloads would be down; 1 workload {AT_RISK}"
    )
    names = [line.split()[0] for line in shown]
    assert names == ["shop/cart", *(f"single-{number}/cart" for number in range(4))]
    assert rest == "  and 2 more"


def test_an_accepted_finding_is_only_counted() -> None:
    accepted = marked(deployment(), annotations={"kubedrill.io/accept": "never-evicted"})
    predicted = predict(DRAIN, accepted, *BLOCKED[1:])
    assert not predicted.harmed[DRAIN]
    assert "1 accepted finding" in prediction.describe_left_out(predicted)


class CountedNode(dict):
    """A node that counts how often it is read."""

    reads = 0

    def __getitem__(self, key: str) -> object:
        self.reads += 1
        return super().__getitem__(key)


def test_the_rules_do_not_examine_each_node_for_each_workload() -> None:
    count = 100
    nodes = [CountedNode(node(f"node-{number}", zone="ab"[number % 2])) for number in range(count)]
    for sized in nodes:
        sized["status"]["allocatable"] = {"cpu": "4"}
    objects = []
    server = {**BARE, "resources": {"requests": {"cpu": "100m"}}}
    for number in range(count):
        places = [f"node-{number}"] * (1 + number % 2)
        shop = [deployment(len(places), containers=[server]), SERVICE, *pods(*places)]
        for pod in shop[2:]:
            pod["spec"]["containers"] = [server]
        objects += move(shop, f"shop-{number}")
    large = inventory(*nodes, *json.loads(json.dumps(objects)))

    predicted = prediction.predict(large, [DRAIN, NODE_LOSS])
    assert len(predicted.harmed[NODE_LOSS]) == count
    assert 0 < nodes[-1].reads < count
