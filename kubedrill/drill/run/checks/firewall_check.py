"""Put what a cluster's firewall has blocked into the result of a run."""

from typing import TYPE_CHECKING

from kubedrill.cluster.config.omission import RunOmission
from kubedrill.cluster.firewall import blocked, blocked_targets
from kubedrill.cluster.firewall.rules import Purpose
from kubedrill.drill.judge.verdict import RunDoubt
from kubedrill.system.errors import KubedrillError

if TYPE_CHECKING:
    from kubedrill.drill.run.lab import Lab


def record(lab: Lab, purpose: Purpose) -> None:
    """Set `lab.internal.blocked_targets`, and name them in the result."""
    try:
        lab.internal.blocked_targets = blocked.list_targets(lab.cluster.nodes, purpose, lab.now)
    except KubedrillError as error:
        lab.internal.blocked_targets = []
        lab.note(f"what the firewall has blocked could not be read: {error.what}")
    for target in lab.internal.blocked_targets:
        lab.internal.omissions.append(
            RunOmission("pod-traffic", str(target), f"the firewall blocked {target}")
        )
    if lab.internal.blocked_targets:
        lab.note(blocked_targets.describe(lab.internal.blocked_targets))


def find_doubt(lab: Lab) -> RunDoubt | None:
    """Return a doubt on the limits of the user's Services, if the firewall has blocked traffic."""
    # A rehearsal in the user's cluster has recorded its own firewall, which sees each packet first.
    if lab.internal.blocked_targets is None and lab.cluster.spec.has_firewall:
        record(lab, Purpose.CLUSTER)
    if not lab.internal.blocked_targets:
        return None
    probes = frozenset(service.probe_name for service in lab.monitor.own_services)
    reason = blocked_targets.describe_briefly(lab.internal.blocked_targets)
    return RunDoubt(reason, probes, is_on_cause=True)
