"""A rehearsal as stored values: one minute with ten requests a second for each Service."""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import yaml
from shop_objects import BARE, SERVICE, deployment

from kubedrill.apps.rehearsal.plan import given_limits
from kubedrill.apps.rehearsal.plan.manifests import Manifests
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.play.events import EVENTS
from kubedrill.cluster.host.cpu import CpuTime
from kubedrill.cluster.manifests.objects import objects
from kubedrill.cluster.manifests.sources.files import ManifestFile
from kubedrill.drill.judge import outages, run_judge
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.measurements import Measurements, ProbeConditions
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.record import CheckedDemand, RunRecord
from kubedrill.drill.judge.services.events import EventKind, EventPart, PlayedEvent
from kubedrill.drill.judge.services.record import (
    PodLife,
    RowKind,
    ServicesRecord,
    TableRow,
    UserLimits,
)
from kubedrill.drill.probes import own_service
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.old_rehearsals import upgrade_cell
from kubedrill.drill.results.run import Cell, ProbeInfo, Requirement, Run, Sample, Window
from kubedrill.drill.results.run_files import from_json

CART = "shop/cart"
DB = "shop/db"
PROBES = {name: own_service.parse_service_flag(f"{name}:80/") for name in (CART, DB)}
DRILL = "pod-network"
HIT = EventPart("it happens", 10, (CART,), end=50)
Samples = Sequence[Sample]


@dataclass(frozen=True)
class Conditions:
    """The load of the host, and what else a test varies of a measurement.

    Args:
        unsampled: by row, why a part of the run has no samples.
        nodes_down: by row, the times in which all nodes with its pods were down.
    """

    slowdown: float = 1
    cpu: tuple[tuple[float, CpuTime], ...] = ()
    waits: tuple[tuple[float, float], ...] = ()
    unsampled: Mapping[str, str] = field(default_factory=dict)
    nodes_down: Mapping[str, tuple[Window, ...]] = field(default_factory=dict)
    interval: float = 0
    unwatched: tuple[Window, ...] = ()
    throttled: tuple[tuple[float, float], ...] = ()
    saved_grace: float | None = None
    history: ClusterHistory = field(default_factory=ClusterHistory)

    @property
    def load(self) -> HostLoad:
        return HostLoad(LoadLog(self.cpu, self.waits, self.throttled, self.slowdown))


@dataclass(frozen=True)
class Evidence:
    """A record, with the conditions under which its samples were taken."""

    record: RunRecord
    conditions: Conditions

    def with_services(self, **changes: Any) -> Evidence:
        services = replace(self.record.services, **changes)
        return replace(self, record=replace(self.record, services=services))

    def measure(self, run: Run, samples: Mapping[str, Samples]) -> Measurements:
        probes = {name: ProbeInfo(name, name, 0.1, "service", "new") for name in samples}
        probes |= {probe.name: probe for probe in run.lanes}
        return Measurements(
            samples,
            probes.__getitem__,
            lambda name: outages.compute_figures(probes[name], samples[name], [(10, 50)], 60),
            min((span.injected for span in run.faults), default=math.inf),
            self.conditions.load,
            self.conditions.history,
        )

    def judge(self, run: Run, samples: Mapping[str, Samples]) -> Run:
        return run_judge.judge_run(run, self.record, self.measure(run, samples))


def manifests(*items: Mapping[str, Any], namespace: str = "") -> Manifests:
    """Return objects as if they stood in a.yaml."""
    return Manifests(objects([ManifestFile("a.yaml", yaml.safe_dump_all(items))]), namespace)


# One pod without a readiness probe, a preStop hook or a budget.
WEAK = manifests(deployment(1, containers=[BARE]), SERVICE)


def requests(
    failed: Collection[int] = (),
    *,
    slow: Collection[int] = (),
    unsent: Collection[int] = (),
    failure: str = "refused",
) -> list[Sample]:
    """Return 600 requests. Number N is sent after N tenths of a second, and takes 10 or 500 ms."""
    samples = []
    for number in range(600):
        start = number / 10
        end = start + (0.5 if number in slow else 0.01)
        if number in failed:
            samples.append(
                Sample(start, start + 1 if failure == "timeout" else end, "failed", "", failure)
            )
        elif number not in unsent:
            samples.append(Sample(start, end, "ok"))
    return samples


def waiting(share: float, since: float = 0, until: float = 60) -> Conditions:
    """Return the conditions of containers that wait for a core for a share of some time."""
    return Conditions(waits=((since, 0), (until, share * (until - since))))


def kind_of(name: str) -> EventKind:
    return EVENTS[name].kind if name in EVENTS else EventKind.for_drill(name)


def event(name: str, *parts: EventPart, **more: Any) -> PlayedEvent:
    """Return an event that hits the cart from second 10 to 50, unless parts are given."""
    return PlayedEvent(kind_of(name), parts or (HIT,), **more)


def measured(samples: Mapping[str, Samples], **more: Any) -> Run:
    """Return the run that has these samples, by row, before it is judged."""
    lanes = []
    figures = []
    for row, of_row in samples.items():
        lane = ProbeInfo(PROBES[row].probe_name, row, 0.1, "service", "new")
        lanes.append(lane)
        figures.append(outages.compute_figures(lane, of_row, [(10, 50)], 60))
    about = ("rehearse", "", "inconclusive", "not judged", "2026-01-01T00:00:00+00:00", 60)
    return Run(*about, {}, "v1", "", lanes=tuple(lanes), figures=tuple(figures), **more)


def by_lane(samples: Mapping[str, Samples]) -> dict[str, Samples]:
    return {PROBES[row].probe_name: of_row for row, of_row in samples.items()}


def evidence_of(
    rows: Collection[str],
    *events: PlayedEvent,
    within: Sequence[str] = (),
    baseline: Sequence[Cell] = (),
    conditions: Conditions | None = None,
    application: Manifests = WEAK,
    kind: RowKind = RowKind.REQUEST,
    pods: Sequence[PodLife] = (),
    accepted: Sequence[tuple[str, str]] = (),
    accepted_names: Sequence[str] = (),
    required: Sequence[Requirement] = (),
    **more: Any,
) -> Evidence:
    described = {
        name: TableRow(name, name, probe.probe_name, kind=kind) for name, probe in PROBES.items()
    }
    names = Rows(tuple(described.values()), PROBES).map_limit_names()
    names["all"] = [row for row in names["all"] if row in rows]
    given = given_limits.parse_within(within, names, [*EVENTS, DRILL])
    conditions = conditions or Conditions()
    services = ServicesRecord(
        rows=tuple(described[row] for row in rows),
        events=events,
        limits=UserLimits(given, tuple(baseline), tuple(accepted)),
        advice=application.advice,
        pods=tuple(pods),
        conditions={
            PROBES[row].probe_name: ProbeConditions(
                traced=tuple(Explanation(*down) for down in conditions.nodes_down.get(row, ())),
                why_unsampled=conditions.unsampled.get(row, ""),
            )
            for row in rows
        },
        unwatched=conditions.unwatched,
        interval=conditions.interval,
        saved_grace=conditions.saved_grace,
    )
    demands = tuple(map(CheckedDemand, required))
    record = RunRecord(demands, accepted=tuple(accepted_names), services=services, **more)
    return Evidence(record, conditions)


def judge(samples: Samples | Mapping[str, Samples], *events: PlayedEvent, **more: Any) -> Run:
    """Judge the samples of the cart, or of several rows."""
    by_row = samples if isinstance(samples, Mapping) else {CART: samples}
    return evidence_of(by_row, *events, **more).judge(measured(by_row), by_lane(by_row))


def cell(samples: Samples, played: str | PlayedEvent, **more: Any) -> Cell:
    """Return the cart's cell in one event."""
    return judge(samples, event(played) if isinstance(played, str) else played, **more).table.cells[
        0
    ]


def read_cells(saved: Sequence[Mapping[str, Any]]) -> tuple[Cell, ...]:
    """Return the cells of a saved table, as `run.load` reads them."""
    return tuple(from_json(Cell, upgrade_cell(cell)) for cell in saved)
