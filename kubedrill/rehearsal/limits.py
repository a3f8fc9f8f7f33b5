"""The limits of each cell: defaults, `--within`, and what `--baseline` excuses."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubedrill.errors import InvalidSpec
from kubedrill.probes.own_service import OwnService
from kubedrill.results import run
from kubedrill.results.run import Cell
from kubedrill.scenario.request_rules import FAILURES, LATENCY
from kubedrill.scenario.stop_when import Limit
from kubedrill.spec import nearest

ALL, DOWNTIME = "all", "downtime"
# Seconds of the longest outage. Planned events must not fail a request. After a crash, requests go to dead pods until
# their node is NotReady, whatever the manifests say; but other pods must go on serving.
DEFAULTS = {"rollout": 0.0, "drain": 0.0, "node-failure": 5.0, "zone-failure": 5.0}
# A figure is worse than that of the baseline beyond this factor, plus seconds or percentage points. The time until a
# node is NotReady alone varies by 10 s.
_FACTOR = 1.5
_MARGIN = {DOWNTIME: 3.0, FAILURES: 10.0, LATENCY: 0.05}
_CRASH_MARGIN = 10.0


@dataclass(frozen=True)
class Limits:
    """What the user accepts.

    Args:
        given: the limits of `--within`, each with its event; '' for all but `dependency`.
        baseline: the cells of an earlier rehearsal.
    """

    given: Sequence[tuple[str, Limit]] = ()
    baseline: Sequence[Cell] = ()

    @classmethod
    def of(cls, texts: Sequence[str], probes: Mapping[str, OwnService], events: Sequence[str], baseline: str) -> Limits:
        """Return the limits of texts such as 'shop/cart 5s', 'drain shop/cart 1%' and 'all p99 200ms'.

        Raises:
            InvalidSpec: a text names no Service or no limit, or the baseline is no report of a rehearsal.
        """
        given = []
        for text in texts:
            words = text.split()
            event = words.pop(0) if words and words[0] in events else ""
            name = words.pop(0) if words else ""
            meant = [one for row, one in probes.items() if name in (ALL, row) or one.is_called(name)]
            if not meant:
                raise InvalidSpec(
                    f"--within: there is no Service or event '{name}'{nearest(name, [*probes, *events, ALL])}",
                    todo=['write "[EVENT] NAMESPACE/NAME LIMIT", such as "drain shop/cart 5s"'],
                )
            limit = Limit.within(f"api {' '.join(words)}")
            given += [(event, replace(limit, lane=one.lane, kind=limit.kind or DOWNTIME)) for one in meant]
        return cls(given, _cells(Path(baseline).expanduser()) if baseline else ())

    def wanted(self, lane: str, event: str) -> dict[str, float]:
        """Return the limits of a cell by their kinds. Those of the user replace the default."""
        found: dict[str, float] = {}
        # How long a dependency is away is not up to the application, so only limits that name this event apply.
        for when in (event,) if event == "dependency" else ("", event):
            found |= {one.kind: one.seconds for named, one in self.given if (named, one.lane) == (when, lane)}
        # A limit for latency alone says nothing about failed requests.
        if event in DEFAULTS and not found.keys() - {LATENCY}:
            found[DOWNTIME] = DEFAULTS[event]
        return found

    def excused(self, service: str, event: str) -> dict[str, float]:
        """Return wider limits for the kinds that the baseline has missed, too."""
        was = next((one for one in self.baseline if (one.service, one.event) == (service, event)), None)
        if was is None:
            return {}
        figures = {DOWNTIME: was.at_most, FAILURES: 100 * was.failed / max(was.requests, 1), LATENCY: was.p99 or 0}
        margins = _MARGIN | ({DOWNTIME: _CRASH_MARGIN} if DEFAULTS.get(event) else {})
        return {kind: round(_FACTOR * figures.get(kind, 0) + margins.get(kind, 0), 2) for kind in was.missed}


def _cells(file: Path) -> tuple[Cell, ...]:
    todo = ["name the report.json of an earlier rehearsal, which --out keeps"]
    try:
        found = run.cells(json.loads((file / "report.json" if file.is_dir() else file).read_bytes())["cells"])
        for one in found:
            float(one.at_most + one.failed + one.requests + (one.p99 or 0))
    except OSError as error:
        raise InvalidSpec(f"cannot read the baseline {file}: {error.strerror}", todo=todo) from error
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise InvalidSpec(f"{file} has no table of a rehearsal", todo=todo) from error
    return found
