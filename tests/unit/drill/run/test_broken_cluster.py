"""The end of a run whose cluster is broken: no waits, the first cause, and advice that works."""

from dataclasses import replace

import pytest
import run_world
from fake_node import Call
from run_world import KUBELET, World

from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.drill.judge import quorum
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.findings.flaws import FLAWS_KIND, Flaw, require_none
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.results.observed import ClusterHistory, StateSpan
from kubedrill.drill.results.run import ProbeInfo, Requirement
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import ClusterHint, KubedrillError
from kubedrill.system.terminal.console import Console

world = run_world.world  # a fixture
FAILED_TASK = Requirement("it runs to its end", 'the task "Chown" failed', False, undecided="other")


@pytest.mark.parametrize("verifies", [True, False])
@pytest.mark.parametrize(("undecided", "verdict"), [("", "failed"), ("other", "inconclusive")])
@pytest.mark.parametrize("kind", [rules.CLUSTER_INTACT, FLAWS_KIND])
def test_nothing_waits_for_a_cluster_that_the_drill_has_found_broken(
    world: World, kind: str, undecided: str, verdict: str, verifies: bool
) -> None:
    calls: list[Call] = []

    def refuse_events() -> None:
        world.did.append("events")
        raise ApiUnavailable("refused")

    def body(lab: Lab) -> None:
        lab.baseline(0)
        world.healthy = False
        world.doubts.append("the writes could not be read back")
        world.broken = calls.append
        world.did.clear()
        lab.api.events = refuse_events
        lab.monitor.await_proven_recoveries = lambda: world.did.append("await recoveries")
        flawed = require_none("etcd runs", [Flaw("no", "start it")], "")
        lab.record.add_requirement(
            replace(flawed, rule={"kind": kind}, undecided=undecided, proven=False)
        )
        if verifies:
            lab.verify()

    run, _ = world.run(body)
    assert (run.verdict, run.reason.removeprefix("not met: ")) == (verdict, "etcd runs: no")
    assert world.did[:3] == ["stop sampling", "fetch once", "logs"]
    (deletion,) = [call.argv for call in calls if "delete" in call.argv]
    assert "--wait=false" in deletion


@pytest.mark.parametrize("requirement", [FAILED_TASK, require_none("etcd runs", [], "yes")])
def test_any_other_cluster_gets_time_to_recover(world: World, requirement: Requirement) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.record.add_requirement(requirement)

    world.run(body)
    assert {"look", "fetch"} <= set(world.did)


@pytest.mark.parametrize("breaks_off", [True, False])
def test_a_failed_task_comes_before_what_followed(world: World, breaks_off: bool) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.record.add_requirement(FAILED_TASK)
        world.healthy = False
        if breaks_off:
            raise KubedrillError("no API")

    run, _ = world.run(body)
    assert run.verdict == "inconclusive"
    assert FAILED_TASK.measured in sentences.describe_verdict(run)
    (later,) = sentences.list_details(run)
    assert later.startswith("also: the drill broke off" if breaks_off else "also: the cluster is")


def test_a_miss_comes_before_the_expectation_that_ended_the_drill(world: World) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.require("the pod moves", False, "it stays")
        raise Unmet("no leader\nanywhere")

    run, _ = world.run(body)
    assert sentences.describe_verdict(run) == "expected: the pod moves; saw: it stays"
    assert sentences.list_details(run) == ["also: no leader", "anywhere"]


def test_a_lost_quorum_comes_before_the_damage_and_has_its_advice(world: World) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.record.add_requirement(
            require_none("it is whole", [Flaw("a is cordoned", "uncordon")], "")
        )
        down = (StateSpan(0, 1, "up"), StateSpan(1, 9, "down"), StateSpan(9, 20, "up"))
        members = {"a": down, "b": down, "c": (StateSpan(0, 20, "up"),)}
        lab.record.add_requirement(quorum.require_kept(ClusterHistory(members=members)))

    run, directory = world.run(body)
    summary = compose.summarize(run, stored.read(run, directory))
    assert summary.headline == "FAILED: etcd had no quorum while a and b were down"
    assert summary.details == ("also: a is cordoned",)
    (step,) = summary.next_steps
    assert step.advice.startswith("take one node at a time")


@pytest.mark.parametrize("is_temporary", [True, False])
def test_no_advice_concerns_a_cluster_that_is_removed(world: World, is_temporary: bool) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        todo = [ClusterHint("see why: kubedrill exec a"), "or test it: kubedrill scenario drain"]
        lab.require("etcd runs", False, str(KubedrillError("no", todo=todo)))
        lab.record.add_requirement(Requirement("no write is lost", "2 lost", False, proven=True))
        with lab.fault(KUBELET):
            world.broken = run_world.docker_gone

    drill = Scenario("a-drill", "A title.", "", body)
    run, directory = runner.run(
        drill, world.cluster, Console(), parts=world.parts, is_cluster_temporary=is_temporary
    )
    probe = ProbeInfo("own-web", "shop/web", 0.1, "service", "new", service="shop/web")
    run = replace(run, lanes=(probe,), figures=(replace(run_world.FIGURES, lane=probe.name),))
    texts = f"{run.reason} {run.ended} {compose.summarize(run, stored.read(run, directory))}"
    for command in ("kubedrill exec", "kubedrill heal", "kubedrill checkup"):
        assert (command in texts) != is_temporary, command
    assert "kubedrill scenario drain" in texts
    assert KubedrillError("later", todo=[ClusterHint("a hint")]).todo
