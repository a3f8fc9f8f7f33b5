"""Where ports are published if Docker is on another host, and that proxies have a password."""

import http.server
import threading
from pathlib import Path
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest

from kubedrill.cluster.config import spec
from kubedrill.cluster.host.docker import docker_check, ssh_ports
from kubedrill.cluster.host.docker.docker_check import DockerLocation
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes import tls_proxy, way
from kubedrill.cluster.nodes.base import NetworkSpec
from kubedrill.cluster.nodes.docker import ports
from kubedrill.cluster.nodes.kubernetes import objects
from kubedrill.cluster.nodes.record import PROXY, SPEC
from kubedrill.system import shell
from kubedrill.system.errors import KubedrillError

KIND = """
nodes:
- extraPortMappings:
  - {containerPort: 80, hostPort: 8080}
  - {containerPort: 81, hostPort: 8081, listenAddress: 127.0.0.1}
  - {containerPort: 53, hostPort: 8053, protocol: UDP, listenAddress: 0.0.0.0}
"""


@pytest.fixture
def asked(tmp_path: Path) -> spec.ClusterSpec:
    (tmp_path / "kind.yaml").write_text(KIND)
    return spec_loader.load(tmp_path / "kind.yaml", {})


def created(
    address: str, asked: spec.ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> tuple[DockerLocation, dict[str, str]]:
    monkeypatch.setenv("DOCKER_HOST", address)
    place = docker_check.locate({}, [], mine=lambda _: False, host="big")
    return place, {SPEC: asked.to_json(), **ports.build_metadata(asked, place)}


def list_addresses(place: DockerLocation, metadata: dict[str, str]) -> list[str]:
    published = [(8080, "tcp"), (8081, "tcp"), (8053, "udp")]
    return [ports.choose_listen_address(place, metadata, *port) for port in published]


def test_with_tcp_a_port_is_open_only_on_request_and_the_proxy_has_tls(
    asked: spec.ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, metadata = created("tcp://big:2376", asked, monkeypatch)
    assert list_addresses(place, metadata) == ["127.0.0.1", "127.0.0.1", "0.0.0.0"]
    url = urlsplit(metadata[PROXY])
    tunnel = tls_proxy.find_tunnel("lab", metadata)
    assert (url.hostname, url.port, tunnel.host) == ("127.0.0.1", tunnel.local_port, "big")
    closed, kept, wide, proxy = ports.describe(place, metadata, asked)
    assert closed.endswith("listenAddress: 0.0.0.0 opens it to everybody")
    assert kept.endswith("127.0.0.1:8081 of Docker's host, which this machine does not reach")
    assert "big:8053, open to everybody" in wide
    assert f"tls://big:{tunnel.port}" in proxy
    assert "listenAddress" not in metadata[SPEC], "released versions would refuse the cluster"


def test_an_older_cluster_behind_tcp_is_reached_as_before(
    asked: spec.ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, _ = created("tcp://big:2376", asked, monkeypatch)
    metadata = {PROXY: "http://lab:secret@big:4000", "loopback-ports": "8081/tcp"}
    assert tls_proxy.find_tunnel("lab", metadata) is None
    assert list_addresses(place, metadata) == ["0.0.0.0", "127.0.0.1", "0.0.0.0"]
    assert ports.describe(place, metadata, asked)[-1].endswith("again to get TLS")


def test_with_ssh_ports_stay_on_loopback(
    asked: spec.ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, metadata = created("ssh://me@big", asked, monkeypatch)
    monkeypatch.setattr(ssh_ports, "ensure_tunnel", ensure := Mock())
    ports.forward(place, "lab", metadata)
    proxy = urlsplit(metadata[PROXY])
    ensure.assert_called_once_with("ssh://me@big", "lab", {proxy.port, 8080, 8081})
    assert (
        proxy.hostname
        == place.publish
        == ports.choose_listen_address(place, metadata, 8080, "tcp")
        == "127.0.0.1"
    )
    assert ["through ssh" in line for line in ports.describe(place, metadata, asked)] == [
        True,
        True,
        False,
    ]


def test_an_older_cluster_behind_ssh_is_reached_as_before(
    asked: spec.ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, metadata = created("ssh://me@big", asked, monkeypatch)
    metadata[PROXY] = "http://lab:secret@big:4000"
    monkeypatch.setattr(ssh_ports, "ensure_tunnel", ensure := Mock())
    ports.forward(place, "lab", metadata)
    ensure.assert_not_called()
    assert "big:8080, open to everybody" in ports.describe(place, metadata, asked)[0]


def test_ssh_listens_on_loopback_and_its_failure_is_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    commands = []

    def fail(argv: list[str], log: Path) -> Mock:
        commands.append(argv)
        log.write_text("bind [127.0.0.1]:8080: Address already in use\n")
        return Mock(poll=lambda: 255)

    monkeypatch.setattr(shell, "start_daemon", fail)
    with pytest.raises(KubedrillError, match="8080: Address already in use"):
        ssh_ports.ensure_tunnel("ssh://me@big:2222", "lab", [8080])
    assert " ".join(commands[0]).endswith("-l me -p 2222 -L 127.0.0.1:8080:127.0.0.1:8080 -- big")


def test_the_proxy_of_a_cluster_in_pods_gets_a_password_and_only_its_tls_is_published() -> None:
    url, another = (tls_proxy.build_metadata("192.0.2.7", 31234)[PROXY] for _ in range(2))
    assert urlsplit(url).hostname == "127.0.0.1"
    password = urlsplit(url).password
    assert password
    assert password not in another
    manifests = objects.namespace_objects(
        "lab", NetworkSpec("172.28.0.0/24", {PROXY: url}), "", "an image", None
    )
    (secret,) = [manifest for manifest in manifests if password in str(manifest)]
    assert (secret["kind"], secret["stringData"]) == (
        "Secret",
        {"ENTRANCE_LOGIN": f"lab:{password}"},
    )
    (container,) = manifests[-1]["spec"]["template"]["spec"]["containers"]
    assert container["envFrom"] == [
        {"secretRef": secret["metadata"]},
        {"secretRef": {**objects.build_key_secret("")["metadata"], "optional": True}},
    ]
    (service,) = [manifest for manifest in manifests if manifest["kind"] == "Service"]
    (port,) = service["spec"]["ports"]
    assert f"OPENSSL-LISTEN:{port['port']}," in " ".join(container["command"])


@pytest.mark.parametrize(("status", "is_open"), [(405, True), (407, False)])
def test_a_proxy_without_a_password_is_noticed(status: int, is_open: bool) -> None:
    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_error(status)

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert way.is_open_to_all(f"http://lab:secret@127.0.0.1:{server.server_port}") == is_open
