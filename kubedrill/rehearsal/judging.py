"""Require the limits of each cell as any drill does, and describe the cell."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from kubedrill.checkup import formats
from kubedrill.checkup.findings import Finding, named
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.events import DELAY, Part
from kubedrill.rehearsal.limits import DOWNTIME, Limits
from kubedrill.rehearsal.manifests import Manifests
from kubedrill.rehearsal.probes import service_of
from kubedrill.report.formatting import milliseconds
from kubedrill.results.availability import percentile
from kubedrill.results.run import Cell, CellState, Gap, Requirement
from kubedrill.scenario import requirement_rules as rules
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.request_rules import FAILURES

# Rows that are no Services, and the kind of their limit.
VERIFY, COMPLETES, CHECK = "--verify", "the event ends", "check"
_MOVES = ("one-replica", "no-readiness", "abrupt-end")
# The rules of a check-up that may explain a bad cell.
_RULES = {
    "rollout": (*_MOVES, "all-at-once", "shared-volume"),
    "drain": (*_MOVES, "no-budget", "one-node"),
    "node-failure": ("one-replica", "one-node"),
    "zone-failure": ("one-replica", "one-node", "one-zone"),
}
_OTHER = "the check-up has no finding for this; see the timeline for the first failed request"


@dataclass(frozen=True)
class Judge:
    """The judge of one run, after `Lab.verify`."""

    lab: Lab
    probes: Mapping[str, OwnService]
    limits: Limits
    manifests: Manifests

    def cell(self, row: str, event: str, parts: Sequence[Part]) -> Cell:
        """Require the limits of a Service during an event, and return its cell."""
        probe = self.probes[row]
        parts = [one for one in parts if not one.subject or row in one.hit]
        cell = self._measured(row, event, parts)
        if not cell.failed and not any(row in one.hit for one in parts):
            return replace(cell, state="not hit")
        excused, missed, states, notes = self.limits.excused(row, event), [], set[str](), list[str]()
        for kind, wanted in self.limits.wanted(probe.lane, event).items():
            limit = max(wanted, excused.get(kind, 0))
            found = [self._require(row, kind, limit, one) for one in self._windows(event, parts)]
            states |= {one.state for one in found}
            notes += [f"{one.measured}; {one.excuse}".rstrip("; ") for one in found if one.state == "undecided"]
            if not all(one.ok for one in found) or (limit > wanted and _exceeds(cell, kind, wanted)):
                missed.append(kind)
        needs = list(self._dependencies(row, parts))
        state: CellState = "known" if missed else "suffers" if needs else "ok"
        state = "failed" if "not met" in states else "undecided" if "undecided" in states else state
        findings = self._findings(row, event) if missed and cell.failed else []
        notes += [*needs, *map(_told, findings), *self._with_defaults(row, parts)]
        return replace(
            cell, state=state, missed=(*missed,), rules=(*{one.rule: None for one in findings},), notes=(*notes,)
        )

    def check(self, row: str, event: str, problem: str) -> Cell:
        """Require that a check had no problem, unless it had one in the baseline, too. Return its cell."""
        known = bool(problem) and CHECK in self.limits.excused(row, event)
        self.lab.require(f"{event}: {row}{' passes' * (row == VERIFY)}", known or not problem, problem or "yes")
        if not problem:
            return Cell(row, event, "ok")
        findings = [one for one in self.manifests.findings if one.rule in ("never-evicted", "two-budgets")]
        findings = findings if (row, event) == (COMPLETES, "drain") else []
        notes = (problem, *map(_told, findings))
        return Cell(row, event, "known" if known else "failed", missed=(CHECK,), notes=notes)

    def _windows(self, event: str, parts: Sequence[Part]) -> Sequence[Part]:
        """Return the parts that are judged: each of a dependency, else the whole event."""
        if parts[0].subject:
            return parts
        wiped = {row for one in parts for row in one.wiped}
        crash = any(one.evicted < math.inf for one in parts)
        return [Part(event, parts[0].start, wiped=wiped if crash else self.probes, end=parts[-1].end)]

    def _require(self, row: str, kind: str, limit: float, part: Part) -> Requirement:
        lane, between = self.probes[row].lane, (part.start, part.end)
        when = f"while {part.what}" if part.subject else part.what
        if kind == DOWNTIME:
            chance = row not in part.wiped and not part.subject
            self.lab.require_downtime(lane, limit, between=between, when=when, by_chance=chance)
        elif kind == FAILURES:
            self.lab.require_failures(lane, limit, between=between, when=when)
        else:
            self.lab.require_latency(lane, limit, between=between, when=when)
        return self.lab.requirements[-1]

    def _outages(self, row: str, parts: Sequence[Part]) -> list[Gap]:
        figures = self.lab.figures(self.probes[row].lane)
        return [gap for one in parts for gap in rules.counted(figures, (one.start, one.end)) if gap.bad]

    def _measured(self, row: str, event: str, parts: Sequence[Part]) -> Cell:
        everything = self.lab.monitor.samples()[self.probes[row].lane]
        samples = [one for one in everything if any(part.start <= one.start < part.end for part in parts)]
        took, outages = [one.end - one.start for one in samples if one.outcome == "ok"], self._outages(row, parts)
        seconds = ([getattr(one, bound) for one in outages] for bound in ("measured", "shortest", "longest"))
        downtime, at_least, at_most = (round(max(values, default=0.0), 2) for values in seconds)
        p99 = round(percentile(took, 99), 4) if took else None
        return Cell(row, event, "ok", len(samples), len(samples) - len(took), downtime, at_least, at_most, p99)

    def _dependencies(self, row: str, parts: Sequence[Part]) -> Iterator[str]:
        usual = self.lab.figures(self.probes[row].lane).latency.get("before", {}).get("p50", 0)
        everything = self.lab.monitor.samples()[self.probes[row].lane]
        for part in (one for one in parts if one.subject):
            samples = [one for one in everything if part.held[0] <= one.start < part.held[1]]
            took = [one.end - one.start for one in samples]
            failed = sum(one.outcome != "ok" for one in samples)
            # A busy host loses some requests, too, and delays many; but only a slow dependency delays the fastest.
            if 3 * failed > len(samples):
                yield f"while {part.what}, {failed} of {len(samples)} requests fail"
            elif part.slow and took and percentile(took, 10) > usual + 0.8 * DELAY / 1000:
                yield f"while {part.what}, most requests take {milliseconds(percentile(took, 50))} or more"

    def _with_defaults(self, row: str, parts: Sequence[Part]) -> Iterator[str]:
        """Say how long an outage would last if Kubernetes took its usual time to evict pods."""
        found = [
            (row in part.stuck, min(gap.end, part.returned) - gap.start + part.later[row], gap.end >= part.returned)
            for part in parts
            for gap in self._outages(row, [part])
            if gap.start < part.evicted - 1 and part.evicted < gap.end
        ]
        stuck, seconds, cut_short = max(found, default=(False, 0, False))
        if stuck:
            yield "it is down until the node is back, or somebody removes the node and its pods"
        elif found:
            about = "at least" if cut_short else "about"
            yield f"with Kubernetes' defaults it would be down for {about} {seconds / 60:.0f} minutes"

    def _findings(self, row: str, event: str) -> list[Finding]:
        there, name = self.manifests.inventory, service_of(self.probes[row])
        team = [one.item for service in there.services if named(service) == name for one in there.behind(service)]
        found = [one for one in self.manifests.findings if any(one.subject is item for item in team)]
        # A rolling update of a single pod starts the new one first, unless it must not.
        single = [one for one in found if event == "rollout" and one.rule == "one-replica" and one.patch]
        return [one for one in found if one.rule in _RULES.get(event, _MOVES) and one not in single]


def with_causes(cells: Sequence[Cell], parts: Mapping[str, Sequence[Part]], rows: Mapping[str, str]) -> list[Cell]:
    """Add to each bad cell the Services that it needs, and that failed in the same event.

    Args:
        rows: the Service of each row.
    """
    told = {one.service: " ".join(one.notes) for one in cells if one.event == "dependency"}
    subjects = dict.fromkeys(part.subject for part in parts.get("dependency", ()))
    changed = []
    for cell in cells:
        failing = {rows.get(one.service) for one in cells if one.event == cell.event and one.failed}
        needed = [
            name for name in subjects if name in failing and f"while {name} is down" in told.get(cell.service, "")
        ]
        more = [f"it needs {name}, whose requests failed, too" for name in needed]
        explained = cell.rules or more or cell.service not in rows
        bad = cell.missed and cell.failed and cell.event != "dependency"
        changed.append(replace(cell, notes=(*more, *cell.notes, *(() if explained else [_OTHER]))) if bad else cell)
    return changed


def _exceeds(cell: Cell, kind: str, limit: float) -> bool:
    if kind == DOWNTIME:
        return cell.downtime > limit or (not limit and cell.failed > 0)
    return (100 * cell.failed / max(cell.requests, 1) if kind == FAILURES else cell.p99 or 0) > limit


def _told(found: Finding) -> str:
    fix = formats.fix(found)
    return f"{found.what} ({found.rule}, {formats.place(found)}); {f'fix: {fix}' if found.patch else fix}"
