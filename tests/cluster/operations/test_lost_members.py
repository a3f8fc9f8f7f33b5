"""A cluster that grows, and loses members of etcd: the second of two for good,
and each of three.
"""

import pytest
from members import etcdctl, lose_and_replace
from workload import kubectl

from kubedrill.cluster.operate import cluster
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.cluster.operate.health import status
from kubedrill.cluster.operate.membership import scaling
from kubedrill.drill.faults.control_plane.etcd import LoseMember
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.injection import inject
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 1}


def test_a_lost_second_control_plane_can_go(
    lab: Cluster, place: Platform, console: Console
) -> None:
    two = scaling.add(place, lab, console, control_plane=True)
    with (
        pytest.raises(FaultRefused, match="no quorum"),
        inject(LoseMember("control-plane-2"), two, Journal.of(lab.spec.name)),
    ):
        pass
    kubectl(two, "create", "configmap", "from-before", "--from-literal=a=b")
    two.node("control-plane-2").remove()
    with pytest.raises(KubedrillError):
        kubectl(two, "get", "configmap", "from-before")
    left = scaling.remove(
        place.provider, cluster.attach(place.provider, lab.spec.name), "control-plane-2", console
    )
    assert status.cluster_status(left).healthy
    assert (
        kubectl(left, "get", "configmap", "from-before", "-o", "jsonpath={.data.a}").stdout == "b"
    )
    first = left.node("control-plane-1")
    assert len(etcdctl(first, "member list").splitlines()) == 1
    assert first.run(["ls", "/var/lib/etcd"]).stdout.split() == ["member"]
    assert (
        "--force-new-cluster"
        not in first.run(["cat", "/etc/kubernetes/manifests/etcd.yaml"]).stdout
    )


def test_each_member_of_a_cluster_that_grew_is_replaced(
    lab: Cluster, place: Platform, console: Console
) -> None:
    three = cluster.attach(place.provider, lab.spec.name)
    while three.spec.control_planes < 3:
        three = scaling.add(place, three, console, control_plane=True)
    for number in (1, 2, 3):
        lose_and_replace(three, f"control-plane-{number}")
