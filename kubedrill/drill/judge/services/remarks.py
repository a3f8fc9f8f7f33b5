"""Write the notes on how the rows were measured, and on what happened beside them."""

from collections.abc import Iterator, Sequence

from kubedrill.drill.judge.services import containers
from kubedrill.drill.judge.services.measured_row import MeasuredRow
from kubedrill.drill.judge.services.record import RowKind, ServicesRecord

# Only requests that take longer than this many seconds can overload the host. Quicker ones mostly
# wait for each other, and use little CPU.
_SLOW_LATENCY_SECONDS = 0.05
# The report gets a note if the probes sent less than this share of the requests asked for.
_MIN_REQUEST_SHARE = 0.8
# The seconds before the first event in which the host's idle load is measured.
_REST_SECONDS = 3
_OVERLOAD_NOTE = "the probes' requests are slow even at rest, and may overload this host"


def describe_pace(rows: Sequence[MeasuredRow], record: ServicesRecord) -> Iterator[str]:
    """Yield a note if the probes sent too few requests, or so many that they load the host."""
    unpaced_kinds = (RowKind.CLIENT, RowKind.PODS, RowKind.SLOW)
    probed = [measured for measured in rows if measured.row.kind not in unpaced_kinds]
    # A drill sets its own pace.
    windows = [event.window for event in record.events if event.parts and not event.is_drill]
    seconds = sum(end - start for start, end in windows)
    if not probed or not seconds:
        return
    # These rows are all sampled at the same rate, so the first can stand for the others.
    series = probed[0].series[0]
    rate = sum(len(series.select(window)) for window in windows) / seconds
    if record.interval:
        lowest_usual_rate = _MIN_REQUEST_SHARE / record.interval
        probe_rate = 1 / series.probe.interval
        # Compare both the configured and the measured rate. The measured one gets extra tolerance.
        if min(probe_rate, rate / _MIN_REQUEST_SHARE) < lowest_usual_rate:
            pace = f"{rate:.1f} new requests a second instead of {1 / record.interval:.3g}"
            yield f"to spare the host, each row got {pace}, so a short outage may have gone unseen"
    latencies = [measured.usual_latency for measured in probed]
    slow_seconds = sum(latency for latency in latencies if latency > _SLOW_LATENCY_SECONDS)
    first_event_start, _ = windows[0]
    rest_window = (first_event_start - _REST_SECONDS, first_event_start)
    # Require a busy host, too. A slow handler may just be waiting, without using any CPU.
    if slow_seconds > series.probe.interval and probed[0].load.explains(rest_window):
        yield f"{_OVERLOAD_NOTE}; to send fewer: --interval"


def describe_other_containers(record: ServicesRecord) -> Iterator[str]:
    """Yield a warning for the failed containers of pods that no row measures."""
    pods = [pod for pod in record.pods if not pod.rows]
    for event in record.events:
        for text in containers.describe(containers.list_failed(pods, event)):
            yield f"during {event.kind.name or 'the drill'}, {text}"
