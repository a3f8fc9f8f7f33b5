"""The cluster that runs a lab's nodes as pods: which one it is, and the way to it."""

from __future__ import annotations

import json
import random
import secrets
import socket
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubedrill.errors import KubedrillError, NotFound
from kubedrill.host import kubectl
from kubedrill.providers import way
from kubedrill.system import shell
from kubedrill.system.shell import Result

# Port of every kubelet. A node that answers there, or refuses, can probably be reached at its node
# ports, too.
_KUBELET = 10250
_SECONDS = 2.0
# Seconds until a namespace is gone.
_REMOVED = 120
# For pods on hosts that are lost: nobody confirms their end.
_FORCE = ("--force", "--grace-period=0")
# The ports that Kubernetes gives to Services on all nodes, unless an administrator has changed
# them.
_NODE_PORTS = range(30000, 32768)


@dataclass(frozen=True)
class HostCluster:
    """Access to the cluster that runs a lab.

    Args:
        files: these kubeconfigs, in kubectl's order.
    """

    context: str
    files: tuple[Path, ...]
    image: str = ""

    def to_json(self) -> str:
        """Return a text that `from_json` can read. It holds no secret."""
        return json.dumps(
            {
                "context": self.context,
                "files": [str(file) for file in self.files],
                "image": self.image,
            }
        )

    @classmethod
    def from_json(cls, text: str) -> HostCluster:
        """Return what `to_json` wrote."""
        kept = json.loads(text)
        return cls(kept["context"], tuple(Path(file) for file in kept["files"]), kept["image"])

    def argv(self, *arguments: str) -> list[str]:
        """Return the command that runs kubectl with the user's login."""
        return [kubectl.program(), f"--context={self.context}", *arguments]

    def environment(self) -> Mapping[str, str]:
        """Return the environment of that command."""
        return kubectl.environment(self.files)

    def kubectl(
        self,
        *arguments: str,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = 90,
    ) -> Result:
        """Run kubectl."""
        return shell.run(
            self.argv(*arguments), env=self.environment(), stdin=stdin, check=check, timeout=timeout
        )

    def get(self, *arguments: str) -> list[dict[str, Any]]:
        """Return objects that `kubectl get` finds. Missing ones are no error."""
        said = self.kubectl("get", *arguments, "--ignore-not-found", "--output=json").stdout
        if not said:
            return []
        found: dict[str, Any] = json.loads(said)
        return list(found["items"]) if found["kind"] == "List" else [found]

    def entrance(self) -> str:
        """Choose where this host will reach the entrance of a new lab.

        Returns:
            The URL of a port that is probably free, at a node that answers if any does. It has a
            password, because the port is open on every host.

        Raises:
            KubedrillError: no node is Ready.
        """
        addresses = addresses_of(self.get("nodes"))
        if not addresses:
            raise KubedrillError(
                f"no node of {self.context} is Ready", todo=["see: kubectl get nodes"]
            )
        host = (reachable(addresses) or addresses)[0]
        return f"http://lab:{secrets.token_hex(16)}@{host}:{random.choice(_NODE_PORTS)}"


def addresses_of(nodes: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the IPv4 addresses of nodes that are Ready."""
    found = []
    for node in nodes:
        status = node["status"]
        ready = any(
            condition["type"] == "Ready" and condition["status"] == "True"
            for condition in status.get("conditions", [])
        )
        found += [
            address["address"]
            for address in status.get("addresses", [])
            if ready
            and address["type"] in ("InternalIP", "ExternalIP")
            and ":" not in address["address"]
        ]
    return found


def reachable(addresses: Iterable[str]) -> list[str]:
    """Return the addresses that answer, in the given order. A refusal is an answer."""

    def answers(address: str) -> bool:
        try:
            socket.create_connection((address, _KUBELET), timeout=_SECONDS).close()
        except ConnectionRefusedError:
            return True
        except OSError:
            return False
        return True

    listed = list(addresses)
    with ThreadPoolExecutor(max_workers=32) as pool:
        return [
            address for address, yes in zip(listed, pool.map(answers, listed), strict=True) if yes
        ]


@dataclass(frozen=True)
class ClusterLocation:
    """Where a lab is. This host keeps it in a file, to find the lab again.

    Args:
        slow: how many times slower than real hardware its nodes are; 0 if there were none yet.
    """

    host: HostCluster
    namespace: str
    subnet: str
    slow: float = 0.0

    def kubectl(
        self,
        *arguments: str,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = 90,
    ) -> Result:
        """Run kubectl in the lab's namespace. See `HostCluster.kubectl`."""
        return self.host.kubectl(
            f"--namespace={self.namespace}", *arguments, stdin=stdin, check=check, timeout=timeout
        )

    def get(self, *arguments: str) -> list[dict[str, Any]]:
        """Return objects in the lab's namespace. See `HostCluster.get`."""
        return self.host.get(f"--namespace={self.namespace}", *arguments)

    def delete_pod(self, name: str) -> None:
        """Delete a pod, and wait until it is gone. A missing one is no error."""
        delete = ("delete", "pod", name, "--ignore-not-found")
        if self.kubectl(*delete, "--timeout=60s", check=False).status != 0:
            self.kubectl(*delete, *_FORCE)

    def remove(self) -> None:
        """Delete the namespace with everything in it."""
        delete = (
            "delete",
            "namespace",
            self.namespace,
            "--ignore-not-found",
            f"--timeout={_REMOVED}s",
        )
        if self.host.kubectl(*delete, check=False, timeout=_REMOVED + 30).status != 0:
            self.kubectl("delete", "pods", "--all", *_FORCE)
            self.host.kubectl(*delete, timeout=_REMOVED + 30)

    def save(self, file: Path) -> None:
        """Write the file."""
        file.parent.mkdir(parents=True, exist_ok=True)
        # Several nodes may measure their speed at once.
        new = file.with_suffix(f".{secrets.token_hex(4)}")
        kept = {"namespace": self.namespace, "subnet": self.subnet, "slow": self.slow}
        new.write_text(json.dumps({"host": self.host.to_json(), **kept}))
        new.replace(file)


def load(file: Path) -> ClusterLocation:
    """Return where a lab is."""
    try:
        kept = json.loads(file.read_text())
    except FileNotFoundError:
        raise NotFound(f"there is no network of {file.stem}") from None
    return ClusterLocation(
        HostCluster.from_json(kept["host"]), kept["namespace"], kept["subnet"], kept["slow"]
    )


def require_way(proxy: str) -> None:
    """Raise if this host does not reach the entrance of a lab."""
    way.require_open(
        proxy,
        KubedrillError(
            "your machine does not reach node ports of the host cluster",
            todo=[
                "open them (30000 to 32767), or run kubedrill on a machine in the hosts' network"
            ],
        ),
    )


# Name of earlier releases.
Lab = ClusterLocation
