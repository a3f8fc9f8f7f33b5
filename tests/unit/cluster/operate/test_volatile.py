"""Before nodes stop, the data that they lose is named; and so is what a checkpoint leaves out."""

import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import whole_world
from fake_node import Call, FakeNode
from whole_world import World

from kubedrill.cli.commands import operations
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes import record
from kubedrill.cluster.operate import checkpoints
from kubedrill.cluster.operate.data import volatile
from kubedrill.cluster.operate.data.node_data import DataInTheWay
from kubedrill.system import shell
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

world = whole_world.world  # a fixture
VOLUMES: dict[str, dict[str, Any]] = {
    "run": {"hostPath": {"path": "/run/app"}},
    "cache": {"emptyDir": {"medium": "Memory"}},
    "disk": {"emptyDir": {}},
    "read": {"hostPath": {"path": "/run/read"}},
    "flannel": {"hostPath": {"path": "/run/flannel"}},
}
POD = {
    "metadata": {"name": "db", "namespace": "shop", "uid": "0a"},
    "spec": {
        "nodeName": "lab-worker-1",
        "containers": [
            {"volumeMounts": [{"name": name, "readOnly": name == "read"} for name in VOLUMES]}
        ],
        "volumes": [{"name": name, **source} for name, source in VOLUMES.items()],
    },
}
MOUNTS = [
    {"hostPath": "/keep", "nodePath": "/var/local-path"},
    {"hostPath": "/src", "nodePath": "/src", "readOnly": True},
]


def full(node: FakeNode, call: Call) -> Result:
    """On the first worker, every path but /dev/shm has data that a boot removes."""
    asked = (
        call.argv[4:]
        if volatile.FIND_VOLATILE_SCRIPT in call.argv and node.name == "lab-worker-1"
        else ()
    )
    return Result(
        0, "".join(f"{number}\n" for number, path in enumerate(asked) if path != "/dev/shm"), ""
    )


def test_each_loss_is_named_with_its_owner(world: World) -> None:
    volume = {"metadata": {"name": "old"}, "spec": {"hostPath": {"path": "/tmp/data"}}}
    world.objects = {"/api/v1/pods": [POD], "/api/v1/persistentvolumes": [volume]}
    world.provider.script = full
    assert [str(loss) for loss in volatile.list_losses(world.cluster)] == [
        "PersistentVolume old on lab-worker-1 (/tmp/data; this node keeps nothing in /tmp)",
        "volume run of pod shop/db on lab-worker-1 (/run/app is in memory)",
        "volume cache of pod shop/db on lab-worker-1 (an emptyDir in memory)",
    ]


def test_nothing_is_named_without_a_loss_and_a_silent_api_is_admitted(world: World) -> None:
    assert volatile.list_losses(world.cluster) == []
    world.seen = None
    assert ["not examined" in str(loss) for loss in volatile.list_losses(world.cluster)] == [True]


def test_the_memory_of_the_clusters_own_pods_is_no_loss(world: World) -> None:
    owners = [{"kind": "DaemonSet", "name": "kube-proxy"}]
    metadata = {"name": "a", "namespace": "kube-system", "uid": "0a", "ownerReferences": owners}
    world.objects, world.provider.script = {"/api/v1/pods": [POD | {"metadata": metadata}]}, full
    assert not any("volume" in str(loss) for loss in volatile.list_losses(world.cluster))


def test_a_checkpoint_refuses_to_lose_files_in_memory(world: World) -> None:
    world.objects, world.provider.script = {"/api/v1/pods": [POD]}, full
    with pytest.raises(DataInTheWay) as caught:
        operations.checkpoint(Console(), "clean", "lab", listing=False, remove="")
    assert "volume cache of pod shop/db" in str(caught.value)
    assert caught.value.todo[-1].endswith("kubedrill checkpoint clean --name lab --delete-data")
    assert {node.state() for node in world.nodes} == {"running"}
    assert not checkpoints.listed(world.provider, "lab")


def test_stop_loses_files_in_memory_only_with_consent(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    world.objects, world.provider.script = {"/api/v1/pods": [POD]}, full
    with pytest.raises(DataInTheWay, match="volume cache of pod shop/db") as caught:
        operations.stop(Console(), "lab")
    assert caught.value.todo[-1].endswith("kubedrill stop --name lab --delete-data")
    assert world.states() == {"running"}
    operations.stop(Console(), "lab", delete_data=True)
    assert "deletes: volume cache of pod shop/db" in capsys.readouterr().out
    assert world.states() == {"stopped"}


def test_stop_keeps_the_memory_of_a_paused_cluster(world: World) -> None:
    operations.pause(Console(), "lab")
    with pytest.raises(DataInTheWay, match="kubedrill resume"):
        operations.stop(Console(), "lab")
    assert world.states() == {"paused"}


def test_checkpoint_and_restore_name_what_they_leave_out(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    mounted = spec_loader.load(None, {"controlPlanes": 3, "nodes": {"worker": {"mounts": MOUNTS}}})
    world.provider.change(
        "lab", {**record.stored(world.provider, "lab"), "spec": mounted.to_json()}
    )
    world.objects, world.provider.script = {"/api/v1/pods": [POD]}, full
    operations.checkpoint(Console(), "clean", "lab", listing=False, remove="", delete_data=True)
    world.provider.create_node(
        "lab", replace(world.nodes[-1].spec, name="lab-worker-3", address="172.28.0.103")
    )
    operations.restore(Console(), "clean", "lab")
    output = " ".join(capsys.readouterr().out.split())
    assert output.index("volume run of pod shop/db") < output.index(": stopped")
    assert (
        "not in the checkpoint: the mount /keep (in nodes: "
        "/var/local-path), with the data of Persistent" in output
    )
    assert "not restored, and left as it is: the mount /keep" in output
    assert "added after the checkpoint, with their disks: lab-worker-3" in output
    assert "/src" not in output


@pytest.mark.skipif(not Path("/dev/shm").is_mount(), reason="needs a file system in memory")
def test_the_script_finds_files_in_memory() -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        for name, text in (("with $pace", "data"), ("empty", "")):
            Path(folder, name).write_text(text)
        paths = [
            f"{folder}/missing",
            f"{folder}/empty",
            "/proc/version",
            f"{folder}/with $pace",
            folder,
        ]
        assert shell.run(
            ["sh", "-c", volatile.FIND_VOLATILE_SCRIPT, "sh", *paths]
        ).stdout.split() == ["3", "4"]
