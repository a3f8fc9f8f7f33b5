"""Evaluate the failovers of an API endpoint, such as HAProxy with a virtual IP address."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from itertools import combinations, zip_longest

from kubedrill.drill.judge import outages, recoveries
from kubedrill.drill.judge.limits import RECOVERY_TIME
from kubedrill.drill.judge.measurement import Measurement, State, from_stored, to_stored
from kubedrill.drill.judge.words import rated_text
from kubedrill.drill.results.run import (
    AddressHolder,
    Failover,
    ProbeInfo,
    Requirement,
    Run,
    Sample,
    Window,
)

# The probes that use the endpoint, with the titles of their columns.
PROBES = {"api-read": "new connections", "api-read-kept": "kept connections", "watch": "watches"}
# Seconds for which two nodes may seem to hold the address while one hands it to the other.
_HANDOVER_SECONDS = 1.5


def list_tables(run: Run) -> list[tuple[tuple[str, ...], list[tuple[str, ...]]]]:
    """Return a list with one (columns, rows) table of the failovers, or an empty list."""
    rows: list[tuple[str, ...]] = []
    for failover, next_failover in zip_longest(run.endpoint.failovers, run.endpoint.failovers[1:]):
        # A probe without a recovery time may still have recovered once the fault was undone.
        no_recovery_text = "after undo" if _is_successful_undo(next_failover) else "never"
        name = f"  {failover.title}" if failover.is_return else failover.title
        figures = [
            no_recovery_text if seconds is None else f"{seconds:.1f} s"
            for seconds in failover.recoveries
        ]
        states = [limit.state for limit in list_limits(run.requirements, failover.when)]
        rows.append((name, *figures, describe_states(states)))
    return [(("fault", *PROBES.values(), "verdict"), rows)] if rows else []


def _is_successful_undo(failover: Failover | None) -> bool:
    """Return whether a failover is an undo after which every probe recovered."""
    if failover is None or not failover.is_return:
        return False
    return all(seconds is not None for seconds in failover.recoveries)


def measure_undo_recovery(
    probe: ProbeInfo, samples: Sequence[Sample], window: Window
) -> Measurement:
    """Return the longest recovery in the `window` after an undo, timed from its first failure."""
    start, end = window
    skipped = outages.list_skipped(samples, window, probe.interval, end)
    period = recoveries.Period(start, end, in_place=start, after="failure")
    return recoveries.measure_longest(probe, samples, period, skipped)


def with_recoveries(failover: Failover, figures: Sequence[Measurement]) -> Failover:
    """Return a failover with the recovery of each of PROBES, and its bounds."""
    return replace(
        failover,
        recoveries=tuple(to_stored(figure.value) for figure in figures),
        at_least=tuple(figure.at_least for figure in figures),
        at_most=tuple(to_stored(figure.at_most) for figure in figures),
    )


def read_recoveries(failover: Failover) -> dict[str, Measurement]:
    """Return a failover's recoveries by the titles of PROBES."""
    values = [from_stored(seconds) for seconds in failover.recoveries]
    upper_bounds = [from_stored(seconds) for seconds in failover.at_most]
    figures = map(Measurement, values, failover.at_least, upper_bounds, strict=True)
    return dict(zip(PROBES.values(), figures, strict=True))


def list_limits(requirements: Sequence[Requirement], when: str) -> list[Requirement]:
    """Return the requirements on recovery time for the failover whose period is named `when`."""
    limits = [requirement for requirement in requirements if requirement.kind == RECOVERY_TIME]
    return [requirement for requirement in limits if requirement.rule["when"] == when]


def find_limited_failover(run: Run, requirement: Requirement) -> Failover | None:
    """Return the failover that a requirement limits, if any."""
    for failover in run.endpoint.failovers:
        if list_limits([requirement], failover.when):
            return failover
    return None


def list_conflicts(holders: Sequence[AddressHolder], excused: Sequence[Window]) -> list[str]:
    """Describe each period in which two nodes held the virtual IP, except in `excused` periods."""
    conflicts = []
    for first, second in combinations(holders, 2):
        start = max(first.start, second.start)
        end = min(first.end, second.end)
        excused_seconds = sum(
            outages.measure_longest_overlap([(start, end)], [window]) for window in excused
        )
        seconds = end - start - excused_seconds
        if seconds > _HANDOVER_SECONDS:
            conflicts.append(f"{first.node} and {second.node} both held it for {seconds:.0f} s")
    return conflicts


def describe_states(states: Collection[str]) -> str:
    """Return the verdict for one line of the table: the worst state among its limits."""
    words: dict[State, str] = {"not met": "FAIL", "undecided": "undecided", "met": "PASS"}
    for state, word in words.items():
        if state in states:
            return rated_text.rate(word, state)
    return "no limit"
