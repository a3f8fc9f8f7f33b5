"""No command deletes users' data on a node unasked, and lost data is named."""

import time
from collections.abc import Sequence
from typing import Any

import pytest
from fake_kubernetes import FakeApi
from fake_node import Call, FakeNode
from scaling_world import World
from scaling_world import world as world
from stored_data import Item, in_empty_dir, pod, volume

from kubedrill.cli.commands import operations
from kubedrill.cluster.kube.volumes import DATA_LOST_ANNOTATION
from kubedrill.cluster.nodes.base import File
from kubedrill.cluster.nodes.docker.storage import disks
from kubedrill.cluster.nodes.metadata import JOINED_MARKER_FILE
from kubedrill.cluster.operate import up
from kubedrill.cluster.operate.data import lost_volumes
from kubedrill.cluster.operate.data.node_data import DataInTheWay
from kubedrill.cluster.operate.membership import scaling
from kubedrill.drill.faults import user_data
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.injection import inject
from kubedrill.drill.faults.model import Fault, PutBack, ShrinkBack
from kubedrill.drill.faults.node.scheduling import Drain, Taint
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.faults.undo.whole_cluster import cluster_undo
from kubedrill.system.errors import KubedrillError
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

Capture = pytest.CaptureFixture[str]
LAST, FILE = "lab-worker-2", "/var/local-path/pv-1/file"
ON_NODE: Item = {"hostPath": {"path": "/srv/data/"}}
RETAIN: dict[str, Any] = {"persistentVolumeReclaimPolicy": "Retain"}


def store(world: World, objects: Sequence[Item], *files: str, node: str = LAST) -> None:
    world.kubernetes.objects += objects
    world.provider.node(node).write([File(path, "orders") for path in files])


def remove(world: World, name: str = LAST) -> None:
    scaling.remove(world.provider, world.there, name, Console(), delete_data=True)


def lost(world: World) -> dict[str, str]:
    api: Any = FakeApi(world.kubernetes, world.provider)
    return {one.claim: one.why for one in lost_volumes.lost_claims(world.there, api)}


class TestRemoveNode:
    @pytest.mark.parametrize(
        ("item", "file", "named"),
        [
            (
                volume("pv-1", LAST),
                FILE,
                "pv-1 of the PersistentVolumeClaim shop/data (Bound, Delete)",
            ),
            (volume("pv-1", LAST, phase="Released", **RETAIN), FILE, "(Released, Retain)"),
            (volume("pv-1", LAST, "", phase="Available"), FILE, "pv-1 (Available"),
            (volume("pv-1", "", **ON_NODE), "/srv/data/file", "shop/data"),
            (volume("pv-1", LAST, csi={"driver": "lvm"}), "/other", "shop/data"),
            (
                pod("shop/db", LAST, ON_NODE),
                "/srv/data/file",
                "hostPath volume of pod shop/db: /srv/data",
            ),
            (pod("shop/site", LAST, ON_NODE, read_only=True), "/srv/data/file", "shop/site"),
            (
                pod("shop/db", LAST, {"hostPath": {"path": "/etc/shop"}}),
                "/etc/shop/file",
                "/etc/shop",
            ),
            (
                pod("shop/db", LAST, {"hostPath": {"path": "/usr/share/nginx"}}),
                "/usr/share/nginx/a",
                "/usr/share/nginx",
            ),
            (pod("shop/moved", "lab-worker-1", ON_NODE), "/srv/data/file", "shop/moved"),
            (
                pod("shop/db", LAST, {"emptyDir": {}}),
                in_empty_dir("db"),
                "emptyDir 'data' of pod shop/db",
            ),
        ],
    )
    def test_data_stops_it(self, world: World, item: Item, file: str, named: str) -> None:
        world.up()
        store(world, [item], file)
        node = world.provider.node(LAST)
        for change_state in (node.start, node.pause, node.kill):
            change_state()
            with pytest.raises(DataInTheWay) as caught:
                world.remove(LAST)
            assert named in caught.value.evidence[0]
            assert caught.value.todo[-1].endswith(
                "kubedrill remove-node worker-2 --name lab --delete-data"
            )
        assert world.order("kubectl drain", "kubectl delete") == []
        assert node.text(file) == "orders"

    @pytest.mark.parametrize(
        ("item", "file"),
        [
            (volume("pv-1", "lab-worker-1"), "/other"),
            (volume("pv-1", LAST, phase="Released"), FILE),
            (volume("pv-1", "", **ON_NODE), "/other"),
            (volume("pv-1", "", nfs={"path": "/srv/data"}), "/srv/data/file"),
            (pod("shop/agent", LAST, {"hostPath": {"path": "/etc"}}), "/etc/passwd"),
            (
                pod("shop/db", LAST, {"hostPath": {"path": "/etc/ssl/certs"}}, read_only=True),
                "/etc/ssl/certs/ca.pem",
            ),
            (pod("shop/agent", LAST, {"hostPath": {"path": "/var/log"}}), "/var/log/syslog"),
            (pod("kube-system/cni", LAST, ON_NODE, owner="DaemonSet"), "/srv/data/file"),
            (pod("shop/db", LAST, {"emptyDir": {}}), "/other"),
        ],
    )
    def test_what_loses_nothing_does_not(self, world: World, item: Item, file: str) -> None:
        world.up()
        store(world, [item], file)
        assert world.remove(LAST).spec.workers == 1

    def test_leftovers_and_lone_pods_are_named(self, world: World, capsys: Capture) -> None:
        world.up()
        store(world, [pod("shop/debug", LAST, {}, owner="")], FILE)
        world.remove(LAST)
        output = capsys.readouterr().out
        assert "deleted PersistentVolume: /var/local-path/pv-1" in output
        assert "pod shop/debug" in output

    def test_a_volume_on_the_host_survives(
        self, world: World, capsys: Capture, tmp_path: Any
    ) -> None:
        world.up(
            nodes={
                "worker-2": {"mounts": [{"hostPath": str(tmp_path), "nodePath": "/var/local-path"}]}
            }
        )
        store(world, [volume("pv-1", LAST)], FILE)
        world.remove(LAST)
        assert f"{tmp_path}/pv-1" in capsys.readouterr().out
        assert lost(world) == {}

    def test_without_the_api_nothing_is_deleted(self, world: World) -> None:
        world.up()
        world.fails = "persistentvolumes"
        with pytest.raises(KubedrillError, match="cannot tell which volumes"):
            world.remove(LAST)
        assert LAST in world.provider.names()

    def test_a_dead_second_control_plane_stops_it_before_etcd_changes(self, world: World) -> None:
        world.up(workers=1)
        world.add(control_plane=True)
        store(world, [], FILE, node="lab-control-plane-2")
        world.provider.node("lab-control-plane-2").kill()
        world.majority = False
        world.kubernetes.api.clear()
        with pytest.raises(DataInTheWay, match="/var/local-path/pv-1"):
            world.remove("control-plane-2")
        assert not world.majority

    def test_the_flag_allows_it_and_the_claim_stays_named(
        self, world: World, capsys: Capture
    ) -> None:
        world.up()
        claimed = pod("shop/db-0", LAST, {"persistentVolumeClaim": {"claimName": "data"}})
        store(
            world,
            [volume("pv-1", LAST), volume("pv-2", LAST, "shop/old", **ON_NODE), claimed],
            FILE,
            "/srv/data/a",
        )
        assert lost(world) == {}
        remove(world)
        output = capsys.readouterr().out
        assert (
            "kubectl --context kubedrill-lab --namespace shop delete --wait=false pvc/data pod/db-0"
            in output
        )
        world.add()
        store(world, [], "/srv/data/new")
        assert lost(world).keys() == {"shop/data", "shop/old"}
        store(world, [], FILE)  # from a backup
        assert lost(world).keys() == {"shop/old"}

    def test_a_disk_whose_container_is_gone_stops_it(self, world: World) -> None:
        world.up()
        store(world, [volume("pv-1", LAST), pod("shop/db", LAST, ON_NODE)], FILE)
        world.provider.lose(LAST)
        with pytest.raises(DataInTheWay, match="kubedrill up") as caught:
            world.remove(LAST)
        assert [line.split()[0] for line in caught.value.evidence] == [
            "PersistentVolume",
            "hostPath",
        ]
        remove(world)
        assert list(lost(world)) == ["shop/data"]

    def test_a_removal_that_was_interrupted_after_the_disk_names_the_claim(
        self, world: World, capsys: Capture
    ) -> None:
        world.up()
        store(world, [volume("pv-1", LAST)])
        world.provider.node(LAST).remove()
        world.remove(LAST)
        assert "PersistentVolumeClaim shop/data has lost its data" in capsys.readouterr().out


class TestStatus:
    def test_losses_that_nobody_has_marked(self, world: World) -> None:
        world.up()
        store(world, [volume("pv-1", LAST), volume("pv-2", "lab-worker-3", "shop/other")])
        assert lost(world) == {
            "shop/data": "/var/local-path/pv-1 of the volume pv-1 is missing on lab-worker-2",
            "shop/other": "the volume pv-2 was on lab-worker-3, which is no longer in the cluster",
        }

    def test_a_stopped_node_has_lost_nothing(self, world: World) -> None:
        world.up()
        store(world, [volume("pv-1", LAST)], FILE)
        world.provider.node(LAST).kill()
        assert lost(world) == {}


class TestUp:
    def test_a_node_that_seems_unjoined_keeps_its_volumes(self, world: World) -> None:
        world.up()
        store(world, [volume("pv-1", LAST)], FILE)
        del world.provider.node(LAST).disk[JOINED_MARKER_FILE]
        with pytest.raises(DataInTheWay, match="kubedrill up --delete-data"):
            world.up()
        assert world.provider.node(LAST).text(FILE) == "orders"
        up.up(world.place, world.there.spec, Console(), delete_data=True)
        assert list(lost(world)) == ["shop/data"]

    def test_a_replaced_node_gets_the_volumes_of_its_kept_disk(
        self, world: World, monkeypatch: pytest.MonkeyPatch, capsys: Capture
    ) -> None:
        def copy_back(
            _docker: object, _cluster: str, node: str, _kept: str, paths: Sequence[str]
        ) -> list[str]:
            store(world, [], *(f"{path}/file" for path in paths), node=node)
            return list(paths)

        world.up()
        store(world, [volume("pv-1", LAST), volume("pv-2", LAST, "shop/old", **ON_NODE)], FILE)
        world.provider.lose(LAST)
        monkeypatch.setattr(disks, "find_set_aside_disks", lambda *_: {LAST: "kept"})
        monkeypatch.setattr(disks, "copy_back", copy_back)
        world.up()
        assert list(lost(world)) == ["shop/old"]
        assert DATA_LOST_ANNOTATION not in str(world.kubernetes.objects[0])
        assert "PersistentVolumeClaim shop/old has lost" in capsys.readouterr().out


class TestDrills:
    @pytest.mark.parametrize("fault", [Drain(LAST), Taint(LAST, "a=b:NoExecute")])
    @pytest.mark.parametrize(
        "item", [pod("shop/db", LAST, {"emptyDir": {}}), pod("shop/db", LAST, {}, owner="")]
    )
    def test_no_fault_evicts_data_of_others(self, world: World, fault: Fault, item: Item) -> None:
        world.up()
        store(world, [item], in_empty_dir("db"))
        with (
            pytest.raises(FaultRefused, match="shop/db"),
            inject(fault, world.there, Journal.of("lab")),
        ):
            pass
        assert Journal.of("lab").is_empty()

    def test_a_drills_own_data_does_not_count(self, world: World) -> None:
        world.up()
        store(
            world,
            [pod("drill/db", LAST, {"emptyDir": {}}), volume("pv-1", LAST, "drill/a")],
            in_empty_dir("db"),
            FILE,
        )
        assert user_data.evicted(world.there, LAST) == user_data.stored(world.there) == []
        assert not Drain(LAST, delete_data=True).plan(LAST).evicts

    def test_heal_rolls_no_volume_back(self, world: World, monkeypatch: pytest.MonkeyPatch) -> None:
        world.up()
        for node in world.there.nodes:
            node.stop()
        world.provider.save("lab", "before")
        store(world, [], FILE)
        monkeypatch.setattr(
            "kubedrill.cluster.operate.cluster.local_platform", lambda _: world.place
        )
        with pytest.raises(DataInTheWay, match="kubedrill restore before --name lab"):
            cluster_undo("lab", Console())(PutBack("before"))
        assert world.provider.node(LAST).text(FILE) == "orders"

    def test_heal_removes_no_node_with_a_volume_but_the_user_can(
        self, world: World, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        world.up()
        store(world, [volume("pv-1", LAST)], FILE)
        monkeypatch.setattr(
            "kubedrill.cluster.operate.cluster.local_platform", lambda _: world.place
        )
        journal = Journal.of("lab")
        journal.write(journal.entry("0badcafe", "grow", "", (), (), ShrinkBack(1, 1)))
        with pytest.raises(DataInTheWay):
            cluster_undo("lab", Console())(ShrinkBack(1, 1))
        operations.remove_node(Console(), LAST, "lab", delete_data=True)
        assert world.there.spec.workers == 1


class TestLoadedImages:
    IMAGES = (
        "docker.io/library/shop:1 type sha256:aa",
        "docker.io/library/nginx:1 type sha256:bb",
        "docker.io/library/nginx@sha256:bb type sha256:bb",
        "sha256:cc type sha256:aa",
        "registry.k8s.io/kube-proxy:v1.30.0 type sha256:dd",
    )

    def add(self, world: World, export: Result) -> list[str]:
        """Add a node to a cluster whose nodes have these images,
        and return those that were exported.
        """
        exported = []

        def answer(node: FakeNode, call: Call) -> Result | None:
            if call.line.endswith("images list"):
                return Result(0, "" if node.name == LAST else "\n".join(self.IMAGES), "")
            if "images export" in call.line:
                exported.append(call.argv[-1])
                pieces = call.line.split("mkdir ")[1].split(";")[0]
                node.write([File(f"{pieces}/aa", "a" * 40_000_000), File(f"{pieces}/ab", "b")])
                return export
            if "images import" in call.line:
                assert node.text(call.argv[-1]) == "a" * 40_000_000 + "b"
            return world.answer(node, call)

        world.up(workers=1)
        world.kubernetes.answers = answer
        world.add()
        return exported

    def test_a_new_node_gets_those_that_were_not_pulled(self, world: World) -> None:
        began = time.monotonic()
        assert self.add(world, Result(0, "aa\nab\n", "")) == ["docker.io/library/shop:1"]
        assert time.monotonic() - began < 30, "a large piece must not take quadratic time"
        assert [
            node.name
            for node in world.there.nodes
            if "import" in str(world.provider.node(node.name).calls)
        ] == [LAST]

    def test_a_failed_copy_says_how_to_load_it(self, world: World, capsys: Capture) -> None:
        self.add(world, Result(1, "", "no space"))
        assert "kubedrill load docker.io/library/shop:1\n" in capsys.readouterr().out
