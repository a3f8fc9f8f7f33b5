"""The drill `rolling-reboot`, with its negative control."""

from __future__ import annotations

from functools import partial

import pytest
from drilling import fails, function, passes

from kubedrill.clusters.cluster import Cluster
from kubedrill.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 3, "workers": 2}
DRILL = "rolling-reboot"


def test_the_drill_passes(lab: Cluster, console: Console) -> None:
    run = passes(lab, console, DRILL)
    rebooted = {event.subject for event in run.events if event.reason == "Rebooted"}
    assert rebooted == {f"Node {node.name}" for node in lab.nodes if node.role != "load-balancer"}


def test_without_its_remedy_it_fails(lab: Cluster, console: Console) -> None:
    hasty = partial(function(DRILL), awaits_etcd=False)
    fails(lab, console, DRILL, hasty, "etcd had no quorum while control-plane-1 and control-plane-2 were down")
