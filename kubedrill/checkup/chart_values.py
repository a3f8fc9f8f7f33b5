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
_FIRST_MARKER = 100
# Each try takes a run of Helm.
_MOST_TRIES = 30
# A second pod brings these warnings in place of an error.
_RULES_FOR_TWO_PODS = ("no-budget", "one-node", "one-zone", "abrupt-end")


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
        added = ", ".join(f"{finding.rule} of {finding.workload}" for finding in self.left)
        return [*lines, f"they add {added}; check again with them"] if added else lines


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
    replica_paths = _find_replica_paths(leaves, render)

    def list_tries(findings: Sequence[Finding]) -> list[tuple[Finding, str]]:
        pairs = []
        for finding in findings:
            pairs += [(finding, offer) for offer in _propose(finding, leaves, replica_paths)]
        return pairs

    original = _index(present)
    current = original
    settings: list[str] = []
    tries = list_tries(wanted)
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
        is_harmless = all(_comes_with_second_pod(new, finding) for new in added)
        if is_harmless and _identify(finding) not in after:
            settings.append(offer)
            current = after
            tries = list_tries(added) + tries
    fixed = [finding for finding in wanted if _identify(finding) not in current]
    remaining = [current[key] for key in current if key not in original]
    return ValueFixes(settings, fixed, remaining)


def _comes_with_second_pod(new: Finding, fixed: Finding) -> bool:
    """Return whether a new finding is to be expected, since the fix adds a second pod."""
    adds_pod = fixed.rule == "one-replica"
    return adds_pod and new.rule in _RULES_FOR_TWO_PODS and new.workload == fixed.workload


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


def _find_replica_paths(
    leaves: Mapping[_Path, object], render: Callable[[Sequence[str]], Inventory]
) -> dict[str, _Path]:
    """Return the path of the value that sets the number of pods, by workload.

    Each candidate is set to a number of its own. The rendered workloads show which one they took.
    """
    paths = [path for path, value in leaves.items() if path[-1] in _REPLICAS and value != 0]
    paths_by_marker = dict(enumerate(paths, _FIRST_MARKER))
    settings = [f"{_join_path(path)}={marker}" for marker, path in paths_by_marker.items()]
    try:
        workloads = render(settings).workloads if settings else ()
    except InvalidSpec:  # the other values may still work
        return {}
    return {
        str(workload): paths_by_marker[workload.fewest]
        for workload in workloads
        if workload.fewest in paths_by_marker
    }


def _propose(
    finding: Finding, leaves: Mapping[_Path, object], replica_paths: Mapping[str, _Path]
) -> Iterator[str]:
    """Yield settings to try. A workload's values share parts of their path with its replicas."""
    replica_path = replica_paths.get(finding.workload, ())
    if not can_fix(finding):
        return
    if finding.rule == "one-replica":
        if replica_path:
            yield f"{_join_path(replica_path)}=2"
        return
    # The section of the workload's values. minReplicas stands one level below it.
    section = replica_path[:-2] if replica_path[-1:] == ("minReplicas",) else replica_path[:-1]
    # A chart may have its spread only as a comment.
    candidates = {(*section, _SPREAD): None, **leaves}
    unset_paths = [path for path, value in candidates.items() if not value]
    # The chart's own values come first, and of these the most specific.
    for path in sorted(
        unset_paths, key=lambda path: (path not in leaves, -len(path), _SPREAD in path)
    ):
        name = tuple(key for key in path if key not in section)
        setting = _SWITCHES[finding.rule].get(name)
        if setting:
            yield f"{_join_path(path)}{setting}"
        if setting == "=true":  # a budget may have no default for its limit
            yield f"{_join_path(path)}=true,{_join_path(path[:-1])}.maxUnavailable=1"
        if finding.rule == "one-node" and name == (_SPREAD,):
            yield ",".join(_flatten(_join_path(path), [_build_spread(finding)]))


def _build_spread(finding: Finding) -> dict[str, object]:
    """Return a spread over nodes, whose selector lacks the labels of the release.

    The user's release may have another name than the one that was rendered.
    """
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
            yield from _flatten(f"{name}.{_join_path((key,))}", inner)
    elif isinstance(value, list):
        for number, inner in enumerate(value):
            yield from _flatten(f"{name}[{number}]", inner)
    else:
        yield f"{name}={value}"


def _join_path(path: _Path) -> str:
    return ".".join(re.sub(r"[.,=\[\\]", r"\\\g<0>", key) for key in path)
