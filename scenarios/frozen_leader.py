"""The holder of a Lease stands still, as in a long pause of its garbage collector or of its VM,
and wakes later.
"""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.api import (
    FreezePod,
    Interruption,
    Lab,
    Leader,
    Leaders,
    check_controllers,
    is_users,
    scenario,
)


@scenario(control_planes=3, workers=2, controllers=True, prefers=["controlPlanes"])
def frozen_leader(lab: Lab, *, with_standbys: bool = False) -> None:
    """Freeze the holder of each Lease: another must take over in time,
    and the old one must stand down when it wakes.

    If pods of yours hold Leases, only they are frozen. Otherwise the controller manager and the
    scheduler are. Its negative control freezes the standbys, too.
    """
    with check_controllers(lab) as controllers:
        leaders = Leaders(lab, controllers)
        chosen = _choose(leaders.list_all())
        lab.assume_true(
            "a pod of yours holds a Lease, or there are several control planes",
            bool(chosen),
            ", ".join(leader.lease for leader in chosen) or "neither",
        )
        frozen = {leader.pod for leader in chosen}
        for leader in chosen:
            lab.say(
                f"{leader.pod} holds the Lease {leader.lease}, which lasts {leader.duration:g} s"
            )
            frozen.update(leader.standbys if with_standbys else ())
        pods = [pod for pod in lab.read(lab.api.pods) if f"{pod.namespace}/{pod.name}" in frozen]
        with lab.fault(
            *(FreezePod(pod.node, pod.namespace, pod.name) for pod in pods), role="holds a Lease"
        ):
            interruption = Interruption(since=lab.now(), zero=lab.now(), frozen=tuple(frozen))
            controllers.await_recovery(
                interruption, more=[leaders.expect_takeover(leader) for leader in chosen]
            )
        controllers.add_reactions([leaders.expect_standing_down(leader) for leader in chosen])
        controllers.require_recovery(counts_restarts=False)  # client-go stands down by exiting


def _choose(leaders: Sequence[Leader]) -> list[Leader]:
    own = [leader for leader in leaders if is_users(leader.pod)]
    return own or [leader for leader in leaders if leader.standbys]
