"""Put what a cluster's firewall has blocked into the result of a run."""

from typing import TYPE_CHECKING

from kubedrill.cluster.firewall import blocked, blocked_targets
from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.cluster.firewall.rules import Purpose
from kubedrill.drill.results.doubts import Doubt
from kubedrill.system.errors import KubedrillError

if TYPE_CHECKING:
    from kubedrill.drill.run.lab import Lab


def record(lab: Lab, purpose: Purpose) -> None:
    """Set `lab.record.blocked_targets`, and name them in the result."""
    try:
        lab.record.blocked_targets = blocked.list_targets(lab.cluster.nodes, purpose, lab.now)
    except KubedrillError as error:
        lab.record.blocked_targets = []
        lab.note(f"what the firewall has blocked could not be read: {error.what}")
    for target in lab.record.blocked_targets:
        lab.record.omissions.append(
            Doubt("pod-traffic", f"the firewall blocked {target}", str(target))
        )
    if lab.record.blocked_targets:
        lab.note(blocked_targets.describe(lab.record.blocked_targets))


def list_blocked(lab: Lab) -> tuple[BlockedTarget, ...]:
    """Return the servers from which the firewall has kept the user's application."""
    # A rehearsal in the user's cluster has recorded its own firewall, which sees each packet first.
    if lab.record.blocked_targets is None and lab.cluster.spec.has_firewall:
        record(lab, Purpose.CLUSTER)
    return tuple(lab.record.blocked_targets or ())
