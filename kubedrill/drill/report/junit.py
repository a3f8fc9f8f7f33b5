"""Convert the results of runs to JUnit XML, for CI servers.

A run becomes one test suite, with a test case for the drill as a whole.
"""

import re
from collections.abc import Iterator, Sequence
from xml.etree import ElementTree

from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.report import cells
from kubedrill.drill.report.figures import PERIODS
from kubedrill.drill.report.formatting import format_pairs, parse_start_time
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.nights import CellResult
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.results.run import CellState, ProbeFigures, Run, Step
from kubedrill.system.masking.masks import SECRETS

# Characters that XML 1.0 cannot hold, not even escaped. A container's log can contain them.
FORBIDDEN = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
# The element that marks a test case, by the verdict of a run and by the state of a cell.
ELEMENT = {"failed": "failure", "inconclusive": "error"}
_ELEMENT_OF_STATE = {
    "failed": "failure",
    "undecided": "error",
    "not hit": "skipped",
    "not played": "skipped",
    "not measured": "skipped",
}
# The attribute of a suite that counts each of these elements.
_COUNTERS = {"failure": "failures", "error": "errors", "skipped": "skipped"}


def xml(run: Run) -> bytes:
    """Return the JUnit document of a run.

    A failed drill is a <failure>, an inconclusive one an <error>. The figures are properties
    (seconds, counts).
    """
    suites = ElementTree.Element("testsuites")
    suite = ElementTree.SubElement(
        suites,
        "testsuite",
        name="kubedrill",
        tests="1",
        failures=str(int(run.verdict == "failed")),
        errors=str(int(run.verdict == "inconclusive")),
        skipped="0",
        time=f"{run.duration:.3f}",
    )
    start_time = parse_start_time(run.started)
    if start_time:
        suite.set("timestamp", start_time.isoformat(timespec="seconds"))
    # The properties go on the suite, because most CI servers do not support them on a test case.
    properties = ElementTree.SubElement(suite, "properties")
    for name, value in _list_properties(run):
        ElementTree.SubElement(properties, "property", name=_clean(name), value=_clean(value))
    _add_drill_case(suite, run)
    _add_detail_cases(suite, run)
    ElementTree.indent(suites, " ")
    document: bytes = ElementTree.tostring(suites, encoding="utf-8", xml_declaration=True)
    return document + b"\n"


def build_unfinished_xml(unfinished: Sequence[DrillOutcome]) -> str:
    """Return the JUnit document for drills that ended without a report.

    Each is an <error>, unless it was skipped.
    """
    suite = _build_empty_suite()
    for outcome in unfinished:
        class_name = f"kubedrill.drills.{outcome.job}" if outcome.job else "kubedrill.drills"
        name = outcome.drill
        if outcome.run_number:
            name += f" (run {outcome.run_number})"
        # `_add_case` maps 'not played' to <skipped>, and 'undecided' to <error>.
        state: CellState = "not played" if outcome.verdict == outcomes.SKIPPED else "undecided"
        message = f"{outcome.verdict}: {outcome.reason}" if outcome.reason else outcome.verdict
        _add_case(suite, class_name, name, state, message)
    return _format_suite(suite)


def build_night_xml(results: Sequence[CellResult]) -> str:
    """Return the JUnit document of a night's part. Each cell is a case, in its variant's class."""
    suite = _build_empty_suite()
    states: dict[str, CellState] = {outcomes.PASSED: "ok", outcomes.FAILED: "failed"}
    for result in results:
        variant = ",".join(f"{axis}={value}" for axis, value in result.variant.items())
        class_name = f"kubedrill.night.{variant}" if variant else "kubedrill.night"
        state = states.get(result.verdict, "undecided")
        message = f"{result.verdict}: {result.sentence}" if result.sentence else result.verdict
        _add_case(suite, class_name, result.row, state, message, result.causes)
    return _format_suite(suite)


def _build_empty_suite() -> ElementTree.Element:
    counts = dict.fromkeys(("tests", "failures", "errors", "skipped"), "0")
    return ElementTree.Element("testsuite", {"name": "kubedrill", **counts})


def _format_suite(suite: ElementTree.Element) -> str:
    suites = ElementTree.Element("testsuites")
    suites.append(suite)
    ElementTree.indent(suites, " ")
    document: bytes = ElementTree.tostring(suites, encoding="us-ascii", xml_declaration=True)
    return document.decode() + "\n"


def _add_drill_case(suite: ElementTree.Element, run: Run) -> None:
    """Add the test case of the whole run, with its event log as output."""
    case = ElementTree.SubElement(
        suite,
        "testcase",
        classname="kubedrill.drills",
        name=_clean(run.drill),
        time=f"{run.duration:.3f}",
    )
    tag = ELEMENT.get(run.verdict)
    if tag:
        problem = ElementTree.SubElement(case, tag, message=_clean(run.reason), type=run.verdict)
        unmet_lines = [
            f"{requirement.state}: {requirement.text} (measured: {requirement.measured})"
            for requirement in run.requirements
            if not requirement.ok
        ]
        problem.text = _clean("\n".join([run.reason, *unmet_lines]))
    event_log = "\n".join(_format_step(step) for step in run.steps)
    ElementTree.SubElement(case, "system-out").text = _clean(event_log)


def _add_detail_cases(suite: ElementTree.Element, run: Run) -> None:
    """Add a test case for each cell, each controller, and each event that was left out."""
    for cell in run.table.cells:
        message = ", ".join(cells.format_long(cell))
        _add_case(suite, cell.service, cell.event, cell.state, message, cell.notes)
    for drill, requirements in controllers.group_by_drill(run).items():
        for item, state in controllers.list_verdicts(requirements):
            kind = "controller" if isinstance(item, controllers.Unmeasured) else item.KIND
            _add_case(suite, item.name, f"{drill}: {kind}", state, item.describe())
    for event, reason in run.table.left_out.items():
        _add_case(suite, "kubedrill.events", event, "not played", f"left out: {reason}")


def _add_case(
    suite: ElementTree.Element,
    class_name: str,
    name: str,
    state: CellState,
    message: str,
    notes: Sequence[str] = (),
) -> None:
    """Add the test case of a cell, a controller or an event, and count it in the suite."""
    case = ElementTree.SubElement(
        suite, "testcase", classname=_clean(class_name), name=_clean(name)
    )
    _increment(suite, "tests")
    tag = _ELEMENT_OF_STATE.get(state)
    if tag:
        problem = ElementTree.SubElement(case, tag, message=_clean(message))
        problem.text = _clean("\n".join(notes))
        _increment(suite, _COUNTERS[tag])
    else:
        ElementTree.SubElement(case, "system-out").text = _clean(message)


def _increment(suite: ElementTree.Element, counter: str) -> None:
    suite.set(counter, str(int(suite.attrib[counter]) + 1))


def _list_properties(run: Run) -> Iterator[tuple[str, str]]:
    yield "verdict", run.verdict
    yield "reason", run.reason
    if run.cause:
        yield "cause", run.cause
    yield "title", run.title
    yield "kubernetes", run.kubernetes
    yield "machine", run.machine
    for figures in run.figures:
        for key in ("samples", "failed", "unknown"):
            yield f"{figures.lane}.{key}", str(getattr(figures, key))
        for key in ("downtime", "longest", "at_most", "stalled", "overhead"):
            yield f"{figures.lane}.{key}", f"{getattr(figures, key):.3f}"
        yield from _list_recoveries(figures)
        for period in PERIODS:
            for key, value in figures.latency.get(period, {}).items():
                yield f"{figures.lane}.latency.{period}.{key}", f"{value:.4f}"
    for number, requirement in enumerate(run.requirements, 1):
        result = f"{requirement.text}: {requirement.measured} ({requirement.state})"
        yield f"requirement.{number}", result
    for prefix, values in (("target", run.targets), ("cluster", run.cluster), ("fact", run.facts)):
        for key, text in format_pairs(values):
            yield f"{prefix}.{key}", text


def _list_recoveries(figures: ProbeFigures) -> Iterator[tuple[str, str]]:
    """Yield the recoveries of a probe, such as `api-read.recovery.fault.1`, with their bounds."""
    for number, recovery in enumerate(figures.recoveries, 1):
        # A recovery that follows no known fault has the fault 0, and is named by its position.
        name = f"{figures.lane}.recovery.{recovery.after}.{recovery.fault or number}"
        if recovery.samples:
            if recovery.seconds is not None:
                yield name, f"{recovery.seconds:.3f}"
            elif recovery.is_cut_short:  # the period ended too early to tell
                yield name, "unknown"
            else:
                yield name, "never"
            yield f"{name}.at_least", f"{recovery.at_least:.3f}"
            at_most = "unknown" if recovery.at_most is None else f"{recovery.at_most:.3f}"
            yield f"{name}.at_most", at_most
            yield f"{name}.failed", str(recovery.failed)


def _format_step(step: Step) -> str:
    line = f"{step.time:8.1f} s  {step.phase:<11}  {step.text}"
    if step.measured is not None:
        line += f" (after {step.measured:.1f} s"
        line += f", predicted {step.expected:.1f} s)" if step.expected is not None else ")"
    elif step.expected is not None:
        line += f" (predicted {step.expected:.1f} s, not seen)"
    return line


def _clean(text: str) -> str:
    """Make a text safe for XML, mask secrets, and adapt commands to the program's name."""
    return FORBIDDEN.sub("\ufffd", SECRETS.in_text(text))
