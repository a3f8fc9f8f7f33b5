"""The drills `sick-node` and `lost-heartbeats`, with their negative controls."""

import os
import signal
import sys
from functools import partial
from pathlib import Path

import pytest
from drilling import fails, function, passes

from kubedrill.api import status
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.system import shell
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 2}


@pytest.mark.parametrize(
    ("name", "summary"),
    [
        ("sick-node", "requests still failed 60 s after the death"),
        ("lost-heartbeats", "every request failed from"),
    ],
    ids=["sick-node", "lost-heartbeats"],
)
def test_the_drill_passes(lab: Cluster, console: Console, name: str, summary: str) -> None:
    assert summary in passes(lab, console, name).recorded.summary


@pytest.mark.parametrize(
    ("name", "remedy", "reason"),
    [
        ("sick-node", "tainted", "requests stop failing within 10 s"),
        ("lost-heartbeats", "watchdog", "no failed request"),
    ],
    ids=["sick-node", "lost-heartbeats"],
)
def test_without_its_remedy_it_fails(
    lab: Cluster, console: Console, name: str, remedy: str, reason: str
) -> None:
    fails(lab, console, name, partial(function(name), **{remedy: False}), reason)


@pytest.mark.parametrize(
    ("name", "fault", "times"),
    [("sick-node", "fault: taint", 1), ("lost-heartbeats", "fault: freeze", 4)],
    ids=["sick-node", "lost-heartbeats"],
)
def test_heal_after_kill_9(lab: Cluster, tmp_path: Path, name: str, fault: str, times: int) -> None:
    """The drill dies while all of its faults are in place."""
    kubedrill, log = [sys.executable, "-m", "kubedrill"], tmp_path / "log"
    drill = shell.start_daemon([*kubedrill, "scenario", name, "--name", lab.spec.name], log)
    try:
        until(
            log.read_text,
            lambda output: output.count(fault) == times or drill() is not None,
            within=400,
            what=fault,
        )
        assert drill() is None, log.read_text()
    finally:
        os.killpg(drill.pid, signal.SIGKILL)
    until(drill, lambda ended: ended is not None, within=30, what="the end of the drill")

    output = shell.run([*kubedrill, "heal", "--name", lab.spec.name], timeout=600).stdout

    assert output.count("healed: ") == 3
    until(
        partial(status.cluster_status, lab),
        lambda seen: (seen.healthy, seen.summary),
        within=120,
        what="health",
    )
    plane = lab.node("control-plane-1")
    assert "out-of-service" not in plane.run(["kubectl", "get", "nodes", "-o", "yaml"]).stdout
    for node in lab.nodes:
        node.run(["sh", "-c", "systemctl is-active containerd && ! pgrep --runstates T kubelet"])
    plane.run(["kubectl", "delete", "namespace", "drill", "kubedrill"], timeout=180)


def test_no_logind_runs_without_a_graceful_shutdown(lab: Cluster) -> None:
    assert (
        lab.node("worker-1").run(["systemctl", "is-enabled", "systemd-logind"], check=False).stdout
        == "masked\n"
    )
