"""When the host, and not the cluster, may have caused a missed time limit."""

from __future__ import annotations

import pytest
from lab_world import FakeMonitor

from kubedrill.errors import KubedrillError
from kubedrill.results.run import LaneFigures
from kubedrill.scenario.judging import excuses
from kubedrill.scenario.judging.run_verdict import Excuse


def test_only_slow_nodes_are_an_excuse() -> None:
    assert excuses.of_nodes(1) is None
    excuse = excuses.of_nodes(2)
    assert excuse.cause == "other"
    assert "2 times slower" in excuse.reason


@pytest.mark.parametrize(
    ("delays", "limit", "excused"),
    [
        ([(10, 18)], 2, True),
        ([(10, 18.1)], 2, False),
        ([(1, 4), (10, 19)], 2, False),
        ([(10, 99)], 0, True),
    ],
)
def test_full_cores_excuse_four_times_the_limit(
    delays: list[tuple[float, float]],
    limit: float,
    excused: bool,
) -> None:
    monitor = FakeMonitor()
    monitor.cores.full = "cores were full"
    expected = Excuse("cores were full", "busy") if excused else None
    assert excuses.of_cpu(monitor.cores, delays, limit) == expected


@pytest.mark.parametrize("limit", [2, 20])
def test_stolen_cores_excuse_any_delay_of_that_time(limit: float) -> None:
    monitor = FakeMonitor()
    monitor.cores.away = (10, 50)
    assert excuses.of_cpu(monitor.cores, [(10, 50)], limit) == Excuse("the host had them", "busy")
    assert excuses.of_cpu(monitor.cores, [(60, 100)], limit) is None


def excuse_of_samplers(api_read: float, service: float) -> Excuse | None:
    """The excuse of two samplers that used these shares of a core."""
    shares = {"api-read": api_read, "service": service}

    def figures(lane: str) -> LaneFigures:
        return LaneFigures(lane, 100, 0, 0, 0, 0, (), overhead=shares[lane])

    return excuses.of_samplers(FakeMonitor(), figures)


def test_samplers_that_use_over_a_tenth_of_a_core_are_named() -> None:
    assert excuse_of_samplers(0.1, 0.1) is None
    assert "api-read" not in excuse_of_samplers(0.1, 0.11).reason
    excuse = excuse_of_samplers(0.2, 0.3)
    assert excuse.cause == "other"
    assert "api-read used 20% of a core, of service used 30%" in excuse.reason


def test_samplers_that_still_run_are_no_excuse() -> None:
    def figures(lane: str) -> LaneFigures:
        raise KubedrillError(f"{lane} has no figures yet")

    assert excuses.of_samplers(FakeMonitor(), figures) is None
