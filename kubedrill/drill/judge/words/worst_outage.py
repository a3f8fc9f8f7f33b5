"""Describe the worst outage of a drill that stopped before it could check its limits.

Without this, the verdict would not mention the impact on clients.
"""

from __future__ import annotations

from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.results.run import ProbeFigures, Run

# The built-in probes that behave like real clients. The others call one fixed server or node, even
# if it is dead.
_CLIENT_PROBES = ("pod-service", "address", "pod-dns", "api-write", "api-read", "pod-api")


def describe(run: Run) -> str:
    """Return a clause on the longest failures, or ''. The user's Services come first."""
    with_outage = [figures for figures in run.figures if figures.windows]
    user_probes = [figures for figures in with_outage if words.is_user_probe(run, figures.lane)]
    drill_probes = [figures for figures in with_outage if figures.lane in _CLIENT_PROBES]
    worst = max(user_probes or drill_probes, key=_count_failing_seconds, default=None)
    return words.describe_longest(run, worst) if worst else ""


def _count_failing_seconds(figures: ProbeFigures) -> float:
    """Return for how long requests kept failing, even if some succeeded in between."""
    seconds = [figures.longest]
    for recovery in words.list_fault_recoveries(figures, between=None):
        # From the first failed request until the failures stopped.
        failing = recovery.lasted - recovery.first
        failed_count = recovery.failed - recovery.stray  # without an isolated late timeout
        if words.is_lasting(failed_count, failing, figures.longest):
            seconds.append(failing)
    return max(seconds)
