"""A lab whose nodes are pods of another cluster, which is one of containers here."""

import os
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from drilling import passes

from kubedrill.cluster.host.docker import tls_tunnel
from kubedrill.cluster.images import build
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import pod_image
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes import record, way
from kubedrill.cluster.nodes.kubernetes import objects
from kubedrill.cluster.nodes.tls_proxy import TLS_PROXY
from kubedrill.cluster.operate import down, lifecycle, up
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.cluster.operate.container_images import load
from kubedrill.system import paths, shell
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 1}


@pytest.fixture(scope="module")
def inner(lab: Cluster, place: Platform, console: Console, user_config: Path) -> Iterator[Cluster]:
    """A lab of two nodes, both on the host's only worker."""
    built = build.ensure(place.docker, lab.spec.kubernetes, place.missing, console.say)
    load.load(
        place.docker,
        pod_image.ensure(place.docker, built, components.go_version(), console.say),
        lab.nodes,
    )
    host = {"context": f"kubedrill-{lab.spec.name}"}
    given = {
        "name": f"test-{os.getpid()}-in-pods",
        "provider": "kubernetes",
        "hostCluster": host,
        "workers": 1,
    }
    asked = spec_loader.load(None, given)
    try:
        yield up.up(place, asked, console).cluster
    finally:
        down.down(place.provider, asked.name, console)


def test_only_tls_reaches_its_proxy(lab: Cluster, inner: Cluster, place: Platform) -> None:
    assert urlsplit(inner.proxy).hostname == "127.0.0.1"
    published = urlsplit(record.stored(place.provider, inner.spec.name)[TLS_PROXY]).netloc
    (key,) = paths.state().glob(f"tls/{inner.spec.name}@*/*.pem")

    def request(*arguments: str) -> str:
        """Return the status of a response; 000 if there is none. The proxy's own is 407."""
        curl = ["curl", "--silent", "--insecure", "--noproxy", "*", "--max-time", "5"]
        result = shell.run([*curl, "--write-out", "%{http_code}", *arguments], check=False)
        return result.stdout[-3:]

    assert request(f"http://{published}") == "000"
    assert request(f"https://{published}") == "000"
    assert request("--cert", str(key), f"https://{published}") == "407"

    # A new pod has the same key, so kubectl goes on without a command of kubedrill.
    selector = f"--selector=app={objects.PROXY_NAME}"
    lab.node("control-plane-1").run(["kubectl", "delete", "pods", "--all-namespaces", selector])
    local_end = f"http://127.0.0.1:{urlsplit(inner.proxy).port}"
    until(
        lambda: request(local_end),
        lambda status: (status == "407", status),
        within=90,
        what="the new proxy",
    )

    # A reboot of the user's machine ends the tunnel, and any command starts it again.
    tls_tunnel.stop(inner.spec.name, published.partition(":")[0])
    assert request(local_end) == "000"
    place.provider.network(inner.spec.name)
    assert request(local_end) == "407"


def test_its_nodes_are_machines(
    lab: Cluster, inner: Cluster, place: Platform, console: Console
) -> None:
    assert not way.is_open_to_all(inner.proxy)
    passes(inner, console, "hello")
    worker = inner.node("worker-1")
    worker.run(["touch", "/etc/kept", "/var/lib/kept"])
    worker.kill()
    assert worker.state() == "stopped"
    assert lifecycle.start_and_wait(inner, console)
    assert worker.run(["hostname", "-I"]).stdout.split()[0] == worker.address
    worker.run(["test", "-e", "/etc/kept", "-a", "-e", "/var/lib/kept"])
    down.down(place.provider, inner.spec.name, console)
    assert inner.spec.name not in place.provider.clusters()
    left = Kube(lab.admin_conf()).items(
        "/api/v1/namespaces", labelSelector=f"{objects.CLUSTER}={inner.spec.name}"
    )
    assert left == []
    assert not list(paths.state().glob(f"tls/{inner.spec.name}@*"))
