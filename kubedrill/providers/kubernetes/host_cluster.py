"""Run kubectl in the host cluster: the existing cluster whose pods are the nodes of a "lab"."""

from __future__ import annotations

import itertools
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
_KUBELET_PORT = 10250
_CONNECT_SECONDS = 2.0
# Seconds until a namespace is gone.
_REMOVE_SECONDS = 120
# For pods on hosts that are lost: nobody confirms their end.
_FORCE = ("--force", "--grace-period=0")
# The ports that Kubernetes gives to Services on all nodes, unless an administrator has changed
# them.
_NODE_PORTS = range(30000, 32768)


@dataclass(frozen=True)
class HostCluster:
    """Access to the cluster that runs a lab.

    Args:
        files: the kubeconfigs, in kubectl's order.
        image: the image of the lab's nodes.
    """

    context: str
    files: tuple[Path, ...]
    image: str = ""

    def to_json(self) -> str:
        """Return a text that `from_json` can read. It holds no secret."""
        files = [str(file) for file in self.files]
        return json.dumps({"context": self.context, "files": files, "image": self.image})

    @classmethod
    def from_json(cls, text: str) -> HostCluster:
        """Return what `to_json` wrote."""
        stored = json.loads(text)
        files = tuple(Path(file) for file in stored["files"])
        return cls(stored["context"], files, stored["image"])

    def argv(self, *arguments: str) -> list[str]:
        """Return the command that runs kubectl with the user's login."""
        return [kubectl.program(), f"--context={self.context}", *arguments]

    def environment(self) -> Mapping[str, str]:
        """Return the environment that kubectl needs to find the kubeconfigs."""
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
        output = self.kubectl("get", *arguments, "--ignore-not-found", "--output=json").stdout
        if not output:
            return []
        response: dict[str, Any] = json.loads(output)
        return list(response["items"]) if response["kind"] == "List" else [response]

    def entrance(self) -> str:
        """Choose the URL at which this machine will reach the proxy of a new lab.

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
    addresses = []
    for node in nodes:
        if not _is_ready(node):
            continue
        for entry in node["status"].get("addresses", []):
            is_ip = entry["type"] in ("InternalIP", "ExternalIP")
            if is_ip and ":" not in entry["address"]:
                addresses.append(entry["address"])
    return addresses


def _is_ready(node: Mapping[str, Any]) -> bool:
    return any(
        condition["type"] == "Ready" and condition["status"] == "True"
        for condition in node["status"].get("conditions", [])
    )


def reachable(addresses: Iterable[str]) -> list[str]:
    """Return the addresses that respond, in the given order. A refused connection counts."""
    candidates = list(addresses)
    with ThreadPoolExecutor(max_workers=32) as pool:
        has_responded = pool.map(_responds, candidates)
        return list(itertools.compress(candidates, has_responded))


def _responds(address: str) -> bool:
    try:
        socket.create_connection((address, _KUBELET_PORT), timeout=_CONNECT_SECONDS).close()
    except ConnectionRefusedError:
        return True
    except OSError:
        return False
    return True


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
        flags = ("--ignore-not-found", f"--timeout={_REMOVE_SECONDS}s")
        delete = ("delete", "namespace", self.namespace, *flags)
        timeout = _REMOVE_SECONDS + 30
        if self.host.kubectl(*delete, check=False, timeout=timeout).status != 0:
            self.kubectl("delete", "pods", "--all", *_FORCE)
            self.host.kubectl(*delete, timeout=timeout)

    def save(self, file: Path) -> None:
        """Store the location in a file that `load` reads."""
        file.parent.mkdir(parents=True, exist_ok=True)
        stored = {
            "host": self.host.to_json(),
            "namespace": self.namespace,
            "subnet": self.subnet,
            "slow": self.slow,
        }
        # The name is random, because several nodes may store their speed at once.
        temporary = file.with_suffix(f".{secrets.token_hex(4)}")
        temporary.write_text(json.dumps(stored))
        temporary.replace(file)


def load(file: Path) -> ClusterLocation:
    """Return where a lab is."""
    try:
        stored = json.loads(file.read_text())
    except FileNotFoundError:
        raise NotFound(f"there is no network of {file.stem}") from None
    host = HostCluster.from_json(stored["host"])
    return ClusterLocation(host, stored["namespace"], stored["subnet"], stored["slow"])


def require_way(proxy: str) -> None:
    """Raise if this machine does not reach the proxy of a lab."""
    unreachable = KubedrillError(
        "your machine does not reach node ports of the host cluster",
        todo=["open them (30000 to 32767), or run kubedrill on a machine in the hosts' network"],
    )
    way.require_open(proxy, unreachable)


# Name of earlier releases.
Lab = ClusterLocation
