"""Keep faults that lose writes, or change the control plane's settings, off unnamed clusters.

A drill with such a fault declares `reuse=False`, and gets a cluster of its own. This module stops
a drill that does not, before the fault.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from kubedrill.addons.fault import ManageAddOns
from kubedrill.faults.api_server import ApiServerFlags
from kubedrill.faults.certificates import RenewCertificates
from kubedrill.faults.config import Reconfigure
from kubedrill.faults.errors import FaultRefused
from kubedrill.faults.etcd import LoseMember, LoseQuorum
from kubedrill.faults.model import ClusterUndo, Fault, PutBack, ShrinkBack
from kubedrill.faults.selfhosting import SelfHosted
from kubedrill.scenario import Scenario, pool

if TYPE_CHECKING:
    from kubedrill.scenario.lab import Lab

NEED_A_NAME = (
    *(ApiServerFlags, ManageAddOns, Reconfigure, RenewCertificates, SelfHosted),
    *(LoseMember, LoseQuorum, PutBack, ShrinkBack),
)


def guarded(drill: Scenario) -> Scenario:
    """Return the drill for a run in which the user has named no cluster."""

    def body(lab: Lab) -> None:
        name = lab.cluster.spec.name

        def require(change: Fault | ClusterUndo) -> None:
            if isinstance(change, NEED_A_NAME) and not pool.is_for_drills(name):
                raise FaultRefused(
                    f"the drill would {change}, and you have not named the cluster {name}",
                    todo=[f"allow it: --name {name}", "or use a new cluster: --fresh"],
                )

        lab.rollbacks.require_consent = require
        drill.body(lab)

    return replace(drill, body=body)
