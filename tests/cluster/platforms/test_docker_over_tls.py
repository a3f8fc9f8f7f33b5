"""Docker is reached by tcp:// with TLS, from a network namespace that has no way to containers."""

import contextlib
import os
import socket
import ssl
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kubedrill.cluster.host import kubectl
from kubedrill.cluster.host.docker import docker_socket, relay
from kubedrill.cluster.operate.cluster import Platform
from kubedrill.system import paths, shell
from kubedrill.system.shell import Result

# Only root can make the network namespace.
pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.root]
NAME = "test-tls"
DOCKERS_HOST = "198.18.7.1"
CONNECT = f"""\
ip link add {NAME} type veth peer name eth0 netns {NAME}
ip address add {DOCKERS_HOST}/30 dev {NAME}
ip link set {NAME} up
ip -netns {NAME} address add 198.18.7.2/30 dev eth0
ip -netns {NAME} link set eth0 up
ip -netns {NAME} link set lo up
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=docker \\
    -addext subjectAltName=IP:{DOCKERS_HOST} -keyout key.pem -out cert.pem
cp cert.pem ca.pem
"""
PORTS = """\
nodes:
  control-plane-1:
    ports:
    - {nodePort: 30080, hostPort: 28080}
    - {nodePort: 30081, hostPort: 28081, listenAddress: 0.0.0.0}
"""
KUBEDRILL = (sys.executable, "-m", "kubedrill")
Client = Callable[..., Result]


@contextlib.contextmanager
def docker_behind_tls(certificates: Path) -> Iterator[int]:
    """Offer this machine's Docker as `dockerd --tlsverify` would, and yield the port."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
    tls.load_verify_locations(certificates / "ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.options |= getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)

    def open_docker() -> socket.socket:
        docker = socket.socket(socket.AF_UNIX)
        docker.connect(str(docker_socket.local_socket()))
        return docker

    def serve(client: socket.socket) -> None:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            relay.relay_connection(tls.wrap_socket(client, server_side=True), open_docker)

    def accept() -> None:
        with contextlib.suppress(OSError):  # closed at the end
            while True:
                threading.Thread(target=serve, args=server.accept()[:1], daemon=True).start()

    with socket.create_server((DOCKERS_HOST, 0)) as server:
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield server.getsockname()[1]
        finally:
            server.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def client(tmp_path: Path) -> Iterator[Client]:
    """Return a function that runs a command on the user's machine."""
    with contextlib.ExitStack() as undo:
        shell.run(["ip", "netns", "add", NAME])
        undo.callback(shell.run, ["ip", "netns", "delete", NAME])
        shell.run(["sh", "-ec", CONNECT], cwd=tmp_path)
        port = undo.enter_context(docker_behind_tls(tmp_path))
        variables = {
            "DOCKER_HOST": f"tcp://{DOCKERS_HOST}:{port}",
            "DOCKER_TLS_VERIFY": "1",
            "DOCKER_CERT_PATH": str(tmp_path),
            "HOME": str(tmp_path),
            "PATH": os.environ["PATH"],
            "XDG_CACHE_HOME": str(paths.cache().parent),
        }
        settings = [f"{name}={value}" for name, value in variables.items()]

        def run(*argv: str, check: bool = True) -> Result:
            command = ["ip", "netns", "exec", NAME, "env", "-i", *settings, *argv]
            return shell.run(command, cwd=paths.repository(), check=check, timeout=600)

        undo.callback(run, *KUBEDRILL, "down", "--name", NAME, check=False)
        yield run


def test_no_port_is_more_open_than_dockers(client: Client, place: Platform, tmp_path: Path) -> None:
    def list_open_ports() -> dict[int, int]:
        containers = [item for item in place.docker.containers() if NAME in item["Names"][0]]
        published = [port for item in containers for port in item["Ports"] if "IP" in port]
        return {
            port["PrivatePort"]: port["PublicPort"]
            for port in published
            if port["IP"] != "127.0.0.1"
        }

    (tmp_path / "ports.yaml").write_text(PORTS)
    flags = ("--name", NAME, "--workers", "1", "--config", str(tmp_path / "ports.yaml"))
    client(*KUBEDRILL, "up", *flags)

    assert list_open_ports().keys() == {3129, 30081}
    url_path = "--output=jsonpath={.clusters[0].cluster.proxy-url}"
    assert "@127.0.0.1:" in client(kubectl.program(), "config", "view", "--raw", url_path).stdout
    # The proxy would respond with 407 to whoever gets through.
    curl = ("curl", "--silent", "--insecure", "--max-time", "5", "--write-out", "%{http_code}")
    proxy = f"{DOCKERS_HOST}:{list_open_ports()[3129]}"
    other_key = ("--cert", str(tmp_path / "cert.pem"), "--key", str(tmp_path / "key.pem"))
    for request in ([f"http://{proxy}"], [f"https://{proxy}"], [*other_key, f"https://{proxy}"]):
        assert client(*curl, *request, check=False).stdout == "000"
    (key,) = tmp_path.rglob("tls/*/*.pem")
    assert client(*curl, "--cert", str(key), f"https://{proxy}").stdout.endswith("407")

    client(*KUBEDRILL, "scenario", "hello", "--name", NAME)
    # Deleting its key ends the tunnel, as a reboot of the user's machine would.
    key.unlink()
    client(*KUBEDRILL, "stop", "--name", NAME)
    place.docker.act("kill", f"{NAME}-entrance")
    client(*KUBEDRILL, "start", "--name", NAME)
    assert client(kubectl.program(), "get", "nodes", "--output=name").stdout.count("node/") == 2

    client(*KUBEDRILL, "down", "--name", NAME)
    assert not list_open_ports()
    assert not client("ss", "--listening", "--tcp", "--no-header").stdout
