"""Find out which other Services a Service depends on, from a run's measurements."""

from collections.abc import Iterator, Sequence

from kubedrill.drill.judge.outages import count_failed, percentile
from kubedrill.drill.judge.services.events import Dependency, EventPart, PlayedEvent
from kubedrill.drill.judge.services.measured_row import MeasuredRow
from kubedrill.drill.judge.words.phrases import milliseconds


def list_parts_for(row: str, event: PlayedEvent) -> list[EventPart]:
    """Return the parts that count for a row: all, except dependency faults of its own pods."""
    return [part for part in event.parts or () if part.dependency is None or row in part.hit]


def find_impacts(measured: MeasuredRow, event: PlayedEvent) -> Iterator[tuple[Dependency, str]]:
    """Yield the faults of other Services that the clients of a row noticed, each with a note."""
    for part in list_parts_for(measured.row.name, event):
        requests = measured.list_requests_in(part.held)
        if part.dependency is None or not requests:
            continue
        failed = count_failed(requests)
        delay = part.dependency.delay
        latencies = [request.end - request.start for request in requests]
        # An overloaded host also fails some requests, and delays many, but not the fastest. So
        # require that over a third fail, or that even the fastest tenth shows most of the delay.
        if 3 * failed > len(requests):
            impact = f"{failed} of {len(requests)} requests fail"
            yield part.dependency, f"while {part.situation}, {impact}"
        elif delay and percentile(latencies, 10) > measured.usual_latency + 0.8 * delay:
            impact = f"most requests take {milliseconds(percentile(latencies, 50))} or more"
            yield part.dependency, f"while {part.situation}, {impact}"


def list_needed(measured: MeasuredRow, events: Sequence[PlayedEvent]) -> list[str]:
    """Return the Services without which the requests of a row fail."""
    needed = []
    for event in events:
        for dependency, _ in find_impacts(measured, event):
            if dependency.was_down:
                needed.append(dependency.service)
    return needed
