"""kubedrill loads br_netfilter before a node can, and so spares the bridges of the host."""

import io
import os
import tarfile
from pathlib import Path
from unittest.mock import Mock

import pytest
from fake_host import FakeBuilds, FakeHost
from fake_provider import FakeProvider

from kubedrill.cluster.config.spec import load_mapping
from kubedrill.cluster.host import bridge_filter
from kubedrill.cluster.nodes.base import NodeSpec
from kubedrill.cluster.nodes.docker import daemon_host, host_bridges
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.docker.provider import DockerProvider
from kubedrill.cluster.nodes.files import tar_of
from kubedrill.cluster.operate.cluster import Platform
from kubedrill.cluster.operate.up_phases import new_cluster
from kubedrill.system import shell
from kubedrill.system.errors import KubedrillError, MissingPrerequisite
from kubedrill.system.shell import Result

ENTRYPOINT = "kubedrill-entrypoint"
SCRIPT = "kubedrill-entrypoint.real"


@pytest.fixture
def docker() -> Mock:
    local_docker = Mock(spec=Docker)
    local_docker.info.return_value = {"KernelVersion": "6.12.9-amd64"}
    local_docker.get_archive.return_value = tar_of({ENTRYPOINT: (b"the script", 0o755)})
    local_docker.bridges.return_value = []
    local_docker.run_once.return_value = (Result(0, "", ""), b"")
    return local_docker


def use_host(monkeypatch: pytest.MonkeyPatch, *paths: str) -> None:
    """Let Docker's host, which is another machine, have only these paths."""
    monkeypatch.setattr(daemon_host, "inspect_host", Mock(return_value=FakeHost(paths=paths)))


@pytest.mark.parametrize("paths", [("/lib/modules",), ()])
def test_it_is_loaded_in_the_network_of_the_host(
    docker: Mock, monkeypatch: pytest.MonkeyPatch, paths: tuple[str, ...]
) -> None:
    use_host(monkeypatch, *paths)
    host_bridges.protect(docker, "lab-worker-1", "node")
    (call,) = docker.run_once.call_args_list
    assert call.args == ("node", bridge_filter.LOAD)
    assert call.kwargs["host"]["network_mode"] == "host"
    assert call.kwargs["host"]["privileged"]
    assert call.kwargs["host"]["binds"] == [f"{path}:{path}:ro" for path in paths]


def test_no_container_runs_in_vain(docker: Mock, monkeypatch: pytest.MonkeyPatch) -> None:
    use_host(monkeypatch, "/lib/modules", bridge_filter.SWITCHES)
    host_bridges.protect(docker, "lab-worker-1", "node")
    docker.run_once.assert_not_called()


def test_a_refusal_keeps_no_node_from_starting(
    docker: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_host(monkeypatch, "/lib/modules")
    docker.run_once.side_effect = KubedrillError("privileged containers are forbidden")
    host_bridges.protect(docker, "lab-worker-1", "node")
    docker.run_once.assert_called_once()
    assert read_written(docker).getmember(ENTRYPOINT).linkname == SCRIPT


def read_written(docker: Mock) -> tarfile.TarFile:
    return tarfile.open(fileobj=io.BytesIO(docker.put_archive.call_args.args[2]))


@pytest.mark.parametrize(
    ("kernel", "needs_module"), [("6.12.9-amd64", True), ("5.10.0", True), ("4.19.0-27", False)]
)
def test_the_entrypoint_is_found_only_while_the_module_is_loaded(
    docker: Mock, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, kernel: str, needs_module: bool
) -> None:
    use_host(monkeypatch, bridge_filter.SWITCHES)
    docker.info.return_value = {"KernelVersion": kernel}
    host_bridges.protect(docker, "lab-worker-1", "node")

    directory = tmp_path / docker.put_archive.call_args.args[1].lstrip("/")
    written = read_written(docker)
    written.extract(SCRIPT, directory)
    link = written.getmember(ENTRYPOINT).linkname
    entrypoint = Path(f"{tmp_path}{link}") if link.startswith("/") else directory / link
    switches = Path(f"{tmp_path}{bridge_filter.SWITCHES}")
    switches.parent.mkdir(parents=True)
    assert entrypoint.exists() is not needs_module
    switches.mkdir()
    assert entrypoint.read_text() == "the script"
    assert os.access(entrypoint, os.X_OK)


def test_a_later_start_changes_only_the_link_and_only_if_it_must(
    docker: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_host(monkeypatch, bridge_filter.SWITCHES)
    host_bridges.protect(docker, "lab-worker-1", "node")
    docker.get_archive.return_value = read_written(docker).getmember(ENTRYPOINT).tobuf()
    host_bridges.protect(docker, "lab-worker-1", "node")
    docker.put_archive.assert_called_once()

    use_host(monkeypatch)
    docker.run_once.return_value = (Result(1, "", "Module br_netfilter not found"), b"")
    host_bridges.protect(docker, "lab-worker-1", "node")
    assert [(link.name, link.linkname) for link in read_written(docker)] == [(ENTRYPOINT, SCRIPT)]


@pytest.mark.parametrize("loader", ["modprobe", "ip", "none"])
def test_either_program_may_load_it(tmp_path: Path, loader: str) -> None:
    """Run the command with fakes of both programs. `ip` fails even if the module is loaded."""
    switch = tmp_path / "bridge" / "bridge-nf-call-iptables"
    for program, status in (("modprobe", int(loader != "modprobe")), ("ip", 1)):
        load = f"mkdir {switch.parent}; echo 1 >{switch}" if program == loader else ""
        (tmp_path / program).write_text(f"#!/bin/sh\n{load}\nexit {status}\n")
        (tmp_path / program).chmod(0o755)
    command = [
        word.replace(bridge_filter.SWITCHES, str(switch.parent)) for word in bridge_filter.LOAD
    ]
    result = shell.run(command, env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, check=False)
    assert (result.status == 0) is (loader != "none")
    assert loader == "none" or switch.read_text() == "0\n"


@pytest.mark.parametrize(
    ("network", "status", "is_refused"),
    [("flannel", 1, True), ("flannel", 0, False), ("none", 1, False)],
)
def test_up_names_it_before_the_build(
    docker: Mock, monkeypatch: pytest.MonkeyPatch, network: str, status: int, is_refused: bool
) -> None:
    use_host(monkeypatch)
    docker.images.return_value = [{"RepoTags": ["kubedrill/workshop:1", "kubedrill/rootfs:1"]}]
    docker.run_once.return_value = (Result(status, "", ""), b"")
    platform = Platform(docker, FakeProvider(), frozenset(), builds=FakeBuilds())
    spec = load_mapping({"network": network}, source="the test")
    if not is_refused:
        new_cluster.fit_to_host(platform, spec, Mock())
        return
    with pytest.raises(MissingPrerequisite, match="br_netfilter") as raised:
        new_cluster.fit_to_host(platform, spec, Mock())
    assert raised.value.todo[0].endswith("sudo modprobe br_netfilter")
    assert docker.run_once.call_args.args[0] == "kubedrill/rootfs:1"


def test_it_comes_before_each_start_of_a_node(
    docker: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    order = []
    monkeypatch.setattr(host_bridges, "protect", lambda _docker, _node, image: order.append(image))
    docker.act.side_effect = lambda action, _: order.append(action)
    docker.containers.return_value = docker.volumes.return_value = []
    docker.inspect_container.return_value = {"HostConfig": {}, "Image": "sha256:1"}
    spec = NodeSpec("lab-worker-1", "worker", "", "node")
    DockerProvider(docker, frozenset()).create_node("lab", spec).start()
    assert order == ["node", "start", "sha256:1", "start"]
