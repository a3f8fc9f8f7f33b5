"""The data model of faults: the `Fault` protocol, its base classes, `Plan`, and a plan's steps.

Actions and checks are plain data, because the journal stores them as JSON.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, fields, replace
from typing import Any, ClassVar, Literal, Protocol

from kubedrill.cluster.nodes.base import State
from kubedrill.cluster.nodes.text_files import NodeCommandRunner
from kubedrill.drill.faults.undo.steps import STEPS, FaultStep, RunsAsWritten
from kubedrill.system.formats import find_adapter

PowerChange = Literal["kill", "stop", "start", "pause", "resume"]
# Special values for the `node` of a step. Node names are DNS labels, so none begins with '@'.
# Try the running control planes in turn, until the command succeeds on one.
ANY_CONTROL_PLANE = "@control-plane"
# Likewise for the nodes that run etcd: the external etcd nodes, or else the control planes.
ANY_MEMBER = "@etcd"
# Runs a command on every running control plane.
CONTROL_PLANES = "@control-planes"
_SAFE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9@._:-]*")


@dataclass(frozen=True)
class Power:
    """Action that kills, stops, starts, pauses or resumes a node.

    Nothing happens if the node is in the wanted state already.
    """

    node: str
    do: PowerChange

    def __str__(self) -> str:
        return f"{self.do} {self.node}"


@dataclass(frozen=True)
class Together:
    """Actions on several nodes at the same time, as one step of an injection."""

    actions: tuple[Action, ...]

    def __str__(self) -> str:
        return ", ".join(map(str, self.actions))


@dataclass(frozen=True)
class Evictions:
    """Action that runs `kubectl drain` for a node. Only an injection can have it, not an undo.

    Args:
        flags: further flags of `kubectl drain`.
        limit: timeout in seconds; None derives it from the pods' grace periods.
    """

    node: str
    flags: tuple[str, ...]
    limit: float | None

    def __str__(self) -> str:
        timeout = "" if self.limit is None else f" --timeout={self.limit:g}s"
        return f"{ANY_CONTROL_PLANE} # kubectl drain {self.node} {' '.join(self.flags)}{timeout}"


@dataclass(frozen=True)
class Command:
    """Command in a node, as an action or as a check.

    Args:
        node: host name, or ANY_CONTROL_PLANE, ANY_MEMBER or CONTROL_PLANES.
        timeout: seconds; slow nodes get more.
        until_boot: the fault does not survive a reboot, so skip this undo step or check if the
            node is stopped.
    """

    node: str
    argv: tuple[str, ...]
    stdin: str = ""
    timeout: float = 60
    until_boot: bool = False

    @classmethod
    def shell(
        cls,
        node: str,
        script: str,
        *,
        stdin: str = "",
        timeout: float = 60,
        until_boot: bool = False,
    ) -> Command:
        """Return the command that runs a script in the shell of a node."""
        return cls(node, ("sh", "-c", script), stdin, timeout, until_boot)

    def __str__(self) -> str:
        return f"{self.node} # {' '.join(self.argv)}"


@dataclass(frozen=True)
class StateIs:
    """Condition that a node is in a given state."""

    node: str
    state: State

    def __str__(self) -> str:
        return f"{self.node} is {self.state}"


Action = Power | Command | FaultStep
Check = StateIs | Command | RunsAsWritten


@dataclass(frozen=True)
class PutBack:
    """Cluster-wide undo: restore a checkpoint, then delete it."""

    needs_consent = True
    checkpoint: str

    def __str__(self) -> str:
        return f"change the whole cluster, saved as the checkpoint {self.checkpoint}"


@dataclass(frozen=True)
class ShrinkBack:
    """Cluster-wide undo: remove nodes until the cluster has its old size."""

    needs_consent = True
    control_planes: int
    workers: int

    def __str__(self) -> str:
        return f"grow the cluster beyond {self.control_planes}+{self.workers}"


# Undos that need more than actions on nodes. Their string form describes the change that they undo,
# because logs show it as the fault. `needs_consent` is as for a `Fault`.
ClusterUndo = PutBack | ShrinkBack


@dataclass(frozen=True)
class Plan:
    """The steps of a fault: the injection, the undo, and the checks before and afterwards.

    Args:
        inject: the actions that cause the fault, in order.
        undo: the actions that revert it, in order. Each is retried until it succeeds. Each must be
            safe to run twice, and after only a part of `inject`.
        healed: checks that must pass after the undo. A command passes if its exit status is 0. If
            one fails even before the injection, the fault is refused, because its undo could never
            finish.
        before: checks that must pass before the injection. If the target is broken already, the
            fault is refused, because its undo would repair damage that the fault did not cause.
        needs: pairs of a node and a capability that it must have, such as 'nftables'. The
            capabilities are the keys of `needs.TRIALS`.
        means: the technique in words, such as 'netem', if the fault has several plans.
        left_out: skip the undo at the end of the `with` block, and leave it in the journal. See
            `NotUndone`.
        interruptible: Ctrl-C may interrupt a command of `inject`, because that command cannot keep
            running during the undo.
        evicts: the name of a node from which the fault evicts all pods, or ''. The fault is refused
            if the evictions would delete a user's data.
        at_once: run the steps of `undo` in parallel, and then those of `healed`. Each step must be
            on a different node.
    """

    inject: tuple[Action | Together | Evictions, ...]
    undo: tuple[Action, ...]
    healed: tuple[Check, ...]
    before: tuple[Check, ...] = ()
    needs: tuple[tuple[str, str], ...] = ()
    means: str = ""
    left_out: bool = False
    interruptible: bool = False
    evicts: str = ""
    at_once: bool = False


@dataclass(frozen=True)
class Target:
    """A node, and the role for which it was chosen.

    Args:
        role: the node's role at that moment, such as 'etcd leader'.
        why: the source of that information, such as the command that reported it.
    """

    node: str
    role: str
    why: str = ""

    def __str__(self) -> str:
        if self.why:
            return f"{self.node} ({self.role}: {self.why})"
        return f"{self.node} ({self.role})"


NodeRef = str | Target


class NodeHandle(NodeCommandRunner, Protocol):
    """View of a node, for plans. A plan may run commands that change nothing."""

    @property
    def address(self) -> str:
        """IPv4 address."""
        ...


class ClusterView(Protocol):
    """Read-only view of a cluster, for plans. kubedrill.cluster.operate.cluster.Cluster is one."""

    def node(self, name: str) -> NodeHandle:
        """Return a node by its full name, or by its name without the cluster's name.

        Raises:
            NotFound: the cluster has no such node.
        """
        ...


class Text:
    """A class attribute that is formatted with the fields of its fault when it is read.

    Example: `name = Text("stop {self.unit}")`.
    """

    def __init__(self, template: str) -> None:
        self._template = template

    def __get__(self, fault: object, _: object = None) -> str:
        return self._template if fault is None else self._template.format(self=fault)


class Described:
    """Base class of faults whose string form is the template in `sentence`.

    `safe_fields` lists the fields that become part of shell commands. Their values are validated as
    plain names.
    """

    sentence = Text("{self.name} on {self.subject}")
    safe_fields: ClassVar[tuple[str, ...]] = ()

    def __post_init__(self) -> None:
        for field in self.safe_fields:
            require_safe_name(getattr(self, field), field.replace("_", " "))

    def __str__(self) -> str:
        return self.sentence


@dataclass(frozen=True)
class OnNode(Described):
    """Base of faults that affect one node.

    A fault needs a `name`, and `plan`. If it has several plans, or needs to know other nodes, it
    has `plans` instead.
    """

    sentence = Text("{self.name} on {self.node}")
    node: NodeRef

    @property
    def subject(self) -> str:
        return join_names(self.node)

    def plan(self, node: str) -> Plan:
        """Return what to do to the node with this host name. The call changes nothing."""
        raise NotImplementedError(f"{type(self).__name__} has neither plan() nor plans()")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        return (self.plan(node_name(cluster, self.node)),)


@dataclass(frozen=True)
class OnNodes(Described):
    """Base of faults that affect several nodes."""

    nodes: tuple[NodeRef, ...]

    @property
    def subject(self) -> str:
        return join_names(*self.nodes)


class Fault(Protocol):
    """A way to break a cluster, and to undo the damage.

    The fault as a string is a sentence without a subject, such as 'kill the node x'.

    A risky fault sets `needs_consent`: a drill may then inject it into a user's own cluster only if
    the user allows it.
    """

    @property
    def name(self) -> str:
        """Short name of the fault: two or three words."""
        ...

    @property
    def subject(self) -> str:
        """Names of the affected nodes or objects."""
        ...

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return plans with the same effect, the best one first. The call changes nothing.

        Args:
            mark: a random ID of this injection (eight hexadecimal digits), for the names of the
                files and rules that it creates.

        Raises:
            NotFound: the cluster has no such node.
            SettingsClash: the cluster's configuration conflicts with the fault.
        """
        ...


def node_name(cluster: ClusterView, node_ref: NodeRef) -> str:
    """Return the full host name of a node that is given by a short name or as a target.

    Raises:
        NotFound: the cluster has no such node.
    """
    return cluster.node(node_ref.node if isinstance(node_ref, Target) else node_ref).name


def join_names(*nodes: NodeRef) -> str:
    """Join the names of nodes with commas, without the roles."""
    return ", ".join(node.node if isinstance(node, Target) else node for node in nodes)


def to_data(action: Action | Check | ClusterUndo) -> dict[str, Any]:
    """Convert an action, a check or an undo of a whole cluster to data for JSON."""
    return {"kind": type(action).__name__, **asdict(action)}


def parse_actions(data: Any) -> tuple[Action, ...]:
    return tuple(_parse(action, Power, Command, *STEPS) for action in _require_list(data))


def parse_checks(data: Any) -> tuple[Check, ...]:
    return tuple(_parse(check, StateIs, Command, RunsAsWritten) for check in _require_list(data))


def parse_cluster_undo(data: Any) -> ClusterUndo | None:
    """Convert data from JSON to an undo of a whole cluster, or null to None."""
    return None if data is None else _parse(data, PutBack, ShrinkBack)


def _parse(data: Any, *kinds: type[Any]) -> Any:
    """Convert data from JSON to an object of one of these kinds.

    The key "kind" has the name of the class, as `to_data` writes it. Raise ValueError if the data
    fits no class.
    """
    for kind in kinds:
        if not isinstance(data, Mapping) or data.get("kind") != kind.__name__:
            continue
        values = {key: value for key, value in data.items() if key != "kind"}
        unknown_fields = values.keys() - {field.name for field in fields(kind)}
        if unknown_fields:
            field_names = ", ".join(sorted(unknown_fields))
            raise ValueError(f"{kind.__name__} with unknown fields: {field_names}")
        # As text, because pydantic's strict mode accepts a list for a tuple only in JSON.
        return find_adapter(kind).validate_json(json.dumps(values), strict=True)
    kind_names = ", ".join(kind.__name__ for kind in kinds)
    raise ValueError(f"none of {kind_names}: {data!r}")


def _require_list(data: Any) -> list[Any]:
    if not isinstance(data, list):
        raise ValueError(f"no list: {data!r}")
    return data


@dataclass(frozen=True)
class NotUndone:
    """Wrap a fault so that it is not undone at the end of its `with` block.

    This is for negative controls. The fault stays in the journal until `kubedrill heal`. If the
    injection fails half-way, the undo runs immediately, as for any other fault.
    """

    fault: Fault

    @property
    def name(self) -> str:
        return self.fault.name

    @property
    def subject(self) -> str:
        return self.fault.subject

    def __str__(self) -> str:
        return f"{self.fault} (not healed, on purpose)"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return the plans of the fault, without their undo at the end of the block."""
        return tuple(replace(plan, left_out=True) for plan in self.fault.plans(cluster, mark))


def require_safe_name(name: str, what: str) -> None:
    """Raise ValueError if a name is unsafe in a shell command. `what` says what it names."""
    if not _SAFE_NAME.fullmatch(name):
        raise ValueError(f"{name!r} is no name of a {what}")
