"""A twin that the firewall cannot confine is created only with `--reach all`."""

import json
from pathlib import Path
from typing import Any

import cluster_world
import pytest
from cluster_world import World
from fake_kubernetes import OK, FakeApi
from fake_node import Call, FakeNode

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.manifests.sources.files import ManifestFile
from kubedrill.cluster.operate.network_plugin.sources import PluginSource
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.fitting import new_cluster
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.shell import Result

world = cluster_world.world  # a fixture

TWIN = {"imported": {"like": "production"}}


class QuietPluginApi(FakeApi):
    def plugin(self) -> None:
        """Report no workload that is not ready."""


def make_object(kind: str, name: str, spec: dict[str, Any]) -> dict[str, Any]:
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def make_agent(name: str, **variables: str) -> dict[str, Any]:
    env = [{"name": key, "value": value} for key, value in variables.items()]
    pod = {
        "containers": [{"name": "agent", "env": env}],
        "volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}],
    }
    return make_object("DaemonSet", name, {"template": {"spec": pod}})


def make_installation(dataplane: str) -> dict[str, Any]:
    return make_object("Installation", "default", {"calicoNetwork": {"linuxDataplane": dataplane}})


def make_twin(directory: Path, objects: list[dict[str, Any]], **settings: Any) -> ClusterSpec:
    file = directory / "plugin.yaml"
    file.write_text("\n---\n".join(map(json.dumps, objects)))
    return spec_loader.load(None, {**TWIN, "network": {"manifests": str(file)}, **settings})


def show_device(world: World, device: str) -> None:
    def respond(_: FakeNode, call: Call) -> Result | None:
        if call.line == "ls /sys/class/net":
            return Result(0, f"eth0 {device}", "")
        if "--server-side" in call.argv:  # the plugin is installed, in the place of flannel
            world.kubernetes.flannel.set()
            world.kubernetes.plugin = True
            return OK
        return OK if "kubedrill-firewall" in call.line else None

    world.kubernetes.answers = respond
    world.kubernetes.plugin = False


CALICO = make_agent("calico-node", FELIX_BPFENABLED="false")


@pytest.mark.parametrize(
    ("objects", "plugin"),
    [
        ([make_agent("cilium")], "Cilium"),
        ([make_agent("calico-node", FELIX_BPFENABLED="true")], "Calico"),
        ([CALICO, make_installation("BPF")], "Calico"),
        ([CALICO, make_object("FelixConfiguration", "default", {"bpfEnabled": True})], "Calico"),
    ],
)
def test_a_plugin_with_ebpf_is_refused_before_anything_is_made(
    world: World, tmp_path: Path, objects: list[dict[str, Any]], plugin: str
) -> None:
    twin = make_twin(tmp_path, objects)
    refusal = f"(?s)the twin could reach any server, since {plugin}.*--reach all"
    with pytest.raises(InvalidSpec, match=refusal):
        world.up(twin)
    with dry_run.enabled(), pytest.raises(InvalidSpec, match=refusal):
        world.up(twin)
    assert world.provider.events == []

    with dry_run.enabled(), pytest.raises(dry_run.Stopped):
        world.up(make_twin(tmp_path, objects, reach="all"))


def test_a_plugin_without_ebpf_needs_no_flag(tmp_path: Path) -> None:
    twin = make_twin(tmp_path, [CALICO, make_installation("Iptables")])
    assert PluginSource(twin.network).check(twin) == []


def test_a_new_twin_is_removed_if_only_its_nodes_show_ebpf(world: World, tmp_path: Path) -> None:
    show_device(world, "bpfin.cali")
    world.api = QuietPluginApi(world.kubernetes, world.provider)
    with pytest.raises(InvalidSpec, match="the twin could reach any server, since Calico"):
        world.up(make_twin(tmp_path, [CALICO]))
    assert (world.provider.clusters(), world.contexts()) == ([], [])


def test_a_twin_of_vms_is_refused_before_anything_is_made(world: World) -> None:
    with pytest.raises(InvalidSpec, match="the twin could reach any server, since nodes that are"):
        world.up(spec_loader.load(None, {**TWIN, "provider": "vagrant"}))
    assert world.provider.events == []


def test_a_night_plans_a_twin_of_vms_only_with_everything_opened() -> None:
    drill = Scenario("mine", "", "", lambda _: None, {**TWIN, "provider": "vagrant"})
    with pytest.raises(InvalidSpec, match="VMs have no firewall"):
        new_cluster.predict(drill, [], None, [])
    assert new_cluster.predict(drill, [], None, ["reach=all"]).reach == ("all",)


class TestExistingTwinWithCilium:
    @pytest.fixture(autouse=True)
    def nodes(self, world: World) -> None:
        show_device(world, "cilium_host")

    def load(self, **settings: Any) -> ClusterSpec:
        return spec_loader.load(None, {**TWIN, "network": "none", **settings})

    def test_it_is_repaired_but_takes_no_application(self, world: World) -> None:
        world.up(self.load())
        assert world.up(self.load()).spec.has_firewall
        manifest = ManifestFile("shop.yaml", json.dumps(make_agent("shop")))
        with pytest.raises(InvalidSpec, match="your application could reach any server"):
            world.up(self.load(), manifests=[manifest])

    def test_it_gets_no_firewall_that_would_not_hold(self, world: World) -> None:
        world.up(self.load(reach="all"))
        with pytest.raises(InvalidSpec, match="Cilium can forward"):
            world.up(self.load(reach="192.0.2.7"))
        assert world.lab.attach("lab").spec.reach == ("all",)
