"""A shop whose manifests are written for any cluster,
behind an ingress controller that is installed as its makers say.

It runs on a cluster of the README's first command, and on one from a file of kind as tutorials have
it.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
import shop
import yaml
from manual import commands, followed
from workload import kubectl

from kubedrill.cli.commands import operations
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.operate import down, up
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.system.errors import CommandFailed
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
FIRST, KIND = "the first command", "a kind file"
# What users of kind set, since its Services have no addresses: the controller takes port 80 of the
# node that has it.
ON_A_PORT = {
    "nodeSelector": {"ingress-ready": "true"},
    "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}],
    "containers": [{"name": "traefik", "ports": [{"containerPort": 8000, "hostPort": 80}]}],
}


@pytest.fixture(scope="module", params=[FIRST, KIND])
def lab(
    request: pytest.FixtureRequest, place: Platform, console: Console, user_config: object
) -> Iterator[Cluster]:
    """A cluster with the images of the shop."""
    file = shop.FOLDER / "kind.yaml" if request.param == KIND else None
    asked = spec_loader.load(file, {"name": f"test-{os.getpid()}"}, console.say)
    try:
        made = up.up(place, asked, console).cluster
        operations.load(console, asked.name, str(shop.images()), registry=False)
        yield made
    finally:
        down.down(place.provider, asked.name, console)


@pytest.fixture(scope="module")
def address(lab: Cluster, place: Platform, console: Console) -> str:
    """Where this host reaches the ingress controller."""
    apply(lab, "traefik")
    if ports := lab.spec.settings("control-plane-1").ports:
        patch = yaml.safe_dump({"spec": {"template": {"spec": ON_A_PORT}}})
        kubectl(lab, "patch", "--namespace=traefik", "deployment/traefik", f"--patch={patch}")
        return f"localhost:{ports[0].host_port}"
    up.up(place, lab.spec.model_copy(update={"load_balancer": True}), console)
    path = "jsonpath={.status.loadBalancer.ingress[0].ip}"
    return until(
        lambda: kubectl(lab, "get", "ingress", "shop", "-o", path).stdout,
        lambda ip: (bool(ip), "the Ingress has no address"),
        within=120,
        what="an address for the Ingress",
    )


@pytest.fixture(scope="module", autouse=True)
def applied(lab: Cluster) -> None:
    """The shop, and what else its developers run."""
    apply(lab, "shop")
    apply(lab, "redis")


def apply(lab: Cluster, name: str) -> None:
    lab.node("control-plane-1").run(
        ["kubectl", "apply", "-f", "-"], stdin=(shop.FOLDER / f"{name}.yaml").read_text()
    )


def orders(address: str, new: str = "") -> list[str]:
    """The orders that a browser sees, once the shop answers; or what it says to a new one."""
    url, host = f"http://{address}/api/orders", {"Host": "shop.example"}

    def ask() -> requests.Response:
        return (
            requests.post(url, new, headers=host, timeout=10)
            if new
            else requests.get(url, headers=host, timeout=10)
        )

    answer = until(
        ask,
        lambda found: (found.ok, f"{found.status_code} {found.text[:200]}"),
        within=150,
        what=f"a response at {url}",
        transient=(requests.RequestException,),
    )
    return list(answer.json())


def visits(lab: Cluster, new: int = 0) -> set[str]:
    """What all members of Redis have, once they agree.

    The first one is told a new number before.
    """

    def member(number: int, *words: str) -> str:
        asked = ["exec", "redis-1", "--", "redis-cli", "-h", f"redis-{number}.redis", *words]
        return kubectl(lab, *asked).stdout.strip()

    if new:
        member(0, "set", "visits", str(new))
    return until(
        lambda: {member(number, "get", "visits") for number in range(3)},
        lambda found: (len(found) == 1, str(found)),
        within=60,
        what="the members of Redis agree",
        transient=(CommandFailed,),
    )


def test_it_is_opened_by_its_host_name(address: str) -> None:
    assert orders(address, "a lamp") == ["a lamp"]
    page = requests.get(f"http://{address}/", headers={"Host": "shop.example"}, timeout=10)
    assert "<h1>Shop</h1>" in page.text
    assert requests.get(f"http://{address}/", timeout=10).status_code == 404, (
        "no Ingress has this name"
    )


def test_orders_outlive_the_pod_of_the_database(lab: Cluster, address: str) -> None:
    kubectl(lab, "delete", "pod", "postgres-0")
    assert orders(address) == ["a lamp"]


def test_members_find_each_other_by_name(lab: Cluster) -> None:
    kubectl(lab, "rollout", "status", "statefulset/redis", "--timeout=55s")
    assert visits(lab, 7) == {"7"}
    kubectl(lab, "delete", "pod", "redis-0", "redis-1")
    kubectl(lab, "rollout", "status", "statefulset/redis", "--timeout=55s")
    assert visits(lab) == {"7"}
    assert visits(lab, 8) == {"8"}


def test_the_manual(lab: Cluster, tmp_path: Path) -> None:
    """Its own application gets an Ingress, in a namespace that has no other one."""
    name = lab.spec.name
    *before, listed, opened = commands("Ingress and Gateway")
    own = [
        "kubectl create namespace manual",
        "kubectl config set-context --current --namespace=manual",
    ]
    addresses = commands("At the address of a load balancer")[0]
    for command in (*own, *commands("Deploy a web server"), addresses, *before):
        followed(name, command, tmp_path)
    (ip,) = until(
        lambda: re.findall(r"\b[0-9]+(?:\.[0-9]+){3}\b", followed(name, listed, tmp_path)),
        lambda found: (len(found) == 1, "the Ingress has no address"),
        within=60,
        what="an address for the Ingress",
    )
    until(
        lambda: followed(name, re.sub(r"(?<=::)[0-9.]+", ip, opened), tmp_path),
        lambda output: ('"pod"' in output, output),
        within=30,
        what="a response to the manual's command",
        transient=(CommandFailed,),
    )


def test_all_data_outlives_stop_and_start(lab: Cluster, address: str, console: Console) -> None:
    operations.stop(console, lab.spec.name, delete_data=True)  # PostgreSQL's shared memory
    operations.start(console, lab.spec.name)
    assert orders(address) == ["a lamp"]
    assert orders(address, "a chair") == ["a chair"]
    assert visits(lab) == {"8"}
