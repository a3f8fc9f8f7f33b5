"""Measure a cluster while somebody changes it by other means: an upgrade, a drain, a reboot."""

from __future__ import annotations

import re
from collections.abc import Callable

from kubedrill.errors import InvalidSpec
from kubedrill.judge.verdict import Inconclusive, Unmet
from kubedrill.judge.words import notes
from kubedrill.scenario import Scenario, workload
from kubedrill.scenario.lab import Lab
from kubedrill.system.wait import until

NAME = notes.MEASURE
_UNITS = {"h": 3600, "m": 60, "s": 1, "ms": 0.001}
# Seconds without an answer after which the story says so.
_SILENT = 1.0


def duration(text: str) -> float:
    """Return the seconds of a duration such as 90s, 10m or 1h30m."""
    parts = re.findall(r"(\d+(?:\.\d+)?)(ms|[hms])", text)
    if not parts or "".join(map("".join, parts)) != text:
        raise InvalidSpec(f"'{text}' is not a duration", todo=["write 0.5s, 90s, 10m or 1h30m"])
    return sum(float(number) * _UNITS[unit] for number, unit in parts)


def measurement(seconds: float) -> Scenario:
    """Return a drill that breaks nothing.

    Ctrl-C ends it early, and its report is complete all the same.
    """

    def body(lab: Lab) -> None:
        lab.apply(workload.deployment("hello", 2), workload.service("hello"))
        workload.await_hello(lab, 2, within=300, every=1)
        try:
            lab.baseline(5)
        except (Inconclusive, Unmet) as error:
            if not lab.monitor.names():  # sampling could not begin
                raise
            lab.say(f"the cluster works badly already: {error}")
        lab.change(
            f"measuring for {seconds:g} s: change the cluster as you like; "
            "Ctrl-C ends the measurement"
        )
        try:
            _wait(lab, seconds)
        except KeyboardInterrupt:
            lab.say("Ctrl-C has ended the measurement")
        lab.verify()
        _tell_outages(lab)
        if busy := lab.excuse():
            lab.say(f"outages may be caused by the host: {busy}")
        lab.require_writes()

    return Scenario(
        NAME,
        "Measure what users notice while somebody changes the cluster.",
        "",
        body,
        {"workers": 0},
    )


def _tell_outages(lab: Lab) -> None:
    """Tell of each probe with failed requests. Pods report theirs too late for `_wait`."""
    for name in lab.monitor.samples():
        if (figures := lab.figures(name)).windows:
            began, _ = max(figures.windows, key=lambda window: window[1] - window[0])
            lab.say(
                f"{lab.monitor.find_probe(name).title}: failed requests: "
                f"{notes.failed(figures)}, from {began:.0f} s on"
            )


def _wait(lab: Lab, seconds: float) -> None:
    """Let time pass, and tell when a probe falls silent and when it answers again."""
    began, silent = lab.now(), dict[str, float]()

    def look() -> float:
        for name in lab.monitor.names():
            since = lab.monitor.silent_for(name)
            if name not in silent and since > _SILENT:
                silent[name] = lab.now() - since
                lab.say(f"{lab.monitor.find_probe(name).title}: no response")
            elif name in silent and since <= _SILENT:
                lab.say(
                    f"{lab.monitor.find_probe(name).title}: "
                    f"responds again after {lab.now() - silent.pop(name):.1f} s"
                )
        return lab.now() - began

    until(look, _over(seconds), within=seconds + 60, every=0.2, what="the end of the measurement")


def _over(seconds: float) -> Callable[[float], tuple[bool, str]]:
    return lambda passed: (passed >= seconds, f"{passed:.0f} s")
