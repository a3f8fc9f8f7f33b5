"""Read what the user accepts: `--within`, `--accept` and `--baseline`."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.judge import failures
from kubedrill.judge.findings import controllers
from kubedrill.judge.findings.controllers import ControllerRow, ReactionTime
from kubedrill.judge.limits import DOWNTIME
from kubedrill.rehearsal.evidence import GivenLimit
from kubedrill.results import old_rehearsals
from kubedrill.results.run import Cell, Requirement
from kubedrill.scenario.safeguards.stop_when import Limit

ALL = "all"
_ACCEPTABLE = (failures.KILLED, failures.CRASHED)


def parse_within(
    texts: Sequence[str],
    rows_by_name: Mapping[str, Sequence[str]],
    events: Sequence[str],
    *,
    more_rows: bool = False,
) -> tuple[GivenLimit, ...]:
    """Return the limits in texts such as 'shop/cart 5s', 'drain shop/cart 1%' or 'all p99 200ms'.

    A name without rows gives one limit, whose row is ''.

    Args:
        more_rows: whether Services may still appear, so that an unknown one is no mistake.
    """
    limits = []
    for text in texts:
        words = text.split()
        event = words.pop(0) if words and words[0] in events else ""
        name = words.pop(0) if words else ""
        rows = rows_by_name.get(name, ())
        if name not in rows_by_name and not (more_rows and "/" in name):
            # A longer name may have a token in its path.
            safe_names = [row for row in rows_by_name if ":" not in row]
            guess = nearest(name, [*safe_names, *events])
            raise InvalidSpec(
                f"--within: there is no Service or event '{name}'{guess}",
                todo=['write "[EVENT] NAMESPACE/NAME LIMIT", such as "drain shop/cart 5s"'],
            )
        # `Limit` reads the name of a probe first, and every run has `api`.
        limit = Limit.within(" ".join(["api", *words]))
        shown_name = name.partition(":")[0]
        for row in rows or [""]:
            limits.append(GivenLimit(event, row, limit.kind or DOWNTIME, limit.seconds, shown_name))
    return tuple(limits)


def parse_accept(
    texts: Sequence[str], workers: Mapping[str, str], *, more_rows: bool = False
) -> tuple[tuple[str, str], ...]:
    """Return the kinds of failure and the rows in texts such as 'killed:shop/mailer'.

    Args:
        workers: by NAMESPACE/NAME of a workload, its row; '' if its requests judge it.
    """
    todo = ["write killed:NAMESPACE/NAME or crashed:NAMESPACE/NAME"]
    accepted = []
    for text in texts:
        failure, _, name = text.partition(":")
        if failure not in _ACCEPTABLE:
            raise InvalidSpec(f"--accept takes killed or crashed, not '{failure}'", todo=todo)
        if name not in workers and not more_rows:
            guess = nearest(name, list(workers)) if workers else ""
            raise InvalidSpec(f"--accept: there is no workload '{name}'{guess}", todo=todo)
        accepted.append((failure, workers.get(name, "")))
    return tuple(accepted)


def read_baseline(path: Path) -> tuple[Cell, ...]:
    """Return the cells in a report.json, or in the directory that holds it."""
    with _open_report(path) as report:
        cells = map(old_rehearsals.upgrade_cell, report["cells"])
        return TypeAdapter(tuple[Cell, ...]).validate_python(list(cells))


def read_controller_times(path: Path) -> dict[str, dict[str, float]]:
    """Return by drill how long each controller and reaction took. What never came has no time."""
    times: dict[str, dict[str, float]] = {}
    with _open_report(path) as report:
        stored = {report["drill"]: report["requirements"], **report.get("later_controllers", {})}
        drills = TypeAdapter(dict[str, list[Requirement]]).validate_python(stored)
        for drill, requirements in drills.items():
            # A busy host's figure must not become the limit.
            decided = [requirement for requirement in requirements if not requirement.undecided]
            for item in controllers.read(decided):
                if isinstance(item, ControllerRow | ReactionTime) and item.after:
                    times.setdefault(drill, {})[item.name] = item.after
    return times


@contextlib.contextmanager
def _open_report(path: Path) -> Iterator[dict[str, Any]]:
    todo = ["name the report.json of an earlier rehearsal, which --out keeps"]
    file = path / "report.json" if path.is_dir() else path
    try:
        yield json.loads(file.read_bytes())
    except OSError as error:
        problem = f"cannot read the baseline {path}: {error.strerror}"
        raise InvalidSpec(problem, todo=todo) from error
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise InvalidSpec(f"{path} has no table of a rehearsal", todo=todo) from error
