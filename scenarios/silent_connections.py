"""Open connections to the API fall silent, as when a load balancer or a firewall forgets them."""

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
            # The undo would revive the old connections, so everything must work before it.
            interruption = Interruption(since=lab.now(), zero=lab.now(), is_silent=True)
            controllers.await_recovery(interruption)
        controllers.require_recovery()
