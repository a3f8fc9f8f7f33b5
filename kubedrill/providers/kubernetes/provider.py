"""Create and remove nodes that are pods."""

from __future__ import annotations

import contextlib
import json
import secrets
import shlex
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from urllib.parse import urlsplit

from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import CommandFailed, Hopeless, KubedrillError, NotFound
from kubedrill.host import kubectl
from kubedrill.providers import speed
from kubedrill.providers.base import NetworkSpec, Node, NodeSpec, Observer
from kubedrill.providers.kubernetes import host_cluster, objects
from kubedrill.providers.kubernetes.host_cluster import ClusterLocation, HostCluster
from kubedrill.providers.kubernetes.node import PodNode
from kubedrill.providers.kubernetes.objects import Object
from kubedrill.providers.nodes import in_order
from kubedrill.providers.record import PROXY, VERSION
from kubedrill.system import paths
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult, until

# Metadata key of a lab: its host cluster, as HostCluster.to_json writes it.
HOST = "host-cluster"
# Seconds until a pod runs. The host may have to pull an image of more than a gigabyte.
_STARTED = 900
# Seconds for which a registry may fail, and in which a host cluster may get a new node.
_PULLED = 120
_ROOM = 300
# Seconds for which the host cluster may refuse pods, since it completes a new namespace step by
# step.
_REFUSED = 60
_NO_POD = "the pod is not there yet"
_SEE = "see what the host cluster must allow: invoke doctor --provider kubernetes --context CTX"
# What the API says if the next try may succeed: the controller manager gives a new namespace its
# ServiceAccount.
_AGAIN = 'serviceaccount "default" not found'


class _Refused(KubedrillError):
    """Object that the host cluster refuses."""

    def __init__(self, kind: str, what: str, **more: Sequence[str]) -> None:
        super().__init__(what, **more)
        self.kind = kind


class KubernetesProvider:
    """Provider of clusters whose nodes are pods of another cluster.

    Args:
        host: the host of labs whose metadata name none.
    """

    def __init__(
        self,
        observer: Observer = lambda *_: None,
        *,
        home: Path | None = None,
        host: HostCluster | None = None,
        files: Callable[[], Sequence[Path]] = list,
    ) -> None:
        self._observer, self._host, self._files = observer, host, files
        self._home = home or paths.state() / "kubernetes"
        self._given_up = threading.Event()

    def check(self) -> None:
        """Do nothing: which cluster is the host is only known with a lab."""

    def check_for(self, spec: ClusterSpec) -> None:
        """Do nothing: `create_network` asks the host cluster."""

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return the host cluster, and the URL at which this host will reach the lab."""
        host = HostCluster(
            spec.host_cluster.context, tuple(file.absolute() for file in self._files()), image
        )
        return {HOST: host.to_json(), PROXY: host.entrance()}

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the Kubernetes version whose images are in the image of a lab's pods."""
        network = self.network(cluster)
        return {network.metadata[VERSION]: "in the image"} if network else {}

    def clusters(self) -> Sequence[str]:
        """Return the names of all labs that this host knows."""
        return sorted(file.stem for file in self._home.glob("*.json"))

    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the lab's namespace, its entrance, and all that its nodes will need."""
        host = (
            HostCluster.from_json(network.metadata[HOST])
            if HOST in network.metadata
            else self._host
        )
        if host is None:
            raise KubedrillError(
                f"no host cluster is named for {cluster}", todo=["name it: --context CTX"]
            )
        if cluster in self.clusters():
            raise KubedrillError(f"the network of {cluster} already exists")
        wanted = IPv4Network(network.subnet)
        if taken := [
            subnet for subnet in self.used_subnets() if wanted.overlaps(IPv4Network(subnet))
        ]:
            raise KubedrillError(
                f"the network {network.subnet} overlaps {taken[0]}, which another cluster uses"
            )
        lab = ClusterLocation(host, f"kubedrill-{cluster}-{secrets.token_hex(3)}", network.subnet)
        # First, so that `remove_cluster` finds what a killed run leaves.
        lab.save(self._file(cluster))
        port = urlsplit(network.metadata.get(PROXY, "")).port
        script = (paths.repository() / "images" / "pod" / "computer.sh").read_text()
        try:
            home = objects.home(cluster, lab.namespace)
            _create(lab, home)
            constraints = kubectl.has_constraints(host.kubectl)
            for each in objects.namespace_objects(
                lab.namespace, network, script, host.image, port, constraints=constraints
            ):
                _create(lab, each)
        except BaseException as error:
            if isinstance(error, _Refused) and error.kind == "Namespace":
                self._file(cluster).unlink()  # there is nothing to remove, nor the right to
            else:
                with contextlib.suppress(KubedrillError):  # `down` can try again
                    self.remove_cluster(cluster)
            raise

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the lab's network, or None if it is missing."""
        if cluster not in self.clusters():
            return None
        found = host_cluster.load(self._file(cluster)).get("configmap", objects.NETWORK)
        return objects.network_of(found[0]) if found else None

    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        """Replace all metadata of a lab."""
        found = self.network(cluster)
        if found is None:
            raise NotFound(f"there is no cluster {cluster}", todo=["see: invoke status"])
        new = objects.network_map(NetworkSpec(found.subnet, metadata))
        host_cluster.load(self._file(cluster)).kubectl(
            "replace", "--filename=-", stdin=json.dumps(new)
        )

    def slowness(self, cluster: str) -> float:
        """Return how many times slower than real hardware the nodes are,
        as measured on the first node.
        """
        return (
            host_cluster.load(self._file(cluster)).slow if cluster in self.clusters() else 0
        ) or 1.0

    def used_subnets(self) -> Sequence[str]:
        """Return the subnets of all labs."""
        found = []
        for cluster in self.clusters():
            with contextlib.suppress(NotFound):  # removed meanwhile
                found.append(host_cluster.load(self._file(cluster)).subnet)
        return found

    @contextlib.contextmanager
    def kept_open(self) -> Iterator[None]:
        """Wait for new pods only as long as nothing in this context fails."""
        try:
            yield
        except BaseException:
            self._given_up.set()
            self._given_up = threading.Event()  # for what begins later
            raise

    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        """Create a pod, and wait until its host boots."""
        lab = None
        try:
            _refuse(spec)
            network = self.network(cluster)
            if network is None:
                raise KubedrillError(f"there is no network of {cluster}")
            if IPv4Address(spec.address) not in IPv4Network(network.subnet):
                raise KubedrillError(f"{spec.address} is not in the network {network.subnet}")
            if taken := [node.name for node in self.nodes(cluster) if node.address == spec.address]:
                raise KubedrillError(f"{taken[0]} already has the address {spec.address}")
            there = host_cluster.load(self._file(cluster))
            if any(
                objects.is_lost(pod)
                for pod in there.get("pods", f"--field-selector=metadata.name={spec.name}")
            ):
                there.delete_pod(spec.name)
            # That of a newer kubedrill lacks images.
            same = replace(spec, image=there.host.image or spec.image)
            _create(there, objects.node_pod(there.namespace, network.subnet, same))
            lab = there
            _wait_for(lab, f"--field-selector=metadata.name={spec.name}", self._given_up)
            _wait_for(lab, f"--selector=app={objects.ENTRANCE}", self._given_up)
            if PROXY in network.metadata:
                host_cluster.require_way(network.metadata[PROXY])
            node = PodNode(lab, spec.name, spec.role, spec.address, self._observer)
            node.start()
            if not lab.slow:
                replace(lab, slow=speed.measure_processor(node)).save(self._file(cluster))
        except KubedrillError as error:
            if lab:
                with contextlib.suppress(KubedrillError):  # the first error tells more
                    lab.delete_pod(spec.name)
            raise KubedrillError(
                f"the node {spec.name} could not be created",
                evidence=str(error).splitlines(),
                todo=error.todo,
            ) from error
        return node

    def nodes(self, cluster: str) -> Sequence[Node]:
        """Return the nodes, running or not, in the order of their roles and numbers."""
        if cluster not in self.clusters():
            return []
        lab = host_cluster.load(self._file(cluster))
        found = []
        for pod in lab.get("pods", f"--selector={objects.ROLE}"):
            about = pod["metadata"]
            role, address = about["labels"][objects.ROLE], about["labels"][objects.ADDRESS]
            if not objects.is_lost(pod):
                found.append(PodNode(lab, about["name"], role, address, self._observer))
        return in_order(found)

    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove the lab's namespace, with everything in it."""
        if cluster not in self.clusters():
            return []
        lab, file = host_cluster.load(self._file(cluster)), self._file(cluster)
        try:
            removed = [f"node {node.name}" for node in self.nodes(cluster)]
            lab.remove()
        except CommandFailed as error:
            raise KubedrillError(
                f"{lab.host.context} does not let go of {cluster}",
                evidence=error.evidence,
                todo=[
                    "run the command again",
                    f"or, if that cluster is gone for good: rm {shlex.quote(str(file))}",
                ],
            ) from error
        file.unlink(missing_ok=True)
        return [*removed, f"network {lab.namespace} in {lab.host.context}"]

    def _file(self, cluster: str) -> Path:
        return self._home / f"{cluster}.json"


def _create(lab: ClusterLocation, each: Object) -> None:
    """Create an object in the namespace of a lab."""
    what = [] if each["kind"] == "Namespace" else [f"--namespace={lab.namespace}"]

    def create() -> Result:
        return lab.host.kubectl(
            *what, "create", "--filename=-", stdin=json.dumps(each), check=False
        )

    made = until(
        create,
        lambda said: (_AGAIN not in said.stderr, said.stderr),
        within=60,
        every=0.2,
        what=f"the namespace {lab.namespace}",
    )
    if made.status != 0:
        if "Error from server" not in made.stderr or "imeout" in made.stderr:
            raise KubedrillError(
                f"{lab.host.context} does not respond",
                evidence=made.output.splitlines()[-5:],
                todo=["see whether kubectl reaches it, then run the command again"],
            )
        raise _Refused(
            each["kind"],
            f"{lab.host.context} refuses the {each['kind']} {each['metadata']['name']}",
            evidence=made.output.splitlines()[-5:],
            todo=[_SEE],
        )


def _wait_for(lab: ClusterLocation, which: str, given_up: threading.Event) -> None:
    """Wait until a pod runs."""
    lacks, since, last = "", 0.0, ""

    def read() -> list[Object]:
        if given_up.is_set():
            raise KubedrillError("given up, since another step failed")
        return lab.get("pods", which)

    def runs(found: list[Object]) -> CheckResult:
        nonlocal last
        last = objects.why_waiting(found[0]) if found else _NO_POD
        return not last, last

    def why() -> KubedrillError | None:
        nonlocal lacks, since
        refusal = _refusal(lab) if last == _NO_POD else ""
        found = "leave" if refusal else objects.lacks(last)
        if found != lacks:
            lacks, since = found, time.monotonic()
        stood = time.monotonic() - since
        if not lacks:
            return None
        if lacks == "leave":
            kind = Hopeless if stood >= _REFUSED else KubedrillError
            return kind(
                f"{lab.host.context} refuses pods of the cluster", evidence=[refusal], todo=[_SEE]
            )
        if lacks == "room":
            kind = Hopeless if stood >= _ROOM else KubedrillError
            return kind(
                f"{lab.host.context} has no room for a node of the cluster",
                evidence=[last],
                todo=["make room there, or use fewer nodes: --workers"],
            )
        todo = [f"push it: invoke build --pod-image {lab.host.image}"]
        if own := objects.is_local(lab.host.image):
            todo = [
                "invoke build --pod-image node.tar",
                "then load this file into each host: docs/nodes-as-pods.md",
            ]
        # A registry may fail now and then.
        kind = Hopeless if own or stood >= _PULLED else KubedrillError
        return kind(f"{lab.host.context} lacks the image of nodes", evidence=[last], todo=todo)

    until(
        read,
        runs,
        within=_STARTED,
        every=0.3,
        what="a pod of the cluster",
        transient=(CommandFailed,),
        because=why,
    )


def _refusal(lab: ClusterLocation) -> str:
    """Return why a controller could create no pod; '' if nobody says so,
    or the user may not ask.
    """
    with contextlib.suppress(CommandFailed):
        for event in lab.get("events", "--field-selector=reason=FailedCreate"):
            return str(event.get("message", ""))
    return ""


def _refuse(spec: NodeSpec) -> None:
    reasons = []
    if spec.publish:
        reasons.append(
            "ports: your machine reaches all ports of all nodes through the cluster's proxy"
        )
    if spec.mounts:
        reasons.append("mounts: a pod has no directories of your machine; send files into the node")
    if reasons:
        raise KubedrillError(
            "nodes in pods have no published ports and no mounts", evidence=reasons
        )
