"""The laws that verdicts obey, on simulated histories with drains, reboots and pods that move."""

import random
from dataclasses import replace
from itertools import groupby

import pytest
from made_doubts import ASLEEP, distrust, prevent_pass
from seeds import seeds
from simulated_history import CART, EVERY, PLANES, SECONDS, TruePod, Truth, make_truth, observe

from kubedrill.drill.judge import (
    causes,
    limits,
    outages,
    quorum,
    recoveries,
    recovery_limits,
    requirements,
)
from kubedrill.drill.judge.verdict import Ending, Inconclusive, judge
from kubedrill.drill.judge.words import requirement_sentences
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.run import Requirement, Sample
from kubedrill.drill.run.recording import timelines
from kubedrill.drill.run.recording.timelines import Poll

LIMIT = 5


def list_states(truth: Truth) -> list[str]:
    """Return the states of all requirements of `--within 'shop/cart recovery 5s'`."""
    samples, periods = truth.list_samples(), recoveries.list_periods(truth.list_faults(), (), ())
    planned = recovery_limits.list_recovery_limits(CART, samples, periods, LIMIT, None, SECONDS)
    return [
        limits.judge_limit(limit, samples, limits.Sampling(CART, SECONDS)).state
        for limit, _ in planned
    ]


@seeds(150)
def test_a_limit_on_a_service_covers_every_episode(seed: int) -> None:
    truth = make_truth(random.Random(seed))
    series = groupby(truth.list_samples(), key=lambda sample: sample.outcome == "ok")
    longest = max((len(list(group)) * EVERY for is_good, group in series if not is_good), default=0)
    if longest > LIMIT + 2 * EVERY:
        assert "not met" in list_states(truth)
    if not longest:
        assert "not met" not in list_states(truth)


def test_a_named_period_is_judged_alone() -> None:
    truth = Truth([TruePod("worker-1", 0, 20), TruePod("worker-2", 80)], {"worker-1": [(100, 120)]})
    assert list_states(truth) == ["met", "not met"]
    periods = recoveries.list_periods(truth.list_faults(), (), ())
    named = recovery_limits.list_recovery_limits(
        CART, truth.list_samples(), periods, LIMIT, (90, 130), SECONDS
    )
    assert [limit.window for limit, _ in named] == [(100, 120)]


@seeds(200)
def test_a_cause_is_named_only_if_the_history_shows_it(seed: int) -> None:
    chance = random.Random(seed)
    truth = make_truth(chance)
    history = observe(truth, chance, is_blind=seed % 2 == 1)
    for start, end in causes.list_times_without_pod(CART.name, history):
        for moment in (chance.uniform(start, end) for _ in range(20)):
            assert not truth.serves(moment)
            assert any(truth.is_down(pod.node, moment) for pod in truth.pods)
    for loss in quorum.list_losses(history):
        assert not truth.has_quorum(chance.uniform(loss.start, loss.end))


@seeds(100)
def test_a_lost_quorum_never_passes_and_a_kept_one_never_fails(seed: int) -> None:
    chance = random.Random(seed)
    truth = make_truth(chance)
    lost_seconds = (
        sum(not truth.has_quorum(number / 10) for number in range(int(10 * SECONDS))) / 10
    )
    state = quorum.require_kept(observe(truth, chance)).state
    if lost_seconds > 6:
        assert state == "not met"
    if not lost_seconds:
        assert state != "not met"


def test_a_pod_is_blamed_only_on_the_node_that_it_was_on() -> None:
    reboots = {"worker-1": [(100.0, 120.0)]}
    stayed = observe(Truth([TruePod("worker-1", 0)], reboots), random.Random(1))
    moved = observe(
        Truth([TruePod("worker-1", 0, 50), TruePod("worker-2", 55)], reboots), random.Random(1)
    )
    ((start, end),) = causes.list_times_without_pod(CART.name, stayed)
    assert (start, end) == pytest.approx((100, 120), abs=1)
    assert causes.list_times_without_pod(CART.name, moved) == []
    assert (
        causes.list_times_without_pod(CART.name, replace(stayed, pods_unknown=((90, SECONDS),)))
        == []
    )
    assert causes.list_times_without_pod(CART.name, replace(stayed, pods_unknown=((90, 130),))) == [
        (start, end)
    ]


def test_a_quorum_that_nobody_saw_is_no_pass() -> None:
    history = observe(Truth([], {PLANES[0]: [(100, 120)]}), random.Random(1))
    assert quorum.require_kept(history).state == "met"
    unseen = timelines.build_spans_from_windows(
        up=[(0, 90), (130, SECONDS)], down=[], until=SECONDS
    )
    assert (
        quorum.require_kept(replace(history, members={**history.members, PLANES[1]: unseen})).state
        == "undecided"
    )
    assert quorum.require_kept(ClusterHistory()).state == "undecided"


def test_what_no_look_covers_is_unknown() -> None:
    looks = [
        Poll(1, 2, True, "7"),
        Poll(60, 61, True, "7"),
        Poll(62, 63, True, "8"),
        Poll(70, 70, True, "8"),
    ]
    looks += [Poll(time, time, False) for time in (71, 72, 90, 91)]
    assert [
        (item.start, item.end, item.state)
        for item in timelines.build_spans_from_polls(looks, 95, 5)
    ] == [
        (0, 2, "unknown"),
        (2, 60, "up"),
        (60, 63, "unknown"),
        (63, 70, "up"),
        (70, 71, "unknown"),
        (71, 72, "down"),
        (72, 90, "unknown"),
        (90, 91, "down"),
        (91, 95, "unknown"),
    ]


PROBES = ("api-write", "own-cart", "pod-service")
LOST_WRITES = requirements.writes(WritesCheck(100, (7, 8, 9), (), 0, 0))


def make_doubts(chance: random.Random) -> list[Doubt]:
    choices = [distrust("all"), prevent_pass("none"), *(distrust(name, name) for name in PROBES)]
    return chance.choices(choices, k=chance.randint(0, 2))


def make_limits(chance: random.Random) -> list[Requirement]:
    return [
        Requirement(probe, "seen", chance.random() < 0.6, {"kind": "gap", "lane": probe})
        for probe in PROBES
    ]


@seeds(300)
def test_a_doubt_voids_only_what_rests_on_it(seed: int) -> None:
    chance = random.Random(seed)
    doubts, required = make_doubts(chance), make_limits(chance)
    trusted = set(PROBES).difference(
        *(PROBES if doubt.text == "all" else doubt.scope for doubt in doubts)
    )
    judged = judge(Ending(), required, doubts)
    standing = tuple(item.text for item in required if not item.ok and item.text in trusted)
    assert judged.verdict == ("failed" if standing else "inconclusive" if doubts else "passed")
    assert tuple(item.subject for item in judged.deciding) == standing


@seeds(100)
def test_a_proven_loss_fails_whatever_is_unknown_and_stands_first(seed: int) -> None:
    chance = random.Random(seed)
    ending = chance.choice(
        [Ending(), Ending("it never came"), Ending.of(Inconclusive("the heal failed"))]
    )
    required = [
        *make_limits(chance),
        LOST_WRITES,
    ]
    judged = judge(ending, required, [*make_doubts(chance), *chance.choice([[], [ASLEEP]])])
    assert judged.verdict == "failed"
    assert judged.reason.startswith(f"not met: {LOST_WRITES.text}: 100 acknowledged, 3 lost")


def describe_recovery(outcomes: str) -> str:
    samples = [
        Sample(n * EVERY, n * EVERY, "ok" if mark == "." else "failed")
        for n, mark in enumerate(outcomes)
    ]
    end = len(samples) * EVERY
    figures = outages.compute_figures(CART, samples, [(0, end)], end)
    periods = [recoveries.Period(0, end, 0)]
    return requirement_sentences.describe_recovery(
        recoveries.add_to_figures(figures, CART, samples, periods)
    )


@seeds(300)
def test_never_means_that_requests_still_failed(seed: int) -> None:
    chance = random.Random(seed)
    pauses = [chance.choice([0, 2, 4, 30]) for _ in range(3)]
    last_good = chance.choice([0, 1, 5, 25])
    outcomes = "".join(f"xx{'.' * pause}" for pause in pauses) + "xx" + "." * last_good
    if describe_recovery(outcomes) == "never":
        assert last_good == 0 or last_good <= max(pauses) < recoveries.SUCCESSES_NEEDED


def test_a_recovery_that_sampling_cut_short_is_not_called_never() -> None:
    assert describe_recovery("xxxx....x.....") == "not seen"
    assert describe_recovery("x..x..x..x..") == describe_recovery("xxxxxxxx") == "never"


@pytest.mark.parametrize(
    ("outcomes", "is_clear"), [("x" + 21 * ".", True), (30 * "x", True), ("xxx....", False)]
)
def test_sampling_may_end_only_when_a_recovery_could_be_seen(outcomes: str, is_clear: bool) -> None:
    samples = [
        Sample(time, time, "ok" if mark == "." else "failed") for time, mark in enumerate(outcomes)
    ]
    assert recoveries.has_clear_ending(samples) == is_clear
