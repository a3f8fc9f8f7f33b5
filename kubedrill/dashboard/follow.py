"""Follow the running drill of a cluster through the files that the drill writes."""

from __future__ import annotations

import contextlib
from dataclasses import asdict
from pathlib import Path
from typing import Any

from kubedrill.dashboard.probes import STEP, ProbeTail
from kubedrill.faults.model import Power
from kubedrill.faults.undo.journal import Entry, Journal
from kubedrill.judge.words import sentences
from kubedrill.results import live, stored_words
from kubedrill.results import run as history
from kubedrill.results.live import Live


class Follower:
    """Reader of one cluster's drill: the running one, or the last one that this reader saw."""

    def __init__(self, cluster: str, runs: Path, journal: Journal) -> None:
        self._cluster, self._runs, self._journal = cluster, runs, journal
        self._directory: Path | None = None
        self._live: Live | None = None
        self._tails: dict[str, tuple[ProbeTail, int]] = {}

    def look(self, now: float) -> dict[str, Any]:
        """Return the state of the drill and the active faults, as data for the page."""
        going_on = self._going_on()
        if going_on is not None:
            directory, self._live = going_on
            if directory != self._directory:
                self._directory, self._tails = directory, {}
        broken, left = self._broken()
        if self._live is None or self._directory is None:
            return {"run": None, "broken": broken, "left": left}
        status, reason = ("running", "") if going_on else _ending(self._directory)
        return {
            "run": self._shown(self._live, self._directory, status, reason, now),
            "broken": broken,
            "left": left,
        }

    def _going_on(self) -> tuple[Path, Live] | None:
        found = []
        for file in self._runs.glob(f"*/{live.FILE}"):
            told = live.read(file.parent)
            if told is not None and told.cluster == self._cluster and told.owner.is_alive():
                found.append((file.parent, told))
        return max(found, key=lambda item: item[1].started, default=None)

    def _broken(self) -> tuple[list[dict[str, Any]], list[str]]:
        """Return the active faults: those that a running process will undo,
        and those whose process has ended.
        """
        entries, _ = self._journal.read()
        alive = [
            {"fault": entry.fault, "since": entry.at, "nodes": _switched_off(entry)}
            for entry in entries
            if entry.owner.is_alive()
        ]
        return alive, [entry.fault for entry in entries if not entry.owner.is_alive()]

    def _shown(
        self, told: Live, directory: Path, status: str, reason: str, now: float
    ) -> dict[str, Any]:
        for probe in told.lanes:
            tail, at = self._tails.get(probe.name, (ProbeTail(), 0))
            with (
                contextlib.suppress(OSError),
                (directory / "samples" / f"{probe.name}.jsonl").open("rb") as file,
            ):
                file.seek(at)
                data = file.read()
                tail.take(data)
                at += len(data)
            self._tails[probe.name] = (tail, at)
        newest = max((tail.newest for tail, _ in self._tails.values()), default=0.0)
        # Samples are written once a second. The strip ends at the newest one, so that it has no
        # empty end.
        edge = (
            newest if status != "running" or now - told.started - newest < 3 else now - told.started
        )
        probes = []
        for probe in told.lanes:
            tail, _ = self._tails[probe.name]
            probes.append({"name": probe.name, "title": probe.title, **asdict(tail.now(edge))})
        return {
            "drill": told.drill,
            "title": told.title,
            "started": told.started,
            "status": status,
            "reason": reason,
            "pid": told.owner.pid,
            "phase": stored_words.current(told.phase),
            "phases": [stored_words.current(phase) for phase in history.PHASES],
            "waiting": told.waiting,
            "step": STEP,
            "lanes": probes,
            "steps": [asdict(step) for step in reversed(told.steps)],
        }


def _switched_off(entry: Entry) -> list[str]:
    """Return the nodes that a fault kills, stops or pauses."""
    return [action.node for action in entry.undo if isinstance(action, Power)]


def _ending(directory: Path) -> tuple[str, str]:
    """Return how a run has ended (passed, failed, inconclusive, killed or broken off), and why."""
    if (directory / live.FILE).exists():
        return "killed", "its process ended before the drill did"
    try:
        run = history.load(directory)
    except (OSError, ValueError, TypeError):
        return "broken off", "the run wrote no report"
    return run.verdict, sentences.verdict(run)
