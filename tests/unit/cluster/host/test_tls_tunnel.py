"""The process that leads from 127.0.0.1 to a proxy behind TLS."""

import contextlib
import socket
import socketserver
import ssl
import stat
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubedrill.cluster.host import facts
from kubedrill.cluster.host.docker import tls_tunnel
from kubedrill.cluster.host.docker.tls_tunnel import TlsTunnel
from kubedrill.system import paths, shell
from kubedrill.system.errors import KubedrillError

pytestmark = pytest.mark.thorough


def make_key(file: Path) -> str:
    kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    certificate = shell.run(
        ["openssl", "req", "-x509", *kind, "-subj", "/CN=a", "-keyout", str(file)]
    )
    file.write_text(file.read_text() + certificate.stdout)
    return file.read_text()


@pytest.fixture
def key(tmp_path: Path) -> str:
    return make_key(tmp_path / "key.pem")


@pytest.fixture
def tunnel(tmp_path: Path, key: str) -> Iterator[TlsTunnel]:
    """A tunnel to a server that echoes. It would also serve a client without a key."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "key.pem")

    class Echo(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), tls.wrap_socket(self.request, True) as client:
                client.sendall(client.recv(100))

    with socketserver.TCPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        made = TlsTunnel("lab", facts.free_port(), "127.0.0.1", server.server_address[1])
        yield made
        tls_tunnel.stop("lab", "127.0.0.1")
        server.shutdown()


def send(tunnel: TlsTunnel) -> bytes:
    with socket.create_connection(("127.0.0.1", tunnel.local_port), timeout=10) as client:
        client.sendall(b"password")
        with contextlib.suppress(ConnectionResetError):
            return client.recv(100)
    return b""


def test_it_runs_once_and_leaves_nothing(tunnel: TlsTunnel, key: str) -> None:
    tunnel.ensure("first", lambda: key)
    tunnel.ensure("first", lambda: pytest.fail("it was started again"))
    assert send(tunnel) == b"password"
    (file,) = paths.state().rglob("*.pem")
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    tls_tunnel.stop("lab", "127.0.0.1")
    assert not file.exists()
    with pytest.raises(ConnectionRefusedError):
        send(tunnel)


def test_a_server_with_another_key_gets_nothing(
    tunnel: TlsTunnel, key: str, tmp_path: Path
) -> None:
    tunnel.ensure("first", lambda: make_key(tmp_path / "other.pem"))
    assert send(tunnel) == b""
    tunnel.ensure("second", lambda: key)
    assert send(tunnel) == b"password"


def test_a_taken_port_is_named(tunnel: TlsTunnel, key: str) -> None:
    with (
        socket.create_server(("127.0.0.1", tunnel.local_port)),
        pytest.raises(KubedrillError, match=f"port {tunnel.local_port} of this machine must be"),
    ):
        tunnel.ensure("first", lambda: key)
