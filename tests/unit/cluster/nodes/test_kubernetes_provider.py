"""What this machine knows of labs, whatever their host clusters say.

tests/contract tries the rest on a real one.
"""

import json
import os
import shlex
import stat
import threading
from pathlib import Path
from typing import Any

import fake_kubectl
import pytest
from hasty_clock import HastyClock

from kubedrill.cluster.nodes.base import NetworkSpec, NodeSpec
from kubedrill.cluster.nodes.kubernetes import objects
from kubedrill.cluster.nodes.kubernetes.host_cluster import ClusterLocation, HostCluster
from kubedrill.cluster.nodes.kubernetes.provider import KubernetesProvider
from kubedrill.cluster.nodes.record import PROXY
from kubedrill.system.errors import KubedrillError
from kubedrill.system.wait import until

SUBNET = "172.28.7.0/24"


@pytest.fixture
def provider(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> KubernetesProvider:
    """A provider whose kubectl fails."""
    fake_kubectl.install(tmp_path, monkeypatch)
    fake_kubectl.says(monkeypatch, 1, "The connection to the server was refused")
    return KubernetesProvider(home=tmp_path / "labs", host=host(tmp_path))


def host(folder: Path) -> HostCluster:
    return HostCluster("big", (folder / "config",), "an image")


def test_a_silent_host_hides_no_lab_and_keeps_no_other_cluster_from_coming_up(
    provider: KubernetesProvider, tmp_path: Path
) -> None:
    ClusterLocation(host(tmp_path), "kubedrill-lab-abc123", SUBNET).save(
        tmp_path / "labs" / "lab.json"
    )
    assert provider.clusters() == ["lab"]
    assert provider.used_subnets() == [SUBNET]
    with pytest.raises(KubedrillError) as caught:
        provider.remove_cluster("lab")
    assert any(f"rm {tmp_path}/labs/lab.json" in hint for hint in caught.value.todo)
    assert provider.clusters() == ["lab"]


@pytest.mark.parametrize(
    ("says", "hint", "left"),
    [
        (
            "Error from server (Forbidden): namespaces is forbidden",
            "kubedrill doctor --provider kubernetes",
            [],
        ),
        (
            "Unable to connect to the server: net/http: TLS handshake timeout",
            "does not respond",
            ["lab"],
        ),
    ],
)
def test_what_may_be_there_is_remembered(
    provider: KubernetesProvider,
    monkeypatch: pytest.MonkeyPatch,
    says: str,
    hint: str,
    left: list[str],
) -> None:
    """If the answer was lost, the namespace may exist."""
    fake_kubectl.says(monkeypatch, 1, says)
    with pytest.raises(KubedrillError) as caught:
        provider.create_network("lab", NetworkSpec(SUBNET, {}))
    assert hint in str(caught.value)
    assert provider.clusters() == left


@pytest.mark.parametrize("is_from_last_release", [False, True])
def test_only_an_older_cluster_has_its_proxy_in_the_config_map(
    provider: KubernetesProvider,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    is_from_last_release: bool,
) -> None:
    network = NetworkSpec(SUBNET, {PROXY: "http://lab:s3same@192.0.2.7:30000"})
    config_map = tmp_path / "config-map"
    file = tmp_path / "labs" / "lab.json"
    script = f"""case "$*" in
        *" configmap "*) cat {config_map} ;;
        *" replace "*) cat >{config_map} ;;
        *" create "*) grep '"name": "network"' >>{config_map} || true ;;
    esac"""
    monkeypatch.setenv("SAYS", script)
    provider.create_network("lab", network)
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    if is_from_last_release:
        config_map.write_text(json.dumps(objects.build_network_config_map(network)))
        stored = json.loads(file.read_text())
        del stored["proxy"]
        file.write_text(json.dumps(stored))

    provider.change("lab", {**provider.network("lab").metadata, "a": "b"})

    assert provider.network("lab").metadata == {**network.metadata, "a": "b"}
    assert ("s3same" in config_map.read_text()) == is_from_last_release


class TestAPodWithoutRoom:
    """All hosts are full."""

    WORKER = NodeSpec("lab-worker-1", "worker", "172.28.7.21", "an image")

    @pytest.fixture
    def full(
        self, provider: KubernetesProvider, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
    ) -> KubernetesProvider:
        ClusterLocation(host(tmp_path), "kubedrill-lab-abc123", SUBNET).save(
            tmp_path / "labs" / "lab.json"
        )
        network = objects.build_network_config_map(NetworkSpec(SUBNET, {}))
        condition = {
            "reason": "Unschedulable",
            "message": "0/3 nodes are available: 3 Insufficient memory.",
        }
        pod = {
            "metadata": {"name": "it"},
            "status": {"phase": "Pending", "conditions": [condition]},
        }
        monkeypatch.setenv(
            "SAYS",
            f"""case "$*" in
            *--selector={objects.ROLE}*) ;;
            *" configmap "*) echo {shlex.quote(json.dumps(network))} ;;
            *" pods "*) echo {shlex.quote(json.dumps({"kind": "Pod", **pod}))} ;;
        esac""",
        )
        return provider

    @pytest.mark.usefixtures("full")
    def test_is_waited_for_while_the_hosts_may_get_another_node(self, tmp_path: Path) -> None:
        clock = HastyClock(step=60)
        provider = KubernetesProvider(home=tmp_path / "labs", clock=clock)
        with pytest.raises(KubedrillError) as caught:
            provider.create_node("lab", self.WORKER)
        assert "big has no room for a node" in str(caught.value)
        assert "3 Insufficient memory" in str(caught.value)
        assert 300 <= clock.monotonic() < 900, "for five minutes, and not until its time limit"

    @pytest.mark.usefixtures("full")
    def test_that_the_host_cluster_refuses_is_explained(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        message = "pods is forbidden: unable to validate against any security context constraint"
        event = json.dumps({"kind": "List", "items": [{"message": message}]})
        network = json.dumps(objects.build_network_config_map(NetworkSpec(SUBNET, {})))
        monkeypatch.setenv(
            "SAYS",
            f"""case "$*" in
            *" configmap "*) echo {shlex.quote(network)} ;;
            *" events "*) echo {shlex.quote(event)} ;;
        esac""",
        )
        provider = KubernetesProvider(home=tmp_path / "labs", clock=HastyClock(step=60))
        with pytest.raises(KubedrillError) as caught:
            provider.create_node("lab", self.WORKER)
        assert "big refuses pods of the cluster" in str(caught.value)
        assert message in str(caught.value)

    def test_is_given_up_when_something_else_fails_even_before_the_wait(
        self, full: KubernetesProvider, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        hold = f"touch {tmp_path}/asked; until [ -e {tmp_path}/go ]; do sleep 0.02; done"
        monkeypatch.setenv(
            "SAYS", f'case "$*" in *" create "*) {hold} ;; esac\n{os.environ["SAYS"]}'
        )
        messages = []

        def create() -> None:
            try:
                full.create_node("lab", self.WORKER)
            except KubedrillError as error:
                messages.append(str(error))

        waits = threading.Thread(target=create, daemon=True)

        def interrupted() -> None:
            with full.kept_open():
                waits.start()
                until(
                    (tmp_path / "asked").exists,
                    lambda yes: (yes, str(messages)),
                    within=20,
                    what="the creation of the pod",
                )
                raise KeyboardInterrupt

        with pytest.raises(KeyboardInterrupt):
            interrupted()
        (tmp_path / "go").touch()
        waits.join(20)
        assert ["given up" in one for one in messages] == [True]


def test_further_nodes_get_the_image_that_the_lab_runs(
    provider: KubernetesProvider, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That of a newer kubedrill lacks images of the lab's version."""
    made: list[dict[str, Any]] = []
    ClusterLocation(host(tmp_path), "kubedrill-lab-abc123", SUBNET).save(
        tmp_path / "labs" / "lab.json"
    )
    network = json.dumps(
        objects.build_network_config_map(NetworkSpec(SUBNET, {"version": "v1.37.2"}))
    )
    monkeypatch.setenv(
        "SAYS", f"""case "$*" in *" configmap "*) echo {shlex.quote(network)} ;; esac"""
    )

    def create(_lab: ClusterLocation, each: dict[str, Any]) -> None:
        made.append(each)
        raise KubedrillError("that is enough")

    monkeypatch.setattr("kubedrill.cluster.nodes.kubernetes.provider._create_object", create)
    assert provider.stores("lab") == {"v1.37.2": "in the image"}
    with pytest.raises(KubedrillError, match="could not be created"):
        provider.create_node(
            "lab", NodeSpec("lab-worker-9", "worker", "172.28.7.109", "a newer image")
        )
    assert {one["image"] for one in made[0]["spec"]["containers"]} == {"an image"}
