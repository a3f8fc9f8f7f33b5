"""A rehearsal on a twin whose three control planes take the pods."""

from pathlib import Path

import pytest
from rehearsing import SAMPLES, rehearse, row
from verdicts import demand

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]


def test_only_lone_pods_fail_when_control_planes_are_cut_off(tmp_path: Path) -> None:
    """Each lost zone has the probe pod, which thus moves twice."""
    run = rehearse(tmp_path, f"--config={SAMPLES / 'small' / 'rehearse.yaml'}")
    demand(run, "failed")
    assert (run.cluster["controlPlanes"], run.cluster["workers"]) == (3, 0)
    assert run.cluster["extraArgs"] == {"controllerManager": {"node-monitor-grace-period": "25s"}}
    assert [fault.target[-15:] for fault in run.faults] == ["control-plane-1", "control-plane-3"]
    states = {
        name: row(run.table.cells, f"default/{name}")["zone-failure"].state
        for name in ("spread", "first", "last")
    }
    assert states == {"spread": "ok", "first": "failed", "last": "failed"}
