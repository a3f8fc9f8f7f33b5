"""The clock of a run, on a computer that sleeps and whose wall clock somebody sets."""

from __future__ import annotations

import pytest
from fake_computer import Computer, Process

from kubedrill.cluster.host import clock
from kubedrill.cluster.host.clock import ClockReading, RunClock


def test_the_real_clocks_agree() -> None:
    one = RunClock()
    assert 0 <= one.now() <= one.now() < 60
    assert one.jumps() == []
    assert clock.read().boot >= clock.read().awake - 1


def test_a_sleep_and_a_step_are_noticed() -> None:
    computer = Computer()
    run = RunClock(computer.read)
    computer.work(20)
    assert run.now() == 20
    computer.sleep(3600)
    assert run.now() == 3620, "the run goes on, as the cluster's users do"
    computer.work(5)
    computer.wall -= 90
    assert run.now() == 3625
    assert [tuple(jump) for jump in run.jumps()] == [(3620, 3600, 0), (3625, 0, -90)]
    assert run.convert_wall_time(computer.wall - 2) == pytest.approx(3623)
    assert run.zero() == computer.wall - run.now()
    assert run.convert_wall_time(1_800_000_010) == pytest.approx(10)


def test_a_busy_computer_is_no_jump() -> None:
    computer = Computer()
    late = [0.0, 0.0, 3.0]

    def read() -> ClockReading:
        seen = computer.read()
        return seen._replace(wall=seen.wall + (late.pop() if len(late) < 3 else late.pop(0)))

    run = RunClock(read)
    late[:] = [3.0, 0.0]
    assert run.now() == 0
    assert run.jumps() == []


@pytest.mark.parametrize("step", [-3600.0, -7.0, 0.0, 30.0])
@pytest.mark.parametrize("asleep", [0.0, 10.0])
def test_times_of_other_processes_become_those_of_the_run(step: float, asleep: float) -> None:
    """Whether they began before the jump or after it."""
    computer = Computer()
    run = RunClock(computer.read)
    before, after = Process(computer), None
    told: list[tuple[Process, float, float]] = []
    for second in range(40):
        if second == 15:
            computer.sleep(asleep)
            computer.wall += step
        if second == 18:
            after = Process(computer)
        for process in (before, after):
            if process is not None:
                told.append((process, process.write(), run.now()))
        computer.work(1)
    for process, at, expected in told:
        assert run.build_process_converter(process.lines)(at) == pytest.approx(expected, abs=0.01)
