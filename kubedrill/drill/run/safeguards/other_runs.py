"""Find a run that is going on in a cluster, and that no lock of this machine shows.

All runs share one namespace, which each of them empties first. That would end a colleague's
measurement, or a `measure` beside a drill, and the upgrade that it measures cannot be repeated.
"""

from __future__ import annotations

from collections.abc import Callable

from kubedrill.drill.probes.manifest import NAMESPACE, RUN_LABEL
from kubedrill.system.errors import Busy, TimedOut
from kubedrill.system.shell import Result
from kubedrill.system.wait import Clock, until

# A run writes at least twice a second.
_QUIET_SECONDS = 2


def require_none(kubectl: Callable[..., Result], clock: Clock) -> None:
    """Raise Busy if test writes are arriving. Those of a killed run have stopped."""

    def read_revisions() -> set[str]:
        scope = (f"--namespace={NAMESPACE}", f"--selector={RUN_LABEL}")
        output = "--output=jsonpath={.items[*].metadata.resourceVersion}"
        return set(kubectl("get", "configmaps", *scope, output, check=False).stdout.split())

    first_revisions = read_revisions()
    if not first_revisions:
        return
    try:
        until(
            read_revisions,
            lambda revisions: bool(revisions - first_revisions),
            within=_QUIET_SECONDS,
            every=0.5,
            what="writes of another run",
            clock=clock,
        )
    except TimedOut:
        return
    raise Busy(
        "another run of kubedrill is measuring this cluster; nothing was changed",
        evidence=[f"its test writes are arriving in the namespace {NAMESPACE}"],
        todo=["wait until it ends"],
    )
