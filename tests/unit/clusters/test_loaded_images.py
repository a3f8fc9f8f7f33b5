"""Which images a new node gets from an older one."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from fake_node import Call, FakeNode
from fake_provider import FakeProvider

from kubedrill.clusters.container_images import loaded_images
from kubedrill.providers.base import NetworkSpec, Node, NodeSpec, names
from kubedrill.system.shell import Result
from kubedrill.terminal.console import Console

OF_STORE, OF_USER = "registry.k8s.io/kube-proxy:v1.34.3", "docker.io/me/app:1"


@pytest.mark.parametrize("in_new_node", [{}, {OF_STORE: "sha256:b", OF_USER: "sha256:b"}])
def test_only_the_users_image_is_copied(
    monkeypatch: pytest.MonkeyPatch, in_new_node: dict[str, str]
) -> None:
    """After an upgrade, old nodes have the store's images from archives, with other digests."""
    have = {
        "lab-control-plane-1": {OF_STORE: "sha256:a", OF_USER: "sha256:a"},
        "lab-worker-1": in_new_node,
    }

    def listing(node: FakeNode, call: Call) -> Result:
        if call.argv[0] == "ls":  # the image is not in a shared volume
            return Result(1, "", "")
        return Result(
            0, "".join(f"{name} type {digest}\n" for name, digest in have[node.name].items()), ""
        )

    def copy(image: Sequence[str], _: Node, targets: Sequence[Node], __: str) -> None:
        copied.extend((name, names(targets)) for name in image)

    copied: list[tuple[str, list[str]]] = []
    monkeypatch.setattr(loaded_images, "_copy", copy)
    provider = FakeProvider(listing)
    provider.create_network("lab", NetworkSpec("172.28.0.0/24", {}))
    old = provider.create_node(
        "lab", NodeSpec("lab-control-plane-1", "control-plane", "172.28.0.11", "node")
    )
    new = provider.create_node("lab", NodeSpec("lab-worker-1", "worker", "172.28.0.21", "node"))
    loaded_images.copy_to_new_nodes("lab", [old, new], [new], Console())
    assert copied == [(OF_USER, ["lab-worker-1"])]
