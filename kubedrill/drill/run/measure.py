"""Implement `kubedrill measure`: sample a cluster while the user changes it by other means.

The measurement is built as a drill that injects no fault, so it gets the same probes and the same
report.
"""

from kubedrill.cluster.config.quantities import parse_duration
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.judge.words import notes
from kubedrill.drill.run import Scenario, workload
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.wait import until

NAME = notes.MEASURE_DRILL
# Seconds without a response after which the event log says so.
_SILENT_SECONDS = 1.0
_BASELINE_SECONDS = 5


def duration(text: str) -> float:
    """Return the seconds of a duration such as 90s, 10m or 1h30m."""
    seconds = parse_duration(text)
    if seconds is None or seconds < 0:
        raise InvalidSpec(f"'{text}' is not a duration", todo=["write 0.5s, 90s, 10m or 1h30m"])
    return seconds


def measurement(seconds: float) -> Scenario:
    """Return a drill that breaks nothing.

    Ctrl-C ends it early, and its report is complete all the same.
    """

    def body(lab: Lab) -> None:
        _measure(lab, seconds)

    return Scenario(
        NAME,
        "Measure what users notice while somebody changes the cluster.",
        "",
        body,
        {"workers": 0},
    )


def _measure(lab: Lab, seconds: float) -> None:
    """Deploy `hello`, sample for some seconds, and report the outages."""
    lab.internal.only_measures = True
    lab.apply(workload.deployment("hello", replicas=2), workload.service("hello"))
    workload.await_hello(lab, replicas=2, within=300, every=1)
    try:
        # Start sampling. Unlike a real drill, go on even if the cluster is unhealthy already.
        lab.baseline(_BASELINE_SECONDS)
    except (Inconclusive, Unmet) as error:
        has_sampling_begun = bool(lab.monitor.names())
        if not has_sampling_begun:
            raise
        lab.say(f"the cluster works badly already: {error}")
    lab.change(
        f"measuring for {seconds:g} s: change the cluster as you like; Ctrl-C ends the measurement"
    )
    try:
        _wait_and_report(lab, seconds)
    except KeyboardInterrupt:
        lab.say("Ctrl-C has ended the measurement")
    lab.verify()
    _report_outages(lab)
    # The only requirement: no write that the API has acknowledged is lost.
    lab.require_writes()


def _wait_and_report(lab: Lab, seconds: float) -> None:
    """Let time pass, and say when a probe falls silent and when it responds again."""
    began_at = lab.now()
    silent_since: dict[str, float] = {}

    def report_changes() -> float:
        for name in lab.monitor.names():
            silence = lab.monitor.silent_for(name)
            if name not in silent_since and silence > _SILENT_SECONDS:
                silent_since[name] = lab.now() - silence
                lab.say(f"{lab.monitor.find_probe(name).title}: no response")
            elif name in silent_since and silence <= _SILENT_SECONDS:
                downtime = lab.now() - silent_since.pop(name)
                title = lab.monitor.find_probe(name).title
                lab.say(f"{title}: responds again after {downtime:.1f} s")
        return lab.now() - began_at

    until(
        report_changes,
        lambda elapsed: (elapsed >= seconds, f"{elapsed:.0f} s"),
        within=seconds + 60,
        every=0.2,
        what="the end of the measurement",
        clock=lab.cluster.clock,
    )


def _measure_length(window: tuple[float, float]) -> float:
    start, end = window
    return end - start


def _report_outages(lab: Lab) -> None:
    """Log each probe that had failed requests, with the start of its longest outage.

    This includes the probes in pods, whose samples arrive too late for `_wait_and_report`.
    """
    for name in lab.monitor.samples():
        figures = lab.figures(name)
        outages = figures.windows
        if outages:
            start, _ = max(outages, key=_measure_length)
            title = lab.monitor.find_probe(name).title
            description = notes.describe_failures(figures)
            lab.say(f"{title}: failed requests: {description}, from {start:.0f} s on")
