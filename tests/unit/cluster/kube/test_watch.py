"""Watches against an API that speaks over a real socket: lists, streams, forgets, breaks off."""

import json
import queue
import threading
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
from kubeconfigs import login

from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.kube.watch import Watches

END = "end"


def pod(name: str, version: int) -> dict[str, Any]:
    return {"metadata": {"name": name, "uid": name, "resourceVersion": str(version)}}


class Api(ThreadingHTTPServer):
    """Answers lists and watches of pods as a test says; everything else is empty and silent."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.asked: queue.Queue[str] = queue.Queue()
        self.streams: queue.Queue[list[object]] = queue.Queue()
        self.ended = threading.Event()
        self.statuses: queue.Queue[int] = queue.Queue()
        threading.Thread(target=self.serve_forever, args=(0.005,), daemon=True).start()

    @property
    def kubeconfig(self) -> str:
        return login({}, server=f"http://127.0.0.1:{self.server_port}")


class _Handler(BaseHTTPRequestHandler):
    server: Api
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        path, query = urlsplit(self.path).path, parse_qs(urlsplit(self.path).query)
        mine = path == "/api/v1/pods"
        if mine and "watch" in query and not self.server.statuses.empty():
            body = b'{"kind": "Status"}'
            self.send_response(self.server.statuses.get())
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
            return
        self.send_response(200)
        if "watch" not in query:
            body = json.dumps(
                {"metadata": {"resourceVersion": "10"}, "items": [pod("a", 9)] if mine else []}
            ).encode()
            if mine:
                self.server.asked.put("list")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
            return
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        if not mine:
            self.server.ended.wait(20)
            return
        self.server.asked.put(f"watch from {query['resourceVersion'][0]}")
        for change in self.server.streams.get(timeout=20):
            data = change if isinstance(change, bytes) else json.dumps(change).encode() + b"\n"
            self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))
            self.wfile.flush()
        self.close_connection = True

    def log_message(self, format: str, *args: Any) -> None:
        """Nothing."""


class Heard:
    """A sink that keeps what it was told of pods."""

    def __init__(self) -> None:
        self.updates: queue.Queue[str] = queue.Queue()

    def listed(self, kind: str, items: Sequence[Object]) -> None:
        if kind == "pods":
            self.updates.put("all: " + " ".join(item["metadata"]["name"] for item in items))

    def changed(self, kind: str, what: str, item: Object) -> None:
        self.updates.put(f"{what} {item['metadata']['name']}")

    def lost(self, kind: str, why: str) -> None:
        if kind == "pods":
            self.updates.put("lost")


@pytest.fixture
def api() -> Iterator[Api]:
    with Api() as made:
        yield made
        made.ended.set()
        made.shutdown()


@pytest.fixture
def heard(api: Api) -> Iterator[Heard]:
    sink = Heard()
    watches = Watches(api.kubeconfig, sink, pause=0.01)
    watches.start()
    yield sink
    api.streams.put([])
    watches.stop()


def take_updates(source: queue.Queue[str], count: int) -> list[str]:
    return [source.get(timeout=10) for _ in range(count)]


def test_a_watch_goes_on_where_its_stream_broke(api: Api, heard: Heard) -> None:
    whole = json.dumps({"type": "ADDED", "object": pod("b", 12)}).encode()
    api.streams.put(
        [
            whole[:20],
            whole[20:] + b"\n",
            {"type": "BOOKMARK", "object": pod("", 15)},
            b'{"type": "ADD',
        ]
    )
    api.streams.put([{"type": "DELETED", "object": pod("a", 16)}])
    assert take_updates(heard.updates, 3) == ["all: a", "ADDED b", "DELETED a"]
    assert take_updates(api.asked, 4) == ["list", "watch from 10", "watch from 15", "watch from 16"]


def test_where_the_api_has_forgotten_the_version_it_lists_anew(api: Api, heard: Heard) -> None:
    api.streams.put(
        [{"type": "ERROR", "object": {"kind": "Status", "code": 410, "message": "too old"}}]
    )
    assert take_updates(heard.updates, 2) == ["all: a", "all: a"]
    assert take_updates(api.asked, 4) == ["list", "watch from 10", "list", "watch from 10"]


def test_a_watch_that_is_refused_is_reported_and_tried_again(api: Api, heard: Heard) -> None:
    api.streams.put(
        [{"type": "ERROR", "object": {"kind": "Status", "code": 500, "message": "etcd is gone"}}]
    )
    assert take_updates(heard.updates, 2) == ["all: a", "lost"]
    assert take_updates(api.asked, 3) == ["list", "watch from 10", "watch from 10"]


@pytest.mark.parametrize(("status", "expected"), [(403, "lost"), (503, "lost"), (410, "all: a")])
def test_a_status_is_reported_or_what_it_says_is_done(api: Api, status: int, expected: str) -> None:
    """403: an API server that starts does not know yet who may do what. 410:
    the version is forgotten.
    """
    api.statuses.put(status)
    sink = Heard()
    watches = Watches(api.kubeconfig, sink, pause=0.01)
    watches.start()
    assert take_updates(sink.updates, 2) == ["all: a", expected]
    assert take_updates(api.asked, 2 if expected == "lost" else 3)[-1] == "watch from 10"
    api.streams.put([])
    watches.stop()


def test_a_broken_handshake_is_reported_and_tried_again(api: Api) -> None:
    """So an API server answers that starts, or a port that somebody else has meanwhile."""
    sink = Heard()
    watches = Watches(api.kubeconfig.replace("http:", "https:"), sink, pause=0.01)
    watches.start()
    assert take_updates(sink.updates, 3) == ["lost"] * 3
    watches.stop()


def test_silent_streams_end_and_all_begins_anew_on_reconnect(api: Api) -> None:
    watches = Watches(api.kubeconfig, Heard(), pause=0.01)
    watches.start()
    assert take_updates(api.asked, 2) == ["list", "watch from 10"]
    before = threading.active_count()
    watches.reconnect()
    # Not from the version seen last: to a store that a checkpoint has put back that one is in the
    # future.
    assert take_updates(api.asked, 2) == ["list", "watch from 10"]
    assert threading.active_count() <= before + 8
    watches.stop()
    assert [
        thread.name for thread in threading.enumerate() if thread.name.startswith("watch-")
    ] == []
    api.streams.put([])
    api.streams.put([])
