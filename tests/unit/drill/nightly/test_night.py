"""Nights: each stays within its hours, and everything has its turn."""

import functools
import json
import math
from collections import Counter
from dataclasses import replace

import pytest
from invoke import Context

from kubedrill.cli import tasks
from kubedrill.cli.commands import matrix, matrix_jobs
from kubedrill.drill.nightly import config, plan
from kubedrill.drill.nightly.night import Night, Rotation
from kubedrill.drill.nightly.plan import DurationLookup, Job
from kubedrill.drill.run import Scenario, discovery
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console

Capture = pytest.CaptureFixture[str]
DRILLS = tuple(discovery.drills(paths.repository() / "scenarios"))
TABLE = config.load(drills=[drill.name for drill in DRILLS])
MISSION = {"drain", "ha-failover", "node-failure", "selfhosting"}


@functools.cache
def ours() -> Rotation:
    return Rotation(TABLE, DRILLS)


def contents(night: Night) -> list[str]:
    found = [f"slice {number}" for number in night.slices]
    for job in night.jobs:
        found += [f"{drill} on {plan.name_cell(job.cell)}" for drill in job.drills]
    return found


def slower(times: float) -> DurationLookup:
    """Return measured times that are so many times the estimates."""

    def measured(drill: str, cell: config.Cell) -> float:
        estimate = TABLE.minutes.drills.get(drill, TABLE.minutes.drill)
        return times * estimate * TABLE.times(cell) / TABLE.minutes.margin

    return measured


def count_minutes(night: Night) -> float:
    """Count what the workflow starts, without the night's own sums."""
    minutes, setup = TABLE.night.minutes, TABLE.minutes.setup
    others = len(night.slices) * (setup + minutes.slice)
    others += minutes.box + minutes.page
    return others * TABLE.minutes.margin + sum(math.ceil(job.minutes) for job in night.jobs)


@pytest.mark.thorough
class TestOurs:
    @pytest.mark.parametrize("times", [0.3, 1, 1.1, 2])
    def test_each_night_fits_and_has_the_mission_and_a_vm(self, times: float) -> None:
        for number in range(2 * ours().nights):
            night = ours().night(number, slower(times))
            assert count_minutes(night) <= 60 * night.hours <= 8 * 60
            assert len({job.name for job in night.jobs}) == len(night.jobs)
            assert any(job.cell["provider"] == "vagrant" for job in night.jobs)
            for version in TABLE.axes["kubernetes"]:
                jobs = [job for job in night.jobs if job.cell["kubernetes"] == version]
                assert {drill for job in jobs for drill in job.drills} >= MISSION

    @pytest.mark.parametrize("start", [0, 1, 1000])
    def test_any_cycle_runs_everything(self, start: int) -> None:
        ran: Counter[str] = Counter()
        for number in range(start, start + ours().nights):
            night = ours().night(number)
            assert night.postponed == ()
            ran.update(contents(night))
        assert set(ran) == set(contents(ours().everything()))
        assert Counter(ran.values()).keys() == {1, ours().nights}
        assert list(ran.values()).count(ours().nights) == 4 * len(TABLE.axes["kubernetes"]) + 2

    def test_everything_is_the_whole_matrix(self) -> None:
        everything = ours().everything()
        jobs = plan.build_plan(TABLE, DRILLS).jobs
        assert everything.jobs == tuple(replace(job, needs_default_build=True) for job in jobs)
        assert everything.slices == tuple(range(TABLE.night.slices))
        assert sorted(contents(ours().everything(slower(9)))) == sorted(contents(everything))

    def test_a_history_that_comes_and_goes_moves_no_turn(self) -> None:
        for number in range(ours().nights):
            with_history = contents(ours().night(number, slower(0.3)))
            assert sorted(with_history) == sorted(contents(ours().night(number)))

    def test_what_is_postponed_runs_in_a_later_cycle(self) -> None:
        nights = [ours().night(number, slower(2)) for number in range(5 * ours().nights)]
        assert all(night.postponed for night in nights)
        ran = {name for night in nights for name in contents(night)}
        assert ran == set(contents(ours().everything()))

    @pytest.mark.parametrize(("times", "why"), [(3.5, "leaves"), (9, "each night takes")])
    def test_a_night_without_room_is_an_error(self, times: float, why: str) -> None:
        with pytest.raises(InvalidSpec, match="does not fit into 8 runner hours") as refused:
            ours().night(0, slower(times))
        assert why in refused.value.evidence[0]

    def test_the_manual_has_the_length_of_a_cycle(self) -> None:
        manual = (paths.repository() / "CONTRIBUTING.md").read_text()
        assert f"a cycle of {ours().nights} nights" in manual


SMALL = """
[axes]
kubernetes = ["1.37"]
controlPlanes = [1]
[minutes]
job = 60
setup = 5
drill = 9
up = { 1 = 1 }
[night]
"""
HELLO = Scenario("hello", "", "", lambda _lab: None, {"controlPlanes": 1, "workers": 1})


def small(night: str) -> Rotation:
    return Rotation(config.load(SMALL + night, drills=["hello"]), [HELLO])


class TestRules:
    def test_a_night_may_be_full_to_the_minute(self) -> None:
        rules = "slices = 2\nminutes = { box = 8, page = 7, slice = 10 }\n"
        rota = small(rules + "hours = 1")
        assert (rota.nights, rota.night(0).hours) == (1, 1)
        assert small(rules + "hours = 0.99").nights == 2

    def test_a_turn_that_never_fits(self) -> None:
        with pytest.raises(InvalidSpec) as refused:
            small("hours = 1\nslices = 1\nminutes = { slice = 56 }")
        assert "a turn takes 61: slice 0 of the slow tests" in refused.value.evidence

    def test_without_turns_all_nights_are_the_same(self) -> None:
        rota = small('always = [{ where = {}, drills = ["hello"] }]')
        assert rota.nights == 1
        assert contents(rota.night(7)) == ["hello on 1.37-1"]

    def test_mistakes_in_what_always_runs(self) -> None:
        with pytest.raises(InvalidSpec) as refused:
            small('always = [{ where = { controlPlanes = 3 }, drills = ["helo"] }]')
        evidence = "\n".join(refused.value.evidence)
        assert "night.always: controlPlanes cannot be 3" in evidence
        assert "night.always: there is no drill 'helo'" in evidence


class TestCommand:
    @pytest.fixture(autouse=True)
    def planned_once(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(matrix, "Rotation", lambda *_: ours())

    def test_it_prints_the_hours(self, capsys: Capture) -> None:
        matrix.show(Console(), shard="", job="", as_json=False)
        assert f"runner hours at once, or {ours().nights} nights" in capsys.readouterr().out
        matrix.show(Console(), shard="", job="", as_json=False, night="3")
        assert f"{ours().night(3).hours:.1f} runner hours in all" in capsys.readouterr().out

    def test_it_takes_measured_times_and_names_what_they_postpone(
        self,
        capsys: Capture,
        monkeypatch: pytest.MonkeyPatch,
    ) -> None:
        monkeypatch.setattr(matrix.durations, "build_duration_lookup", lambda *_: slower(2))
        matrix.show(Console(), shard="", job="", as_json=False, night="3")
        assert "postponed, because drills take longer" in capsys.readouterr().out

    def test_a_host_without_vagrant_plans_the_vms(
        self,
        capsys: Capture,
        monkeypatch: pytest.MonkeyPatch,
    ) -> None:
        monkeypatch.setattr(matrix.setup_vms, "why_unavailable", lambda: "no package vagrant")
        matrix.show(Console(), shard="", job="", as_json=True, night="3")
        data = json.loads(capsys.readouterr().out)
        assert {job["provider"] for job in data["jobs"]} == {"docker", "vagrant"}
        assert data["hours"] == round(ours().night(3).hours, 2)

    def test_it_runs_a_night(self, monkeypatch: pytest.MonkeyPatch) -> None:
        ran: list[Job] = []
        monkeypatch.setattr(matrix_jobs, "run_jobs", lambda _, jobs, *__: ran.extend(jobs))
        matrix.run(Console(), shard="", job="", night="3")
        assert tuple(ran) == ours().night(3).jobs

    @pytest.mark.parametrize("night", ["x", "-1", "1.5", "²"])
    def test_what_is_no_night(self, night: str) -> None:
        with pytest.raises(InvalidSpec, match="is not a night"):
            matrix.show(Console(), shard="", job="", as_json=False, night=night)

    def test_a_plan_has_its_night_already(self, capsys: Capture) -> None:
        with pytest.raises(SystemExit):
            tasks.matrix(Context(), run=True, plan="file", night="1")
        assert "--night and --plan cannot be combined" in capsys.readouterr().err
