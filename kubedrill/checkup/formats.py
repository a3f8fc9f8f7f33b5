"""Write the result of a check-up as text, JSON, SARIF or Markdown. Pure."""

from __future__ import annotations

import json
import os
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml

import kubedrill
from kubedrill.checkup import component, scope
from kubedrill.checkup.findings import SEVERITIES, Finding
from kubedrill.checkup.workloads import Inventory
from kubedrill.console import several
from kubedrill.errors import InvalidSpec
from kubedrill.manifest_files import STDIN
from kubedrill.manifest_objects import Located
from kubedrill.terminal_text import markdown, printable

# What each rule finds, and what its patch does.
ABOUT = {
    "no-endpoints": ("A Service has no pods", ""),
    "not-ready": ("Pods are not ready", ""),
    "split-store": ("Pods of a database do not replicate", ""),
    "one-replica": ("A single pod serves", "two replicas on different nodes"),
    "shared-volume": ("An update starts a second pod on the same volume", ""),
    "two-budgets": ("A pod has several PodDisruptionBudgets", ""),
    "never-evicted": ("A PodDisruptionBudget allows no eviction", "a budget that allows one eviction"),
    "no-budget": ("There is no PodDisruptionBudget", "a budget with maxUnavailable 1"),
    "all-at-once": ("An update may end all pods at once", "a rolling update"),
    "one-node": ("All pods may be on one node", "a spread over nodes"),
    "one-zone": ("All pods are in one zone", "a spread over zones"),
    "no-readiness": ("There is no readiness probe", "a readiness probe of its port"),
    "abrupt-end": ("Pods stop serving too early", "a preStop sleep of 5 s, within the grace period"),
    "no-target": ("An object names another that is missing", ""),
    "fixed-replicas": ("A manifest sets the replicas that an autoscaler owns", ""),
    "same-probes": ("Liveness and readiness probes are the same", ""),
}
_SCHEMA = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"


@dataclass(frozen=True)
class Checked:
    """The result of a check-up.

    Args:
        everything: all findings, with those that are accepted.
        advice: lines about the patches, and what to do next.
        proofs: lines with commands that show the findings of a workload, by NAMESPACE/NAME.
    """

    there: Inventory
    everything: Sequence[Finding]
    advice: Sequence[str] = ()
    proofs: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def findings(self) -> list[Finding]:
        """The findings that are not accepted."""
        return [one for one in self.everything if not one.accepted]

    def grouped(self) -> dict[str, list[Finding]]:
        """Return the findings of each workload, worst first."""
        found: dict[str, list[Finding]] = {}
        for one in sorted(self.findings, key=lambda one: SEVERITIES.index(one.severity)):
            found.setdefault(one.workload, []).append(one)
        return found

    def count(self) -> str:
        """Return a line that counts the findings."""
        counts = Counter(one.severity for one in self.findings)
        kinds = ", ".join(several(counts[name], name) for name in SEVERITIES if counts[name])
        if not counts.keys() - {"note"}:
            but = f", but for {kinds}" if kinds else ""
            return f"nothing found in {several(len(self.there.serving), 'workload')} behind a Service{but}"
        patched = sum(bool(one.patch) for one in self.findings)
        return f"{several(len(self.findings), 'finding')}, {patched} with a patch: {kinds}"

    def scope(self) -> list[str]:
        """Return lines that say what was examined, and what was not."""
        accepted = [one for one in self.everything if one.accepted]
        return [scope.examined(self.there), *scope.left_out(self.there, accepted)]


def writer(name: str) -> Callable[[Checked], str]:
    """Return the function that writes a format. Raise InvalidSpec if there is none."""
    known = {"text": _text, "json": _json, "sarif": _sarif, "markdown": _markdown}
    if name not in known:
        raise InvalidSpec(f"there is no format '{name}'", todo=[f"write one of: {', '.join(known)}"])
    return known[name]


def place(found: Finding) -> str:
    """Return FILE:LINE of a finding, with the template of its chart; '' on a cluster."""
    item = found.subject
    if not isinstance(item, Located):
        return ""
    return f"{item.file}:{item.line}{f', from {item.template}' if item.template else ''}"


def fix(found: Finding) -> str:
    """Return what the patch of a finding does, or why there is none."""
    return ABOUT[found.rule][1] if found.patch else f"no patch: {found.no_patch}"


def _text(result: Checked) -> str:
    return "".join(f"{printable(line)}\n" for line in _lines(result))


def _lines(result: Checked) -> Iterator[str]:
    # A reason that several workloads share stands once, at its rule.
    reasons = Counter((one.rule, fix(one)) for one in result.findings)
    explained: dict[str, dict[str, None]] = {}
    for name, findings in result.grouped().items():
        yield f"{name}  {place(findings[0])}".rstrip()
        said = set()
        for one in findings:
            yield f"  {one.severity:7}  {one.what} ({one.rule})"
            if one.hurts not in explained.setdefault(one.rule, {one.hurts: None}):
                yield f"           {one.hurts}"
            if one.patch or (one.note and reasons[one.rule, fix(one)] > 1):
                explained[one.rule][f"patch: {fix(one)}" if one.patch else fix(one)] = None
            elif one.no_patch not in said:
                said.add(one.no_patch)
                yield f"           {fix(one)}"
            for patch in one.by_hand:
                fields = yaml.safe_dump(json.loads(json.dumps(patch["spec"])), default_flow_style=True, width=1 << 20)
                yield f"           for you to judge, in the spec of the {patch['kind']}: {fields.strip()}"
        yield from (f"  {line}" for line in result.proofs.get(name, ()))
    yield from [""] if explained else []
    yield from (f"{rule}: {'; '.join(lines)}" for rule, lines in explained.items())
    yield from [""] if explained else []
    yield from (result.count(), *result.advice, *result.scope())


def _as_data(found: Finding, there: Inventory) -> dict[str, Any]:
    item = found.subject if isinstance(found.subject, Located) else None
    patches = [component.as_written(one, found, there) for one in found.patches]
    return {
        "rule": found.rule,
        "severity": found.severity,
        "workload": found.workload,
        "kind": found.subject.get("kind"),
        "file": item and ("-" if item.file == STDIN else item.file),
        "line": item and item.line,
        "template": (item and item.template) or None,
        "message": found.what,
        "impact": found.hurts,
        "patch": patches[0] if patches else None,
        "patches": patches,
        "no_patch": found.no_patch or None,
        "by_hand": [component.as_written(one, found, there) for one in found.by_hand],
    }


def _json(result: Checked) -> str:
    content = {
        "findings": [_as_data(one, result.there) for one in result.findings],
        "accepted": [_as_data(one, result.there) for one in result.everything if one.accepted],
        "examined": [str(one) for one in result.there.serving],
        "left_out": result.scope()[1:],
        "advice": list(result.advice),
    }
    return json.dumps(content, indent=1) + "\n"


def _sarif(result: Checked) -> str:
    rules = [{"id": name, "shortDescription": {"text": about}} for name, (about, _) in ABOUT.items()]
    results = [
        {
            "ruleId": one.rule,
            "ruleIndex": list(ABOUT).index(one.rule),
            "level": one.severity,
            # In a message, brackets begin a link, and braces a placeholder (section 3.11 of the standard).
            "message": {"text": f"{one.workload}: {one.what}; {one.hurts}. Fix: {fix(one)}".translate(_PLAIN)},
            "locations": [_location(one)],
            "partialFingerprints": {"workload/v1": f"{one.rule}:{one.workload}"},
        }
        for one in result.findings
    ]
    run = {"tool": {"driver": {"name": "kubedrill", "version": kubedrill.__version__, "rules": rules}}}
    return json.dumps({"$schema": _SCHEMA, "version": "2.1.0", "runs": [{**run, "results": results}]}, indent=1) + "\n"


_PLAIN = str.maketrans({"[": "\\[", "]": "\\]", "{": "{{", "}": "}}"})


def _location(found: Finding) -> dict[str, Any]:
    item, logical = found.subject, {"logicalLocations": [{"fullyQualifiedName": found.workload, "kind": "resource"}]}
    if not isinstance(item, Located):
        return logical
    path = Path("stdin" if item.file == STDIN else item.file).expanduser()
    # Code scanning matches paths from the root of the repository.
    path = path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
    uri = path.as_uri() if path.is_absolute() else quote(os.fsencode(path.as_posix()))
    return {"physicalLocation": {"artifactLocation": {"uri": uri}, "region": {"startLine": item.line}}, **logical}


def _markdown(result: Checked) -> str:
    rows = [
        (name, one.severity, one.rule, f"{one.what}: {one.hurts}", fix(one), place(one))
        for name, findings in result.grouped().items()
        for one in findings
    ]
    table = ["| workload | severity | rule | finding | fix | file |", "|---|---|---|---|---|---|"]
    table += [f"| {' | '.join(map(markdown, row))} |" for row in rows]
    notes = [f"- {markdown(line)}" for line in (*result.advice, *result.scope())]
    return "\n".join([f"### kubedrill checkup: {result.count()}", "", *([*table, ""] if rows else []), *notes, ""])
