"""A user's cluster may be busy and large. Its API is a mock on this machine."""

import gzip
import json
import shutil
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from unittest.mock import Mock
from urllib.parse import parse_qsl, urlsplit

import pytest
from kubeconfigs import login
from source_cluster import SourceCluster

from kubedrill.cluster.kube import client
from kubedrill.cluster.kube.access.login import Login
from kubedrill.production.survey import saving
from kubedrill.system import wait
from kubedrill.system.errors import KubedrillError

NODES = "/api/v1/nodes"
NODE_COUNT = 1204
DISCOVERY = {
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/apis": {"kind": "APIGroupList", "groups": []},
    "/api/v1": {
        "kind": "APIResourceList",
        "groupVersion": "v1",
        "resources": [{"name": "nodes", "kind": "Node", "namespaced": False, "verbs": ["list"]}],
    },
}


class BusyApi(ThreadingHTTPServer):
    """Serves a SourceCluster.

    Attributes:
        refusals: the status and Retry-After of the next responses to a list of nodes.
        expiry: the metadata of the 410 with which the token of the second page is refused.
        lists: the query of each request for the nodes.
    """

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), BusyHandler)
        self.source = SourceCluster()
        nodes = self.source.nodes
        for number in range(NODE_COUNT - len(nodes)):
            info = {**nodes[-1]["status"]["nodeInfo"], "operatingSystem": "windows"}
            metadata = {"name": f"n{number}", "labels": {"kubernetes.io/os": "windows"}}
            nodes.append({"metadata": metadata, "spec": {}, "status": {"nodeInfo": info}})
        self.refusals: list[tuple[int, str]] = []
        self.expiry: dict[str, str] | None = None
        self.lists: list[dict[str, str]] = []
        self.uncompressed: list[str] = []
        self.kubeconfig = login({"token": "t"}, server=f"http://127.0.0.1:{self.server_port}")


class BusyHandler(BaseHTTPRequestHandler):
    server: BusyApi

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        source = self.server.source
        if url.path == NODES:
            self.list_nodes(dict(parse_qsl(url.query)))
        elif url.path.endswith(("/pods", "/daemonsets")):
            self.respond(200, {"items": source.items(url.path)})
        else:
            self.respond(200, DISCOVERY.get(url.path) or source.read(url.path) or {})

    def list_nodes(self, query: dict[str, str]) -> None:
        api = self.server
        api.lists.append(query)
        refusal = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "no"}
        if api.refusals:
            status, retry_after = api.refusals.pop(0)
            self.respond(status, {**refusal, "code": status}, retry_after)
        elif query.get("continue") == "old-500" and api.expiry is not None:
            self.respond(410, {**refusal, "code": 410, "reason": "Expired", "metadata": api.expiry})
        else:
            start = int(query.get("continue", "old-0").partition("-")[2])
            end = start + int(query.get("limit", NODE_COUNT))
            metadata = {"continue": f"old-{end}"} if end < NODE_COUNT else {}
            page = {"metadata": metadata, "items": api.source.nodes[start:end]}
            self.respond(200, {"kind": "NodeList", "apiVersion": "v1", **page})

    def respond(self, status: int, content: object, retry_after: str = "") -> None:
        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        if retry_after:
            self.send_header("Retry-After", retry_after)
        if "gzip" in self.headers.get("Accept-Encoding", ""):
            self.send_header("Content-Encoding", "gzip")
            body = gzip.compress(body)
        else:
            self.server.uncompressed.append(self.path)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[BusyApi]:
    with BusyApi() as server:
        (tmp_path / "config").write_text(server.kubeconfig)
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    slept: list[float] = []
    monkeypatch.setattr(wait, "time", Mock(wraps=time, sleep=slept.append))
    return slept


def read_node_names() -> list[str]:
    survey = saving._read_source("x", saving.REAL)
    return [node.name for node in survey.nodes or ()]


def test_like_waits_as_asked_and_reads_compressed_pages(api: BusyApi, pauses: list[float]) -> None:
    api.refusals = [(429, "3"), (504, "1")]
    assert len(set(read_node_names())) == NODE_COUNT
    assert pauses == [3, 1]
    assert [query.get("continue") for query in api.lists[2:]] == [None, "old-500", "old-1000"]
    assert api.uncompressed == []


@pytest.mark.parametrize(
    ("expiry", "last_query"),
    [
        ({"continue": "new-500"}, {"limit": "500", "continue": "old-1000"}),
        ({"continue": "old-500"}, {}),
        ({}, {}),
    ],
)
def test_an_expired_token_loses_and_doubles_no_node(
    api: BusyApi, expiry: dict[str, str], last_query: dict[str, str]
) -> None:
    api.expiry = expiry
    names = read_node_names()
    assert len(names) == len(set(names)) == NODE_COUNT
    assert api.lists[1]["continue"] == "old-500"
    assert api.lists[-1] == last_query


@pytest.mark.parametrize(
    ("status", "retry_after", "requests"),
    [(429, "1", 11), (429, "", 1), (429, "86400", 1), (429, "-1", 1), (400, "1", 1)],
)
def test_waiting_has_an_end(
    api: BusyApi, pauses: list[float], status: int, retry_after: str, requests: int
) -> None:
    api.refusals = [(status, retry_after)] * 20
    with pytest.raises(KubedrillError, match="cannot read the cluster") as raised:
        read_node_names()
    assert f"{NODES} returned {status}" in raised.value.evidence
    assert len(api.lists) == len(pauses) + 1 == requests


def test_a_client_that_measures_never_retries(api: BusyApi) -> None:
    api.refusals = [(429, "0")]
    with pytest.raises(client.ApiUnavailable):
        client.Kube(api.kubeconfig).items(NODES)
    assert api.lists == [{}]


@pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
@pytest.mark.thorough
def test_readers_that_use_kubectl_survive_the_same(api: BusyApi) -> None:
    api.refusals = [(429, "0")]
    api.expiry = {"continue": "new-500"}
    result = Login.of("x").kubectl("get", "nodes", "--output=json")
    assert len(json.loads(result.stdout)["items"]) == NODE_COUNT
    assert api.lists[0]["limit"] == "500"
    assert api.uncompressed == []
