"""Compute the summary of a night from its parts and the history, without I/O."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from urllib.parse import quote

from kubedrill.drill.report import formatting
from kubedrill.drill.report.changes import Change
from kubedrill.drill.report.night import selection, tables
from kubedrill.drill.report.night.model import CANNOT_RUN, NightSection, NightSummary, ShownCell
from kubedrill.drill.results import nights, outcomes
from kubedrill.drill.results.history import CellRecord
from kubedrill.drill.results.nights import FINAL_VERDICTS, CellKey, FoundParts, NightCell, NightPart
from kubedrill.drill.results.outcomes import (
    ERROR,
    FAILED,
    INCONCLUSIVE,
    INTERRUPTED,
    NOT_RUN,
    PASSED,
)

_CHANGES_TITLE = "Changed since the last night"
_COUNTED_VERDICTS = (FAILED, ERROR, INCONCLUSIVE, INTERRUPTED, NOT_RUN, PASSED, CANNOT_RUN)
_UNFINISHED_STATES = {
    "running": "has not ended: it was killed, or still runs",
    "interrupted": "was interrupted",
}


def summarize(
    found: FoundParts, cell_records: Sequence[CellRecord], changed_figures: Sequence[Change]
) -> NightSummary:
    """Return the summary of the newest night among these parts.

    Args:
        cell_records: of any nights, oldest first.
    """
    parts, problems = selection.select_parts(found)
    if not parts:
        headline = "INCOMPLETE: there is no result"
        return NightSummary("Night", "", ERROR, headline, tuple(problems))
    for name, part in sorted(parts.items()):
        if part.state in _UNFINISHED_STATES:
            problems.append(f"{nights.PARTS}/{name} {_UNFINISHED_STATES[part.state]}")
        problems += part.problems

    plan = next(iter(parts.values())).plan
    began = min(part.started for part in parts.values())
    earlier: dict[CellKey, list[CellRecord]] = {}
    for record in selection.select_records(cell_records, parts.values()):
        if record.at < began:
            earlier.setdefault(nights.build_key(record.row, record.variant), []).append(record)

    shown = _show_cells(plan.cells, parts)
    counts = Counter(cell.verdict for cell in shown.values())
    is_interrupted = any(part.state == "interrupted" for part in parts.values())
    verdict, word = _judge_night(counts, has_problem=bool(problems), is_interrupted=is_interrupted)
    totals = [f"{counts[name]} {name}" for name in _COUNTED_VERDICTS if counts[name]]
    findings = [*_compare(shown, earlier, changed_figures), _list_missing(shown)]
    start = formatting.calendar(began.isoformat())
    return NightSummary(
        title=f"Night of {plan.name}" if plan.name else "Night of kubedrill's own matrix",
        origin=f"began {start}; {formatting.count(len(parts), 'part')}",
        verdict=verdict,
        headline=f"{word}: {', '.join(totals)}",
        problems=tuple(problems),
        findings=_without_empty(findings),
        tables=tuple(tables.arrange(plan.cells, shown)),
        appendix=_without_empty([_list_impossible(shown)]),
    )


def _judge_night(
    counts: Mapping[str, int], *, has_problem: bool, is_interrupted: bool
) -> tuple[str, str]:
    """Return the night's verdict, and the word for it. `counts` has the cells by verdict."""
    verdicts = [verdict for verdict in counts if verdict != CANNOT_RUN]
    worst = outcomes.find_worst([*verdicts, ERROR] if has_problem else verdicts)
    if worst in (ERROR, INTERRUPTED):
        return INTERRUPTED if is_interrupted else ERROR, "INCOMPLETE"
    return worst, worst.upper()


def _show_cells(
    cells: Sequence[NightCell], parts: Mapping[str, NightPart]
) -> dict[CellKey, ShownCell]:
    results: dict[CellKey, list[nights.CellResult]] = {}
    for name, part in parts.items():
        for result in part.results:
            page = f"{nights.PARTS}/{name}/{result.report}/index.html"
            link = quote(page, errors="replace") if result.report else ""
            results.setdefault(result.key, []).append(replace(result, report=link))

    axes = tables.list_varying_axes(cells)
    shown = {}
    for cell in cells:
        variant = tables.describe_variant(cell.variant, axes)
        if cell.why_not and cell.key not in results:  # another host may have been able to run it
            shown[cell.key] = ShownCell(cell.row, variant, CANNOT_RUN, cell.why_not)
        elif cell.key not in results:
            shown[cell.key] = ShownCell(cell.row, variant, NOT_RUN, "the shard or job is missing")
        else:
            worst = nights.select_worst(results[cell.key])
            shown[cell.key] = ShownCell(
                cell.row,
                variant,
                worst.verdict,
                worst.sentence,
                worst.causes,
                link=worst.report,
                details=worst.details,
            )
    return shown


def _compare(
    shown: Mapping[CellKey, ShownCell],
    earlier: Mapping[CellKey, Sequence[CellRecord]],
    changed_figures: Sequence[Change],
) -> list[NightSection]:
    """Return what has changed, and then the other cells that did not pass.

    A cell is compared with its own last verdict, since it may not run each night.
    """
    worse = []
    better = []
    unchanged = []
    judged = {key: cell for key, cell in shown.items() if cell.verdict in FINAL_VERDICTS}
    for key, cell in sorted(judged.items(), key=lambda item: -outcomes.rank(item[1].verdict)):
        records = earlier.get(key)
        if not records:
            if cell.verdict != PASSED and earlier:
                worse.append(replace(cell, before="its first night"))
            elif cell.verdict != PASSED:
                unchanged.append(cell)
            continue
        last = records[-1]
        compared = replace(cell, before=f"{last.verdict} on {last.at:%Y-%m-%d}")
        if outcomes.rank(cell.verdict) > outcomes.rank(last.verdict):
            worse.append(compared)
        elif outcomes.rank(cell.verdict) < outcomes.rank(last.verdict):
            better.append(compared)
        elif cell.verdict != PASSED:
            unchanged.append(replace(cell, before=_describe_streak(records)))

    lines = [f"Beyond the noise: {change}" for change in changed_figures]
    if not earlier:
        lines.insert(0, "The history has no earlier night to compare with.")
    elif not (worse or better or lines):
        is_whole = all(cell.verdict not in (NOT_RUN, INTERRUPTED) for cell in shown.values())
        lines.append("Nothing." if is_whole else "Nothing among the drills that ran.")
    return [
        NightSection(_CHANGES_TITLE, (*worse, *better), tuple(lines)),
        NightSection("Still not passing" if earlier else "Did not pass", tuple(unchanged)),
    ]


def _describe_streak(records: Sequence[CellRecord]) -> str:
    """Say since when a cell has had its last verdict."""
    first = records[-1]
    for record in reversed(records):
        if record.verdict != first.verdict:
            break
        first = record
    return f"{first.verdict} since {first.at:%Y-%m-%d}"


def _list_missing(shown: Mapping[CellKey, ShownCell]) -> NightSection:
    """Return the cells without a verdict. Those with the same variant and reason share a line."""
    rows_by_line: dict[tuple[str, str], list[str]] = {}
    for cell in shown.values():
        if cell.verdict == INTERRUPTED:
            rows_by_line.setdefault((cell.variant, "began, but did not end"), []).append(cell.row)
        elif cell.verdict == NOT_RUN:
            why = cell.sentence or "did not begin"
            rows_by_line.setdefault((cell.variant, why), []).append(cell.row)
    lines = []
    for (variant, why), rows in rows_by_line.items():
        where = f" on {variant}" if variant else ""
        lines.append(f"{', '.join(rows)}{where}: {why}")
    return NightSection("Did not run", lines=tuple(lines))


def _list_impossible(shown: Mapping[CellKey, ShownCell]) -> NightSection:
    impossible = [cell for cell in shown.values() if cell.verdict == CANNOT_RUN]
    lines = [f"{cell.name}: {cell.sentence}" for cell in impossible]
    return NightSection("Cannot run", lines=tuple(lines))


def _without_empty(sections: Sequence[NightSection]) -> tuple[NightSection, ...]:
    return tuple(section for section in sections if section.cells or section.lines)
