"""Choose the moments of faults by chance, for runs that are repeated.

A failover takes longer if its fault comes just after a check than just before one. Repeated runs
could otherwise hit the same point of the interval each time.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from kubedrill.endpoints.running import ApiEndpoint

# Seconds between two renewals of a kubelet's Lease, and of an API server's address in its Service.
HEARTBEAT = 10.0
# Seconds between two checks of our load balancer, and between two renewals of a controller's Lease.
_CHECK = 2.0
_LONGEST_PAUSE = 60.0


class Moments:
    """The pauses before the faults of one run. Without a seed, there are none."""

    def __init__(self, hold: Callable[[float], None], endpoint: ApiEndpoint) -> None:
        self._hold = hold
        self._endpoint = endpoint
        self._random: random.Random | None = None

    def seed(self, number: int) -> None:
        """Make the pauses follow from this number."""
        self._random = random.Random(number)

    def pause(self, period: float = _CHECK) -> None:
        """Wait for a random part of a timer's period, or of the endpoint's longest interval."""
        if self._random is None:
            return
        periods = [period]
        if layout := self._endpoint.swapped:
            if layout.proxy and layout.proxy.check:
                periods.append(layout.proxy.check.interval)
            for host in layout.hosts:
                if host.instance:
                    periods.append(host.instance.advert)
                    periods += [script.interval for script in host.instance.scripts]
        longest_period = min(max(periods), _LONGEST_PAUSE)
        self._hold(round(self._random.random() * longest_period, 2))
