"""Judging and explaining a run takes work in proportion to its length."""

import cProfile
import pstats
import random
from dataclasses import replace
from itertools import product

import report_demo
from report_demo import WEB
from seeds import seeds

from kubedrill.drill.judge import outages, recoveries, windows
from kubedrill.drill.report.explanation import incidents
from kubedrill.drill.results.observed import ClusterHistory, StateChange
from kubedrill.drill.results.run import Sample, Window


def count_work(minutes: int) -> int:
    """Count calls, and readings of a request's start: unlike time, they do not depend on load."""

    class CountedSample(Sample):
        def __getattribute__(self, name: str) -> object:
            return object.__getattribute__(self, name)

    probe = replace(WEB, interval=0.5)
    end = 60 * minutes
    samples = [
        CountedSample(number / 2, number / 2 + 0.01, "failed" if number % 30 < 4 else "ok")
        for number in range(2 * end)
        if number % 30 != 15
    ]
    changes = [StateChange(second, "pod-created", f"a/{second}") for second in range(end)]
    run, _ = report_demo.measured({WEB: []})
    faults = [(start, start + 5) for start in range(0, end, 15)]
    with cProfile.Profile() as profile:
        figures = outages.compute_figures(probe, samples, faults, end)
        figures = recoveries.add_to_figures(figures, probe, samples, ())
        windows.subtract(faults, figures.windows)
        run = replace(run, lanes=(probe,), figures=(figures,), faults=())
        incidents.explain(run, {probe.name: samples}, ClusterHistory(changes=tuple(changes)))
    assert len(figures.recoveries) == len(faults)
    return pstats.Stats(profile).total_calls


def test_ten_times_the_length_takes_no_more_than_ten_times_the_work() -> None:
    assert count_work(40) < 11 * count_work(4)


def draw_windows(chance: random.Random) -> list[Window]:
    starts = [chance.randrange(12) for _ in range(chance.randrange(6))]
    return [(start, start + chance.randrange(6)) for start in starts]


@seeds(100)
def test_the_index_finds_what_a_scan_finds(seed: int) -> None:
    chance = random.Random(seed)
    first = draw_windows(chance)
    second = draw_windows(chance)
    parts = [(max(a, c), min(b, d)) for (a, b), (c, d) in product(first, second)]
    assert windows.overlap(first, second) == [(start, end) for start, end in parts if start < end]
    index = windows.WindowIndex(second)
    for start, end in first:
        assert index.touches((start, end)) == any(a <= end and start <= b for a, b in second)
        assert index.covers((start, end)) == any(a <= start and end <= b for a, b in second)
