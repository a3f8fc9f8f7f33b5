"""Parse `--within`, `--accept` and `--baseline`, which say what a rehearsal tolerates."""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.findings.controllers import ControllerRow, ReactionTime
from kubedrill.drill.judge.limits import DOWNTIME
from kubedrill.drill.judge.services.record import GivenLimit
from kubedrill.drill.results import old_reports
from kubedrill.drill.results.run import Cell, Requirement
from kubedrill.drill.run.safeguards.stop_when import Limit
from kubedrill.system import formats
from kubedrill.system.errors import InvalidSpec

# The name in `--within` that stands for every row with ordinary requests.
ALL_ROWS = "all"
# The row of a limit whose name stands for no row, such as a Service that does not exist yet.
_NO_ROW = ""
_ACCEPTABLE_FAILURES = (failures.KILLED, failures.CRASHED)


def parse_within(
    texts: Sequence[str],
    rows_by_name: Mapping[str, Sequence[str]],
    events: Sequence[str],
    *,
    allow_unknown: bool = False,
) -> tuple[GivenLimit, ...]:
    """Return the limits in texts such as 'shop/cart 5s', 'drain shop/cart 1%' or 'all p99 200ms'.

    A text gives one limit for each row that it names. If it names no row, it gives a single limit
    with `_NO_ROW`.

    Args:
        rows_by_name: for each name that the user may write, the rows that it stands for.
        events: the valid event names.
        allow_unknown: see `RehearsalPlan.with_rows_for`.
    """
    limits = []
    for text in texts:
        words = text.split()
        event = words.pop(0) if words and words[0] in events else ""
        name = words.pop(0) if words else ""
        rows = rows_by_name.get(name, ())
        if name not in rows_by_name and not (allow_unknown and "/" in name):
            # Suggest only names without a port and path, because a path may contain a token.
            safe_names = [row for row in rows_by_name if ":" not in row]
            guess = did_you_mean(name, [*safe_names, *events])
            raise InvalidSpec(
                f"--within: there is no Service or event '{name}'{guess}",
                todo=['write "[EVENT] NAMESPACE/NAME LIMIT", such as "drain shop/cart 5s"'],
            )
        # Reuse the parser of drills' limits. It expects a probe name first, so pass the dummy
        # `api`.
        limit = Limit.parse_within(" ".join(["api", *words]))
        shown_name = name.partition(":")[0]
        if not rows:
            rows = [_NO_ROW]
        for row in rows:
            limits.append(GivenLimit(event, row, limit.kind or DOWNTIME, limit.seconds, shown_name))
    return tuple(limits)


def split_names(text: str) -> tuple[str, str]:
    """Return the event and the rows that a limit names, by its form alone; '' for a missing one."""
    first, second, *_ = [*text.split(), "", ""]
    for event, name in (("", first), (first, second)):
        if name == ALL_ROWS or "/" in name:
            return event, name
    return "", ""


def parse_accept(
    texts: Sequence[str], rows_by_workload: Mapping[str, str], *, allow_unknown: bool = False
) -> tuple[tuple[str, str], ...]:
    """Return the kinds of failure and the rows in texts such as 'killed:shop/mailer'.

    Args:
        rows_by_workload: by NAMESPACE/NAME of each workload, the name of its row; '' if the
            workload is judged by the requests to its Service, and so has no row of its own.
        allow_unknown: whether an operator may still create workloads.
    """
    todo = ["write killed:NAMESPACE/NAME or crashed:NAMESPACE/NAME"]
    accepted = []
    for text in texts:
        failure, _, name = text.partition(":")
        if failure not in _ACCEPTABLE_FAILURES:
            continue
        if name not in rows_by_workload and not allow_unknown:
            guess = did_you_mean(name, list(rows_by_workload)) if rows_by_workload else ""
            raise InvalidSpec(f"--accept: there is no workload '{name}'{guess}", todo=todo)
        accepted.append((failure, rows_by_workload.get(name, "")))
    return tuple(accepted)


def list_accepted_omissions(texts: Sequence[str]) -> tuple[str, ...]:
    """Return the values of `--accept` that `parse_accept` skips."""
    return tuple(text for text in texts if text.partition(":")[0] not in _ACCEPTABLE_FAILURES)


def read_baseline(path: Path) -> tuple[Cell, ...]:
    """Return the cells in a report.json, or in the directory that holds it."""
    with _open_report(path) as report:
        return formats.find_adapter(tuple[Cell, ...]).validate_python(report["cells"])


def read_controller_times(path: Path) -> dict[str, dict[str, float]]:
    """Return how long the controllers took to recover in a baseline report.

    The result maps a drill to the seconds for each Kubernetes controller and each of the user's
    `reactions`. Those that never recovered are omitted.
    """
    times: dict[str, dict[str, float]] = {}
    with _open_report(path) as report:
        stored = {report["drill"]: report["requirements"], **report.get("later_controllers", {})}
        drills = formats.find_adapter(dict[str, list[Requirement]]).validate_python(stored)
        for drill, requirements in drills.items():
            # Skip undecided results: a time measured on an overloaded host must not become a limit.
            decided = [requirement for requirement in requirements if not requirement.undecided]
            for item in controllers.read_observations(decided):
                # `after` is the seconds after which it had recovered.
                if isinstance(item, ControllerRow | ReactionTime) and item.after:
                    times.setdefault(drill, {})[item.name] = item.after
    return times


@contextlib.contextmanager
def _open_report(path: Path) -> Iterator[dict[str, Any]]:
    """Yield a parsed report.json. Errors in the `with` block count as an invalid report, too."""
    todo = ["name the report.json of an earlier rehearsal, which --out keeps"]
    file = path / "report.json" if path.is_dir() else path
    try:
        report = formats.read_json(file)
        old_reports.migrate(report)
        yield report
    except formats.NewerFormat:
        raise
    except OSError as error:
        problem = f"cannot read the baseline {path}: {error.strerror}"
        raise InvalidSpec(problem, todo=todo) from error
    except formats.DAMAGE as error:
        problem = f"{path} has no table of a rehearsal"
        evidence = str(error).splitlines()[:1] if isinstance(error, ValueError) else []
        raise InvalidSpec(problem, evidence=evidence, todo=todo) from error
