"""Find the values of a chart that fix findings. Each offer has been rendered and examined."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.application.objects import Located
from kubedrill.application.workloads import Inventory
from kubedrill.checkup import placement, rules
from kubedrill.checkup.findings import Finding
from kubedrill.errors import InvalidSpec

_Path = tuple[str, ...]
_REPLICAS = ("replicaCount", "replicas", "minReplicas")
# By rule, the names that charts give a value, each with what to set.
_SWITCHES: dict[str, dict[_Path, str]] = {
    "no-budget": {
        ("podDisruptionBudget", "enabled"): "=true",
        ("podDisruptionBudget", "create"): "=true",
        ("pdb", "enabled"): "=true",
        ("pdb", "create"): "=true",
        ("podDisruptionBudget",): ".maxUnavailable=1",
    },
    "one-node": {("podAntiAffinityPreset",): "=soft", ("podAntiAffinity",): "=soft"},
    "abrupt-end": {
        ("lifecycle",): ".preStop.sleep.seconds=5",
        ("lifecycleHooks",): ".preStop.sleep.seconds=5",
    },
}
_SPREAD = "topologySpreadConstraints"
_RELEASE_LABELS = ("app.kubernetes.io/instance", "release")
# A number of pods that no chart has by itself. Each value gets another one above it.
_MARK = 100
# Two pods need a budget and a spread, and then one more rendering must prove all values together.
_ROUNDS = 4


@dataclass(frozen=True)
class ValueFixes:
    """Values as `--set` takes them, and the findings that they remove together."""

    settings: Sequence[str] = ()
    findings: Sequence[Finding] = ()

    def describe(self) -> list[str]:
        """Return the lines of advice; none without a value."""
        if not self.settings:
            return []
        fixed = ", ".join(f"{finding.rule} of {finding.workload}" for finding in self.findings)
        flags = shlex.join(word for setting in self.settings for word in ("--set", setting))
        is_conditional = any(finding.held_back for finding in self.findings)
        condition = ", on the conditions above" if is_conditional else ""
        return [f"these values of the chart fix {fixed}{condition}: {flags}"]


def can_fix(finding: Finding) -> bool:
    """Return whether a value may fix a finding, and nothing speaks against its change."""
    is_of_chart = isinstance(finding.subject, Located) and finding.subject.is_of_chart
    is_safe = bool(finding.patch or finding.held_back) and not finding.note
    return is_of_chart and is_safe and finding.rule in ("one-replica", *_SWITCHES)


def find(
    wanted: Sequence[Finding],
    present: Sequence[Finding],
    values: object,
    render: Callable[[Sequence[str]], Inventory],
) -> ValueFixes:
    """Return values that remove some of the wanted findings, and add none to the present ones.

    Args:
        values: the chart's defaults.
        render: returns the objects with further settings of `--set`.
    """
    leaves = dict(_list_leaves(values, ()))
    known = {(finding.rule, finding.workload) for finding in present}
    try:
        counts = _find_counts(leaves, render)
        chosen: dict[str, dict[str, list[str]]] = {}
        for finding in wanted:
            if settings := _propose(finding, leaves, counts):
                chosen.setdefault(finding.workload, {})[finding.rule] = settings
        for _ in range(_ROUNDS):
            settings = [text for by_rule in chosen.values() for text in sum(by_rule.values(), [])]  # noqa: RUF017
            if not settings:
                break
            after = [item for item in rules.findings_of(render(settings)) if not item.accepted]
            if _is_proven(chosen, after, known, lambda item: _propose(item, leaves, counts)):
                fixed = [item for item in wanted if item.rule in chosen.get(item.workload, ())]
                return ValueFixes(list(dict.fromkeys(settings)), fixed)
    except InvalidSpec:  # the chart refuses one of the values
        pass
    return ValueFixes()


def _is_proven(
    chosen: dict[str, dict[str, list[str]]],
    after: Sequence[Finding],
    known: set[tuple[str, str]],
    propose: Callable[[Finding], list[str]],
) -> bool:
    """Return whether the chosen values did their job. If not, add to them, or drop some."""
    is_proven = True
    dropped = set()
    for finding in after:
        if finding.workload in dropped:
            continue
        of_workload = chosen.get(finding.workload, {})
        is_added = (finding.rule, finding.workload) not in known
        if not is_added and finding.rule not in of_workload:
            continue
        is_proven = False
        if not is_added:
            del of_workload[finding.rule]
        elif of_workload and finding.rule not in of_workload and (settings := propose(finding)):
            of_workload[finding.rule] = settings
        else:
            _drop_second_pod(of_workload, finding.workload, known)
            dropped.add(finding.workload)
    return is_proven


def _drop_second_pod(
    chosen: dict[str, list[str]], workload: str, known: set[tuple[str, str]]
) -> None:
    """Drop the second pod with what it needs, or else all values of a workload."""
    has_second_pod = chosen.pop("one-replica", None)
    for rule in list(chosen):
        if not has_second_pod or (rule, workload) not in known:
            del chosen[rule]


def _list_leaves(value: object, path: _Path) -> Iterator[tuple[_Path, object]]:
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from _list_leaves(inner, (*path, str(key)))
    elif path:
        yield path, value


def _find_counts(
    leaves: Mapping[_Path, object], render: Callable[[Sequence[str]], Inventory]
) -> dict[str, _Path]:
    """Return the value that sets the number of pods of each workload."""
    paths = [path for path, value in leaves.items() if path[-1] in _REPLICAS and value != 0]
    marks = dict(enumerate(paths, _MARK))
    settings = [f"{_join(path)}={mark}" for mark, path in marks.items()]
    workloads = render(settings).workloads if settings else ()
    return {str(item): marks[item.fewest] for item in workloads if item.fewest in marks}


def _propose(
    finding: Finding, leaves: Mapping[_Path, object], counts: Mapping[str, _Path]
) -> list[str]:
    """The other values of a workload stand beside its number of pods."""
    count = counts.get(finding.workload, ())
    if not can_fix(finding):
        return []
    if finding.rule == "one-replica":
        return [f"{_join(count)}=2"] if count else []
    home = count[:-2] if count[-1:] == ("minReplicas",) else count[:-1]
    for name, setting in _SWITCHES[finding.rule].items():
        is_free = leaves.get((*home, *name), True) in (None, False, "", {})
        if is_free:
            return [f"{_join((*home, *name))}{setting}"]
    if finding.rule == "one-node" and leaves.get((*home, _SPREAD), True) in (None, []):
        return [",".join(_flatten(_join((*home, _SPREAD)), [_build_spread(finding)]))]
    return []


def _build_spread(finding: Finding) -> dict[str, object]:
    """The user's release may have another name than the one that was rendered."""
    labels = finding.subject["spec"].get("selector", {}).get("matchLabels", {})
    lasting = {key: value for key, value in labels.items() if key not in _RELEASE_LABELS}
    return {
        "maxSkew": 1,
        "topologyKey": placement.HOST,
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": lasting},
    }


def _flatten(name: str, value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _flatten(f"{name}.{_join((key,))}", inner)
    elif isinstance(value, list):
        for number, inner in enumerate(value):
            yield from _flatten(f"{name}[{number}]", inner)
    else:
        yield f"{name}={value}"


def _join(path: _Path) -> str:
    return ".".join(re.sub(r"[.,=\[\\]", r"\\\g<0>", key) for key in path)
