"""Add a random pause before each fault, if a drill is run repeatedly.

A failover takes longer if the fault comes just after a health check than just before one. Without
the pause, each repetition could hit the same point of the check interval, and show a misleadingly
stable time.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from kubedrill.production.endpoint.layout import Layout
from kubedrill.production.endpoint.running import ApiEndpoint

# Seconds between two renewals of a kubelet's Lease, and of an API server's address in its Service.
HEARTBEAT_SECONDS = 10.0
# Seconds between two health checks of kubedrill's load balancer, and between two renewals of a
# controller's Lease.
_CHECK_INTERVAL = 2.0
_LONGEST_PAUSE = 60.0


class Moments:
    """The pauses before the faults of one run. Without a seed, there are none.

    Args:
        hold: sleeps for the given seconds, while the measurement goes on.
        endpoint: the API's load balancer.
    """

    def __init__(self, hold: Callable[[float], None], endpoint: ApiEndpoint) -> None:
        self._hold = hold
        self._endpoint = endpoint
        self._random: random.Random | None = None

    def seed(self, number: int) -> None:
        """Enable the pauses, and make them reproducible with this seed."""
        self._random = random.Random(number)

    def pause(self, period: float = _CHECK_INTERVAL) -> None:
        """Wait for a random fraction of `period` seconds, or of a longer load balancer interval."""
        if self._random is None:  # `seed` was not called, so pauses are off
            return
        periods = [period]
        users_balancer = self._endpoint.swapped
        if users_balancer:
            periods += _list_check_intervals(users_balancer)
        longest_period = min(max(periods), _LONGEST_PAUSE)
        self._hold(round(self._random.random() * longest_period, 2))


def _list_check_intervals(load_balancer: Layout) -> list[float]:
    """Return the intervals of a load balancer's health checks and VRRP advertisements."""
    intervals = []
    if load_balancer.proxy and load_balancer.proxy.check:
        intervals.append(load_balancer.proxy.check.interval)
    for host in load_balancer.hosts:
        vrrp_instance = host.instance
        if vrrp_instance:
            intervals.append(vrrp_instance.advert_seconds)
            intervals += [script.interval for script in vrrp_instance.scripts]
    return intervals
