"""A local socket that leads to a Docker daemon on another host."""

import http.server
import os
import socket
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubedrill.cluster.host.docker import docker_socket, docker_tls, relay
from kubedrill.system import shell
from kubedrill.system.errors import DaemonUnavailable


class FakeDaemon(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"OK")

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def daemon() -> Iterator[http.server.ThreadingHTTPServer]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), FakeDaemon) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def test_tcp(daemon: http.server.ThreadingHTTPServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{daemon.server_port}")
    assert docker_socket.docker_responds()
    assert docker_socket.local_socket() == docker_socket.local_socket(), "one socket for all calls"
    assert docker_socket.local_socket().stat().st_uid == os.getuid()


def test_a_leftover_path_of_certificates_switches_no_tls_on(
    daemon: http.server.ThreadingHTTPServer, certificates: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{daemon.server_port}")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(certificates))
    assert docker_socket.docker_responds()


@pytest.fixture
def certificates(tmp_path: Path) -> Path:
    """Return a folder with one certificate for Docker and its clients."""
    made = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:prime256v1",
        "-nodes",
    ]
    names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"]
    shell.run(
        [*made, *names, "-keyout", str(tmp_path / "key.pem"), "-out", str(tmp_path / "cert.pem")]
    )
    (tmp_path / "ca.pem").write_text((tmp_path / "cert.pem").read_text())
    return tmp_path


def of_server(certificates: Path) -> ssl.SSLContext:
    """Return the settings of `dockerd --tlsverify`."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
    tls.load_verify_locations(certificates / "ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    return tls


def test_tls(
    daemon: http.server.ThreadingHTTPServer, certificates: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    daemon.socket = of_server(certificates).wrap_socket(daemon.socket, server_side=True)
    monkeypatch.setenv("DOCKER_HOST", f"tcp://localhost:{daemon.server_port}")
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(certificates))
    assert docker_socket.docker_responds()


@pytest.mark.parametrize("encrypted", [False, True])
def test_much_at_once_in_both_directions_and_an_answer_after_the_end(
    certificates: Path, encrypted: bool
) -> None:
    """As `cat FILE | kubedrill exec NODE cat` does."""
    text = b"0123456789abcdef" * 200_000
    with socket.create_server(("127.0.0.1", 0)) as listening:

        def echo() -> None:
            plain, _ = listening.accept()
            with (
                of_server(certificates).wrap_socket(plain, server_side=True)
                if encrypted
                else plain as client
            ):
                size = 0
                while size < len(text):
                    piece = client.recv(1 << 16)
                    size += len(piece)
                    client.sendall(piece)
                client.sendall(b"end")

        threading.Thread(target=echo, daemon=True).start()
        address = f"tcp://localhost:{listening.getsockname()[1]}"
        tls = docker_tls.from_context(certificates, verify=True) if encrypted else None
        way = relay.open_relay(address, tls)
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(way))

            def send() -> None:
                client.sendall(text)
                client.shutdown(socket.SHUT_WR)

            (sender := threading.Thread(target=send, daemon=True)).start()
            client.settimeout(20)
            with client.makefile("rb") as stream:
                assert stream.read() == text + b"end"
            sender.join()


def test_a_docker_that_is_gone_ends_the_connection() -> None:
    """One whose host was switched off closes nothing."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        opened = relay.connect_to(listening.getsockname(), None)
        with opened:
            assert opened.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
            silent = opened.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT) * opened.getsockopt(
                socket.IPPROTO_TCP, socket.TCP_KEEPINTVL
            )
            assert silent + opened.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) <= 60


def test_nobody_is_there(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{port}")
    assert not docker_socket.docker_responds()


@pytest.mark.parametrize(
    "address", ["npipe:////./pipe/docker_engine", "fd://", "tcp://", "tcp://host:port"]
)
def test_other_kinds_of_address(address: str) -> None:
    with pytest.raises(DaemonUnavailable) as raised:
        relay.open_relay(address)
    assert address in raised.value.evidence[0]


@pytest.mark.parametrize("works", [True, False])
def test_ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, works: bool) -> None:
    """A program in place of ssh forwards the socket, or ends with an error."""
    program = tmp_path / "ssh"
    serve = (
        'for last; do case $last in *:/var/run/docker.sock) touch "${last%%:*}";; esac; '
        "done; exec cat"
    )
    program.write_text(
        f'#!/bin/sh\necho "$@" >{tmp_path}/given\n'
        f"{serve if works else 'echo no route >&2; exit 255'}\n"
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    address = f"ssh://me@far{'' if works else '2'}:2222"
    if works:
        assert relay.open_relay(address).exists()
        assert (tmp_path / "given").read_text().split()[-2:] == ["far", "cat"]
        assert "-l me -p 2222 -L" in (tmp_path / "given").read_text()
    else:
        with pytest.raises(DaemonUnavailable) as raised:
            relay.open_relay(address)
        assert raised.value.evidence == ("no route",)


@pytest.mark.parametrize(
    ("path", "forwarded"),
    [("/", "/var/run/docker.sock"), ("/run/other%20one.sock", "/run/other one.sock")],
)
def test_ssh_with_the_path_of_a_socket(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: str, forwarded: str
) -> None:
    program = tmp_path / "ssh"
    program.write_text(
        '#!/bin/sh\nfor last; do case $last in /*:/*) echo "forward ${last#*:}" >&2;; esac; done\n'
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with pytest.raises(DaemonUnavailable) as raised:
        relay.open_relay(f"ssh://far{path}")
    assert raised.value.evidence == (f"forward {forwarded}",)
    with pytest.raises(DaemonUnavailable, match="colon"):
        relay.open_relay("ssh://far/run:22")
