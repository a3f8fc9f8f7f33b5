"""Evaluate requirements on single requests: the share that failed, and their latency. Pure functions."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.report.formatting import milliseconds
from kubedrill.results.availability import percentile
from kubedrill.results.run import Requirement, Sample

FAILURES, LATENCY = "failures", "latency"
# Requests that a share or a percentile needs.
FEWEST = 20


@dataclass(frozen=True)
class RequestLimit:
    """A limit for the requests of a probe.

    Args:
        kind: FAILURES or LATENCY.
        at_most: percent of requests that fail, or the 99th percentile of their latency in seconds.
        between: count only requests that were sent in this part of the run; None for all.
        when: describes that part, for the report.
    """

    kind: str
    lane: str
    at_most: float
    between: tuple[float, float] | None = None
    when: str = ""

    @classmethod
    def of(cls, one: Requirement) -> RequestLimit:
        """Return the limit of a saved requirement."""
        rule = one.rule
        return cls(one.kind, rule["lane"], rule["at_most"], rule["between"] and tuple(rule["between"]), rule["when"])

    def judge(self, title: str, samples: Sequence[Sample]) -> Requirement:
        """Return the requirement. It is undecided if there were too few requests."""
        counted, bad = self._counted(samples), self.offending(samples)
        if self.kind == FAILURES:
            text = f"at most {self.at_most:g} % of requests fail"
            share = 100 * len(bad) / max(len(counted), 1)
            measured, ok = f"{len(bad)} of {len(counted)} ({share:.1f} %)", share <= self.at_most
        else:
            text = f"p99 of latency is at most {milliseconds(self.at_most)}"
            p99 = percentile([_took(one) for one in counted] or [0], 99)
            late = sum(one.outcome != "ok" for one in counted)
            told = f"unknown, since {late} got no response," if p99 == math.inf else milliseconds(p99)
            measured, ok = f"p99 {told} of {len(counted)} requests", p99 <= self.at_most
        when = self.when or (self.between and f"from {self.between[0]:.0f} s to {self.between[1]:.0f} s of the run")
        rule = {**vars(self), "between": list(self.between) if self.between else None}
        one = Requirement(f"{title}: {text}{f' ({when})' if when else ''}", measured, ok, rule)
        if len(counted) < FEWEST:
            return replace(one, measured=f"{measured}; {FEWEST} requests are needed", ok=False, undecided="other")
        return one

    def offending(self, samples: Sequence[Sample]) -> list[tuple[float, float]]:
        """Return (start, end) of the requests that failed, or that were slower than the limit."""
        counted = self._counted(samples)
        bad = (one.outcome != "ok" if self.kind == FAILURES else _took(one) > self.at_most for one in counted)
        return [(one.start, one.end) for one, is_bad in zip(counted, bad, strict=True) if is_bad]

    def _counted(self, samples: Sequence[Sample]) -> list[Sample]:
        """Return the requests that count. One that was refused has no latency: it would make an outage look fast."""
        start, end = self.between or (-math.inf, math.inf)
        sent = [one for one in samples if start <= one.start < end]
        return sent if self.kind == FAILURES else [one for one in sent if not _is_refused(one)]


def _is_refused(sample: Sample) -> bool:
    return sample.outcome == "failed" and not _timed_out(sample)


def _timed_out(sample: Sample) -> bool:
    return sample.outcome == "unknown" or "timed out" in sample.detail or "timeout" in sample.detail.lower()


def _took(sample: Sample) -> float:
    """Return the latency of a request. If it got no response in time, it is beyond any limit."""
    return sample.end - sample.start if sample.outcome == "ok" else math.inf
