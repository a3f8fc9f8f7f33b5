"""The state of a running drill that only the code of `drill/` uses: `lab.internal`."""

from collections.abc import Callable
from dataclasses import dataclass

from kubedrill.drill.run.safeguards.rollbacks import Rollbacks


@dataclass
class LabInternals:
    """The mode and the progress of one run.

    Args:
        has_verified: whether sampling has ended through `Lab.verify`.
        only_measures: whether the run has no limits but the user's.
        is_abandoned: whether a signal has ended the drill, and nothing may wait for the cluster.
        before_baseline: called when the drill's pods run, and nothing is broken yet.
    """

    rollbacks: Rollbacks
    has_verified: bool = False
    only_measures: bool = False
    is_users_drill: bool = False
    is_dns_moving: bool = False
    is_abandoned: bool = False
    before_baseline: Callable[[], None] = lambda: None
