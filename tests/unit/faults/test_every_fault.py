"""What holds for every fault: its undo is on disk, complete, and repairs a run that was killed at any point."""

from __future__ import annotations

from itertools import count
from pathlib import Path

import faulty_world
import pytest
from faulty_world import Killed, World

from kubedrill import api
from kubedrill.api import Fault, heal, inject
from kubedrill.faults.journal import Entry
from kubedrill.faults.model import Command
from kubedrill.faults.needs import TRIALS
from kubedrill.faults.targets import ServiceAddresses

world, no_heal = faulty_world.world, faulty_world.no_heal  # fixtures
FILES = (("a.yaml", "kind: List\n"),)
PLANES = ("control-plane-1", "control-plane-2", "control-plane-3")
CART = ServiceAddresses(("10.96.0.9",), ((30080, "tcp"),), (), (("10.244.1.2", 8080),))
FAULTS: tuple[Fault, ...] = (
    api.ChangeConfigMap("kube-system", "coredns", "Corefile", ".:53 {\n}\n", ""),
    api.ChangeFile("worker-1", "/etc/default/kubelet", sed="s/a/b/"),
    api.ChangeObject("control-plane-1", "kube-system", "configmap/coredns", "s/a/b/", "deployment/coredns"),
    api.Cordon("worker-1"),
    api.DisableUnit("worker-1", "kubelet"),
    api.Drain("worker-1"),
    api.DropForward(("worker-1", "worker-2")),
    api.EngineOff(("worker-1", "worker-2")),
    api.EtcdSnapshot("control-plane-1"),
    api.FillDisk("worker-1"),
    api.FillMemory("worker-1"),
    api.FreezePod("worker-1", "kube-system", "coredns-1"),
    api.JoinToken("worker-1"),
    api.KernelPanic("worker-1"),
    api.KillNode("worker-1"),
    api.KillPod("worker-1", "kube-system", "coredns-1", "coredns"),
    api.KillProcess("control-plane-1", "etcd"),
    api.LoseMember("control-plane-1"),
    api.LoseQuorum("control-plane-1", ("control-plane-2", "control-plane-3")),
    api.ManageAddOns(PLANES, FILES, "kind: List\n"),
    api.Objects("kind: List\n"),
    api.PacketLoss("worker-1", 20),
    api.Partition("worker-1", ("worker-2",)),
    api.PauseNode("worker-1"),
    api.PowerCut("worker-1"),
    api.PowerOff((("worker-1", "worker-2"), ("load-balancer",))),
    api.PutFolder("worker-1", "/etc/kubernetes/kubedrill-a", FILES),
    api.Reconfigure("control-plane-1", "kube-apiserver", "", "load-balancer"),
    api.RemoveStaticPod("control-plane-1", "etcd"),
    api.RenewCertificates("control-plane-1", "", "load-balancer"),
    api.RestoreSnapshot("control-plane-1", ("control-plane-2",), bump=False),
    api.Scale("kube-system", "coredns", 2, 3),
    api.Script("worker-1", "touch /a", "rm -f /a", "test ! -e /a"),
    api.SelfHosted(PLANES, "load-balancer"),
    api.ServiceDown("shop/cart", ("worker-1", "worker-2"), CART),
    api.ShortKubeletCertificate("worker-1"),
    api.SilenceConnections(PLANES),
    api.SilenceHollowNodes(("hollow-1", "hollow-2")),
    api.SkewClock("worker-1", 60),
    api.SlowNetwork(("worker-1",), ("worker-2", "control-plane-1"), 100, 10),
    api.SlowService("shop/cart", 100, 0, ("worker-1", "worker-2"), ("10.96.0.9",), ((30080, "tcp"),)),
    api.StaticPod("worker-1", "by-file", "kind: Pod\n", "drill"),
    api.StopNode("worker-1"),
    api.StopUnit("worker-1", "kubelet"),
    api.Taint("worker-1", "drill=yes:NoSchedule"),
    api.VisitingImage(("worker-1", "worker-2"), "registry.local/a:1"),
    api.VisitingRegistry("worker-1", ("one", "two"), ("worker-1", "worker-2"), "registry.local"),
)
each = pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: type(fault).__name__)


def test_no_fault_is_missing_here() -> None:
    found = {name for name in api.__all__ if hasattr(getattr(api, name), "ways")}
    assert {type(fault).__name__ for fault in FAULTS} == found - {"Fault", "LeftOut", "OnNode"}


@each
def test_its_plans(world: World, fault: Fault) -> None:
    plans = fault.plans(world.cluster, "0badcafe")
    assert world.provider.events == [], "a plan changes nothing"
    assert fault.subject in str(fault)
    for plan in plans:
        assert plan.before
        assert plan.healed
        assert {need for _, need in plan.needs} <= set(TRIALS)
        entry = world.journal.entry("0badcafe", str(fault), plan.means, plan.undo, plan.healed)
        assert Entry.from_json(entry.to_json()) == entry


@each
def test_a_run_that_is_killed_at_any_command(world: World, fault: Fault, no_heal: None, tmp_path: Path) -> None:
    for point in count():
        place = World(tmp_path / str(point))
        place.dies_at(point)
        try:
            with inject(fault, place.cluster, place.journal):
                pass
            done = True
        except Killed:
            done = False
        place.mended()
        (entries, _), before = place.later().read(), len(place.lines())
        heal(place.cluster, place.journal)
        assert place.journal.is_empty()
        assert not place.broken
        assert {node.state() for node in place.cluster.nodes} == {"running"}
        ran = " | ".join(place.lines()[before:])
        assert all(" ".join(one.argv) in ran for entry in entries for one in entry.undo if isinstance(one, Command))
        if done:
            assert entries
            break
