"""A cluster that grows and shrinks: what is refused, in which order things happen,
and what is kept with it.
"""

import json

import pytest
import scaling_world
import yaml
from fake_node import Call, FakeNode
from scaling_world import CONFIGURATION, World

from kubedrill.cluster.config.node_kinds import NodeKind
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.access import kubeconfig
from kubedrill.cluster.kube.components import loadbalancer
from kubedrill.cluster.kubeadm import join_phases
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.nodes import record
from kubedrill.cluster.operate import up
from kubedrill.cluster.operate.membership import endpoint
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

world = scaling_world.world  # a fixture


class TestWorkers:
    def test_one_more(self, world: World) -> None:
        world.up(workers=1)
        there = world.add()
        assert [node.name for node in there.nodes] == [
            "lab-control-plane-1",
            "lab-worker-1",
            "lab-worker-2",
        ]
        assert there.spec.workers == world.there.spec.workers == 2
        steps = ["kubeadm token create", "create lab-worker-2", "lab-worker-2 kubeadm join"]
        assert sorted(world.order(*steps)) == sorted(steps), "with a token of its own"
        assert world.order("kubeadm init", "certs apiserver") == []

    def test_one_that_fails_is_added_again(self, world: World) -> None:
        world.up(workers=1)
        world.fails = "kubeadm join"
        with pytest.raises(KubedrillError, match="it broke"):
            world.add()
        world.fails = ""
        up.up(world.place, ClusterSpec(workers=2), Console())
        assert world.there.spec.workers == 2
        assert "lab-worker-2" in world.kubernetes.registered

    @pytest.mark.parametrize("control_plane", [False, True])
    def test_adding_it_again_finishes_it_and_adds_no_other(
        self, world: World, control_plane: bool
    ) -> None:
        world.up(workers=1)
        world.fails = "kubeadm join"
        with pytest.raises(KubedrillError, match="it broke"):
            world.add(control_plane=control_plane)
        world.fails = ""
        there = world.add(control_plane=control_plane)
        assert (there.spec.control_planes, there.spec.workers) == (
            (2, 1) if control_plane else (1, 2)
        )
        assert len(there.nodes) == there.spec.count_nodes()
        assert {node.name for node in there.nodes} - {
            "lab-load-balancer"
        } == world.kubernetes.registered

    def test_one_whose_join_was_cut_off_can_go_again(self, world: World) -> None:
        world.up(workers=1)
        world.fails = "kubeadm join"
        with pytest.raises(KubedrillError, match="it broke"):
            world.add()
        world.fails = ""
        left = world.remove("worker-2")
        assert left.spec.workers == 1
        assert world.order("kubectl drain") == []

    @pytest.mark.parametrize(
        "step", ["kubectl delete pods", "rollout status", "kubectl delete node"]
    )
    def test_a_removal_that_was_cut_off_goes_on(self, world: World, step: str) -> None:
        world.up(workers=1)
        before = world.metadata()
        world.add(control_plane=True)
        world.fails = step
        with pytest.raises(KubedrillError):
            world.remove("control-plane-2")
        assert world.there.spec.control_planes == 2
        world.fails = ""
        left = world.remove("control-plane-2")
        assert [node.name for node in left.nodes] == ["lab-control-plane-1", "lab-worker-1"]
        assert {**world.metadata(), "spec": ""} == {**before, "spec": ""}
        assert left.server in (kubeconfig.path()).read_text()

    def test_one_that_was_cut_off_at_the_kubeconfig_goes_on(
        self, world: World, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def refused(*_: object) -> None:
            raise KubedrillError("it is locked")

        world.up(workers=1)
        world.add(control_plane=True)
        with monkeypatch.context() as patch:
            patch.setattr(kubeconfig, "merge_into", refused)
            with pytest.raises(KubedrillError, match="it is locked"):
                world.remove("control-plane-2")
        left = world.remove("control-plane-2")
        assert left.spec.control_planes == 1
        assert kubeconfig.read_server_url(kubeconfig.path(), "lab") == left.server

    def test_one_less(self, world: World) -> None:
        world.up(workers=2)
        left = world.remove("worker-2")
        assert [node.name for node in left.nodes] == ["lab-control-plane-1", "lab-worker-1"]
        assert left.spec.workers == 1
        steps = [
            "--force --timeout=120s",
            "kubectl delete node lab-worker-2",
            "remove lab-worker-2",
            "--field-selector=spec.nodeName=lab-worker-2 --force",
        ]
        assert world.order(*steps) == steps

    def test_one_that_cannot_be_drained_stays(self, world: World) -> None:
        world.up(workers=2)
        world.fails = "kubectl drain"
        with pytest.raises(KubedrillError, match="it broke"):
            world.remove("worker-2")
        assert world.there.spec.workers == 2
        assert world.provider.node("lab-worker-2").state() == "running"

    def test_one_that_is_dead_is_not_drained(self, world: World) -> None:
        world.up(workers=2)
        world.provider.node("lab-worker-2").kill()
        world.remove("worker-2")
        assert world.order("kubectl drain") == []


class TestControlPlanes:
    def test_from_one_to_three_and_back(self, world: World) -> None:
        world.up(workers=1)
        before = world.metadata()
        second = world.add(control_plane=True)
        assert second.spec.control_planes == 2
        assert second.api_port != int(before["api-port"])
        assert world.provider.node("lab-load-balancer").spec.publish == {
            (6443, "tcp"): second.api_port
        }
        assert world.behind() == ["lab-control-plane-1", "lab-control-plane-2"]
        steps = [
            "create lab-load-balancer",
            "certs apiserver",
            "upload-config",
            "curl --silent --show-error",
            "kubelet.conf && systemctl restart",
            "create lab-control-plane-2",
            f"lab-control-plane-2 {' '.join(join_phases.ETCD_PHASE)}",
        ]
        assert world.order(*steps) == steps, "whoever joins finds the endpoint that stays"
        assert second.server in (kubeconfig.path()).read_text()

        third = world.add(control_plane=True)
        assert world.behind() == [f"lab-control-plane-{number}" for number in (1, 2, 3)]
        assert third.api_port == second.api_port
        world.provider.events.clear()
        world.remove("control-plane-3")
        assert world.behind() == ["lab-control-plane-1", "lab-control-plane-2"]
        steps = [
            "--force --timeout=120s",
            f"write lab-load-balancer {loadbalancer.CONFIG_PATH}",
            "kube-apiserver.yaml",
            "member remove",
            "kubectl delete node",
            "remove lab-control-plane-3",
        ]
        assert world.order(*steps) == steps
        world.provider.events.clear()
        balanced: list[list[str]] = []
        last = world.remove("control-plane-2", lambda: balanced.append(world.behind()))
        assert balanced == [["lab-control-plane-1"]], (
            "it serves until it goes, and sends nobody to one that is gone"
        )
        steps = [
            f"write lab-load-balancer {loadbalancer.CONFIG_PATH}",
            "manifests/kube-apiserver.yaml",
        ]
        assert world.order(*steps) == steps, (
            "who leaves is out of the load balancer before its API server ends"
        )
        steps = [
            "rollout restart daemonset kube-proxy",
            "remove lab-control-plane-2",
            "--field-selector=spec.nodeName=lab-control-plane-2 --force",
            "rollout status daemonset kube-proxy",
            "rollout status daemonset kube-flannel-ds",
            "remove lab-load-balancer",
        ]
        assert world.order(*steps) == steps, (
            "nobody goes through the load balancer any more when it ends"
        )
        assert [node.name for node in last.nodes] == ["lab-control-plane-1", "lab-worker-1"]
        assert {**world.metadata(), "spec": ""} == {**before, "spec": ""}
        assert last.spec == ClusterSpec(workers=1)
        assert last.server in (kubeconfig.path()).read_text()

    def test_a_network_plugin_of_the_users_is_left_alone(self, world: World) -> None:
        world.kubernetes.plugin = False
        world.up(workers=1, network="none")
        assert world.add(control_plane=True).spec.control_planes == 2
        assert world.remove("control-plane-2").spec.control_planes == 1
        assert world.order(
            "restart daemonset kube-proxy", "status daemonset kube-proxy", "flannel"
        ) == [
            "restart daemonset kube-proxy",
            "restart daemonset kube-proxy",
            "status daemonset kube-proxy",
        ]

    @pytest.mark.parametrize("lost", ["remove", "kill"])
    def test_a_dead_second_one_of_two_can_go(self, world: World, lost: str) -> None:
        """Without it etcd has no majority, so the member that is left forms a new cluster first."""
        world.up(workers=1)
        world.add(control_plane=True)
        world.provider.events.clear()
        getattr(world.provider.node("lab-control-plane-2"), lost)()
        world.majority = False
        left = world.remove("control-plane-2")
        steps = [
            "stop_etcd",
            "6443/readyz",
            "upload-config",
            "member remove",
            "kubectl delete node lab-control-plane-2",
        ]
        assert list(dict.fromkeys(world.order(*steps))) == steps
        assert [node.name for node in left.nodes] == ["lab-control-plane-1", "lab-worker-1"]

    def test_where_etcd_serves_it_is_left_alone(self, world: World) -> None:
        """The member was removed before, by a run that was cut off; or the second one is alive."""
        world.up(workers=1)
        world.add(control_plane=True)
        world.provider.node("lab-control-plane-2").kill()
        world.provider.events.clear()
        world.remove("control-plane-2")
        assert world.order("change normal") == []

    def test_a_dead_one_of_three_leaves_a_majority(self, world: World) -> None:
        world.up(control_planes=3, workers=1)
        world.provider.node("lab-control-plane-3").remove()
        world.provider.events.clear()
        assert world.remove("control-plane-3").spec.control_planes == 2
        assert world.order("--force-new-cluster") == []

    @pytest.mark.parametrize("gone", ["lab-control-plane-1", "lab-control-plane-2"])
    def test_none_goes_while_another_is_lost(self, world: World, gone: str) -> None:
        """With it the majority of etcd would go."""
        world.up(control_planes=3, workers=1)
        world.provider.node(gone).remove()
        world.provider.events.clear()
        with pytest.raises(
            KubedrillError,
            match=rf"nothing was changed(.|\n)*missing: {gone}(.|\n)*kubedrill up",
        ):
            world.remove("control-plane-3")
        assert world.provider.events == []

    def test_two_are_reported_to_bear_the_loss_of_none(
        self, world: World, capsys: pytest.CaptureFixture[str]
    ) -> None:
        world.up(workers=1)
        capsys.readouterr()
        world.add(control_plane=True)
        assert capsys.readouterr().out.count("etcd tolerates no failure") == 1
        world.add(control_plane=True)
        assert "tolerates no failure" not in capsys.readouterr().out

    def test_nobody_is_sent_to_one_that_does_not_run_yet(self, world: World) -> None:
        """HAProxy takes it for a good one for a second,
        and then closes the connections that it sent there.
        """
        world.up(workers=0)
        world.reloading = 2
        closed = list[str]()

        def script(node: FakeNode, call: Call) -> Result | None:
            if call.argv[:2] == ("systemctl", "reload-or-restart"):
                text = node.text(loadbalancer.CONFIG_PATH)
                closed.extend(
                    line.split()[1] for line in text.splitlines() if line.endswith(" disabled")
                )
            return world.answer(node, call)

        world.kubernetes.answers = script
        world.add(control_plane=True)
        admit = "control-planes/lab-control-plane-2 health down"
        steps = ["reload-or-restart haproxy", admit, "create lab-control-plane-2"]
        first, *others = world.order(*steps)
        assert first == steps[0], "of the load balancer that knows the first control plane alone"
        assert others == [steps[0], admit, admit, admit, steps[2]], (
            "asked again until it is the new process that responds"
        )
        assert closed == ["lab-control-plane-2"]
        balancer = world.provider.node("lab-load-balancer")
        assert "disabled" not in balancer.text(loadbalancer.CONFIG_PATH), (
            "where it starts again it asks its checks"
        )
        world.provider.events.clear()
        world.add(control_plane=True)
        assert world.order("control-plane-1 health down", "control-plane-2 health down") == []
        assert world.order("control-plane-3 health down") != []
        world.provider.events.clear()
        world.remove("control-plane-3")
        assert world.order("health down") == []

    def test_of_vms_the_address_changes_and_the_port_does_not(
        self, world: World, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr("kubedrill.cluster.config.spec.KINDS", {"docker": NodeKind("VMs")})
        world.up(workers=1)
        before = world.metadata()
        assert (before["api-host"], before["api-port"]) == ("172.28.0.11", "6443")
        second = world.add(control_plane=True)
        balancer = world.provider.node("lab-load-balancer")
        assert second.server == f"https://{balancer.address}:6443"
        assert balancer.spec.publish == {}
        assert second.server in (kubeconfig.path()).read_text()
        third = world.add(control_plane=True)
        assert third.server == second.server
        world.remove("control-plane-3")
        last = world.remove("control-plane-2")
        assert last.server == "https://172.28.0.11:6443"
        assert last.server in (kubeconfig.path()).read_text()
        assert {**world.metadata(), "spec": ""} == {**before, "spec": ""}

    def test_one_that_was_cut_off_goes_on_with_the_same_balancer(self, world: World) -> None:
        world.up(workers=1)
        first_port = world.metadata()["api-port"]
        world.fails = "upload-config"
        with pytest.raises(KubedrillError, match="it broke"):
            world.add(control_plane=True)
        assert world.there.spec.control_planes == 1
        balancer = world.provider.node("lab-load-balancer")
        world.fails = ""
        second = world.add(control_plane=True)
        assert world.provider.node("lab-load-balancer") is balancer
        assert balancer.spec.publish == {(6443, "tcp"): second.api_port}
        assert world.metadata()[record.FIRST_PORT] == first_port

    def test_even_counts_are_only_for_clusters_that_are_there(self) -> None:
        data = json.loads(ClusterSpec().to_json())
        assert ClusterSpec.from_json(json.dumps({**data, "controlPlanes": 2})).control_planes == 2
        with pytest.raises(InvalidSpec):
            ClusterSpec.from_json(json.dumps({**data, "controlPlanes": 6}))
        with pytest.raises(InvalidSpec):
            load(None, {"control_planes": 2})


def test_kubeadm_s_configuration_with_another_endpoint() -> None:
    changed = yaml.safe_load(endpoint.with_endpoint(CONFIGURATION, "172.28.0.2"))
    assert changed["controlPlaneEndpoint"] == "172.28.0.2:6443"
    assert changed["apiServer"]["certSANs"] == [
        "127.0.0.1",
        "172.28.0.11",
        "172.28.0.2",
        "localhost",
    ]
    assert changed["apiServer"]["extraArgs"] == [{"name": "v", "value": "4"}]
    again = endpoint.with_endpoint(yaml.safe_dump(changed), "172.28.0.2")
    assert yaml.safe_load(again) == changed


@pytest.mark.parametrize(("is_missing", "command"), [(False, "start"), (True, "up")])
def test_a_dead_node_that_cannot_be_removed_is_brought_back(
    world: World, is_missing: bool, command: str
) -> None:
    world.up(controlPlanes=3, workers=1)
    world.provider.node("lab-control-plane-2").kill()
    if is_missing:
        world.provider.node("lab-control-plane-2").remove()
    with pytest.raises(InvalidSpec, match="not the last") as caught:
        world.remove("control-plane-2")
    (advice,) = caught.value.todo
    assert advice.endswith(f"bring it back: kubedrill {command}")
