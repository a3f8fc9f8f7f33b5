"""What a drill gets of its cluster: nodes, targets, kubectl, and objects that are applied."""

from typing import Any, cast

import lab_world
import pytest
import yaml
from lab_world import Make, World

from kubedrill.cluster.kube.diagnosis import refusals
from kubedrill.drill.faults.model import Target
from kubedrill.drill.run import workload
from kubedrill.drill.run.lab import names
from kubedrill.system.errors import CommandFailed, NotFound
from kubedrill.system.shell import Result

make, world = lab_world.make, lab_world.world  # fixtures


class TestCluster:
    def test_targets_are_recorded(self, world: World) -> None:
        leader = Target("lab-control-plane-1", "etcd leader", "etcdctl says so")
        assert world.lab.target(leader) is leader
        world.lab.target(Target("lab-worker-1", "runs a pod"))
        assert world.lab.record.targets == {
            "lab-control-plane-1": "etcd leader (etcdctl says so)",
            "lab-worker-1": "runs a pod",
        }
        assert "lab-control-plane-1: etcd leader (etcdctl says so)" in world.messages
        assert "lab-worker-1: runs a pod" in world.messages

    def test_facts_are_texts(self, world: World) -> None:
        world.lab.fact("replaced after", 3.5)
        assert world.lab.record.facts == {"replaced after": "3.5"}

    def test_nodes(self, make: Make) -> None:
        lab = make(control_planes=3, workers=1).lab
        assert names(lab.control_planes()) == [f"lab-control-plane-{n}" for n in (1, 2, 3)]
        assert names(lab.workers()) == ["lab-worker-1"]
        assert lab.node("worker-1").name == "lab-worker-1"

    def test_kubectl_runs_on_a_control_plane_that_runs(self, make: Make) -> None:
        world = make(control_planes=3)
        world.lab.kubectl("get", "nodes")
        world.provider.node("lab-control-plane-1").kill()
        world.lab.kubectl("get", "pods")
        assert world.lines("kubectl") == [
            "lab-control-plane-1: kubectl get nodes",
            "lab-control-plane-2: kubectl get pods",
        ]
        for number in (2, 3):
            world.provider.node(f"lab-control-plane-{number}").kill()
        with pytest.raises(NotFound, match="no control plane is running"):
            world.lab.kubectl("get", "pods")

    def test_a_status(self, world: World) -> None:
        world.broken = lambda call: Result(1, "", "no such pod") if "exec" in call.line else None
        with pytest.raises(CommandFailed, match="no such pod"):
            world.lab.in_pod("hello-1", "true")
        assert world.lab.in_pod("hello-1", "true", check=False).status == 1
        assert world.lines("exec")[-1].endswith(
            f"exec --namespace {workload.NAMESPACE} hello-1 -- sh -c true"
        )

    @pytest.mark.parametrize(
        "message",
        [
            "Unable to connect to the server: unexpected EOF",
            "etcdserver: request timed out",
            (
                "Error from server (Forbidden): nodes is forbidden: "
                'User "kubernetes-admin" cannot list resource "nodes"'
            ),
        ],
    )
    def test_an_order_is_given_again_where_the_api_did_not_answer(
        self, world: World, message: str
    ) -> None:
        answers = [Result(1, "", message), Result(1, "", message), Result(0, "labeled", "")]
        world.broken = lambda call: answers.pop(0) if "label" in call.line else None
        assert (
            world.lab.kubectl_retrying("label", "node", "x", "a=", "--overwrite").stdout
            == "labeled"
        )
        assert not answers

    @pytest.mark.parametrize(
        "why", ["exceeded quota: few", 'User "robot" cannot patch resource "nodes"']
    )
    def test_an_order_that_is_refused_is_not_given_again(self, world: World, why: str) -> None:
        answers = [Result(1, "", f"Error from server (Forbidden): {why}")]
        world.broken = lambda call: answers.pop(0) if "label" in call.line else None
        with pytest.raises(CommandFailed, match="Forbidden"):
            world.lab.kubectl_retrying("label", "node", "x", "a=")

    def test_apply(self, world: World) -> None:
        world.lab.apply(workload.service("hello"))
        call = world.provider.node("lab-control-plane-1").calls[-1]
        assert call.line == "kubectl apply -f -"
        assert call.stdin is not None
        assert [line for line in call.stdin.splitlines() if line.startswith("kind:")] == [
            "kind: Namespace",
            "kind: Service",
        ]

    def test_an_object_without_a_namespace_goes_into_that_of_the_drill(self, world: World) -> None:
        world.lab.apply(
            {"kind": "ConfigMap", "metadata": {"name": "a"}},
            {"kind": "ConfigMap", "metadata": {"name": "b", "namespace": "shop"}},
        )
        manifest = world.provider.node("lab-control-plane-1").calls[-1].stdin or ""
        _, *objects = yaml.safe_load_all(manifest)
        assert [item["metadata"].get("namespace") for item in objects] == ["drill", "shop"]

    def test_a_port_that_a_user_has_taken_is_left_to_the_user(self, world: World) -> None:
        answers = [
            Result(
                1,
                "",
                'The Service "hello" is invalid: Invalid value: 30080: ' + refusals.PORT_TAKEN,
            )
        ]
        world.broken = lambda call: answers.pop() if answers else None
        mine = {"metadata": {"name": "hello"}, "spec": {"ports": [{"nodePort": 31234}]}}
        world.api.objects["/api/v1/namespaces/drill/services"] = [mine]
        world.lab.apply(
            workload.deployment("hello", 1), workload.service("hello", workload.NODE_PORT)
        )
        applied = [call.stdin or "" for call in world.provider.node("lab-control-plane-1").calls]
        assert ["nodePort: 30080" in text for text in applied] == [True, False]
        assert "type: NodePort" in applied[1]
        assert (world.lab.node_port("hello"), world.lab.node_port("other")) == (31234, None)
        assert world.lab.monitor.node_port == 31234

    def test_pods_are_those_of_the_drill(self, world: World) -> None:
        assert world.lab.pods("hello") == ()
        assert cast(Any, world.lab.api).asked == [("drill", "app=hello")]
        assert cast(Any, world.lab.api).timeout == 2
