"""Containers and VMs side by side."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import cast

import pytest
from fake_provider import FakeProvider

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host.vms import libvirtd, vm_drivers
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.nodes.base import NetworkSpec, NodeSpec, Provider
from kubedrill.cluster.nodes.combined import KIND, AllProviders
from kubedrill.cluster.nodes.kubernetes.host_cluster import HostCluster
from kubedrill.cluster.nodes.kubernetes.provider import KubernetesProvider
from kubedrill.cluster.nodes.vagrant.provider import VagrantProvider
from kubedrill.system.errors import KubedrillError
from kubedrill.system.paths import repository


@dataclass
class World:
    """Two providers, and both as one."""

    containers: FakeProvider = field(default_factory=FakeProvider)
    machines: FakeProvider = field(default_factory=lambda: FakeProvider(slow=17))

    @property
    def places(self) -> AllProviders:
        return AllProviders(self.containers, self.machines)


@pytest.fixture
def world() -> World:
    made = World()
    made.places.create_network("lab", NetworkSpec("172.28.1.0/24", {}))
    made.places.create_network("vms", NetworkSpec("172.28.2.0/24", {KIND: "vagrant"}))
    return made


class TestSettings:
    """What providers store with new clusters: released versions read it."""

    @pytest.fixture
    def places(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AllProviders:
        monkeypatch.setattr(HostCluster, "choose_node_port", lambda _: ("192.0.2.7", 31234))
        monkeypatch.setattr(vm_drivers, "has_virtualbox", lambda: True)
        monkeypatch.setattr(vm_drivers, "can_use_libvirt", lambda: True)
        pods = KubernetesProvider(
            home=tmp_path / "pods", files=lambda: [Path("/home/user/.kube/config")]
        )
        return AllProviders(FakeProvider(), VagrantProvider(home=tmp_path / "vms"), pods)

    def test_as_released_versions_stored_them(self, places: AllProviders) -> None:
        stored = json.loads((repository() / "tests/data/stored-clusters.json").read_text())
        for which, image in (("VMs", ""), ("pods", "registry.example/node:x"), ("1+2", "")):
            before = stored[f"f72cc32: {which}"]
            settings = dict(places.settings(ClusterSpec.from_metadata(before), image))
            ours = ("provider", "vm-driver", "host-cluster", "api-proxy")
            if which == "pods":  # the proxy had no TLS then
                assert settings.pop("tls-proxy") == "tls://192.0.2.7:31234"
                before["api-proxy"] = settings["api-proxy"]
            assert settings == {key: before[key] for key in ours if key in before}

    @pytest.mark.parametrize(("driver", "asked"), [("auto", 1), ("kvm", 1), ("virtualbox", 0)])
    def test_vms_need_libvirt_unless_virtualbox_runs_them(
        self, places: AllProviders, monkeypatch: pytest.MonkeyPatch, driver: str, asked: int
    ) -> None:
        checks: list[str] = []
        monkeypatch.setattr(libvirtd, "responds", lambda: checks.append("libvirt") is None)
        places.check_for(load(None, {"provider": "vagrant", "vm": {"driver": driver}}))
        places.check_for(ClusterSpec())
        assert len(checks) == asked


def test_what_runs_in_pods_comes_before_its_host(world: World) -> None:
    """`down --all` removes clusters in this order, and a lab cannot be removed without its host."""
    pods = FakeProvider()
    pods.create_network("lab", NetworkSpec("172.28.9.0/24", {}))
    world.containers.create_network("host", NetworkSpec("172.28.8.0/24", {}))
    assert AllProviders(world.containers, world.machines, pods).clusters() == ["lab", "host", "vms"]


def test_a_cluster_is_made_by_the_provider_that_it_asks_for(world: World) -> None:
    assert (list(world.containers.clusters()), list(world.machines.clusters())) == (
        ["lab"],
        ["vms"],
    )
    assert list(world.places.clusters()) == ["lab", "vms"]
    assert sorted(world.places.used_subnets()) == ["172.28.1.0/24", "172.28.2.0/24"]


@pytest.mark.parametrize(("name", "slow"), [("lab", 1.0), ("vms", 17.0)])
def test_and_found_again_wherever_it_is(world: World, name: str, slow: float) -> None:
    places, last = world.places, 1 if name == "lab" else 2
    made = places.create_node(
        name, NodeSpec(f"{name}-worker-1", "worker", f"172.28.{last}.101", "x")
    )
    assert [node.name for node in places.nodes(name)] == [made.name]
    assert places.slowness(name) == slow
    assert places.network(name) is not None
    assert made.name in " ".join(places.remove_cluster(name))
    assert name not in places.clusters()
    assert places.network(name) is None


def test_the_ways_into_all_nodes_are_kept_open(world: World) -> None:
    with world.places.kept_open():
        assert (world.containers.keepers, world.machines.keepers) == (1, 1)
    assert (world.containers.keepers, world.machines.keepers) == (0, 0)


def test_a_cluster_that_is_nowhere(world: World) -> None:
    assert world.places.network("none") is None
    assert list(world.places.nodes("none")) == []
    assert list(world.places.remove_cluster("none")) == []


def test_clusters_are_kept_and_changed_by_their_own_provider(world: World) -> None:
    places = world.places
    places.create_node("lab", NodeSpec("lab-worker-1", "worker", "172.28.1.101", "x")).stop()
    kept = places.save("lab", "clean")
    assert list(places.saved("lab")) == list(world.containers.saved("lab")) == [kept]
    places.change("lab", {"spec": "another"})
    places.put_back("lab", "clean")
    found = places.network("lab")
    assert found is not None
    assert found.metadata == {}, "as it was then"
    assert places.forget("lab", "clean")
    assert list(places.saved("lab")) == []


def test_vms_have_no_checkpoints_and_keep_their_size(world: World) -> None:
    """The provider of VMs can do less; a cluster of them can be looked at and taken
    down all the same.
    """

    class Less:
        """A provider without what containers can do besides."""

        clusters = world.machines.clusters

    places = AllProviders(world.containers, cast(Provider, Less()))
    assert places.saved("vms") == ()
    for task in (
        lambda: places.save("vms", "clean"),
        lambda: places.put_back("vms", "clean"),
        lambda: places.forget("vms", "clean"),
    ):
        with pytest.raises(KubedrillError, match="vms is made of VMs"):
            task()
    with pytest.raises(KubedrillError, match="vms is made of VMs, and cannot change its size"):
        places.change("vms", {})
