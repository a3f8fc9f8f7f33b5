"""The laws of a whole run: what follows a failure changes neither its verdict nor its headline."""

import random
from collections.abc import Callable
from dataclasses import replace
from itertools import combinations

import pytest
import rehearsed
import run_world
from made_doubts import break_off, distrust, prevent_pass
from run_world import KUBELET, World, docker_gone
from seeds import seeds

from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.verdict import Ending, Inconclusive, Unmet, judge
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.summary import limit_table
from kubedrill.drill.results.doubts import NOTHING
from kubedrill.drill.results.run import Requirement
from kubedrill.drill.run import rejudge, workload
from kubedrill.drill.run.lab import Lab

world = run_world.world  # a fixture
WORST_FIRST = ("failed", "inconclusive", "passed")
TROUBLES = ("unhealthy", "undo fails", "busy")
SOME_TROUBLES = [chosen for count in range(4) for chosen in combinations(TROUBLES, count)]


def expect_in_vain(lab: Lab) -> None:
    lab.expect("a new leader is elected", lambda: False, bool, within=5)


def miss_a_requirement(lab: Lab) -> None:
    lab.require("a new leader is elected", False)


@pytest.mark.parametrize("troubles", SOME_TROUBLES, ids=", ".join)
@pytest.mark.parametrize("fail", [expect_in_vain, miss_a_requirement])
def test_what_goes_wrong_after_a_failure_leaves_it_the_verdict_and_the_headline(
    world: World, fail: Callable[[Lab], None], troubles: tuple[str, ...]
) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        with lab.fault(KUBELET):
            try:
                fail(lab)
            finally:
                world.healthy = "unhealthy" not in troubles
                if "undo fails" in troubles:
                    world.broken = docker_gone
                if "busy" in troubles:
                    world.waited += [(lab.now(), 0.0), (lab.now() + 1000, 1000.0)]

    run, _ = world.run(body)
    assert run.verdict == "failed"
    assert "leader" in run.reason.split("; ")[0]
    assert "leader" in sentences.describe_verdict(run)
    assert [item.state for item in run.requirements] == ["not met"]
    assert ("leader" in run.ended) == (fail is expect_in_vain)


def test_an_unmet_expectation_is_reported_once_when_it_is_judged_again(
    world: World,
) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        with lab.fault(KUBELET):
            expect_in_vain(lab)

    run, directory = world.run(body)
    run_world.store_samples(directory)
    _, again = rejudge.rejudge(directory)
    assert (again.verdict, again.reason) == ("failed", run.ended)
    assert sentences.list_details(again) == []


def make_requirement(dice: random.Random, number: int) -> Requirement:
    rule = dice.choice([{}, {"lane": "api-write"}, {"lane": "pod-dns"}])
    met = Requirement(f"goal {number}", "seen", True, rule)
    missed = replace(met, ok=False)
    undecided = rules.mark_undecided(missed, "why")
    expectation = rules.missed_expectation(f"goal {number}")
    return dice.choice([met, met, missed, replace(missed, proven=True), undecided, expectation])


@seeds(500)
def test_a_worse_outcome_never_gets_a_milder_verdict(seed: int) -> None:
    dice = random.Random(seed)
    requirements = [make_requirement(dice, number) for number in range(dice.randint(1, 3))]
    doubts = dice.choice([[], [distrust("noise", "pod-dns")], [distrust("unsound")]])
    before = judge(Ending(), requirements, doubts)
    lost = Requirement("no write is lost", "2 lost", False, proven=True)
    late_error = break_off("the undo is late", NOTHING)
    for after in (
        judge(Ending(), requirements, [*doubts, prevent_pass("unhealthy")]),
        judge(late_error, requirements, doubts),
        judge(Ending(), [*requirements, lost], doubts),
    ):
        assert WORST_FIRST.index(after.verdict) <= min(1, WORST_FIRST.index(before.verdict))
        if before.verdict == "failed":
            earlier_misses = before.reason.removeprefix("not met: ").split("; ")
            assert all(miss in after.reason for miss in earlier_misses)


@pytest.mark.parametrize(
    ("failed_requests", "ending", "pass_doubts", "verdict"),
    [
        (range(200, 300), Ending(), ("unhealthy",), "failed"),
        (range(200, 300), break_off("unhealthy", NOTHING), ("unhealthy",), "failed"),
        (range(200, 300), break_off("broke off"), ("unhealthy",), "inconclusive"),
        (range(200, 300), Ending(), (), "inconclusive"),
        ((), Ending("unhealthy or not, the Job failed"), ("unhealthy",), "failed"),
        ((), Ending(), ("unhealthy",), "inconclusive"),
    ],
)
def test_a_rehearsal_keeps_its_failure_unless_its_samples_are_in_doubt(
    failed_requests: range, ending: Ending, pass_doubts: tuple[str, ...], verdict: str
) -> None:
    doubt = prevent_pass("unhealthy") if pass_doubts else distrust("unhealthy")
    samples = rehearsed.requests(failed_requests)
    run = rehearsed.judge(samples, rehearsed.event("rollout"), ending=ending, doubts=(doubt,))
    assert run.verdict == verdict
    assert "unhealthy" in run.reason or "broke off" in run.reason


def give_up_in_a_helper(lab: Lab) -> None:
    workload.await_hello(lab, replicas=2, within=7)


def raise_unmet(_: Lab) -> None:
    raise Unmet("the ledger is empty")


@pytest.mark.parametrize("is_users", [False, True])
@pytest.mark.parametrize("fail", [expect_in_vain, give_up_in_a_helper, raise_unmet])
def test_the_requirement_that_decides_has_one_row(
    world: World, fail: Callable[[Lab], None], is_users: bool
) -> None:
    def body(lab: Lab) -> None:
        lab.baseline(0)
        lab.internal.is_users_drill = is_users
        with lab.fault(KUBELET):
            fail(lab)

    run, _ = world.run(body)
    (row,) = [row for row in limit_table.list_all_rows(run) if row.mark == "FAIL"]
    assert row.name in run.reason


def test_only_a_precondition_is_called_one(world: World) -> None:
    def assume(lab: Lab) -> None:
        lab.assume_true("there are two zones", False, "one")

    def give_up(lab: Lab) -> None:
        lab.say("the firewall blocked a server")
        raise Inconclusive("the firewall blocked a server")

    headlines = [sentences.headline(world.run(body)[0]) for body in (assume, give_up)]
    assert ["precondition" in headline for headline in headlines] == [True, False]
