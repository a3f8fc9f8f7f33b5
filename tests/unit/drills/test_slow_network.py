"""`slow-network` expects of etcd what its election timeout says."""

from __future__ import annotations

from unittest.mock import MagicMock

import loading
import pytest

from kubedrill.api import Timers


@pytest.mark.parametrize(
    ("timeout", "elects_at", "is_met"),
    [
        (1, 2000, True),
        (1, 250, False),
        (1, 99_000, False),
        (3, 6000, True),
        (3, 500, False),
        (3, 99_000, False),
        (10, 99_000, True),  # no delay that can be played is long enough
        (10, 2500, False),
        (0.5, 250, True),
    ],
)
def test_the_leader_stays_as_long_as_its_timeout_says(
    monkeypatch: pytest.MonkeyPatch, timeout: float, elects_at: int, *, is_met: bool
) -> None:
    drill, lab = loading.drill("slow_network"), MagicMock()
    for name in ("SlowService", "recovery", "workload", "delay_between_nodes"):
        monkeypatch.setattr(drill, name, MagicMock())
    drill.recovery.read_timers.return_value = Timers(etcd_timeout=timeout)
    monkeypatch.setattr(drill, "_try_delay", lambda _, delay: (delay < elects_at, None))
    drill.slow_network.body(lab)
    assert all(call.args[1] for call in lab.require.call_args_list) == is_met
