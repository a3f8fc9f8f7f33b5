"""kubedrill loads br_netfilter before a node can, and so spares the bridges of the host."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from kubedrill.errors import KubedrillError
from kubedrill.host import bridge_filter
from kubedrill.providers.base import NodeSpec
from kubedrill.providers.docker import host_bridges
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.provider import DockerProvider


@pytest.fixture
def docker() -> Mock:
    local_docker = Mock(spec=Docker)
    local_docker.info.return_value = {}
    local_docker.bridges.return_value = []
    return local_docker


def make_root(root: Path, *directories: str) -> Path:
    for directory in directories:
        (root / directory).mkdir(parents=True)
    return root


def test_it_is_loaded_in_the_network_of_the_host(docker: Mock, tmp_path: Path) -> None:
    host_bridges.protect(docker, "node", make_root(tmp_path, "lib/modules"))
    (call,) = docker.run_once.call_args_list
    assert call.args == ("node", bridge_filter.LOAD)
    assert call.kwargs["host"]["network_mode"] == "host"
    assert call.kwargs["host"]["binds"] == ["/lib/modules:/lib/modules:ro"]


@pytest.mark.parametrize("directories", [("lib/modules", "proc/sys/net/bridge"), ()])
def test_no_container_runs_in_vain(
    docker: Mock, tmp_path: Path, directories: tuple[str, ...]
) -> None:
    host_bridges.protect(docker, "node", make_root(tmp_path, *directories))
    assert docker.mock_calls == []


def test_a_refusal_keeps_no_node_from_starting(docker: Mock, tmp_path: Path) -> None:
    docker.run_once.side_effect = KubedrillError("privileged containers are forbidden")
    host_bridges.protect(docker, "node", make_root(tmp_path, "lib/modules"))
    docker.run_once.assert_called_once()


def test_it_comes_before_each_start_of_a_node(
    docker: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    order = []
    monkeypatch.setattr(host_bridges, "protect", lambda _, image: order.append(image))
    docker.act.side_effect = lambda action, _: order.append(action)
    docker.containers.return_value = docker.volumes.return_value = []
    docker.inspect_container.return_value = {"HostConfig": {}, "Image": "sha256:1"}
    spec = NodeSpec("lab-worker-1", "worker", "", "node")
    DockerProvider(docker, frozenset()).create_node("lab", spec).start()
    assert order == ["node", "start", "sha256:1", "start"]
