"""A lab that breaks nodes of a foreign cluster:
which faults it makes of those that a drill asks for.
"""

import json
from collections.abc import Callable
from pathlib import Path
from typing import cast

import pytest
import yaml
from foreign_nodes import node
from lab_world import FakeMonitor
from remote_world import FakeLogin, foreign

from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.run import workload
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.production.shared.drills.remote_lab import RemoteLab
from kubedrill.production.shared.node import RemoteNode
from kubedrill.production.shared.switch import SelfHealing
from kubedrill.system.errors import KubedrillError
from kubedrill.system.shell import Result

EKS = [node(f"ip-10-0-0-{number}", kubelet="v1.35.4-eks-1") for number in (1, 2)]
Make = Callable[[list[Object]], RemoteLab]


@pytest.fixture
def make(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Make:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    def made(nodes: list[Object]) -> RemoteLab:
        login = FakeLogin(
            lambda line: (
                Result(0, json.dumps({"items": nodes}), "") if "get nodes" in line else None
            )
        )
        monitor, narrator = cast(Monitor, FakeMonitor()), Narrator(lambda: 0.0, lambda _: None)
        return RemoteLab(
            foreign(login, on_nodes=True), monitor, Journal.of("shop"), narrator, lambda: 0.0
        )

    return made


def test_only_nodes_that_can_bear_a_fault_are_offered(make: Make) -> None:
    fargate = node("ip-10-0-0-1", labels={"eks.amazonaws.com/compute-type": "fargate"})
    there = make([fargate, EKS[1], node("ip-10-0-0-3", kubelet="v1.35.4-eks-1")])
    assert [one.name for one in there.workers()] == ["ip-10-0-0-2"]
    assert isinstance(there.workers()[0], RemoteNode)
    with pytest.raises(KubedrillError, match="Fargate admits no privileged pods"):
        there.fault_nodes.node("ip-10-0-0-1").run(["true"])


def test_pods_prefer_nodes_that_can_bear_a_fault(make: Make) -> None:
    """A drill that breaks the node under a pod finds one, though the servers of k3s take pods,
    too.
    """

    def preferred(nodes: list[Object]) -> list[str]:
        there = make(nodes)
        there.apply(workload.deployment("hello", 2))
        (made,) = yaml.safe_load_all(cast(FakeLogin, there._foreign.login).given("apply -f -"))
        pod = made["spec"]["template"]["spec"]
        terms = pod.get("affinity", {}).get("nodeAffinity", {})
        return [
            one["preference"]["matchFields"][0]["values"][0]
            for one in terms.get("preferredDuringSchedulingIgnoredDuringExecution", [])
        ]

    server = node(
        "ip-10-0-0-1",
        labels={"node-role.kubernetes.io/control-plane": "true"},
        kubelet="v1.35.1+k3s1",
    )
    agents = [node(f"ip-10-0-0-{number}", kubelet="v1.35.1+k3s1") for number in (2, 3)]
    assert preferred([server, *agents]) == ["ip-10-0-0-2"], (
        "the fake cluster has only these two nodes"
    )
    assert preferred(EKS) == []


def test_each_undo_is_armed_on_its_node(make: Make) -> None:
    assert isinstance(make(EKS)._journal, SelfHealing)
