"""Requirements are judged by the bounds of gaps: met, not met, or undecided."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

import pytest
from drill_limits import require_downtime, require_no_failure

from kubedrill.drill.judge import outages
from kubedrill.drill.judge.limits import IN_A_ROW
from kubedrill.drill.judge.requirements import mark_undecided, never_together, within
from kubedrill.drill.judge.verdict import Ending, judge
from kubedrill.drill.results.run import ProbeInfo, Requirement, Sample

LANE = ProbeInfo("api-read", "API", 0.1, "read", "new")
END = 30.0
gap = partial(require_downtime, LANE, until=END)
no_failure = partial(require_no_failure, LANE, until=END)


def asked(
    *, away: Sequence[tuple[float, float]] = (), late: Sequence[tuple[float, float]] = ()
) -> list[Sample]:
    """A lane asked ten times a second for 30 s: nobody listens in `away`,
    and no question is put in `late`.
    """
    moments = [round(n / 10, 1) for n in range(int(END * 10))]
    return [
        Sample(at, at + 0.004, "failed" if any(start <= at < end for start, end in away) else "ok")
        for at in moments
        if not any(start < at < end for start, end in late)
    ]


def judged(one: Requirement) -> tuple[str, str, object]:
    return (
        one.state,
        "; but ".join(filter(None, [one.measured.partition("; ")[0], one.excuse])),
        one.undecided,
    )


@pytest.mark.parametrize(
    ("samples", "at_most", "expected"),
    [
        pytest.param(asked(), 2, ("met", "longest outage 0.00 s", ""), id="never-away"),
        pytest.param(
            asked(late=[(12, 13.3)]),
            2,
            ("met", "longest outage 0.00 s, at most 1.30 s", ""),
            id="late-by-1.2-s",
        ),
        pytest.param(
            asked(away=[(11, 12.5)]),
            2,
            ("met", "longest outage 1.50 s, at most 1.60 s", ""),
            id="in-time",
        ),
        pytest.param(
            asked(away=[(11, 14.5)]),
            3,
            ("not met", "longest outage 3.50 s, at least 3.40 s", ""),
            id="too-long",
        ),
        pytest.param(
            asked(away=[(11, 12.5)], late=[(10, 11), (20, 21)]),
            2,
            (
                "undecided",
                "longest outage 1.50 s; but the outage may have lasted from 1.40 to 2.50 s, "
                "since requests were "
                "0.90 s late",
                "busy",
            ),
            id="late-before-it",
        ),
        pytest.param(
            asked(away=[(11, 12.5)], late=[(12, 14)]),
            2,
            (
                "undecided",
                "longest outage 3.00 s; but the outage may have lasted from 1.00 to 3.10 s, "
                "since requests were "
                "1.90 s late",
                "busy",
            ),
            id="late-after-it",
        ),
        pytest.param(
            asked(away=[(11, 12.5)], late=[(20, 24)]),
            2,
            (
                "undecided",
                "longest outage 1.50 s; but no request was sent for 4.0 s: "
                "an outage may have gone unseen",
                "busy",
            ),
            id="late-elsewhere",
        ),
        pytest.param(
            asked(away=[(11, 13)]),
            2,
            (
                "undecided",
                "longest outage 2.00 s; but the outage may have lasted from 1.90 to 2.10 s",
                "other",
            ),
            id="too-close-for-any-sampler",
        ),
        pytest.param(
            asked(away=[(3, 7)], late=[(20, 24)]),
            2,
            ("not met", "longest outage 4.00 s, at least 3.90 s", ""),
            id="late-elsewhere-excuses-nothing",
        ),
        pytest.param(
            asked(late=[(12, 13.3)]),
            0,
            ("met", "longest outage 0.00 s", ""),
            id="each-question-was-answered",
        ),
        pytest.param(
            asked(away=[(11, 11.1)]), 0, ("not met", "longest outage 0.10 s", ""), id="one-was-not"
        ),
        pytest.param(
            asked(late=[(12, 15.3)]),
            0,
            (
                "undecided",
                "longest outage 0.00 s; but no request was sent for 3.3 s: "
                "an outage may have gone unseen",
                "busy",
            ),
            id="none-was-put-for-long",
        ),
    ],
)
def test_a_gap(samples: list[Sample], at_most: float, expected: tuple[str, str, object]) -> None:
    requirement = gap(samples, at_most)
    figures = outages.compute_figures(LANE, samples, [], END)
    assert judged(requirement) == expected
    failed = f"; {figures.failed} of {figures.samples} requests failed"
    assert requirement.measured.endswith(failed) == bool(figures.failed)


def test_a_limit_for_a_part_of_the_run_names_it() -> None:
    one = gap(asked(away=[(3, 4), (11, 26)]), 3, (2, 8), "while one is down")
    assert (one.text, one.ok) == ("API: no outage longer than 3 s (while one is down)", True)
    assert one.measured == "longest outage 1.00 s, at most 1.10 s; 10 requests failed then"


def test_no_failure() -> None:
    assert judged(no_failure(asked(late=[(12, 13.3)]))) == (
        "met",
        "0 of 288 requests failed",
        "",
    )
    failed = asked(late=[(12, 17)])
    failed[30] = Sample(3.0, 3.004, "failed", "timed out")
    assert judged(no_failure(failed)) == (
        "not met",
        "1 of 251 requests failed, the first at 3.0 s: timed out",
        "",
    )
    state, measured, cause = judged(no_failure(asked(late=[(12, 17)])))
    assert (state, cause) == ("undecided", "busy")
    assert measured.startswith("0 of 251 requests failed; but no request was sent for 5.0 s")
    assert no_failure(asked(late=[(12, 17)]), max_pause=5).ok, "slow nodes are asked less often"


def test_a_lane_that_is_asked_seldom_leaves_more_open() -> None:
    """It is asked less often where the host cannot bear more: that is time on busy cores,
    too.
    """
    samples = [Sample(n, n + 0.004, "failed" if 11 <= n < 13 else "ok") for n in range(30)]
    lane = replace(LANE, interval=1.0)
    message = "longest outage 2.00 s; but the outage may have lasted from 1.00 to 3.00 s"
    assert judged(require_downtime(lane, samples, 2.5, until=END)) == ("undecided", message, "busy")
    assert require_downtime(lane, samples, 4, until=END).ok


def test_a_probe_that_died_is_no_busy_host() -> None:
    samples = asked(late=[(22, 30)])
    assert judged(gap(samples, 3))[::2] == ("undecided", "other")
    assert judged(no_failure(samples))[::2] == ("undecided", "other")


@pytest.mark.parametrize(
    ("took", "every", "state"),
    [
        (24.9, 0.2, "met"),
        (25.0, 0.2, "met"),
        (25.1, 0.2, "undecided"),
        (25.1, 0.0, "not met"),
        (25.3, 0.2, "not met"),
    ],
)
def test_within(took: float, every: float, state: str) -> None:
    assert within("the API is back", took, 25, every).state == state


class TestAPartOfTheRun:
    """The part is from 10 to 20 s."""

    @pytest.mark.parametrize(
        ("away", "late", "state"),
        [
            pytest.param([(7, 12)], [], "met", id="began-before-it"),
            pytest.param([(7, 14)], [], "undecided", id="began-before-it-and-went-on-for-long"),
            pytest.param([(10, 14)], [], "not met", id="began-with-it"),
            pytest.param([(19.9, 24)], [], "not met", id="began-in-it-and-ended-after-it"),
            pytest.param([(20, 24)], [], "met", id="began-after-it"),
            pytest.param([(20, 24)], [(16, 20)], "undecided", id="may-have-begun-in-it"),
            pytest.param([(2, 6), (21, 25)], [(1, 4), (25, 29)], "met", id="late-at-other-times"),
            pytest.param([], [(18, 25)], "met", id="late-at-its-end"),
            pytest.param([], [(16, 25)], "undecided", id="late-at-its-end-for-long"),
        ],
    )
    def test_which_gaps_count(
        self, away: list[tuple[float, float]], late: list[tuple[float, float]], state: str
    ) -> None:
        assert gap(asked(away=away, late=late), 3, (10.0, 20.0)).state == state

    def test_a_question_that_the_fault_caught_on_its_way(self) -> None:
        """It was put before the fault, and given up after it: the whole gap is the fault's."""
        samples = [
            Sample(
                n / 10,
                n / 10 + (1 if 98 <= n < 140 else 0.004),
                "unknown" if 98 <= n < 140 else "ok",
            )
            for n in range(300)
        ]
        figures = outages.compute_figures(LANE, samples, [(9.85, 20)], END)
        assert figures.windows[0][0] == 9.8
        assert gap(samples, 3, (9.85, 20.0)).state == "not met"
        (outage,) = outages.select_gaps(figures.gaps, (9.85, 20.0))
        assert ((outage.start, outage.end),) == figures.windows


def test_only_what_is_undecided_keeps_a_run_from_its_verdict() -> None:
    met = gap(asked(late=[(12, 13.3)]), 2)
    unmet = gap(asked(away=[(3, 9)]), 2)
    late = gap(asked(late=[(12, 17)]), 2)
    close = gap(asked(away=[(11, 13)]), 2)
    full = mark_undecided(unmet, "cores were full", "busy")
    slow = mark_undecided(unmet, "nodes are 17 times slower")

    def verdict(*requirements: Requirement) -> tuple[str, str]:
        found = judge(Ending(), requirements, [])
        return found.verdict, found.cause

    assert verdict(met) == ("passed", "")
    assert verdict(met, late) == verdict(late, full) == ("inconclusive", "busy")
    assert verdict(late, close) == verdict(full, slow) == ("inconclusive", "other")
    assert verdict(late, unmet, full) == ("failed", "")


def test_an_outage_from_before_is_not_overlooked_where_none_is_allowed() -> None:
    """Nothing of it began in this part, but every request in this part failed."""
    samples = asked(away=[(9.9, 20.5)])
    state, measured, cause = judged(gap(samples, 0, (10.0, 20.0)))
    assert (state, cause) == ("undecided", "other")
    assert "an outage from before went on for 10.00 s" in measured
    assert judged(gap(asked(away=[(9.9, 11)]), 0, (10.0, 20.0)))[0] == "met", "it ended soon"


@pytest.mark.parametrize(("interval", "state"), [(0.1, "not met"), (0.5, "undecided")])
def test_rare_requests_that_fail_by_chance_prove_no_outage(interval: float, state: str) -> None:
    """Half of the requests go to a dead pod. Ten in a row may do so, 50 will not."""
    count = int(END / interval)
    away = [
        Sample(n * interval, n * interval + 0.004, "failed" if 10 <= n * interval < 16 else "ok")
        for n in range(count)
    ]
    lane = replace(LANE, interval=interval)
    assert require_downtime(lane, away, 5, until=END).state == "not met"
    one = require_downtime(lane, away, 5, until=END, in_a_row=IN_A_ROW)
    assert one.state == state


def test_a_part_in_which_nobody_asked_shows_nothing() -> None:
    """The lane had ended before."""
    asked = [Sample(n / 10, n / 10, "ok") for n in range(100)]
    lane = ProbeInfo("cp-1", "API", 0.1, "read", "new", ended=10.0)
    assert require_downtime(lane, asked, 3, (2, 9), until=END).state == "met"
    late = require_downtime(lane, asked, 3, (12, 20), until=END)
    assert (late.state, late.measured, late.excuse) == (
        "undecided",
        "unknown",
        "too few requests were sent",
    )


@pytest.mark.parametrize("count", [0, 1])
def test_fewer_than_two_lanes_are_no_two_that_answer_in_turn(count: int) -> None:
    found = outages.compute_figures(
        ProbeInfo("cp-1", "API", 0.1, "read", "new"), [Sample(0, 0, "ok")], (), 1
    )
    assert never_together("API servers", [found] * count).state == "undecided"
