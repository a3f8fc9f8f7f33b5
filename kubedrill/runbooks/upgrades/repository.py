"""Serve the packages of both versions inside the cluster, at the official repository's address."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from kubedrill.config import versions
from kubedrill.providers.base import File, Node
from kubedrill.providers.docker.provider import STORES
from kubedrill.runbooks.assets import read_asset
from kubedrill.runbooks.preparation import HOME
from kubedrill.runbooks.upgrades.offer import UpgradeOffer

HOST = "pkgs.k8s.io"
_CERTIFICATE = "/usr/local/share/ca-certificates/kubedrill-runbook.crt"
# Seconds. The packages of one version have 200 MB.
_TIMEOUT = 600


def url_of(version: str) -> str:
    """Return the repository of a version's minor version, as apt's source names it."""
    return f"https://{HOST}/core:/stable:/v{versions.minor_of(version)}/deb/"


def serve(jump_host: Node, nodes: Sequence[Node], offer: UpgradeOffer) -> None:
    """Start the repositories in the runbook's container, and give the nodes the older one."""
    jump_host.write([File(f"{HOME}/serve.py", read_asset("serve.py"))])
    script = read_asset("make_repository.sh")
    jump_host.run(["sh", "-c", script, "sh", HOST, STORES, offer.old, offer.new], timeout=_TIMEOUT)
    certificate = File(_CERTIFICATE, jump_host.run(["cat", "/srv/work/server.crt"]).stdout)
    keyring = File(f"{HOME}/keyring", jump_host.run(["base64", "/srv/work/keyring.gpg"]).stdout)
    command = ["sh", "-c", read_asset("use_repository.sh"), "sh", url_of(offer.old)]

    def connect(node: Node) -> None:
        node.write([certificate, keyring])
        node.run(command, timeout=_TIMEOUT)

    with ThreadPoolExecutor() as pool:
        list(pool.map(connect, [*nodes, jump_host]))
