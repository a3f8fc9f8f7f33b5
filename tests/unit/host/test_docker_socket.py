"""What is asked of an engine's socket, answered by a server made here."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kubedrill.host.docker import docker_socket


def test_the_socket_that_docker_host_names() -> None:
    assert docker_socket.socket_path({}) == docker_socket.choose_default_socket()
    assert docker_socket.socket_path({"DOCKER_HOST": "unix:///run/user/1/docker.sock"}) == Path(
        "/run/user/1/docker.sock"
    )
    assert docker_socket.socket_path({"DOCKER_HOST": "tcp://elsewhere:2376"}) is None


@contextlib.contextmanager
def served(path: Path, answer: Callable[[socket.socket], None]) -> Iterator[None]:
    """Somebody who answers the first that comes to a unix socket."""
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(path))
        server.listen()

        def serve() -> None:
            client, _ = server.accept()
            with client:
                answer(client)

        thread = threading.Thread(target=serve)
        thread.start()
        yield
        thread.join(timeout=5)


@pytest.mark.parametrize(
    ("line", "expected"),
    [(b"HTTP/1.0 200 OK\r\n\r\nOK", "answers"), (b"HTTP/1.0 500 no\r\n\r\n", "silent")],
)
def test_asking_a_socket(tmp_path: Path, line: bytes, expected: str) -> None:
    path = tmp_path / "s"
    assert docker_socket.ping(path) == "silent"
    assert docker_socket.find_listener_pid(path) is None

    def answer(client: socket.socket) -> None:
        client.recv(1000)
        client.sendall(line)

    with served(path, answer):
        assert docker_socket.ping(path) == expected


@pytest.mark.parametrize(
    ("head", "taken"),
    [
        (b"HTTP/1.1 101 UPGRADED\r\nUpgrade: tcp\r\n\r\n", True),
        (b"HTTP/1.1 200 OK\r\n\r\n", True),
        (b"HTTP/1.1 409 Conflict\r\nContent-Length: 4\r\n\r\n", False),
        (b"", False),
        (b"HTTP/1.1 101 UPG", False),
    ],
)
def test_taking_a_connection_over(tmp_path: Path, head: bytes, taken: bool) -> None:
    path = tmp_path / "s"
    assert docker_socket.hijack_connection(path, "/exec/1/start", "{}", 5) is None, (
        "nobody is there"
    )
    got: list[bytes] = []

    def answer(client: socket.socket) -> None:
        got.append(client.recv(1000))
        client.sendall(head + (b"more" if taken else b""))  # in one packet with the head
        if taken:
            got.append(client.recv(1000))

    with served(path, answer):
        stream = docker_socket.hijack_connection(path, "/exec/1/start", "{}", 5)
        assert (stream is not None) == taken
        if stream is not None:
            with stream:
                assert stream.recv(1000) == b"more"
                assert stream.gettimeout() is None
                stream.sendall(b"sent")
    assert got[0].startswith(b"POST /exec/1/start HTTP/1.1\r\n")
    assert got[0].endswith(b"Content-Length: 2\r\n\r\n{}")
    assert got[1:] == ([b"sent"] if taken else [])
