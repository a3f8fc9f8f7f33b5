"""The drill scale on a real cluster, without its remedies, and where it was killed half-way."""

import pytest
from drilling import DRILLS, control, function
from verdicts import demand

from kubedrill.cli.commands import heal as heal_command
from kubedrill.cluster.operate import cluster
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.cluster.operate.health import status
from kubedrill.cluster.operate.membership import scaling
from kubedrill.drill.faults.model import ShrinkBack
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.run import runner
from kubedrill.system.locks import Owner
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 1}


def test_the_drill_passes_and_leaves_the_cluster_as_it_was(lab: Cluster, console: Console) -> None:
    run, _ = runner.run(DRILLS["scale"], lab, console)
    demand(run, "passed")
    assert any("through the load balancer" in one.text for one in run.requirements)
    assert Journal.of(lab.spec.name).is_empty()
    assert status.cluster_status(lab).healthy


def test_without_a_drain_requests_fail(lab: Cluster, console: Console) -> None:
    run, _ = runner.run(
        control("scale", lambda lab: function("scale")(lab, drained=False)), lab, console
    )
    demand(run, "failed")
    assert "no failed request" in run.reason
    assert status.cluster_status(lab).healthy


def test_without_leaving_the_balancer_first_reads_fail(lab: Cluster, console: Console) -> None:
    run, _ = runner.run(
        control("scale", lambda lab: function("scale")(lab, balanced=False)), lab, console
    )
    demand(run, "failed")
    assert (
        "through the load balancer while there is one, each on a new connection: no failed request"
        in run.reason
    )
    assert Journal.of(lab.spec.name).is_empty()
    assert status.cluster_status(lab).healthy


def test_what_one_that_was_killed_added_is_removed_by_heal(
    lab: Cluster, place: Platform, console: Console
) -> None:
    name, before = lab.spec.name, [node.name for node in lab.nodes]
    # Of a process that is no more: with this number there is none.
    notes = Journal(Journal.of(name).folder, Owner(2**22 + 1, 1, "another boot"))
    notes.write(notes.entry("0badcafe", str(ShrinkBack(1, 1)), "", (), (), ShrinkBack(1, 1)))
    scaling.add(place, scaling.add(place, lab, console), console, control_plane=True)
    heal_command.heal(console, name)
    there = cluster.attach(place.provider, name)
    assert [node.name for node in there.nodes] == before
    assert there.server == lab.server
    assert notes.is_empty()
    assert status.cluster_status(there).healthy
