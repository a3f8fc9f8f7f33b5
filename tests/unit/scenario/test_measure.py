"""Measuring while somebody else changes the cluster."""

from __future__ import annotations

import lab_world
import pytest
from lab_world import World

from kubedrill.errors import InvalidSpec
from kubedrill.judge.verdict import Inconclusive
from kubedrill.scenario import measure
from kubedrill.system.wait import until

make, world = lab_world.make, lab_world.world  # fixtures


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90s", 90), ("0.5s", 0.5), ("500ms", 0.5), ("10m", 600), ("1h30m", 5400), ("2h", 7200)],
)
def test_durations(text: str, seconds: float) -> None:
    assert measure.duration(text) == seconds


@pytest.mark.parametrize("text", ["", "10", "m", "10 m", "-5s", "5x", "5sx", "1.h"])
def test_what_is_no_duration(text: str) -> None:
    with pytest.raises(InvalidSpec):
        measure.duration(text)


def changing(world: World, monkeypatch: pytest.MonkeyPatch, silent: dict[float, float]) -> None:
    """Let a lane be silent from one moment to another."""

    def silent_for(name: str) -> float:
        now = world.clock.time
        return next((now - start for start, end in silent.items() if start <= now < end), 0.0)

    monkeypatch.setattr(world.monitor, "silent_for", silent_for, raising=False)
    monkeypatch.setattr(world.monitor, "names", lambda: ["api-read"])
    monkeypatch.setattr(measure.workload.checks, "pods_running", lambda *_: (True, "both"))
    monkeypatch.setattr(
        measure, "until", lambda *one, **other: until(*one, **{**other, "clock": world.clock})
    )


def test_the_story_tells_when_a_lane_falls_silent_and_when_it_answers(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    changing(world, monkeypatch, {10.0: 14.0})
    measure.measurement(20).body(world.lab)
    assert world.clock.time == pytest.approx(25, abs=0.5), "with the baseline"
    silent, back = [step for step in world.narrator.steps if "The api-read" in step.text]
    assert (silent.text, silent.time) == ("The api-read: no response", pytest.approx(11.2, abs=0.3))
    assert back.text.startswith("The api-read: responds again after 4.")


@pytest.mark.parametrize("sampling", [True, False])
def test_a_cluster_that_works_badly_is_measured_if_it_can_be_sampled(
    world: World, monkeypatch: pytest.MonkeyPatch, sampling: bool
) -> None:
    def bad(_: float) -> None:
        raise Inconclusive("all requests failed")

    changing(world, monkeypatch, {})
    monkeypatch.setattr(world.lab, "baseline", bad)
    monkeypatch.setattr(world.monitor, "names", lambda: ["api-read"] if sampling else [])
    if sampling:
        measure.measurement(0).body(world.lab)
        assert "the cluster works badly already: all requests failed" in [
            step.text for step in world.narrator.steps
        ]
    else:
        with pytest.raises(Inconclusive):
            measure.measurement(0).body(world.lab)


def test_a_short_outage_of_a_lane_in_pods_is_told_at_the_end(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.monitor.gaps = ((8.0, 10.5),)
    samples = world.monitor.samples()["service"]
    changing(world, monkeypatch, {})
    monkeypatch.setattr(world.monitor, "samples", lambda: {"own-shop-cart": samples})
    measure.measurement(10).body(world.lab)
    told = "The own-shop-cart: failed requests: 25 of 400, longest outage 2.50 s, from 8 s on"
    assert told in [step.text for step in world.narrator.steps]


def test_ctrl_c_ends_the_measurement_and_the_report_is_complete(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*_: object) -> None:
        raise KeyboardInterrupt

    changing(world, monkeypatch, {})
    monkeypatch.setattr(world.monitor, "silent_for", interrupted)
    measure.measurement(600).body(world.lab)
    assert world.monitor.stops == 1
    assert [kind for _, _, ok, kind in world.required() if ok] == ["writes"]
    assert "Ctrl-C has ended the measurement" in [step.text for step in world.narrator.steps]
