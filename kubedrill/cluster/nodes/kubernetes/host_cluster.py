"""Run kubectl against the existing cluster that hosts a kubedrill cluster as pods."""

import itertools
import json
import random
import socket
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kubedrill.cluster.host import kubectl
from kubedrill.cluster.nodes import way
from kubedrill.system import formats, parallel, paths, shell
from kubedrill.system.errors import KubedrillError, NotFound
from kubedrill.system.shell import Result

# The kubelet's port, used to test whether this machine can reach a node. If the node accepts or
# refuses a connection there, its NodePorts are probably reachable too.
_KUBELET_PORT = 10250
_CONNECT_SECONDS = 2.0
# Seconds to wait for the deletion of a namespace.
_REMOVE_SECONDS = 120
# Flags for deleting pods on an unreachable node, whose kubelet never confirms the deletion.
_FORCE_FLAGS = ("--force", "--grace-period=0")
# Kubernetes' default range of NodePorts.
_NODE_PORTS = range(30000, 32768)


@dataclass(frozen=True)
class HostCluster:
    """Access to the cluster that runs a nested cluster.

    Args:
        context: the kubeconfig context of the host cluster.
        files: the kubeconfig files, in the order in which kubectl merges them.
        image: the image of the nested cluster's nodes.
    """

    context: str
    files: tuple[Path, ...]
    image: str = ""

    def to_json(self) -> str:
        """Serialize this object for `from_json`. The text contains no credentials."""
        files = [str(file) for file in self.files]
        return json.dumps({"context": self.context, "files": files, "image": self.image})

    @classmethod
    def from_json(cls, text: str) -> HostCluster:
        """Create an instance from the output of `to_json`."""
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

    def choose_node_port(self) -> tuple[str, int]:
        """Choose the host and the port at which the proxy of a new nested cluster is published.

        Returns:
            A reachable node (or any Ready node if none responds), and a random NodePort, which is
            probably free.

        Raises:
            KubedrillError: no node is Ready.
        """
        addresses = list_ready_addresses(self.get("nodes"))
        if not addresses:
            raise KubedrillError(
                f"no node of {self.context} is Ready", todo=["see: kubectl get nodes"]
            )
        responding = filter_reachable(addresses)
        host = responding[0] if responding else addresses[0]
        return host, random.choice(_NODE_PORTS)


def list_ready_addresses(nodes: Iterable[Mapping[str, Any]]) -> list[str]:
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


def filter_reachable(addresses: Iterable[str]) -> list[str]:
    """Return the addresses that respond, in the given order. A refused connection counts."""
    candidates = list(addresses)
    has_responded = parallel.each(_responds, candidates, limit=32)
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
    """Host cluster, namespace and subnet of a nested cluster, saved in a file on this machine.

    Args:
        slow: the slowness of the nodes; 0 until it is measured.
        proxy: the URL of the cluster's proxy, with its password. Empty if the cluster's ConfigMap
            has it, where earlier releases put it.
        tls_proxy: the tls://HOST:PORT of the proxy's NodePort. Empty if an earlier release created
            the cluster, without TLS.
        key: the proxy's TLS key. Empty until the proxy has run.
    """

    host: HostCluster
    namespace: str
    subnet: str
    slow: float = 0.0
    proxy: str = field(default="", repr=False)
    tls_proxy: str = ""
    key: str = field(default="", repr=False)

    @property
    def is_speed_measured(self) -> bool:
        return bool(self.slow)

    def kubectl(
        self,
        *arguments: str,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = 90,
    ) -> Result:
        """Run kubectl in the nested cluster's namespace. See `HostCluster.kubectl`."""
        return self.host.kubectl(
            f"--namespace={self.namespace}", *arguments, stdin=stdin, check=check, timeout=timeout
        )

    def get(self, *arguments: str) -> list[dict[str, Any]]:
        """Return objects in the nested cluster's namespace. See `HostCluster.get`."""
        return self.host.get(f"--namespace={self.namespace}", *arguments)

    def delete_pod(self, name: str) -> None:
        """Delete a pod, by force if it does not go within a minute. A missing pod is no error."""
        delete = ("delete", "pod", name, "--ignore-not-found")
        if self.kubectl(*delete, "--timeout=60s", check=False).status != 0:
            self.kubectl(*delete, *_FORCE_FLAGS)

    def remove(self) -> None:
        """Delete the namespace with everything in it."""
        flags = ("--ignore-not-found", f"--timeout={_REMOVE_SECONDS}s")
        delete = ("delete", "namespace", self.namespace, *flags)
        timeout = _REMOVE_SECONDS + 30
        if self.host.kubectl(*delete, check=False, timeout=timeout).status != 0:
            # Pods on an unreachable node block the deletion. Force them out, and try again.
            self.kubectl("delete", "pods", "--all", *_FORCE_FLAGS)
            self.host.kubectl(*delete, timeout=timeout)

    def save(self, file: Path) -> None:
        """Store the location in a file that `load` reads."""
        stored = {
            "host": self.host.to_json(),
            "namespace": self.namespace,
            "subnet": self.subnet,
            "slow": self.slow,
            "proxy": self.proxy,
            "tls_proxy": self.tls_proxy,
            "key": self.key,
        }
        paths.write_atomically(file, json.dumps(stored), mode=0o600)


def load(file: Path) -> ClusterLocation:
    """Read a nested cluster's location from a file that `ClusterLocation.save` wrote."""
    try:
        stored = formats.read_json(file)
        host = HostCluster.from_json(stored["host"])
        return ClusterLocation(
            host,
            stored["namespace"],
            stored["subnet"],
            stored["slow"],
            proxy=stored.get("proxy", ""),
            tls_proxy=stored.get("tls_proxy", ""),
            key=stored.get("key", ""),
        )
    except FileNotFoundError:
        raise NotFound(f"there is no network of {file.stem}") from None
    except formats.DAMAGE as error:
        raise KubedrillError(f"{file} cannot be read", evidence=[str(error)]) from error


def require_reachable_proxy(proxy: str) -> None:
    """Wait until a cluster's proxy, given by its URL, accepts connections. Raise if it does not."""
    unreachable = KubedrillError(
        "your machine does not reach node ports of the host cluster",
        todo=["open them (30000 to 32767), or run kubedrill on a machine in the hosts' network"],
    )
    way.require_open(proxy, unreachable)
