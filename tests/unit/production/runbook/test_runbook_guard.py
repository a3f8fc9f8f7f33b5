"""Every node has the guard before a runbook can log in, and the guard keeps it from the host."""

from unittest.mock import Mock

import pytest
import run_world
import runbook_world as worlds
from fake_node import Call, FakeNode
from runbook_world import RunbookWorld

from kubedrill.api import RunbookCheck
from kubedrill.cluster.firewall import rules
from kubedrill.cluster.loading import spec_loader
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.production.runbook import preparation
from kubedrill.system.shell import Result

world = run_world.world  # a fixture
runbook_world = worlds.runbook_world  # a fixture


def test_all_nodes_are_guarded_before_the_jump_host_exists(runbook_world: RunbookWorld) -> None:
    cluster = runbook_world
    guarded = []

    def note_guard(node: FakeNode, call: Call) -> None:
        has_rules = f"{rules.HOME}/runbook/rules.new" in node.disk
        if "start.sh runbook" in call.line and has_rules and not cluster.docker.has_jump_host:
            guarded.append(node.name.removeprefix("lab-"))

    cluster.answers = note_guard
    with RunbookCheck(cluster.create_lab(), cluster.script(), cluster.tools):
        assert cluster.docker.has_jump_host
    assert set(guarded) == set(cluster.list_nodes())


@pytest.mark.parametrize(
    ("network", "failing", "output", "reason"),
    [
        ("flannel", "try_rules.sh", "", "does not return after a flush, so no runbook starts"),
        (
            "none",
            "",
            "eth0 cilium_host",
            "Cilium can forward the packets of pods past the firewall",
        ),
    ],
)
def test_a_guard_that_would_not_hold_is_refused(
    network: str,
    failing: str,
    output: str,
    reason: str,
) -> None:
    def run(command: list[str], **_: object) -> Result:
        return Result(int(bool(failing) and failing in " ".join(command)), output, "")

    node = Mock(role="worker", address="172.28.0.101", run=run, state=lambda: "running")
    cluster = Mock(nodes=[node])
    cluster.spec = spec_loader.load(None, {"network": network})
    with pytest.raises(FaultRefused, match=reason):
        preparation.guard_nodes(cluster)
