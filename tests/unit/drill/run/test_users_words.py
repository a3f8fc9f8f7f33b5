"""What a user wrote is shown as it is, even if it resembles kubedrill's own words."""

from dataclasses import replace

import pytest
import run_world
from run_world import World

from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.results.run import FaultSpan, Requirement, Run
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.lab import Lab
from kubedrill.system.terminal.console import Console

world = run_world.world  # a fixture
RUN = Run("drain", "", "failed", "", "", 60, {"name": "lab"}, "", "")


@pytest.mark.parametrize("what", ["the test run ends", "shop/answers is ready"])
def test_a_wait(world: World, what: str) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.expect(what, lambda: 0, lambda _: (False, "0"), within=5)

    run, _ = world.run(body)
    assert sentences.describe_verdict(run) == (
        f"gave up after 5 s of waiting for: {what}; last seen: 0"
    )


def test_a_period_and_a_timed_state() -> None:
    text = "while job: what is has run"
    found = {"what": text, "measured": 9, "limit": 3}
    item = Requirement("", "", False, {"kind": "within", "when": text}, found=found)
    assert text in words.describe_period(item)
    assert text in words.describe_requirement(RUN, item)


@pytest.mark.parametrize(
    "name",
    ["lab-worker-1-backup", "lab-worker-1.shop.svc", "lab-load-balancers", "db.lab-worker-1"],
)
def test_a_name_that_resembles_a_node(name: str) -> None:
    fault = FaultSpan("kill", "", "", 0, 1, (name, "lab-worker-1"))
    assert words.name_fault_target(RUN, fault) == f"{name}, worker-1"


@pytest.mark.parametrize("is_users", [True, False])
def test_the_commands_and_nodes_in_a_drill(world: World, is_users: bool) -> None:
    node = f"{world.cluster.spec.name}-worker-1"
    text = f"ssh {node} failed; the script ran: kubectl get pods"

    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.note(text)
        lab.require(f"{node} works", False, text)

    drill = Scenario("a-drill", "A title.", "", body)
    run, directory = runner.run(
        drill, world.cluster, Console(), parts=world.parts, is_cluster_temporary=True
    )
    run = replace(run, recorded=replace(run.recorded, is_users=is_users))
    summary = compose.summarize(run, stored.read(run, directory))
    assert summary.sentence == f"expected: {node} works; saw: {text}"
    assert text in summary.notes
    assert f"{node} works" in [row.name for group in summary.groups for row in group.rows]
