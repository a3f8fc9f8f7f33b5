"""Say the worst that clients saw in a drill that ended before it could judge their requests.

Pure.
"""

from __future__ import annotations

from kubedrill.judge.words import requirement_sentences as words
from kubedrill.results.run import ProbeFigures, Run

# The probes that stand for clients. Others call one server, or one node's port, even if it is dead.
_CLIENT_PROBES = ("pod-service", "address", "pod-dns", "api-write", "api-read", "pod-api")


def describe(run: Run) -> str:
    """Return a clause on the longest failures, or ''. The user's Services come first."""
    harmed = [figures for figures in run.figures if figures.windows]
    user_probes = [figures for figures in harmed if words.is_users(run, figures.lane)]
    drill_probes = [figures for figures in harmed if figures.lane in _CLIENT_PROBES]
    worst = max(user_probes or drill_probes, key=_count_failing_seconds, default=None)
    return words.describe_longest(run, worst) if worst else ""


def _count_failing_seconds(figures: ProbeFigures) -> float:
    """Return for how long requests kept failing, even if some succeeded in between."""
    seconds = [figures.longest]
    for recovery in words.recoveries_in(figures, None):
        failing = recovery.lasted - recovery.first
        if words.is_lasting(recovery.failed - recovery.stray, failing, figures.longest):
            seconds.append(failing)
    return max(seconds)
