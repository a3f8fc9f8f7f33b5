"""Requirements at the edges of their limits, and with too little evidence."""

from dataclasses import replace
from functools import partial

import pytest
from drill_limits import require_downtime, require_no_failure

from kubedrill.drill.judge import limits, outages, requirements
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import Gap, ProbeFigures, ProbeInfo, Requirement, Sample, Window

HEALTHY = ProbeFigures("api", 300, 0, 0, 0, 0, (), until=30, interval=0.1)
LANE = ProbeInfo("api", "API", 0.1, "service", "new")
GOOD = [Sample(number / 10, number / 10, "ok") for number in range(300)]
require_outage = partial(require_downtime, LANE, until=30)


def send(failing: Window = (0, 0), silent: Window = (0, 0)) -> list[Sample]:
    """Ten requests a second for 30 s. They fail in one time, and are not sent in the other."""
    return [
        replace(sample, outcome="failed") if failing[0] <= sample.start < failing[1] else sample
        for sample in GOOD
        if not silent[0] < sample.start < silent[1]
    ]


def judge_gaps(at_most: float, *gaps: Gap, in_a_row: int = 0) -> Requirement:
    """Judge gaps whose bounds are more exact than requests could make them."""
    figures = lane_with(*gaps)
    sampling = requirements.describe_sampling(LANE, figures, in_a_row=in_a_row)
    observed = limits.Observed(
        (0, 30), GOOD, len(GOOD), gaps, skipped=(), pauses=(), has_died=False
    )
    result = limits.judge_observed(
        limits.RequestLimit(limits.DOWNTIME, at_most), observed, sampling
    )
    return requirements.convert_result(result, sampling, "")


def outage(start: float, end: float, *, shortest: float | None = None, bad: int = 10) -> Gap:
    """An outage whose beginning is known exactly."""
    return Gap(start, start, start, end, end - start if shortest is None else shortest, bad=bad)


def silence(start: float, end: float) -> Gap:
    """A time without requests."""
    return Gap(start, end, end, end, 0, silent=end - start)


def lane_with(*gaps: Gap) -> ProbeFigures:
    """The figures of a lane with these gaps."""
    longest = max(gap.measured for gap in gaps)
    return replace(HEALTHY, gaps=gaps, failed=sum(gap.bad for gap in gaps), longest=longest)


def outcome(requirement: Requirement) -> str:
    """The state, or the cause if the requirement is undecided."""
    return requirement.undecided or requirement.state


def test_of_an_earlier_gap_only_the_time_in_this_part_counts() -> None:
    figures = lane_with(silence(5, 12))
    assert outages.select_gaps(figures.gaps, (10, 20)) == (silence(10, 12),)
    assert outages.select_gaps(figures.gaps, (11, 20)) == (silence(11, 12),)
    assert [gap.longest for gap in outages.select_gaps(figures.gaps, (11.5, 20))] == [0.5]


def test_only_the_gaps_of_this_part_are_listed() -> None:
    figures = lane_with(outage(1, 1.5), silence(3, 9), outage(11, 13))
    assert outages.select_gaps(figures.gaps, None) == figures.gaps
    assert outages.select_gaps(figures.gaps, (0, 10)) == figures.gaps[:2]


@pytest.mark.parametrize(
    ("gap", "expected"),
    [
        (outage(10, 12), "met"),
        (outage(10, 12.5, shortest=2), "other"),
        (outage(10, 12.5, shortest=2.25), "not met"),
        (replace(outage(10, 12.5, shortest=1), silent=0.5), "busy"),
        (replace(outage(10, 13, shortest=1.5), silent=0.5), "other"),
        (replace(outage(10, 13, shortest=1.75), silent=0.5), "busy"),
    ],
)
def test_the_host_is_the_cause_if_punctual_requests_would_have_decided(
    gap: Gap,
    expected: str,
) -> None:
    assert outcome(judge_gaps(2, gap)) == expected


def test_a_gap_at_the_limit_does_not_change_why_another_is_undecided() -> None:
    ended_early = [sample for sample in send(silent=(3, 9)) if sample.start <= 28]
    assert outcome(require_outage(ended_early, 2)) == "busy"


def test_a_limit_below_a_second_can_be_met() -> None:
    assert require_outage(GOOD, 0.5).ok


def test_an_exact_outage_has_no_bounds_in_its_description() -> None:
    measured = "longest outage 3.00 s; 10 of 300 requests failed"
    assert judge_gaps(2, outage(10, 13)).measured == measured
    assert judge_gaps(4, outage(10, 13)).measured == measured


def test_enough_failures_in_a_row_prove_an_outage() -> None:
    assert outcome(judge_gaps(5, outage(10, 16), in_a_row=10)) == "not met"
    by_chance = judge_gaps(5, outage(10, 16), in_a_row=11)
    assert by_chance.state == "undecided"
    assert "by chance" in by_chance.excuse


def test_the_rule_of_a_gap_is_stored_as_before() -> None:
    requirement = require_outage(GOOD, 0, (2, 8))
    when = "from 2 s to 8 s of the run"
    assert requirement.text == f"API: no failed request ({when})"
    assert requirement.rule == {
        "kind": "gap",
        "lane": "api",
        "at_most": 0,
        "between": [2, 8],
        "when": when,
        "unseen": 2,
    }


def test_a_part_is_judged_if_sampling_ended_in_it_but_not_before() -> None:
    assert require_outage(GOOD, 3, (29, 40)).ok
    unsampled = require_outage(GOOD, 3, (30, 40), "too late")
    assert outcome(unsampled) == "other"
    assert unsampled.text == "API: no outage longer than 3 s (too late)"


@pytest.mark.parametrize(("end", "expected"), [(12, "met"), (12.5, "other")])
def test_an_earlier_outage_may_go_on_for_two_seconds(end: float, expected: str) -> None:
    requirement = require_outage(send(failing=(5, end)), 0, (10, 20))
    assert (requirement.text[:22], outcome(requirement)) == ("API: no failed request", expected)


@pytest.mark.parametrize(("end", "expected"), [(12, "met"), (12.5, "busy")])
def test_requests_may_be_two_seconds_late(end: float, expected: str) -> None:
    assert outcome(require_no_failure(LANE, send(silent=(10, end)), 30)) == expected


@pytest.mark.parametrize(("samples", "expected"), [(5, "met"), (4, "other")])
def test_five_samples_are_needed(samples: int, expected: str) -> None:
    assert outcome(require_no_failure(LANE, GOOD[:samples], samples / 10)) == expected


def test_a_time_limit_is_undecided_if_the_state_was_read_too_rarely() -> None:
    assert outcome(requirements.within("back", 25.5, 25)) == "not met"
    unsure = requirements.within("back", 25.5, 25, every=0.5)
    assert outcome(unsure) == "other"
    assert "every 0.5 s" in unsure.excuse


def test_the_shortest_overlap_of_refusals_is_proof() -> None:
    lanes = [replace(HEALTHY, refused=((1, 2.25),)), replace(HEALTHY, refused=((2, 3),))]
    assert requirements.is_proven_failure(requirements.never_together("servers", lanes))
    alone = requirements.never_together("servers", lanes[:1])
    assert (outcome(alone), alone.measured) == ("other", "only 1 to compare")


@pytest.mark.parametrize("acknowledged", [0, 1])
def test_no_lost_write_means_nothing_without_a_write(acknowledged: int) -> None:
    assert requirements.writes(WritesCheck(acknowledged, (), (), 0, 0)).ok is bool(acknowledged)


@pytest.mark.parametrize(
    ("judgement", "expected", "proven"),
    [
        (Judgement("linearizable", "", reads=1, writes=1), "met", False),
        (Judgement("linearizable", "", reads=0, writes=1), "not met", False),
        (Judgement("linearizable", "", reads=1, writes=0), "not met", False),
        (Judgement("not linearizable", "", reads=1, writes=1), "not met", True),
        (Judgement("unknown", "", reads=1, writes=1), "other", False),
    ],
)
def test_an_order_needs_reads_and_writes(judgement: Judgement, expected: str, proven: bool) -> None:
    requirement = requirements.linearizable(judgement)
    assert (outcome(requirement), requirement.proven) == (expected, proven)
