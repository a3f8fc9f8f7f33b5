"""The host paths of mounts are checked before Docker gets them."""

import io
import tarfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from kubedrill.cluster.host.docker.docker_check import DockerLocation
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes.base import File, NodeSpec
from kubedrill.cluster.nodes.combined import AllProviders
from kubedrill.cluster.nodes.docker import daemon_host
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.docker.node import DockerNode
from kubedrill.cluster.nodes.docker.provider import DockerProvider
from kubedrill.cluster.nodes.docker.storage import mounts
from kubedrill.cluster.nodes.files import tar_of
from kubedrill.system.errors import InvalidSpec, KubedrillError


@pytest.fixture
def docker(tmp_path: Path) -> Mock:
    (tmp_path / "project" / "src").mkdir(parents=True)
    (tmp_path / "a:b").mkdir()
    (tmp_path / "file").touch()
    made = Mock(spec=Docker)
    made.info.return_value = {}
    made.run_once.return_value = (Mock(status=0), b"")  # on a host without br_netfilter
    made.get_archive.return_value = tar_of({"kubedrill-entrypoint": (b"", 0o755)})
    for listing in (made.bridges, made.containers, made.volumes):
        listing.return_value = []
    return made


def check(docker: Mock, *pairs: tuple[Path, str]) -> None:
    listed = [{"hostPath": str(host), "nodePath": node} for host, node in pairs]
    providers = AllProviders(DockerProvider(docker, frozenset()), Mock())
    providers.check_for(spec_loader.load(None, {"nodes": {"worker": {"mounts": listed}}}))


@pytest.mark.parametrize("typed", ["porject/src", "project/srcs", "Project/src"])
def test_a_misspelt_path(docker: Mock, tmp_path: Path, typed: str) -> None:
    with pytest.raises(InvalidSpec, match="nothing was created") as caught:
        check(docker, (tmp_path / typed, "/src"))
    (line,) = caught.value.evidence
    assert line.startswith(f"lab-worker-1, lab-worker-2: {tmp_path / typed} does not exist")
    assert line.endswith(f"did you mean {tmp_path}/project/src?")
    assert not (tmp_path / typed).exists()


@pytest.mark.parametrize(
    ("host", "node", "why"),
    [
        ("file", "/tmp", "is a file, but /tmp is a directory"),
        ("project", "/etc/hosts", "is a directory, but"),
    ],
)
def test_a_file_for_a_directory(
    docker: Mock, tmp_path: Path, host: str, node: str, why: str
) -> None:
    with pytest.raises(InvalidSpec, match=why):
        check(docker, (tmp_path / host, node))


def test_a_mount_inside_another_needs_its_mount_point(docker: Mock, tmp_path: Path) -> None:
    check(docker, (tmp_path / "project", "/app"), (tmp_path / "a:b", "/app/src"))
    with pytest.raises(InvalidSpec, match=f"{tmp_path}/project/cache must exist"):
        check(docker, (tmp_path / "project", "/app"), (tmp_path / "a:b", "/app/cache"))


def test_existing_nodes_are_not_checked(docker: Mock, tmp_path: Path) -> None:
    labels = {"kubedrill.role": "worker", "kubedrill.address": ""}
    docker.containers.return_value = [
        {"Names": [f"/lab-worker-{number}"], "Labels": labels} for number in (1, 2)
    ]
    check(docker, (tmp_path / "vanished", "/data"))


def test_docker_on_another_host_is_asked(
    docker: Mock, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        daemon_host, "locate", lambda _: DockerLocation("Docker is on big", "big", "0.0.0.0")
    )
    docker.run_once.side_effect = KubedrillError(
        "refused", evidence=["stat /kubedrill-trial: no such file"]
    )
    check(docker, (tmp_path / "only-there", "/data"))
    message = f"bind source path does not exist: {tmp_path}/project"
    docker.run_once.side_effect = KubedrillError("refused", evidence=[message])
    with pytest.raises(InvalidSpec, match="not available on Docker's host, only on this machine"):
        check(docker, (tmp_path / "project", "/data"))


def test_docker_gets_mounts_that_create_nothing_and_no_tmpfs_at_tmp(
    docker: Mock, tmp_path: Path
) -> None:
    given = [(str(tmp_path / "a:b"), "/tmp", True), (str(tmp_path), "/lib/modules", False)]
    DockerProvider(docker, frozenset()).create_node(
        "lab", NodeSpec("lab-worker-1", "worker", "", "i", mounts=given)
    )
    host = docker.create_container.call_args.kwargs["host"]
    assert mounts.read_user_mounts({"Mounts": host["Mounts"], "Binds": host["binds"]}) == given
    assert not [bind for bind in host["binds"] if "/lib/modules" in bind]
    assert list(host["tmpfs"]) == ["/run"]


def test_an_older_node_does_not_start_without_its_mount(docker: Mock, tmp_path: Path) -> None:
    binds = ["kubedrill-lab-worker-1-var:/var", f"{tmp_path}/vanished:/data:rw"]
    docker.inspect_container.return_value = {"HostConfig": {"Binds": binds}}
    with pytest.raises(InvalidSpec, match="vanished does not exist"):
        DockerNode(docker, Mock(), "lab-worker-1", "worker", "", Mock()).start()
    docker.act.assert_not_called()


def test_nothing_is_written_into_a_mount(docker: Mock, tmp_path: Path) -> None:
    host_config = {
        "Binds": ["/srv/old:/run/old:rw"],
        "Mounts": mounts.to_docker_format([("/srv/logs", "/var/log", False)]),
    }
    docker.inspect_container.return_value = {"HostConfig": host_config}
    node = DockerNode(
        docker, Mock(**{"run.return_value": None}), "lab-worker-1", "worker", "", Mock()
    )
    with pytest.raises(KubedrillError, match="/srv/old is mounted at /run/old"):
        node.write([File("/etc/first", ""), File("/var/run/old/../old/file", "")])
    with pytest.raises(KubedrillError, match="never writes into a mount"):
        node.send(tmp_path / "file", "/var/log/big")
    docker.put_archive.assert_not_called()
    node.write([File("/var/logs", ""), File("/var/log/kubeadm.log", "", is_needed=False)])
    with tarfile.open(fileobj=io.BytesIO(docker.put_archive.call_args.args[2])) as archive:
        assert archive.getnames() == ["var/logs"]
