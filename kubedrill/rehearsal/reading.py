"""Step 1: read and check the user's input. A mistake costs no cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubedrill.application import objects, omissions
from kubedrill.kube import namespaces
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal import limits, probes
from kubedrill.rehearsal.events import EVENTS, Event
from kubedrill.rehearsal.limits import Limits
from kubedrill.rehearsal.manifests import Manifests
from kubedrill.rehearsal.record import Row
from kubedrill.rehearsal.settings import Settings
from kubedrill.results.run import Cell
from kubedrill.scenario import Scenario

# The name of the run that plays the events.
NAME = "rehearse"


@dataclass(frozen=True)
class Plan:
    """The valid input of a rehearsal.

    Args:
        probes: by the names of their rows.
        notes: what is left out of the files, and each Service that is not probed.
        drills: those that `--event` names besides the events.
    """

    settings: Settings
    manifests: Manifests
    probes: Mapping[str, OwnService]
    notes: Sequence[str]
    limits: Limits
    events: Sequence[Event]
    drills: Sequence[Scenario]

    @property
    def rows(self) -> tuple[Row, ...]:
        """The rows of the table."""
        rows = []
        for name, probe in self.probes.items():
            rows.append(Row(name, probes.service_of(probe), probe.lane))
        return tuple(rows)

    @property
    def runs(self) -> list[Scenario | None]:
        """What each run plays. All events share the first one, for which None stands."""
        return [None, *self.drills] if self.events else [*self.drills]

    def with_fixes(self) -> Plan:
        """Return the same plan for the patched manifests."""
        return replace(self, manifests=self.manifests.fixed())


def read(settings: Settings, drills: Sequence[Scenario]) -> Plan:
    """Return the plan of a rehearsal.

    Raises:
        InvalidSpec: a file, a Service, a limit or the baseline is not valid.
    """
    installation = objects.read(settings.filename, settings.namespace)
    manifests = Manifests(installation.objects, settings.namespace, settings.allow)
    _require_own_namespaces(manifests)
    found_probes, notes = probes.of(
        manifests.inventory, settings, operators=manifests.has_custom_kinds
    )
    notes += omissions.describe(installation.omissions)
    event_names = [*EVENTS, *(drill.name for drill in drills)]
    given = limits.parse_within(settings.within, found_probes, event_names)
    baseline: tuple[Cell, ...] = ()
    if settings.baseline:
        baseline = limits.read_baseline(Path(settings.baseline).expanduser())
    chosen = dict.fromkeys(settings.event or EVENTS)
    events = [EVENTS[name] for name in chosen if name in EVENTS]
    return Plan(settings, manifests, found_probes, notes, Limits(given, baseline), events, drills)


def _require_own_namespaces(manifests: Manifests) -> None:
    for item in manifests.placed:
        key = "name" if item["kind"] == "Namespace" else "namespace"
        namespace = item["metadata"][key]
        if namespace in (namespaces.DRILLS, namespaces.PROBES):
            raise item.invalid(f"drills use and delete the namespace {namespace}")
