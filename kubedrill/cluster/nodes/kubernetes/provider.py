"""Implement the `Provider` protocol with pods as nodes."""

import contextlib
import json
import secrets
import shlex
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from urllib.parse import urlsplit

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import kubectl
from kubedrill.cluster.host.docker import tls_tunnel
from kubedrill.cluster.nodes import speed, tls_proxy
from kubedrill.cluster.nodes.base import NetworkSpec, Node, NodeSpec, Observer
from kubedrill.cluster.nodes.kubernetes import host_cluster, objects
from kubedrill.cluster.nodes.kubernetes.host_cluster import ClusterLocation, HostCluster
from kubedrill.cluster.nodes.kubernetes.node import PodNode
from kubedrill.cluster.nodes.kubernetes.objects import Object
from kubedrill.cluster.nodes.nodes import sort_by_role_and_number
from kubedrill.cluster.nodes.record import PROXY, VERSION
from kubedrill.cluster.nodes.tls_proxy import TLS_PROXY
from kubedrill.system import paths
from kubedrill.system.errors import CommandFailed, Hopeless, KubedrillError, NotFound
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult, Clock, until

# Metadata key of a nested cluster: its host cluster, as HostCluster.to_json writes it.
HOST = "host-cluster"
# Seconds to wait for a pod to run. Its node may have to pull an image of more than a gigabyte.
_START_SECONDS = 900
# Seconds to tolerate image pull errors.
_PULL_SECONDS = 120
# Seconds to tolerate an unschedulable pod, during which an autoscaler may add a node.
_ROOM_SECONDS = 300
# Seconds to tolerate rejected pods, since controllers take a while to set up a new namespace.
_REFUSAL_SECONDS = 60
_PROXY_SELECTOR = f"--selector=app={objects.PROXY_NAME}"
_NO_POD_YET = "the pod is not there yet"
_SEE_DOCTOR_HINT = (
    "see what the host cluster must allow: kubedrill doctor --provider kubernetes --context CTX"
)
# Transient API error: the controller manager has not yet created the new namespace's
# ServiceAccount.
_NO_SERVICE_ACCOUNT_YET = 'serviceaccount "default" not found'


class _ObjectRefused(KubedrillError):
    """Object that the host cluster refuses."""

    def __init__(self, kind: str, what: str, **more: Sequence[str]) -> None:
        super().__init__(what, **more)
        self.kind = kind


class KubernetesProvider:
    """Provider of clusters whose nodes are pods of another cluster.

    Args:
        home: the directory that holds the JSON file of each cluster.
        host: the default host cluster, for nested clusters whose metadata name none.
        files: function that returns the paths of the user's kubeconfigs.
    """

    def __init__(
        self,
        observer: Observer = lambda *_: None,
        *,
        home: Path | None = None,
        host: HostCluster | None = None,
        files: Callable[[], Sequence[Path]] = list,
        clock: Clock = time,
    ) -> None:
        self._clock = clock
        self._observer = observer
        self._host = host
        self._list_kubeconfigs = files
        self._home = home or paths.state() / "kubernetes"
        # Set to abort all threads that are waiting for pods (see `kept_open`).
        self._abort_waits = threading.Event()
        self._key_lock = threading.Lock()

    def check(self) -> None:
        """Do nothing: there is no host cluster to check until a nested cluster names one."""

    def check_for(self, spec: ClusterSpec) -> None:
        """Do nothing: `create_network` detects problems with the host cluster."""

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return the metadata of a new cluster: its host cluster, and the URLs of its proxy."""
        kubeconfigs = tuple(file.absolute() for file in self._list_kubeconfigs())
        host = HostCluster(spec.host_cluster.context, kubeconfigs, image)
        return {HOST: host.to_json(), **tls_proxy.build_metadata(*host.choose_node_port())}

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the cluster's Kubernetes version, mapped to a placeholder.

        Other providers map each version to a volume with its container images. Pods need no such
        volume, because these images are built into the pods' own image.
        """
        network = self.network(cluster)
        return {network.metadata[VERSION]: "in the image"} if network else {}

    def clusters(self) -> Sequence[str]:
        """Return the names of all nested clusters that this machine knows."""
        return sorted(file.stem for file in self._home.glob("*.json"))

    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the cluster's namespace, its proxy, and all that its nodes will need."""
        host = self._choose_host_cluster(cluster, network)
        self._require_unused_name_and_subnet(cluster, network.subnet)
        namespace = f"kubedrill-{cluster}-{secrets.token_hex(3)}"
        location = ClusterLocation(
            host,
            namespace,
            network.subnet,
            proxy=network.metadata.get(PROXY, ""),
            tls_proxy=network.metadata.get(TLS_PROXY, ""),
        )
        # Save the file first, so that `remove_cluster` can clean up if this process is killed.
        location.save(self._file(cluster))
        proxy_port = urlsplit(location.tls_proxy).port
        script = (paths.repository() / "images" / "pod" / "computer.sh").read_text()
        try:
            _create_object(location, objects.build_namespace(cluster, namespace))
            # On OpenShift, the pods need permission to use a SecurityContextConstraint.
            is_openshift = kubectl.has_openshift_constraints(host.kubectl)
            manifests = objects.namespace_objects(
                namespace, network, script, host.image, proxy_port, constraints=is_openshift
            )
            for manifest in manifests:
                _create_object(location, manifest)
        except BaseException as error:
            self._clean_up_failed_creation(cluster, error)
            raise

    def _choose_host_cluster(self, cluster: str, network: NetworkSpec) -> HostCluster:
        """Return the host cluster that a new cluster's metadata name, or else the default."""
        if HOST in network.metadata:
            return HostCluster.from_json(network.metadata[HOST])
        if self._host is None:
            raise KubedrillError(
                f"no host cluster is named for {cluster}", todo=["name it: --context CTX"]
            )
        return self._host

    def _require_unused_name_and_subnet(self, cluster: str, subnet: str) -> None:
        if cluster in self.clusters():
            raise KubedrillError(f"the network of {cluster} already exists")
        new_subnet = IPv4Network(subnet)
        for used_subnet in self.used_subnets():
            if new_subnet.overlaps(IPv4Network(used_subnet)):
                raise KubedrillError(
                    f"the network {subnet} overlaps {used_subnet}, which another cluster uses"
                )

    def _clean_up_failed_creation(self, cluster: str, error: BaseException) -> None:
        if isinstance(error, _ObjectRefused) and error.kind == "Namespace":
            # There is nothing to remove in the host cluster, and no permission to try.
            self._file(cluster).unlink()
            return
        with contextlib.suppress(KubedrillError):  # `down` can try again
            self.remove_cluster(cluster)

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing. Restart the proxy's tunnel."""
        if cluster not in self.clusters():
            return None
        location = self._load(cluster)
        config_maps = location.get("configmap", objects.NETWORK)
        if not config_maps:
            return None
        network = objects.parse_network_config_map(config_maps[0])
        if not location.proxy:
            return network
        _ensure_tunnel(cluster, location)
        return NetworkSpec(network.subnet, {**network.metadata, PROXY: location.proxy})

    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        network = self.network(cluster)
        if network is None:
            raise NotFound(f"there is no cluster {cluster}", todo=["see: kubedrill status"])
        location = self._load(cluster)
        changed = NetworkSpec(network.subnet, metadata)
        if location.proxy:
            changed = objects.without_proxy(changed)
        config_map = objects.build_network_config_map(changed)
        location.kubectl("replace", "--filename=-", stdin=json.dumps(config_map))

    def slowness(self, cluster: str) -> float:
        """Return the slowness that was measured on the cluster's first node."""
        if cluster not in self.clusters():
            return 1.0
        location = self._load(cluster)
        return location.slow if location.is_speed_measured else 1.0

    def used_subnets(self) -> Sequence[str]:
        subnets = []
        for cluster in self.clusters():
            with contextlib.suppress(NotFound):  # removed meanwhile
                subnets.append(self._load(cluster).subnet)
        return subnets

    @contextlib.contextmanager
    def kept_open(self) -> Iterator[None]:
        """Abort all pending waits for pods if the code in this context raises.

        Other providers keep connections to nodes open in this context. This provider has none to
        keep.
        """
        try:
            yield
        except BaseException:
            self._abort_waits.set()
            self._abort_waits = threading.Event()  # later waits start afresh
            raise

    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        """Create a pod, and boot the node in it."""
        abort = self._abort_waits  # an error may replace the event before the wait begins
        try:
            _require_no_ports_or_mounts(spec)
            network = self.network(cluster)
            if network is None:
                raise KubedrillError(f"there is no network of {cluster}")
            self._require_free_address(cluster, network, spec.address)
            location = self._load(cluster)
            _create_pod(location, network, spec)
            try:
                return self._boot(cluster, location, network, spec, abort)
            except KubedrillError:
                with contextlib.suppress(KubedrillError):  # report the original error instead
                    location.delete_pod(spec.name)
                raise
        except KubedrillError as error:
            raise KubedrillError(
                f"the node {spec.name} could not be created",
                evidence=str(error).splitlines(),
                todo=error.todo,
            ) from error

    def _require_free_address(self, cluster: str, network: NetworkSpec, address: str) -> None:
        if IPv4Address(address) not in IPv4Network(network.subnet):
            raise KubedrillError(f"{address} is not in the network {network.subnet}")
        for node in self.nodes(cluster):
            if node.address == address:
                raise KubedrillError(f"{node.name} already has the address {address}")

    def _boot(
        self,
        cluster: str,
        location: ClusterLocation,
        network: NetworkSpec,
        spec: NodeSpec,
        abort: threading.Event,
    ) -> Node:
        """Wait for a node's pod and for the cluster's proxy, then start the node."""
        node_selector = f"--field-selector=metadata.name={spec.name}"
        for selector in (node_selector, _PROXY_SELECTOR):
            _await_pod(location, selector, abort, self._clock)
        if location.tls_proxy:
            host_cluster.require_reachable_proxy(location.tls_proxy)
            location = self._open_proxy(cluster)
        elif PROXY in network.metadata:
            host_cluster.require_reachable_proxy(network.metadata[PROXY])
        node = PodNode(location, spec.name, spec.role, spec.address, self._observer)
        node.start()
        # Measure the cluster's slowdown once, on its first node.
        if not location.is_speed_measured:
            measured_location = replace(location, slow=speed.measure_processor(node))
            measured_location.save(self._file(cluster))
        return node

    def _open_proxy(self, cluster: str) -> ClusterLocation:
        """Start the tunnel to a running proxy. Return the cluster's location, with the key."""
        with self._key_lock:  # nodes are created at the same time
            location = self._load(cluster)
            if not location.key:
                key = tls_proxy.read_key(cluster, partial(_run_in_proxy, location))
                # The Secret exists if an earlier `up` was interrupted here.
                _create_object(location, objects.build_key_secret(key), may_exist=True)
                location = replace(location, key=key)
                location.save(self._file(cluster))
        _ensure_tunnel(cluster, location)
        return location

    def nodes(self, cluster: str) -> Sequence[Node]:
        if cluster not in self.clusters():
            return []
        location = self._load(cluster)
        nodes = []
        for pod in location.get("pods", f"--selector={objects.ROLE}"):
            name = pod["metadata"]["name"]
            role = pod["metadata"]["labels"][objects.ROLE]
            address = pod["metadata"]["labels"][objects.ADDRESS]
            if not objects.is_lost(pod):
                nodes.append(PodNode(location, name, role, address, self._observer))
        return sort_by_role_and_number(nodes)

    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove the cluster's namespace, with everything in it."""
        if cluster not in self.clusters():
            return []
        file = self._file(cluster)
        location = host_cluster.load(file)
        # Stop the tunnel first, since the host cluster may be gone for good.
        if tunnel := _find_tunnel(cluster, location):
            tls_tunnel.stop(cluster, tunnel.host)
        try:
            removed = [f"node {node.name}" for node in self.nodes(cluster)]
            location.remove()
        except CommandFailed as error:
            raise KubedrillError(
                f"{location.host.context} does not let go of {cluster}",
                evidence=error.evidence,
                todo=[
                    "run the command again",
                    f"or, if that cluster is gone for good: rm {shlex.quote(str(file))}",
                ],
            ) from error
        file.unlink(missing_ok=True)
        return [*removed, f"network {location.namespace} in {location.host.context}"]

    def _file(self, cluster: str) -> Path:
        return self._home / f"{cluster}.json"

    def _load(self, cluster: str) -> ClusterLocation:
        return host_cluster.load(self._file(cluster))


def _find_tunnel(cluster: str, location: ClusterLocation) -> tls_tunnel.TlsTunnel | None:
    return tls_proxy.find_tunnel(cluster, {PROXY: location.proxy, TLS_PROXY: location.tls_proxy})


def _ensure_tunnel(cluster: str, location: ClusterLocation) -> None:
    tunnel = _find_tunnel(cluster, location)
    if tunnel and location.key:
        tunnel.ensure(location.namespace, lambda: location.key)


def _run_in_proxy(location: ClusterLocation, command: Sequence[str]) -> Result:
    for pod in location.get("pods", _PROXY_SELECTOR):
        if not objects.is_lost(pod):
            return location.kubectl("exec", pod["metadata"]["name"], "--", *command, check=False)
    return Result(1, "", _NO_POD_YET)


def _create_pod(location: ClusterLocation, network: NetworkSpec, spec: NodeSpec) -> None:
    """Create the pod of a node, after deleting an evicted or terminating pod of the same name."""
    namesakes = location.get("pods", f"--field-selector=metadata.name={spec.name}")
    if any(objects.is_lost(pod) for pod in namesakes):
        location.delete_pod(spec.name)
    # Always use the image with which the cluster was created. The image of a newer kubedrill may
    # lack container images that the cluster needs.
    spec = replace(spec, image=location.host.image or spec.image)
    _create_object(location, objects.node_pod(location.namespace, network.subnet, spec))


def _create_object(location: ClusterLocation, manifest: Object, *, may_exist: bool = False) -> None:
    """Create the namespace of a cluster, or an object in it."""
    kind = manifest["kind"]
    flags = [] if kind == "Namespace" else [f"--namespace={location.namespace}"]

    def create() -> Result:
        text = json.dumps(manifest)
        return location.host.kubectl(*flags, "create", "--filename=-", stdin=text, check=False)

    # Retry while the namespace has no ServiceAccount. Any other result ends the wait.
    result = until(
        create,
        lambda attempt: (_NO_SERVICE_ACCOUNT_YET not in attempt.stderr, attempt.stderr),
        within=60,
        every=0.2,
        what=f"the namespace {location.namespace}",
    )
    if result.status == 0 or (may_exist and "(AlreadyExists)" in result.stderr):
        return
    evidence = result.output.splitlines()[-5:]
    timed_out = "imeout" in result.stderr  # "Timeout" or "timeout"
    has_server_responded = "Error from server" in result.stderr
    if timed_out or not has_server_responded:
        raise KubedrillError(
            f"{location.host.context} does not respond",
            evidence=evidence,
            todo=["see whether kubectl reaches it, then run the command again"],
        )
    raise _ObjectRefused(
        kind,
        f"{location.host.context} refuses the {kind} {manifest['metadata']['name']}",
        evidence=evidence,
        todo=[_SEE_DOCTOR_HINT],
    )


def _await_pod(
    location: ClusterLocation, selector: str, abort: threading.Event, clock: Clock
) -> None:
    """Wait until a pod runs. Give up early if the same obstacle lasts too long.

    Args:
        selector: the flag of kubectl that selects the pod.
        abort: an event that aborts the wait when it is set.
    """
    watcher = _PodStartWatcher(location, selector, abort, clock)
    until(
        watcher.read_pods,
        watcher.check_running,
        within=_START_SECONDS,
        every=0.3,
        what="a pod of the cluster",
        transient=(CommandFailed,),
        because=watcher.explain_delay,
        clock=clock,
    )


class _PodStartWatcher:
    """Tracks why a pod does not run yet, and for how long the same obstacle has lasted."""

    def __init__(
        self, location: ClusterLocation, selector: str, abort: threading.Event, clock: Clock
    ) -> None:
        self._location = location
        self._selector = selector
        self._abort = abort
        self._clock = clock
        self._waiting_reason = ""
        self._obstacle = ""
        self._obstacle_since = 0.0

    def read_pods(self) -> list[Object]:
        if self._abort.is_set():
            raise KubedrillError("given up, since another step failed")
        return self._location.get("pods", self._selector)

    def check_running(self, pods: list[Object]) -> CheckResult:
        self._waiting_reason = objects.why_waiting(pods[0]) if pods else _NO_POD_YET
        return not self._waiting_reason, self._waiting_reason

    def explain_delay(self) -> KubedrillError | None:
        """Return an error that describes the current obstacle; None if no obstacle is known."""
        # If the pod does not exist, the API may have refused the controller that creates it.
        refusal = _find_refusal(self._location) if self._waiting_reason == _NO_POD_YET else ""
        obstacle = "refusal" if refusal else objects.classify_obstacle(self._waiting_reason)
        if obstacle != self._obstacle:
            self._obstacle = obstacle
            self._obstacle_since = self._clock.monotonic()
        seconds = self._clock.monotonic() - self._obstacle_since
        if not obstacle:
            return None
        reason = refusal or self._waiting_reason
        return _build_obstacle_error(self._location.host, obstacle, reason, seconds)


def _build_obstacle_error(
    host: HostCluster, obstacle: str, reason: str, seconds: float
) -> KubedrillError:
    """Return the error for a pod that does not start. A `Hopeless` error ends the wait.

    Args:
        obstacle: 'refusal' (the API rejects the pod), 'room' (the pod is unschedulable) or
            'image' (the image cannot be pulled).
        reason: the message of Kubernetes.
        seconds: how long the obstacle has lasted.
    """
    if obstacle == "refusal":
        headline = f"{host.context} refuses pods of the cluster"
        todo = [_SEE_DOCTOR_HINT]
        is_hopeless = seconds >= _REFUSAL_SECONDS
    elif obstacle == "room":
        headline = f"{host.context} has no room for a node of the cluster"
        todo = ["make room there, or use fewer nodes: --workers"]
        is_hopeless = seconds >= _ROOM_SECONDS
    elif objects.is_local(host.image):
        headline = f"{host.context} lacks the image of nodes"
        todo = [
            "kubedrill build --pod-image node.tar",
            "then load this file into each host: docs/reference/builds.md",
        ]
        is_hopeless = True  # no registry has the image, so a later pull cannot succeed
    else:
        headline = f"{host.context} lacks the image of nodes"
        todo = [f"push it: kubedrill build --pod-image {shlex.quote(host.image)}"]
        is_hopeless = seconds >= _PULL_SECONDS  # a registry may fail now and then
    error_class = Hopeless if is_hopeless else KubedrillError
    return error_class(headline, evidence=[reason], todo=todo)


def _find_refusal(location: ClusterLocation) -> str:
    """Return why a controller could not create a pod; '' if no readable event says so."""
    with contextlib.suppress(CommandFailed):
        for event in location.get("events", "--field-selector=reason=FailedCreate"):
            return str(event.get("message", ""))
    return ""


def _require_no_ports_or_mounts(spec: NodeSpec) -> None:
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
