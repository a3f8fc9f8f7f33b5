"""Migrate report.json and the samples of a run, when they are loaded.

In format 1, keys were added over time, and some values are only in sentences. Format 2 may lack
gaps, bounds and the targets of probes. The words of a report are never changed, since they hold the
user's names.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from kubedrill.drill.results import old_rehearsals
from kubedrill.drill.results.run import USER_PROBE_PREFIX, Sample
from kubedrill.system import formats

FORMAT = 3
# Matches the reason that versions up to 0.1 gave for probes with few or late samples. The current
# rules widen the bounds of outages instead.
_SAMPLING_REASON = re.compile(
    r"([\w-]+: )?(\d+ samples, \d+ are needed|a question was \S+ s late, at most \S+ s is allowed)"
)
_BUSY_EXCUSE_END = "too busy for a verdict on this"
# The detail of samples that were saved while the sending pod's node was down, without any request.
_INVENTED_FAILURE = "the pod's own node is down"
# The excuse for a limit that was met only because the fault missed the Service.
_NOT_HIT_EXCUSE = "the drill hit none of its pods"
_HTTP_ERROR = re.compile(r"answered\s(\d+)")
_USER_PROBE_TITLE = re.compile(r"(.*) from (pods|your machine|this \w+)")
# NAMESPACE/NAME:slow is the label of a slow request in a rehearsal, and names no port.
_SERVICE_ADDRESS = re.compile(
    r"([a-z0-9-]+/[a-z0-9-]+)(:(?!slow\d*$)[a-z0-9-]+(:grpc)?)?(/\S*)?( \(\d+\))?"
)
_NODE_KEY = re.compile(r"(control-plane|worker|etcd)-\d+|load-balancer")
# The text of a limit on the recovery after NotReady, which was stored as one of 0 failures.
_RECOVERY_TEXT = re.compile(r": recovery within (\S+) s after the node is NotReady")
_NO_RECOVERY_NEEDED = 1e9
# Patterns whose first group is the reason why a requirement is undecided.
_DOUBT_PATTERNS = (
    r", but (.+?); \S+ s are allowed",
    r"(no request was sent then)",
    r"; (\d+ samples, \d+ are needed)",
    r"; (\d+ requests are needed)",
)
# For each kind of requirement, a pattern whose named groups are the keys of `Requirement.found`.
_VALUE_PATTERNS = {
    "failures": r"(?P<failed>\d+) of (?P<sent>\d+) \((?P<measured>[\d.]+) %\)",
    "latency": r"p99 (?:(?P<measured>[\d,.]+) ms|unknown, since (?P<failed>\d+))",
    "within": r"(?P<measured>[\d.]+) s",
    "writes": r"(?P<acknowledged>\d+) acknowledged, (?P<lost>\d+) lost",
    "together": r"(?P<lanes>\S+ and \S+) for (?P<measured>[\d.]+) s",
}


def migrate(report: dict[str, Any]) -> None:
    """Bring a parsed report to the current format, in place, and remove its number."""
    number = formats.pop_number(report, "the report", newest=FORMAT)
    if number < 2:
        _migrate_to_format_2(report)
    if number < 3:
        _migrate_to_format_3(report)
    # Before 0.12.0, only the event log told this: it had a line with the same text.
    steps = report.get("steps", ())
    report.setdefault(
        "lacks_precondition", any(step["text"] == report.get("ended") for step in steps)
    )
    # The same releases had these values only in sentences.
    for fault in report.get("faults", ()):
        if "nodes" not in fault:
            fault["nodes"] = _read_nodes(fault["target"], report["cluster"].get("name", ""))
    search = report.get("search")
    if search and "lost" not in search:
        lost, words, _ = search["sentence"].partition(" never came back, after ")
        search["lost"] = lost if words else ""
    for requirement in report.get("requirements", ()):
        _name_recovery(requirement)
        found = requirement.get("found") or {}
        if not requirement["rule"] and found.keys() >= {"next", "problems"}:
            found.setdefault("ends_drill", found["problems"][0] in report.get("ended", ""))


def _read_nodes(target: str, cluster: str) -> list[str]:
    """Return the host names in a fault's target. Only nodes were ever listed with commas."""
    names = target.split(", ")
    keys = [name.removeprefix(f"{cluster}-") for name in names]
    if cluster and all(map(_NODE_KEY.fullmatch, keys)):
        return [f"{cluster}-{key}" for key in keys]
    return names if len(names) > 1 else []


def _name_recovery(requirement: dict[str, Any]) -> None:
    rule = requirement["rule"]
    if rule.get("kind") != "failures" or rule.get("at_most"):
        return
    limit = _RECOVERY_TEXT.search(requirement["text"])
    if limit:
        rule.update(kind="recovery", at_most=float(limit[1]))
    elif ": it need not recover" in requirement["text"]:
        rule.update(kind="recovery", at_most=_NO_RECOVERY_NEEDED)


def _migrate_to_format_2(report: dict[str, Any]) -> None:
    for key in ("cells", "with_fixes"):
        if key in report:
            report[key] = list(map(old_rehearsals.upgrade_cell, report[key]))
    # A baseline may be cut down to its cells.
    if not report.keys() >= {"verdict", "reason", "requirements"}:
        return
    if "by_cells" not in report:
        report["by_cells"] = old_rehearsals.is_decided_by_cells(report)
    if "bare_reason" not in report:
        _migrate_sentences(report)
    reason = report["bare_reason"] if report.get("notes") else report["reason"]
    for requirement in report["requirements"]:
        upgrade_requirement(requirement)
    if report.get("by_requirements") is None:
        report["by_requirements"] = _is_decided_by_requirements(reason, report["requirements"])
    if report["verdict"] == "inconclusive" and not report.get("cause"):
        has_broken_off = reason == report.get("ended")
        report["cause"] = "other" if has_broken_off else _move_excuses(reason, report)


def _migrate_to_format_3(report: dict[str, Any]) -> None:
    for probe in report.get("lanes", ()):
        _add_target(probe)
    for figures in report.get("figures", ()):
        if not figures.get("gaps"):
            figures["gaps"] = [_build_uncounted_gap(*window) for window in figures["windows"]]
    for failover in report.get("failovers", ()):
        if not failover.get("at_least"):  # no bounds were measured, so these exclude nothing
            failover["at_least"] = [0.0] * len(failover["recoveries"])
            failover["at_most"] = [None] * len(failover["recoveries"])
    for requirement in report.get("requirements", ()):
        if requirement.get("excuse") == _NOT_HIT_EXCUSE:
            requirement.setdefault("found", {})["doubt"] = "not-hit"


def _build_uncounted_gap(start: float, end: float) -> dict[str, float | None]:
    """Return the gap of an outage of which only the start and the end were stored."""
    times = {"since": start, "start": start, "begun": start, "end": end}
    return {**times, "shortest": end - start, "bad": None}


def migrate_samples(samples: Iterable[Sample]) -> Iterator[Sample]:
    """Yield stored samples as a probe would give them today."""
    for sample in samples:
        http_error = _HTTP_ERROR.fullmatch(sample.detail)
        if http_error:
            yield replace(sample, detail=f"returned {http_error[1]}")
        elif sample.detail != _INVENTED_FAILURE:
            yield sample


def _add_target(probe: dict[str, Any]) -> None:
    title = _USER_PROBE_TITLE.fullmatch(probe["title"])
    if title and probe["name"].startswith(USER_PROBE_PREFIX):
        address = _SERVICE_ADDRESS.fullmatch(title[1])
        probe.update(target=title[1], service=address[1] if address else "")


def _migrate_sentences(run: dict[str, Any]) -> None:
    """Add the fields that older reports lack, by parsing the run's reason and notes."""
    notes = run.get("notes", ())
    appended_notes = "".join(f"; {note}" for note in notes)
    reason = run["reason"].removesuffix(appended_notes)
    probes_in_reason = []
    for requirement in run["requirements"]:
        is_in_reason = not requirement["ok"] and requirement["text"] in reason
        if is_in_reason and "lane" in requirement["rule"]:
            probes_in_reason.append(requirement["rule"]["lane"])
    run["lanes_in_reason"] = probes_in_reason
    run["bare_reason"] = reason if notes else ""
    failure_notes = [note for note in notes if note.startswith("failed requests in the whole run")]
    run["failed_requests"] = failure_notes[0] if failure_notes else ""


def _is_decided_by_requirements(reason: str, requirements: Iterable[dict[str, Any]]) -> bool:
    """Return whether nothing remains of a reason without the texts of the unmet requirements."""
    rest = reason
    for requirement in requirements:
        if not requirement["ok"]:
            rest = rest.replace(f"{requirement['text']}: {requirement['measured']}", "")
            rest = rest.replace(f" ({requirement.get('excuse', '')})", "")
    names_a_requirement = rest != reason
    other_reasons = rest.replace("not met:", "").strip("; ")
    return names_a_requirement and not other_reasons


def _move_excuses(reason: str, run: dict[str, Any]) -> str:
    """Give each requirement its excuse in 'TEXT: MEASURED (EXCUSE); ...'. Return the cause."""
    other_reasons = reason.split("; ")
    causes = set()
    for requirement in run["requirements"]:
        opening = f"{requirement['text']}: {requirement['measured']} ("
        for part in [part for part in other_reasons if part.startswith(opening)]:
            other_reasons.remove(part)
            excuse = part.removeprefix(opening).removesuffix(")")
            cause = "busy" if excuse.endswith(_BUSY_EXCUSE_END) else "other"
            requirement.update(ok=False, undecided=cause, excuse=excuse)
            causes.add(cause)
    is_about_samples = all(map(_SAMPLING_REASON.fullmatch, other_reasons))
    return "busy" if is_about_samples and "other" not in causes else "other"


def upgrade_requirement(requirement: dict[str, Any]) -> None:
    """Add the missing fields to a parsed requirement, in place."""
    _move_state_from_rule(requirement)
    if requirement.get("found"):
        return
    kind = requirement["rule"].get("kind", "")
    values = _read_values(kind, requirement["text"], requirement["measured"])
    requirement["found"] = values
    # A requirement whose values cannot be read is shown in its stored words, with the doubt.
    is_shown_as_stored = kind in _VALUE_PATTERNS and not values
    if requirement.get("undecided") and not requirement.get("excuse") and not is_shown_as_stored:
        requirement["excuse"] = _read_doubt(requirement["measured"])
        if requirement["excuse"]:
            values["doubt"] = "few"  # all these doubts are about samples


def _move_state_from_rule(requirement: dict[str, Any]) -> None:
    rule = requirement["rule"]
    for key in ("excuse", "proven"):
        if key in rule:
            requirement[key] = rule.pop(key)
    cause = rule.pop("cause", "other")
    if not rule.pop("decided", True):
        requirement["undecided"] = cause


def _read_values(kind: str, text: str, measured: str) -> dict[str, Any]:
    """Return `Requirement.found`; empty if the words do not tell."""
    match = re.match(_VALUE_PATTERNS[kind], measured) if kind in _VALUE_PATTERNS else None
    if match is None:
        return {}
    values: dict[str, Any] = {}
    for key, value in match.groupdict().items():
        if key == "lanes":  # all other values are numbers
            values[key] = [value]
        else:
            values[key] = float(value.replace(",", "")) if value else None
    if kind == "latency" and values["measured"]:
        values["measured"] /= 1000  # from milliseconds
    # This kind has the text 'SUBJECT within LIMIT s'.
    if kind == "within":
        parts = re.fullmatch(r"(.+) within ([\d.]+) s", text, flags=re.DOTALL)
        if parts is None:
            return {}
        values["what"] = parts[1]
        values["limit"] = float(parts[2])
    return values


def _read_doubt(measured: str) -> str:
    for pattern in _DOUBT_PATTERNS:
        match = re.search(pattern, measured)
        if match:
            return match[1]
    return ""
