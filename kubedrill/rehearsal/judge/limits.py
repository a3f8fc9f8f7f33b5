"""The limits of each cell: defaults, `--within`, and what `--baseline` excuses."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pydantic import TypeAdapter

from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.rehearsal.event_kinds import EventKind, Nature
from kubedrill.report.formatting import milliseconds
from kubedrill.results.run import Cell
from kubedrill.scenario.request_rules import FAILURES, LATENCY
from kubedrill.scenario.stop_when import Limit

ALL = "all"
# Kinds of limits, besides FAILURES and LATENCY. A check either passes or does not.
DOWNTIME = "downtime"
CHECK = "check"
# A default limit of crashes: requests succeed again soon after the node is NotReady.
RECOVERY = "recovery"
# A figure is worse than the baseline's beyond this factor, plus seconds or percentage points.
_FACTOR = 1.5
_MARGINS = {DOWNTIME: 3.0, FAILURES: 10.0, LATENCY: 0.05}
# The time until a node is NotReady alone varies by this many seconds.
_CRASH_MARGIN = 10.0


@dataclass(frozen=True)
class GivenLimit:
    """A limit of `--within` for one row.

    Args:
        event: '' if the user named none.
        value: seconds, or percent for FAILURES.
    """

    event: str
    row: str
    kind: str
    value: float


@dataclass(frozen=True)
class UserLimits:
    """What the user accepts.

    Args:
        baseline: the cells of an earlier rehearsal.
    """

    given: tuple[GivenLimit, ...] = ()
    baseline: tuple[Cell, ...] = ()

    def wanted(self, row: str, event: EventKind, *, defaults: bool = True) -> dict[str, float]:
        """Return the limits of a cell by their kinds. The user's limits replace the defaults."""
        limits = {}
        # The application does not decide how long a dependency is down.
        if event.nature is not Nature.DEPENDENCY:
            limits.update(self._given_for(row, ""))
        limits.update(self._given_for(row, event.name))
        if defaults and event.default_limit is not None and not judges_failures(limits):
            limits[DOWNTIME] = event.default_limit
            if event.nature is Nature.CRASH:
                limits[RECOVERY] = 0
        return limits

    def excuses_no_recovery(self, row: str, event: EventKind) -> bool:
        """Return whether the baseline did not recover either. Older ones show that as an outage."""
        return any(self._missed_before(row, event, kind) for kind in (RECOVERY, DOWNTIME))

    def allowed(self, row: str, event: EventKind, kind: str, wanted: float) -> float:
        """Return a limit of a cell, widened if the baseline has missed it too."""
        before = self._missed_before(row, event, kind)
        if before is None or not exceeds(before, kind, wanted):
            return wanted
        margin = _MARGINS[kind]
        if kind == DOWNTIME and event.nature is Nature.CRASH:
            margin = _CRASH_MARGIN
        figure = before.at_most if kind == DOWNTIME else _figure(before, kind)
        return round(_FACTOR * figure + margin, 2)

    def excuses_check(self, row: str, event: EventKind) -> bool:
        """Return whether a check failed in the baseline too."""
        return self._missed_before(row, event, CHECK) is not None

    def _given_for(self, row: str, event: str) -> dict[str, float]:
        matching = [limit for limit in self.given if (limit.row, limit.event) == (row, event)]
        return {limit.kind: limit.value for limit in matching}

    def _missed_before(self, row: str, event: EventKind, kind: str) -> Cell | None:
        """Return the baseline's cell if it has missed a kind of limit for certain."""
        for cell in self.baseline:
            # Reports of e010544 list undecided limits as missed.
            certain = cell.state in ("failed", "known")
            if (cell.service, cell.event) == (row, event.name) and certain and kind in cell.missed:
                return cell
        return None


def judges_failures(limits: Mapping[str, float]) -> bool:
    """Return whether one of a cell's limits is about failed requests, and not only latency."""
    return not {DOWNTIME, FAILURES, RECOVERY}.isdisjoint(limits)


def describe(limits: Mapping[str, float], recovery_seconds: float) -> str:
    """Return the limits of a cell in words."""
    words = []
    for kind, limit in limits.items():
        if kind == RECOVERY:
            words.append(f"recovery within {recovery_seconds:g} s after the node is NotReady")
        elif kind == FAILURES:
            words.append(f"at most {limit:g} % of requests fail")
        elif kind == LATENCY:
            words.append(f"p99 of at most {milliseconds(limit)}")
        else:
            words.append(f"no outage over {limit:g} s" if limit else "no failed request")
    return ", and ".join(words)


def exceeds(cell: Cell, kind: str, limit: float) -> bool:
    """Return whether the figures of a cell are beyond a limit."""
    if kind == DOWNTIME and limit == 0:
        return cell.failed > 0
    return _figure(cell, kind) > limit


def _figure(cell: Cell, kind: str) -> float:
    if kind == DOWNTIME:
        return cell.downtime
    if kind == FAILURES:
        return 100 * cell.failed / max(cell.requests, 1)
    return cell.p99 or 0


def parse_within(
    texts: Sequence[str],
    rows_by_name: Mapping[str, Sequence[str]],
    events: Sequence[str],
    *,
    more_rows: bool = False,
) -> tuple[GivenLimit, ...]:
    """Return the limits in texts such as 'shop/cart 5s', 'drain shop/cart 1%' or 'all p99 200ms'.

    Args:
        more_rows: whether Services may still appear, so that an unknown one is no mistake.

    Raises:
        InvalidSpec: a text names no Service or no limit.
    """
    given = []
    for text in texts:
        words = text.split()
        event = words.pop(0) if words and words[0] in events else ""
        name = words.pop(0) if words else ""
        rows = rows_by_name.get(name, ())
        if name not in rows_by_name and not (more_rows and "/" in name):
            # A longer name may have a token in its path.
            known = [row for row in rows_by_name if ":" not in row]
            guess = nearest(name, [*known, *events])
            raise InvalidSpec(
                f"--within: there is no Service or event '{name}'{guess}",
                todo=['write "[EVENT] NAMESPACE/NAME LIMIT", such as "drain shop/cart 5s"'],
            )
        # `Limit` reads the name of a probe first, and every run has `api`.
        limit = Limit.within(" ".join(["api", *words]))
        for row in rows:
            given.append(GivenLimit(event, row, limit.kind or DOWNTIME, limit.seconds))
    return tuple(given)


def read_baseline(path: Path) -> tuple[Cell, ...]:
    """Return the cells in a report.json, or in the directory that holds it.

    Raises:
        InvalidSpec: the file cannot be read, or is not the report of a rehearsal.
    """
    todo = ["name the report.json of an earlier rehearsal, which --out keeps"]
    file = path / "report.json" if path.is_dir() else path
    try:
        report = json.loads(file.read_bytes())
        return TypeAdapter(tuple[Cell, ...]).validate_python(report["cells"])
    except OSError as error:
        what = f"cannot read the baseline {path}: {error.strerror}"
        raise InvalidSpec(what, todo=todo) from error
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise InvalidSpec(f"{path} has no table of a rehearsal", todo=todo) from error
