"""The limits of `ha-failover` depend on where etcd runs."""

from __future__ import annotations

from unittest.mock import MagicMock

import loading
import pytest

from kubedrill.api import Timers


@pytest.mark.parametrize(("is_external", "reads", "writes"), [(False, 3, 6), (True, 13, 16)])
def test_only_an_external_etcd_gets_time_to_give_up_a_dead_member(
    is_external: bool, reads: float, writes: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    drill, lab = loading.drill("ha_failover"), MagicMock()
    for name in ("ControllerProbes", "KillNode", "etcd", "recovery", "targets", "workload"):
        monkeypatch.setattr(drill, name, MagicMock())
    monkeypatch.setattr(drill, "names", lambda _: ["one", "two", "three"])
    drill.recovery.read_timers.return_value = Timers(etcd_timeout=10)  # no timer moves a limit
    drill.etcd.alone.return_value = is_external
    drill.ControllerProbes.return_value.require_connections.return_value = None
    lab.monitor.silent_for.return_value = 10
    lab.require_recovery.return_value = 1

    drill.ha_failover.body(lab)

    downtimes = dict(call.args for call in lab.require_downtime.call_args_list)
    assert downtimes == {"api-read": reads, "api-write": writes, "service": 2}
