"""Render one run as a self-contained HTML page."""

import base64
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache
from importlib import resources
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

from markupsafe import Markup
from plotly.offline import get_plotlyjs

from kubedrill.cluster.config.parts import fingerprint
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.report import cells, figures, formatting
from kubedrill.drill.report.explanation import section
from kubedrill.drill.report.latency import draw_latency_chart
from kubedrill.drill.report.summary import before, compose
from kubedrill.drill.report.summary.model import RunSummary
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.report.timeline import (
    draw_other_probes,
    find_timeline_end,
    rehearsed_events,
    timeline,
)
from kubedrill.drill.results import probe_names
from kubedrill.drill.results.run import FaultSpan, Requirement, Run, Sample, Step, name_phase
from kubedrill.system import paths
from kubedrill.system.masking.masks import SECRETS

if TYPE_CHECKING:
    from jinja2 import Environment, Template

# The CSS class for the state of a requirement, and for the mark of a row.
_TONES = {
    "met": "passed",
    "PASS": "passed",
    "not met": "failed",
    "FAIL": "failed",
    "undecided": "inconclusive",
}


def render(
    run: Run,
    samples: Mapping[str, Sequence[Sample]],
    surroundings: RunContext | None = None,
) -> str:
    """Return the page of a run. It has about 5 MB, nearly all of which is Plotly's script.

    Args:
        surroundings: the observed cluster history and the previous run, if they are available.
    """
    # A run stores its faults in the order in which they ended. The page numbers them by start.
    run = replace(run, faults=tuple(sorted(run.faults, key=lambda fault: fault.injected)))
    surroundings = replace(surroundings or RunContext(), samples=samples)
    summary = compose.summarize(run, surroundings)
    main_probes = _list_main_probes(run, summary)
    main_timeline = timeline(run, samples, surroundings.history, main_probes)
    other_timeline = draw_other_probes(run, samples, main_probes)
    scripts = [library(), _as_script(asset("timeline.js"))]
    return template("page.html").render(
        run=run,
        summary=summary,
        incidents=section.arrange(run, summary.incidents, summary.more_outages, surroundings.log),
        earlier_row=before.ROW_NAME,
        meanings=probe_names.MEANINGS,
        earlier_page=f"../{quote(run.invocation.previous)}/index.html",
        tones=_TONES,
        requirements=_list_requirements(run),
        tables=_list_cell_tables(run),
        lines=cells.format_long,
        line=cells.format_short,
        is_shallow_pass=cells.is_shallow_pass,
        legend=cells.build_legend(run.table.all_cells),
        causes=cells.locate_notes(run.table.cells),
        causes_with_fixes=cells.locate_notes(run.table.with_fixes),
        about=_list_properties(run),
        columns=figures.COLUMNS,
        rows=figures.table(run),
        steps=[(step, _describe_lateness(step)) for step in run.steps],
        faults=[_describe_fault(run, fault) for fault in run.faults],
        views=_list_zoom_ranges(run, find_timeline_end(run, samples)),
        cluster=formatting.format_pairs(run.cluster),
        facts=formatting.format_pairs(run.facts),
        merged=(*main_timeline.merged, *other_timeline.merged),
        data={
            "figure": main_timeline.figure,
            "narrow": main_timeline.narrow,
            "others": {"figure": other_timeline.figure, "narrow": other_timeline.narrow},
            "latency": draw_latency_chart(run, samples, main_timeline),
        },
        style=Markup(asset("style.css")),  # our own file needs no escaping
        scripts=scripts,
        policy=policy(scripts),
    )


def write_static(name: str, file: Path, **values: object) -> Path:
    """Write a page without scripts to `file`, from the template `name`, and return the path."""
    paths.write_atomically(file, render_static(name, **values))
    return file


def render_static(name: str, **values: object) -> str:
    return template(name).render(values, style=Markup(asset("style.css")), policy=policy([]))


def policy(scripts: Sequence[str]) -> str:
    """Return a content security policy that allows only these scripts, and no request.

    All text is escaped when it is put into the page. If that ever fails, a script in a pod's name
    would still not run.
    """
    hashes = []
    for script in scripts:
        digest = hashlib.sha256(script.encode()).digest()
        hashes.append(f"'sha256-{base64.b64encode(digest).decode()}'")
    script_sources = " ".join(hashes) or "'none'"
    return (
        f"default-src 'none'; script-src {script_sources}; style-src 'unsafe-inline'; "
        "img-src data: blob:"
    )


@cache
def _environment() -> Environment:
    # Import jinja2 late: tasks such as `kubedrill heal` import this module, but write no page.
    from jinja2 import Environment, PackageLoader, StrictUndefined

    environment = Environment(
        loader=PackageLoader("kubedrill.drill.report", "assets"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_finish_text,
    )
    environment.filters |= {
        "seconds": formatting.seconds,
        "moment": formatting.moment,
        "calendar": formatting.calendar,
        "phase": name_phase,
    }
    return environment


def _finish_text(value: object) -> object:
    """Mask secrets."""
    # Skip Markup, a subclass of str: it holds scripts, which must match the policy's digests.
    return SECRETS.in_text(value) if type(value) is str else value


def template(name: str) -> Template:
    """Return one of our templates by its name. Text that is put into the page is escaped."""
    return _environment().get_template(name)


@cache
def asset(name: str) -> str:
    return (
        resources.files("kubedrill.drill.report")
        .joinpath("assets", name)
        .read_text(encoding="utf-8")
    )


@cache
def library() -> Markup:
    """Return the source of the library that draws timelines, exactly as each page has it."""
    return _as_script(get_plotlyjs())


def _as_script(source: str) -> Markup:
    # Browsers turn CRLF into LF before they compare a script with the policy's digest.
    text = source.replace("\r\n", "\n")
    if "</script" in text.lower():
        raise ValueError("a script that holds its own end tag cannot be put into a page")
    return Markup(text)  # a file of the library or our own needs no escaping


def _list_main_probes(run: Run, summary: RunSummary) -> list[str]:
    """Return the probes for the main timeline: those of the summary, the user, or a limit.

    If there are none, return all probes.
    """
    in_summary = [row.probe for row in summary.rows]
    judged = [requirement.rule.get("lane") for requirement in run.requirements]
    sampled = [name for name, _, _ in figures.pair_probes_with_figures(run)]
    users_probes = [name for name in sampled if words.is_user_probe(run, name)]
    candidates = dict.fromkeys([*in_summary, *users_probes, *judged])
    main_probes = [name for name in candidates if name in sampled]
    return main_probes or sampled


def _list_requirements(run: Run) -> list[tuple[str, Requirement]]:
    """Return each requirement with its text, using the probe's display name. Missed come first."""
    ordered = sorted(
        run.requirements, key=lambda requirement: figures.STATES.index(requirement.state)
    )
    return [(words.describe_demand(run, requirement), requirement) for requirement in ordered]


def _list_cell_tables(run: Run) -> list[tuple[str, cells.CellTable]]:
    titled_cells = (
        ("Each Service in each event", run.table.cells),
        (cells.describe_fix_effect(run).capitalize(), run.table.with_fixes),
    )
    return [(title, cells.CellTable.of(table)) for title, table in titled_cells if table]


def _list_properties(run: Run) -> list[tuple[str, str]]:
    # Trends identify the software components of the nodes by a fingerprint.
    parts = ", ".join(replace(part, name=part.title).describe() for part in run.software.parts)
    parts_text = f"{parts}; in trends: parts={fingerprint(run.software.parts)}"
    properties = [
        ("Drill", run.drill),
        ("Started", formatting.calendar(run.started)),
        ("Took", formatting.seconds(run.duration)),
        ("Kubernetes", run.kubernetes),
        ("Machine", run.machine),
    ]
    if run.software.parts:
        properties.append(("Parts", parts_text))
    return properties


def _describe_lateness(step: Step) -> str:
    """Return whether an awaited state came later than the drill predicted, in words."""
    if step.expected is None:
        return ""
    if step.measured is None:
        return "not seen"
    delay = step.measured - step.expected
    return f"late by {formatting.seconds(delay)}" if delay > 0 else "in time"


def _describe_fault(run: Run, fault: FaultSpan) -> dict[str, str]:
    if fault.healed is None:
        healed = "not healed"
        lasted = "to the end"
    else:
        healed = formatting.moment(fault.healed)
        lasted = formatting.seconds(fault.healed - fault.injected)
    return {
        "name": fault.name,
        "target": words.name_fault_target(run, fault),
        "role": fault.role,
        "injected": formatting.moment(fault.injected),
        "healed": healed,
        "lasted": lasted,
    }


def _list_zoom_ranges(run: Run, end: float) -> list[tuple[str, float, float]]:
    """Return the ranges to which a click zooms the timeline: each event or fault, with a margin."""

    def widen(title: str, start: float, stop: float, margin: float) -> tuple[str, float, float]:
        return title, max(0.0, start - margin), min(end, stop + margin)

    events = rehearsed_events(run)
    if events:
        return [widen(event.name, event.start, event.end, margin=2) for event in events]
    ranges = []
    for number, fault in enumerate(run.faults, 1):
        until = end if fault.healed is None else fault.healed
        margin = max(2.0, 0.25 * (until - fault.injected))
        ranges.append(widen(f"Fault {number}", fault.injected, until, margin))
    return ranges
