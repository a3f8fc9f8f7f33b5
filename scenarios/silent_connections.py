"""The drill `silent-connections`: drop all packets of the open connections to the API.

This happens when a load balancer or a firewall forgets its connections: neither side gets a TCP
reset (`is_silent`), and new connections work. Each controller must notice and reconnect.

`check_controllers` switches on the API's audit log, starts a sample application and measures the
healthy cluster. The object that it yields then waits for every controller to watch and react again
(`await_recovery`), and turns the results into pass/fail criteria (`require_recovery`). Times in an
`Interruption` are `since` (older watches are broken) and `zero` (controllers could watch again;
their recovery is timed from here).

A drill breaks a cluster on purpose and judges the result. Its negative control is a variant that
must fail, to prove that the drill can detect a failure. `lab` is its handle on the cluster and the
report:
- `lab.fault` injects faults for a `with` block, and undoes them at its end. `role` labels the
  target in the report.
"""

from __future__ import annotations

from kubedrill.api import Interruption, Lab, SilenceConnections, check_controllers, names, scenario


@scenario(workers=2, controllers=True, kernel=["nft_ct"])
def silent_connections(lab: Lab) -> None:
    """Silence every open connection to the API, while new ones work:
    every controller must watch again in time.

    Its negative control adds a controller that has neither pings nor a timeout.
    """
    with check_controllers(lab) as controllers:
        planes = tuple(names(lab.control_planes()))
        with lab.fault(SilenceConnections(planes), role="runs an API server"):
            # Wait for the recovery inside the block, because the undo would revive the old
            # connections.
            interruption = Interruption(since=lab.now(), zero=lab.now(), is_silent=True)
            controllers.await_recovery(interruption)
        controllers.require_recovery()
