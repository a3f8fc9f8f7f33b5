"""Put all that a run has recorded into one list of changes."""

from collections.abc import Iterator, Mapping, Sequence

from kubedrill.drill.judge.windows import WindowIndex
from kubedrill.drill.judge.words.requirement_sentences import name_fault_target, name_node
from kubedrill.drill.report.explanation.words import WORDS
from kubedrill.drill.results.observed import ClusterHistory, StateChange, StateSpan
from kubedrill.drill.results.run import Run

# These repeat a change of the record, or come at each start of a kubelet.
_NEEDLESS_WARNINGS = ("NodeNotReady", "Rebooted", "CgroupV1", "InvalidDiskCapacity")


def list_changes(run: Run, history: ClusterHistory) -> list[StateChange]:
    changes = [
        *_list_acts(run),
        *_list_state_changes("node", history.nodes),
        *_list_etcd_changes(history),
        *history.changes,
        *_list_warnings(run),
    ]
    # A later release may record further kinds.
    known = [change for change in dict.fromkeys(changes) if change.kind in WORDS]
    return sorted(known, key=lambda change: change.time)


def list_lasting(changes: Sequence[StateChange], until: float) -> list[StateChange]:
    """Return the harms that no change had ended by some moment."""
    open_harms: dict[str, list[StateChange]] = {}
    for change in changes:
        if change.time > until:
            break
        earlier = open_harms.get(change.name, ())
        harms = [harm for harm in earlier if change.kind not in WORDS[harm.kind].ended_by]
        if WORDS[change.kind].ended_by and all(harm.kind != change.kind for harm in harms):
            harms.append(change)
        open_harms[change.name] = harms
    return [harm for harms in open_harms.values() for harm in harms]


def _list_acts(run: Run) -> Iterator[StateChange]:
    for fault in run.faults:
        text = f"{fault.name} {name_fault_target(run, fault)}"
        yield StateChange(fault.injected, "fault", "", detail=text)
        if fault.healed is not None:
            yield StateChange(fault.healed, "undo", "", detail=text)
    for task in run.recorded.tasks:
        yield StateChange(task.start, "task", "", detail=task.name)


def _list_state_changes(
    subject: str, spans_by_node: Mapping[str, Sequence[StateSpan]]
) -> Iterator[StateChange]:
    for node, spans in spans_by_node.items():
        state = "up"
        for span in spans:
            if span.state not in (state, "unknown"):
                state = span.state
                yield StateChange(span.start, f"{subject}-{state}", node, node)


def _list_etcd_changes(history: ClusterHistory) -> Iterator[StateChange]:
    """Leave out that a member went down together with its node."""
    downtimes = {node: WindowIndex(history.list_node_downtimes(node)) for node in history.members}
    for change in _list_state_changes("etcd", history.members):
        with_node = downtimes[change.node].clip((change.time - 1, change.time + 1))
        if change.kind == "etcd-up" or not with_node:
            yield change


def _list_warnings(run: Run) -> Iterator[StateChange]:
    """The `name` of a warning is 'KIND NAMESPACE/NAME'."""
    for event in run.events:
        kind, _, name = event.subject.partition(" ")
        if event.is_warning and event.reason not in _NEEDLESS_WARNINGS:
            node = name_node(run, name) if kind == "Node" else ""
            subject = f"{kind} {node or f'{event.namespace}/{name}'}"
            yield StateChange(
                event.time, "warning", subject, node, f"{event.reason}: {event.message}"
            )
