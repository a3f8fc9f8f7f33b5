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
# Each try takes a run of Helm.
_MOST_TRIES = 30
# A second pod brings these warnings in place of an error.
_OF_TWO_PODS = ("no-budget", "one-node", "one-zone", "abrupt-end")


@dataclass(frozen=True)
class ValueFixes:
    """Values as `--set` takes them, and the findings that they remove together.

    Args:
        left: the findings that a second pod brings, and that no value removes.
    """

    settings: Sequence[str] = ()
    findings: Sequence[Finding] = ()
    left: Sequence[Finding] = ()

    def describe(self) -> list[str]:
        """Return the lines of advice; none without a value."""
        if not self.settings:
            return []
        fixed = ", ".join(f"{finding.rule} of {finding.workload}" for finding in self.findings)
        flags = shlex.join(word for setting in self.settings for word in ("--set", setting))
        is_conditional = any(finding.held_back for finding in self.findings)
        condition = ", on the conditions above" if is_conditional else ""
        lines = [f"these values of the chart fix {fixed}{condition}: {flags}"]
        left = ", ".join(f"{finding.rule} of {finding.workload}" for finding in self.left)
        return [*lines, f"they add {left}; check again with them"] if left else lines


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
    """Return each value that removes a wanted finding, and adds none but those of a second pod.

    Args:
        values: the chart's defaults.
        render: returns the objects with further settings of `--set`.
    """
    leaves = dict(_list_leaves(values, ()))
    counts = _find_counts(leaves, render)
    current = original = _index(present)
    settings: list[str] = []
    tries = [(item, offer) for item in wanted for offer in _propose(item, leaves, counts)]
    for _ in range(_MOST_TRIES):
        tries = [(item, offer) for item, offer in tries if _identify(item) in current]
        if not tries:
            break
        finding, offer = tries.pop(0)
        try:
            after = _index(rules.findings_of(render([*settings, offer])))
        except InvalidSpec:  # the chart refuses the value
            continue
        added = [after[key] for key in after if key not in current]
        allowed = _OF_TWO_PODS if finding.rule == "one-replica" else ()
        is_harmless = all(it.rule in allowed and it.workload == finding.workload for it in added)
        if is_harmless and _identify(finding) not in after:
            settings.append(offer)
            current = after
            tries[:0] = [(item, more) for item in added for more in _propose(item, leaves, counts)]
    fixed = [finding for finding in wanted if _identify(finding) not in current]
    return ValueFixes(settings, fixed, [current[key] for key in current if key not in original])


def _identify(finding: Finding) -> tuple[str, str]:
    return finding.rule, finding.workload


def _index(findings: Sequence[Finding]) -> dict[tuple[str, str], Finding]:
    return {_identify(finding): finding for finding in findings if not finding.accepted}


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
    try:
        workloads = render(settings).workloads if settings else ()
    except InvalidSpec:  # the other values may still work
        return {}
    return {str(item): marks[item.fewest] for item in workloads if item.fewest in marks}


def _propose(
    finding: Finding, leaves: Mapping[_Path, object], counts: Mapping[str, _Path]
) -> Iterator[str]:
    """Yield settings to try. A workload's values share parts of their path with its replicas."""
    count = counts.get(finding.workload, ())
    if not can_fix(finding):
        return
    if finding.rule == "one-replica":
        yield from [f"{_join(count)}=2"] if count else []
        return
    home = count[:-2] if count[-1:] == ("minReplicas",) else count[:-1]
    # A chart may have its spread only as a comment.
    free = [path for path, value in {(*home, _SPREAD): None, **leaves}.items() if not value]
    for path in sorted(free, key=lambda path: (path not in leaves, -len(path), _SPREAD in path)):
        name = tuple(key for key in path if key not in home)
        setting = _SWITCHES[finding.rule].get(name)
        if setting:
            yield f"{_join(path)}{setting}"
        if setting == "=true":  # a budget may have no default for its limit
            yield f"{_join(path)}=true,{_join(path[:-1])}.maxUnavailable=1"
        if finding.rule == "one-node" and name == (_SPREAD,):
            yield ",".join(_flatten(_join(path), [_build_spread(finding)]))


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
