"""A sentence for each kind of change, and how much it tells about a failure."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from kubedrill.drill.report.formatting import shortened
from kubedrill.drill.results.observed import StateChange
from kubedrill.drill.results.run import Run

# From this weight on, a change is a harm, and may be among the decisive lines.
HARM = 5
# Changes of one kind are told as one if there are more than so many, each soon after the last.
_MOST_ALIKE = 3
_SOON_SECONDS = 3
_MAX_DETAIL_CHARACTERS = 300


class ChangeWords(NamedTuple):
    """`ended_by` names the kinds of change that end this one's state."""

    template: str
    weight: int
    ended_by: tuple[str, ...] = ()


_POD_ENDS = ("pod-ready", "pod-ready-unprobed", "pod-gone", "pod-deleted", "pod-evicted")
WORDS = {
    "fault": ChangeWords("fault: {detail}", 4),
    "undo": ChangeWords("undone: {detail}", 3),
    "task": ChangeWords("the runbook began: {detail}", 4),
    "gap": ChangeWords("not recorded: {detail}", 4),
    "no-change": ChangeWords("nothing that is recorded changed on their path", 4),
    "warning": ChangeWords("{name}: {detail}", 7),
    "requests-failed": ChangeWords(
        "{name}{origin} began to fail: {detail}", 10, ("requests-succeeded",)
    ),
    "requests-failed-too": ChangeWords("{name} also failed with: {detail}", 2),
    "requests-succeeded": ChangeWords("{name} succeeded again", 4),
    "node-down": ChangeWords("{node} went down", 9, ("node-up",)),
    "node-up": ChangeWords("{node} came up", 3),
    "etcd-down": ChangeWords("etcd on {node} stopped", 8, ("etcd-up",)),
    "etcd-up": ChangeWords("etcd on {node} started", 3),
    "node-silent": ChangeWords(
        "{node} fell silent: no heartbeat of its kubelet arrived", 6, ("node-heard", "node-removed")
    ),
    "node-heard": ChangeWords("{node} sent heartbeats again", 2),
    "node-not-ready": ChangeWords(
        "{node} became NotReady: {detail}", 8, ("node-ready", "node-removed")
    ),
    "node-ready": ChangeWords("{node} became Ready", 3),
    "node-cordoned": ChangeWords("{node} was cordoned", 5, ("node-uncordoned", "node-removed")),
    "node-uncordoned": ChangeWords("{node} was uncordoned", 2),
    "node-problem": ChangeWords("{node} reported {detail}", 8, ("node-relieved",)),
    "node-relieved": ChangeWords("{node} no longer reported {detail}", 2),
    "node-tainted": ChangeWords("{node} got the taint {detail}", 2),
    "node-untainted": ChangeWords("{node} lost the taint {detail}", 1),
    "node-rebooted": ChangeWords("{node} reported a new boot", 2),
    "node-upgraded": ChangeWords("{node} reported the kubelet {detail}", 3),
    "node-joined": ChangeWords("{node} joined the cluster", 3),
    "node-removed": ChangeWords("{node} was removed from the cluster", 6),
    "pod-created": ChangeWords("{pod} was created", 1),
    "pod-scheduled": ChangeWords("{pod} was scheduled", 1),
    "pod-ready": ChangeWords("{pod} became ready", 4),
    "pod-ready-unprobed": ChangeWords(
        "{pod} counted as ready at once: it has no readiness probe", 4
    ),
    "pod-not-ready": ChangeWords("{pod} ceased to be ready", 5, _POD_ENDS),
    "pod-deleted": ChangeWords("{pod} was deleted", 6),
    "pod-evicted": ChangeWords("{pod} was evicted ({detail})", 7),
    "pod-gone": ChangeWords("{pod} was gone", 1),
    "container-ended": ChangeWords("{pod} ended its container {detail}", 2),
    "container-failed": ChangeWords("{pod} lost its container {detail}", 8, _POD_ENDS),
    "container-stuck": ChangeWords("{pod} could not start its container {detail}", 8, _POD_ENDS),
    "endpoint-added": ChangeWords("{name} got the endpoint {endpoint}", 3),
    "endpoint-removed": ChangeWords("{name} lost the endpoint {endpoint}", 7),
    "last-endpoint-removed": ChangeWords(
        "{name} lost its last endpoint, {endpoint}", 9, ("endpoint-added",)
    ),
    "ports-changed": ChangeWords("{name} began to send requests to the port {detail}", 9),
    "leader-elected": ChangeWords("{node} became the leader of {name}", 4),
    "leader-resigned": ChangeWords("{name} lost its leader", 5, ("leader-elected",)),
    "budget-closed": ChangeWords(
        "PodDisruptionBudget {name} allowed no further eviction ({detail})", 3
    ),
    "budget-open": ChangeWords("PodDisruptionBudget {name} allowed evictions again", 1),
}


@dataclass(frozen=True)
class ChangeLine:
    """One or several changes of a kind, in words.

    Args:
        is_lasting: whether the state had not ended when the incident did.
    """

    time: float
    kind: str
    text: str
    weight: int
    is_lasting: bool = False
    node: str = ""

    @property
    def tone(self) -> str:
        """The class of the line on the page."""
        if self.kind.startswith("requests-"):
            return "requests"
        return "harm" if self.weight >= HARM else ""


def describe(
    run: Run, changes: Sequence[StateChange], lasting: Sequence[StateChange] = ()
) -> list[ChangeLine]:
    """Return the lines for some changes, which are in order. Repetitions get one line."""
    changes_by_text: dict[str, list[StateChange]] = {}
    groups: list[list[StateChange]] = []
    newest_by_kind: dict[str, list[StateChange]] = {}
    for change in changes:
        if change.kind == "warning":
            repetitions = changes_by_text.setdefault(_describe_one(run, change), [])
            repetitions.append(change)
            if len(repetitions) > 1:
                continue
        group = newest_by_kind.get(change.kind)
        if not group or change.time - group[-1].time > _SOON_SECONDS:
            group = newest_by_kind[change.kind] = []
            groups.append(group)
        group.append(change)

    lasting_changes = set(lasting)
    lines = []
    for group in groups:
        is_crowd = len(group) > _MOST_ALIKE
        for change in group[:1] if is_crowd else group:
            text = _describe_one(run, change)
            if len(changes_by_text.get(text, ())) > 1:
                text += f" ({len(changes_by_text[text])} times)"
            if is_crowd:
                text += f", and {len(group) - 1} more like it"
            is_lasting = change in lasting_changes
            if is_lasting:
                text = f"{text.removesuffix('.')}; it stayed so"
            weight = WORDS[change.kind].weight
            lines.append(
                ChangeLine(change.time, change.kind, text, weight, is_lasting, change.node)
            )
    return sorted(lines, key=lambda line: line.time)


def _describe_one(run: Run, change: StateChange) -> str:
    place = f" on {change.node}" if change.node else ""
    # The name of a static pod ends with that of its node.
    pod = change.name.removesuffix(f"-{run.cluster.get('name')}-{change.node}")
    return WORDS[change.kind].template.format(
        name=change.name,
        node=change.node,
        detail=shortened(change.detail, _MAX_DETAIL_CHARACTERS),
        origin=f", from {change.node} alone," if change.node else "",
        pod=f"pod {pod}{place}",
        endpoint=f"{change.detail}{place}",
    )
